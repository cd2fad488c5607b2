/** A process that takes one count of the `stream-cost` benchmark, and prints it. It needs the plain modules, to tell our calls from Node.js's. */

import { Session } from 'node:inspector/promises';
import { setTimeout as pause } from 'node:timers/promises';
import type { EventInit } from 'threadkeeper';
import { dashboardOf } from '../../programs/dashboard.ts';
import { Prng } from '../../simulation/prng.ts';
import { importEntry } from '../jobs/ours.ts';
import { publish, timeAt, workOff } from './backlogs.ts';
import { PARTITIONS } from './contracts.ts';
import { steadyHits } from './dashboards.ts';
import { allocatedBytesOf } from './live.ts';

export interface Count {
  readonly checkout: string;
  readonly directory: string;
  /** `lone` is the dashboard with live hits. */
  readonly stream: keyof typeof STREAMS | 'lone';
  readonly meter: keyof typeof METERS;
  /** In the round that warms up, and in the one that counts. */
  readonly events: number;
}

const UNPACKED = 'threadkeeper-unpacked';
const BIDS_PER_AUCTION = 15;
const LONE = { hits: 100, everyMs: 50 };

const count: Count = JSON.parse(process.argv[2] ?? '');
const { defineApp } = await importEntry<typeof import('threadkeeper')>(count.checkout, '.', UNPACKED);
const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(
  count.checkout,
  './streams',
  UNPACKED,
);

/** Half of them are for one hot auction, and the others for the last hundred. */
function bidsOf(length: number): readonly EventInit[] {
  const dice = new Prng(1);
  return Array.from({ length }, (_, number) => {
    const newest = Math.floor(number / BIDS_PER_AUCTION);
    const auction = dice.chance(0.5) ? newest - (newest % 100) : Math.max(0, newest - dice.below(100));
    const data = { number, auction, bidder: dice.below(1000), price: dice.below(1_000_000), note: '.'.repeat(60) };
    return { type: 'bid', partitionkey: String(auction), time: timeAt(number), data };
  });
}

const STREAMS = {
  dashboard: (hits: number) => ({
    topic: 'hits',
    stream: dashboardOf(definePipeline),
    events: steadyHits({ hits, sites: 1, everyMs: 20_000 }),
  }),
  count: (bids: number) => ({
    topic: 'bids',
    stream: definePipeline('count', (from) =>
      from('bids')
        .scan((sum, bid) => sum + Number((bid as { bidder: number }).bidder >= 0), 0)
        .keep(),
    ),
    events: bidsOf(bids),
  }),
};

const session = new Session();
session.connect();

async function callsOf(work: () => Promise<unknown>): Promise<number> {
  // Taking the counts resets them.
  await session.post('Profiler.takePreciseCoverage');
  await work();
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const functions = result.filter(({ url }) => url.startsWith('file:')).flatMap((file) => file.functions);
  return functions.reduce((calls, { ranges }) => calls + (ranges[0]?.count ?? 0), 0);
}

const METERS = { calls: callsOf, heap: async (work: () => Promise<unknown>) => (await allocatedBytesOf(work)) / 1000 };

// Before the warm-up, because V8 does not count in code that it has already optimized.
if (count.meter === 'calls') {
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true });
}
const { topic, stream, events } =
  count.stream === 'lone' ? STREAMS.dashboard(2 * LONE.hits) : STREAMS[count.stream](2 * count.events);
const config = { ensemble: { dataDir: count.directory }, topics: { [topic]: { partitions: PARTITIONS } } };
const app = defineApp({ handlers: [stream], config, cwd: count.directory });

async function ofBacklog(): Promise<number> {
  const store = (first: number) => publish(app, topic, count.events, (at) => events[first + at] ?? { type: 'none' });
  await app.pause(stream.name);
  await store(0);
  await workOff(app, [stream.name]);
  await store(count.events);
  return (await METERS[count.meter](() => workOff(app, [stream.name]))) / count.events;
}

async function ofLoneHits(): Promise<number> {
  const send = async (hits: readonly EventInit[]): Promise<void> => {
    for (const hit of hits)
      await Promise.all([app.publish(topic, { ...hit, time: new Date().toISOString() }), pause(LONE.everyMs)]);
    await app.catchUp(stream.name);
  };
  await send(events.slice(0, LONE.hits));
  return (await METERS[count.meter](() => send(events.slice(LONE.hits)))) / LONE.hits;
}

const figure = await (count.stream === 'lone' ? ofLoneHits() : ofBacklog());
if ((await app.deadLetters(stream.name)).length > 0) throw new Error(`${count.stream} has dead letters`);
await app.stop();
console.log(`\n${figure}`);
