/**
 * Shows a stored run as one `WorkflowRun`, and stores an edited one. Up to data format 6 the state was that value, so such a run is
 * upgraded in the same way, at its next turn.
 */

import { isDeepStrictEqual } from 'node:util';
import { type Entry, NonRetryableError, type StateView, type ViewedKey } from '../../core/hooks/index.ts';
import { parentOf } from '../runs/ids.ts';
import { clearRefusal, isShownRefusal, refusalText, showsRefusal } from '../runs/refused-start.ts';
import { issueInRun } from '../runs/run-schema.ts';
import {
  type Attempts,
  type EarlyEvent,
  hasEnded,
  idOf,
  type StepRecord,
  type WorkflowRun,
} from '../runs/run-state.ts';
import { copyOf, heapBytesOf, sizeOf } from '../runs/values.ts';
import { cancelOfOrphan, isStartedChild } from './steps/child.ts';
import { isRetried } from './stored/phases.ts';
import {
  byOrder,
  isHeld,
  isLeftover,
  Run,
  type RunHead,
  type StoredEvent,
  type StoredStart,
  type StoredStep,
  taskNameOf,
} from './stored/run.ts';

/** How many characters are shown. Any run that fits into one state is shown whole. */
const SHOWN_MAX = { all: 256 * 1024, early: 64 * 1024 } as const;
const PAGE_MAX = 16;
/** How many tasks one result can abort. */
const CHILDREN_MAX = 1000;
const HEAD = [
  'workflow',
  'status',
  'id',
  'startedAtMs',
  'endedAtMs',
  'callers',
  'undoing',
  'error',
  'dueAtMs',
] as const;
const ATTEMPTS = ['status', 'attempts', 'error', 'stack', 'dueAtMs', 'unavailableSinceMs', 'endedAtMs'] as const;
const STEP = [
  'kind',
  'name',
  'nth',
  'startedAtMs',
  ...ATTEMPTS,
  'result',
  'code',
  'cause',
  'isUncertain',
  'hasUndo',
  'hasLost',
  'child',
] as const;

export const RUN_VIEW: StateView = {
  bytesOf: (state) => (isHead(state) ? heapBytesOf(state) : 0),
  onErasedRequest: (data) => cancelOfOrphan(data),

  show(state, key) {
    if (!isHead(state) && issueInRun(state) !== null) return state;
    const run = isHead(state) ? show(state, key) : (state as WorkflowRun);
    return isRetried(isHead(state) ? state : (state as WorkflowRun), key.labels)
      ? { ...run, status: 'running', error: undefined, stack: undefined, endedAtMs: undefined }
      : run;
  },

  store(shown, { state, entries }) {
    const run = isHead(state) ? new Run(state, entries.list()) : Run.empty('');
    if (shown === null) return remove(run);
    const issue = issueInRun(shown);
    if (issue !== null)
      throw new NonRetryableError(
        `the new state does not match the handler's schema: ${issue.path.join('.')}: ${issue.message}`,
      );
    const before = pick(run.head, ['status', 'undoing', 'dueAtMs']);
    store(run, shown as WorkflowRun, state !== undefined && !isHead(state));
    const changes = { ...run.takeChanges(), labels: run.labels() };
    const isSame =
      Object.keys(changes.entries).length === 0 &&
      isDeepStrictEqual(before, pick(run.head, ['status', 'undoing', 'dueAtMs']));
    // Setting the timer of a stuck run would void its dead letter.
    return isSame || (run.head.stuck && state !== undefined)
      ? changes
      : { ...changes, timers: { continue: { afterMs: 0 } } };
  },
};

export function upgrade(old: WorkflowRun): Run {
  const run = Run.empty(old.workflow);
  store(run, old, true);
  return run;
}

export function isHead(state: unknown): state is RunHead {
  return typeof state === 'object' && state !== null && 'token' in state && 'workflow' in state && !('steps' in state);
}

function show(head: RunHead, key: ViewedKey) {
  const { entries } = key;
  const { stepCount = 0, earlyCount = 0, held } = head;
  const error = held ? [head.error, held.error].filter(Boolean).join('; then ') : (head.error ?? head.stuck?.error);
  const shown = entries.get<Run['result']>('shown')?.value;
  const event = entries.get<StoredStart>('start')?.event;
  const result = head.status === 'done' ? entries.get<Run['result']>('result')?.value : undefined;
  const early = fitting(head, key, 'early/', SHOWN_MAX.early, shownEvent).map(shownEvent);
  const earlyLeftOut = earlyCount - early.length || undefined;
  if (showsRefusal(head)) {
    const times = { startedAtMs: head.refusedAtMs, endedAtMs: head.refusedAtMs };
    const refusal = { status: 'failed', error: refusalText(head.deadStart), callers: [], steps: [] };
    return { ...pick(head, ['workflow', 'version']), ...refusal, ...times, early, earlyLeftOut };
  }
  const room = Math.max(SHOWN_MAX.all - JSON.stringify([event, result, early, shown]).length, SHOWN_MAX.early);
  const steps = fitting<StoredStep>(head, key, 'step/', room, shownStep)
    .sort(byOrder)
    .map((step) => (isHeld(head, step) ? { ...shownStep(step), isHeld: true } : withAttempts(step, key)));
  const leftOut = { stepsLeftOut: stepCount - steps.length || undefined, earlyLeftOut };
  const more = {
    status: held ? 'held' : head.status,
    stack: (held ?? head.stuck ?? head).stack,
    parent: parentOf(event),
    shown,
  };
  return { ...pick(head, [...HEAD, 'version']), error, ...more, event, steps, early, result, ...leftOut };
}

/** The newest steps or the oldest events. Pages begin small, because one entry may have megabytes. */
function fitting<Value>(
  head: RunHead,
  { entries }: ViewedKey,
  prefix: string,
  chars: number,
  shown: (value: Value) => unknown,
): Value[] {
  const found: Value[] = [];
  let [after, left]: [string | undefined, number] = [undefined, chars];
  for (let limit = 1; ; limit = Math.min(2 * limit, PAGE_MAX)) {
    const page: Entry<Value>[] = entries.list<Value>({ prefix, after, limit, reverse: prefix === 'step/' });
    for (const { name, value } of page) {
      after = name;
      if (isLeftover(head, name) && prefix === 'step/') return found;
      if (isLeftover(head, name)) continue;
      left -= JSON.stringify(shown(value)).length + 1;
      if (left < 0) return found;
      found.push(value);
    }
    if (page.length < limit) return found;
  }
}

function shownEvent({ atMs, event }: EarlyEvent): EarlyEvent {
  return { atMs, event };
}

function shownStep(step: StepRecord): StepRecord {
  return { ...pick(step, STEP), ...(step.undo && { undo: pick(step.undo, ATTEMPTS) }) };
}

/** Until its outcome, the attempts of a step are in its task. */
function withAttempts(step: StoredStep, key: ViewedKey): StepRecord {
  const shown = shownStep(step);
  const task = (step.undo ?? step).task === undefined ? undefined : key.task(taskNameOf(step));
  if (task?.lastFailure === undefined) return shown;
  const target: Attempts = shown.undo ?? shown;
  const { attempt, lastFailure: error, dueAtMs, unavailableSinceMs } = task;
  Object.assign(target, { attempts: (target.attempts ?? 0) + attempt - 1, error, dueAtMs, unavailableSinceMs });
  return shown;
}

/** Tasks that one commit cannot abort find no run, and do nothing. */
function remove(run: Run) {
  abortChildren(run);
  for (const step of run.steps.values()) if (run.hasRoomForTask) run.abortTask(step);
  const timers = { continue: null, forget: null, retry: null, cancel: null };
  return { ...run.takeChanges(), state: null, entries: null, labels: null, timers };
}

/** The outcome of each aborted request cancels its child. */
function abortChildren(run: Run): void {
  const children = [...run.pending].filter(isStartedChild);
  if (children.length > CHILDREN_MAX)
    throw new NonRetryableError(`the run has over ${CHILDREN_MAX} open children: cancel it with undo: false first`);
  for (const record of children) {
    run.abortTask(record);
    run.save(Object.assign(record, { task: undefined }));
  }
}

function store(run: Run, shown: WorkflowRun, isOld: boolean): void {
  const { head } = run;
  if (showsRefusal(head)) {
    if (isShownRefusal(shown)) return storeEarly(run, shown);
    clearRefusal(head);
  }
  const given = { ...shown };
  if (shown.status === 'held') Object.assign(given, { status: 'running', error: head.error ?? shown.error });
  // A program that writes a run back may not know this field.
  if (given.version !== undefined) head.version = given.version;
  if (!isDeepStrictEqual(given.shown, run.extras.shown?.value)) run.setExtra('shown', { value: given.shown });
  if (given.status !== head.status || given.undoing !== head.undoing || given.id !== head.id)
    for (const name of [
      'hasReturned',
      'isCancelling',
      'skipsUndo',
      'isExpected',
      'retry',
      'stuck',
      'stack',
      'failure',
    ] as const)
      delete head[name];
  for (const name of HEAD) Object.assign(head, { [name]: given[name] });
  if (head.status === 'running' && head.undoing === undefined) delete head.error;
  if (!isDeepStrictEqual(given.event, run.start?.event)) run.setStart(given.event && { event: given.event });
  const result = head.status === 'done' ? copyOf({ value: given.result }) : undefined;
  if (!isDeepStrictEqual(result, run.result) && (result !== undefined || !head.hasReturned)) run.setResult(result);
  storeSteps(run, given, isOld);
  // An edit may change the path of `run`, so the next replay is not checked.
  if (run.hasChanges) delete head.consumed;
  if (hasEnded(head)) abortChildren(run);
  moveSleeps(run, given);
  storeEarly(run, given);
}

/** When a sleep ends does not change the steps before it, so the next replay is still checked. */
function moveSleeps(run: Run, { steps }: WorkflowRun): void {
  for (const given of steps.filter(isSleeping)) {
    const stored = run.steps.get(idOf(given));
    if (stored !== undefined && stored.dueAtMs !== given.dueAtMs)
      run.save(Object.assign(stored, { dueAtMs: given.dueAtMs }));
  }
}

function isSleeping({ kind, status }: StepRecord): boolean {
  return kind === 'sleep' && status === 'pending';
}

function storeSteps(run: Run, { steps, stepsLeftOut = 0 }: WorkflowRun, isOld: boolean): void {
  if (stepsLeftOut > run.steps.size)
    throw new NonRetryableError(`the run leaves out ${stepsLeftOut} steps that this key lacks: copy it with an export`);
  const dropped = new Set([...run.steps.values()].slice(stepsLeftOut));
  let order = 0;
  for (const given of steps.map(shownStep)) {
    const stored = run.steps.get(idOf(given));
    order = stored !== undefined && stored.order > order ? stored.order : ++run.head.order;
    if (stored !== undefined) dropped.delete(stored);
    if (stored !== undefined && isUnchanged(stored, given)) {
      if (stored.order !== order) run.save(Object.assign(stored, { order }));
      continue;
    }
    if (stored !== undefined) run.abortTask(stored);
    const { number = order, round, hasRawId = isOld || undefined } = stored ?? {};
    const isSameResult = stored?.status === given.status && isDeepStrictEqual(stored.result, given.result);
    const step = run.save({
      ...given,
      number,
      order,
      round,
      hasRawId,
      output: isSameResult ? stored.output : undefined,
    });
    if (stored !== undefined && !isSameResult) step.isNew = true;
    if (!isSameResult) run.head.bytes += sizeOf(step.result);
    if (run.head.undoing && (step.undo?.status === 'failed' || step.undo?.status === 'stuck')) run.stopAtUndo(step);
  }
  for (const step of dropped) {
    run.abortTask(step);
    run.remove(step);
  }
}

/** The attempts of a task may have changed since they were shown. */
function isUnchanged(stored: StoredStep, given: StepRecord): boolean {
  if (stored.task !== undefined) return given.status === 'pending';
  if (stored.undo?.task !== undefined)
    return given.undo?.status === 'pending' && isDeepStrictEqual(stored.result, given.result);
  return isDeepStrictEqual(shownStep(isSleeping(given) ? { ...stored, dueAtMs: given.dueAtMs } : stored), given);
}

function storeEarly(run: Run, { early, earlyLeftOut = 0 }: WorkflowRun): void {
  const shown = [...run.early.values()].slice(0, Math.max(0, run.early.size - earlyLeftOut));
  for (const given of early.map(shownEvent)) {
    const stored: StoredEvent | undefined = shown.shift();
    if (stored !== undefined && isDeepStrictEqual(shownEvent(stored), given)) continue;
    if (stored !== undefined) run.removeEarly(stored);
    run.addEarly({ ...given, number: stored?.number ?? ++run.head.order, storedAtMs: given.atMs });
  }
  for (const stored of shown) run.removeEarly(stored);
}

function pick<Whole, Name extends keyof Whole>(whole: Whole, names: readonly Name[]): Pick<Whole, Name> {
  const part = {} as Pick<Whole, Name>;
  for (const name of names) if (whole[name] !== undefined) part[name] = whole[name];
  return part;
}
