/** Backfills a table whose state and values are larger than its heap, and prints what it reads after that. Its data is in the working directory. */

import { defineApp } from 'threadkeeper';
import { definePipeline } from 'threadkeeper/streams';

/** Large values fill a heap at a small part of the cost of many keys. */
const [KEYS, CHARS, AT_ONCE] = [5000, 12_000, 100];
let letter = 'a';

// Unlike `repeat`, a buffer gives a string that takes its full size in the heap.
const texts = definePipeline('texts', (from) =>
  from('keys')
    .scan(() => Buffer.alloc(CHARS, letter).toString('latin1'), '')
    .keep(),
);
const app = defineApp({ handlers: [texts], env: {}, log: () => {} });
await app.start();
for (let first = 0; first < KEYS; first += AT_ONCE)
  await app.publish(
    'keys',
    Array.from({ length: AT_ONCE }, (_, at) => ({ type: 'key', partitionkey: `key-${first + at}` })),
  );
await app.catchUp('texts');
letter = 'b';
const { changed } = await app.backfill(texts);
const isNew = (await app.stateOf(texts, `key-${KEYS - 1}`)) === 'b'.repeat(CHARS);
console.log(JSON.stringify({ changed, isNew }));
await app.stop();
