/**
 * The buttons that change something. Every change on the page goes through `Action`, so that it does what you saw and confirmed, once:
 *
 * 1. It names its exact target. `Opener` keeps what you saw when you opened it, and the process refuses if that is gone.
 * 2. A change of many things covers those that it has announced. `InSteps` shows its progress, and lets you stop it.
 * 3. A repeat after a lost response counts once (repeated-calls.ts).
 * 4. You see what the process warns of: before the change if it `asksFirst`, and after it in any case.
 */

import { type ComponentChildren, createContext, type JSX } from 'preact';
import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import { ApiError, ask, askOnce, bodyOf, newId, type Params } from './api.js';
import { Button, Check, capitalized, Dialog, type Kind } from './widgets.js';

export const IsReadOnly = createContext(false);
/** Shows warnings above the view, because a change often removes its own button. */
export const OnWarnings = createContext((_texts: readonly string[]): void => {});

/** With `asksFirst`, a dry run comes first, and you have to accept its warnings. */
export type Send = <Answer>(name: string, params: Params, options?: { readonly asksFirst: boolean }) => Promise<Answer>;

/** A request that has had no response. */
interface Unanswered {
  readonly request: string;
  readonly id: string;
  readonly sentMs: number;
}

interface Question {
  readonly warnings: readonly string[];
  readonly answer: (isAccepted: boolean) => void;
}

type Warned = { readonly warnings?: readonly string[] } | null;

const DECLINED = new Error('You have not confirmed it.');

interface ActionProps {
  readonly act: (send: Send) => Promise<unknown>;
  readonly kind?: Kind;
  readonly disabled?: boolean;
  readonly children: ComponentChildren;
}

export function Action({ act, children, ...look }: ActionProps): JSX.Element {
  const onWarnings = useContext(OnWarnings);
  const unanswered = useRef<Unanswered | null>(null);
  const [question, setQuestion] = useState<Question | null>(null);
  const [isInDoubt, setInDoubt] = useState(false);
  const [isChecked, setChecked] = useState(false);

  const confirm = async (name: string, params: Params): Promise<void> => {
    const { warnings = [] } = (await ask<Warned>(name, { ...params, dryRun: true })) ?? {};
    const isAccepted = warnings.length === 0 || (await new Promise((answer) => setQuestion({ warnings, answer })));
    setQuestion(null);
    if (!isAccepted) throw DECLINED;
  };

  const send: Send = async <Answer,>(name: string, params: Params, { asksFirst } = { asksFirst: false }) => {
    const request = `${name} ${bodyOf(params)}`;
    const first = unanswered.current?.request === request && !isChecked ? unanswered.current : null;
    if (first === null && asksFirst) await confirm(name, params);
    const attempt = first ?? { request, id: newId(), sentMs: Date.now() };
    const ageMs = first && Math.max(0, Date.now() - first.sentMs);
    unanswered.current = attempt;
    setInDoubt(false);
    setChecked(false);
    try {
      const answer = await askOnce<Answer & Warned>(name, params, attempt.id, ageMs);
      unanswered.current = null;
      if (answer?.warnings?.length) onWarnings(answer.warnings);
      return answer;
    } catch (error) {
      if (error instanceof ApiError && error.code === 'UNKNOWN_OUTCOME') setInDoubt(true);
      else if (error instanceof ApiError && error.isResponse) unanswered.current = null;
      throw error;
    }
  };

  const run = (): Promise<unknown> => act(send).catch((error: unknown) => error === DECLINED || Promise.reject(error));
  return (
    <Offer>
      <Button {...look} run={run}>
        {children}
      </Button>
      {isInDoubt && <Check label="I have checked: it has not happened" isOn={isChecked} onChange={setChecked} />}
      {question !== null && (
        <Dialog title="Are you sure?" onClose={() => question.answer(false)}>
          <div class="consequence">
            <Warnings texts={question.warnings} />
          </div>
          <Button kind="danger" run={async () => question.answer(true)}>
            {children} anyway
          </Button>
        </Dialog>
      )}
    </Offer>
  );
}

/** A way to a change. A read-only page leaves it out. */
export function Offer({ children }: { readonly children: ComponentChildren }): ComponentChildren {
  return useContext(IsReadOnly) ? null : children;
}

export function Warnings({ texts }: { readonly texts: readonly string[] }): JSX.Element {
  return (
    <>
      {texts.map((text) => (
        <p key={text} class="notice warn">
          {capitalized(text)}.
        </p>
      ))}
    </>
  );
}

interface OpenerProps {
  readonly label: string;
  /** The dialog's title. Default: `label`. */
  readonly title?: string;
  /** The button's classes. */
  readonly look?: string;
  readonly disabled?: boolean;
  readonly onClose?: () => void;
  /** Called once, as the dialog opens. So what arrives later changes neither its text nor its target. */
  readonly children: (close: () => void) => ComponentChildren;
}

/** A button that opens the dialog of a change. */
export function Opener({ label, title = label, look, disabled, onClose, children }: OpenerProps): JSX.Element {
  const [opened, setOpened] = useState<{ readonly title: string; readonly content: ComponentChildren } | null>(null);
  const close = (): void => {
    setOpened(null);
    onClose?.();
  };
  return (
    <Offer>
      <button
        type="button"
        class={look}
        disabled={disabled}
        onClick={() => setOpened({ title, content: children(close) })}
      >
        {label}
      </button>
      {opened !== null && (
        <Dialog title={opened.title} onClose={close}>
          {opened.content}
        </Dialog>
      )}
    </Offer>
  );
}

interface RepairProps extends Pick<ActionProps, 'act'> {
  readonly label: string;
  readonly kind?: 'main' | 'danger';
  /** What it will do. */
  readonly children: ComponentChildren;
}

/** A change without a form. It asks first, and shows a refusal in its dialog. */
export function Repair({ label, kind = 'main', act, children }: RepairProps): JSX.Element {
  return (
    <Opener label={label} look={kind === 'danger' ? 'small danger' : 'small'}>
      {(close) => (
        <>
          <div class="consequence">{children}</div>
          <Action kind={kind} act={(send) => act(send).then(close)}>
            {label}
          </Action>
        </>
      )}
    </Opener>
  );
}

interface InStepsProps<Item> {
  readonly items: readonly Item[];
  /** Items per request: few enough for a quick stop. */
  readonly size: number;
  readonly kind: Kind;
  readonly labelOf: (left: number) => string;
  readonly act: (send: Send, some: readonly Item[], step: { isFirst: boolean; isLast: boolean }) => Promise<unknown>;
}

/** Changes a fixed list, some items at a time. After a stop or a failure, its button continues. Closing its dialog stops it. */
export function InSteps<Item>({ items, size, kind, labelOf, act }: InStepsProps<Item>): JSX.Element | null {
  const [done, setDone] = useState(0);
  const [running, setRunning] = useState<AbortController | null>(null);
  const [closing] = useState(() => new AbortController());
  useEffect(() => () => closing.abort(), []);
  const run = async (send: Send): Promise<void> => {
    const stopping = new AbortController();
    setRunning(stopping);
    try {
      for (let at = done; at < items.length && !stopping.signal.aborted && !closing.signal.aborted; at += size) {
        const end = Math.min(at + size, items.length);
        await act(send, items.slice(at, end), { isFirst: at === 0, isLast: end === items.length });
        setDone(end);
      }
    } finally {
      setRunning(null);
    }
  };
  const isLong = items.length > size;
  return done === items.length ? null : (
    <>
      {isLong && <progress max={items.length} value={done} aria-label="Done" />}
      <Action kind={kind} act={run}>
        {labelOf(items.length - done)}
      </Action>{' '}
      {isLong && running !== null && (
        <button type="button" onClick={() => running.abort()}>
          Stop
        </button>
      )}
    </>
  );
}
