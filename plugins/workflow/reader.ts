/** What a handle reads of a workflow's key. It cannot call `run`, so it previews only what an unhandled start or cancel is sure to do. */

import type { CurrentKey, Delivery, LabelSettings, Reading } from '../../core/hooks/index.ts';
import { COMMANDS, type Conditions, cancelText, dueAtMsOf, type RunOutcome, storedAtMsOf } from '../runs/commands.ts';
import { propertiesOf } from '../runs/errors.ts';
import { runIdOf } from '../runs/ids.ts';
import { findStart, isComplete, type KeyStarts } from '../runs/known-starts.ts';
import { lostOutcome, outcomeEntry } from '../runs/outcomes.ts';
import type { RunReader, WantedRun } from '../runs/reader.ts';
import { isShownRefusal } from '../runs/refused-start.ts';
import { issueInRun } from '../runs/run-schema.ts';
import { hasEnded, type RunPhase, type StepRecord, type WorkflowRun } from '../runs/run-state.ts';
import { outcomeOf } from './life/results.ts';
import type { Workflow } from './replay/replay.ts';
import { KNOWN_EVENT_PREFIX, type KnownEvent, KnownEvents } from './stored/known-events.ts';
import { isRetried, type Life, rowOf } from './stored/phases.ts';
import { type Run, type RunHead, type StoredStart, taskNameOf } from './stored/run.ts';
import { isHead, RUN_VIEW, upgrade } from './view.ts';

type Definition = Pick<Workflow, 'name' | 'startOn' | 'cancelOn' | 'version' | 'restart'>;

/** A run with several open steps has the first of their phases. */
const PHASES_OF_STEPS = ['running', 'waiting', 'delayed', 'suspended'] as const;

export function readerOf(workflow: Definition): RunReader {
  return {
    startOn: workflow.startOn,
    cancelOn: workflow.cancelOn,
    current(key, events) {
      const news = withoutRepeatedCancels(workflow, key, events);
      const run = news.reduce((before, one) => preview(workflow, key, before, one), committedRun(key));
      return run && { ...run, phase: phaseOf(run, key) };
    },
    outcomeOf: (key, wanted) => committedOutcome(workflow, key, wanted),
    endDependsOn,
    startsOf,
    listed,
  };
}

/** A run's end changes its label. If the same commit begins the key's next run, the label stays, and the outcome gets an entry. */
function endDependsOn({ state, labels }: CurrentKey, run: number): Reading['dependsOn'] {
  const isCurrentRun = isHead(state) && run === (state.number ?? 0);
  const { status } = labels;
  if (!isCurrentRun || (status !== 'running' && status !== 'held')) return undefined;
  return { status, entry: outcomeEntry(run) };
}

function withoutRepeatedCancels({ cancelOn }: Definition, key: CurrentKey, events: readonly Delivery[]) {
  if (!events.some(({ event }) => event.type === cancelOn)) return events;
  const known = new KnownEvents();
  for (const { name, value } of key.entries.list<KnownEvent>({ prefix: KNOWN_EVENT_PREFIX })) known.load(name, value);
  return events.filter(({ event }) => event.type !== cancelOn || known.compare(event) === 'new');
}

function listed({ state, labels }: CurrentKey): ReturnType<RunReader['listed']> {
  if (isHead(state)) return listedAs(state, labels);
  if (issueInRun(state) !== null) return undefined;
  // Up to data format 6, the state was the whole run, and had no labels.
  const run = upgrade(state as WorkflowRun);
  return listedAs(run.head, { ...run.labels(), ...labels });
}

function listedAs(head: RunHead, labels: NonNullable<LabelSettings>): ReturnType<RunReader['listed']> {
  const life: Life = isRetried(head, labels) ? { ...head, status: 'running' } : head;
  const { retry, cancel, skipUndo } = rowOf(life);
  const isOpen = life.status === 'running';
  // One that is still failing is offered no retry yet.
  const canRetry = retry === 'rewind' || (isOpen && labels.problem !== undefined);
  return { labels, actions: { canRetry, canCancel: cancel !== null, canSkipUndo: isOpen && skipUndo !== null } };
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
  const { type, data } = delivery.event;
  if (type === workflow.startOn) {
    const replaces = workflow.restart && run && hasEnded(run) && findStart(startsOf(key), delivery.event) === undefined;
    return run === undefined || isShownRefusal(run) || replaces ? newRun(workflow, key, delivery) : run;
  }
  if (run === undefined || isShownRefusal(run)) return run;
  if (type === workflow.cancelOn) return cancelled(run, cancelText(type));
  const { status, step, keepRunning, ends }: Conditions = propertiesOf(data);
  // A cancel with conditions may spare the run.
  const isPlain = type === COMMANDS.cancel && (status ?? step ?? ends) === undefined;
  return isPlain && !(keepRunning && phaseOf(run, key) === 'running') ? cancelled(run, cancelText()) : run;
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
  const action = rowOf(run).cancel;
  if (action === 'cancelEnding' && hasEnded(run))
    return { ...run, status: 'cancelled', error: `${run.error}; then ${why}` };
  if (action !== 'cancel') return run;
  return { ...run, status: 'running', undoing: 'cancelled', error: why, stack: undefined, dueAtMs: undefined };
}

function phaseOf(run: WorkflowRun, key: CurrentKey): RunPhase {
  const { status, id, dueAtMs, steps } = run;
  if (status !== 'running') return status === 'not-started' ? 'waiting' : status;
  // Without a `version`, a run that waits for a redrive keeps its status.
  if (isHead(key.state) && key.state.id === id && key.state.stuck && run.undoing === key.state.undoing) return 'held';
  if (dueAtMs !== undefined) return dueAtMs > key.nowMs ? 'delayed' : 'waiting';
  const phases = steps.map((step) => phaseOfStep(step, key));
  const phase = PHASES_OF_STEPS.find((one) => phases.includes(one)) ?? 'waiting';
  // A cancel ends the waits of `run`.
  return run.undoing !== undefined && steps.every(({ undo }) => undo === undefined) && phase !== 'running'
    ? 'waiting'
    : phase;
}

function phaseOfStep(step: StepRecord, key: CurrentKey): RunPhase | undefined {
  const { status, dueAtMs = 0 } = step.undo ?? step;
  if (status !== 'pending') return undefined;
  if (step.kind !== undefined && step.undo === undefined) return 'suspended';
  if (key.stageOf(taskNameOf(step)) === 'running') return 'running';
  return dueAtMs > key.nowMs ? 'delayed' : 'waiting';
}

function committedOutcome({ restart }: Definition, key: CurrentKey, { run, start }: WantedRun): RunOutcome | number {
  const { state, entries } = key;
  if (state === undefined) return { status: 'missing', run: 0 };
  // Up to data format 6, the state was the whole run.
  const stored = state as RunHead | WorkflowRun;
  const head = isHead(stored) ? stored : ({ ...stored, number: 0 } as unknown as RunHead);
  const known = start && startsOf(key);
  const wanted = run ?? (start && known && findStart(known, start)?.run);
  // Without `restart`, every start leads to the key's one run.
  if (restart && wanted === undefined && known?.event && !head.deadStart && isComplete(known.starts))
    return lostOutcome(0);
  const result = isHead(stored) ? entries.get<Run['result']>('result') : { value: stored.result };
  const life = isRetried(stored, key.labels) ? { ...head, status: 'running' as const } : head;
  return outcomeOf({ head: life, extras: { next: entries.get('next') }, result }, wanted) ?? wanted ?? 0;
}

function startsOf({ state, entries }: CurrentKey): KeyStarts {
  if (!isHead(state)) return { starts: undefined, event: (state as WorkflowRun | undefined)?.event, number: 0 };
  return { starts: entries.get('starts'), event: entries.get<StoredStart>('start')?.event, number: state.number };
}
