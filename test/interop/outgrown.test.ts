/**
 * The configuration that `npm start` runs outgrows its machine by two changed settings: the ensemble is three servers of Apache ZooKeeper,
 * the topic is at Apache Kafka. The same znodes come of it.
 */

import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Configuration } from '../../runtime/app/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('interop/outgrown');

const ROOT = resolve(import.meta.dirname, '../../..');
const EARTHQUAKES = readFileSync(join(ROOT, 'examples/earthquakes/earthquakes.ndjson'), 'utf8').trimEnd().split('\n');

/** The file's first pipeline, but the week passes once, within a second. Keys would let events overtake each other, and change `last`. */
function configuration(ensemble: object, propagator: object): object {
  const content = JSON.parse(readFileSync(join(ROOT, 'cosmiconfig.json'), 'utf8'));
  const [pipeline] = content.pipelines;
  const { key: _, ...options } = pipeline.generator.options;
  pipeline.generator.options = { ...options, loop: false, speed: 1e6 };
  return { ...content, ensemble, propagator, topics: {}, tables: {}, pipelines: [pipeline] };
}

async function aggregates(config: object): Promise<readonly string[]> {
  const runtime = await start({ config: config as Configuration, cwd: ROOT, log: () => undefined });
  try {
    const client = runtime.client();
    await eventually(async () => {
      const { data } = await client.getData('/examples/earthquakes/total');
      return JSON.parse(data?.toString() ?? '{}').count === EARTHQUAKES.length;
    });
    return await linesBelow(runtime, '/examples/earthquakes');
  } finally {
    await runtime.close();
  }
}

async function linesBelow(runtime: Runtime, root: string): Promise<readonly string[]> {
  const client = runtime.client();
  const { children } = await client.getChildren(root);
  const lines = [`${root} ${(await client.getData(root)).data?.toString()}`];
  for (const name of children.toSorted()) lines.push(...(await linesBelow(runtime, `${root}/${name}`)));
  return lines;
}

t('the earthquakes leave the same znodes, here and on Apache ZooKeeper and Kafka', async () => {
  const expected = await aggregates(configuration({ clientPort: 0, inMemory: true }, { use: 'log' }));

  const [zookeeper, kafka] = await Promise.all([startApacheZooKeeper({ serverCount: 3 }), sharedApacheKafka()]);
  try {
    const propagator = { use: 'kafka', options: { brokers: kafka.address, partitions: 1 } };
    const there = configuration({ connect: zookeeper.connectString }, propagator);
    assert.equal(await aggregates(there), expected);
  } finally {
    await zookeeper.stop();
  }
  assert.ok(expected.length > 20);
});

t.run();
