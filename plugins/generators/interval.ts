/**
 * The `interval` generator: emits events at a fixed interval, without drift.
 *
 *     { "use": "interval", "options": { "everyMs": 1000 } }
 *
 * An event's data is `{ "tick": n }`, counted from 1. Ticks are skipped while the topic is full. That leaves a gap in `tick`, and the first
 * gap is logged. Changing the system clock changes the events' times, but not the interval.
 */

import { defineGenerator, fields, number, optional, text } from 'threadkeeper/plugin';

const options = fields({
  /** Milliseconds between events. */
  everyMs: number({ min: 1, max: 2 ** 31 - 1 }),
  /** Type of the events. */
  type: text('tick'),
  /** Key of the events, which a handler with state needs. By default, they have no key. */
  key: optional(text()),
  /** Stop after this many events. By default, never stop. */
  count: optional(number({ min: 1, whole: true })),
});

export default defineGenerator({
  name: 'interval',
  options,
  async *generate({ everyMs, type, key, count }, { clock, signal, log }) {
    const startMs = clock.elapsedMs();
    const keyed = key === null ? {} : { partitionkey: key };
    let made = 0;
    let hasSkipped = false;
    for (let tick = 1; count === null || made < count; tick += 1) {
      const skipped = Math.max(0, Math.floor((clock.elapsedMs() - startMs) / everyMs) - tick);
      if (skipped > 0 && !hasSkipped)
        log.info(
          `interval: skipped ${skipped} ticks while the pipeline was paused, full or busy; later gaps are not logged`,
        );
      hasSkipped ||= skipped > 0;
      tick += skipped;
      const dueMs = startMs + tick * everyMs;
      await clock.wait(Math.max(0, dueMs - clock.elapsedMs()), signal);
      made += 1;
      const lateMs = clock.elapsedMs() - dueMs;
      yield { type, ...keyed, time: new Date(clock.now() - lateMs).toISOString(), data: { tick } };
    }
  },
});
