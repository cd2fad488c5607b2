/**
 * The bytes of the events that a member has delivered and that are not settled. Its subscriber holds them in memory.
 *
 * Small events are not counted: the subscriber's limit on their number bounds them, and most events are small.
 */

import { clearTimeout, setImmediate, setTimeout } from 'node:timers';
import { LARGE_RECORD_BYTES } from '../../../../core/events/envelope/carried-record.ts';
import type { OffsetRange } from '../../../../core/events/groups/offset-tracker.ts';
import { backoffMs } from '../../../../core/kit/retry.ts';
import { noteLargeGarbage } from '../../../kit/large-garbage.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';

const COUNTED_BYTES_MIN = 512;
/** An event is there as bytes, parsed, and as the handler's copy. */
const COPIES = 3;
/** Other users of the thread's budget do not say when they make room. */
const RECHECK_MS = 250;
/** A slow handler fills the budget too, so only a standstill is reported. */
const REPORT_AFTER = { delayMs: 10_000, maxDelayMs: 3_600_000 };

export class UnsettledBytes {
  readonly #max: number;
  readonly #warn: (text: string) => void;
  readonly #onRoom: () => void;
  /** By partition and offset. */
  readonly #sizes = new Map<number, Map<number, number>>();
  readonly #memory = threadBudget.workAccount();
  #total = 0;
  #isFull = false;
  #recheck: NodeJS.Timeout | undefined;
  #report: NodeJS.Timeout | null = null;
  #reports = 0;

  /** @param onRoom  it was full, and no longer is */
  constructor(max: number, warn: (text: string) => void, onRoom: () => void) {
    this.#onRoom = onRoom;
    this.#max = max;
    this.#warn = warn;
  }

  /** The last event may have exceeded the budget. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** @param count  how many events of this size follow each other */
  add(partition: number, offset: number, bytes: number, count = 1): void {
    if (bytes < COUNTED_BYTES_MIN) return;
    const sizes = this.#sizes.get(partition) ?? new Map<number, number>();
    for (let at = 0; at < count; at += 1) sizes.set(offset + at, bytes);
    this.#sizes.set(partition, sizes);
    this.#count(count * bytes);
    if (this.isFull) this.#report ??= setTimeout(() => this.#reportStandstill(), this.#reportAfterMs).unref();
  }

  /** @param committed  the subscriber holds the events until then */
  settle(partition: number, ranges: readonly OffsetRange[], committed?: Promise<void>): void {
    const sizes = this.#sizes.get(partition);
    if (sizes === undefined || sizes.size === 0) return;
    let smallBytes = 0;
    for (const [first, next] of ranges)
      for (let offset = first; offset < next; offset += 1) {
        const bytes = sizes.get(offset) ?? 0;
        sizes.delete(offset);
        if (bytes < LARGE_RECORD_BYTES) smallBytes += bytes;
        else void this.#releaseLarge(bytes, committed);
      }
    this.#release(smallBytes);
  }

  /** Waits until the subscriber has let go of the event, so that its memory is freed before the next one is read. */
  async #releaseLarge(bytes: number, committed: Promise<void> | undefined): Promise<void> {
    await committed?.catch(() => {}); // the subscriber gets the error
    await new Promise((resolve) => setImmediate(resolve));
    noteLargeGarbage(bytes);
    this.#release(bytes);
  }

  #count(bytes: number): void {
    this.#total += bytes;
    this.#memory.bytes = COPIES * this.#total;
    this.#isFull = this.#total >= this.#max || this.#memory.room <= 0;
    clearTimeout(this.#recheck);
    if (this.#isFull && this.#total < this.#max) this.#recheck = setTimeout(() => this.#release(0), RECHECK_MS).unref();
  }

  #release(bytes: number): void {
    const wasFull = this.isFull;
    this.#count(-bytes);
    if (!wasFull || this.isFull) return;
    if (this.#report !== null) clearTimeout(this.#report);
    this.#report = null;
    this.#onRoom();
  }

  revoke(partition: number): void {
    const offsets = this.#sizes.get(partition)?.keys() ?? [];
    this.settle(
      partition,
      Array.from(offsets, (offset) => [offset, offset + 1]),
    );
    this.#sizes.delete(partition);
  }

  #reportStandstill(): void {
    const limit = this.#total < this.#max ? 'the memory budget is used up' : `unsettledBytesMax is ${this.#max}`;
    const held = `events that are running, waiting or parked take ${this.#total} bytes, and ${limit}`;
    this.#warn(`no further events were read for ${this.#reportAfterMs / 1000} seconds: ${held}`);
    this.#reports += 1;
  }

  /** Handlers that always take this long must not fill the log. */
  get #reportAfterMs(): number {
    return backoffMs(REPORT_AFTER, this.#reports + 1);
  }
}
