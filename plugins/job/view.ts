/** Shows a job as the `WorkflowRun` that programs know, with `run` and `onFailure` as its steps. Stores an edited one. */

import { isDeepStrictEqual } from 'node:util';
import { NonRetryableError, type StateView, type ViewedKey } from '../../core/hooks/index.ts';
import { propertiesOf } from '../runs/errors.ts';
import { parentOf } from '../runs/ids.ts';
import { isShownRefusal, refusalText } from '../runs/refused-start.ts';
import { issueInRun } from '../runs/run-schema.ts';
import type { StepRecord, WorkflowRun } from '../runs/run-state.ts';
import { copyOf } from '../runs/values.ts';
import { apply } from './apply.ts';
import { jobOfRun } from './from-run.ts';
import { heapBytesOf, moveLargeValues, valueIn } from './large-values.ts';
import { loadViewed } from './load.ts';
import { isRetried, statusOf } from './phases.ts';
import { type Job, type JobRecord, labelsOf, shownRefusal, TASKS } from './record.ts';
import { isStoredRecord, storedOf } from './stored.ts';
import type { Rules } from './turn.ts';

/** A larger result is shown only once, and not also in its step. */
const STEP_CHARS_MAX = 128 * 1024;
const REMOVED = {
  state: null,
  entries: null,
  labels: null,
  timers: { continue: null, forget: null, expire: null, retry: null, cancel: null },
};

export function viewOf(rules: Rules): StateView {
  return {
    show(state, key) {
      const { record } = loadViewed(key);
      if (record === undefined) return state;
      const { job } = record;
      if (job === undefined || !isRetried(job.phase, key.labels)) return show(record, key);
      return show(apply(record, { type: 'retry', conditions: {} }, rules, { nowMs: job.startedAtMs }).record, key);
    },
    store: (shown, key) => store(shown, key, rules),
    bytesOf: (state) => (isStoredRecord(state) ? heapBytesOf(state) : 6 * Number(propertiesOf(state).bytes ?? 0)),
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
  const [data, result] = [valueIn(start.data, key), valueIn(job.result, key)];
  const isLarge = job.result?.entry !== undefined && JSON.stringify(result).length > STEP_CHARS_MAX;
  const steps = [stepOf(job, 'run', key, isLarge ? undefined : result), stepOf(job, 'onFailure', key)];
  return withoutUndefined({
    ...common,
    status: statusOf(phase),
    undoing: phase === 'failing' ? 'failed' : phase === 'cancelling' ? 'cancelled' : undefined,
    ...{
      id: start.id,
      startedAtMs,
      endedAtMs,
      dueAtMs,
      error,
      stack: phase === 'held' ? job.heldStack : job.run?.stack,
    },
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
  const { isExhausted: _, ...shown } = calls;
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

function store(shown: unknown, key: ViewedKey, rules: Rules): ReturnType<StateView['store']> {
  const { record: before, oldEntries } = loadViewed(key);
  const old = before?.job;
  const abort = old?.task !== undefined && { tasks: { [old.onFailure ? TASKS.onFailure : TASKS.run]: null } };
  if (shown === null) return { ...REMOVED, ...abort };
  const issue = issueInRun(shown);
  if (issue !== null)
    throw new NonRetryableError(
      `the new state does not match the handler's schema: ${issue.path.join('.')}: ${issue.message}`,
    );
  const record = edited(before ?? { queue: rules.name, order: 0 }, shown as WorkflowRun, key);
  const entries = { ...oldEntries, ...moveLargeValues(record, oldEntries ? undefined : before) };
  // A view has no clock, so the key's next turn sets its timers, and starts its task.
  const timers = { look: { afterMs: 0 } };
  return {
    state: storedOf(record, key.key),
    entries,
    labels: labelsOf(record),
    timers,
    ...(record.job?.task !== old?.task && abort),
  };
}

function edited(before: JobRecord, run: WorkflowRun, key: ViewedKey): JobRecord {
  const { job: old, next, refusal } = before;
  const { event, status, error = 'failed', endedAtMs: atMs = 0 } = run;
  const record = { ...before, order: before.order + 1, job: old && { ...old }, next: next && { ...next } };
  if (isShownRefusal(run))
    return shownRefusal(before) ? record : { ...record, job: undefined, refusal: { error, atMs } };
  if (status === 'not-started' || event === undefined)
    throw new NonRetryableError('a job needs the event that has started it: to delete the job, set its state to null');
  const job = jobOfRun({ ...run, event });
  record.refusal = shownRefusal(before) ? undefined : refusal;
  if (old === undefined) return { ...record, job };
  const { number, tookOver, retries } = old;
  Object.assign(job, { number, tookOver, retries });
  if (old.start.id !== job.start.id) return { ...record, job };
  if (isDeepStrictEqual(copyOf(show({ ...before, refusal: undefined }, key).event), event)) job.start = old.start;
  if (job.run?.status === 'failed') job.run = { ...job.run, isExhausted: old.run?.isExhausted };
  job.checkpoint = old.checkpoint;
  // The attempts of a task may have changed since they were shown.
  const keepsTask = old.task !== undefined && job.phase === (old.phase === 'requeued' ? 'queued' : old.phase);
  return { ...record, job: keepsTask ? { ...old, start: job.start, callers: job.callers } : job };
}
