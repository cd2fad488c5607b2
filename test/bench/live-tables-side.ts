/** One measurement of live-tables-bench.ts, in its folder. It prints its figures. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { Stream } from 'threadkeeper/streams';
import { accessLogOf, countryOf, seededHits } from '../programs/analytics-hits.ts';
import { type Branch, dashboardOf, eventsOf, type Traffic } from '../programs/dashboard.ts';
import { Prng } from '../simulation/prng.ts';
import { bytesIn } from '../support/folder-bytes.ts';
import { entryFile } from '../support/releases.ts';
import { spreadOf } from './spread.ts';
import { microsOf, publish, workOff } from './streams/backlogs.ts';

export type Load =
  | { readonly kind: 'import' | 'live' | 'calls' | 'instant' | 'year'; readonly size: number }
  | ({ readonly kind: 'backlog' | 'shuffled'; readonly branches: readonly Branch[] } & Traffic);

export interface Figures {
  readonly figure: number;
  /** Of a backlog: the bytes in the state topic for each hit. What else the process writes depends on the time that it takes. */
  readonly bytes?: number;
}

type Hits = ReturnType<typeof eventsOf>;

const [root = '', json = ''] = process.argv.slice(2);
const importOf = (entry: string) => import(pathToFileURL(entryFile(root, entry)).href);
const { defineApp }: typeof import('threadkeeper') = await importOf('.');
const { definePipeline }: typeof import('threadkeeper/streams') = await importOf('./streams');
const importExample = (file: string) => import(pathToFileURL(join(root, 'examples/analytics', file)).href);

const HOUR_MS = 3_600_000;
const CONCURRENCY = 16;
const CALL_MS = 10;
const INSTANT_ROUNDS = 3;

/** The country service responds from memory, because its cost is not ours. */
async function startExample() {
  process.env.COUNTRY_URL = 'http://127.0.0.1';
  const respond = async (url: string) => ({ ok: true, text: async () => countryOf(url) ?? 'US' });
  Object.assign(globalThis, { fetch: respond });
  const { app } = await importExample('app.mjs');
  await app.start();
  return app;
}

/** Processor time for each hit, from the file to the tables. */
async function importLog(count: number): Promise<number> {
  writeFileSync('access.log', accessLogOf(seededHits(count)));
  const [{ readAccessLog }, { importHits }] = await Promise.all(['access-log.mjs', 'hits.mjs'].map(importExample));
  const app = await startExample();
  const micros = await microsOf(async () => importHits(app, (await readAccessLog('shop', 'access.log')).events));
  await app.stop();
  return micros / count;
}

/** The percentage of a core, while the parent sends hits. */
async function serve(seconds: number): Promise<number> {
  await startExample();
  const server = createServer((await importExample('web.mjs')).respond).listen(0, '127.0.0.1');
  await once(server, 'listening');
  process.send?.((server.address() as AddressInfo).port);
  await once(process, 'message');
  const micros = await microsOf(() => pause(1000 * seconds));
  return micros / seconds / 10_000;
}

/** The percentage of the calls per second that the slots allow. */
async function call(count: number): Promise<number> {
  const calls = definePipeline('calls', (from) =>
    from('numbers')
      .mapAsync(() => pause(CALL_MS, 1), { concurrency: CONCURRENCY })
      .scan((sum, one) => sum + one, 0)
      .keep(),
  );
  const app = defineApp({ handlers: [calls], config: {} });
  await app.pause('calls');
  for (let at = 0; at < count; at += 100)
    await app.publish('numbers', Array(100).fill({ type: 'n', partitionkey: 'a', data: 1 }));
  const startMs = performance.now();
  await app.resume('calls');
  await app.catchUp('calls');
  const tookMs = performance.now() - startMs;
  const made = (await app.stateOf(calls, 'a')) ?? 0;
  await app.stop();
  return (100 * made * CALL_MS) / CONCURRENCY / tookMs;
}

/** What a call that returns at once adds to each stored event. Two definitions take turns, and the first round warms them up. */
async function callInstantly(count: number): Promise<number> {
  const sum = (prices: Stream<unknown>) =>
    prices.scan((total, bid) => total + (bid as { price: number }).price, 0).keep();
  const plain = definePipeline('plain', (from) => sum(from('bids')));
  const calling = definePipeline('calling', (from) => sum(from('bids').mapAsync(async (bid) => bid)));
  const app = defineApp({ handlers: [plain, calling], config: { topics: { bids: { partitions: 4 } } } });
  for (const { name } of [plain, calling]) await app.pause(name);
  const added: number[] = [];
  for (let round = 0; round <= INSTANT_ROUNDS; round += 1) {
    await publish(app, 'bids', count, (at) => ({ type: 'bid', partitionkey: String(at % 1000), data: { price: at } }));
    added.push((await workOff(app, ['calling'])) - (await workOff(app, ['plain'])));
  }
  const [expected, found] = [await app.stateOf(plain, '1'), await app.stateOf(calling, '1')];
  await app.stop();
  if (!expected || found !== expected) throw new Error(`the total is ${found} with mapAsync, and ${expected} without`);
  return (spreadOf(added.slice(1))?.median ?? Number.NaN) / count;
}

/** Processor time for each stored hit. It includes the stop, which saves the copies on disk. */
async function catchUp(events: Hits, branches: readonly Branch[]): Promise<Figures> {
  const app = defineApp({ handlers: [dashboardOf(definePipeline, branches)], config: {} });
  const { length } = events;
  await app.pause('site');
  while (events.length > 0) await app.publish('hits', events.splice(0, 2000));
  const micros = await microsOf(async () => {
    await app.resume('site');
    await app.catchUp('site');
    await app.stop();
  });
  return { figure: micros / length, bytes: bytesIn('data/events/site.state') / length };
}

/** The peak of the used heap in MiB, while 1,000 keys get a history of so many hours, and then a late value for the first. */
async function keepHours(hours: number): Promise<number> {
  const history = definePipeline('history', (from) =>
    from('hits')
      .window({ tumbling: { sizeMs: HOUR_MS } })
      .aggregate({ hits: { by: 'count' } })
      .keep({ historyMs: 400 * 24 * HOUR_MS }),
  );
  const app = defineApp({ handlers: [history], config: {} });
  const hitsOf = (hour: number) => {
    const time = new Date(Date.UTC(2023, 0, 1, hour)).toISOString();
    return Array.from({ length: 1000 }, (_, key) => ({ type: 'hit', partitionkey: `site-${key}`, time }));
  };
  let peakBytes = 0;
  for (let hour = 0; hour <= hours; hour += 1) {
    await app.publish('hits', hitsOf(hour));
    if (hour % 24 === 0) await app.catchUp('history');
    peakBytes = Math.max(peakBytes, process.memoryUsage().heapUsed);
  }
  await app.publish('hits', hitsOf(0));
  await app.catchUp('history');
  const counts = (await app.historyOf(history, 'site-999')).map(({ hits }) => hits);
  await app.stop();
  if (counts.length !== hours || counts[0] !== 2)
    throw new Error(`the history has ${counts.length} hours, the first with ${counts[0]} hits`);
  return peakBytes / 2 ** 20;
}

async function figuresOf(load: Load): Promise<Figures> {
  if ('size' in load) {
    const loads = { import: importLog, live: serve, calls: call, instant: callInstantly, year: keepHours };
    return { figure: await loads[load.kind](load.size) };
  }
  const events = load.kind === 'shuffled' ? shuffled(eventsOf(load)) : eventsOf(load);
  return await catchUp(events, load.branches);
}

function shuffled(events: Hits): Hits {
  const random = new Prng(2);
  const placed = events.map((event) => ({ event, place: random.below(2 ** 30) }));
  return placed.sort((a, b) => a.place - b.place).map(({ event }) => event);
}

process.stdout.write(`${JSON.stringify(await figuresOf(JSON.parse(json)))}\n`, () => process.exit());
