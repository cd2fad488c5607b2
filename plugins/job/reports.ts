/** What the hooks and the metrics learn about jobs. */

import type { RunKind, Watch } from '../../core/events/entries/run-kind.ts';
import { errorOf, propertiesOf, recordIn } from '../runs/errors.ts';
import type { TaskData } from './inputs.ts';
import { isEnd } from './phases.ts';
import { type Job, TASKS } from './record.ts';
import { errorOfJob } from './replies.ts';
import { isStoredRecord, recordOf } from './stored.ts';
import type { Turn } from './turn.ts';

/** The beginning of a `TaskResult` with `wait`. Parsing each result would cost as much as it is long. */
const POSTPONED = /^\{"runId":"[^"]*","wait":/;

export function attemptsOf(name: string): Pick<RunKind, 'describeTask' | 'labelOfTask' | 'isPostponed' | 'problemOf'> {
  return {
    describeTask(task, data) {
      const { earlier, isCheck }: Partial<TaskData> = propertiesOf(data);
      return isCheck ? null : { kind: task === TASKS.onFailure ? 'onFailure' : 'job', name, earlier };
    },
    labelOfTask: (task, key) => `${task === TASKS.onFailure ? 'onFailure of ' : ''}job ${JSON.stringify(key)}`,
    isPostponed: (result) => POSTPONED.test(result),
    problemOf(state, key) {
      const job = isStoredRecord(state) ? recordOf(state, key).job : undefined;
      if (job?.onFailure?.status === 'failed') return errorOf(recordIn(job.onFailure), job.onFailure.stack);
      return job && errorOfJob(job);
    },
  };
}

/** Since when the job has waited for its first call, also unread in its topic. Null if it has had one. */
export function firstDueAtMs({ run, start, startedAtMs, hasBegun }: Job): number | null {
  if (run === undefined || run.error !== undefined || hasBegun) return null;
  const wasDelayed = run.startedAtMs > startedAtMs || start.event.notbefore !== undefined;
  return wasDelayed ? run.startedAtMs : Date.parse(start.event.time ?? '') || startedAtMs;
}

/** One turn may end a job and begin the key's next one. */
export function reportEnds(watch: Watch, before: Job | undefined, { replaced, record }: Turn): void {
  for (const job of [replaced, record.job]) {
    if (job === undefined || !isEnd(job.phase)) continue;
    const hadEnded = before?.number === job.number && isEnd(before.phase);
    if (!hadEnded) watch.endedRun(job.phase);
  }
}
