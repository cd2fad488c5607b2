/** What fixed windows and sessions have in common. Both live in the state of one partition. */

/** Separates the parts of a name in the state. It sorts before every character of a group's name. */
export const SEPARATOR = '\u0000';

export interface TimedValue {
  /** Its sender gave it no time. Default false. */
  readonly isFilled?: boolean;
  /** Its group. */
  readonly key: string;
  readonly timeMs: number;
  /** For errors. */
  readonly id: string;
  /** The part that a rule or the time zone names. Undefined if the value has none. */
  part(name: string): unknown;
  /** The same by `PART_AT`, for a step. */
  readonly parts?: readonly unknown[];
}

/** By the name of the aggregate. */
export type Results = Readonly<Record<string, unknown>>;

/** Results that are computed when something reads them. They need nothing but a window's accumulator, which must be no draft. */
export class LazyResults {
  declare readonly sum: Results;
  declare readonly compute: () => Results;

  constructor(sum: Results, compute: () => Results) {
    this.sum = sum;
    this.compute = compute;
  }

  static read(results: Results | LazyResults): Results {
    return results instanceof LazyResults ? results.compute() : results;
  }
}

export interface Span {
  readonly startMs: number;
  /** Exclusive. */
  readonly endMs: number;
}

export interface WindowPlace extends Span {
  readonly key: string;
}

export interface WindowResult extends WindowPlace {
  /** Starts at 0, and increments each time the window is amended. */
  readonly revision: number;
  /** Only those of an early result may be lazy. */
  readonly results: Results | LazyResults;
  /** A change of the options may have touched it. */
  readonly isPartial: boolean;
  /** For a session whose final result has the time of its start. */
  readonly timeMs?: number | undefined;
  /** For an early result: its number in its window, from 1. */
  readonly early?: number | undefined;
}

export interface Added {
  /** It counts in no window, because all windows that contain its time are closed for good. */
  readonly isLate: boolean;
  /** Windows to emit now: closed ones that it has amended, and overdue sessions that it must not join. */
  readonly amended: readonly WindowResult[];
  /** With the option `early`: the open windows that it has changed. */
  readonly early: readonly WindowResult[];
  /** The windows that cannot take it, although a table may keep their results. */
  readonly gone?: readonly WindowPlace[] | undefined;
}

export interface Closing {
  readonly closed: readonly WindowResult[];
  /** The lowest watermark that would have done the same; -Infinity if nothing was due. */
  readonly reachedMs: number;
  /** More may be due. The next event or tick continues. */
  readonly hasMore: boolean;
}

export const NONE: readonly never[] = [];
export const JUST_COUNTED: Added = { isLate: false, amended: NONE, early: NONE };
export const NOTHING_CLOSED: Closing = { closed: NONE, reachedMs: Number.NEGATIVE_INFINITY, hasMore: false };

/** A window in the state, with its results so far. */
export interface InspectedWindow extends WindowResult {
  /** False: it was emitted, and late events can still amend it. */
  readonly isOpen: boolean;
}
