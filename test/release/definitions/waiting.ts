/** Definitions in which values wait, for any build, and the plain computation of their results. Each value is its number and its second. */

import type { EventInit } from 'threadkeeper';
import type { TopicDefinition } from 'threadkeeper/plugin';
import type { Stream } from 'threadkeeper/streams';
import { importEntry } from '../../support/releases.ts';

/** The first two run by partition, and the others merge their input. */
export const WAITING_TABLES = ['pairs', 'numbered', 'merged-pairs', 'priced'] as const;
export type WaitingTable = (typeof WAITING_TABLES)[number];

const FIRST_MS = Date.UTC(2026, 0, 1);
const KEYS = 37;
const WITHIN_S = 400;
/** More than a round of `ROUND` values, so none is late. */
const OUT_OF_ORDER_MS = 500_000;
export const ROUND = 300;

const keyOf = (value: number): string => `k${value % KEYS}`;
const otherKeyOf = (value: number): string => `k${(value * 7) % 211}`;
const isLeft = (value: number): boolean => value % 3 === 0;
const isRight = (value: number): boolean => value % 7 === 1;
const isRow = (value: number): boolean => value % 4 === 0;
/** It depends on the order of the values. */
const chained = (total: number, value: number): number => (total * 31 + value) % 1_000_003;
const weightOf = ({ left, right }: { left: number | null; right: number | null }): number =>
  ((left ?? -1) + 3) * ((right ?? -2) + 5);

export async function waitingDefinitionsOf(root: string) {
  const { definePipeline } = await importEntry<typeof import('threadkeeper/streams')>(root, './streams');
  const topic = 'numbers' as unknown as TopicDefinition<number>;
  const define = (name: WaitingTable, build: (values: Stream<number>) => Stream<number>) =>
    definePipeline(name, (from) =>
      build(from(topic, { outOfOrderMs: OUT_OF_ORDER_MS }).filter((value) => value >= 0)).keep(),
    );
  const pairs = (values: Stream<number>) =>
    values
      .filter(isLeft)
      .join(values.filter(isRight), { withinMs: 1000 * WITHIN_S, unmatched: 'both' })
      .scan((total, pair) => total + weightOf(pair), 0);
  const priced = (values: Stream<number>) =>
    values
      .filter((value) => !isRow(value))
      .lookup(values.filter(isRow, { deletes: false }))
      .scan((total, pair) => chained(total, weightOf(pair)), 0);
  return [
    define('pairs', pairs),
    define('numbered', (values) =>
      values.process<number, number>({
        handle: (value, { state = 0 }) => ({ state: chained(state, value), emit: [chained(state, value)] }),
      }),
    ),
    define('merged-pairs', (values) => pairs(values.keyBy(otherKeyOf))),
    define('priced', (values) => priced(values.keyBy(otherKeyOf))),
  ];
}

function eventOf(data: number, key: string, second: number): EventInit {
  return { type: 'number', partitionkey: key, time: new Date(FIRST_MS + 1000 * second).toISOString(), data };
}

/** Its values come out of order. */
export function roundOf(round: number): readonly EventInit[] {
  return Array.from({ length: ROUND }, (_, at) => round * ROUND + ((at * 7) % ROUND)).map((value) =>
    eventOf(value, keyOf(value), value),
  );
}

/** They move the time of each partition past all values, and count for nothing. */
export function lastEvents(): readonly EventInit[] {
  return Array.from({ length: KEYS }, (_, at) => eventOf(-1, keyOf(at), 1_000_000));
}

/** By key, after so many rounds and the last events. */
export function expectedOf(table: WaitingTable, rounds: number): Record<string, number> {
  const keyIn = table === 'pairs' || table === 'numbered' ? keyOf : otherKeyOf;
  const byKey = new Map<string, number[]>();
  for (let value = 0; value < rounds * ROUND; value += 1)
    byKey.set(keyIn(value), [...(byKey.get(keyIn(value)) ?? []), value]);
  const totalOf = { pairs: pairsOf, 'merged-pairs': pairsOf, numbered: chainOf, priced: pricesOf }[table];
  return Object.fromEntries(
    Array.from(byKey, ([key, values]) => [key, totalOf(values)]).filter(([, sum]) => sum !== null),
  );
}

function chainOf(values: readonly number[]): number | null {
  return values.length === 0 ? null : values.reduce(chained, 0);
}

function pairsOf(values: readonly number[]): number | null {
  const [lefts, rights] = [values.filter(isLeft), values.filter(isRight)];
  const near = (others: readonly number[], value: number) => others.filter((one) => Math.abs(one - value) <= WITHIN_S);
  const weights = [
    ...lefts.flatMap((left) => near(rights, left).map((right) => ({ left, right }))),
    ...lefts.filter((left) => near(rights, left).length === 0).map((left) => ({ left, right: null })),
    ...rights.filter((right) => near(lefts, right).length === 0).map((right) => ({ left: null, right })),
  ].map(weightOf);
  return weights.length === 0 ? null : weights.reduce((sum, weight) => sum + weight);
}

function pricesOf(values: readonly number[]): number | null {
  const rowAt = (value: number) => values.findLast((one) => isRow(one) && one < value) ?? null;
  return chainOf(values.filter((value) => !isRow(value)).map((left) => weightOf({ left, right: rowAt(left) })));
}
