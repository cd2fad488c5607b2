/** Each kind of step and each operator, for any build. The type of an output, or the name of a table, says which one has made it. */

import type { TopicDefinition } from 'threadkeeper/plugin';
import type { definePipeline, Stream } from 'threadkeeper/streams';
import { importEntry } from '../../support/releases.ts';
import { HOUR_MS, MINUTE_MS, type Sale } from './sales.ts';

type From = Parameters<Parameters<typeof definePipeline>[1]>[0];

const [SALES, SPREAD] = ['sales', 'spread'] as unknown as [TopicDefinition<Sale>, TopicDefinition<Sale>];
const PRICES = 'prices' as unknown as TopicDefinition<number>;
export const TOPICS = {
  sales: { partitions: 1 },
  prices: { partitions: 1 },
  spread: { partitions: 3 },
  results: { partitions: 1 },
};
/** So many values wait that a batch stores them in groups. */
const TIME = { outOfOrderMs: 10 * MINUTE_MS };
const HISTORY = { historyMs: 1000 * HOUR_MS };
const LONG = { tumbling: { sizeMs: 6 * HOUR_MS } };
const SHORT = { tumbling: { sizeMs: 20 * MINUTE_MS } };
const HOPPING = { hopping: { sizeMs: 3 * HOUR_MS, everyMs: 15 * MINUTE_MS } };

const amount = (sale: Sale) => sale.amount;
const customer = (sale: Sale) => sale.customer;
const isOnTime = (sale: Sale) => !sale.isLate;
/** A hopping window with only these stores panes. */
const PLAIN = {
  count: { by: 'count' },
  sum: { by: 'sum', of: amount },
  mean: { by: 'mean', of: amount },
  min: { by: 'min', of: amount },
  max: { by: 'max', of: amount, take: customer },
  first: { by: 'first', of: customer },
  last: { by: 'last', of: customer },
} as const;
/** Their members are too many for one entry. */
const SETS = {
  customers: { by: 'distinct', of: customer },
  best: { by: 'top', of: customer, weight: amount },
} as const;
const LISTS = {
  median: { by: 'percentile', of: amount, p: 50 },
  orders: { by: 'collect', of: (sale: Sale) => sale.order },
} as const;

const emit = <Value, Kept>(values: Stream<Value, Kept>, type: string) => values.to('results', { type });

function windows(from: From): void {
  const all = from(SALES, TIME);
  const sales = all.filter(isOnTime, { deletes: false });
  emit(sales.window(LONG, { name: 'long' }).aggregate({ ...PLAIN, ...SETS, ...LISTS }), 'tumbling');
  emit(sales.window(HOPPING, { name: 'panes' }).aggregate(PLAIN), 'panes');
  emit(
    sales.window({ hopping: { sizeMs: 3 * HOUR_MS, everyMs: 90 * MINUTE_MS } }, { name: 'hops' }).aggregate(SETS),
    'hopping sets',
  );
  emit(sales.window({ months: {} }, { name: 'month', early: true }).aggregate({ sum: PLAIN.sum }), 'early months');
  const amended = all.window(SHORT, { name: 'amended', lateMs: 24 * HOUR_MS });
  emit(
    amended.reduce((sum, sale) => sum + sale.amount, 0),
    'amended reduce',
  );
  all
    .window(SHORT, { name: 'short' })
    .aggregate({ ...PLAIN, ...SETS })
    .keep({ name: 'closed', ...HISTORY });
  all
    .window({ days: { timezone: 'Asia/Kolkata' } }, { name: 'day', early: true })
    .aggregate({ count: PLAIN.count, ...SETS })
    .keep({ name: 'days', ...HISTORY });
  const recent = sales.window({ sliding: { sizeMs: 2 * HOUR_MS } }, { name: 'slide' });
  emit(recent.aggregate({ ...PLAIN, ...SETS }).keep({ name: 'recent' }), 'sliding');
  const visits = sales.window({ session: { gapMs: 30 * MINUTE_MS } }, { name: 'visit' });
  emit(visits.aggregate({ ...PLAIN, ...SETS }), 'session');
}

function rows(from: From): void {
  const sales = from(SALES, TIME)
    .mapAsync(async (sale) => sale)
    .filter(isOnTime, { deletes: false });
  const amounts = sales.flatMap((sale) => [sale.amount, 1]).merge(sales.map(() => 2));
  amounts.scan((sum, one) => sum + one, 0, { name: 'sum' }).keep({ name: 'sums' });
  emit(sales.dedupe({ by: customer, withinMs: 3 * HOUR_MS, name: 'new' }).map(customer), 'dedupe');
  const byCustomer = sales.keyBy(customer);
  byCustomer.map(amount).keep({ name: 'lately', ttlMs: 90 * MINUTE_MS });
  emit(
    byCustomer.scan((count) => count + 1, 0, { name: 'streak', ttlMs: 90 * MINUTE_MS }),
    'scan with ttl',
  );
  const cities = byCustomer.groupBy((sale) => sale.city, { name: 'city' });
  emit(cities.aggregate({ ...PLAIN, ...SETS }).keep({ name: 'cities' }), 'groupBy');
  const orders = sales.keyBy((sale) => sale.order);
  const [placed, paid] = [false, true].map((isPaid) => orders.filter((sale) => sale.isPaid === isPaid).map(amount));
  if (placed === undefined || paid === undefined) return;
  emit(placed.join(paid, { withinMs: 2 * HOUR_MS, unmatched: 'both', name: 'paid' }), 'join');
  emit(placed.combineLatest(paid, { name: 'both' }), 'combineLatest');
  const quiet = byCustomer.process<number, number>({
    name: 'quiet',
    handle: (sale, { state = 0 }) => ({
      state: (state * 31 + sale.amount) % 1_000_003,
      timers: { quiet: { afterMs: 80 * MINUTE_MS, data: sale.order } },
    }),
    onTimer: ({ data }, { state = 0 }) => ({ emit: [state, Number(data)] }),
  });
  emit(quiet, 'process');
}

/** It merges two topics, of which one has several partitions. */
function priced(from: From): void {
  const sales = from(SPREAD, TIME).filter(isOnTime, { deletes: false });
  const pairs = sales.lookup(from(PRICES), { by: customer, name: 'price' });
  emit(
    pairs.map(({ left, right }) => [left.order, right]),
    'lookup',
  );
  sales
    .keyBy(customer)
    .window({ session: { gapMs: 70 * MINUTE_MS } }, { name: 'visit', time: 'start' })
    .aggregate({ count: PLAIN.count })
    .keyBy(() => 'all')
    .window(SHORT, { name: 'began', early: true })
    .aggregate({ visits: { by: 'count' }, sales: { by: 'sum', of: ({ count }) => count } })
    .keep({ name: 'visits', ...HISTORY });
}

/** It runs separately for each partition. */
function apart(from: From): void {
  const sales = from(SPREAD, TIME).filter(isOnTime, { deletes: false });
  emit(sales.window(LONG).aggregate(SETS).keep({ name: 'long' }), 'partitions');
}

const STREAMS = { windows, rows, priced, apart };
export const TABLES = ['windows/recent', 'rows/sums', 'rows/lately', 'rows/cities', 'apart/long'];
export const HISTORIES = ['windows/closed', 'windows/days', 'priced/visits'];
export const MERGING = 'priced';

const is = (part: string, value: unknown) => ({ part: `data.${part}`, is: value });
const ON_TIME = { use: 'filter', options: { where: is('isLate', false) } };
const PARTS = {
  count: { by: 'count' },
  sum: { by: 'sum', of: 'data.amount' },
  mean: { by: 'mean', of: 'data.amount' },
  max: { by: 'max', of: 'data.amount', take: 'data.customer' },
  first: { by: 'first', of: 'data.customer' },
};
const ALL_PARTS = {
  ...PARTS,
  customers: { by: 'distinct', of: 'data.customer' },
  median: { by: 'percentile', of: 'data.amount', p: 50 },
  orders: { by: 'collect', of: 'data.order' },
};
const window = (options: object) => ({ use: 'window', options: { ...TIME, aggregates: PARTS, ...options } });
const lookup = (options: object) => ({
  use: 'lookup',
  options: { table: is('isPaid', false), by: 'data.order', ...options },
});
const PAIRS = { left: is('isPaid', false), right: is('isPaid', true), by: 'data.order', withinMs: 2 * HOUR_MS };
const OPERATORS = {
  'rc-tumbling': [ON_TIME, window({ ...LONG, aggregates: ALL_PARTS })],
  'rc-panes': [ON_TIME, window({ ...HOPPING, by: 'data.city' })],
  'rc-amended': [window({ ...SHORT, lateMs: 24 * HOUR_MS })],
  'rc-sessions-by-day': [
    ON_TIME,
    window({ session: { gapMs: 30 * MINUTE_MS } }),
    window({ days: {}, early: true, aggregates: { sum: { by: 'sum', of: 'data.sum' } } }),
  ],
  'rc-join': [ON_TIME, { use: 'join', options: { ...PAIRS, ...TIME, unmatched: 'both' } }],
  'rc-lookups': [
    ON_TIME,
    lookup({ historyMs: 24 * HOUR_MS }),
    lookup({ table: is('city', 'Oslo'), by: 'partitionkey', as: 'oslo' }),
  ],
  'rc-dedupe': [
    ON_TIME,
    { use: 'sample', options: { rate: 0.8 } },
    { use: 'tee', options: { to: 'results', where: is('amount', 7) } },
    { use: 'route', options: { rules: [{ where: is('amount', 8), to: 'results' }] } },
    { use: 'split', options: { part: 'data.tags' } },
    { use: 'dedupe', options: { by: ['data'], withinMs: 3 * HOUR_MS } },
  ],
};
export const PIPELINES = [...Object.keys(STREAMS), ...Object.keys(OPERATORS), 'rc-own'];

export async function openStreamsOf(root: string) {
  const streams = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const { defineOperator } = await importEntry<typeof import('threadkeeper/plugin')>(root, './plugin');
  const numbering = defineOperator({
    name: 'numbering',
    create: () => ({
      apply(event, { state }) {
        const key = event.partitionkey ?? '';
        const data = Number(state.get(key) ?? 0) + 1;
        state.put(key, data);
        return [{ event: { ...event, data }, topic: null }];
      },
    }),
  });
  const chains = Object.entries({ ...OPERATORS, 'rc-own': [{ use: numbering }] });
  return {
    handlers: Object.entries(STREAMS).map(([name, steps]) => streams.definePipeline(name, steps)),
    pipelines: chains.map(([name, operators]) => ({
      name,
      topic: name === 'rc-tumbling' || name === 'rc-own' ? 'spread' : 'sales',
      operators: [...operators, { use: 'map', options: { type: name } }],
      to: 'results',
    })),
  };
}
