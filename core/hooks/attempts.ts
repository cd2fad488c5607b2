/** What plugins see of an attempt: one call of a handler, a task, a job, a step, `mapAsync` or a consumer's work (E420). */

/**
 * What the hook `attempting` receives.
 *
 * Both hooks for attempts run on the main thread, and get the attempt's event as a second argument. For a handler's events and
 * timers, `attempting` comes late, just before `attempted`. Each event of a `handleBatch` is one attempt, but a consumer's batch
 * is one in all. A crash loses the reports of the attempts that it interrupts. If a web process consumes, pass your plugins to its
 * `defineApp` too: it calls only these two hooks.
 */
export interface AttemptInfo {
  /** Pairs `attempting` with `attempted`. No other attempt in this process has it. */
  readonly id: string;
  /** A workflow's `run` is reported only if it throws. A call of `onTask` or `mapAsync` is an `event`, and so is a stream's step that throws. */
  readonly kind: 'event' | 'timer' | 'task' | 'job' | 'step' | 'undo' | 'onFailure' | 'consume' | 'run';
  /** For a consumer, its group. */
  readonly pipeline: string;
  /** Null for an event without a key, and for a consumer's batch of several keys. */
  readonly key: string | null;
  /** The type of an event, or the name of a timer, task, job, step or workflow. For a consumer, its topic. For a stream, its step. */
  readonly name: string;
  /** From 1. A consumer has no retries, so its number is always 1. */
  readonly attempt: number;
  /** In milliseconds since 1970. */
  readonly startedAtMs: number;
  /** The trace of the event that has caused the work. */
  readonly traceparent: string | undefined;
  /** @internal Set for a stream: a call of `mapAsync`, or another step that has thrown. No metric counts the latter. */
  readonly ofStep?: 'call' | 'throw';
}

/** What the hook `attempted` receives. */
export interface EndedAttempt extends AttemptInfo {
  /** How long it took. */
  readonly ms: number;
  /**
   * `retry`: it has failed, and runs again. `failed`: it has failed for good, or holds its run. `wait`: it has asked to run later,
   * without using an attempt. `aborted`: by a cancel, a stop or a rebalance.
   */
  readonly outcome: 'done' | 'retry' | 'wait' | 'aborted' | 'failed';
  /**
   * Set for `retry` and `failed`. For work on the main thread, it is what your code has thrown. From a worker thread, it is an Error
   * with only `name`, `message`, `stack`, `code`, `cause` and a numeric `status`.
   */
  readonly error: unknown;
}

/** Lets a plugin run an attempt in a context, such as its span. */
export interface AttemptContext {
  /** As in `CallContext`. */
  readonly module: string;
  /** Returns the value for `EnterContext`. Called on the main thread, after `attempting`. For a pool thread, it must be plain data. */
  valueFor(attempt: AttemptInfo, thread: 'main' | 'handler'): unknown;
}

/** Counts attempts for the metrics. */
export interface AttemptMeter {
  /** Begins the counts of these kinds at 0. Idempotent. */
  expect(pipeline: string, kinds: readonly AttemptInfo['kind'][]): void;
  /** @param dueAtMs  since when the work has waited; null unless this was its first attempt */
  countAttempt(attempt: AttemptInfo, end: Pick<EndedAttempt, 'outcome' | 'ms'>, dueAtMs: number | null): void;
  countRun(pipeline: string, status: string): void;
}
