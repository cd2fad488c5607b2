/**
 * The hold in one partition: which marks its reader has passed, and what they allow each of its clocks.
 *
 * It works on outlooks, which are copies, and never reads a table. Nothing here is stored: after a restart, results only come later.
 */

import { invariant } from '../../kit/assert.ts';
import type { TimeLimits } from '../operators/time-limits.ts';
import { earlier, type Holds, NOT_PENDING, type Outlook, type Pending } from '../operators/timed-operator.ts';
import { Marks } from './marks.ts';
import { OverdueWatch } from './overdue.ts';

export type HoldLimits = Pick<TimeLimits, 'clearedMs' | 'silentUntilMs' | 'pendingMs'>;
/** One for each `window` and `join` of the pipeline, in order. */
export type Outlooks = readonly (Outlook | null)[];

export const FREE: HoldLimits = { clearedMs: Infinity, silentUntilMs: Infinity, pendingMs: Infinity };
const HELD: HoldLimits = { clearedMs: -Infinity, silentUntilMs: -Infinity, pendingMs: -Infinity };

export interface Clearance extends Omit<HoldLimits, 'clearedMs'> {
  /** The newest time of each clock when the clearance began. */
  readonly newest: readonly number[];
}

/** What the readers of a pipeline's output need to know of its state. */
export interface StoredTimes {
  /** Nothing that it emits from now on is earlier. */
  readonly horizon: Pending;
  /** What `idleMs` or the events that it has will release. */
  readonly pending: Pending;
}

export const UNKNOWN_TIMES: StoredTimes = {
  horizon: { timeMs: -Infinity, fromMs: -Infinity },
  pending: { timeMs: -Infinity, fromMs: -Infinity },
};

export class HeldPartition {
  /** The offset after the last event that the reader has got. */
  read = 0;
  /** All events before this offset have gone through the operators. */
  passed = 0;
  /** No pipeline can reorder its events. A hold would only let the speed decide which of the outside's late events count. */
  isInOrder = false;
  /** As of the last `watch`: whether the hold has kept a live result back for long. */
  isOverdue = false;
  readonly #overdue = new OverdueWatch();
  readonly #holds: readonly Holds[];
  /** The latest. Only this class sets it. */
  outlooks: Outlooks;
  /** That of the last commit, and then those of the batches that wait for theirs. */
  #outlooks: Outlooks[];
  #horizons = new Marks<number>();
  #clearances = new Marks<Clearance>();
  #limits: readonly HoldLimits[];
  /** The end of the silence that the last tick has got. */
  #tickedSilenceMs = -Infinity;

  constructor(holds: readonly Holds[], outlooks: Outlooks) {
    this.#holds = holds;
    this.outlooks = outlooks;
    this.#outlooks = [outlooks];
    this.#limits = holds.map(() => HELD);
  }

  /** Whether a mark waits for the reader. */
  get hasMarks(): boolean {
    this.#lift();
    return Math.min(this.#horizons.nextOffset, this.#clearances.nextOffset) < Infinity;
  }

  /** Whether no mark could change anything: its events come in order, and have left nothing due. */
  get isAtEase(): boolean {
    if (!this.isInOrder || this.#horizons.nextOffset < Infinity || this.#clearances.nextOffset < Infinity) return false;
    for (const outlook of this.outlooks)
      if (outlook !== null && outlook.heldDueMs <= Math.max(outlook.freeMs, outlook.finalMs)) return false;
    return true;
  }

  onSealed(outlooks: Outlooks): void {
    invariant(outlooks.length === this.#holds.length, 'E600: the hold knows each clock of a batch');
    this.outlooks = outlooks;
    this.#outlooks.push(outlooks);
  }

  onCommitted(): void {
    if (this.#outlooks.length > 1) this.#outlooks.shift();
  }

  /** Its state is that of the last commit again. */
  onAborted(): void {
    this.#outlooks.length = 1;
    this.outlooks = this.#outlooks[0] as Outlooks;
  }

  /** The reader may go back, so marks that it has passed no longer apply. */
  onReturned(): void {
    this.#horizons = new Marks();
    this.#clearances = new Marks();
    this.passed = 0;
    this.#limits = this.#holds.map(() => HELD);
  }

  addMark(offset: number, horizonMs: number, clearance: Clearance | null): void {
    // One that is no offset would never be passed, or at once.
    invariant(offset >= 0, 'E600: a mark stands at an offset', { offset });
    if (horizonMs > -Infinity) this.#horizons.add(offset, horizonMs);
    if (clearance !== null) this.#clearances.add(offset, clearance);
  }

  pass(offset: number): void {
    this.passed = Math.max(this.passed, offset);
  }

  /** For the next batch or tick. */
  limits(): readonly HoldLimits[] {
    this.#lift();
    return this.#limits;
  }

  onTicked(): void {
    this.#tickedSilenceMs = this.#limits.at(-1)?.silentUntilMs ?? -Infinity;
  }

  /** Whether a tick would emit what the hold has released. */
  get isDue(): boolean {
    this.#lift();
    const hasSilence = (this.#limits.at(-1)?.silentUntilMs ?? -Infinity) > this.#tickedSilenceMs;
    return this.#holds.some((holds, at) => holds === 'watermark' && (hasSilence || this.#isDue(at)));
  }

  /** Whether its events would close something if nothing held it. */
  get isOvertaken(): boolean {
    this.#lift();
    return this.#heldOutlooks().some(
      ([{ heldDueMs, freeMs }, at]) => heldDueMs <= freeMs && heldDueMs > this.watermarkOf(at),
    );
  }

  /** Whether `idleMs` would close something if nothing held it. @param runningMs  how much of the silence counts at most */
  isIdle(nowMs: number, runningMs: number): boolean {
    return this.#heldOutlooks().some(([{ idleMs, atMs, newestMs, outOfOrderMs, heldDueMs }]) => {
      const silentMs = nowMs - atMs;
      return Math.min(silentMs, runningMs) >= (idleMs ?? Infinity) && newestMs + silentMs - outOfOrderMs >= heldDueMs;
    });
  }

  /** Call it after each regular tick. */
  watch(now: { readonly nowMs: number; readonly elapsedMs: number }): void {
    this.#lift();
    const { outlooks, read } = this;
    const held = outlooks.flatMap((outlook, at) =>
      this.#holds[at] === 'watermark' ? { outlook, watermarkMs: this.watermarkOf(at) } : [],
    );
    this.isOverdue = this.#overdue.take({ ...now, first: outlooks[0] ?? null, held, read });
  }

  /** As far as the hold allows it now. */
  watermarkOf(at: number): number {
    const outlook = this.outlooks[at];
    if (outlook == null) return -Infinity;
    const { clearedMs } = this.#limits[at] ?? HELD;
    return Math.max(outlook.finalMs, Math.min(outlook.freeMs, clearedMs - outlook.outOfOrderMs));
  }

  /** Includes what is not committed yet, and what a commit may still take back. @param orderedMs  a user has ordered it to close up to here */
  storedTimes(orderedMs: number): StoredTimes {
    let [horizon, pending] = [NOT_PENDING, NOT_PENDING];
    for (const outlooks of this.#outlooks) {
      if (outlooks[0] == null) horizon = UNKNOWN_TIMES.horizon;
      let isReleasing = false;
      for (const outlook of outlooks.filter((one) => one !== null)) {
        const { finalMs, spanMs, dueMs, freeMs, idleMs } = outlook;
        // What an earlier operator releases may close a later one.
        isReleasing ||= dueMs < Infinity && (idleMs !== null || dueMs <= Math.max(freeMs, orderedMs));
        horizon = earlier(horizon, earlier(outlook.pending, { timeMs: finalMs, fromMs: finalMs - spanMs }));
        if (isReleasing) pending = earlier(pending, outlook.pending);
      }
    }
    return { horizon, pending };
  }

  #heldOutlooks(): readonly (readonly [Outlook, number])[] {
    return this.outlooks.flatMap((one, at) =>
      one === null || this.#holds[at] === 'nothing' ? [] : [[one, at] as const],
    );
  }

  #isDue(at: number): boolean {
    return (this.outlooks[at]?.heldDueMs ?? Infinity) <= this.watermarkOf(at);
  }

  /** A clock follows only once those before it have emitted what is due. Otherwise it would discard that. */
  #lift(): void {
    const horizonMs = this.#horizons.at(this.passed) ?? -Infinity;
    const { newest = [], silentUntilMs, pendingMs } = this.#clearances.at(this.passed) ?? { ...HELD, newest: [] };
    for (const [at, holds] of this.#holds.entries()) {
      // A horizon is a time of the topic, which only the first clock sees.
      const clearedMs = Math.max(Math.min(newest[at] ?? -Infinity, pendingMs), at === 0 ? horizonMs : -Infinity);
      this.#limits = this.#limits.with(at, {
        clearedMs: this.isInOrder ? Infinity : clearedMs,
        silentUntilMs,
        pendingMs,
      });
      if (holds === 'watermark' && this.#isDue(at)) return;
    }
  }
}
