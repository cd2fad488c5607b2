/**
 * Numbers from 0 to `count` - 1 in batches, for ever the same ones: goes on at its checkpoint, whatever happened before.
 * A pause between two batches leaves the processor to others.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { defineGenerator, fields, number } from 'threadkeeper/plugin';

const whole = { min: 1, whole: true };

export default defineGenerator({
  name: 'counting',
  options: fields({
    count: number(whole),
    keys: number(whole),
    batch: number({ ...whole, otherwise: 20 }),
    pauseMs: number({ min: 0, whole: true, otherwise: 0 }),
  }),
  async *generate({ count, keys, batch, pauseMs }, { checkpoint }) {
    for (let next = typeof checkpoint === 'number' ? checkpoint : 0; next < count;) {
      const end = Math.min(count, next + batch);
      const events = [];
      for (; next < end; next += 1) events.push({ type: 'number', partitionkey: `k${next % keys}`, data: next });
      yield { events, checkpoint: next };
      if (pauseMs > 0) await delay(pauseMs);
    }
  },
});
