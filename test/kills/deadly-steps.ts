/** Definitions on shared threads, whose steps end their thread when a value says so. deadly-steps-program.ts runs them. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { definePipeline } from 'threadkeeper/streams';

const ON_THREADS = { threads: 2, file: import.meta.url };

function obey(order: unknown): void {
  const heap: unknown[] = [];
  if (order === 'exit') process.exit(3);
  while (order === 'fill') heap.push(new Array(10_000).fill(heap.length));
  while (order === 'loop');
}

const add = (count: number): number => count + 1;

export const events = definePipeline('events', (from) => from('events').tap(obey).scan(add, 0).keep(), ON_THREADS);

export const calls = definePipeline(
  'calls',
  (from) =>
    from('calls')
      .mapAsync(async (order) => obey(await nextTurn(order)) ?? 1)
      .scan(add, 0)
      .keep(),
  ON_THREADS,
);

export const results = definePipeline(
  'results',
  (from) =>
    from('results')
      .window({ tumbling: { sizeMs: 1000 } })
      .aggregate({ count: { by: 'count' } })
      .tap((_, { key }) => obey(key))
      .map(({ count }) => count)
      .keep(),
  ON_THREADS,
);

/** It only shares their threads. */
export const neighbour = definePipeline('neighbour', (from) => from('events').scan(add, 0).keep(), ON_THREADS);
