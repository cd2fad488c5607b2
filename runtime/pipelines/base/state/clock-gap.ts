/**
 * Notices a clock that was set back while the process was down: the state topic's last record is then in the future.
 *
 * The clock has moved by at least that gap, so a backoff that is shortened by it does not end early. Timers name calendar times, and stay.
 */

import type { StoredEvent } from '../../../../core/events/state/record-format.ts';

type EventPlace = Pick<StoredEvent, 'home' | 'id'>;

/** The clocks of two machines may differ by this much. */
const GAP_MIN_MS = 10_000;

export class ClockGap {
  /** The `time` of the last record that a load has read. */
  lastTime: string | undefined;
  #ms: number | null = null;
  /** The homes whose tasks' backoffs are still in the old clock's time. */
  #taskHomes = new Set<number>();
  /** The events that the old clock has timed. Those of a backlog are read one by one, at any later time. Null: there is no gap. */
  #events: { belowId: number | null; readonly storedAgain: Set<string> } | null = null;

  /**
   * Only the first load counts, because a running process follows its clock.
   * @param homes  null if other processes write too: the record may then come from a clock that is ahead
   * @returns a warning, if there is a gap
   */
  onLoaded(nowMs: number, homes: readonly number[] | null): string | null {
    if (this.#ms !== null) return null;
    this.#ms = Math.floor(Date.parse(this.lastTime ?? '') - nowMs) || 0;
    if (this.#ms < GAP_MIN_MS) return null;
    this.#taskHomes = new Set(homes);
    if (homes !== null) this.#events = { belowId: null, storedAgain: new Set() };
    const late = `${homes === null ? 'retries, ' : ''}timers, delays and timeouts of calls`;
    return `the clock is ${Math.round(this.#ms / 1000)} s behind the last commit, at ${this.lastTime}. Stored ${late} keep their dates, so they may wait that much longer. Check the machine's clock`;
  }

  /** By how much to shorten the stored backoffs of the home's tasks. Later calls return 0. */
  takeForTasks(home: number): number {
    return this.#taskHomes.delete(home) ? (this.#ms ?? 0) : 0;
  }

  /**
   * @param nextId  of the next event that is stored. Only the first call's counts
   * @returns by how much to shorten an event's stored backoff
   */
  ofEventsBelow(nextId: number): (event: EventPlace) => number {
    if (this.#events !== null) this.#events.belowId ??= nextId;
    return (event) => (this.#isOld(event) ? (this.#ms ?? 0) : 0);
  }

  onStored(event: EventPlace): void {
    if (this.#isOld(event)) this.#events?.storedAgain.add(`${event.home}/${event.id}`);
  }

  #isOld({ home, id }: EventPlace): boolean {
    return this.#events !== null && id < (this.#events.belowId ?? 0) && !this.#events.storedAgain.has(`${home}/${id}`);
  }
}
