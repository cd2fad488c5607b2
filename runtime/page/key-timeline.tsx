/** A key's timeline, newest first: each entry with its outcome, its failure, what it changed, and what it emitted. */

import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { TimelineEntry } from '#core/events/timeline/entry.js';
import { Icon, type IconName } from './icons.js';
import { linkTo } from './route.js';
import { isRunEntry, isRunFailure, RunChanges, runTitleOf } from './run-changes.js';
import { Badge, clockText, countText, durationText, type Tone } from './widgets.js';

const CHANGES_MAX = 8;

type Fate = TimelineEntry['outcome'] | 'discarded';

const OUTCOMES: Readonly<Record<Fate, readonly [tone: Tone, icon: IconName, label: string]>> = {
  handled: ['good', 'check', 'Handled'],
  set: ['quiet', 'edit', 'Edited'],
  'dead-letter': ['bad', 'cross', 'Dead letter'],
  discarded: ['warn', 'cross', 'Discarded'],
  skipped: ['warn', 'cross', 'Skipped'],
  expired: ['warn', 'schedules', 'Expired'],
  cancelled: ['quiet', 'cross', 'Cancelled'],
  waiting: ['quiet', 'dots', 'Waiting'],
  retrying: ['warn', 'dots', 'Retrying'],
  parked: ['bad', 'dots', 'Parked'],
  running: ['busy', 'dots', 'Running'],
};

export function titleOf({ event, outcome }: TimelineEntry): string {
  if (outcome === 'set') return 'Key edited';
  if (event.type === 'threadkeeper.task') return event.task === undefined ? 'Task ended' : `Task ${event.task} ended`;
  return event.type === 'threadkeeper.timer' ? `Timer ${event.timer ?? ''}`.trim() : event.type;
}

type Before = Pick<TimelineEntry, 'state' | 'timers' | 'isCut' | 'labels'>;

interface TimelineProps {
  /** Oldest first. */
  readonly entries: readonly TimelineEntry[];
  /** The id of the event that a link has led to. */
  readonly marked: string | undefined;
  /** Whether there are no older entries. */
  readonly isWhole: boolean;
}

export function Timeline({ entries, marked, isWhole }: TimelineProps): JSX.Element {
  const known = new Map<string, Before>();
  const withRuns = new Set(entries.filter(isRunEntry).map(({ pipeline }) => pipeline));
  const rows = entries.map((entry, index) => {
    const before = known.get(entry.pipeline);
    if (entry.state !== undefined) known.set(entry.pipeline, entry);
    const isOfRun = withRuns.has(entry.pipeline);
    const day = dayOf(entry);
    const next = entries[index + 1];
    const key = entry.cursor ?? `${entry.pipeline}/${entry.event.id}/${index}`;
    return [
      (next === undefined || dayOf(next) !== day) && (
        <li key={day} class="day">
          {day}
        </li>
      ),
      <Entry key={key} {...{ entry, before, isWhole, isOfRun }} isMarked={entry.event.id === marked} />,
    ];
  });
  if (entries.length === 0) return <p class="empty">No entries.</p>;
  return <ol class="timeline">{rows.reverse().flat()}</ol>;
}

function dayOf({ atMs, cursor }: TimelineEntry): string {
  if (cursor === undefined) return 'Unfinished';
  const day = new Date(atMs);
  return day.toDateString() === new Date().toDateString()
    ? 'Today'
    : day.toLocaleDateString(undefined, { dateStyle: 'full' });
}

interface EntryProps {
  readonly entry: TimelineEntry;
  /** The pipeline's state before it; undefined if no shown entry has it. */
  readonly before: Before | undefined;
  readonly isWhole: boolean;
  /** Whether its pipeline is a workflow or a job. */
  readonly isOfRun: boolean;
  readonly isMarked: boolean;
}

function Entry({ entry, before, isWhole, isOfRun, isMarked }: EntryProps): JSX.Element {
  const { pipeline, atMs, event, attempts, error, discarded, reason, emitted, moreEmitted, cursor } = entry;
  const outcome = entry.outcome === 'handled' && discarded !== undefined ? 'discarded' : entry.outcome;
  const failure = ['bad', 'cross', entry.labels?.status === 'held' ? 'Held' : 'Failed'] as const;
  const [tone, icon, label] = outcome === 'handled' && isRunFailure(entry) ? failure : OUTCOMES[outcome];
  const { topic, id, partition, offset } = event;
  const time = new Date(atMs);
  const row = useRef<HTMLLIElement>(null);
  useEffect(() => {
    if (isMarked) row.current?.scrollIntoView({ block: 'nearest' });
  }, [isMarked]);
  return (
    <li ref={row} class="entry" aria-current={isMarked ? 'true' : undefined}>
      <time dateTime={time.toISOString()} title={time.toISOString()}>
        {cursor === undefined ? 'now' : clockText(atMs)}
      </time>
      <span class={`dot ${tone}`}>
        <Icon name={tone === 'good' && event.timer !== undefined && !isOfRun ? 'schedules' : icon} />
      </span>
      <div>
        <p class="what">
          <b>{isOfRun ? runTitleOf(entry) : titleOf(entry)}</b>
          <span class="quiet">in {pipeline}</span>
          {outcome === 'handled' || outcome === 'set' ? (
            <span class="hidden">{label}</span>
          ) : (
            <Badge tone={tone}>{label}</Badge>
          )}
          {event.redriveOf !== undefined && <Badge tone="quiet">Redriven</Badge>}
          {attempts > 1 && <span class="quiet">· {countText(attempts, 'attempt')}</span>}
          {offset !== undefined && (
            <a class="source" href={linkTo('topics', { topic, search: id, field: 'id', partition, offset })}>
              View event
            </a>
          )}
        </p>
        {reason !== undefined && <p class="quiet">Waits because {reason}.</p>}
        {discarded !== undefined && (
          <p class="cause warn">
            Operator {discarded.operator} has discarded it ({discarded.cause}): {discarded.detail}
          </p>
        )}
        {error !== undefined && (
          <p class={`cause ${outcome === 'handled' ? 'warn' : 'bad'}`}>
            {outcome === 'handled' && 'Failed at first: '}
            {error}
          </p>
        )}
        {isOfRun ? <RunChanges entry={entry} before={before} /> : <Changes {...{ entry, before, isWhole }} />}
        {emitted.map((one) => (
          <p key={one.id} class="effect">
            <Icon name="arrow" /> Emitted to{' '}
            {one.key === null ? (
              <a href={linkTo('topics', { topic: one.topic, search: one.id, field: 'id' })}>{one.topic}</a>
            ) : (
              <a href={linkTo('key', { key: one.key, event: one.id })}>
                {one.topic}
                {one.key !== entry.key && `, for ${one.key}`}
              </a>
            )}
          </p>
        ))}
        {moreEmitted !== undefined && <p class="effect">and {countText(moreEmitted, 'more event')}</p>}
      </div>
    </li>
  );
}

type ChangesProps = Pick<EntryProps, 'entry' | 'before' | 'isWhole'>;

function Changes(props: ChangesProps): JSX.Element {
  const { entry, before } = props;
  const labels = entry.state === undefined ? [] : changesOf(before?.labels ?? {}, entry.labels ?? {}, '');
  return (
    <>
      {entry.state !== undefined && <StateChanges {...props} />}
      <EntryChanges entry={entry} />
      {labels.map(({ path, to }) => (
        <p key={path} class="effect">
          <Icon name="label" /> Label <b>{path}</b> {to === undefined ? 'removed' : `is ${to}`}
        </p>
      ))}
    </>
  );
}

function EntryChanges({ entry: { entries = [], moreEntries } }: Pick<EntryProps, 'entry'>): JSX.Element {
  if (entries === null)
    return (
      <p class="effect">
        <Icon name="cross" /> All entries deleted
      </p>
    );
  const rows = entries.map(({ name, value, isCut }) => (
    <li key={name}>
      <code class="quiet">entry {name}</code>
      <code>{value === null ? 'deleted' : <ins>{isCut ? shortened(String(value)) : excerptOf(value)}</ins>}</code>
    </li>
  ));
  return (
    <>
      <ChangeList rows={rows} />
      {moreEntries !== undefined && <p class="effect">and {countText(moreEntries, 'more change')} of entries</p>}
    </>
  );
}

function ChangeList({ rows }: { readonly rows: readonly JSX.Element[] }): JSX.Element {
  return (
    <>
      {rows.length > 0 && <ul class="changes">{rows.slice(0, CHANGES_MAX)}</ul>}
      {rows.length > CHANGES_MAX && (
        <details>
          <summary>{countText(rows.length - CHANGES_MAX, 'more change')}</summary>
          <ul class="changes">{rows.slice(CHANGES_MAX)}</ul>
        </details>
      )}
    </>
  );
}

function StateChanges({ entry, before, isWhole }: ChangesProps): JSX.Element {
  const { state, timers = [], atMs, event, isCut } = entry;
  // Without the state before it, only the result is known.
  const isComparable = before === undefined ? isWhole : before.isCut !== true;
  const changes = isCut
    ? []
    : changesOf(isComparable ? (before?.state ?? undefined) : undefined, state ?? undefined, '');
  const had = before?.timers ?? [];
  const set = timers.filter((one) => !had.some(({ name, atMs: dueMs }) => name === one.name && dueMs === one.atMs));
  const gone = had.filter(({ name }) => name !== event.timer && !timers.some((one) => one.name === name));
  const rows = changes.map(({ path, from, to }, index) => (
    <li key={index}>
      <code class="quiet">{path || 'state'}</code>
      <code>
        {from !== undefined && <del>{excerptOf(from)}</del>}
        {from !== undefined && to !== undefined && ' → '}
        {to !== undefined && (isComparable ? <ins>{excerptOf(to)}</ins> : excerptOf(to))}
      </code>
    </li>
  ));
  return (
    <>
      {isCut && (
        <details>
          <summary>The state is too large to keep in full</summary>
          <pre>{String(state)}…</pre>
        </details>
      )}
      <ChangeList rows={rows} />
      {set.map(({ name, atMs: dueMs }) => (
        <p key={name} class="effect">
          <Icon name="schedules" /> Timer <b>{name}</b> due{' '}
          {dueMs > atMs ? `in ${durationText(dueMs - atMs)}` : 'at once'}
        </p>
      ))}
      {gone.map(({ name }) => (
        <p key={name} class="effect">
          <Icon name="schedules" /> Timer <b>{name}</b> cancelled
        </p>
      ))}
    </>
  );
}

/** Undefined: the value was added, or removed. */
interface Change {
  readonly path: string;
  readonly from: unknown;
  readonly to: unknown;
}

function changesOf(from: unknown, to: unknown, path: string): readonly Change[] {
  if (isSame(from, to)) return [];
  if (Array.isArray(from) && Array.isArray(to)) return listChanges(from, to, path);
  if (!isObject(to) || !(isObject(from) || (from === undefined && path === ''))) return [{ path, from, to }];
  const [old, now] = [new Map(Object.entries(from ?? {})), new Map(Object.entries(to))];
  return [...new Set([...old.keys(), ...now.keys()])].flatMap((name) =>
    changesOf(old.get(name), now.get(name), path === '' ? name : `${path}.${name}`),
  );
}

/** Skips the common end, so that removing one item does not change all those after it. */
function listChanges(from: readonly unknown[], to: readonly unknown[], path: string): readonly Change[] {
  let same = 0;
  while (same < Math.min(from.length, to.length) && isSame(from.at(-1 - same), to.at(-1 - same))) same += 1;
  const [old, now] = [from.slice(0, from.length - same), to.slice(0, to.length - same)];
  return (old.length > now.length ? old : now).flatMap((_, at) => changesOf(old[at], now[at], `${path}[${at}]`));
}

function isSame(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function excerptOf(value: unknown): string {
  // With spaces, a long value wraps between its fields.
  return shortened(JSON.stringify(value, null, 1).replace(/\n */g, ' '));
}

function shortened(text: string): string {
  return text.length > 300 ? `${text.slice(0, 300)}…` : text;
}
