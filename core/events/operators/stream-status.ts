/** What `status`, the metrics and the page report of a pipeline with operators: its steps, and its event time. */

/** An operator of the rc file, or a step of a stream. The counts start with the process, and cover only what is committed. */
export interface StepStatus {
  /** Unique in its pipeline, such as `window`, `window#2` for a second operator, or `map-2` for a second step. */
  readonly name: string;
  /** What it is, such as `window`. */
  readonly kind: string;
  /** The steps whose events it gets. Empty if it reads a topic. */
  readonly after: readonly string[];
  /** The topic of a step `from` or `to`. */
  readonly topic?: string;
  /** An event or a result that becomes a dead letter counts in no step. Its redrive does. */
  readonly in: number;
  /** To the next steps, or to a topic. */
  readonly out: number;
  /** By cause. What a `filter` leaves out is no discard. */
  readonly discarded: Readonly<Record<string, number>>;
  /** Absent if it has none. Null while this process has loaded no partition. */
  readonly state?: StateSize | null;
  /** Only `mapAsync` has them. */
  readonly calls?: CallCounts;
}

/** The calls of a step `mapAsync`. The totals start again with a reload, and include calls whose events are not committed. */
export interface CallCounts {
  /** Its `concurrency`. */
  readonly slots: number;
  readonly running: number;
  /** Calls that wait for a slot. */
  readonly waiting: number;
  /** Calls that wait for their next attempt. */
  readonly retrying: number;
  /** The total of retries that have used an attempt. */
  readonly retried: number;
  /** The total of attempts that have ended, and their duration. */
  readonly calls: number;
  readonly totalMs: number;
}

/** The size of a step's state, in the partitions of one process. */
export interface StateSize {
  /** In memory or on disk. An open window or a waiting event may take several. */
  readonly entries: number;
  /** An estimate for those that are in memory. */
  readonly bytes: number;
}

/** Where event time stands in one partition, for a `window`, a `join` or a stream. Times are in milliseconds since 1970. */
export interface PartitionTime {
  readonly partition: number;
  /** The operator that has this clock. All steps of a stream share one, called `steps`. */
  readonly operator: string;
  /** No earlier event is expected. Null until it has begun to move. */
  readonly watermarkMs: number | null;
  /** The time of its newest event. Null before the first. */
  readonly newestMs: number | null;
  /** How far the watermark trails the newest event, and the silence after which it follows the clock. Null before the first event. */
  readonly outOfOrderMs: number | null;
  readonly idleMs: number | null;
  /** The watermark at which the next window closes, or the next waiting event, timer or entry is due. Null if nothing waits. */
  readonly nextCloseMs: number | null;
  /** The step in which that happens. */
  readonly nextStep: string | null;
  /** When `idleMs` will bring that about if no event comes, by the system clock. Null without `idleMs`, or if something else holds it. */
  readonly idleCloseAtMs: number | null;
  /**
   * What the watermark waits for. Null if nothing waits for the watermark.
   *
   * `events`     later events, or `idleMs`. This is the usual case
   * `pipeline`   another pipeline may still bring earlier events
   * `merge`      its merge waits for an input
   * `source`     a generator is down, so the silence does not count
   * `pause`      the pipeline is paused
   * `parked`     a parked event blocks the partition
   * `reprocess`  a reprocess counts late events
   */
  readonly heldBy: 'events' | 'pipeline' | 'merge' | 'source' | 'pause' | 'parked' | 'reprocess' | null;
  /** The same as a sentence, such as `pipeline convert is paused, and has events left`. */
  readonly cause: string | null;
}

/** A worker thread that runs steps of a stream. */
export interface ThreadStatus {
  /** Its number in its process, from 1. Streams share the threads, and one that is replaced keeps its number. */
  readonly thread: number;
  readonly partitions: readonly number[];
  /** How long it has run this stream's batches and ticks, since the start or the last reload. */
  readonly busyMs: number;
}
