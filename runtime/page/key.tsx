/** The key's screen: what needs attention, the timeline across all pipelines, and what each has of the key now. */

import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { TimelineEntry } from '#core/events/timeline/entry.js';
import type { PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import type { KeyPart, KeyReport } from '#runtime/app/api/requests/key-requests.js';
import type { ShownLetter } from '#runtime/app/api/requests/letter-requests.js';
import { Repair, type Send } from './action.js';
import { cancelEvent, changeLetter, releaseEvent } from './event-repairs.js';
import { Icon } from './icons.js';
import { useAllLetters } from './key-letters.js';
import { HeldByOperators } from './key-operators.js';
import { Part } from './key-part.js';
import { Erase } from './key-repairs.js';
import { KeysOfTenant } from './key-search.js';
import { Timeline, titleOf } from './key-timeline.js';
import { useAnswer, usePieces } from './requests.js';
import { linkTo, type ViewProps } from './route.js';
import { runTitleOf } from './run-changes.js';
import { PhaseBadge } from './run-phases.js';
import { fieldsOf } from './run-step.js';
import { tenantText } from './tenants.js';
import { Badge, countText, distanceText, durationText, Field, Heading, Loading, Problem } from './widgets.js';

const LIVE = { everyMs: 1000 };
const PAGE = 50;
const LIMIT_MAX = 1000;
/** Each takes one of the browser's six connections. */
const STREAMS_MAX = 3;
const ALL = 'All pipelines';
/** A key with runs in several pipelines shows the first of their phases. */
const PHASES_BY_URGENCY = [
  'held',
  'failed',
  'running',
  'waiting',
  'delayed',
  'suspended',
  'cancelled',
  'done',
] as const;
/** You cannot cancel these. */
const OWN_EVENTS = new Map([
  ['threadkeeper.timer', 'A timer'],
  ['threadkeeper.task', "A task's outcome"],
]);

export function KeyView(props: ViewProps): JSX.Element {
  const { key } = props.params;
  if (key === undefined) return <Heading title="Find a key in the box above" />;
  return <KeyScreen key={key} name={key} {...props} />;
}

function KeyScreen({ name: key, dashboard, params }: ViewProps & { readonly name: string }): JSX.Element {
  const [limit, setLimit] = useState(params.event === undefined ? PAGE : 4 * PAGE);
  const [before, setBefore] = useState<string | undefined>(undefined);
  const [only, setOnly] = useState(ALL);
  const report = useAnswer<KeyReport>('keys.show', { key }, LIVE);
  const newest = usePieces<TimelineEntry>('keys.timeline', { key, limit: PAGE }, LIVE);
  const pipeline = only === ALL ? undefined : only;
  const chosen = usePieces<TimelineEntry>('keys.timeline', { key, limit, before, pipeline }, LIVE);
  const cards = dashboard?.pipelines ?? [];
  const { parts, ...letters } = useAllLetters(key, report.answer?.parts ?? [], cards);
  const problem = <Problem text={report.problem ?? newest.problem ?? chosen.problem ?? letters.problem} />;
  if (report.answer === null || newest.answer === null || chosen.answer === null)
    return (report.problem ?? newest.problem ?? chosen.problem) === null ? <Loading /> : problem;
  const { keepMs } = report.answer;
  const names = parts.map((part) => part.pipeline);
  const present = newest.answer.filter(({ cursor }) => cursor === undefined);
  const past = chosen.answer.filter(({ cursor }) => cursor !== undefined);
  const last = newest.answer.findLast(({ cursor }) => cursor !== undefined);
  const seen = new Set(
    newest.answer.map(({ pipeline }) => (names.includes(pipeline) ? pipeline : pipeline.replace(/\.handler$/, ''))),
  );
  const own = parts.filter(
    (part) => seen.has(part.pipeline) || part.isStored || part.letters.length + part.held.rows.length > 0,
  );
  const hasRun = own.some(({ run }) => run);
  const older = (): void => (limit < LIMIT_MAX ? setLimit(Math.min(LIMIT_MAX, 2 * limit)) : setBefore(past[0]?.cursor));
  return (
    <div class="key-screen">
      <Heading title={key} badge={dashboard !== null && letters.isWhole && <Verdict present={present} parts={own} />}>
        <Erase name={key} all={[...new Set(names.map((name) => name.split('/')[0] ?? name))]} />
      </Heading>
      <p class="subtitle">
        {own.length === 0 ? 'No pipeline knows this key.' : `A key in ${countText(own.length, 'pipeline')}`}
        {last !== undefined && ` · last active ${distanceText(last.atMs)}`}
      </p>
      {problem}
      <Attention name={key} present={present} parts={own} cards={cards} onRepair={letters.again} />
      <KeysOfTenant name={key} />
      <div class={`key-columns ${hasRun ? 'with-run' : ''}`}>
        <section aria-label="Timeline" hidden={hasRun && keepMs === 0 && chosen.answer.length === 0}>
          <header>
            <h2>Timeline</h2>
            {parts.length > 1 && <Field label="Show" value={only} onValue={setOnly} list={[ALL, ...names]} />}
          </header>
          <div class="card">
            <Timeline entries={chosen.answer} marked={params.event} isWhole={past.length < limit} />
            <p class="more quiet">
              {keepMs === 0 && 'The timeline is off. Set timeline.keepMs to record what happens to each key.'}
              {keepMs > 0 && past.length < limit && `The timeline is kept for ${durationText(keepMs)}.`}
              {past.length === limit && (
                <button type="button" class="link" onClick={older}>
                  Show older entries
                </button>
              )}
              {before !== undefined && (
                <button type="button" class="link" onClick={() => setBefore(undefined)}>
                  Back to the newest
                </button>
              )}
            </p>
          </div>
        </section>
        <CurrentState
          name={key}
          own={own}
          holding={parts.filter(({ held }) => held.rows.length + held.notes.length > 0)}
          cards={cards}
        />
      </div>
    </div>
  );
}

interface CurrentStateProps {
  readonly name: string;
  readonly own: readonly KeyPart[];
  /** Their operators hold something for the key, or may. */
  readonly holding: readonly KeyPart[];
  readonly cards: readonly PipelineCard[];
}

function CurrentState({ name: key, own, holding, cards }: CurrentStateProps): JSX.Element {
  const streaming = streamingParts(own, cards);
  return (
    <section aria-label="State and timers">
      <header>
        <h2>Now</h2>
      </header>
      {own.map(
        (part) =>
          part.hasState && (
            <Part
              key={part.pipeline}
              name={key}
              part={part}
              title={part.pipeline}
              hasStream={streaming.includes(part)}
            />
          ),
      )}
      {holding.map(({ pipeline, held }) => (
        <HeldByOperators key={pipeline} pipeline={pipeline} held={held} />
      ))}
      {holding.length === 0 && !own.some(({ hasState }) => hasState) && <p class="card empty">No state or timers.</p>}
    </section>
  );
}

function streamingParts(parts: readonly KeyPart[], cards: readonly PipelineCard[]): readonly KeyPart[] {
  return parts
    .filter(({ pipeline, hasTasks }) => hasTasks || cards.some(({ name, tasks }) => name === pipeline && tasks))
    .sort((a, b) => Number(b.hasTasks) - Number(a.hasTasks))
    .slice(0, STREAMS_MAX);
}

interface KeyFacts {
  readonly present: readonly TimelineEntry[];
  readonly parts: readonly KeyPart[];
}

function Verdict({ present, parts }: KeyFacts): JSX.Element | null {
  const has = (wanted: string): boolean => present.some(({ outcome }) => outcome === wanted);
  const phases = parts.flatMap(({ run }) => run?.phase ?? []);
  const phase = PHASES_BY_URGENCY.find((one) => phases.includes(one));
  const letters = parts.flatMap((part) => part.letters).length;
  if (has('parked')) return <Badge tone="bad">Parked</Badge>;
  if (phase === 'held') return <PhaseBadge phase={phase} />;
  if (letters > 0) return <Badge tone="bad">{countText(letters, 'dead letter')}</Badge>;
  if (phase === 'failed') return <PhaseBadge phase={phase} />;
  if (parts.some(({ labels }) => labels?.problem !== undefined)) return <Badge tone="warn">Needs attention</Badge>;
  if (has('retrying')) return <Badge tone="warn">Retrying</Badge>;
  if (phase !== undefined) return <PhaseBadge phase={phase} />;
  if (has('running')) return <Badge tone="busy">Running</Badge>;
  if (parts.some(({ hasTasks }) => hasTasks)) return <Badge tone="busy">Has tasks</Badge>;
  return parts.length === 0 ? null : <Badge tone="quiet">{has('waiting') ? 'Waiting' : 'Idle'}</Badge>;
}

/** Why the key waits in each pipeline, its label `problem`, and its dead letters. */
function Attention(
  props: KeyFacts & { name: string; cards: readonly PipelineCard[]; onRepair: () => void },
): JSX.Element | null {
  const { name: key, present, parts, cards, onRepair } = props;
  const items = parts.flatMap(({ pipeline, letters, labels, run }) => {
    const first = present.find((entry) => entry.pipeline === pipeline);
    const card = cards.find(({ name }) => name === pipeline);
    const holdUp = card?.state === 'paused' ? 'the pipeline is paused' : card?.stall?.detail;
    const ofTenant = first?.reason === undefined ? tenantText(key, card?.tenants) : undefined;
    const warning = (title: string, detail: string | undefined) =>
      detail === undefined ? [] : [<Item key={`${pipeline} ${title}`} tone="warn" {...{ pipeline, title, detail }} />];
    return [
      ...(first?.reason === undefined
        ? []
        : [<Waiting key={`${pipeline} ${first.event.id}`} entry={first} isOfRun={run !== null} />]),
      ...warning('New events wait', first === undefined ? holdUp : undefined),
      ...warning('Its tenant has a backlog', ofTenant),
      ...warning('Problem', run?.phase === 'held' ? undefined : labels?.problem),
      ...letters.map((shown) => <Letter key={shown.id} {...{ pipeline, shown, onRepair }} isOfRun={run !== null} />),
    ];
  });
  return items.length === 0 ? null : (
    <ul class="card findings attention" aria-label="Needs attention">
      {items}
    </ul>
  );
}

interface ItemProps {
  readonly tone: 'warn' | 'bad';
  readonly pipeline: string;
  readonly title: string;
  readonly detail: string | undefined;
  readonly children?: ComponentChildren;
}

function Item({ tone, pipeline, title, detail, children }: ItemProps): JSX.Element {
  return (
    <li class={tone}>
      <Icon name={tone} />
      <p>
        <a href={linkTo('pipelines', { name: pipeline })}>{pipeline}</a> · <b>{title}</b>
        <span>{detail}</span>
      </p>
      <div class="actions">{children}</div>
    </li>
  );
}

function Waiting({ entry, isOfRun }: { readonly entry: TimelineEntry; readonly isOfRun: boolean }): JSX.Element {
  const { pipeline, key, event, outcome, reason, error, dueMs } = entry;
  const release = (by: string) => (send: Send) => releaseEvent(send, { pipeline, key, id: event.id, by });
  const what = isOfRun ? runTitleOf(entry) : titleOf(entry);
  const title = `${what} waits: ${reason}${dueMs === undefined ? '' : `. It starts ${distanceText(dueMs)}`}`;
  return (
    <Item tone={outcome === 'parked' ? 'bad' : 'warn'} pipeline={pipeline} title={title} detail={error}>
      {outcome === 'parked' && (
        <>
          <Repair label="Release" act={release('retry')}>
            {pipeline} tries {what} again, and the events behind it follow.
          </Repair>
          <Repair label="Move to dead letters" act={release('dead-letter')}>
            {what} becomes a dead letter, and the events behind it continue.
          </Repair>
        </>
      )}
      {!OWN_EVENTS.has(event.type) && (
        <Repair label="Cancel event" kind="danger" act={(send) => cancelEvent(send, { pipeline, key, id: event.id })}>
          {pipeline} will not handle {what}. You cannot undo this.
        </Repair>
      )}
    </Item>
  );
}

interface LetterProps {
  readonly pipeline: string;
  readonly shown: ShownLetter;
  readonly isOfRun: boolean;
  readonly onRepair: () => void;
}

function Letter({ pipeline, shown: { id, letter, detail }, isOfRun, onRepair }: LetterProps): JSX.Element {
  const { type } = fieldsOf(letter.event);
  const { attempts } = letter;
  const own = OWN_EVENTS.get(String(type));
  const what = own !== undefined && isOfRun ? "The run's next turn" : (own ?? String(type));
  return (
    <Item
      tone="bad"
      pipeline={pipeline}
      title={`${what} failed after ${countText(attempts, 'attempt')}`}
      detail={detail}
    >
      <Repair label="Redrive" act={(send) => changeLetter(send, 'redrive', { pipeline, id }).then(onRepair)}>
        {pipeline} handles this event again, with the state that the key has now.
      </Repair>
      <Repair
        label="Discard"
        kind="danger"
        act={(send) => changeLetter(send, 'discard', { pipeline, id }).then(onRepair)}
      >
        This permanently removes the dead letter.
      </Repair>
    </Item>
  );
}
