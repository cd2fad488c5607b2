/**
 * Yields `count` numbered events as fast as it is asked, round robin over `keys` keys, with `bytes` of ballast each;
 * `counts.yielded` tells how far it is.
 */

import { defineGenerator, fields, number } from 'threadkeeper/plugin';

export const counts = { yielded: 0 };

export default defineGenerator({
  name: 'burst',
  options: fields({
    count: number({ min: 1, whole: true }),
    keys: number({ min: 1, whole: true, otherwise: 1 }),
    bytes: number({ min: 0, whole: true, otherwise: 0 }),
  }),
  async *generate({ count, keys, bytes }) {
    for (let index = 0; index < count; index += 1) {
      counts.yielded += 1;
      // Created each time, so that events share no memory.
      const ballast = bytes === 0 ? {} : { ballast: String(index).padEnd(bytes, '.') };
      yield { type: 'burst', id: String(index), partitionkey: `k${index % keys}`, data: { index, ...ballast } };
    }
  },
});
