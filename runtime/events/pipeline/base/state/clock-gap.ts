/**
 * Notices a clock that was set back while the process was down: the state topic's last record is then in the future.
 *
 * The clock has moved by at least that gap, so a backoff that is shortened by it does not end early. Timers name calendar times, and stay.
 */

/** The clocks of two machines may differ by this much. */
const GAP_MIN_MS = 10_000;

export class ClockGap {
  /** The `time` of the last record that a load has read. */
  lastTime: string | undefined;
  #ms: number | null = null;
  /** The homes whose backoffs are still in the old clock's time. */
  #homes = { events: new Set<number>(), tasks: new Set<number>() };

  /**
   * Only the first load counts, because a running process follows its clock.
   * @param homes  null if other processes write too: the record may then come from a clock that is ahead
   * @returns a warning, if there is a gap
   */
  onLoaded(nowMs: number, homes: readonly number[] | null): string | null {
    if (this.#ms !== null) return null;
    this.#ms = Math.floor(Date.parse(this.lastTime ?? '') - nowMs) || 0;
    if (this.#ms < GAP_MIN_MS) return null;
    this.#homes = { events: new Set(homes), tasks: new Set(homes) };
    const late = `${homes === null ? 'retries, ' : ''}timers, delays and timeouts of calls`;
    return `the clock is ${Math.round(this.#ms / 1000)} s behind the last commit, at ${this.lastTime}. Stored ${late} keep their dates, so they may wait that much longer. Check the machine's clock`;
  }

  /** By how much to shorten the home's stored backoffs. Later calls return 0. */
  take(of: 'events' | 'tasks', home: number): number {
    return this.#homes[of].delete(home) ? (this.#ms ?? 0) : 0;
  }
}
