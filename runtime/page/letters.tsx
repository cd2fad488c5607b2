/** Dead letters: their causes, and how to edit, redrive or discard them, one by one or many at once. */

import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { LettersPiece, ShownLetter } from '#runtime/app/api/requests/pipeline-requests.js';
import { ask, stream, TypedJson, wordsOf } from './api.js';
import { KeyLink } from './key-search.js';
import { useSettled } from './requests.js';
import type { ViewProps } from './route.js';
import {
  Action,
  countText,
  Dialog,
  Field,
  Heading,
  Instant,
  Loading,
  Problem,
  pretty,
  Text,
  TextArea,
  When,
} from './widgets.js';

const SHOWN = 200;
/** Dead letters per request: few enough for a smooth progress bar and a quick stop. */
const SLICE = 100;

interface Filter {
  readonly type: string;
  readonly key: string;
  readonly cause: string;
}

const EVERYTHING: Filter = { type: '', key: '', cause: '' };

export function LettersView({ dashboard, params }: ViewProps): JSX.Element {
  const [chosen, setChosen] = useState(params.pipeline ?? '');
  const all = dashboard?.pipelines ?? [];
  const pipeline = chosen || ((all.find(({ letters }) => letters > 0) ?? all[0])?.name ?? '');
  // The choice must not move on when the last dead letter of this pipeline leaves.
  useEffect(() => setChosen(pipeline), [pipeline]);
  return (
    <>
      <Heading title="Dead letters" />
      {pipeline === '' && (dashboard === null ? <Loading /> : <p class="quiet">There are no pipelines.</p>)}
      {pipeline !== '' && (
        <Letters key={pipeline} pipeline={pipeline}>
          <Field label="Pipeline" value={pipeline} onValue={setChosen} list={all.map(({ name }) => name)} />
        </Letters>
      )}
    </>
  );
}

/** @param children  more fields for the filter's row */
export function Letters({ pipeline, children }: { pipeline: string; children?: ComponentChildren }): JSX.Element {
  const [filter, setFilter] = useState(EVERYTHING);
  const [letters, setLetters] = useState<readonly ShownLetter[] | null>(null);
  const [matched, setMatched] = useState(0);
  const [problem, setProblem] = useState<string | null>(null);
  const [refreshes, setRefreshes] = useState(0);
  const again = (): void => setRefreshes((last) => last + 1);
  const text = useSettled(JSON.stringify(given(filter)));
  useEffect(() => {
    const ending = new AbortController();
    const read = async (): Promise<void> => {
      const found: ShownLetter[] = [];
      const question = { pipeline, filter: JSON.parse(text), limit: SHOWN };
      for await (const piece of stream<LettersPiece>('letters.list', question, ending.signal)) {
        if (piece.type === 'report') setMatched(piece.matched);
        else found.push({ ...piece.letter, detail: piece.detail });
      }
      setLetters(found);
      setProblem(null);
    };
    read().catch((error: unknown) => {
      if (!ending.signal.aborted) setProblem(wordsOf(error));
    });
    return () => ending.abort();
  }, [pipeline, text, refreshes]);
  const change = (name: keyof Filter) => (value: string) => setFilter({ ...filter, [name]: value });
  return (
    <>
      <div class="form">
        {children}
        <Field label="Type" type="search" value={filter.type} onValue={change('type')} />
        <Field label="Key" type="search" value={filter.key} onValue={change('key')} />
        <Field label="Error contains" type="search" value={filter.cause} onValue={change('cause')} />
        <button type="button" onClick={again}>
          Refresh
        </button>
      </div>
      <Problem text={problem} />
      <div class="actions count">
        <p aria-live="polite">
          {letters === null ? 'Loading…' : `${countText(matched, 'dead letter')}.`}
          {letters !== null && matched > letters.length && ` These are the first ${letters.length}.`}
        </p>
        {matched > 0 && <Bulk pipeline={pipeline} filter={JSON.parse(text)} count={matched} onDone={again} />}
      </div>
      <ol class="card letters" aria-label="Dead letters">
        {letters?.map((letter, index) => (
          <li key={index}>
            <Letter letter={letter} onDone={again} />
          </li>
        ))}
      </ol>
    </>
  );
}

function given(filter: Filter): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(filter).filter(([, value]) => value !== ''));
}

interface BulkProps {
  readonly pipeline: string;
  readonly filter: Readonly<Record<string, string>>;
  readonly count: number;
  readonly onDone: () => void;
}

interface Report {
  readonly matched: number;
  readonly redriven: number;
}

/** Redrives or discards all matching dead letters, some at a time. */
function Bulk({ pipeline, filter, count, onDone }: BulkProps): JSX.Element {
  const [asked, setAsked] = useState<'redrive' | 'discard' | null>(null);
  const [done, setDone] = useState(0);
  const run = async (): Promise<void> => {
    let sum = 0;
    // Events that fail again are appended, so stop after the initial number.
    while (sum < count) {
      const limit = Math.min(SLICE, count - sum);
      const { redriven } = await ask<Report>(`letters.${asked}`, { pipeline, filter, limit });
      if (redriven === 0) break;
      sum += redriven;
      setDone(sum);
    }
    setAsked(null);
    onDone();
  };
  const open = (what: 'redrive' | 'discard'): void => {
    setDone(0);
    setAsked(what);
  };
  return (
    <p>
      <button type="button" onClick={() => open('redrive')}>
        Redrive all
      </button>{' '}
      <button type="button" class="danger" onClick={() => open('discard')}>
        Discard all
      </button>
      {asked !== null && (
        <Dialog
          title={asked === 'redrive' ? 'Redrive dead letters' : 'Discard dead letters'}
          onClose={() => setAsked(null)}
        >
          <p>
            {asked === 'redrive'
              ? `This publishes ${countText(count, 'event')} again.`
              : `This permanently removes ${countText(count, 'event')}.`}
          </p>
          <progress max={count} value={done} aria-label="Done" />
          <Action kind={asked === 'redrive' ? 'main' : 'danger'} act={run}>
            {asked === 'redrive' ? 'Redrive' : 'Discard'}
          </Action>
        </Dialog>
      )}
    </p>
  );
}

function Letter({ letter, onDone }: { readonly letter: ShownLetter; readonly onDone: () => void }): JSX.Element {
  const { pipeline, event, cause, attempts, time } = letter;
  const [draft, setDraft] = useState<string | null>(null);
  const fields: Partial<Record<string, unknown>> = typeof event === 'object' && event !== null ? { ...event } : {};
  const one = { pipeline, filter: { id: String(fields.id) }, limit: 1 };
  const ownMs = Date.parse(String(fields.time));
  const hasId = typeof fields.id === 'string';
  const after = (act: () => Promise<unknown>) => async (): Promise<void> => {
    await act();
    onDone();
  };
  const send = () => ask('letters.redrive', { ...one, edited: new TypedJson(draft ?? '') });
  return (
    <details>
      <summary>
        <When ms={Date.parse(time)} /> <b>{String(fields.type ?? 'no event')}</b>{' '}
        <span>{String(fields.partitionkey ?? '')}</span> <span class="problem">{letter.detail}</span>
        {!Number.isNaN(ownMs) && (
          <small>
            event time <Instant ms={ownMs} />
          </small>
        )}
      </summary>
      <p>
        {cause.plugin} failed in {cause.hook}, after {attempts} {attempts === 1 ? 'attempt' : 'attempts'}.{' '}
        {typeof fields.partitionkey === 'string' && (
          <>
            Its key is <KeyLink name={fields.partitionkey} />.
          </>
        )}
      </p>
      <Text label="Error" text={cause.stack ?? cause.message} />
      {draft === null ? (
        <Text label="Event" text={pretty(JSON.stringify(event))} />
      ) : (
        <TextArea label="Event" value={draft} onValue={setDraft} />
      )}
      {hasId && draft === null && (
        <p>
          <Action kind="main" act={after(() => ask('letters.redrive', one))}>
            Redrive
          </Action>{' '}
          <button type="button" onClick={() => setDraft(pretty(JSON.stringify(event)))}>
            Edit
          </button>{' '}
          <Action kind="danger" act={after(() => ask('letters.discard', one))}>
            Discard
          </Action>
        </p>
      )}
      {draft !== null && (
        <p>
          <Action kind="main" act={after(send)}>
            Send to {pipeline}
          </Action>{' '}
          <button type="button" onClick={() => setDraft(null)}>
            Cancel
          </button>
        </p>
      )}
    </details>
  );
}
