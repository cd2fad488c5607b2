/**
 * The tree as a source of events: every change below /stock becomes an event, including changes between two runs.
 *
 * The watch remembers its last commit and continues after it, so no change is missed or repeated.
 * Run it: node dist/examples/13-znode-watch.js
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Runtime, start } from 'threadkeeper';

const dataDir = await mkdtemp(join(tmpdir(), 'threadkeeper-watch-'));
const config = {
  ensemble: { clientPort: 0, dataDir },
  znodes: { '/stock': '' },
  pipelines: [
    {
      name: 'stock',
      topic: 'stock-changes',
      generator: { use: 'znode-watch', options: { path: '/stock', data: 'json', order: 'all', from: 'listing' } },
    },
  ],
};

/** Prints the events that this group has not seen yet, up to one of this type for this znode. */
async function show(runtime: Runtime, until: string): Promise<void> {
  await using consumer = await runtime.consumer('stock-changes', { group: 'shop', ack: 'manual' });
  for (let isLast = false; !isLast;) {
    for (const { event, ack } of (await consumer.pull()) ?? []) {
      console.log(event.type, JSON.stringify(event.data));
      isLast ||= `${event.type} ${event.subject}` === until;
      await ack();
    }
  }
}

const morning = await start({ config });
await show(morning, 'znode.listed /stock');
const client = morning.client();
await client.create('/stock/apples', '12');
await client.setData('/stock/apples', '11');
await show(morning, 'znode.changed /stock/apples');
await morning.close();

// The ensemble runs, the watch does not.
const noon = await start({ config, pipelines: false });
await noon.client().setData('/stock/apples', '10');
await noon.client().create('/stock/pears', '3');
await noon.close();
console.log('two changes while nobody watched');

const evening = await start({ config });
await evening.client().delete('/stock/apples');
await show(evening, 'znode.deleted /stock/apples');
await evening.close();
await rm(dataDir, { recursive: true });
