/** What both sides of the `streams` benchmark are given, and what they report. */

export const PARTITIONS = 4;
export const WINDOW_MS = 10_000;
export const HOP_MS = WINDOW_MS / 5;

/** The sums of all results: of the emitted events, or of the kept values. */
export interface Totals {
  count: number;
  price: number;
}

interface QueryFacts {
  readonly title: string;
  /** Its results are kept values, and not events. */
  readonly keeps?: true;
  /** Its second input. */
  readonly reads?: 'auctions' | 'payments';
  /** The totals after so many events. @param keys  see `bidAt` */
  readonly expected: (events: number, keys: number) => Totals;
}

/** queries.ts and BidQueries.java have the code of each. */
export const QUERIES = {
  scan: { title: 'scan, keep', keeps: true, expected: (events) => sumOf(0, events) },
  tumbling: { title: 'tumbling windows', expected: (events) => closedWindows(events, WINDOW_MS) },
  hopping: { title: 'hopping windows, five deep', expected: (events) => closedWindows(events, HOP_MS) },
  rekeyed: { title: 'tumbling windows under a new key', expected: (events) => closedWindows(events, WINDOW_MS) },
  lookup: {
    title: 'lookup',
    reads: 'auctions',
    expected: (events, keys) => sumOf(0, events, (bid) => bid.price + auctionAt(bid.auction).fee, keys),
  },
  early: {
    title: 'a new key, early windows, keep',
    keeps: true,
    expected: (events) => sumOf(events - WINDOW_MS, events),
  },
  filter: {
    title: 'filter, map, to',
    expected: (events) => sumOf(0, events, (bid) => (isAccepted(bid) ? bid.price : null)),
  },
  process: { title: 'process', expected: runningNumbers },
  join: { title: 'join', reads: 'payments', expected: (events) => ({ ...sumOf(0, events), count: events / 2 }) },
} as const satisfies Record<string, QueryFacts>;
export type Query = keyof typeof QUERIES;

/** These windows come from an rc file. Each of `QUERIES` is a load too, with `definePipeline`. */
const RC_LOADS = ['tumbling-rc', 'hopping-rc', 'rekeyed-rc'] as const;
/** The titles of the loads in dashboards.ts. */
export const DASHBOARDS = {
  dashboard: 'a dashboard of four tables',
  sites: 'the dashboard with 1,000 sites',
  backfill: "a backfill of the dashboard's three histories",
  'live-20': 'the dashboard, live, with 20 hits per second',
  'live-2000': 'the dashboard, live, with 2,000 hits per second',
};
export type DashboardLoad = keyof typeof DASHBOARDS;
export const LOADS = [
  ...(Object.keys(QUERIES) as Query[]),
  ...RC_LOADS,
  ...(Object.keys(DASHBOARDS) as DashboardLoad[]),
  ...(['large', 'chain', 'nexmark', 'trickle', 'delay', 'backlog'] as const),
];
export type LoadName = (typeof LOADS)[number];

/** What a load has ten times as much of as usual. */
export type Tenfold = 'events' | 'keys' | 'total';

export interface Task {
  readonly load: LoadName;
  readonly tenfold?: Tenfold;
  readonly directory: string;
  /** In each round of a query, a multiple of `WINDOW_MS`. The other loads grow with it. */
  readonly bids: number;
  /** After one that warms up. With 0, that one counts. */
  readonly rounds: number;
  /** Whether to count the bytes written, which takes two waits for the local copies of the state. */
  readonly countsBytes: boolean;
}

/** The samples of each row, by its title. */
export type Figures = Readonly<Record<string, readonly number[]>>;

export function isQuery(load: string): load is Query {
  return Object.hasOwn(QUERIES, load);
}

export function factsOf(query: Query): QueryFacts {
  return QUERIES[query];
}

export function isDashboard(load: string): load is DashboardLoad {
  return Object.hasOwn(DASHBOARDS, load);
}

export function microsTitleOf(title: string): string {
  return `${title}: processor time for each event, µs`;
}

export function costFigures(title: string, micros: readonly number[], peakMib: number): Figures {
  return { [microsTitleOf(title)]: micros, [`${title}: peak MiB`]: [peakMib] };
}

export type Bid = ReturnType<typeof bidAt>;

/**
 * BidQueries.java makes the same bids. A hundred auctions are open at any time, and there is one bid in each millisecond.
 * @param keys  so many times the auctions and bidders
 */
export function bidAt(ms: number, keys = 1) {
  const auction = Math.floor((ms * keys) / 100) + ((ms * 37) % (100 * keys));
  return { auction, bidder: ms % (1000 * keys), price: ms % 9973 };
}

/** A row of the table. */
export function auctionAt(auction: number) {
  return { fee: 1 + (auction % 7) };
}

export function isAccepted({ price }: Bid): boolean {
  return price % 10 !== 0;
}

/** @param priceOf  null leaves the bid out */
function sumOf(fromMs: number, toMs: number, priceOf = (bid: Bid): number | null => bid.price, keys = 1): Totals {
  const totals = { count: 0, price: 0 };
  for (let ms = Math.max(0, fromMs); ms < toMs; ms += 1) {
    const price = priceOf(bidAt(ms, keys));
    totals.count += Number(price !== null);
    totals.price += price ?? 0;
  }
  return totals;
}

/** The last windows stay open. */
function closedWindows(events: number, everyMs: number): Totals {
  const totals = { count: 0, price: 0 };
  for (let endMs = everyMs; endMs < events; endMs += everyMs) add(totals, sumOf(endMs - WINDOW_MS, endMs));
  return totals;
}

/** Each bid's price counts as often as its auction has had bids. */
function runningNumbers(events: number, keys: number): Totals {
  const counts: number[] = [];
  const priceOf = ({ auction, price }: Bid): number => {
    counts[auction] = (counts[auction] ?? 0) + 1;
    return counts[auction] * price;
  };
  return sumOf(0, events, priceOf, keys);
}

export function add(totals: Totals, { count, price }: Totals): Totals {
  totals.count += count;
  totals.price += price;
  return totals;
}

export function checkTotals(query: Query, events: number, { count, price }: Totals, keys = 1): void {
  const expected = factsOf(query).expected(events, keys);
  if (count === expected.count && price === expected.price) return;
  throw new Error(`${query}: expected ${JSON.stringify(expected)}, found ${JSON.stringify({ count, price })}`);
}
