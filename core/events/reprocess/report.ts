/** What a caller gives to a reprocess, and gets from it. */

/** The options of `reprocess`. */
export interface ReprocessOptions {
  /**
   * Where to begin in each partition of the pipeline's topic, or of the inputs of its `merge`. A time is that of the stored record.
   * Default: the start, provided that retention has removed nothing.
   *
   * With a time or an offset, the table of a `lookup` is still read from its start, unless another pipeline of the same reprocess
   * reads that topic as events. `end` empties that table, and deletes a pipeline's state without computing anything.
   */
  readonly from?: 'start' | 'end' | { readonly offset: number } | { readonly timeMs: number } | undefined;
  /**
   * Also computes the later pipelines with state again, and those on the way to them. They skip the old results. A crash cannot split
   * this. It refuses if another pipeline writes to a topic in between. If a later pipeline has state, you have to set it to true or false.
   *
   * It also refuses if a topic in between is on `memory` or is the first pipeline's own, or if the results pass through a job, a
   * workflow or another pool. The later pipelines read their other inputs again, beginning at `from`. For a handler without `flow`, it
   * infers the topics that it writes from their last events. To wait for the results, call `catchUp` for each pipeline, in the order
   * of the report's `downstream`.
   */
  readonly downstream?: boolean | undefined;
  /**
   * Closes no window, and expires nothing in a join, until all stored events are read. So late, redriven and imported events count. It
   * lasts through a crash, and `catchUp` waits for it. With `downstream`, it applies to the later pipelines too. Default false.
   *
   * It also waits for the backlogs of the pipelines that feed this one, unless those are paused or run in another pool. A stream then
   * gets the events in the order of their times. So do the operators `dedupe`, and `lookup` with `historyMs`. Other operators get them in
   * their stored order. It applies only to this reprocess. Events that are too early are still discarded.
   */
  readonly countLate?: boolean | undefined;
  /** Only reports what would happen. Default false. */
  readonly dryRun?: boolean | undefined;
}

/** What `reprocess` deletes and repeats. */
export interface ReprocessReport {
  readonly pipeline: string;
  /** With `downstream`: the later pipelines that are computed again. The other members include them. */
  readonly downstream?: readonly string[];
  readonly deletes: {
    /** How many keys lose their state. */
    readonly keys: number;
    /** How many of them have timers. */
    readonly timers: number;
    /** How many stored events wait for their time or for their key. */
    readonly waitingEvents: number;
    /** The operators that lose their tables and watermarks. */
    readonly operators: readonly string[];
  };
  /** The topics that it reads again. Markers of transactions have offsets too, so there may be fewer events. */
  readonly reads: readonly { readonly topic: string; readonly offsets: number }[];
  /** The topics that get results again, directly or through other pipelines, each with its readers. */
  readonly results: readonly {
    readonly topic: string;
    readonly pipelines: readonly string[];
    readonly groups: readonly string[];
  }[];
  /** What may not turn out as you expect, in one or two sentences each. */
  readonly warnings: readonly string[];
}
