/** The queries of the `streams` benchmark, with `definePipeline` and from an rc file. */

import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import type { App, EventInit } from 'threadkeeper';
import type { definePipeline, Stream } from 'threadkeeper/streams';
import { SETTLE_MS, writtenBytes } from '../process-cost.ts';
import { publish, type StartApp, timeAt, workOff } from './backlogs.ts';
import {
  add,
  auctionAt,
  type Bid,
  bidAt,
  checkTotals,
  costFigures,
  type Figures,
  factsOf,
  HOP_MS,
  isAccepted,
  PARTITIONS,
  QUERIES,
  type Query,
  type Task,
  type Totals,
  WINDOW_MS,
} from './contracts.ts';
import { waitForTurn } from './turns.ts';

type Define = typeof definePipeline;
type From = Parameters<Parameters<Define>[1]>[0];
type WindowQuery = 'tumbling' | 'hopping' | 'rekeyed';

/** The pipeline `count`, which reads `bids`, and writes `counts` or keeps its results. */
interface Counting {
  readonly title: string;
  readonly query: Query;
  readonly pipeline: object;
  /** Besides those of its query. */
  readonly topics?: object;
  /** Default: the auction. */
  readonly keyOf?: (bid: Bid) => string;
}

const TUMBLING = { tumbling: { sizeMs: WINDOW_MS } };
const HOPPING = { hopping: { sizeMs: WINDOW_MS, everyMs: HOP_MS } };
const AGGREGATES = { count: { by: 'count' }, price: { by: 'sum', of: (bid: Bid) => bid.price } } as const;
const NO_BIDS: Totals = { count: 0, price: 0 };

const bidsOf = (from: From, topic = 'bids') => from(topic) as Stream<Bid>;
const byBidder = (from: From) => bidsOf(from).keyBy((bid) => bid.bidder);
const one = (price: number): Totals => ({ count: 1, price });

const STEPS: Record<Query, (from: From) => unknown> = {
  scan: (from) =>
    bidsOf(from)
      .scan((total, bid) => ({ count: total.count + 1, price: total.price + bid.price }), NO_BIDS)
      .keep(),
  tumbling: (from) => bidsOf(from).window(TUMBLING).aggregate(AGGREGATES).to('counts'),
  hopping: (from) => bidsOf(from).window(HOPPING).aggregate(AGGREGATES).to('counts'),
  rekeyed: (from) => byBidder(from).window(TUMBLING).aggregate(AGGREGATES).to('counts'),
  lookup: (from) =>
    bidsOf(from)
      .lookup(from('auctions') as Stream<{ fee: number }>)
      .map(({ left, right }) => one(left.price + (right?.fee ?? 0)))
      .to('counts'),
  early: (from) => byBidder(from).window(TUMBLING, { early: true }).aggregate(AGGREGATES).keep(),
  filter: (from) =>
    bidsOf(from)
      .filter(isAccepted)
      .map((bid) => one(bid.price))
      .to('counts'),
  // Each bid waits for its time.
  process: (from) =>
    (from('bids', { outOfOrderMs: 1000 }) as Stream<Bid>)
      .process<number, Totals>({
        handle: (bid, { state = 0 }) => ({ state: state + 1, emit: [one((state + 1) * bid.price)] }),
      })
      .to('counts'),
  join: (from) =>
    bidsOf(from)
      .join(bidsOf(from, 'payments'), { withinMs: WINDOW_MS })
      .map(({ left, right }) => one(left.price + right.price))
      .to('counts'),
};

export function fromSteps(query: Query, define: Define): Counting {
  return { title: QUERIES[query].title, query, pipeline: define('count', (from) => void STEPS[query](from)) };
}

export function fromRcFile(query: WindowQuery): Counting {
  const title = `${QUERIES[query].title}, from an rc file`;
  const aggregates = { count: { by: 'count' }, price: { by: 'sum', of: 'data.price' } };
  const window = { use: 'window', options: { ...(query === 'hopping' ? HOPPING : TUMBLING), aggregates } };
  const pipeline = { name: 'count', topic: 'bids', operators: [window], to: 'counts' };
  if (query !== 'rekeyed') return { title, query, pipeline };
  const generator = { use: 'merge', options: { inputs: [{ topic: 'bids', key: 'data.bidder' }] } };
  return { title, query, pipeline: { ...pipeline, topic: 'rekeyed', generator }, topics: { rekeyed: {} } };
}

/** Each bid gets its bidder's running number before it counts, and each bidder's last window is kept. */
export function chain(define: Define): Counting {
  const pipeline = define('count', (from) =>
    byBidder(from)
      .process<number, Bid>({
        handle: (bid, { state = 0 }) => ({ state: state + 1, emit: [{ ...bid, number: state + 1 }] }),
      })
      .window(TUMBLING)
      .aggregate(AGGREGATES)
      .keep()
      .to('counts'),
  );
  return { title: 'a new key, process, window and keep', query: 'rekeyed', pipeline };
}

/** Five totals, which each bid changes in place. */
export function largeTotals(define: Define, kb = 20): Counting {
  const seed = { ...NO_BIDS, byPrice: new Array<number>(500 * kb).fill(0) };
  const addBid = (total: typeof seed, { price }: Bid): typeof seed => {
    total.byPrice[price] = (total.byPrice[price] ?? 0) + 1;
    add(total, one(price));
    return total;
  };
  const pipeline = define('count', (from) => bidsOf(from).scan(addBid, seed).keep());
  return {
    title: `scan, keep, with totals of ${kb} KB`,
    query: 'scan',
    pipeline,
    keyOf: (bid) => String(bid.bidder % 5),
  };
}

/** The first round only warms up, unless it is the only one. The last one counts the bytes. */
export async function measure(counting: Counting, startApp: StartApp, task: Task): Promise<Figures> {
  const { bids, rounds, countsBytes, tenfold } = task;
  const keys = tenfold === 'keys' ? 10 : 1;
  const title = counting.title + (tenfold === 'keys' || tenfold === 'events' ? `, ten times the ${tenfold}` : '');
  const emitted = { ...NO_BIDS };
  const app = await startCounting(counting, emitted, startApp);
  const samples: Round[] = [];
  let written: Figures = {};
  for (let round = 0; round <= rounds; round += 1) {
    if (round > 0) await waitForTurn();
    await publishRound(app, counting, { fromMs: round * bids, bids, keys });
    const before = countsBytes && round === rounds ? await bytesAfter(samples.at(-1)) : null;
    samples.push(await runRound(app));
    if (before === null) continue;
    // The other sides run while this one waits.
    await waitForTurn();
    written = { [`${title}: bytes written for each event`]: [((await bytesAfter(samples.at(-1))) - before) / bids] };
  }
  const peakMib = process.resourceUsage().maxRSS / 1024;
  const events = (rounds + 1) * bids;
  checkTotals(counting.query, events, await totalsOf(app, counting.query, emitted, events), keys);
  const counted = samples.slice(Math.min(1, rounds));
  const micros = counted.map((one) => one.micros / bids);
  const delays = { [`${title}: the host's p99, ms`]: counted.map(({ p99Ms }) => p99Ms) };
  return { ...costFigures(title, micros, peakMib), ...delays, ...written };
}

interface Round {
  readonly micros: number;
  /** Of the time between two turns of a timer that is due every millisecond. */
  readonly p99Ms: number;
  readonly endedMs: number;
}

async function runRound(app: App): Promise<Round> {
  const delays = monitorEventLoopDelay({ resolution: 1 });
  delays.enable();
  const micros = await workOff(app, ['count']);
  delays.disable();
  return { micros, p99Ms: delays.percentile(99) / 1e6, endedMs: performance.now() };
}

/** It waits until the local copies have the state of that round. */
async function bytesAfter(round: Round | undefined): Promise<number> {
  if (round !== undefined) await pause(Math.max(0, round.endedMs + SETTLE_MS - performance.now()));
  return writtenBytes([process.pid]);
}

interface Bids {
  readonly fromMs: number;
  readonly bids: number;
  /** See `bidAt`. */
  readonly keys: number;
}

async function publishRound(app: App, { query, keyOf }: Counting, round: Bids): Promise<void> {
  const { fromMs, bids, keys } = round;
  const eventAt = (ms: number, key?: string): EventInit => {
    const data = bidAt(ms, keys);
    return { type: 'bid', partitionkey: key ?? keyOf?.(data) ?? String(data.auction), time: timeAt(ms), data };
  };
  const { reads } = factsOf(query);
  if (reads === 'auctions') await publishAuctions(app, round);
  if (reads !== 'payments') return await publish(app, 'bids', bids, (at) => eventAt(fromMs + at));
  // Every second event is the payment for the one before, and the two have a key of their own.
  for (const [side, topic] of ['bids', reads].entries())
    await publish(app, topic, bids / 2, (at) => eventAt(fromMs + 2 * at + side, String(fromMs / 2 + at)));
}

/** Each row comes just before the first bid that may need it. */
async function publishAuctions(app: App, { fromMs, bids, keys }: Bids): Promise<void> {
  const [everyMs, ahead] = [100 / keys, 100 * keys - 1];
  const first = fromMs === 0 ? 0 : fromMs / everyMs + ahead;
  await publish(app, 'auctions', (fromMs + bids) / everyMs + ahead - first, (at) => ({
    type: 'auction',
    partitionkey: String(first + at),
    time: timeAt((first + at - ahead) * everyMs - 1),
    data: auctionAt(first + at),
  }));
}

async function totalsOf(app: App, query: Query, emitted: Totals, endMs: number): Promise<Totals> {
  if (factsOf(query).keeps) {
    const kept = { ...NO_BIDS };
    for await (const { state } of app.states('count')) add(kept, state as Totals);
    return kept;
  }
  if (query === 'process') {
    await app.resume('count');
    await app.advanceTime('count', timeAt(endMs));
  }
  await workOff(app, ['check']);
  return emitted;
}

async function startCounting({ query, pipeline, topics }: Counting, emitted: Totals, startApp: StartApp): Promise<App> {
  const handler = ({ data }: { data: Totals }): void => void add(emitted, data);
  const names = ['bids', 'counts', factsOf(query).reads ?? []].flat();
  const app = await startApp({
    topics: { ...Object.fromEntries(names.map((name) => [name, { partitions: PARTITIONS }])), ...topics },
    pipelines: [pipeline, { name: 'check', topic: 'counts', handler }],
  });
  for (const name of ['count', 'check']) await app.pause(name);
  return app;
}
