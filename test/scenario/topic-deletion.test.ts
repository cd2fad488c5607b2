/** A topic is deleted on real threads and disks: its pipeline keeps it, its owners' files go, and nothing of it comes back. */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from '../../runtime/app/index.ts';
import { numbered } from '../support/event-runtime.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/topic deletion');

const directory = makeTemporaryDirectory('topic-deletion');
const dataDir = join(directory.path, 'data');
let runtime: Runtime | null = null;

t.after(async () => {
  await runtime?.close();
  directory.remove();
});

async function begin(pipelines: boolean): Promise<Runtime> {
  await runtime?.close();
  runtime = await start({
    config: {
      ensemble: { clientPort: 0, dataDir },
      pipelines: [{ name: 'orders', topic: 'orders', propagator: { use: 'log', options: { partitions: 6 } } }],
    },
    pipelines,
    log: () => undefined,
  });
  return runtime;
}

t(
  'the topic of a stopped pipeline is deleted with the files of all of its owners, and is recreated empty',
  async () => {
    const first = await begin(true);
    await first.publish('orders', numbered(0, 120, 12));
    // Its partitions go to others, who take the files over.
    await first.killReplica(1);
    await first.publish('orders', numbered(120, 120, 12));
    await assert.rejects((await first.eventLog()).deleteTopic('orders'), /in use by a pipeline/);
    assert.is(readdirSync(join(dataDir, 'events', 'orders')).length, 6);

    const second = await begin(false);
    const log = await second.eventLog();
    const consumer = await second.consumer('orders', { group: 'check', ack: 'manual' });
    await consumer.settle((await consumer.pull()) ?? []);
    await consumer.close();
    await log.deleteTopic('orders');
    assert.equal(await second.topics(), []);
    assert.not.ok(existsSync(join(dataDir, 'events', 'orders')));
    const client = second.client();
    await client.sync('/');
    assert.is(await client.exists('/threadkeeper/topics/orders'), null);
    assert.is(await client.exists('/threadkeeper/groups/check/orders'), null);

    const third = await begin(true);
    await third.publish('orders', numbered(1000, 3, 3));
    const again = await third.consumer('orders', { group: 'check', ack: 'manual' });
    const seen: unknown[] = [];
    while (seen.length < 3) seen.push(...((await again.pull()) ?? []).map(({ event }) => event.data));
    assert.equal(seen.toSorted(), [1000, 1001, 1002]);
    assert.is(again.lag, 3);
    await again.close();
  },
);

t.run();
