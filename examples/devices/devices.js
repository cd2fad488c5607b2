/** Keeps each device's last readings, and emits an alert when it gets too warm, falls silent or recovers. */

import { defineHandler, NonRetryableError } from 'threadkeeper/plugin';
import { limits } from './limits.js';

const RECENT_MAX = 30;
const NEW_DEVICE = { status: 'ok', readings: 0, recent: [] };

export default defineHandler({
  name: 'devices',
  state: true,
  create(_options, { watch }) {
    // No event is handled before the first value has come.
    let current;
    watch(limits).subscribe((value) => (current = value));

    return {
      handle({ partitionkey, data, time }, { state = NEW_DEVICE }) {
        if (!Number.isFinite(data?.celsius)) throw new NonRetryableError('expected JSON with a number in "celsius"');
        const next = {
          status: data.celsius > current.warmCelsius ? 'warm' : 'ok',
          readings: state.readings + 1,
          recent: [...state.recent, data.celsius].slice(-RECENT_MAX),
          seenAt: time,
        };
        // Each reading replaces the timer, so it fires only after a silence.
        return { ...change(partitionkey, state, next), timers: { offline: { afterMs: current.offlineMs } } };
      },
      onTimer: ({ key }, { state }) => state && change(key, state, { ...state, status: 'offline' }),
    };
  },
});

/** The state and its alert are committed together, so a crash neither loses nor repeats the alert. */
function change(device, before, state) {
  if (state.status === before.status) return { state };
  const data = { device, status: state.status, celsius: state.recent.at(-1) };
  return { state, events: [{ topic: 'alerts', event: { type: 'device.changed', partitionkey: device, data } }] };
}
