/** `setState` for a job: stores an edited `WorkflowRun`, and keeps what that does not show, such as the job's checkpoint and its task. */

import { isDeepStrictEqual } from 'node:util';
import { type CloudEvent, NonRetryableError, type StateView, type ViewedKey } from '../../core/hooks/index.ts';
import { entryChangesOf } from '../compat/job/old-runs.ts';
import { isShownRefusal } from '../runs/refused-start.ts';
import { parseRun } from '../runs/run-schema.ts';
import type { WorkflowRun } from '../runs/run-state.ts';
import { FORGOTTEN } from './commit.ts';
import { jobOfRun } from './from-run.ts';
import { valueIn } from './large-values.ts';
import { loadViewed } from './load.ts';
import { type Job, type JobRecord, labelsOf, type Start, shownRefusal, taskNameOf } from './record.ts';
import { copyToChange, type Rules } from './turn.ts';

const REMOVED = { ...FORGOTTEN, timers: { ...FORGOTTEN.timers, retry: null, cancel: null } };

export function storeRepair(shown: unknown, key: ViewedKey, rules: Rules): ReturnType<StateView['store']> {
  const loaded = loadViewed(key);
  const before = loaded.record ?? { queue: rules.name, order: 0 };
  if (shown === null) return { ...REMOVED, ...abortLostTask(before.job, undefined) };
  const record = edited(before, parseRun(shown), key);
  const entries = entryChangesOf(record, loaded);
  return {
    // A view does not know whether its pipeline is shared, so it leaves the short form to the key's next turn.
    state: record,
    entries,
    labels: labelsOf(record),
    // A view has no clock, so the key's next turn sets its timers, and starts its task.
    timers: { look: { afterMs: 0 } },
    ...abortLostTask(before.job, record.job),
  };
}

function abortLostTask(old: Job | undefined, job: Job | undefined) {
  if (old?.task === undefined || old.task === job?.task) return undefined;
  return { tasks: { [taskNameOf(old)]: null } };
}

function edited(before: JobRecord, run: WorkflowRun, key: ViewedKey): JobRecord {
  const { event, status, error = 'failed', endedAtMs: atMs = 0 } = run;
  const record = copyToChange(before);
  const showedRefusal = shownRefusal(before) !== undefined;
  if (isShownRefusal(run)) return showedRefusal ? record : { ...record, job: undefined, refusal: { error, atMs } };
  if (status === 'not-started' || event === undefined)
    throw new NonRetryableError('a job needs the event that has started it: to delete the job, set its state to null');
  if (showedRefusal) record.refusal = undefined;
  const job = jobOfRun({ ...run, event });
  record.job = before.job === undefined ? job : merged(before.job, job, isSameEvent(before.job.start, event, key));
  return record;
}

function isSameEvent(start: Start, { data, ...event }: CloudEvent, key: ViewedKey): boolean {
  return isDeepStrictEqual(start.event, event) && isDeepStrictEqual(valueIn(start.data, key), data);
}

function merged(old: Job, given: Job, hasSameEvent: boolean): Job {
  const job = { ...given, number: old.number, tookOver: old.tookOver, retries: old.retries };
  // With another id, it is another job.
  if (old.start.id !== job.start.id) return job;
  if (hasSameEvent) job.start = old.start;
  const shownPhase = old.phase === 'requeued' ? 'queued' : old.phase;
  // The job keeps its task, whose attempts may have changed since they were shown.
  if (old.task !== undefined && job.phase === shownPhase) return { ...old, start: job.start, callers: job.callers };
  if (job.run?.status === 'failed') job.run = { ...job.run, isExhausted: old.run?.isExhausted };
  job.checkpoint = old.checkpoint;
  return job;
}
