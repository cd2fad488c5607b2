/** One measurement of backfill-bench.ts, in its folder. It prints its figures. */

import { strictEqual } from 'node:assert';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { definePipeline, type PipelineDefinition, type Stream } from 'threadkeeper/streams';
import { publish } from './streams/backlogs.ts';

export type Side = 'cost' | 'live' | 'added' | 'memory';
type Delay = 'alone' | 'beside' | 'samples' | 'longest' | 'after';
export type Figures = Partial<
  Record<'backfill' | 'reprocess' | 'ratio' | Delay | 'added' | 'addedSeconds' | 'seconds' | 'heap', number>
>;

const LIVE_EVERY_MS = 10;
/** The copies on disk are saved up to five seconds after a change, and a save of all keys takes some more. */
const SAVES_MS = 10_000;
const PROGRESS_EVERY_MS = 10_000;
const SHUFFLED_FROM_MS = Date.UTC(2024, 0, 1);
const MIB = 2 ** 20;
const side = process.argv[2] as Side;
const keys = Number(process.argv[3]);
const eventsPerKey = side === 'memory' || side === 'added' ? 1 : 5;
/** Raising it stands for a deploy that changes every value. */
let factor = 1;

const keepTotals = (numbers: Stream<unknown>) =>
  numbers.scan((total, _, { key }) => total + (key === 'live' ? 1 : factor), 0).keep();
const totals = definePipeline('totals', (from) => keepTotals(from('numbers')));
const appOf = (definition: PipelineDefinition) =>
  defineApp({ handlers: [definition], env: {}, log: (level, text) => console.error(level, text) });
let app = appOf(totals);

async function checkLastKey(): Promise<void> {
  strictEqual(await app.stateOf(totals, `key-${keys - 1}`), eventsPerKey * factor);
}

async function backfill(): Promise<void> {
  factor += 1;
  strictEqual((await app.backfill(totals)).changed, keys);
  await checkLastKey();
}

async function reprocess(): Promise<void> {
  factor += 1;
  await app.reprocess('totals', { countLate: true });
  await app.catchUp('totals');
  await checkLastKey();
}

/** With the saves that it causes, which would otherwise count for the next work. */
async function processorMsOf(work: () => Promise<void>): Promise<number> {
  const before = process.cpuUsage();
  await work();
  await pause(SAVES_MS);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/** The first round only compiles the code. */
async function cost(): Promise<Figures> {
  await backfill();
  await reprocess();
  await pause(SAVES_MS);
  const [ofBackfill, ofReprocess] = [await processorMsOf(backfill), await processorMsOf(reprocess)];
  return { backfill: ofBackfill, reprocess: ofReprocess, ratio: (100 * ofBackfill) / ofReprocess };
}

interface Trip {
  readonly sentMs: number;
  readonly waitMs: number;
}

/** Sends at a steady rate, whether or not the earlier events have arrived. The key's total says which have. */
async function tripsDuring(work: () => Promise<unknown>): Promise<readonly Trip[]> {
  const first = (await app.stateOf(totals, 'live')) ?? 0;
  const [sent, trips]: [number[], Trip[]] = [[], []];
  const subscription = app.states$(totals, { prefix: 'live' }).subscribe(({ state = 0 }) => {
    for (const sentMs of sent.slice(trips.length, state - first))
      trips.push({ sentMs, waitMs: performance.now() - sentMs });
  });
  const timer = setInterval(() => {
    sent.push(performance.now());
    void app.publish('numbers', { type: 'n', partitionkey: 'live', data: 1 });
  }, LIVE_EVERY_MS);
  await work().finally(() => clearInterval(timer));
  while (trips.length < sent.length) await pause(LIVE_EVERY_MS);
  subscription.unsubscribe();
  return trips;
}

function percentileOf(trips: readonly Trip[], share: number): number {
  const waits = trips.map(({ waitMs }) => waitMs).sort((a, b) => a - b);
  return waits[Math.ceil(share * waits.length) - 1] ?? Number.NaN;
}

/** The event that waits longest is the first one that has met the switch. */
async function live(): Promise<Figures> {
  await tripsDuring(backfill);
  const after = await tripsDuring(() => pause(SAVES_MS));
  const alone = await tripsDuring(() => pause(3000));
  const trips = await tripsDuring(backfill);
  const longest = percentileOf(trips, 1);
  const before = trips.slice(
    0,
    trips.findIndex(({ waitMs }) => waitMs === longest),
  );
  const p99 = (some: readonly Trip[]): number => percentileOf(some, 0.99);
  return { alone: p99(alone), beside: p99(before), samples: before.length, longest, after: p99(after) };
}

/** A deploy adds a table, and live events go to the older one. The first trip ends the wait for the start, which is not the backfill's. */
async function added(): Promise<Figures> {
  const withCounts = definePipeline('totals', (from) => {
    const numbers = from('numbers');
    keepTotals(numbers);
    numbers.scan((count) => count + 1, 0, { name: 'count' }).keep({ name: 'counts' });
  });
  await app.stop();
  app = appOf(withCounts);
  await app.start();
  await tripsDuring(() => pause(2 * LIVE_EVERY_MS));
  const startMs = performance.now();
  const trips = await tripsDuring(() => Promise.all([app.catchUp('totals'), pause(100)]));
  const addedSeconds = (performance.now() - startMs) / 1000;
  strictEqual(await app.stateOf('totals/counts', `key-${keys - 1}`), 1);
  return { added: percentileOf(trips, 1), addedSeconds };
}

async function memory(): Promise<Figures> {
  let heapBytes = process.memoryUsage().heapUsed;
  const timer = setInterval(() => (heapBytes = Math.max(heapBytes, process.memoryUsage().heapUsed)), 100);
  const startMs = performance.now();
  await backfill().finally(() => clearInterval(timer));
  return { seconds: (performance.now() - startMs) / 1000, heap: heapBytes / MIB };
}

/** Five million keys take many minutes. */
async function showProgress(): Promise<void> {
  const { notices = [] } = await app.status();
  const { heapUsed, rss } = process.memoryUsage();
  const { user, system } = process.cpuUsage();
  const [heap, resident, processor] = [heapUsed / MIB, rss / MIB, (user + system) / 1e6].map(Math.round);
  const phase = notices.find(({ code }) => code === 'backfilling')?.detail ?? 'it stores the first values';
  console.error(
    `${Math.round(process.uptime())} s, processor ${processor} s, heap ${heap} MiB, resident ${resident} MiB: ${phase}`,
  );
}

await app.start();
const progress = side === 'memory' ? setInterval(showProgress, PROGRESS_EVERY_MS) : undefined;
await publish(app, 'numbers', eventsPerKey * keys, (at) => ({
  type: 'n',
  partitionkey: `key-${at % keys}`,
  data: 1,
  // The floor holds for shuffled input, which the backfill has to sort on disk.
  ...(side === 'memory' && { time: new Date(SHUFFLED_FROM_MS + ((at * 7_368_787) % keys) * 1000).toISOString() }),
}));
await app.catchUp('totals');
console.log(JSON.stringify(await { cost, live, added, memory }[side]()));
clearInterval(progress);
await app.stop();
