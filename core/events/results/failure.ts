/**
 * Describes a failure: its message, whether a retry can help, and its stack.
 *
 * Errors lose their fields between threads, so `failureOf` extracts them as plain data where the error is caught. Any
 * thrown object with `retryable: false` is treated like a `NonRetryableError`.
 */

import { isError, messageOf } from '../../kit/errors.ts';
import { number } from '../../kit/fields.ts';
import { propertiesOf } from '../../kit/properties.ts';
import type { PlainError } from '../tasks/task-record.ts';

/**
 * Throw this from a handler if the event can never succeed. The pipeline skips retries and applies its poison policy.
 */
export class NonRetryableError extends Error {
  readonly retryable = false;

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'NonRetryableError';
  }
}

/** The runtime's own `NonRetryableError`, as for a value that is too large. No handler has declared it, so it undoes no run. */
export class RefusedError extends NonRetryableError {
  get isFromRuntime(): true {
    return true;
  }
}

/** The longest wait that any call can ask for. */
export const WAIT_MS_MAX = 366 * 86_400_000;

/**
 * Throw this from a handler, a task, a job or a step to delay the next attempt by at least `retryAfterMs`. A task, a job
 * or a step waits for up to a year. An event holds up its key, so it waits for an hour at most, and the log says if that cuts its delay.
 *
 * With `usesAttempt: false`, the call has not failed, and only waits: for exactly `retryAfterMs`, up to a year. It then runs again as
 * the same attempt. That pauses no limiter and no tenant.
 */
export class RetryLaterError extends Error {
  readonly retryAfterMs: number;
  /** Set only by `usesAttempt: false`. */
  declare readonly usesAttempt?: false;

  /** @throws RangeError if a wait that uses no attempt is longer than a year, or is not a number */
  constructor(
    message: string,
    retryAfterMs: number,
    options?: ErrorOptions & { readonly usesAttempt?: boolean | undefined },
  ) {
    super(message, options);
    this.name = 'RetryLaterError';
    this.retryAfterMs = retryAfterMs;
    if (options?.usesAttempt !== false) return;
    if (typeof retryAfterMs !== 'number' || !(retryAfterMs <= WAIT_MS_MAX))
      throw new RangeError(`RetryLaterError: expected a wait of up to a year in milliseconds, found ${retryAfterMs}`);
    this.usesAttempt = false;
  }
}

/**
 * Throw this from a handler if a dependency is down, such as a restarting database. It does not count as an attempt.
 * The event is retried with backoff for up to `retry.unavailableMs`, and `status` reports the outage.
 */
export class UnavailableError extends Error {
  readonly unavailable = true;
  /** The minimum delay before the next call. */
  readonly retryAfterMs: number;

  constructor(message: string, options?: ErrorOptions & { readonly retryAfterMs?: number | undefined }) {
    super(message, options);
    this.name = 'UnavailableError';
    this.retryAfterMs = options?.retryAfterMs ?? 0;
  }
}

/**
 * A propagator throws this if the deliveries now belong to another member. That member receives them again, so their
 * effects must not be applied here.
 */
export class FencedError extends Error {
  readonly retryable = false;

  constructor(message: string) {
    super(message);
    this.name = 'FencedError';
  }
}

/** A failure as plain data that can cross threads. */
export interface Failure {
  readonly message: string;
  readonly code?: string | number;
  /** False if another attempt would also fail. */
  readonly retryable: boolean;
  /** The delay that the call has asked for; poison.ts limits it. If absent, only the pipeline's retry policy applies. */
  readonly retryAfterMs?: number;
  /** The call waits for exactly `retryAfterMs`, and then runs again as the same attempt. */
  readonly usesAttempt?: false;
  /** The stack trace of the error and its causes (see `stackOf`). Absent if no error was thrown. */
  readonly stack?: string | undefined;
  /** It is the handler's own `NonRetryableError`, and not only an error with `retryable: false`. */
  readonly isDeclared?: true;
  /** A dependency of the handler is down. */
  readonly isUnavailable?: true;
  /** The `webhook` handler got a 429 with a delay. Under a limiter or `limits.perTenant`, that counts as unavailable. */
  readonly isRateLimited?: true;
  /** The call has outlasted its `timeoutMs`. */
  readonly isTimeout?: true;
  /** What was thrown, for the handler's `onFailure`. */
  readonly error?: PlainError;
}

export function timeoutFailure(timeoutMs: number): Failure {
  return { message: `took longer than ${timeoutMs} ms`, retryable: true, isTimeout: true };
}

/** Never throws, even if a getter of the error does. */
export function failureOf(error: unknown): Failure {
  try {
    return readFailure(error);
  } catch {
    return { message: UNREADABLE, retryable: true };
  }
}

const UNREADABLE = 'an object that cannot be shown';

function readFailure(error: unknown): Failure {
  const facts = propertiesOf(error);
  const { code } = facts;
  const isFinal = error instanceof NonRetryableError || facts.name === 'NonRetryableError';
  return {
    message: headlineOf(error),
    retryable: facts.retryable !== false,
    ...(typeof code === 'string' || typeof code === 'number' ? { code } : {}),
    ...(isError(error) ? { stack: stackOf(error) } : {}),
    ...delayIn(facts),
    ...(isFinal && facts.isFromRuntime !== true ? { isDeclared: true } : {}),
    ...(facts.unavailable === true ? { isUnavailable: true } : {}),
    ...(facts.rateLimited === true ? { isRateLimited: true } : {}),
  };
}

function delayIn({
  retryAfterMs: ms,
  usesAttempt,
}: Readonly<Record<string, unknown>>): Pick<Failure, 'retryAfterMs' | 'usesAttempt'> {
  if (typeof ms !== 'number' || Number.isNaN(ms)) return {};
  // A failure may travel as JSON, which has no Infinity.
  const retryAfterMs = Math.min(Math.max(0, ms), Number.MAX_SAFE_INTEGER);
  return usesAttempt === false ? { retryAfterMs, usesAttempt } : { retryAfterMs };
}

/** Characters kept of a thrown object that is not an Error. */
const CONTENT_MAX = 1000;

/** Several database and API clients throw plain objects, whose `toString` says nothing. */
function headlineOf(error: unknown): string {
  if (!isError(error)) return shown(error);
  // Code such as `error.message = response.body` leaves a message that is no string.
  const message = shown(messageOf(error));
  return error.name === 'Error' ? message : `${error.name}: ${message}`;
}

function shown(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  const content = contentOf(value);
  return content.length > CONTENT_MAX ? `${content.slice(0, CONTENT_MAX)} …` : content;
}

function contentOf(object: object): string {
  const seen = new Set<unknown>();
  const plain = (_: string, value: unknown): unknown => {
    if (typeof value === 'bigint') return String(value);
    if (typeof value !== 'object' || value === null) return value;
    if (seen.has(value)) return '…';
    seen.add(value);
    // An error of another realm, such as Jest's, has no enumerable message.
    return 'message' in value ? { ...value, message: value.message } : value;
  };
  try {
    const own = typeof object.toString === 'function' && !Array.isArray(object) ? String(object) : '[object';
    return own.startsWith('[object') ? (JSON.stringify(object, plain) ?? own) : own;
  } catch {
    return UNREADABLE;
  }
}

/** The maximum number of errors in one stack trace, including causes. */
const ERRORS_MAX = 6;
/** Characters kept of each error: from its start, with the message, and from its end, with the last frames. */
const HEAD_MAX = 500;
const FRAMES_MAX = 1500;

/** The stack of an error, followed by its causes and the errors of an AggregateError. At most about 12,000 characters. */
function stackOf(error: Error): string {
  const found = new Set<unknown>([error]);
  for (const known of found) {
    for (const next of causesOf(known)) if (found.size < ERRORS_MAX) found.add(next);
  }
  const shown = [...found].filter((one) => !(onlyRepeatsCause(one) && found.has(one.cause)));
  // Errors that are each other's causes would all be left out.
  return [...new Set((shown.length === 0 ? [error] : shown).map(textOf))].join('\nCaused by: ');
}

/** A `DefinitionStepError` adds nothing to its cause's stack, so only the cause is shown. Your own wrappers keep their names. */
function onlyRepeatsCause(error: unknown): error is Error {
  return hasStackOfCause(error) && error.name === 'Error' && 'step' in error;
}

function hasStackOfCause(error: unknown): error is Error {
  return isError(error) && isError(error.cause) && Boolean(error.stack) && error.stack === error.cause.stack;
}

/** Adds the causes in a failure's stack that the text does not name yet. "fetch failed" alone does not say what to repair. */
export function withCauses(text: string, stack = ''): string {
  let whole = text;
  for (const [, name = '', message = ''] of stack.matchAll(/^Caused by: ([\w$]*Error: )?(.*)/gm)) {
    const cause = message.slice(0, HEAD_MAX);
    if (!whole.includes(cause)) whole += `, caused by ${name === 'Error: ' ? '' : name}${cause}`;
  }
  return whole;
}

function causesOf(error: unknown): readonly unknown[] {
  if (!isError(error)) return [];
  const causes: readonly unknown[] = error instanceof AggregateError ? error.errors : [];
  return error.cause === undefined ? causes : [error.cause, ...causes];
}

function textOf(error: unknown): string {
  const text = isError(error) ? ownStack(error) : headlineOf(error);
  if (text.length <= HEAD_MAX + FRAMES_MAX) return text;
  return `${text.slice(0, HEAD_MAX)} … ${text.slice(-FRAMES_MAX)}`;
}

/** V8 writes the first line before a constructor sets `name`. */
function ownStack(error: Error): string {
  const { name, stack } = error;
  if (typeof stack !== 'string' || stack === '') return `${name}: ${messageOf(error)}`;
  const lacksMessage = /^AggregateError( \[\w+\])?(: )?(\n|$)/.test(stack);
  if (lacksMessage) return stack.replace(/^.*/, () => headlineOf(error));
  // A plain error with another name in its stack has taken that stack from the error that it reports.
  const isReport = name === 'Error' && !hasStackOfCause(error);
  return isReport || stack.startsWith(name) ? stack : stack.replace(/^[\w$]*/, () => name);
}

const delay = (otherwise: number) => number({ min: 0, max: 2 ** 31 - 1, whole: true, otherwise });

/** What the `retry` settings of events and tasks share. */
export const RETRY_SETTINGS = {
  /** Total number of attempts, including the first. 1: no retries. The defaults last two to five minutes, but a request has 5 quick attempts. */
  attempts: number({ min: 1, max: 1000, whole: true, otherwise: 15 }),
  /** Delay before the second attempt. It doubles with each further attempt. */
  delayMs: delay(500),
  /** Maximum delay. */
  maxDelayMs: delay(30_000),
  /** Maximum fraction of the delay that is subtracted at random. */
  jitter: number({ min: 0, max: 1, otherwise: 0.5 }),
};
