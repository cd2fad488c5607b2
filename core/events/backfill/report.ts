/** What a caller gives to a backfill, and gets from it. */

/** The options of `backfill`. */
export interface BackfillOptions {
  /**
   * An event time, in milliseconds since 1970. Only windows that begin then or later are replaced. Earlier ones stay, and so do keys
   * without a new value. You need it only if events are gone that 0.1.4 has read.
   */
  readonly from?: { readonly timeMs: number } | undefined;
  /**
   * Counts the events and results that fail, and goes on. Default false: the first one ends the backfill, with nothing changed.
   *
   * An `UnavailableError` from a synchronous step always ends it.
   */
  readonly skipFailed?: boolean | undefined;
  /** Ends the backfill with nothing changed, unless its switch has begun. */
  readonly signal?: AbortSignal | undefined;
  /** Only reports what it would compute again. Default false. */
  readonly dryRun?: boolean | undefined;
}

/** What `backfill` has computed again. */
export interface BackfillReport {
  readonly pipeline: string;
  /** The tables that it replaces, such as `site/countries`: those that you have named, and those that share state with them. */
  readonly tables: readonly string[];
  /** The steps whose state it replaces. */
  readonly steps: readonly string[];
  /** The steps `mapAsync` that call their services again. */
  readonly calls: readonly string[];
  /** The topics that it reads, and about how many events each has. On Kafka, that includes the markers of transactions. */
  readonly reads: readonly { readonly topic: string; readonly offsets: number }[];
  /** How many values it has added, replaced or deleted. A key's value and each window of its history count as one. 0 in a dry run. */
  readonly changed: number;
  /** With `skipFailed`: how many events and results have failed. */
  readonly failed: number;
  /** What may not turn out as you expect, in one or two sentences each. */
  readonly warnings: readonly string[];
}
