/** A job that stays an object from its start until it is done (E198). It takes the same turns as any other, and stores only the last. */

import type { RunTrip } from '../../core/events/tasks/trip.ts';
import type { HandlerContext } from '../../core/hooks/index.ts';
import { copyOf } from '../runs/values.ts';
import { apply } from './apply.ts';
import type { Attempt, JobDefinition } from './attempt.ts';
import { commitOf } from './commit.ts';
import type { TaskResult } from './inputs.ts';
import { checkInvariants } from './invariants.ts';
import { isSmallStart } from './large-values.ts';
import type { Job, JobRecord } from './record.ts';
import { copyOfEvent } from './stored.ts';
import { beginTurn, type Turn } from './turn.ts';

/** What all trips of a handler share. */
export interface TripHost {
  readonly definition: JobDefinition;
  readonly context: HandlerContext;
  /** The call may change the record. */
  run(key: string, record: JobRecord, task: Attempt['task']): Promise<unknown>;
}

/** Null unless the turn has only queued a small job, for which no caller waits. @param turn  the first of its key */
export function tripOf(host: TripHost, key: string, { record }: Turn): RunTrip | null {
  const { job } = record;
  if (job?.phase !== 'queued' || job.hasBegun || job.callers !== undefined || job.owner !== undefined) return null;
  if (host.context.isShared || host.definition.reply !== undefined || !isSmallStart(job.start)) return null;
  return new JobTrip(host, key, record, job);
}

class JobTrip implements RunTrip {
  readonly #host: TripHost;
  readonly #key: string;
  /** Nothing changes these two. */
  readonly #record: JobRecord;
  readonly #job: Job;

  constructor(host: TripHost, key: string, record: JobRecord, job: Job) {
    this.#host = host;
    this.#key = key;
    this.#record = record;
    this.#job = job;
  }

  queued(): object {
    const record = this.#record;
    const turn = beginTurn(undefined, this.#host.definition, { nowMs: this.#job.startedAtMs });
    return commitOf({ ...turn, record }, { record }, this.#key, this.#host.context);
  }

  run(task: Attempt['task']): Promise<unknown> {
    const { start } = this.#job;
    const job = { ...this.#job, start: { ...start, event: copyOfEvent(start.event), data: copyOf(start.data) } };
    return this.#host.run(this.#key, { ...this.#record, job }, task);
  }

  done({ id, name, key, attempt }: Parameters<RunTrip['done']>[0], result: TaskResult): object | null {
    const { definition, context } = this.#host;
    const record = this.#record;
    const outcome = { id, name, key, attempt, data: { ref: this.#job.task ?? '' }, result };
    const turn = apply(record, { type: 'outcome', outcome }, definition, { nowMs: context.clock.now() });
    if (turn.record.job?.phase !== 'done') return null;
    checkInvariants(record, turn.record);
    const commit = commitOf(turn, { record }, key, context);
    return commit.entries === undefined ? commit : null;
  }
}
