/** A seek takes a pipeline's partitions away for a moment, and may read old events again. Neither may undo an erase. */

import { setTimeout as sleep } from 'node:timers/promises';
import { defineHandler } from 'threadkeeper/plugin';
import { askAdmin } from '../support/ask-admin.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/erase during a seek');

const counter = defineHandler({
  name: 'count',
  state: true,
  create: () => ({ handle: (_, { state }) => ({ state: Number(state ?? 0) + 1, reply: true }) }),
});
const event = { type: 'a', partitionkey: 'ada' };

for (const first of ['seek', 'erase'] as const)
  t(`the key's state is gone once both have ended, if the ${first} begins first`, async () => {
    const runtime = await start({
      config: {
        ensemble: { inMemory: true, clientPort: 0, replicas: 1 },
        propagator: { use: 'log', options: { partitions: 1 } },
        pipelines: [{ name: 'count', topic: 'in', handler: counter }],
      },
      log: () => {},
    });
    const erase = () => runtime.erase('ada');
    const seek = () =>
      askAdmin(runtime.clientPorts[0] ?? 0, 'events.seek', {
        topic: 'in',
        group: 'count',
        to: 'start',
        keepState: true,
      });
    let second: Promise<unknown> | undefined;
    // The first stands still halfway, and gives the second time to end.
    const beginSecond = async (): Promise<void> => {
      second ??= first === 'seek' ? erase() : seek();
      await Promise.race([second, sleep(1000)]);
    };
    try {
      // A seek repeats no request that the pipeline remembers, so the key's event is published.
      await runtime.publish('in', event);
      await eventually(async () => (await runtime.stateOf('count', 'ada')) === 1);
      const partition = (await (await runtime.eventLog()).openTopic('in')).partition(0);
      const [latestStart, eraseRecords] = [partition.latestStart.bind(partition), partition.erase.bind(partition)];
      if (first === 'seek') partition.latestStart = () => beginSecond().then(latestStart);
      else
        partition.erase = async (request) => {
          await beginSecond();
          // Then the pipeline has read all that a seek has given it.
          await runtime.request('in', { ...event, partitionkey: 'bob' });
          return await eraseRecords(request);
        };
      await (first === 'seek' ? seek() : erase());
      assert.ok(await second);
      await runtime.request('in', event);
      assert.equal(await runtime.stateOf('count', 'ada'), 1);
    } finally {
      await runtime.close();
    }
  });

t.run();
