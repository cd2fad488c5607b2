/** Seeded sales in rounds of about an hour. Each round meets state that the earlier ones have left open. */

import type { EventInit } from 'threadkeeper';
import { Prng } from '../../simulation/prng.ts';

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const SHOPS = ['a', 'b', 'c', 'd', 'e', 'f'];
const CITIES = ['Oslo', 'Lima', 'Pune'];
const CUSTOMERS = 150;
const SIZE = 300;
const EVERY_MS = 12_000;
/** Midnight in Kolkata comes in the third round. */
const START_MS = Date.UTC(2024, 0, 1, 16);
export const LAST_ROUND = 3;

export interface Sale {
  readonly order: number;
  readonly customer: string;
  readonly city: string;
  readonly amount: number;
  /** It pays for an earlier order. */
  readonly isPaid: boolean;
  /** Its windows have closed in the first round. */
  readonly isLate: boolean;
  readonly tags: readonly string[];
}

function eventOf(id: string, partitionkey: string, ms: number, data: unknown): EventInit {
  return { id, source: 'shop', type: 'sale', partitionkey, time: new Date(START_MS + ms).toISOString(), data };
}

/** No two have the same time, and they come up to five minutes out of order. Those of the last round close everything. */
export function salesOf(round: number): readonly EventInit[] {
  const dice = new Prng(round + 1);
  return Array.from({ length: round === LAST_ROUND ? 24 : SIZE }, (_, at) => {
    const number = round * SIZE + at;
    const isPaid = number % 3 === 2;
    const isLate = round === 2 && at % 25 === 24;
    const customer = `customer ${dice.below(CUSTOMERS)}`;
    const order = isPaid ? dice.below(number) : number;
    const city = dice.pick(CITIES);
    const sale: Sale = { order, customer, city, amount: 1 + dice.below(500), isPaid, isLate, tags: [customer, city] };
    const dueMs = number * EVERY_MS + (round === LAST_ROUND ? 900 * HOUR_MS : 0);
    const ms = isLate ? dice.below(30) * MINUTE_MS : dueMs - dice.below(25) * EVERY_MS;
    return eventOf(`sale ${number}`, SHOPS[dice.below(SHOPS.length)] ?? '', ms + number, sale);
  });
}

/** Each round changes some customers' prices, just before its first sale. */
export function pricesOf(round: number): readonly EventInit[] {
  const ms = (round * SIZE - 25) * EVERY_MS - 1000;
  return Array.from({ length: CUSTOMERS }, (_, at) => at)
    .filter((at) => at % (round + 1) === 0)
    .map((at) => eventOf(`price ${round} ${at}`, `customer ${at}`, ms + at, 100 * round + at));
}
