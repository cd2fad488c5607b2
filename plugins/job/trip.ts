/** A job that stays an object from its start until it is done (E198). It takes the same turns as any other, and stores only the last. */

import type { RunTrip, TripTask } from '../../core/events/entries/run-kind.ts';
import type { HandlerContext, Task, TypedResult } from '../../core/hooks/index.ts';
import { copyOfPlain } from '../runs/plain-json.ts';
import { copyOf, readOutput } from '../runs/values.ts';
import type { WarnOfKey } from '../runs/warnings.ts';
import { apply } from './apply.ts';
import { type Attempt, callPrepared, type JobDefinition } from './attempt.ts';
import { commitOf } from './commit.ts';
import type { TaskData, TaskResult } from './inputs.ts';
import { checkInvariants } from './invariants.ts';
import { isSmallStart } from './large-values.ts';
import { type Job, type JobRecord, TASKS } from './record.ts';
import { eventWith } from './stored.ts';
import { beginTurn, type Turn } from './turn.ts';

/** What all trips of a handler share. */
export interface TripHost {
  readonly definition: JobDefinition;
  readonly context: HandlerContext;
  readonly warn: WarnOfKey;
  readonly deployedMs: number;
  /** Whether a later event has changed the task's job. */
  hasChanged(key: string, ref: string): boolean;
  runTask(given: Task<TaskData>, task: Attempt['task']): Promise<unknown>;
}

interface Queued {
  readonly key: string;
  readonly record: JobRecord;
  readonly job: Job;
  readonly ref: string;
  readonly attempts: number;
}

/** Null unless the turn has only queued a small job, for which no caller waits. @param turn  the first of its key */
export function tripOf(host: TripHost, key: string, { record, tasks }: Turn): RunTrip | null {
  const { job } = record;
  const attempts = tasks[TASKS.run]?.retry?.attempts;
  if (job?.task === undefined || attempts === undefined) return null;
  if (job.hasBegun || job.callers !== undefined || job.owner !== undefined) return null;
  if (host.context.isShared || host.definition.reply !== undefined || !isSmallStart(job.start)) return null;
  return new JobTrip(host, { key, record, job, ref: job.task, attempts });
}

class JobTrip implements RunTrip {
  readonly #host: TripHost;
  /** Nothing may change it, because a handover can come at any time. */
  readonly #queued: Queued;

  constructor(host: TripHost, queued: Queued) {
    this.#host = host;
    this.#queued = queued;
  }

  queued(): TypedResult {
    const { key, record, job } = this.#queued;
    const turn = beginTurn(undefined, this.#host.definition, { nowMs: job.startedAtMs });
    return commitOf({ ...turn, record }, { record }, key);
  }

  run(task: Attempt['task']): Promise<unknown> {
    const { definition, context, warn, deployedMs, hasChanged, runTask } = this.#host;
    const { key, job, ref, attempts } = this.#queued;
    const { value, output } = job.start.data;
    if (output === 'unstorable' || hasChanged(key, ref))
      return runTask({ key, name: TASKS.run, data: { ref } }, { ...task, state: copyOf(this.queued().state) });
    const data = output === undefined ? copyOfPlain(value) : readOutput(value, output);
    const event = eventWith(job.start.event, data);
    const attempt = { definition, key, job, task, context, warn: warn.bind(null, key), deployedMs };
    return callPrepared(attempt, { event, attempts, resumed: undefined });
  }

  done({ id, name, key, attempt }: TripTask, result: TaskResult): object | null {
    const { definition, context } = this.#host;
    const { record, ref } = this.#queued;
    const outcome = { id, name, key, attempt, data: { ref }, result };
    const turn = apply(record, { type: 'outcome', outcome }, definition, { nowMs: context.clock.now() });
    if (turn.record.job?.phase !== 'done') return null;
    checkInvariants(record, turn.record);
    const commit = commitOf(turn, { record }, key);
    return commit.entries === undefined ? commit : null;
  }
}
