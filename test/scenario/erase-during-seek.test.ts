/** A seek takes a pipeline's partitions away for a moment. An erase at that time must not miss their keys. */

import { setTimeout as sleep } from 'node:timers/promises';
import { defineHandler } from 'threadkeeper/plugin';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/erase during a seek');

const counter = defineHandler({
  name: 'count',
  state: true,
  create: () => ({ handle: (_, { state }) => ({ state: Number(state ?? 0) + 1, reply: true }) }),
});

t("the key's state is gone once both have ended", async () => {
  const runtime = await start({
    config: {
      ensemble: { inMemory: true, clientPort: 0, replicas: 1 },
      propagator: { use: 'log', options: { partitions: 1 } },
      pipelines: [{ name: 'count', topic: 'in', handler: counter }],
    },
    log: () => {},
  });
  try {
    const event = { type: 'a', partitionkey: 'ada' };
    await runtime.request('in', event);
    const log = await runtime.eventLog();
    const partition = (await log.openTopic('in')).partition(0);
    const latestStart = partition.latestStart.bind(partition);
    let erasing: Promise<unknown> | undefined;
    // The seek stands still while it has the partition, and gives the erase time to end without it.
    partition.latestStart = async () => {
      partition.latestStart = latestStart;
      erasing = runtime.erase('ada');
      await Promise.race([erasing, sleep(1000)]);
      return await latestStart();
    };
    await log.seek('in', 'count', { offset: 1 });
    assert.ok(await erasing);
    await runtime.request('in', event);
    assert.equal(await runtime.stateOf('count', 'ada'), 1);
  } finally {
    await runtime.close();
  }
});

t.run();
