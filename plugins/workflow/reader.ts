/** What a handle reads of a workflow's key. It cannot call `run`, so it previews only what an unhandled start or cancel is sure to do. */

import type { OpenRun, Standing } from '../../core/events/entries/run-kind.ts';
import type { CloudEvent, CurrentKey, Delivery, Reading } from '../../core/hooks/index.ts';
import { type KeyWithHead, versionInOldHold, withHead } from '../compat/workflow/formats.ts';
import { carriedStartOf, carriesStart } from '../runs/carried-start.ts';
import { type Cancel, commandOfEvent, dueAtMsOf, isLater, type RunOutcome, storedAtMsOf } from '../runs/commands.ts';
import { runIdOf } from '../runs/ids.ts';
import { findStart, isComplete, type KeyStarts } from '../runs/known-starts.ts';
import { lostOutcome, outcomeEntry } from '../runs/outcomes.ts';
import { isOwned, isSameChild } from '../runs/owner.ts';
import type { ReadSettings } from '../runs/queue.ts';
import type { RunReader, WantedRun } from '../runs/reader.ts';
import { isShownRefusal } from '../runs/refused-start.ts';
import { hasEnded, type RunPhase, type StepRecord, type WorkflowRun } from '../runs/run-state.ts';
import { snapshotOf } from './check/snapshot.ts';
import { outcomeOf } from './life/results.ts';
import { isHead, type RunHead } from './stored/head.ts';
import { KNOWN_EVENT_PREFIX, type KnownEvent, KnownEvents } from './stored/known-events.ts';
import { namesUndo, namesWait } from './stored/labels.ts';
import { rowOf } from './stored/phases.ts';
import { type NewStart, type StoredStart, taskNameOf } from './stored/records.ts';
import type { Run } from './stored/run.ts';
import { RUN_VIEW } from './view.ts';

type Definition = ReadSettings;

/** A run with several open steps has the first of their phases. */
const PHASES_OF_STEPS = ['running', 'waiting', 'delayed', 'suspended'] as const;

export function readerOf(workflow: Definition): RunReader {
  return {
    startOn: workflow.startOn,
    cancelOn: workflow.cancelOn,
    takesEvents: true,
    current(key, events) {
      const news = withoutRepeats(workflow, key, events).map((one) => asStart(workflow, one));
      const run = news.reduce((before, one) => preview(workflow, key, before, one), committedRun(key));
      return run && { ...run, phase: phaseOf(run, key) };
    },
    carriedStartOf: (event) => startIn(workflow, event),
    standingOf,
    outcomeOf: (key, wanted) => committedOutcome(workflow, key, wanted),
    endDependsOn,
    startsOf: (key) => startsOf(withHead(key)),
    startPlaceOf: (key) => key.entries.get<StoredStart>('start'),
    retriedBy: ({ state }) => (isHead(state) ? state.retriedBy : undefined),
    retryVersionOf,
    listed,
    snapshotOf: (key) => snapshotOf(key),
  };
}

/** A run's end changes its label. If the same commit begins the key's next run, the label stays, and the outcome gets an entry. */
function endDependsOn({ state, labels }: CurrentKey, run: number): Reading['dependsOn'] {
  const isCurrentRun = isHead(state) && run === (state.number ?? 0);
  const { status } = labels;
  if (!isCurrentRun || (status !== 'running' && status !== 'held')) return undefined;
  return { status, entry: outcomeEntry(run) };
}

function startIn(workflow: Definition, event: CloudEvent): CloudEvent | undefined {
  return carriesStart(event, workflow) ? carriedStartOf(event) : undefined;
}

/** Of an event that carries a start, only the start can be previewed. */
function asStart(workflow: Definition, delivery: Delivery): Delivery {
  const event = startIn(workflow, delivery.event);
  return event === undefined ? delivery : { ...delivery, event };
}

function withoutRepeats(workflow: Definition, key: CurrentKey, events: readonly Delivery[]) {
  const isPreviewed = ({ event }: Delivery) => event.type === workflow.cancelOn || carriesStart(event, workflow);
  if (!events.some(isPreviewed)) return events;
  const known = new KnownEvents();
  for (const { name, value } of key.entries.list<KnownEvent>({ prefix: KNOWN_EVENT_PREFIX })) known.load(name, value);
  return events.filter((one) => !isPreviewed(one) || known.compare(one.event, one.topic) === 'new');
}

function retryVersionOf({ state }: CurrentKey): number | undefined {
  if (!isHead(state) || state.stuck === undefined) return undefined;
  return state.stuck.retryVersion ?? versionInOldHold(state.stuck);
}

function listed(key: CurrentKey): ReturnType<RunReader['listed']> {
  const stored = withHead(key);
  if (stored === undefined) return undefined;
  const { head, labels } = stored;
  const { cancel, skipUndo } = rowOf(head);
  const canRetry = head.held !== undefined;
  return { labels, actions: { canRetry, canCancel: cancel !== null, canSkipUndo: skipUndo !== null } };
}

function committedRun(key: CurrentKey): WorkflowRun | undefined {
  // The runtime has checked the state with `RUN_SCHEMA`.
  const run = key.state === undefined ? undefined : (RUN_VIEW.show(key.state, key) as WorkflowRun);
  return run?.status === 'not-started' ? undefined : run;
}

function preview(
  workflow: Definition,
  key: CurrentKey,
  run: WorkflowRun | undefined,
  delivery: Delivery,
): WorkflowRun | undefined {
  const { event } = delivery;
  const isStart = event.type === workflow.startOn;
  if (run === undefined || isShownRefusal(run)) return isStart ? newRun(workflow, key, delivery) : run;
  if (isStart) return replacesRun(workflow, key, run, event) ? newRun(workflow, key, delivery) : run;
  if (isOwned(event) && !isSameChild(event, run.event)) return run;
  const command = commandOfEvent(delivery, workflow.cancelOn);
  if (command?.type !== 'cancel' || maySpare(command, run, key)) return run;
  return cancelled(run, command.why);
}

function replacesRun({ restart }: Definition, key: CurrentKey, run: WorkflowRun, start: CloudEvent): boolean {
  if (!restart || !hasEnded(run)) return false;
  return findStart(startsOf(withHead(key)), start) === undefined;
}

/** Whether the cancel's conditions may leave the run alone. */
function maySpare(cancel: Cancel, run: WorkflowRun, key: CurrentKey): boolean {
  const { status, step, ends, readTo, keepRunning } = cancel.conditions;
  // A decision has just checked these conditions.
  const isDecided = readTo !== undefined && !isLater(key.entries.get<StoredStart>('start'), cancel);
  if (!isDecided && (status ?? step ?? ends) !== undefined) return true;
  return Boolean(keepRunning) && phaseOf(run, key) === 'running';
}

function newRun({ name, version }: Definition, { pipeline, nowMs }: CurrentKey, start: Delivery): WorkflowRun {
  const { event } = start;
  const startedAtMs = storedAtMsOf(start, nowMs);
  const dueAtMs = dueAtMsOf(start, nowMs) ?? 0;
  const begun = { id: runIdOf(pipeline, start), event, startedAtMs, ...(dueAtMs > nowMs && { dueAtMs }) };
  return { workflow: name, status: 'running', version, ...begun, steps: [], early: [], callers: [] };
}

/** An open run ends only after its undo, and a cancel can come too late. So this shows it as being cancelled. */
function cancelled(run: WorkflowRun, why: string): WorkflowRun {
  if (rowOf(run).cancel === null) return run;
  return { ...run, status: 'running', undoing: 'cancelled', error: why, stack: undefined, dueAtMs: undefined };
}

function phaseOf(run: WorkflowRun, key: CurrentKey): RunPhase {
  const { status, dueAtMs } = run;
  if (status === 'not-started') return 'waiting';
  if (status !== 'running') return status;
  if (dueAtMs !== undefined) return dueAtMs > key.nowMs ? 'delayed' : 'waiting';
  const phase = phaseOfSteps(run, key);
  return phase === 'waiting' && hasOnlyWaits(run, key) ? 'suspended' : phase;
}

/** The shown steps can hide that: a deploy may have dropped a pending step, and a large run leaves out its oldest ones. */
function hasOnlyWaits({ steps, undoing }: WorkflowRun, key: CurrentKey): boolean {
  if (undoing !== undefined || !namesWait(key.labels)) return false;
  return !steps.some((step) => step.kind === undefined && step.status === 'pending' && key.task(taskNameOf(step)));
}

/** Like `phaseOf`, but it reads no steps. */
function standingOf({ labels, taskDueMs, readRecord }: OpenRun): Standing {
  const { state: head } = readRecord();
  if (!isHead(head)) return 'unsure';
  if (head.stuck !== undefined) return 'held';
  if (head.dueAtMs !== undefined) return head.dueAtMs;
  if (head.undoing !== undefined && !namesUndo(labels) && taskDueMs !== 0) return 'unsure';
  return taskDueMs ?? (namesWait(labels) ? 'suspended' : 'unsure');
}

function phaseOfSteps({ steps, undoing }: WorkflowRun, key: CurrentKey): RunPhase {
  const phases = steps.map((step) => phaseOfStep(step, key));
  const phase = PHASES_OF_STEPS.find((one) => phases.includes(one)) ?? 'waiting';
  // A cancel ends the waits of `run`.
  const isBeforeUndo = undoing !== undefined && steps.every(({ undo }) => undo === undefined);
  return isBeforeUndo && phase !== 'running' ? 'waiting' : phase;
}

function phaseOfStep(step: StepRecord, key: CurrentKey): RunPhase | undefined {
  const { status, dueAtMs = 0 } = step.undo ?? step;
  if (status !== 'pending') return undefined;
  if (step.kind !== undefined && step.undo === undefined) return 'suspended';
  if (key.stageOf(taskNameOf(step)) === 'running') return 'running';
  return dueAtMs > key.nowMs ? 'delayed' : 'waiting';
}

function committedOutcome(
  { restart }: Definition,
  key: CurrentKey,
  { run, start, isCarried }: WantedRun,
): RunOutcome | number {
  const stored = withHead(key);
  if (stored === undefined) return { status: 'missing', run: 0 };
  if (run !== undefined || start === undefined) return outcomeIn(stored, run);
  const known = startsOf(stored);
  const found = findStart(known, start);
  // Without `restart`, every start leads to the key's one run.
  if (found === undefined && restart && !isCarried && knowsAllStarts(stored.head, known)) return lostOutcome(0);
  return outcomeIn(stored, found?.run);
}

/** If so, a start that is not among them never reached the handler. */
function knowsAllStarts({ deadStart }: RunHead, { event, starts }: KeyStarts): boolean {
  return event !== undefined && !deadStart && isComplete(starts);
}

function outcomeIn({ head, entries }: KeyWithHead, wanted: number | undefined): RunOutcome | number {
  const run = {
    head,
    extras: { next: entries.get<NewStart>('next') },
    result: entries.get<Run['result']>('result'),
  };
  return outcomeOf(run, wanted) ?? wanted ?? 0;
}

function startsOf(key: KeyWithHead | undefined): KeyStarts {
  return {
    starts: key?.entries.get('starts'),
    event: key?.entries.get<StoredStart>('start')?.event,
    number: key?.head.number,
  };
}
