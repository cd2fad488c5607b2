/**
 * Responds to the queries of a handle, in the worker (E400). The runtime shows it a key with the events that are stored and not handled
 * yet, so a response reflects them although nothing is handled or written. A `RunReader` knows how a job or a workflow is stored.
 */

import type { DecidedSelection, OpenWait, PlainCancel, RunKind } from '../../core/events/entries/run-kind.ts';
import type { Listing, RunActions } from '../../core/events/entries/run-listing.ts';
import type {
  CloudEvent,
  CurrentKey,
  Delivery,
  LabelSettings,
  Reading,
  StateView,
  ViewedKey,
} from '../../core/hooks/index.ts';
import {
  COMMANDS,
  type Conditions,
  commandOfEvent,
  isCommand,
  isCommandFor,
  isLater,
  type RetriedBy,
  type RunOutcome,
  type StartPlace,
} from './commands.ts';
import { propertiesOf } from './errors.ts';
import { identityOf, type StartId, startIdOf } from './ids.ts';
import { DROP_REASONS, findRefused, findStart, type KeyStarts, repeatsOlderStart } from './known-starts.ts';
import { lostOutcome, OUTCOME_PREFIX, outcomeEntry } from './outcomes.ts';
import { positionOf } from './position.ts';
import { rowOf, wouldRepeatWork } from './run-row.ts';
import { hasEnded, idOf, type RunChange, type RunPhase, type StepRecord, type WorkflowRun } from './run-state.ts';
import {
  conditionsOf,
  hasLabels,
  hasPosition,
  isInTime,
  needsPosition,
  plainCancelOf,
  type Selection,
  withPhaseAt,
} from './selected.ts';

/** A run by its number, or by a start that has led to it. With neither, it is the run of the key's latest start. */
export interface WantedRun {
  readonly run?: number | undefined;
  readonly start?: StartId | undefined;
  /** The caller has named that start. So no other run may stand in for it, if it was dropped or is unknown. */
  readonly isNamed?: true;
  /** An event has carried that start, so it leads to no run of its own if one is open. */
  readonly isCarried?: true;
}

export interface RunReader extends Pick<RunKind, 'standingOf' | 'resultIn'> {
  readonly startOn: string;
  readonly cancelOn?: string | undefined;
  /** Its runs take events with `waitFor`. `current` cannot preview those. */
  readonly takesEvents?: true;
  /** The run with its `phase`, as it will be once these events are handled. It shows an end only if that is certain. */
  current(key: CurrentKey, events: readonly Delivery[]): WorkflowRun | undefined;
  /** The start that waits for the end of the key's job, with the phase that it has at this time. */
  nextOf?(key: CurrentKey, atMs: number): Listing['next'];
  /** From what is committed. A start that the key may have forgotten counts as its latest. @returns only the number of a replaced run */
  outcomeOf(key: CurrentKey, wanted: WantedRun): RunOutcome | number;
  /** What a wait for this open run depends on. Without it or `resultIn`, each change of the key leads to a read. */
  endDependsOn?(key: CurrentKey, run: number): Reading['dependsOn'];
  /** The start of a `send` with `start`. Undefined for any other event. */
  carriedStartOf?(event: CloudEvent): CloudEvent | undefined;
  /** The starts that the key has handled. */
  startsOf(key: CurrentKey): KeyStarts;
  /** Where the start of the key's committed run was. */
  startPlaceOf(key: CurrentKey): StartPlace | undefined;
  retriedBy(key: CurrentKey): RetriedBy;
  /** When the committed run last asked to wait. */
  postponedAtMsOf?(key: CurrentKey): number | undefined;
  /** When a retry has opened the committed run again. */
  reopenedAtMsOf?(key: ViewedKey): number | undefined;
  idleStageOf?(key: CurrentKey): Conditions['idleStage'];
  /** Set if a cancel ends each waiting or delayed run at once, except those with this label. */
  readonly outlivesCancel?: PlainCancel['except'];
  /** The version that the hold of the key's run advises for a retry. */
  retryVersionOf?(key: CurrentKey): number | undefined;
  /** What `check` needs to replay the key's run. */
  snapshotOf?(key: CurrentKey): unknown;
  /** Undefined if the key's committed state is not a run. */
  listed(key: CurrentKey): { readonly labels: LabelSettings; readonly actions: RunActions } | undefined;
}

/** What a handle sends to `peek`. Queries travel between releases, so none may change its meaning. */
export type RunQuery =
  | ({ readonly type: 'run' } & EventWait)
  | { readonly type: 'phase' | 'position' | 'cancel' | 'snapshot' }
  | { readonly type: 'result'; readonly wanted?: WantedRun | undefined }
  | { readonly type: 'changes'; readonly since?: Progress };

export type EventPlace = Pick<Delivery, 'partition' | 'offset'>;

/** What `get` adds to the query `run`. Unless there is an event to wait for, the response is the run. */
interface EventWait {
  /** Asks for a `RunBeforeEvents` if there is an event to wait for. */
  readonly namesUnhandled?: true;
  /** Waits until this event is handled. */
  readonly after?: EventPlace;
}

export interface RunBeforeEvents {
  readonly run?: WorkflowRun | undefined;
  /** The last event for a `waitFor` that the run does not reflect yet. */
  readonly unhandled?: EventPlace;
}

/** The response to the query `result`. Pass `wanted` again to wait for the same run. */
export interface AwaitedOutcome extends RunOutcome {
  readonly wanted?: WantedRun;
}

/** What `changes$` compares. */
interface Progress {
  /** The number of the key's run, or -1 if it has none. */
  readonly number: number;
  readonly phase: RunPhase | undefined;
  /** How many attempts of each step have ended. */
  readonly attempts: Readonly<Record<string, number>>;
  /** A job's last failure, while its `onFailure` runs. */
  readonly unreported?: Pick<RunChange, 'attempt' | 'error'> | undefined;
}

/** What the engine reads of a run. */
export function readsOf(reader: RunReader) {
  return {
    runOf: (key) => currentRun(reader, key),
    standingOf: reader.standingOf,
    ...(reader.resultIn && {
      resultIn: reader.resultIn,
      awaitOnlyStart: (query: unknown, event: CloudEvent) => awaitOnlyStart(reader, query, event),
    }),
    listing: (key) => listingOf(reader, key),
    select: (key, decision: DecidedSelection & Selection) => selectedBy(decision, reader, key),
    plainCancelOf: (decision: DecidedSelection & Selection) => plainCancelOf(decision, reader.outlivesCancel),
    isReopenedAfter: (key, { atMs }, nowMs) => isSince(atMs, reader.reopenedAtMsOf?.(key), nowMs),
    isSparedButOlder: (key, command) => isSparedButOlder(command, reader, key),
  } satisfies Partial<RunKind>;
}

/** What a handle reads of a run, through the public members of a view. */
export function queriesOf(reader: RunReader): Pick<StateView, 'read' | 'statusOf' | 'stopsTasks'> {
  return {
    read: (key, query) => read(reader, key, propertiesOf(query) as RunQuery),
    statusOf: (key) => currentRun(reader, key)?.status,
    stopsTasks: (event) => isCancel(reader, event),
  };
}

export function currentRun(reader: RunReader, key: CurrentKey): WorkflowRun | undefined {
  return reader.current(key, eventsOf(key));
}

function read(reader: RunReader, key: CurrentKey, query: RunQuery): Reading {
  switch (query.type) {
    case 'run':
      return readRun(reader, key, query);
    case 'phase': {
      const run = currentRun(reader, key);
      return { value: run && { status: run.status, phase: run.phase } };
    }
    case 'position':
      return { value: positionOf(currentRun(reader, key), reader.retryVersionOf?.(key)) };
    case 'snapshot':
      if (reader.snapshotOf === undefined) throw new TypeError(`${key.pipeline} is a job, which is never replayed`);
      return { value: reader.snapshotOf(key) };
    case 'result':
      return withAwaited(readResult(reader, key, query.wanted), key);
    case 'cancel': {
      // Behind a backlog the cancel counts all the same, so the caller need not wait for it.
      const waits = !key.isBehind && eventsOf(key).some(({ event }) => event.type === COMMANDS.cancel);
      return { value: null, next: waits ? query : undefined };
    }
    case 'changes':
      return query.since === undefined
        ? { value: [], next: { type: 'changes', since: progressOf(reader, key) } }
        : { value: changesSince(reader, key, query.since) };
    default:
      throw new RangeError(`a job or a workflow has no query ${JSON.stringify(propertiesOf(query).type)}`);
  }
}

/** The first read picks the event to wait for, so that later ones cannot prolong the wait. */
function readRun(reader: RunReader, key: CurrentKey, query: RunQuery & EventWait): Reading {
  const run = currentRun(reader, key);
  if (!reader.takesEvents || key.isBehind) return { value: run };
  const sent = key.unhandled.filter(({ event }) => isForWait(reader, event));
  const last = sent.at(-1);
  if (query.namesUnhandled && last !== undefined)
    return { value: { run, unhandled: { partition: last.partition, offset: last.offset } } satisfies RunBeforeEvents };
  const { after } = query;
  const waits = sent.some(({ partition, offset }) => partition === after?.partition && offset === after.offset);
  return { value: run, next: waits ? query : undefined };
}

function isForWait(reader: RunReader, event: CloudEvent): boolean {
  return event.type !== reader.startOn && !isCommand(event) && !isCancel(reader, event);
}

/** Most selections need only the run's labels. */
function selectedBy(
  decision: DecidedSelection & Selection,
  reader: RunReader,
  key: CurrentKey,
): Conditions | undefined {
  const { id, command, filter, atMs, hasMoved } = decision;
  const { labels } = key;
  const events = eventsOf(key);
  const dismisses = command === 'cancel' && labels.status === 'failed';
  const run = events.length > 0 || dismisses || needsPosition(filter) ? reader.current(key, events) : undefined;
  // Nobody has seen a failure that came after the decision.
  if (dismisses && (run?.endedAtMs ?? 0) > atMs) return undefined;
  const status = run?.status ?? labels.status;
  if (!hasLabels(decision, status, labels.problem !== undefined)) return undefined;
  const startedMs = run?.startedAtMs ?? (Date.parse(labels.started ?? '') || -1);
  if (!isInTime(filter, startedMs) || (hasMoved && startedMs > atMs)) return undefined;
  if (needsPosition(filter)) {
    const position = positionOf(run && withPhaseAt(atMs, run), reader.retryVersionOf?.(key));
    if (position === undefined) return undefined;
    if (!hasPosition(filter, key.key, position)) return cancelOfNext(decision, reader, key);
  }
  if (filter.phase === 'delayed' && isDelayedSince(atMs, reader, key)) return undefined;
  const conditions = conditionsOf(filter, status);
  if (command === 'retry') {
    const isLeftOut = reader.retriedBy(key)?.includes(id) || wouldRepeatWork(run ?? reader.current(key, events));
    return isLeftOut ? undefined : Object.assign(conditions, { decision: id });
  }
  // An older decision may have queued a cancel that spares this job.
  const isSpared = (): boolean =>
    events.every(({ event }) => event.type === COMMANDS.cancel) && reader.current(key, [])?.id === run?.id;
  const idleStage = events.length === 0 || isSpared() ? reader.idleStageOf?.(key) : undefined;
  return Object.assign(conditions, { idleStage });
}

/** A job that is not selected may have a start behind it that is. */
function cancelOfNext(
  { command, filter, atMs }: DecidedSelection & Selection,
  reader: RunReader,
  key: CurrentKey,
): Conditions | undefined {
  const next = command === 'cancel' ? reader.nextOf?.(key, atMs) : undefined;
  if (next === undefined || !hasPosition(filter, key.key, { phase: next.phase, steps: [] })) return undefined;
  return { ...conditionsOf(filter, undefined), spares: next.behind };
}

/** Whether the run's wait began after this time. */
function isDelayedSince(atMs: number, reader: RunReader, key: CurrentKey): boolean {
  return [key.lastFailedMs?.(), reader.postponedAtMsOf?.(key)].some((ms) => isSince(atMs, ms, key.nowMs));
}

/** A time that is still to come dates from before the clock was set back. */
function isSince(atMs: number, ms: number | undefined, nowMs: number): boolean {
  return ms !== undefined && ms > atMs && ms <= nowMs;
}

/** The offset or the clock can be wrong, and sparing the run loses nothing. */
function isSparedButOlder(command: Delivery, reader: RunReader, key: CurrentKey): boolean {
  const cancel = commandOfEvent(command, undefined);
  const isOlder = Date.parse(key.labels.started ?? '') < Date.parse(command.event.time ?? '');
  return cancel?.type === 'cancel' && isOlder && isLater(reader.startPlaceOf(key), cancel);
}

/** A retry does not end the backoff of a job's `onFailure`. Only a run with a failed attempt needs a look at its tasks. */
function hasBackoff(key: CurrentKey, run: WorkflowRun | undefined): boolean {
  if (run?.status !== 'running' || (run.isJob && run.undoing !== undefined)) return false;
  return run.steps.some((step) => (step.undo ?? step).error !== undefined) && key.hasBackoff?.(key.nowMs) === true;
}

function listingOf(reader: RunReader, key: CurrentKey): Listing | undefined {
  const listed = reader.listed(key);
  if (listed === undefined) return undefined;
  const run = reader.current(key, eventsOf(key));
  return {
    row: rowOf(key.key, run, listed.labels, {
      ...listed.actions,
      canRetry: listed.actions.canRetry || hasBackoff(key, run),
    }),
    position: positionOf(run, reader.retryVersionOf?.(key)),
    start: run?.event,
    next: reader.nextOf?.(key, key.nowMs),
  };
}

/** The first read picks the run, and later ones stay with it, whatever is started meanwhile. */
function readResult(reader: RunReader, key: CurrentKey, asked: WantedRun | undefined): Reading {
  const events = eventsOf(key);
  const starts = events.flatMap(({ event }) =>
    event.type === reader.startOn ? event : (reader.carriedStartOf?.(event) ?? []),
  );
  if (asked?.isNamed && asked.start !== undefined) return readResultOfStart(reader, key, asked.start, starts);
  if (asked === undefined && events.some(({ event }) => isCancel(reader, event))) {
    const { status, error } = reader.current(key, events) ?? {};
    if (status === 'cancelled') return { value: { status, run: 0, error } satisfies RunOutcome };
  }
  const last = starts.at(-1);
  // A repeat of an older start must not lead back to that start's run. So we pick the run once the repeat is handled.
  const mayBeRepeat =
    asked === undefined && last !== undefined && repeatsOlderStart(reader.startsOf(key), last, starts);
  if (mayBeRepeat) return stillOpen({ status: 'open', run: 0 });
  const isCarried = last !== undefined && !events.some(({ event }) => event === last);
  const wanted: WantedRun = asked ?? { start: last && startIdOf(last), ...(isCarried && { isCarried }) };
  const isUnhandled = starts.some(({ source, id }) => source === wanted.start?.source && id === wanted.start.id);
  if (isUnhandled) return stillOpen({ status: 'open', run: 0, wanted });
  const refused = wanted.run === undefined ? findRefused(reader.startsOf(key), wanted.start) : undefined;
  if (refused?.dropped === undefined) return readOutcome(reader, key, wanted);
  const error = `its latest start is a dead letter, because ${DROP_REASONS[refused.dropped]}`;
  return { value: { status: 'failed', run: refused.run, error } satisfies RunOutcome };
}

/** An unhandled start names its run only on a new key. Otherwise the committed run may be an expired one with the same start. */
function withAwaited(reading: Reading, { state }: CurrentKey): Reading {
  const { wanted }: { readonly wanted?: WantedRun } = propertiesOf(reading.next);
  return wanted?.run !== undefined || state === undefined ? Object.assign(reading, { awaits: wanted }) : reading;
}

function awaitOnlyStart({ startOn }: RunReader, query: unknown, event: CloudEvent): OpenWait | undefined {
  const asked = propertiesOf(query);
  if (asked.type !== 'result' || asked.wanted !== undefined) return undefined;
  if (event.type !== startOn || event.withdraws !== undefined) return undefined;
  const wanted = { start: startIdOf(event) };
  const { value, next } = stillOpen({ status: 'open', run: 0, wanted });
  return { value, next, awaits: wanted };
}

function readResultOfStart(
  reader: RunReader,
  key: CurrentKey,
  start: StartId,
  unhandled: readonly CloudEvent[],
): Reading {
  const known = findStart(reader.startsOf(key), start);
  const identity = identityOf(start);
  // Only a repeat of the run's own event is sure to change nothing. An older id may have expired.
  const isOwnEvent = known !== undefined && known.atMs === undefined;
  if (!isOwnEvent && unhandled.some((event) => identityOf(event) === identity))
    return stillOpen({ status: 'open', run: 0, wanted: { start, isNamed: true } });
  if (known === undefined) return { value: { status: 'missing', run: 0 } satisfies RunOutcome };
  const { run, dropped } = known;
  if (dropped === undefined) return readOutcome(reader, key, { run });
  const error = `it was dropped, because ${DROP_REASONS[dropped]}`;
  return { value: { status: 'failed', run, error } satisfies RunOutcome };
}

function readOutcome(reader: RunReader, key: CurrentKey, wanted: WantedRun): Reading {
  const outcome = outcomeOf(reader, key, wanted);
  if (outcome.status === 'open') {
    const reading = stillOpen({ ...outcome, wanted: { run: outcome.run } });
    return { ...reading, dependsOn: reader.endDependsOn?.(key, outcome.run) };
  }
  if (outcome.status === 'missing' && wanted.run !== undefined)
    return { value: { status: 'cancelled', run: wanted.run, error: 'its key was erased, or its keepMs is over' } };
  const { entry, ...rest } = outcome;
  return { value: entry === undefined ? rest : { ...rest, value: key.entries.get<RunOutcome>(entry)?.value } };
}

function outcomeOf(reader: RunReader, key: CurrentKey, wanted: WantedRun): RunOutcome {
  const found = reader.outcomeOf(key, wanted);
  return typeof found === 'number' ? (key.entries.get<RunOutcome>(outcomeEntry(found)) ?? lostOutcome(found)) : found;
}

function stillOpen(value: AwaitedOutcome): Reading {
  return { value, next: { type: 'result', wanted: value.wanted } satisfies RunQuery };
}

function progressOf(reader: RunReader, key: CurrentKey): Progress {
  const run = reader.current(key, []);
  const attempts = Object.fromEntries(run?.steps.map((step) => [idOf(step), step.attempts ?? 0]) ?? []);
  return { number: numberOf(reader, key, run), phase: run?.phase, attempts, unreported: unreportedFailure(run) };
}

/** A job's last failure is reported with its end, which comes after `onFailure`. */
function unreportedFailure(run: WorkflowRun | undefined): Progress['unreported'] {
  if (!run?.isJob || hasEnded(run)) return undefined;
  const [step] = reportedSteps(run);
  return step?.status === 'failed' ? { attempt: step.attempts, error: step.error } : undefined;
}

/** The attempts of `onFailure` are not those of its job. */
function reportedSteps({ isJob, steps }: WorkflowRun): readonly StepRecord[] {
  return isJob ? steps.filter(({ name }) => name !== 'onFailure') : steps;
}

function numberOf(reader: RunReader, key: CurrentKey, run: WorkflowRun | undefined): number {
  return run?.event === undefined ? -1 : outcomeOf(reader, key, { start: run.event }).run;
}

function changesSince(reader: RunReader, current: CurrentKey, since: Progress): RunChange[] {
  const run = reader.current(current, []);
  const number = numberOf(reader, current, run);
  if (number === since.number) return changesOfRun(current.key, run, since);
  const beginning = { number, phase: undefined, attempts: {} };
  return [...endsOfReplacedRuns(current, since), ...changesOfRun(current.key, run, beginning)];
}

/** A run can end and be replaced in one commit, and is then found only by its outcome. */
function endsOfReplacedRuns({ key, entries }: CurrentKey, since: Progress): RunChange[] {
  // While a refused start is shown, it hides the key's previous run. That run ended earlier, so its end is no change.
  const showedRefusal = since.number < 0 && since.phase !== undefined;
  if (showedRefusal) return [];
  const outcomes = entries.list<RunOutcome>({ prefix: OUTCOME_PREFIX }).map(({ value }) => value);
  outcomes.sort((a, b) => a.run - b.run);
  const changes: RunChange[] = [];
  for (const { run, status: phase, error, attempt } of outcomes) {
    if (phase === 'open' || phase === 'missing') continue;
    const isNews = run === since.number ? phase !== since.phase : run > since.number;
    if (isNews) changes.push({ key, phase, attempt, error });
  }
  return changes;
}

function changesOfRun(key: string, run: WorkflowRun | undefined, since: Progress): RunChange[] {
  if (run?.phase === undefined) return [];
  const { phase } = run;
  const steps = reportedSteps(run);
  if (hasEnded(run) || phase === 'held') {
    if (phase === since.phase) return [];
    const step = steps.find(({ isHeld }) => isHeld) ?? steps.findLast(({ attempts }) => attempts !== undefined);
    return [{ key, phase, attempt: step?.attempts, error: run.error }];
  }
  if (unreportedFailure(run) !== undefined) return [];
  // A retry has come during `onFailure`, so the job continues without an end.
  if (since.unreported !== undefined) return [{ key, phase, ...since.unreported }];
  const failed = steps.filter((step) => hasFailedSince(step, since) && !isCauseOfEnd(step, run));
  return failed.map(({ attempts: attempt, error }) => ({ key, phase, attempt, error }));
}

/** Such a failure is reported with the run's end, which comes after the undos. */
function isCauseOfEnd({ status, error = '' }: StepRecord, run: WorkflowRun): boolean {
  return run.undoing === 'failed' && status === 'failed' && Boolean(run.error?.includes(error));
}

function hasFailedSince(step: StepRecord, since: Progress): boolean {
  const { error, attempts = 0 } = step;
  return error !== undefined && attempts > (since.attempts[idOf(step)] ?? 0);
}

/** The key's unhandled events, without the commands for other pipelines of the topic. */
function eventsOf({ unhandled, pipelineNames }: CurrentKey): readonly Delivery[] {
  return unhandled.filter((one) => !isCommand(one.event) || isCommandFor(one, pipelineNames));
}

function isCancel({ cancelOn }: RunReader, { type, withdraws }: CloudEvent): boolean {
  return type === COMMANDS.cancel || type === cancelOn || withdraws !== undefined;
}
