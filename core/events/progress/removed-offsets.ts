/** Adds up what retention has removed before a pipeline read it. */

import { mayHaveJump } from '../records/restore-offset.ts';

/** A loss cannot be seen any other way, so it has to outlast a night. If you change this, also change its text in kinds.ts. */
const SHOWN_MS = 86_400_000;

/** The offsets `from` … `end - 1`. */
export interface RemovedRange {
  readonly topic: string;
  readonly partition: number;
  readonly from: number;
  readonly end: number;
  /** Only some of its records are gone, as after compaction or an erase. */
  readonly isThinned?: true;
}

export interface RetentionLoss {
  /** Markers of transactions have offsets too, so there may be fewer events. */
  readonly offsets: number;
  readonly topics: readonly string[];
  readonly partitions: number;
  /** The loss that was found last. */
  readonly last: RemovedRange;
  readonly agoMs: number;
}

function isAlike(one: RemovedRange, other: RemovedRange): boolean {
  return one.partition === other.partition && one.isThinned === other.isThinned;
}

/** Keeps a reader's gaps until someone takes them. Bound: one range for each partition, which may then cover offsets that were read. */
export class SkippedRanges {
  readonly #ranges = new Map<number, RemovedRange>();
  /** The last one of each partition and kind, also if it is taken. */
  latest: readonly RemovedRange[] = [];

  add(range: RemovedRange): void {
    if (range.isThinned && mayHaveJump(range.from, range.end)) return;
    this.latest = [...this.latest.filter((one) => !isAlike(one, range)), range];
    // To most readers, compaction is no loss.
    if (range.isThinned) return;
    const from = Math.min(range.from, this.#ranges.get(range.partition)?.from ?? Infinity);
    this.#ranges.set(range.partition, { ...range, from });
  }

  take(): readonly RemovedRange[] {
    const ranges = [...this.#ranges.values()];
    this.#ranges.clear();
    return ranges;
  }
}

export class RemovedOffsets {
  /** By topic and partition: up to where the loss is counted. */
  readonly #ends = new Map<string, number>();
  readonly #topics = new Set<string>();
  #offsets = 0;
  #last: { readonly range: RemovedRange; readonly atMs: number } | null = null;

  /**
   * Ranges may overlap: a loss is found during a pause, and again when the reader meets it.
   * @param passesMarkers  otherwise an idle reader may stand before the marker of the last transaction, so one offset is no loss
   */
  add(range: RemovedRange, nowMs: number, passesMarkers: boolean): void {
    const { topic, partition, from, end } = range;
    if (end - from <= (passesMarkers ? 0 : 1)) return;
    this.#forgetIfOld(nowMs);
    const name = `${topic}/${partition}`;
    const added = end - Math.max(from, this.#ends.get(name) ?? 0);
    if (added <= 0) return;
    this.#ends.set(name, end);
    this.#topics.add(topic);
    this.#offsets += added;
    this.#last = { range, atMs: nowMs };
  }

  /** Null if nothing was lost within the last day. */
  lossAt(nowMs: number): RetentionLoss | null {
    this.#forgetIfOld(nowMs);
    if (this.#last === null) return null;
    const { range, atMs } = this.#last;
    const counts = { offsets: this.#offsets, topics: [...this.#topics], partitions: this.#ends.size };
    return { ...counts, last: range, agoMs: Math.round(nowMs - atMs) };
  }

  #forgetIfOld(nowMs: number): void {
    if (this.#last === null || nowMs - this.#last.atMs < SHOWN_MS) return;
    this.#ends.clear();
    this.#topics.clear();
    this.#offsets = 0;
    this.#last = null;
  }
}
