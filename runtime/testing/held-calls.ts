/**
 * Decides when `advance` stops waiting for a call while the process seems quiet (real-work.ts). The test may be holding that call back
 * with a promise of its own. But it may also await an unref'd thread, timer or socket, which Node.js does not list. Only waiting tells:
 *
 *     its pipeline has outlasted a whole wait     the call gets
 *     never                                       the whole wait, or its timeout
 *     before the test's last change               a moment, unless this move would time it out
 *     since then                                  a moment
 */

/** A test that has not awaited its `advance` has this many pauses to let a call go. */
const HELD_PAUSES = 10;

export interface QuietCall {
  /** Names its pipeline or its consumer. */
  readonly owner: string;
  /** The pauses in a row after which nothing real seemed under way. */
  quietPauses: number;
  /** The real time of all such pauses. A held call that is let go must still have its whole wait for real work. */
  quietMs: number;
}

export class HeldCalls {
  readonly #waitMs: number;
  /** The owners that have ever outlasted a whole wait. */
  readonly #holders = new Set<string>();
  /** By owner: the real time that its quiet calls have had in vain. */
  readonly #wastedMs = new Map<string, number>();

  constructor(waitMs: number) {
    this.#waitMs = waitMs;
  }

  seemsHeld(call: QuietCall, timeout: { readonly ms: number; readonly isInMove: boolean }): boolean {
    if (call.quietPauses < HELD_PAUSES) return false;
    if (this.hasHadItsTime(call, timeout.ms)) return true;
    return this.#holders.has(call.owner) && !timeout.isInMove;
  }

  hasHadItsTime({ owner, quietMs }: QuietCall, timeoutMs: number): boolean {
    return quietMs > 0 && (quietMs >= Math.min(this.#waitMs, timeoutMs) || this.#isUsedUp(owner));
  }

  onQuietPause(calls: readonly QuietCall[], ms: number): void {
    for (const call of calls) {
      call.quietPauses += 1;
      call.quietMs += ms;
    }
    for (const owner of new Set(calls.map((call) => call.owner))) {
      this.#wastedMs.set(owner, (this.#wastedMs.get(owner) ?? 0) + ms);
      if (this.#isUsedUp(owner)) this.onHang(owner);
    }
  }

  onHang(owner: string): void {
    this.#holders.add(owner);
  }

  /** The call has ended before its timeout, so waiting for it was not in vain. */
  onEnded({ owner, quietMs }: QuietCall): void {
    if (quietMs > 0) this.#wastedMs.delete(owner);
  }

  /** The test has published or changed something. */
  onChange(): void {
    this.#wastedMs.clear();
  }

  #isUsedUp(owner: string): boolean {
    return (this.#wastedMs.get(owner) ?? 0) >= this.#waitMs;
  }
}
