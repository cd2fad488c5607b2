/** Components that all views share. Text from users is always a text node, never markup. */

import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useId, useRef, useState } from 'preact/hooks';
import { wordsOf } from './api.js';

export function Problem({ text }: { readonly text: string | null }): JSX.Element | null {
  return text === null ? null : (
    <p class="problem" role="alert">
      {text}
    </p>
  );
}

export type Kind = 'plain' | 'main' | 'danger';

interface ButtonProps {
  readonly run: () => Promise<unknown>;
  readonly kind?: Kind;
  readonly disabled?: boolean;
  readonly children: ComponentChildren;
}

/** A button that waits for its work, and shows its error beside it. Enter presses a form's first that is not `plain`. For a change, use `Action`. */
export function Button({ run, kind = 'plain', disabled = false, children }: ButtonProps): JSX.Element {
  const [problem, setProblem] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  // The button is disabled only by the next render.
  const hasBegun = useRef(false);
  const onClick = async ({ detail: clicks }: MouseEvent): Promise<void> => {
    // The second click of a double click may hit a button that the first has moved here.
    if (clicks > 1 || hasBegun.current) return;
    hasBegun.current = true;
    setBusy(true);
    setProblem(null);
    try {
      await run();
    } catch (error) {
      setProblem(wordsOf(error));
    }
    hasBegun.current = false;
    setBusy(false);
  };
  return (
    <>
      <button
        type={kind === 'plain' ? 'button' : 'submit'}
        class={kind}
        disabled={disabled || isBusy}
        onClick={onClick}
      >
        {children}
      </button>
      <Problem text={problem} />
    </>
  );
}

export function Form({ children }: { readonly children: ComponentChildren }): JSX.Element {
  return (
    <form noValidate onSubmit={(event) => event.preventDefault()}>
      {children}
    </form>
  );
}

/** The first click of a double click may open or close a dialog. The second must not press what has come under the pointer. */
export function ignoreStrayClicks(): void {
  let pressed: EventTarget | null = null;
  const check = (event: MouseEvent): void => {
    if (event.detail <= 1) pressed = event.target;
    else if (event.target !== pressed) {
      event.preventDefault();
      event.stopPropagation();
    }
  };
  for (const type of ['mousedown', 'click'] as const) addEventListener(type, check, { capture: true });
}

type Cell = ComponentChildren;

export interface TableProps {
  /** For screen readers only. */
  readonly caption: string;
  readonly heads: readonly string[];
  readonly rows: readonly (readonly Cell[])[];
  /** Indexes of columns that are numbers. */
  readonly numbers?: readonly number[];
  readonly empty?: string;
  /** Identify the rows of a table whose rows move, so that the focus moves with them. */
  readonly keys?: readonly string[];
  /** Makes the heads buttons. The caller sorts the rows. */
  readonly sorting?: Sorting;
  /** On a phone, each row becomes a list of its cells, so that you need not scroll sideways. */
  readonly stacks?: boolean;
}

export interface Sorting {
  readonly column: number;
  readonly order: 'ascending' | 'descending';
  readonly onColumn: (column: number) => void;
}

export function Table({
  caption,
  heads,
  rows,
  numbers = [],
  keys,
  sorting,
  stacks = false,
  empty = 'Nothing yet.',
}: TableProps): JSX.Element {
  const kindOf = (column: number): string => (numbers.includes(column) ? 'number' : '');
  return (
    <section class={stacks ? 'table stacks' : 'table'} aria-label={caption} tabIndex={0}>
      <table>
        <caption>{caption}</caption>
        <thead>
          <tr>
            {heads.map((head, column) => (
              <th
                key={column}
                scope="col"
                class={kindOf(column)}
                aria-sort={sorting?.column === column ? sorting.order : undefined}
              >
                {sorting === undefined ? (
                  head
                ) : (
                  <button type="button" class="link" onClick={() => sorting.onColumn(column)}>
                    {head}
                  </button>
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.length === 0 && (
            <tr>
              <td colSpan={heads.length} class="empty">
                {empty}
              </td>
            </tr>
          )}
          {rows.map((cells, row) => (
            <tr key={keys?.[row] ?? row}>
              {cells.map((cell, column) => (
                <td key={column} class={kindOf(column)} data-head={heads[column]}>
                  {cell}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

export type Tone = 'good' | 'bad' | 'warn' | 'quiet' | 'busy';

export function Badge({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }): JSX.Element {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** A time in the browser's time zone. Hovering shows the exact time. */
export function When({ ms }: { readonly ms: number | null }): JSX.Element {
  if (ms === null) return <span class="quiet">unknown</span>;
  if (ms <= 0) return <span class="quiet">never changed</span>;
  return <Instant ms={ms} />;
}

/** The same for an event's time, which may be before 1970. */
export function Instant({
  ms,
  textOf = timeText,
}: {
  readonly ms: number;
  readonly textOf?: typeof timeText;
}): JSX.Element {
  const time = new Date(ms);
  return (
    <time dateTime={time.toISOString()} title={time.toISOString()}>
      {textOf(ms)}
    </time>
  );
}

/** Null unless the text is a time in ISO 8601. `Date.parse` alone would turn February 30 into March 2. */
export function msOfTime(text: unknown): number | null {
  const [, day] = /^(\d{4}-\d\d-\d\d)T/i.exec(String(text)) ?? [];
  const ms = Date.parse(String(text));
  return day !== undefined && !Number.isNaN(ms) && new Date(day).toJSON()?.startsWith(day) ? ms : null;
}

/** The one format of all clocks: 24 hours, in the browser's time zone. */
export function clockText(ms: number): string {
  return new Date(ms).toTimeString().slice(0, 8);
}

/** With its date, unless that is today. */
export function timeText(ms: number): string {
  const time = new Date(ms);
  if (time.toDateString() === new Date().toDateString()) return clockText(ms);
  return `${time.toLocaleDateString(undefined, { dateStyle: 'medium' })} ${clockText(ms)}`;
}

/** For the bounds of windows, where midnight stands for its day. */
export function boundText(ms: number): string {
  return clockText(ms) === '00:00:00'
    ? new Date(ms).toLocaleDateString(undefined, { dateStyle: 'medium' })
    : timeText(ms);
}

export function bytesText(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${(bytes / 2 ** (10 * power)).toLocaleString(undefined, { maximumFractionDigits: 1 })} ${units[power]}`;
}

export function Loading(): JSX.Element {
  return <p class="quiet">Loading…</p>;
}

/** Goes above a list: says why its request has failed, or that it is still loading. */
export function Pending({ answer, problem }: { answer: unknown; problem: string | null }): JSX.Element {
  return answer === null && problem === null ? <Loading /> : <Problem text={problem} />;
}

interface HeadingProps {
  readonly title: string;
  /** The view that lists this one's subject. */
  readonly parent?: { readonly title: string; readonly href: string };
  readonly badge?: ComponentChildren;
  /** Buttons. */
  readonly children?: ComponentChildren;
}

export function Heading({ title, parent, badge, children }: HeadingProps): JSX.Element {
  return (
    <header class="heading">
      {parent !== undefined && (
        <a class="parent" href={parent.href}>
          {parent.title}
        </a>
      )}
      <h1>{title}</h1>
      {badge}
      <div class="actions">{children}</div>
    </header>
  );
}

export function Facts({ facts }: { readonly facts: readonly (readonly [string, Cell])[] }): JSX.Element {
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A count in a table. Zeros are faint, so that the others stand out. */
export function Count({ value, tone = '' }: { readonly value: number | null; readonly tone?: string }): JSX.Element {
  return <span class={value ? tone : 'quiet'}>{value?.toLocaleString() ?? '–'}</span>;
}

/** The start of a value, on one line. */
export function Excerpt({ value }: { readonly value: unknown }): JSX.Element {
  return <code class="excerpt">{(typeof value === 'string' ? value : JSON.stringify(value))?.slice(0, 200)}</code>;
}

export function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

export function countText(count: number, noun: string): string {
  return `${count.toLocaleString()} ${noun}${count === 1 ? '' : 's'}`;
}

/** A user's number, as it is: it may be a year, an id, or just below a limit. */
export function numberText(value: number | null): string {
  return String(value ?? '–');
}

export function rateText(rate: number | null): string {
  return rate?.toLocaleString(undefined, { maximumFractionDigits: rate < 10 ? 1 : 0 }) ?? '–';
}

const TIME_UNITS = [
  ['d', 86_400_000, 2],
  ['h', 3_600_000, 2],
  ['min', 60_000, 2],
  ['s', 1000, 1],
] as const;

export function durationText(ms: number | null): string {
  if (ms === null) return '–';
  if (ms < 0.1) return '< 0.1 ms';
  const [unit, size] = TIME_UNITS.find(([, one, from]) => ms >= one * from) ?? ['ms', 1];
  const value = ms / size;
  return `${value.toLocaleString(undefined, { maximumSignificantDigits: value < 100 ? 2 : 3 })} ${unit}`;
}

/** How far a time is from now. */
export function distanceText(ms: number): string {
  const leftMs = ms - Date.now();
  return leftMs > 0 ? `in ${durationText(leftMs)}` : `${durationText(-leftMs)} ago`;
}

/** A string, a bracket or a separator, or anything else up to the next of those. */
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|[[{]\s*[\]}]|[[\]{},:]|[^\s"[\]{},:]+/g;

/** Indents the text if it is JSON. It changes only white space, because parsing would round numbers and drop repeated names. */
export function pretty(text: string): string {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const newLine = (change: number): string => {
    depth += change;
    return `\n${'  '.repeat(Math.min(depth, 40))}`;
  };
  const indented = (token: string): string => {
    if (token === '{' || token === '[') return token + newLine(1);
    if (token === '}' || token === ']') return newLine(-1) + token;
    if (token === ',') return token + newLine(0);
    return token === ':' ? ': ' : token;
  };
  return (text.match(JSON_TOKEN) ?? []).map(indented).join('');
}

export function Text({ text, label }: { readonly text: string; readonly label: string }): JSX.Element {
  return (
    <div class="text">
      <section aria-label={label} tabIndex={0}>
        <pre>{text}</pre>
      </section>
      {isSecureContext && <Button run={() => navigator.clipboard.writeText(text)}>Copy</Button>}
    </div>
  );
}

interface DialogProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** A dialog. Escape closes it, and the focus returns to the previous element. */
export function Dialog({ title, onClose, children }: DialogProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={onClose}>
      <header>
        <h2>{title}</h2>
        <button type="button" aria-label="Close" onClick={() => dialog.current?.close()}>
          ×
        </button>
      </header>
      <Form>{children}</Form>
    </dialog>
  );
}

interface CheckProps {
  readonly label: string;
  readonly isOn: boolean;
  readonly onChange: (isOn: boolean) => void;
}

export function Check({ label, isOn, onChange }: CheckProps): JSX.Element {
  return (
    <label class="check">
      <input type="checkbox" checked={isOn} onChange={({ currentTarget }) => onChange(currentTarget.checked)} />
      {label}
    </label>
  );
}

interface FieldProps {
  readonly label: string;
  readonly value: string;
  readonly onValue: (value: string) => void;
  readonly type?: 'text' | 'search' | 'number' | 'datetime-local';
  readonly list?: readonly string[];
  /** What the list shows for a value. */
  readonly labelOf?: (value: string) => string;
  readonly placeholder?: string;
}

export function Field({
  label,
  value,
  onValue,
  type = 'text',
  list,
  labelOf = String,
  placeholder,
}: FieldProps): JSX.Element {
  const id = useId();
  const options = list?.map((one) => (
    <option key={one} value={one}>
      {labelOf(one)}
    </option>
  ));
  // The types of attributes differ by kind, and these are the same for all four.
  const kind = { type } as { readonly type: 'text' };
  return (
    <label for={id}>
      <span>{label}</span>
      {options === undefined ? (
        <input
          {...kind}
          id={id}
          value={value}
          placeholder={placeholder}
          onInput={({ currentTarget }) => onValue(currentTarget.value)}
        />
      ) : (
        <select id={id} value={value} onChange={({ currentTarget }) => onValue(currentTarget.value)}>
          {options}
        </select>
      )}
    </label>
  );
}

export function TextArea({
  label,
  value,
  onValue,
  placeholder,
}: Omit<FieldProps, 'type' | 'list' | 'labelOf'>): JSX.Element {
  return (
    <label class="wide">
      <span>{label}</span>
      <textarea
        value={value}
        rows={Math.min(24, Math.max(4, value.split('\n').length + 1))}
        spellcheck={false}
        placeholder={placeholder}
        onInput={({ currentTarget }) => onValue(currentTarget.value)}
      />
    </label>
  );
}
