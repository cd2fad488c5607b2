/**
 * Tells the event log what readers may see of a partition.
 *
 * Each report wakes the main thread, which would be a fifth of the work for a partition that only Kafka clients use. So after many reports
 * without a request of the event log, they are spaced out and marked `isSpaced`. The event log then asks when it needs the exact end. Its
 * next request ends the spacing.
 */

import type { PartitionLog } from '../storage/partition/partition-log.ts';

/** Reports without a request in between, after which they are spaced out. */
export const IGNORED_MAX = 100;
const SPACED_MS = 20;

/** The part of a partition that readers of committed events may see. */
export interface VisibleExtent {
  readonly start: number;
  readonly stable: number;
}

export interface ExtentReport extends VisibleExtent {
  /** The next report may be late. */
  readonly isSpaced: boolean;
}

type Offsets = Pick<PartitionLog, 'startOffset' | 'stableOffset'>;

export class ExtentNews {
  readonly #log: Offsets;
  readonly #send: (report: ExtentReport) => void;
  /** What the event log knows. */
  #start: number;
  #stable: number;
  #ignoredCount = 0;
  #immediate: NodeJS.Immediate | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(log: Offsets, send: (report: ExtentReport) => void) {
    this.#log = log;
    this.#send = send;
    this.#start = log.startOffset;
    this.#stable = log.stableOffset;
  }

  /** Readers may see more, or less. The report follows the answers of this round, from which the event log mostly knows it already. */
  onMoved(): void {
    if (this.#ignoredCount < IGNORED_MAX) this.#immediate ??= setImmediate(() => this.flush());
    else this.#timer ??= setTimeout(() => this.flush(), SPACED_MS).unref();
  }

  /** The event log has sent a request for the partition. */
  onAsked(): void {
    this.#ignoredCount = 0;
    if (this.#timer !== undefined) this.onMoved();
  }

  /** The answer to its own batch tells the event log that readers see the batch, if they saw everything before it. */
  onAnswered({ first, next }: { readonly first: number; readonly next: number }): void {
    if (first === this.#stable && this.#log.stableOffset >= next) this.#stable = next;
  }

  /** Reports now, if there is any news. */
  flush(): void {
    clearImmediate(this.#immediate);
    clearTimeout(this.#timer);
    this.#immediate = undefined;
    this.#timer = undefined;
    const { startOffset: start, stableOffset: stable } = this.#log;
    if (start === this.#start && stable === this.#stable) return;
    this.#start = start;
    this.#stable = stable;
    this.#ignoredCount += 1;
    this.#send({ start, stable, isSpaced: this.#ignoredCount >= IGNORED_MAX });
  }
}
