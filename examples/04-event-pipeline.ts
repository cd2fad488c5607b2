/**
 * A pipeline of built-in plugins: a generator emits ticks, a topic carries them, and a handler sums them in a znode.
 *
 * Run it: node dist/examples/04-event-pipeline.js
 */

import { filter, firstValueFrom, map } from 'rxjs';
import { start } from 'threadkeeper';

const runtime = await start({
  config: {
    ensemble: { clientPort: 0, inMemory: true },
    pipelines: [
      {
        name: 'ticks',
        topic: 'ticks',
        generator: { use: 'interval', options: { everyMs: 100 } },
        handler: { use: 'znode-aggregate', options: { root: '/examples/ticks', value: 'data.tick' } },
      },
    ],
  },
});

// One end: the events, as they are published.
runtime.events('ticks').subscribe(({ type, time, data }) => console.log(time, type, data));

// The other end: the result of a handler on a pool thread, in a znode that every ZooKeeper client can read.
const total = await firstValueFrom(
  runtime.watch('/examples/ticks/total').pipe(
    map(({ data }) => JSON.parse(data?.toString() || '{}')),
    filter(({ count }) => count >= 10),
  ),
);
console.log('/examples/ticks/total', total);

await runtime.close();
