/**
 * The `interval` generator: emits events at a fixed interval, without drift.
 *
 *     { "use": "interval", "options": { "everyMs": 1000 } }
 *
 * An event's data is `{ "tick": n }`, counted from 1. Ticks are skipped while the topic is full, and the first gap is logged. Changing
 * the system clock changes the events' times, but not the interval.
 *
 * An interval of 10 seconds or more continues through restarts if the ensemble is on disk: the latest missed tick fires at once. `tick`
 * and `count` begin again with each start.
 */

import { defineGenerator, fields, flag, number, optional, text } from 'threadkeeper/plugin';

/** A checkpoint costs a transaction for each tick, and a restart hardly delays a shorter interval. */
const DURABLE_MS_MIN = 10_000;

const options = fields({
  /** Milliseconds between events. */
  everyMs: number({ min: 1, max: 2 ** 31 - 1 }),
  /** Event type. */
  type: text('tick'),
  /** Key of the events, which a handler with state needs. */
  key: optional(text()),
  /** Gives each event its own key, so that it can start a workflow's run: its time, or `<key>/<time>`. A key that another pipeline's tick could have too ends in `@<pipeline>`. */
  keyPerTick: flag(false),
  /** Stop after this many events. */
  count: optional(number({ min: 1, whole: true })),
});

export default defineGenerator({
  name: 'interval',
  options,
  async *generate(
    { everyMs, type, count, key, keyPerTick },
    { clock, signal, log, checkpoint, pipeline, siblings = [] },
  ) {
    // The runtime has checked their options with the same schema.
    const others = siblings as readonly { readonly key: string | null; readonly keyPerTick: boolean }[];
    const suffix = others.some((one) => one.keyPerTick && one.key === key) ? `@${pipeline}` : '';
    const isDurable = everyMs >= DURABLE_MS_MIN;
    const sinceMs = sinceMsIn(checkpoint);
    const passedMs = isDurable && sinceMs !== null ? Math.max(0, clock.now() - sinceMs) : 0;
    const missed = Math.max(0, Math.floor(passedMs / everyMs) - 1);
    const startMs = clock.elapsedMs() - passedMs + missed * everyMs;
    if (missed > 0) log.info(`interval: skipped ${missed} ticks while it was not running`);
    if (isDurable && passedMs === 0) yield { events: [], checkpoint: { sinceMs: clock.now() } };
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
      const atMs = clock.now() - (clock.elapsedMs() - dueMs);
      const time = new Date(atMs).toISOString();
      const partitionkey = keyPerTick ? [key ?? [], time + suffix].flat().join('/') : key;
      const event = { type, ...(partitionkey === null ? {} : { partitionkey }), time, data: { tick } };
      yield isDurable ? { events: [event], checkpoint: { sinceMs: made === count ? null : atMs } } : event;
    }
  },
});

/** When the current interval began, in wall time. Null if none has. */
function sinceMsIn(checkpoint: unknown): number | null {
  const isOwn = typeof checkpoint === 'object' && checkpoint !== null && 'sinceMs' in checkpoint;
  return isOwn && typeof checkpoint.sinceMs === 'number' ? checkpoint.sinceMs : null;
}
