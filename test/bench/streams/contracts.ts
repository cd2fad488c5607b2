/** What both sides of the `streams` benchmark are given, and what they report. */

export const PARTITIONS = 4;
export const WINDOW_MS = 10_000;

/** Each counts bids and adds up their prices. `everyMs` is how often a window begins. */
export const QUERIES = {
  tumbling: { title: 'tumbling windows', everyMs: WINDOW_MS, by: 'auction' },
  hopping: { title: 'hopping windows, five deep', everyMs: WINDOW_MS / 5, by: 'auction' },
  rekeyed: { title: 'tumbling windows under a new key', everyMs: WINDOW_MS, by: 'bidder' },
} as const;
export type Query = keyof typeof QUERIES;

/** A query with `-steps` is the same with `definePipeline`. */
export const LOADS = [
  ...(['tumbling', 'tumbling-steps', 'hopping', 'hopping-steps', 'rekeyed', 'rekeyed-steps', 'chain'] as const),
  ...(['nexmark', 'trickle', 'delay', 'backlog'] as const),
];
export type LoadName = (typeof LOADS)[number];

export interface Task {
  readonly load: LoadName;
  readonly directory: string;
  /** In each round of a window. The other loads grow with it. */
  readonly bids: number;
  readonly rounds: number;
}

/** The samples of each row, by its title. */
export type Figures = Readonly<Record<string, readonly number[]>>;

/** The sums of all emitted windows. */
export interface Totals {
  count: number;
  price: number;
}

export function isQuery(load: string): load is Query {
  return Object.hasOwn(QUERIES, load);
}

export function costFigures(title: string, micros: readonly number[], peakMib: number): Figures {
  return { [`${title}: processor time for each event, µs`]: micros, [`${title}: peak MiB`]: [peakMib] };
}

/** WindowCounts.java makes the same bids. A hundred auctions are open at any time, and there is one bid in each millisecond. */
export function bidAt(ms: number) {
  return { auction: Math.floor(ms / 100) + ((ms * 37) % 100), bidder: ms % 1000, price: ms % 9973 };
}

/** The last windows stay open. */
export function expectedTotals(query: Query, bids: number): Totals {
  const { everyMs } = QUERIES[query];
  const totals = { count: 0, price: 0 };
  for (let endMs = everyMs; endMs < bids; endMs += everyMs) {
    for (let ms = Math.max(0, endMs - WINDOW_MS); ms < endMs; ms += 1) {
      totals.count += 1;
      totals.price += bidAt(ms).price;
    }
  }
  return totals;
}

export function checkTotals(query: Query, bids: number, { count, price }: Totals): void {
  const expected = expectedTotals(query, bids);
  if (count === expected.count && price === expected.price) return;
  throw new Error(`${query}: expected ${JSON.stringify(expected)}, found ${JSON.stringify({ count, price })}`);
}
