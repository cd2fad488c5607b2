/** What a `catchUp` asks each process that runs a pipeline, and the reply. */

/**
 * How far an event must have come.
 *
 * `settled`   it is handled, or it waits in its key's queue. That is enough for a command, which joins the same queue
 * `finished`  it is handled or given up, even if its key's queue has moved to the index of waiting events
 */
export type Reach = 'settled' | 'finished';

export interface ProgressRequest {
  readonly pipeline: string;
  readonly reach: Reach;
  /** An offset for each partition. */
  readonly ends: Readonly<Record<string, number>>;
}

/** How far one process has come in its own partitions. */
export interface Progress {
  readonly reached: readonly number[];
  /** Those that get there only if someone releases a parked event. */
  readonly blocked: readonly number[];
  /** Those of a stream in which all that is left waits behind a call with `usesAttempt: false`. */
  readonly postponed?: readonly number[];
  /** Whether such a wait keeps an offset before the ends from being committed, so that a merge cannot pass it either. */
  readonly holdsMerges?: boolean;
}
