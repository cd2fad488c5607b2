/**
 * What the web page shows of a queue's own work: how many jobs or steps have succeeded, and when recent jobs ran.
 *
 * A job's record has only its start and its end. The times of its call are here, in memory, so they add nothing to a commit. Failed calls
 * have their own list, because those are the ones that you look for, and a busy queue's successes would soon displace them.
 */

import type { RunKind } from '../entries/run-kind.ts';
import type { Listing } from '../entries/run-listing.ts';
import type { StoredTask } from '../tasks/task-record.ts';
import type { AttemptEnd } from './task-retry.ts';

export const CALLS_KEPT = 1000;

export interface JobCall {
  readonly key: string;
  /** In milliseconds since 1970. */
  readonly startedMs: number;
  /** Absent while it runs. */
  readonly tookMs?: number;
  readonly hasFailed?: boolean;
}

interface Started {
  readonly task: Pick<StoredTask, 'key' | 'name'>;
  readonly startedMs: number;
}

export class QueueCalls {
  /** The jobs or steps that have succeeded. */
  done = 0;
  readonly #kind: Pick<RunKind, 'describeTask' | 'isPostponed'>;
  readonly #running: () => Iterable<Started>;
  readonly #succeeded: JobCall[] = [];
  readonly #others: JobCall[] = [];

  constructor(kind: Pick<RunKind, 'describeTask' | 'isPostponed'>, running: () => Iterable<Started>) {
    this.#kind = kind;
    this.#running = running;
  }

  onEnded({ task, startedMs }: Started, tookMs: number, end: AttemptEnd): void {
    const kind = this.#kindOf(task);
    const isDone = end.type === 'returned' && !this.#kind.isPostponed?.(end.result);
    if (isDone && (kind === 'job' || kind === 'step')) this.done += 1;
    if (kind !== 'job') return;
    const calls = isDone ? this.#succeeded : this.#others;
    if (calls.push({ key: task.key, startedMs, tookMs, hasFailed: !isDone }) > CALLS_KEPT) calls.shift();
  }

  /** The latest call of each of these jobs, if it is known. */
  latest(keys: ReadonlySet<string>): ReadonlyMap<string, JobCall> {
    const running = [...this.#running()]
      .filter(({ task }) => this.#kindOf(task) === 'job')
      .map(({ task, startedMs }) => ({ key: task.key, startedMs }));
    const calls = [...this.#others, ...this.#succeeded, ...running].filter(({ key }) => keys.has(key));
    return new Map(calls.sort((a, b) => a.startedMs - b.startedMs).map((call) => [call.key, call]));
  }

  #kindOf({ name }: Started['task']) {
    return this.#kind.describeTask(name, undefined)?.kind;
  }
}

/** Both are absent for a workflow's run, and for a job whose last call this process does not know. */
export interface JobTimes {
  /** From its start to its last attempt, or until now if it waits for one. */
  readonly waitedMs?: number;
  /** The duration of that attempt. */
  readonly ranMs?: number;
}

export function jobTimesOf({ row, position, start }: Listing, call: JobCall | undefined, nowMs: number): JobTimes {
  if (!row.isJob || row.startedAtMs === null) return {};
  // A start may have waited in its topic before it was handled.
  const sinceMs = Math.min(Date.parse(start?.time ?? '') || Infinity, row.startedAtMs);
  if (position?.phase === 'waiting' || position?.phase === 'delayed') return { waitedMs: nowMs - sinceMs };
  // The key may have had an earlier job, and its next one may be running before its commit.
  if (call === undefined || call.startedMs < row.startedAtMs || call.startedMs > (row.endedAtMs ?? Infinity)) return {};
  // We remember its failed attempt for longer than its success.
  if (row.status === 'done' && call.hasFailed) return {};
  return { waitedMs: call.startedMs - sinceMs, ranMs: call.tookMs ?? nowMs - call.startedMs };
}
