/** To get rid of erased records on Kafka, you may delete their topic. The erase must not cover the new one. */

import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/erase, and a recreated topic');

const directory = makeTemporaryDirectory('erase-recreated');

t.after(() => directory.remove());

t("the key's new events run, although they have the offsets of the erased ones", async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { dataDir: join(directory.path, 'cluster'), clientPort: 0, replicas: 1, kafkaPort };
  const server = await start({ config: { ensemble }, log: () => {} });
  const seen: string[] = [];
  const worker = await start({
    config: {
      ensemble: { connect: server.connectString },
      propagator: {
        use: 'kafka',
        options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1, prefetchBytes: 65_536, unsettledBytesMax: 65_536 },
      },
      pipelines: [{ name: 'chat', topic: 'chat', handler: ({ type }: { type: string }) => void seen.push(type) }],
    },
    cwd: directory.path,
    log: () => {},
  });
  const eventsOf = (type: string, count: number) =>
    Array.from({ length: count }, () => ({ type, partitionkey: 'ada', data: 'x'.repeat(100_000) }));
  try {
    await worker.pause('chat');
    // More than it fetches ahead.
    await worker.publish('chat', eventsOf('old', 100));
    await worker.erase('ada');
    const log = await server.eventLog();
    await log.deleteTopic('chat');
    await log.openTopic('chat', { partitions: 1 });
    await log.publish('chat', eventsOf('new', 3));
    await worker.resume('chat');
    await eventually(() => seen.length >= 3);
    assert.equal(seen, ['new', 'new', 'new']);
  } finally {
    await worker.close();
    await server.close();
  }
});

t.run();
