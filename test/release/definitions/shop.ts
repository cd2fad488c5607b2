/** An app with each shape that release 0.1.2 gave a definition, for any build, and the plain computation of its results. */

import type { EventInit } from 'threadkeeper';
import type { TopicDefinition } from 'threadkeeper/plugin';
import { importEntry } from '../../support/releases.ts';

export interface Sale {
  readonly region: string;
  /** Null deletes the customer's last sale. */
  readonly amount: number | null;
}

export const CUSTOMERS = Array.from({ length: 12 }, (_, at) => `customer-${at}`);
export const REGIONS = ['north', 'east', 'south', 'west'];
export const KEYS = { totals: CUSTOMERS, last: CUSTOMERS, regions: REGIONS, newest: REGIONS } as const;
export type Table = keyof typeof KEYS;
export const TABLES = Object.keys(KEYS) as readonly Table[];
/** By table and key. */
export type Values = Record<string, Record<string, unknown>>;

const FIRST_MS = Date.UTC(2026, 0, 1);

/** @param names  other names for some of them */
export async function definitionsOf(root: string, names: Partial<Record<Table, string>> = {}) {
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const topic = 'sales' as unknown as TopicDefinition<Sale>;
  const add = (total: number, { amount }: Sale): number => total + (amount ?? 0);
  const regionOf = ({ region }: Sale): string => region;
  const amountOf = ({ amount }: Sale): number | null => amount;
  const { totals = 'totals', last = 'last', regions = 'regions', newest = 'newest' } = names;
  return [
    definePipeline(totals, (from) => from(topic).scan(add, 0).keep()),
    definePipeline(last, (from) => from(topic).map(amountOf).keep()),
    // Its values have to meet, so it merges its input.
    definePipeline(regions, (from) => from(topic).keyBy(regionOf).scan(add, 0).keep()),
    // It does not merge, so several partitions have values for one key.
    definePipeline(newest, (from) => from(topic).keyBy(regionOf).map(amountOf).keep()),
  ];
}

export function saleOf(customer: string, second: number, data: Sale): EventInit {
  return { type: 'sale', partitionkey: customer, time: new Date(FIRST_MS + 1000 * second).toISOString(), data };
}

/** Each has a later time than the one before, and its number as its amount. */
export function sales(first: number, end: number): EventInit[] {
  return Array.from({ length: end - first }, (_, at) => {
    const amount = first + at;
    const [customer = '', region = ''] = [CUSTOMERS[amount % 12], REGIONS[Math.floor(amount / 5) % 4]];
    return saleOf(customer, amount, { region, amount });
  });
}

/** What the tables have after `sales(0, end)`. */
export function valuesAfter(end: number): Values {
  const values = { totals: {}, last: {}, regions: {}, newest: {} } as Record<Table, Record<string, number>>;
  for (const { partitionkey: customer = '', data } of sales(0, end)) {
    const { region, amount } = data as { region: string; amount: number };
    values.totals[customer] = (values.totals[customer] ?? 0) + amount;
    values.regions[region] = (values.regions[region] ?? 0) + amount;
    values.last[customer] = amount;
    values.newest[region] = amount;
  }
  return values;
}

export async function readValues(
  stateOf: (table: Table, key: string) => Promise<unknown>,
  keys: Partial<Record<Table, readonly string[]>> = KEYS,
): Promise<Values> {
  const read = async (table: Table) => {
    const pairs = await Promise.all((keys[table] ?? []).map(async (key) => [key, await stateOf(table, key)]));
    return [table, Object.fromEntries(pairs.filter(([, value]) => value !== undefined))];
  };
  return Object.fromEntries(await Promise.all(TABLES.map(read)));
}
