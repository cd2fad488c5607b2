/** What a caller gives to a reprocess, and gets from it. */

/** The options of `reprocess`. */
export interface ReprocessOptions {
  /**
   * Where to begin in each partition of the pipeline's topic, or of the inputs of its `merge`. A time is that of the stored record.
   * Default: the start, provided that retention has removed nothing.
   */
  readonly from?: 'start' | 'end' | { readonly offset: number } | { readonly timeMs: number } | undefined;
  /**
   * Also computes the later pipelines with state again, and those on the way to them. They skip the old results. A crash cannot split
   * this. It refuses if another pipeline writes to a topic in between. If a later pipeline has state, you have to set it to true or false.
   */
  readonly downstream?: boolean | undefined;
  /**
   * Closes no window, and expires nothing in a join, until all stored events are read. So late, redriven and imported events count. It
   * lasts through a crash, and `catchUp` waits for it. With `downstream`, it applies to the later pipelines too. Default false.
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
