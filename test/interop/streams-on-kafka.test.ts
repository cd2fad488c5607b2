/** Queries of examples/nexmark on Apache Kafka, in two processes: this one, and one that is killed. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { start } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { sharedApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { expectedLines, foundLines, pipelinesOf, SECONDS } from '../support/nexmark.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('interop/streams on kafka', { timeoutMs: 400_000 });
const ends: (() => unknown)[] = [];
t.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** A join of two topics, and a window by another key. */
const QUERIES = ['q8', 'q11'];
const PATIENCE = { withinMs: 120_000, everyMs: 100 };
const TOPICS = { person: 'persons', auction: 'new-auctions', bid: 'bids' };
const rules = Object.entries(TOPICS).map(([is, to]) => ({ where: { part: 'type', is }, to }));
const PIPELINES = [
  { name: 'source', topic: 'events', operators: [{ use: 'route', options: { rules } }] },
  { name: 'feeder', topic: 'new-auctions', operators: [{ use: 'map' }], to: 'auctions' },
  ...QUERIES.flatMap((query) => pipelinesOf(query).slice(1, -1)),
];

async function startBoth() {
  const { address } = await sharedApacheKafka();
  const site = await startTestEnsemble({ replicas: 1 });
  const directory = makeTemporaryDirectory('streams-on-kafka');
  ends.push(directory.remove, () => site.close());
  const options = { brokers: address, prefix: 'nexmark.', partitions: 4, sessionTimeoutMs: 6000 };
  const config = {
    ensemble: { connect: site.connectString },
    propagator: { use: 'kafka', options },
    topics: { persons: {}, bids: {} },
    pipelines: PIPELINES,
  };
  const file = join(directory.path, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify(config));
  // It starts first, so it runs merges.
  const other = await startThreadkeeper([file], { cwd: directory.path });
  ends.push(() => other.kill9());
  const own = await start({ config, log: () => {} });
  ends.push(() => own.close());
  await eventually(() => own.pipelines.statusOf('feeder').partitions?.own === 2, PATIENCE);
  return { own, other };
}

t('the queries are exact behind a paused feeder that two processes share, and after a kill of one', async () => {
  const { own, other } = await startBoth();
  const results = new Map(QUERIES.map((query): [string, EventInit[]] => [query, []]));
  for (const [query, events] of results) own.events(query).subscribe((event) => events.push(event));
  await own.pause('feeder');
  await own.publish('events', SECONDS.slice(0, 20).flat());
  await own.catchUp('source');
  await own.resume('feeder');
  for (const name of ['feeder', ...QUERIES]) await own.catchUp(name);
  await own.publish('events', SECONDS.slice(20).flat());
  await other.kill9();
  for (const [query, events] of results) {
    await eventually(() => foundLines(events).length >= expectedLines(query).length, PATIENCE);
    assert.equal(foundLines(events), expectedLines(query), query);
  }
});

t.run();
