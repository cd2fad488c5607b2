/** The windows of the `streams` benchmark, from an rc file and with `definePipeline`. */

import type { App, EventInit } from 'threadkeeper';
import type { definePipeline, Stream } from 'threadkeeper/streams';
import { publish, type StartApp, timeAt, workOff } from './backlogs.ts';
import {
  bidAt,
  checkTotals,
  costFigures,
  type Figures,
  PARTITIONS,
  QUERIES,
  type Query,
  type Task,
  type Totals,
  WINDOW_MS,
} from './contracts.ts';
import { waitForTurn } from './turns.ts';

type Bid = ReturnType<typeof bidAt>;
type Define = typeof definePipeline;

/** The pipeline `count`, which reads `bids` and writes `counts`. */
interface Counting {
  readonly title: string;
  readonly query: Query;
  readonly pipeline: object;
  /** Besides those two. */
  readonly topics?: object;
}

function kindOf(query: Query) {
  const { everyMs } = QUERIES[query];
  return everyMs === WINDOW_MS ? { tumbling: { sizeMs: WINDOW_MS } } : { hopping: { sizeMs: WINDOW_MS, everyMs } };
}

export function fromRcFile(query: Query): Counting {
  const { title, by } = QUERIES[query];
  const aggregates = { count: { by: 'count' }, price: { by: 'sum', of: 'data.price' } };
  const window = { use: 'window', options: { ...kindOf(query), aggregates } };
  const pipeline = { name: 'count', topic: 'bids', operators: [window], to: 'counts' };
  if (by === 'auction') return { title, query, pipeline };
  const generator = { use: 'merge', options: { inputs: [{ topic: 'bids', key: `data.${by}` }] } };
  return { title, query, pipeline: { ...pipeline, topic: 'rekeyed', generator }, topics: { rekeyed: {} } };
}

const AGGREGATES = { count: { by: 'count' }, price: { by: 'sum', of: (bid: Bid) => bid.price } } as const;

export function fromSteps(query: Query, define: Define): Counting {
  const { title, by } = QUERIES[query];
  const pipeline = define('count', (from) => {
    const bids = from('bids') as Stream<Bid>;
    (by === 'auction' ? bids : bids.keyBy((bid) => bid[by])).window(kindOf(query)).aggregate(AGGREGATES).to('counts');
  });
  return { title: `${title}, with definePipeline`, query, pipeline };
}

/** Each bid gets its bidder's running number before it counts, and each bidder's last window is kept. */
export function chain(define: Define): Counting {
  const pipeline = define('count', (from) =>
    (from('bids') as Stream<Bid>)
      .keyBy((bid) => bid.bidder)
      .process<number, Bid>({
        handle: (bid, { state = 0 }) => ({ state: state + 1, emit: [{ ...bid, number: state + 1 }] }),
      })
      .window(kindOf('rekeyed'))
      .aggregate(AGGREGATES)
      .keep()
      .to('counts'),
  );
  return { title: 'a new key, process, window and keep, with definePipeline', query: 'rekeyed', pipeline };
}

function bidEvent(ms: number): EventInit {
  const data = bidAt(ms);
  return { type: 'bid', partitionkey: String(data.auction), time: timeAt(ms), data };
}

/** The first round only warms up. */
export async function windows(counting: Counting, startApp: StartApp, { bids, rounds }: Task): Promise<Figures> {
  const totals = { count: 0, price: 0 };
  const app = await startCounting(counting, totals, startApp);
  const micros: number[] = [];
  for (let round = 0; round <= rounds; round += 1) {
    if (round > 0) await waitForTurn();
    await publish(app, 'bids', bids, (at) => bidEvent(round * bids + at));
    micros.push((await workOff(app, ['count'])) / bids);
  }
  const peakMib = process.resourceUsage().maxRSS / 1024;
  await workOff(app, ['check']);
  checkTotals(counting.query, (rounds + 1) * bids, totals);
  return costFigures(counting.title, micros.slice(1), peakMib);
}

async function startCounting({ pipeline, topics }: Counting, totals: Totals, startApp: StartApp): Promise<App> {
  const handler = ({ data }: { data: Totals }): void => {
    totals.count += data.count;
    totals.price += data.price;
  };
  const app = await startApp({
    topics: { bids: { partitions: PARTITIONS }, counts: { partitions: PARTITIONS }, ...topics },
    pipelines: [pipeline, { name: 'check', topic: 'counts', handler }],
  });
  for (const name of ['count', 'check']) await app.pause(name);
  return app;
}
