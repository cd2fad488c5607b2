/** Plays faults/sql-tables/story.ts with two workers and a web process on Apache Kafka. */

import fs from 'node:fs';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { type App, defineApp } from 'threadkeeper';
import copy from '../faults/sql-tables/copy-handler.ts';
import { type Site, Story, tablesOf } from '../faults/sql-tables/story.ts';
import { type ApacheKafka, startApacheKafka } from '../support/apache-kafka.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { start } from '../support/start-runtime.ts';
import { suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('interop/sql tables', { timeoutMs: 600_000 });
const NAMES = ['web', 'a', 'b'] as const;
type Name = (typeof NAMES)[number];

for (const seed of seedsToPlay(1))
  t(`seed ${seed}: every table of every process equals the model`, async () => {
    const directory = makeTemporaryDirectory('kafka-tables');
    const kafka = await startApacheKafka({
      config: { 'log.cleaner.backoff.ms': 500, 'log.roll.ms': 2000, 'group.initial.rebalance.delay.ms': 0 },
    });
    const server = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1 } }, log() {} });
    const apps = new Map<Name, App>();
    const appOf = (name: Name): App => apps.getOrInsertComputed(name, define);
    const folderOf = (name: Name): string => join(directory.path, name);
    let tables = tablesOf('a');

    function define(name: Name): App {
      const config = {
        ensemble: { connect: `${server.connectString}/app`, name, storeDir: join(folderOf(name), 'stores') },
        propagator: { use: 'kafka', options: { brokers: kafka.address, partitions: 2 } },
        topics: { compacted: { cleanup: 'compact' } },
        tables,
      };
      return defineApp({
        handlers: [copy],
        pipelines: name !== 'web',
        config,
        cwd: folderOf(name),
        env: {},
        signals: false,
        log() {},
      });
    }

    async function restart(name: Name, meanwhile?: (file: string) => unknown): Promise<void> {
      // Only a process that has been asked has a file.
      await apps.get(name)?.query('select 1 from items');
      await apps.get(name)?.stop();
      apps.delete(name);
      await meanwhile?.(join(folderOf(name), 'stores', '@tables', '0', 'tables.sqlite'));
      await appOf(name).start();
    }

    const site: Site = {
      callers: () => [appOf('web'), ...NAMES.slice(1).flatMap((name) => apps.get(name) ?? [])],
      brokers: kafka.address,
      erasedFrom: directory.path,
      async define(changed) {
        tables = changed;
        for (const name of NAMES.slice(1)) await restart(name);
        // As in a hot reload, so that its live query continues.
        apps.delete('web');
        await appOf('web').start();
      },
      moves: {
        delete: () => restart('a', (file) => fs.rmSync(file)),
        damage: () => restart('b', (file) => fs.writeFileSync(file, 'x'.repeat(5000))),
        away: (story) => restart('b', () => story.write()),
        retention: () => removeFirstEvents(kafka),
        'kill the broker': () => kafka.restart(),
      },
    };
    try {
      for (const name of NAMES.toReversed()) await restart(name);
      await new Story(seed, site).play();
    } finally {
      await Promise.all(apps.values().map((app) => app.stop()));
      await server.close();
      await kafka.stop();
      directory.remove();
    }
  });

async function removeFirstEvents({ address }: ApacheKafka): Promise<void> {
  const admin = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING }).admin();
  const partitions = (await admin.fetchTopicOffsets('recent')).map(({ partition, high }) => ({
    partition,
    offset: String(Number(high) >> 1),
  }));
  await admin.deleteTopicRecords({ topic: 'recent', partitions });
  await admin.disconnect();
}

t.run();
