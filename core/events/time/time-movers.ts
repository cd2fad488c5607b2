/**
 * Remembers which event has moved each clock last, so that a late event can name it.
 *
 * It only reports, so it stores nothing. After a restart, a clock knows its newest time, but not whose that was.
 */

import { type CloudEvent, keyOf } from '../envelope/envelope.ts';
import { eventTimeMs, newestMsIn } from '../operators/event-clock.ts';
import type { StateTable } from '../operators/state-table.ts';
import type { TimedOperator } from '../operators/timed-operator.ts';
import type { Lateness, NamedEvent } from './late-events.ts';

export class TimeMovers {
  #movers = new WeakMap<StateTable, { mover: NamedEvent }>();

  /** Call it after an operator has got the event. @param beforeMs  the clock's newest time before that */
  note(table: StateTable, beforeMs: number, event: Pick<CloudEvent, 'id'>, key: string | null, nowMs: number): void {
    const timeMs = newestMsIn(table);
    if (timeMs === beforeMs) return;
    const mover = { id: event.id, key, timeMs, arrivedMs: table.limits.storedMs ?? nowMs };
    const known = this.#movers.get(table);
    if (known === undefined) this.#movers.set(table, { mover });
    else known.mover = mover;
  }

  latenessOf(event: CloudEvent, timed: TimedOperator, table: StateTable, nowMs: number): Lateness | undefined {
    const outlook = timed.outlook(table);
    if (outlook === null) return undefined;
    const { newestMs, outOfOrderMs, idleMs, freeMs: watermarkMs } = outlook;
    const { mover = null } = this.#movers.get(table) ?? {};
    const arrivedMs = table.limits.storedMs ?? nowMs;
    const late = { id: event.id, key: keyOf(event), timeMs: eventTimeMs(event, nowMs), arrivedMs };
    const isAdvanced = table.limits.advancedMs > late.timeMs;
    // The event that it knows may have been undone.
    return {
      late,
      mover: mover?.timeMs === newestMs ? mover : null,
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
  }
}
