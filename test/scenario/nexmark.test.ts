/** Each query of examples/nexmark, as an rc file and as a definition, gives the answer of a plain computation, in whichever way its events arrive. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { start } from '../../runtime/app/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import {
  definitionFileOf,
  expectedLines,
  expectedLinesOfDefinition,
  foundLines,
  pipelinesOf,
  QUERIES,
  SECONDS,
  SOURCE_FILE,
} from '../support/nexmark.ts';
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

/** How the queries are written. */
interface Form {
  /** The queries' entries in `pipelines`. */
  readonly entries: readonly unknown[];
  /** The names of a query's pipelines, in the order of the flow. */
  namesOf(query: string): readonly string[];
  expectedOf(query: string): readonly string[];
}

const ownOf = (query: string) => pipelinesOf(query).slice(1, -1);
const RC_FILES: Form = {
  entries: QUERIES.flatMap(ownOf),
  namesOf: (query) => ownOf(query).map(({ name }) => name),
  expectedOf: expectedLines,
};
const DEFINITIONS: Form = {
  entries: QUERIES.map(definitionFileOf),
  namesOf: (query) => [query],
  expectedOf: expectedLinesOfDefinition,
};

interface Setup extends Form {
  readonly partitions: number;
}

const namesIn = ({ namesOf }: Form) => ['source', 'feeder', ...QUERIES.flatMap(namesOf)];
const FEEDER = { name: 'feeder', topic: 'new-auctions', operators: [{ use: 'map' }], to: 'auctions' };
const TOPICS = { person: 'persons', auction: 'new-auctions', bid: 'bids' };
const rules = Object.entries(TOPICS).map(([is, to]) => ({ where: { part: 'type', is }, to }));
const ROUTER = { name: 'source', topic: 'events', operators: [{ use: 'route', options: { rules } }] };
const log = () => {};

function configOf({ partitions, entries }: Setup) {
  return {
    propagator: { use: 'log', options: { partitions } },
    topics: { persons: {}, bids: {} },
    pipelines: [ROUTER, FEEDER, ...entries],
  };
}

type ResultsOf = (query: string) => Promise<readonly EventInit[]>;

async function inTopology(setup: Setup, paused: readonly string[], secondsAtOnce: number): Promise<ResultsOf> {
  const topology = await testTopology(configOf(setup));
  ends.push(() => topology.close());
  for (const name of paused) await topology.pause(name);
  for (let from = 0; from < SECONDS.length; from += secondsAtOnce)
    await topology.publish('events', SECONDS.slice(from, from + secondsAtOnce).flat());
  // The readers first, so that they have every chance to run ahead.
  for (const name of paused.toReversed()) await topology.resume(name);
  await topology.advance(1000);
  return async (query) => topology.events(query).map(({ event }) => event);
}

async function throughKills(setup: Setup): Promise<ResultsOf> {
  const directory = makeTemporaryDirectory('nexmark');
  ends.push(() => directory.remove());
  const [source] = pipelinesOf('q1');
  const queries = [FEEDER, ...setup.entries];
  const pipelines = [...pipelinesOf('q1').slice(0, 1), ...queries];
  const config = {
    ...configOf(setup),
    pipelines,
    ensemble: { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') },
  };
  const file = join(directory.path, 'threadkeeper.json');
  // Each life gets only a part of the events, so that no query is finished before a kill.
  for (const seconds of [14, 28]) {
    const part = { ...source, generator: { use: SOURCE_FILE, options: { seconds } } };
    const plugins = [testPlugin('dies-while-merging')];
    writeFileSync(file, JSON.stringify({ ...config, pipelines: [part, ...queries], plugins }));
    const child = new ThreadkeeperProcess(['start', file], { cwd: directory.path });
    ends.push(() => child.kill9());
    assert.is(await child.ended, null, child.stderr);
  }
  writeFileSync(file, JSON.stringify(config));
  const runtime = await start({ file, log });
  ends.push(() => runtime.close());
  await eventually(() => runtime.pipelines.statusOf('source').generator === 'ended', {
    withinMs: 120_000,
    everyMs: 100,
  });
  for (const name of namesIn(setup)) await runtime.catchUp(name);
  return async (query) => {
    const events: EventInit[] = [];
    await readVisible(runtime, query, ({ event }) => events.push(event));
    return events;
  };
}

/** In the middle of the stream, so that windows are open and events wait for their partners. */
async function afterReprocess(setup: Setup): Promise<ResultsOf> {
  const topology = await testTopology(configOf(setup));
  ends.push(() => topology.close());
  await topology.publish('events', SECONDS.slice(0, 23).flat());
  topology.forget();
  for (const query of QUERIES) {
    // A later pipeline is emptied first, and then gets the new results of the one before it.
    for (const [at, name] of [...setup.namesOf(query).entries()].reverse())
      await topology.reprocess(name, at === 0 ? { downstream: false } : { from: 'end' });
  }
  await topology.publish('events', SECONDS.slice(23).flat());
  await topology.advance(1000);
  return async (query) => topology.events(query).map(({ event }) => event);
}

type Way = (setup: Setup) => Promise<ResultsOf>;

const WAYS: Readonly<Record<string, Way>> = {
  live: (setup) => inTopology(setup, [], 4),
  'as a backlog': (setup) => inTopology(setup, namesIn(setup), SECONDS.length),
  'through kills': throughKills,
  'after reprocess': afterReprocess,
};

function play(title: string, setup: Setup, ways: typeof WAYS): void {
  for (const [way, run] of Object.entries(ways)) {
    t(`the ${title} are exact ${way}, with partitions: ${setup.partitions}`, async () => {
      const resultsOf = await run(setup);
      for (const query of QUERIES) {
        assert.ok(setup.expectedOf(query).length >= 3, query);
        assert.equal(foundLines(await resultsOf(query)), setup.expectedOf(query), query);
      }
    });
  }
}

const pausedFeeders: Way = (setup) => inTopology(setup, ['feeder', 'q5-counts'], 20);
for (const partitions of [1, 4])
  play('rc files', { ...RC_FILES, partitions }, { ...WAYS, 'with paused feeders': pausedFeeders });
// Seven of the nine merge their inputs into one partition, so a second run with one would add little.
play('definitions', { ...DEFINITIONS, partitions: 4 }, WAYS);

t.run();
