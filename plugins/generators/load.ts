/**
 * The `load` generator: emits reproducible synthetic events from a seed, for tests and demos.
 *
 *     { "use": "load", "options": { "perSecond": 1000, "keys": 64 } }
 *
 * Event n has the id `<seed>-<n>` and the data `{ "n", "value", "pad" }`, which depend only on the seed and n. After a restart, it
 * continues after the last event in the topic.
 */

import { defineGenerator, type EventInit, fields, number, optional, text } from 'threadkeeper/plugin';

/** Default if the context has no `batchSize`. */
const BATCH_SIZE = 256;
const BATCH_BYTES = 16 << 20;
/** How often events are due when `perSecond` is set. */
const TICK_MS = 20;

const options = fields({
  /** A different seed produces different events. */
  seed: number({ min: 0, max: 2 ** 32 - 1, whole: true, otherwise: 1 }),
  /** Stop after this many events, including those of earlier runs. */
  count: optional(number({ min: 1, max: 2 ** 31 - 1, whole: true })),
  /** Events per second. By default, as fast as the topic accepts them. */
  perSecond: optional(number({ min: 0.001 })),
  /** Number of distinct keys. */
  keys: number({ min: 1, max: 1_000_000, whole: true, otherwise: 16 }),
  /** Approximate size of the data as JSON, in bytes. */
  bytes: number({ min: 0, max: 1_000_000, whole: true, otherwise: 100 }),
  /** Event type. */
  type: text('load'),
});

type Options = NonNullable<(typeof options)['~standard']['types']>['output'];

export default defineGenerator({
  name: 'load',
  options,
  async *generate(
    { seed, count, perSecond, keys, bytes, type },
    { clock, signal, checkpoint, batchSize = BATCH_SIZE },
  ) {
    const batchMax = Math.min(batchSize, Math.floor(BATCH_BYTES / bytes));
    const before = typeof checkpoint === 'number' ? checkpoint : 0;
    const last = count ?? Infinity;
    const shape: LoadShape = { seed, keys, type, pad: 'x'.repeat(Math.max(0, bytes - 40)) };
    const startMs = clock.elapsedMs();
    let made = before;
    while (made < last && !signal.aborted) {
      const due = perSecond === null ? last : before + Math.floor(((clock.elapsedMs() - startMs) / 1000) * perSecond);
      const until = Math.min(last, due, made + batchMax);
      if (until <= made) {
        await clock.wait(TICK_MS, signal);
        continue;
      }
      const events = Array.from({ length: until - made }, (_, index) => loadEvent(shape, made + index + 1));
      made = until;
      yield { events, checkpoint: made };
    }
  },
});

type LoadShape = Pick<Options, 'seed' | 'keys' | 'type'> & { readonly pad: string };

function loadEvent({ seed, keys, type, pad }: LoadShape, n: number): EventInit {
  const chance = mixed(seed, n);
  return {
    type,
    id: `${seed}-${n}`,
    partitionkey: `key-${chance % keys}`,
    data: { n, value: chance % 1000, pad },
  };
}

/** A 32-bit hash of both, well spread. Source: the finaliser of MurmurHash3 (Appleby). */
function mixed(seed: number, n: number): number {
  let hash = Math.imul(seed ^ Math.imul(n, 0x9e3779b1), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
