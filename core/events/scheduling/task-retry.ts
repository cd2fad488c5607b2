/**
 * Decides what becomes of a task after an attempt, and finds the task that ends its thread or the process (E194).
 *
 * A crash costs no attempt while it is unknown what caused it. Tasks that were there again and again start in ever smaller
 * groups, which costs little after ordinary kills. Those that are left are suspects, and run without other tasks.
 * A process that ends reports nothing, so a task that an earlier process has left over records its start first.
 */

import { type Failure, timeoutFailure } from '../results/failure.ts';
import type { PlainError, StoredTask, TaskEnd, TaskProgress } from '../tasks/task-record.ts';
import { decideAfterFailure, type EventRetryPolicy, type Retry } from './poison.ts';

/** By a task's crashes: how many tasks may start together with it. */
const GROUP_SIZES = [Infinity, Infinity, 64, 8];
/** A task that has run for so long lets the next one start. */
const GROUP_MS = 2000;
const SUSPECT_CRASHES = GROUP_SIZES.length;
/** Nothing outside ends a single thread, so that counts more. */
const THREAD_WEIGHT = 2;
/** A task that runs for hours meets kills by chance, so an end long after its start counts less. */
const LATE_CRASH = { afterMs: 600_000, weight: 0.5 };
const FAILURE_MAX = 500;

export type AttemptEnd =
  | { readonly type: 'returned'; readonly result: string }
  | { readonly type: 'failed'; readonly failure: Failure; readonly error: PlainError; readonly isUncertain: boolean }
  /** Its thread has ended. @param isCause  false if other work was running too */
  | { readonly type: 'crashed'; readonly message: string; readonly isCause: boolean }
  /** Through no fault of its own. */
  | { readonly type: 'interrupted' };

/** Without an `end`, the task runs again. */
export interface TaskVerdict {
  readonly progress: Partial<TaskProgress>;
  readonly end?: TaskEnd;
}

/** After a failure that is retried, it has that decision too. */
type AttemptVerdict = TaskVerdict & { readonly retry?: Retry };

/** One time that a process has loaded a partition. */
export interface PartitionLoad {
  readonly id: string;
  readonly process: string;
  readonly atMs: number;
}

interface Circumstances {
  /** The handler's. */
  readonly retry: EventRetryPolicy;
  readonly nowMs: number;
  readonly chance: number;
}

export const INTERRUPTED = { isUncertain: true, started: undefined } as const;

export function isSuspect({ crashes = 0 }: Pick<TaskProgress, 'crashes'>): boolean {
  return crashes >= SUSPECT_CRASHES;
}

/** Keeps tasks that were in several crashes from all starting at once, so that the next crash meets fewer of them. */
export class CrashGroup {
  /** By ref, the oldest first: the elapsed time at which a running task leaves the group. */
  readonly #members = new Map<string, number>();

  /** @returns null if the task may start now, or else the elapsed time at which to ask again */
  join({ ref, crashes = 0 }: StoredTask, elapsedMs: number): number | null {
    const size = GROUP_SIZES[Math.floor(crashes)] ?? Infinity;
    if (size === Infinity) return null;
    for (const [member, untilMs] of this.#members) {
      if (untilMs <= elapsedMs) this.#members.delete(member);
      else if (this.#members.size >= size) return untilMs;
    }
    this.#members.set(ref, elapsedMs + GROUP_MS);
    return null;
  }

  leave({ ref }: StoredTask): void {
    this.#members.delete(ref);
  }
}

/** Whether the task may have started before this load. */
export function isLeftover(task: StoredTask, load: PartitionLoad): boolean {
  return task.load !== load.id && task.dueMs <= load.atMs;
}

/** A failure that the runtime has found. The attempt may have taken effect. */
export function attemptFailure(code: string, message: string, retryable = true): AttemptEnd {
  const error = { name: 'Error', message, code };
  return { type: 'failed', failure: { message, retryable }, error, isUncertain: true };
}

export function attemptTimeout(timeoutMs: number): AttemptEnd {
  const failure = timeoutFailure(timeoutMs);
  const error = { name: 'TimeoutError', message: failure.message, code: 'timeout' };
  return { type: 'failed', failure, error, isUncertain: true };
}

/**
 * The main thread was blocked for so long that the task's partition was taken away, and its call did not finish. Other code may have been
 * the cause, so only a suspect loses an attempt.
 */
export function afterBlock(task: StoredTask, blockedMs: number): AttemptEnd {
  const blocked = `the main thread was blocked for ${Math.round(blockedMs / 1000)} s while it ran, so the process lost its partition`;
  return { type: 'crashed', message: `${blocked}: run synchronous work on worker threads`, isCause: isSuspect(task) };
}

export function afterAbort(task: StoredTask, mayHaveRun: boolean): Required<TaskVerdict> {
  const error = { name: 'AbortError', message: 'the task was cancelled', code: 'cancelled' };
  const progress = { isUncertain: task.isUncertain || mayHaveRun, failure: error.message };
  return { progress, end: { type: 'cancelled', error } };
}

export function afterAttempt(task: StoredTask, end: AttemptEnd, circumstances: Circumstances): AttemptVerdict {
  if (end.type === 'returned') return { progress: { failure: undefined }, end: { type: 'done', result: end.result } };
  if (end.type === 'interrupted') return { progress: INTERRUPTED };
  if (end.type === 'crashed') {
    const before = task.crashes ?? 0;
    const crashes = isSuspect(task) ? before + 1 : Math.min(SUSPECT_CRASHES, before + THREAD_WEIGHT);
    if (!end.isCause) return { progress: { ...INTERRUPTED, crashes } };
    const verdict = afterAttempt(task, attemptFailure('crashed', end.message), circumstances);
    return { ...verdict, progress: { ...verdict.progress, crashes } };
  }
  const { retry, nowMs, chance } = circumstances;
  const { failure, error } = end;
  const failed = { attempt: task.attempt, together: 1, failure, chance, nowMs, outage: task.outage ?? null };
  const next = decideAfterFailure(
    { kind: 'task', ...failed },
    { retry: { ...retry, ...task.retry }, onPoison: 'skip' },
  );
  const isUncertain = task.isUncertain || end.isUncertain;
  const progress = {
    isUncertain,
    failure: failure.message.slice(0, FAILURE_MAX),
    started: undefined,
    crashes: undefined,
  };
  if (next.type !== 'retry') return { progress, end: { type: 'failed', error } };
  const { attempt, atMs, outage } = next;
  return { progress: { ...progress, attempt, dueMs: Math.ceil(atMs), outage: outage ?? undefined }, retry: next };
}

/**
 * Before a leftover task starts. One kill can look like a crash, so a suspect has to end two processes before it fails.
 * @param wasRebalanced  whether a process has outlived this load. It may say so only after the next one has taken over
 */
export function afterTakeover(
  task: StoredTask,
  load: PartitionLoad,
  retry: EventRetryPolicy,
  wasRebalanced: (load: string) => boolean,
): TaskVerdict {
  const { started, lastCrash, attempt } = task;
  const forgiven = lastCrash !== undefined && wasRebalanced(lastCrash.load) ? lastCrash.weight : 0;
  const before = Math.max(0, (task.crashes ?? 0) - forgiven);
  if (started === undefined || started.process === load.process || wasRebalanced(started.load))
    return { progress: { ...INTERRUPTED, crashes: before, lastCrash: undefined } };
  const wasSuspect = isSuspect({ crashes: before });
  const weight = load.atMs - started.atMs > LATE_CRASH.afterMs && !wasSuspect ? LATE_CRASH.weight : 1;
  const crashes = before + weight;
  const progress = { ...INTERRUPTED, crashes, lastCrash: { load: started.load, weight } };
  if (!wasSuspect) return { progress };
  if (attempt < (task.retry?.attempts ?? retry.attempts)) return { progress: { ...progress, attempt: attempt + 1 } };
  const alone = Math.floor(crashes - SUSPECT_CRASHES);
  if (alone < 2) return { progress };
  const error = {
    name: 'Error',
    message: `the process ended ${alone} times while this task ran alone`,
    code: 'crashed',
  };
  return { progress: { ...progress, failure: error.message }, end: { type: 'failed', error } };
}
