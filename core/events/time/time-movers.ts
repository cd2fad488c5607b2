/**
 * Remembers which event has moved each clock last, so that a late event can name it.
 *
 * It only reports, so it stores nothing. After a restart, a clock knows its newest time, but not whose that was.
 */

import { type CloudEvent, keyOf } from '../envelope/envelope.ts';
import { eventTimeMs } from '../operators/event-clock.ts';
import type { StateTable } from '../operators/state-table.ts';
import type { TimedOperator } from '../operators/timed-operator.ts';
import type { Lateness, NamedEvent } from './late-events.ts';

/** Most movers are replaced at once, so this object serves all of one clock. */
class Mover {
  /** A record's cause has yet to read its id. */
  event: Pick<CloudEvent, 'id'> = { id: '' };
  key: string | null = null;
  timeMs = Number.NaN;
  arrivedMs = Number.NaN;

  named(): NamedEvent {
    const { event, key, timeMs, arrivedMs } = this;
    return { id: event.id, key, timeMs, arrivedMs };
  }
}

export class TimeMovers {
  #movers = new WeakMap<StateTable, Mover>();
  /** The only one that may have a whole event. */
  #last: Mover | null = null;

  /** Call it if an event has changed a clock's newest time. @param timeMs  the new one */
  note(table: StateTable, timeMs: number, event: Mover['event'], key: string | null, nowMs: number) {
    const mover = this.#movers.get(table) ?? this.#movers.getOrInsert(table, new Mover());
    if (mover !== this.#last) this.releaseEvent();
    this.#last = mover;
    mover.event = event;
    mover.key = key;
    mover.timeMs = timeMs;
    mover.arrivedMs = table.limits.storedMs ?? nowMs;
  }

  /** Call it at the end of a batch. A record's cause would keep its whole fetch in memory. */
  releaseEvent(): void {
    if (this.#last !== null) this.#last.event = { id: this.#last.event.id };
    this.#last = null;
  }

  latenessOf(event: CloudEvent, timed: TimedOperator, table: StateTable, nowMs: number): Lateness | undefined {
    const outlook = timed.outlook(table);
    if (outlook === null) return undefined;
    const { newestMs, outOfOrderMs, idleMs, freeMs: watermarkMs } = outlook;
    const mover = this.#movers.get(table);
    const arrivedMs = table.limits.storedMs ?? nowMs;
    const late = { id: event.id, key: keyOf(event), timeMs: eventTimeMs(event, nowMs), arrivedMs };
    const isAdvanced = table.limits.advancedMs > late.timeMs;
    // The event that it knows may have been undone.
    return {
      late,
      mover: mover?.timeMs === newestMs ? mover.named() : null,
      newestMs,
      watermarkMs,
      outOfOrderMs,
      idleMs,
      isAdvanced,
    };
  }

  /** For an erase. */
  forgetKeys(): void {
    this.#movers = new WeakMap();
    this.#last = null;
  }
}
