/** Each query of examples/nexmark gives the answer of a plain computation, in whichever way its events arrive. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { start } from '../../runtime/app/index.ts';
import { startTestEnsemble, testTopology } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { expectedLines, foundLines, pipelinesOf, QUERIES, SECONDS } from '../support/nexmark.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('scenario/nexmark', { timeoutMs: 240_000 });
const ends: (() => unknown)[] = [];
t.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

const ownOf = (query: string) => pipelinesOf(query).slice(1, -1);
/** Real processes are costly, so they run one query of each kind: a window over windows, a join, and a new key. */
const KILLED = ['q5', 'q8', 'q11'];
const FEEDER = { name: 'feeder', topic: 'new-auctions', operators: [{ use: 'map' }], to: 'auctions' };
const TOPICS = { person: 'persons', auction: 'new-auctions', bid: 'bids' };
const rules = Object.entries(TOPICS).map(([is, to]) => ({ where: { part: 'type', is }, to }));
const ROUTER = { name: 'source', topic: 'events', operators: [{ use: 'route', options: { rules } }] };
const log = () => {};

function configOf(partitions: number) {
  return {
    propagator: { use: 'log', options: { partitions } },
    topics: { persons: {}, bids: {} },
    pipelines: [ROUTER, FEEDER, ...QUERIES.flatMap(ownOf)],
  };
}

type ResultsOf = (query: string) => Promise<readonly EventInit[]>;

async function inTopology(partitions: number, paused: readonly string[], secondsAtOnce: number): Promise<ResultsOf> {
  const topology = await testTopology(configOf(partitions));
  ends.push(() => topology.close());
  for (const name of paused) await topology.pause(name);
  for (let from = 0; from < SECONDS.length; from += secondsAtOnce)
    await topology.publish('events', SECONDS.slice(from, from + secondsAtOnce).flat());
  // The readers first, so that they have every chance to run ahead.
  for (const name of paused.toReversed()) await topology.resume(name);
  await topology.advance(1000);
  return async (query) => topology.events(query).map(({ event }) => event);
}

async function throughKills(partitions: number): Promise<ResultsOf> {
  const directory = makeTemporaryDirectory('nexmark');
  ends.push(() => directory.remove());
  const pipelines = [...pipelinesOf('q1').slice(0, 1), FEEDER, ...KILLED.flatMap(ownOf)];
  const config = {
    ...configOf(partitions),
    pipelines,
    ensemble: { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') },
  };
  const file = join(directory.path, 'threadkeeper.json');
  writeFileSync(file, JSON.stringify({ ...config, plugins: [testPlugin('dies-while-merging')] }));
  for (let kills = 0; kills < 2; kills += 1) {
    const child = new ThreadkeeperProcess(['start', file], { cwd: directory.path });
    ends.push(() => child.kill9());
    assert.is(await child.ended, null, child.stderr);
  }
  const runtime = await start({ config, log });
  ends.push(() => runtime.close());
  await eventually(() => runtime.pipelines.statusOf('source').generator === 'ended', {
    withinMs: 120_000,
    everyMs: 100,
  });
  for (const { name } of pipelines) await runtime.catchUp(name);
  return async (query) => {
    const events: EventInit[] = [];
    await readVisible(runtime, query, ({ event }) => events.push(event));
    return events;
  };
}

const WAYS: Readonly<Record<string, (partitions: number) => Promise<ResultsOf>>> = {
  live: (partitions) => inTopology(partitions, [], 4),
  'as a backlog': (partitions) =>
    inTopology(
      partitions,
      configOf(partitions).pipelines.map(({ name }) => name),
      SECONDS.length,
    ),
  'with paused feeders': (partitions) => inTopology(partitions, ['feeder', 'q5-counts'], 20),
  'through kills': throughKills,
};

for (const [way, run] of Object.entries(WAYS)) {
  for (const partitions of [1, 4]) {
    t(`the queries are exact ${way}, with partitions: ${partitions}`, async () => {
      const resultsOf = await run(partitions);
      for (const query of run === throughKills ? KILLED : QUERIES) {
        assert.ok(expectedLines(query).length >= 3, query);
        assert.equal(foundLines(await resultsOf(query)), expectedLines(query), query);
      }
    });
  }
}

t('on kafka, a merge waits for a feeder that two runtimes share, and continues in the one that is left', async () => {
  const site = await startTestEnsemble({ replicas: 1, kafka: true });
  ends.push(() => site.close());
  const config = {
    ...configOf(4),
    ensemble: { connect: site.connectString },
    propagator: { use: 'kafka', options: { brokers: site.kafka.brokers, partitions: 4 } },
    pipelines: [ROUTER, FEEDER, ...ownOf('q8')],
  };
  const first = await start({ config, log });
  ends.push(() => first.close());
  const second = await start({ config, log });
  ends.push(() => second.close());
  const patience = { withinMs: 120_000, everyMs: 100 };
  const feeders = () => [first, second].map(({ pipelines }) => pipelines.statusOf('feeder'));
  await eventually(() => feeders().every(({ partitions }) => partitions?.own === 2), patience);
  const events: EventInit[] = [];
  second.events('q8').subscribe((event) => events.push(event));
  await second.pause('feeder');
  await eventually(() => feeders().every(({ state }) => state === 'paused'), patience);
  await second.publish('events', SECONDS.slice(0, 25).flat());
  await second.catchUp('source');
  await second.resume('feeder');
  for (const name of ['feeder', 'q8']) await second.catchUp(name);
  await first.close();
  await second.publish('events', SECONDS.slice(25, 31).flat());
  await eventually(() => foundLines(events).length >= expectedLines('q8').length, patience);
  assert.equal(foundLines(events), expectedLines('q8'));
});

t.run();
