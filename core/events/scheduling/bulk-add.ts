/**
 * Decides when a queue lets its callers go first (E378). Handling a start costs several times as much as storing it, on the thread that
 * the callers need too. While no job can begin anyway, that work can wait until the callers are done.
 */

/** A bulk add has at least so many starts, at 1,000 per second or more. */
const BULK = { startsMin: 256, msPerStart: 1 };
/**
 * It ends this long after its last start, at the latest. Callers on another thread send their starts in batches. If the gap between two
 * ended the bulk add, the handling that begins then would make the next gap longer still.
 */
const QUIET_MS = { 'this thread': 100, 'another thread': 1000 };
/** Callers go first for at most this long in each period, so that an endless stream of starts is still handled. */
const YIELD = { forMs: 3000, periodMs: 10_000 };
/** How long handling goes first after somebody has needed it. */
const NEEDED_MS = 1000;

export class BulkAdd {
  readonly #quietMs: number;
  #starts = 0;
  #endMs = -Infinity;
  #yieldEndMs = -Infinity;
  #nextPeriodMs = -Infinity;
  #neededMs = -Infinity;

  constructor(callersOn: keyof typeof QUIET_MS = 'this thread') {
    this.#quietMs = QUIET_MS[callersOn];
  }

  onStarts(count: number, elapsedMs: number): void {
    if (elapsedMs > this.#endMs) this.#starts = 0;
    this.#starts += count;
    this.#endMs = Math.min(Math.max(this.#endMs, elapsedMs) + count * BULK.msPerStart, elapsedMs + this.#quietMs);
  }

  /** Somebody waits for events to be handled, as for a list or a cancel. */
  onNeeded(elapsedMs: number): void {
    this.#yieldEndMs = -Infinity;
    this.#neededMs = elapsedMs;
  }

  isNeeded(elapsedMs: number): boolean {
    return this.isNeededSince(elapsedMs - NEEDED_MS);
  }

  isNeededSince(elapsedMs: number): boolean {
    return this.#neededMs > elapsedMs;
  }

  /** Call it while no job can begin. @returns the elapsed time until which starts stay unread, or null to read them now */
  yieldUntil(elapsedMs: number): number | null {
    if (this.#starts < BULK.startsMin || elapsedMs >= this.#endMs || this.isNeeded(elapsedMs)) return null;
    if (elapsedMs >= this.#nextPeriodMs) {
      this.#yieldEndMs = elapsedMs + YIELD.forMs;
      this.#nextPeriodMs = elapsedMs + YIELD.periodMs;
    }
    return elapsedMs < this.#yieldEndMs ? Math.min(this.#endMs, this.#yieldEndMs) : null;
  }
}
