/** Dead letters: their causes, and how to edit, redrive or discard them, one by one or many at once. */

import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { LettersPiece, ShownLetter } from '#runtime/app/api/requests/letter-requests.js';
import { Action, InSteps, Offer, Opener, type Send } from './action.js';
import type { Params } from './api.js';
import { changeLetter, changeLetters, type LetterVerb } from './event-repairs.js';
import { KeyLink } from './key-search.js';
import { parseData } from './publish.js';
import { useAnswer, usePieces, useSettled } from './requests.js';
import { useAddress, type ViewProps } from './route.js';
import {
  countText,
  Field,
  Heading,
  Instant,
  Loading,
  msOfTime,
  Pending,
  Problem,
  Text,
  TextArea,
  When,
} from './widgets.js';

const SHOWN = 200;
/** Each request passes over the letters that it does not name. So a long list takes larger steps, and not more of them. */
const STEPS = { count: 10, lettersMin: 100, lettersMax: 20_000 };
const EVERY_MS = 2000;
const SEARCH_CHARS_MAX = 200;
const VERBS = {
  redrive: {
    label: 'Redrive',
    past: 'redriven',
    kind: 'main',
    effect: (events: string) => `publishes ${events} again`,
  },
  discard: {
    label: 'Discard',
    past: 'discarded',
    kind: 'danger',
    effect: (events: string) => `permanently removes ${events}`,
  },
} as const;

export function LettersView({ dashboard }: ViewProps): JSX.Element {
  const [chosen, setChosen] = useAddress('pipeline');
  const all = dashboard?.pipelines ?? [];
  const pipeline = chosen || ((all.find(({ letters }) => letters > 0) ?? all[0])?.name ?? '');
  // The choice must not move on when the last dead letter of this pipeline leaves.
  useEffect(() => setChosen(pipeline), [chosen, pipeline]);
  const withCount = (name: string): string =>
    `${name} (${all.find((one) => one.name === name)?.letters.toLocaleString()})`;
  return (
    <>
      <Heading title="Dead letters" />
      {pipeline === '' && (dashboard === null ? <Loading /> : <p class="quiet">There are no pipelines.</p>)}
      {pipeline !== '' && (
        <Letters key={pipeline} pipeline={pipeline}>
          <Field
            label="Pipeline"
            value={pipeline}
            onValue={setChosen}
            list={all.map(({ name }) => name)}
            labelOf={withCount}
          />
        </Letters>
      )}
    </>
  );
}

/** @param children  more fields for the filter's row */
export function Letters({ pipeline, children }: { pipeline: string; children?: ComponentChildren }): JSX.Element {
  const [type, setType] = useAddress('type');
  const [key, setKey] = useAddress('eventKey');
  const [search, setSearch] = useAddress('search');
  const typed = JSON.stringify({
    filter: { type: type || undefined, key: key || undefined },
    search: search || undefined,
  });
  const selection: Params = JSON.parse(useSettled(typed));
  // A list reads all open letters, so a long one is repeated less often.
  const [everyMs, setEveryMs] = useState(EVERY_MS);
  const { answer, problem, isLoading, again } = usePieces<LettersPiece>(
    'letters.list',
    { pipeline, ...selection, limit: SHOWN, countCauses: true },
    { everyMs },
  );
  const { matched = 0, examined = 0 } = answer?.find((piece) => piece.type === 'report') ?? {};
  useEffect(() => setEveryMs(EVERY_MS + examined), [examined]);
  const letters = answer?.filter((piece) => piece.type === 'letter') ?? [];
  const isCurrent = !isLoading && typed === JSON.stringify(selection);
  const { causes = [] } = answer?.find((piece) => piece.type === 'causes') ?? {};
  const bulk = { pipeline, selection, listed: matched === letters.length ? letters.map(({ id }) => id) : null };
  return (
    <>
      <div class="form">
        {children}
        <Field label="Type" type="search" value={type} onValue={setType} />
        <Field label="Key" type="search" value={key} onValue={setKey} />
        <Field label="Search" type="search" placeholder="Error or event" value={search} onValue={setSearch} />
        <button type="button" onClick={again}>
          Refresh
        </button>
      </div>
      <Problem text={problem} />
      <div class="actions count">
        <p aria-live="polite">
          {answer === null ? problem === null && 'Loading…' : `${countText(matched, 'dead letter')}.`}
          {matched > letters.length && ` These are the first ${letters.length}.`}
        </p>
        <div class="actions">
          {(['redrive', 'discard'] as const).map((verb) => (
            <Opener
              key={verb}
              label={`${VERBS[verb].label} all`}
              title={`${VERBS[verb].label} dead letters`}
              look={verb === 'discard' ? 'danger' : ''}
              disabled={matched === 0 || !isCurrent}
              onClose={again}
            >
              {(close) => <Selected {...bulk} verb={verb} onDone={close} />}
            </Opener>
          ))}
        </div>
      </div>
      {causes.length > 1 && causes.some(({ count }) => count > 1) && (
        <ul class="card list causes" aria-label="Most frequent errors">
          {causes.map(({ detail, count }) => (
            <li key={detail}>
              <b>{count.toLocaleString()}</b>
              <button type="button" class="link" onClick={() => setSearch(detail.slice(0, SEARCH_CHARS_MAX))}>
                {detail}
              </button>
            </li>
          ))}
        </ul>
      )}
      <ol class="card letters" aria-label="Dead letters">
        {letters.map((shown, at) => (
          // Equal letters have the same id.
          <li key={`${shown.id} ${letters.slice(0, at).filter(({ id }) => id === shown.id).length}`}>
            <Letter pipeline={pipeline} shown={shown} onDone={again} />
          </li>
        ))}
      </ol>
    </>
  );
}

interface BulkProps {
  readonly pipeline: string;
  readonly verb: LetterVerb;
  readonly onDone: () => void;
}

/** @param listed  null if the list is too short for all that match */
function Selected({
  listed,
  ...props
}: BulkProps & { selection: Params; listed: readonly string[] | null }): JSX.Element {
  return listed === null ? <Counted {...props} /> : <Bulk {...props} ids={listed} />;
}

function Counted({ selection, ...props }: BulkProps & { readonly selection: Params }): JSX.Element {
  const { answer, problem } = useAnswer<readonly string[]>('letters.select', {
    pipeline: props.pipeline,
    ...selection,
  });
  return answer === null ? <Pending answer={answer} problem={problem} /> : <Bulk {...props} ids={answer} />;
}

/** It stays open only if it has something to report. */
function Bulk({ pipeline, verb, ids, onDone }: BulkProps & { readonly ids: readonly string[] }): JSX.Element {
  const { label, past, kind, effect } = VERBS[verb];
  const counts = useRef({ sent: 0, changed: 0 });
  const [{ sent, changed }, setCounts] = useState(counts.current);
  const size = Math.min(Math.max(STEPS.lettersMin, Math.ceil(ids.length / STEPS.count)), STEPS.lettersMax);
  const changeSome = async (send: Send, letters: readonly string[], step: { isFirst: boolean }): Promise<void> => {
    const count = await changeLetters(send, verb, { pipeline, letters }, step);
    counts.current = { sent: counts.current.sent + letters.length, changed: counts.current.changed + count };
    setCounts(counts.current);
    if (counts.current.changed === ids.length) onDone();
  };
  return (
    <>
      <p>This {effect(countText(ids.length, 'event'))}.</p>
      {sent > 0 && (
        <p role="status">
          {changed.toLocaleString()} of {countText(ids.length, 'dead letter')} {past}.
          {changed < sent && ` Some were gone${verb === 'redrive' ? ', or cannot be sent again' : ''}.`}
        </p>
      )}
      <InSteps items={ids} size={size} kind={kind} labelOf={() => label} act={changeSome} />
    </>
  );
}

interface LetterProps {
  readonly pipeline: string;
  readonly shown: ShownLetter;
  readonly onDone: () => void;
}

function Letter({ pipeline, shown: { id, letter, detail }, onDone }: LetterProps): JSX.Element {
  const { event, cause, attempts, time } = letter;
  const [draft, setDraft] = useState<string | null>(null);
  const fields: Partial<Record<string, unknown>> = typeof event === 'object' && event !== null ? { ...event } : {};
  const ownMs = msOfTime(fields.time);
  const text = JSON.stringify(event ?? null, null, 2);
  const act =
    (verb: LetterVerb) =>
    async (send: Send): Promise<void> => {
      await changeLetter(send, verb, { pipeline, id, edited: draft === null ? undefined : parseData(draft) });
      setDraft(null);
      onDone();
    };
  return (
    <details>
      <summary>
        <When ms={Date.parse(time)} /> <b>{String(fields.type ?? 'no event')}</b>{' '}
        <span>{String(fields.partitionkey ?? '')}</span> <span class="problem">{detail}</span>
        {ownMs !== null && (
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
        <Text label="Event" text={text} />
      ) : (
        <TextArea label="Event" value={draft} onValue={setDraft} />
      )}
      {draft === null ? (
        <Offer>
          <div key="letter" class="actions">
            <Action kind="main" act={act('redrive')}>
              Redrive
            </Action>
            <button type="button" onClick={() => setDraft(text)}>
              Edit
            </button>
            <Action kind="danger" act={act('discard')}>
              Discard
            </Action>
          </div>
        </Offer>
      ) : (
        <div key="draft" class="actions">
          <Action kind="main" act={act('redrive')}>
            Send to {pipeline}
          </Action>
          <button type="button" onClick={() => setDraft(null)}>
            Cancel
          </button>
        </div>
      )}
    </details>
  );
}
