/** For a process with a small heap: counts the full collections for one pipeline's events, before and after another has filled the cache. */

import { constants, PerformanceObserver } from 'node:perf_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { definePipeline } from 'threadkeeper/streams';
import { propertiesOf } from '../../core/kit/properties.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';

const cartOf = (id: unknown) => Array.from({ length: 30 }, (_, count) => ({ item: `item-${id}-${count}`, count }));
const carts = definePipeline('carts', (from) =>
  from('carts')
    .scan((_, id) => cartOf(id), cartOf(0))
    .filter(() => false)
    .to('out'),
);
const hits = definePipeline('hits', (from) =>
  from('hits')
    .scan((count) => count + 1, 0)
    .keep(),
);
const directory = makeTemporaryDirectory('cached-tables');
const ensemble = { dataDir: directory.path, replicas: 1, forceSync: false };
const app = defineApp({ handlers: [carts, hits], log() {}, config: { ensemble } });

let full = 0;
new PerformanceObserver((list) => {
  for (const { detail } of list.getEntries().map(propertiesOf))
    if (propertiesOf(detail).kind === constants.NODE_PERFORMANCE_GC_MAJOR) full += 1;
}).observe({ entryTypes: ['gc'] });

async function collectionsFor(name: string, count: number, keys: number): Promise<number> {
  const before = full;
  for (let first = 0; first < count; first += 1000) {
    const ids = Array.from({ length: 1000 }, (_, at) => first + at);
    await app.publish(
      name,
      ids.map((id) => ({ type: 'seen', partitionkey: `user-${id % keys}`, data: id })),
    );
    await app.catchUp(name);
  }
  await nextTurn();
  return full - before;
}

// A new heap begins with some.
await collectionsFor('hits', 10_000, 100);
const alone = await collectionsFor('hits', 20_000, 100);
await collectionsFor('carts', 40_000, 40_000);
console.log(JSON.stringify({ alone, beside: await collectionsFor('hits', 20_000, 100) }));
await app.stop();
directory.remove();
