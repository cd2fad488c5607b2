/**
 * The caller's side of `result` (E336). The worker's first response names the run that the key's latest start has led to. The caller
 * then asks for that one until it has ended, so the wait survives any restart, and no later start can change its result.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { hasCode, RequestError } from '../../core/hooks/index.ts';
import type { RunsBackend } from './backend.ts';
import { errorOf, propertiesOf } from './errors.ts';
import { HANDLE_SOURCE } from './ids.ts';
import {
  isAwaited,
  lacksWorker,
  nameOfKey,
  type Queue,
  type ResultOptions,
  storedKey,
  WORKER_WAIT_MS,
} from './queue.ts';
import type { AwaitedOutcome, WantedRun } from './reader.ts';
import { StoredOutcome } from './stored-outcome.ts';

/** How long the worker may wait before it responds. The first time is short, because a lost call has to pick its run again. */
const WAIT_MS = { first: 250, later: 3_600_000 };
/** How long the caller pauses before it asks again, if the worker is away or has responded without waiting. */
const PAUSE_MS = 250;
/** The worker's response to a timeout gets this long to arrive. */
const GRACE_MS = 100;
/** How long the caller waits for the next worker, if the present one lacks the pipeline. */
const HANDOVER_MS = 30_000;
const TIMER_MAX_MS = 2 ** 31 - 1;

interface AwaitedKey {
  readonly key: string;
  /** Set if the caller has named a start. */
  readonly id: string | undefined;
  /** The type of the events that start a run. */
  readonly startOn: string;
  /** Resolves once the key's last start is stored, if the caller has not awaited that start. It never rejects. */
  readonly storing: Promise<void> | undefined;
  readonly backend: RunsBackend;
}

/** A worker's response that it lacks the pipeline, and the time from which such a response is final. */
interface MissingPipeline {
  readonly error: unknown;
  readonly untilMs: number;
}

export async function awaitResult(
  queue: Queue,
  awaited: AwaitedKey,
  { timeoutMs = Infinity, signal }: ResultOptions,
): Promise<unknown> {
  const outcome = await awaitOutcome(queue, awaited, timeoutMs, signal);
  if (outcome === undefined || outcome.status === 'open')
    throw await timeoutError(queue, awaited.key, timeoutMs, outcome !== undefined);
  if (outcome.status === 'done') return outcome.value;
  if (outcome.status === 'missing') throw await missingError(queue, awaited);
  const error = new RequestError(outcome.status, `${nameOf(queue, awaited)} is ${outcome.status}: ${outcome.error}`);
  if (outcome.status === 'failed') error.cause = causeOf(outcome);
  throw error;
}

/** Asks until the run has ended, or the time is over. @returns the worker's last response, if it has given any */
async function awaitOutcome(
  queue: Queue,
  { key, id, storing, backend }: AwaitedKey,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<AwaitedOutcome | undefined> {
  let last: AwaitedOutcome | undefined;
  const looks = new StoredOutcome(() => performance.now());
  let missing: MissingPipeline | undefined;
  const onError = async (error: unknown): Promise<undefined> => {
    if (!hasCode(error, 'UNKNOWN_PIPELINE')) return await unlessAway(queue, error);
    if (missing !== undefined && performance.now() >= missing.untilMs) throw error;
    missing ??= { error, untilMs: performance.now() + (await handoverMsOf(queue, signal)) };
    return undefined;
  };
  let leftMs = Math.max(0, timeoutMs);
  do {
    const sinceMs = performance.now();
    const isFirst = last === undefined;
    const waitMs = Math.ceil(Math.min(leftMs, isFirst ? WAIT_MS.first : WAIT_MS.later));
    // The first request always gets enough time, so that a run that has ended gives its result even with a timeout of 0.
    const limitMs = Math.max(leftMs + GRACE_MS, isFirst ? WORKER_WAIT_MS : 0);
    const ask = async (until?: AbortSignal) => {
      if (storing !== undefined) await storing;
      return await backend.result(key, { wanted: last?.wanted ?? namedStart(id), looks, waitMs, signal: until });
    };
    const response = await within(limitMs, signal, ask).catch(onError);
    if (response !== undefined) missing = undefined;
    const { value: outcome, waitedMs = 0 } = response ?? {};
    if (outcome !== undefined && outcome.status !== 'open') return outcome;

    // A worker that is stopping responds at once. Pause before asking again, or this loop would spin.
    const hasNews = outcome !== undefined && isFirst;
    const hasTimeLeft = performance.now() - sinceMs < leftMs;
    if (!hasNews && waitedMs < waitMs && hasTimeLeft) await pause(Math.min(PAUSE_MS, leftMs));
    last = outcome ?? last;
    leftMs -= Math.max(waitedMs, performance.now() - sinceMs);
  } while (leftMs > 0);
  if (missing !== undefined) throw missing.error;
  return last;
}

/**
 * How long to keep asking for a pipeline that the worker lacks. If no work waits for it, the name is wrong, or the next worker has just
 * arrived. One more call tells which.
 */
async function handoverMsOf(queue: Queue, signal: AbortSignal | undefined): Promise<number> {
  // A worker that gives no status may be leaving.
  const hasWork = await within(WORKER_WAIT_MS, signal, () => isAwaited(queue).catch(() => undefined));
  return hasWork === false ? 0 : HANDOVER_MS;
}

function namedStart(id: string | undefined): WantedRun | undefined {
  return id === undefined ? undefined : { start: { source: HANDLE_SOURCE, id }, isNamed: true };
}

function nameOf(queue: Queue, { key, id }: AwaitedKey): string {
  const name = nameOfKey(queue.pipeline, key);
  return id === undefined ? name : `start ${JSON.stringify(id)} of ${name}`;
}

/** Ends with the signal's reason, or with undefined after `ms`, also if the call does not watch its signal. */
export function within<Result>(
  ms: number,
  signal: AbortSignal | undefined,
  call: (signal?: AbortSignal) => Promise<Result>,
): Promise<Result | undefined> {
  if (signal === undefined && ms > TIMER_MAX_MS) return call();
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const leaving = new AbortController();
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', onAbort);
    };
    const leave = (): void => {
      end();
      leaving.abort(signal?.reason);
      resolve(undefined);
    };
    const onAbort = (): void => {
      reject(signal?.reason);
      leave();
    };
    const timer = ms > TIMER_MAX_MS ? undefined : setTimeout(leave, ms);
    signal?.addEventListener('abort', onAbort);
    call(leaving.signal).then(resolve, reject).finally(end);
  });
}

/** Throws the error, unless the worker may come back. A runtime that has closed in this process never does. */
async function unlessAway(queue: Queue, error: unknown): Promise<undefined> {
  const isUnreachable = (one: unknown) => hasCode(one, 'UNREACHABLE') || hasCode(one, 'CONNECTION_LOST');
  if (isUnreachable(error)) return undefined;
  if (propertiesOf(error).reason !== 'closed') throw error;
  const mayReturn = await queue.runtime.statusOf(queue.pipeline).then(({ state }) => state !== 'closed', isUnreachable);
  if (!mayReturn) throw error;
  return undefined;
}

function causeOf({ error: message = '', failure = { name: 'Error', message }, stack }: AwaitedOutcome): Error {
  const { step } = failure;
  return Object.assign(errorOf(failure), step !== undefined && { step }, stack !== undefined && { stack });
}

/** A start leaves no state if it fails before it reaches the handler. */
async function missingError(queue: Queue, awaited: AwaitedKey): Promise<Error> {
  const name = nameOf(queue, awaited);
  const refusal = await within(WORKER_WAIT_MS, undefined, () => refusalOf(queue, awaited)).catch(() => {});
  if (awaited.id === undefined) {
    const why = refusal === undefined ? '' : `: its start is among the pipeline's dead letters: ${refusal}`;
    return new RangeError(`${name} has no run${why}`);
  }
  if (refusal === undefined)
    return new RangeError(`${name} has no run: it has never reached the key, or the key has forgotten it`);
  const error = new RequestError('failed', `${name} is among the pipeline's dead letters: ${refusal}`);
  return Object.assign(error, { cause: new Error(refusal) });
}

/** Why the key's last start, or the one with this id, is a dead letter. Undefined if it is not. */
async function refusalOf({ runtime, pipeline }: Queue, { key, id, startOn }: AwaitedKey): Promise<string | undefined> {
  const isStart = ({ partitionkey, type, ...event }: Readonly<Record<string, unknown>>): boolean =>
    partitionkey === key && type === startOn && (id === undefined || id === (event.redriveof ?? event.id));
  return (await runtime.deadLetters(pipeline)).findLast(({ event }) => isStart(propertiesOf(event)))?.cause.message;
}

async function timeoutError(queue: Queue, key: string, timeoutMs: number, hasResponded: boolean): Promise<Error> {
  const text = `${nameOfKey(queue.pipeline, key)} has not ended within ${timeoutMs} ms`;
  if (!hasResponded) return new RequestError('timeout', `${text}. No worker has responded`);
  // The worker may have stopped since its last response, so this read has a time limit.
  const read = () => queue.runtime.peek(queue.pipeline, storedKey(key), { type: 'run' }).then(propertiesOf);
  const cause = await within(WORKER_WAIT_MS, undefined, read).then(
    (run) => (run?.status === 'held' ? `. It is held: ${run.error}` : ''),
    (error: unknown) => (lacksWorker(error) ? '. No worker has responded' : ''),
  );
  return new RequestError('timeout', text + cause);
}
