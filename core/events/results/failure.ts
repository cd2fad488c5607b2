/**
 * Describes a failure: its message, whether a retry can help, and its stack.
 *
 * Errors become text between threads, so `failureOf` reads these facts where the error is caught, and they travel as data.
 * Any thrown object with `retryable: false` is treated like a `NonRetryableError`.
 */

/** Thrown by a handler for an event that can never be handled: the pipeline's poison policy applies at once. */
export class NonRetryableError extends Error {
  readonly retryable = false;

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'NonRetryableError';
  }
}

/** Thrown by a handler to ask for a retry after `retryAfterMs` at the earliest. */
export class RetryLaterError extends Error {
  readonly retryAfterMs: number;

  constructor(message: string, retryAfterMs: number, options?: ErrorOptions) {
    super(message, options);
    this.name = 'RetryLaterError';
    this.retryAfterMs = retryAfterMs;
  }
}

/**
 * Thrown by a propagator if another member has the deliveries now. Their effects must not be applied, because they are
 * delivered there again.
 */
export class FencedError extends Error {
  readonly retryable = false;

  constructor(message: string) {
    super(message);
    this.name = 'FencedError';
  }
}

/** A failure in the form in which it crosses threads. */
export interface Failure {
  readonly message: string;
  /** False: another attempt would fail as well. */
  readonly retryable: boolean;
  /** Least delay before the next attempt. Absent: only the pipeline's retry policy applies. */
  readonly retryAfterMs?: number;
  /** Stack of the error and its causes: see `stackOf`. Absent: no error was thrown. */
  readonly stack?: string | undefined;
}

/** Longest delay that a handler can ask for. */
const RETRY_AFTER_MS_MAX = 3_600_000;

export function failureOf(error: unknown): Failure {
  if (!(error instanceof Error)) return { message: String(error), retryable: !isFinal(error) };
  const name = error.name === 'Error' ? '' : `${error.name}: `;
  const failure = { message: `${name}${error.message}`, retryable: !isFinal(error), stack: stackOf(error) };
  if (!('retryAfterMs' in error) || typeof error.retryAfterMs !== 'number') return failure;
  return { ...failure, retryAfterMs: Math.min(Math.max(0, error.retryAfterMs), RETRY_AFTER_MS_MAX) };
}

/** Most errors in one stack: the one thrown, and its causes. */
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
  return Array.from(found, textOf).join('\nCaused by: ');
}

function causesOf(error: unknown): readonly unknown[] {
  if (!(error instanceof Error)) return [];
  const causes: readonly unknown[] = error instanceof AggregateError ? error.errors : [];
  return error.cause === undefined ? causes : [error.cause, ...causes];
}

function textOf(error: unknown): string {
  const text = error instanceof Error ? ownStack(error) : String(error);
  if (text.length <= HEAD_MAX + FRAMES_MAX) return text;
  return `${text.slice(0, HEAD_MAX)} … ${text.slice(-FRAMES_MAX)}`;
}

/** V8 writes the first line before a constructor sets `name`. */
function ownStack({ name, message, stack }: Error): string {
  if (typeof stack !== 'string' || stack === '') return `${name}: ${message}`;
  return stack.startsWith(name) ? stack : stack.replace(/^[\w$]*/, () => name);
}

function isFinal(error: unknown): boolean {
  return typeof error === 'object' && error !== null && 'retryable' in error && error.retryable === false;
}
