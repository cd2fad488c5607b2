/** Shows a job as the `WorkflowRun` that programs know, with `run` and `onFailure` as its steps. */

import type { RunExpiry } from '../../core/events/entries/run-kind.ts';
import type { StateView, ViewedKey } from '../../core/hooks/index.ts';
import { heldStackOf } from '../compat/job/old-runs.ts';
import { propertiesOf } from '../runs/errors.ts';
import { parentOf } from '../runs/ids.ts';
import { refusalText } from '../runs/refused-start.ts';
import type { StepRecord, WorkflowRun } from '../runs/run-state.ts';
import { heapBytesOf, valueIn } from './large-values.ts';
import { loadViewed } from './load.ts';
import { isEnd, type Phase, statusOf } from './phases.ts';
import { isEndedByHand } from './proceed.ts';
import { forgetAtMs, type Job, type JobRecord, type KeepTimes, shownRefusal, TASKS } from './record.ts';
import { storeRepair } from './repair.ts';
import { isStoredRecord } from './stored.ts';
import type { Rules } from './turn.ts';

/** The status that follows these phases. */
const UNDOING: Partial<Record<Phase, WorkflowRun['undoing']>> = { failing: 'failed', cancelling: 'cancelled' };
/** A larger result is shown only once, and not also in its step. */
const STEP_CHARS_MAX = 128 * 1024;

export function viewOf(rules: Rules): StateView {
  return {
    show(state, key) {
      const { record } = loadViewed(key);
      return record === undefined ? state : show(record, key);
    },
    store: (shown, key) => storeRepair(shown, key, rules),
    bytesOf: (state) => (isStoredRecord(state) ? heapBytesOf(state) : 6 * Number(propertiesOf(state).bytes ?? 0)),
  };
}

export function expiryOf(keepMs: KeepTimes): RunExpiry {
  return {
    timer: 'forget',
    keepMs,
    dueMsOf(key: ViewedKey): number | undefined {
      const { record } = loadViewed(key);
      return record && forgetAtMs(record, keepMs);
    },
    isKept: (key) => keepMs.failed === Infinity && key.labels.status === 'failed',
    endedAtMsOf(key) {
      const { job, next, refusal } = loadViewed(key).record ?? {};
      if (job === undefined) return refusal?.atMs;
      const isOver = isEnd(job.phase) && next === undefined && !isEndedByHand(job);
      return isOver ? Math.max(job.endedAtMs ?? 0, refusal?.atMs ?? 0) : undefined;
    },
    originOf(key) {
      const { partition, offset, event } = loadViewed(key).record?.job?.start ?? {};
      return { partition, offset, parent: parentOf(event) };
    },
    childrenNeededBy: () => [],
  };
}

export function show(record: JobRecord, key: ViewedKey): WorkflowRun {
  const { job } = record;
  const common = {
    workflow: record.queue,
    ...(job && { version: 1, isJob: true as const }),
    callers: [],
    steps: [],
    early: [],
  };
  const refusal = shownRefusal(record);
  if (refusal !== undefined) {
    const { error, atMs } = refusal;
    return { ...common, status: 'failed', error: refusalText(error), startedAtMs: atMs, endedAtMs: atMs };
  }
  if (job === undefined) return { ...common, status: 'not-started' };
  const { phase, start, startedAtMs, endedAtMs, dueAtMs, error } = job;
  const data = valueIn(start.data, key);
  const result = valueIn(job.result, key);
  const isLarge = job.result?.entry !== undefined && JSON.stringify(result).length > STEP_CHARS_MAX;
  const steps = [stepOf(job, 'run', key, isLarge ? undefined : result), stepOf(job, 'onFailure', key)];
  return withoutUndefined({
    ...common,
    status: statusOf(phase),
    undoing: UNDOING[phase],
    id: start.id,
    startedAtMs,
    endedAtMs,
    dueAtMs,
    error,
    stack: phase === 'held' ? heldStackOf(job) : job.run?.stack,
    callers: [...(job.callers ?? [])],
    parent: parentOf(start.event),
    event: data === undefined ? start.event : { ...start.event, data },
    steps: steps.filter((step) => step !== undefined),
    result: phase === 'done' ? result : undefined,
  });
}

function stepOf(job: Job, name: keyof typeof TASKS, key: ViewedKey, result?: unknown): StepRecord | undefined {
  const calls = job[name];
  if (calls === undefined) return undefined;
  const { isExhausted: _, thrown: __, ...shown } = calls;
  const step = { name, nth: name === 'run' ? undefined : 0, ...shown, result };
  const task = calls.status === 'pending' && job.task !== undefined ? key.task(TASKS[name]) : undefined;
  if (task?.lastFailure === undefined) return withoutUndefined(step);
  const { attempt, lastFailure: error, dueAtMs, unavailableSinceMs } = task;
  return withoutUndefined({
    ...step,
    attempts: (calls.attempts ?? 0) + attempt - 1,
    error,
    dueAtMs,
    unavailableSinceMs,
  });
}

function withoutUndefined<Shown>(fields: { readonly [Name in keyof Shown]: Shown[Name] | undefined }): Shown {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Shown;
}
