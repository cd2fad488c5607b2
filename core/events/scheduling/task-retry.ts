/**
 * Decides what becomes of a task after an attempt, and finds the task that ends its thread (E194).
 *
 * A thread's end costs no attempt while it is unknown what caused it. Tasks that were there again and again are suspects, and run
 * without other tasks. task-crashes.ts counts the ends of whole processes.
 */

import { resolveSettings } from '../../kit/resolve-settings.ts';
import { type Failure, timeoutFailure } from '../results/failure.ts';
import type { AttemptSettings, PlainError, StoredTask, TaskEnd, TaskProgress } from '../tasks/task-record.ts';
import { CRASH_STAGES } from './crash-stages.ts';
import { decideAfterFailure, type EventRetryPolicy, type Retry } from './poison.ts';

/** Nothing outside ends a single thread, so that counts more. */
const THREAD_WEIGHT = 2;
const FAILURE_MAX = 500;
const RETRY_NAMES = ['attempts', 'delayMs', 'maxDelayMs', 'jitter', 'unavailableMs'] as const;

export type AttemptEnd = CallOutcome & {
  /** The attempt has run with these settings instead of its task's (E472). */
  readonly adopted?: AttemptSettings | undefined;
  /** It was sent to a thread, and has ended before the user's code was called. */
  readonly isUnbegun?: true;
};

type CallOutcome =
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

export const UNBEGUN: AttemptEnd = { type: 'interrupted', isUnbegun: true };

export function isSuspect({ crashes = 0 }: Pick<TaskProgress, 'crashes'>): boolean {
  return crashes >= CRASH_STAGES.isolated;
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

/** Whether a task that was stored with other settings takes these. */
export function adopts(
  task: Pick<StoredTask, 'attempt'> & AttemptSettings,
  { timeoutMs, retry }: AttemptSettings,
): boolean {
  if (task.attempt > 1) return false;
  return task.timeoutMs !== timeoutMs || RETRY_NAMES.some((name) => task.retry?.[name] !== retry?.[name]);
}

export function afterAttempt(task: StoredTask, end: AttemptEnd, circumstances: Circumstances): AttemptVerdict {
  if (end.adopted === undefined) return verdictOn(task, end, circumstances);
  const { timeoutMs, retry } = end.adopted;
  const verdict = verdictOn({ ...task, retry }, end, circumstances);
  return { ...verdict, progress: { ...verdict.progress, timeoutMs, retry } };
}

function verdictOn(task: StoredTask, end: CallOutcome, circumstances: Circumstances): AttemptVerdict {
  if (end.type === 'returned') return { progress: { failure: undefined }, end: { type: 'done', result: end.result } };
  if (end.type === 'interrupted') return { progress: INTERRUPTED };
  if (end.type === 'crashed') {
    const before = task.crashes ?? 0;
    const crashes = isSuspect(task) ? before : Math.min(CRASH_STAGES.isolated, before + THREAD_WEIGHT);
    if (!end.isCause) return { progress: { ...INTERRUPTED, crashes } };
    const verdict = verdictOn(task, attemptFailure('crashed', end.message), circumstances);
    return { ...verdict, progress: { ...verdict.progress, crashes } };
  }
  const { retry, nowMs, chance } = circumstances;
  const { failure, error } = end;
  const failed = { attempt: task.attempt, together: 1, failure, chance, nowMs, outage: task.outage ?? null };
  const next = decideAfterFailure(
    { kind: 'task', ...failed },
    { retry: resolveSettings(retry, task.retry), onPoison: 'skip' },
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
  const isWaiting = attempt > 1 && !next.isCounted;
  if (isWaiting || task.isWaiting) Object.assign(progress, { isWaiting });
  const wait = { failedMs: Math.floor(nowMs), dueMs: Math.ceil(atMs), outage: outage ?? undefined };
  return { progress: { ...progress, attempt, ...wait }, retry: next };
}
