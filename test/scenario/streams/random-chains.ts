/**
 * Random definitions with branches and joins, each with its events and with what a plain computation over arrays makes of them.
 *
 * Events are out of order within the bound, and in order within their key. A step whose result depends on the order of arrival gets only
 * streams that still have that order.
 */

import type { EventInit } from '../../../core/hooks/index.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { Prng } from '../../simulation/prng.ts';

interface Row {
  readonly key: string;
  readonly time: number;
  readonly value: number;
}

interface Chain {
  /** By time, if `isOrdered`. */
  readonly rows: readonly Row[];
  readonly isOrdered: boolean;
  /** No key has two rows of one time. */
  readonly isUnique: boolean;
  build(streams: Streams): Stream<number>;
}

type Streams = (chain: Chain) => Stream<number>;

const SECONDS = 40;
const KEYS = ['a', 'b', 'c', 'd', 'e'];
const OUT_OF_ORDER_MS = 2500;
/** After every result. */
export const END_MS = 3_600_000;
const ROWS_MAX = 600;

const byTime = (rows: readonly Row[]): readonly Row[] => rows.toSorted((a, b) => a.time - b.time);
const sumOf = (rows: readonly Row[]): number => rows.reduce((sum, { value }) => sum + value, 0);

function eachKey(rows: readonly Row[], compute: (own: readonly Row[], key: string) => readonly Row[]): readonly Row[] {
  const keys = [...new Set(rows.map(({ key }) => key))];
  return byTime(keys.flatMap((key) => compute(byTime(rows.filter((row) => row.key === key)), key)));
}

/** Splits where `isNew` says so. */
function runsOf(rows: readonly Row[], isNew: (row: Row, run: readonly Row[]) => boolean): readonly (readonly Row[])[] {
  const runs: Row[][] = [];
  for (const row of rows) {
    const last = runs.at(-1);
    if (last === undefined || isNew(row, last)) runs.push([row]);
    else last.push(row);
  }
  return runs;
}

const ORDERED = { isOrdered: true, isUnique: true };
const UNORDERED = { isOrdered: false, isUnique: false };

/** Each returns null if it does not fit its inputs. */
const STEPS: Readonly<Record<string, (random: Prng, one: Chain, other: Chain) => Chain | null>> = {
  filter: (_, one) => ({
    ...one,
    rows: one.rows.filter(({ value }) => value % 3 !== 0),
    build: (of) => of(one).filter((value) => value % 3 !== 0),
  }),
  map: (_, one) => ({
    ...one,
    rows: one.rows.map((row) => ({ ...row, value: (row.value * 7 + row.time) % 100 })),
    build: (of) => of(one).map((value, { time }) => (value * 7 + time) % 100),
  }),
  flatMap: (_, one) => ({
    isOrdered: one.isOrdered,
    isUnique: false,
    rows: one.rows.flatMap((row) => [row, { ...row, value: 1 }].slice(0, row.value % 3)),
    build: (of) => of(one).flatMap((value) => [value, 1].slice(0, value % 3)),
  }),
  keyBy: (_, one) => ({
    ...UNORDERED,
    rows: one.rows.map((row) => ({ ...row, key: String(row.value % 3) })),
    build: (of) => of(one).keyBy((value) => value % 3),
  }),
  merge: (_, one, other) => ({
    ...UNORDERED,
    rows: [...one.rows, ...other.rows],
    build: (of) => of(one).merge(of(other)),
  }),
  scan(random, one) {
    if (!one.isOrdered) return null;
    const ttlMs = random.pick([undefined, 2000]);
    const totals = (run: readonly Row[]) => run.map((row, at) => ({ ...row, value: sumOf(run.slice(0, at + 1)) }));
    const hasExpired = (row: Row, run: readonly Row[]) => row.time - (run.at(-1)?.time ?? 0) >= (ttlMs ?? Infinity);
    return {
      ...one,
      rows: eachKey(one.rows, (own) => runsOf(own, hasExpired).flatMap(totals)),
      build: (of) => of(one).scan((total, value) => total + value, 0, { ttlMs }),
    };
  },
  dedupe(_, one) {
    if (!one.isOrdered) return null;
    const isFirst = (row: Row, at: number, own: readonly Row[]) =>
      own.findIndex(({ value }) => value % 8 === row.value % 8) === at;
    return {
      ...one,
      rows: eachKey(one.rows, (own) => own.filter(isFirst)),
      build: (of) => of(one).dedupe({ by: (value) => value % 8 }),
    };
  },
  hopping(random, one) {
    const drawnMs = random.pick([1000, 4000]);
    // A window may not split the results of a longer one.
    const everyMs = one.rows.some(({ time }) => time % 4000 === 3999) ? 4000 : drawnMs;
    const sizeMs = everyMs * random.between(1, 2);
    const ends = Array.from({ length: 400_000 / everyMs }, (_, at) => (at + 1) * everyMs);
    const windows = (own: readonly Row[], key: string) =>
      ends.flatMap((end) => {
        const inside = own.filter(({ time }) => time >= end - sizeMs && time < end);
        const most = Math.max(...inside.map(({ value }) => value));
        return inside.length === 0 ? [] : { key, time: end - 1, value: sumOf(inside) + inside.length + most };
      });
    return {
      ...ORDERED,
      rows: eachKey(one.rows, windows),
      build: (of) =>
        of(one)
          .window(sizeMs === everyMs ? { tumbling: { sizeMs } } : { hopping: { sizeMs, everyMs } })
          .aggregate({ sum: { by: 'sum', of: (v) => v }, count: { by: 'count' }, most: { by: 'max', of: (v) => v } })
          .map(({ sum, count, most }) => sum + count + most),
    };
  },
  session(_, one) {
    const lastOf = (run: readonly Row[]) => run.at(-1)?.time ?? 0;
    const sessions = (own: readonly Row[], key: string) =>
      runsOf(own, (row, run) => row.time - lastOf(run) >= 1200).map((run) => ({
        key,
        time: lastOf(run) + 1199,
        value: sumOf(run),
      }));
    const add = (a: number, b: number) => a + b;
    return {
      ...ORDERED,
      rows: eachKey(one.rows, sessions),
      build: (of) =>
        of(one)
          .window({ session: { gapMs: 1200 } })
          .reduce(add, 0, add)
          .map(({ value }) => value),
    };
  },
  join(random, one, other) {
    const [withinMs, unmatched] = [random.pick([0, 700]), random.pick(['none', 'left', 'right', 'both'] as const)];
    const partners = (row: Row, { rows }: Chain) =>
      rows.filter(({ key, time }) => key === row.key && Math.abs(time - row.time) <= withinMs);
    const valueFor = (left: number | null, right: number | null) => (left ?? 5) * 2 + (right ?? 3);
    const alone = (side: string, own: Chain, opposite: Chain) =>
      [side, 'both'].includes(unmatched) ? own.rows.filter((row) => partners(row, opposite).length === 0) : [];
    const pairs = one.rows.flatMap((left) =>
      partners(left, other).map((right) => ({
        key: left.key,
        time: Math.max(left.time, right.time),
        value: valueFor(left.value, right.value),
      })),
    );
    return {
      ...UNORDERED,
      rows: [
        ...pairs,
        ...alone('left', one, other).map((row) => ({ ...row, value: valueFor(row.value, null) })),
        ...alone('right', other, one).map((row) => ({ ...row, value: valueFor(null, row.value) })),
      ],
      build: (of) =>
        of(one)
          .join(of(other), { withinMs, unmatched })
          .map(({ left, right }) => valueFor(left, right)),
    };
  },
  lookup(random, one, table) {
    if (!table.isUnique) return null;
    const ttlMs = random.pick([undefined, 1500]);
    const rowFor = ({ key, time }: Row): number => {
      const row = byTime(table.rows).findLast((found) => found.key === key && found.time <= time);
      return row === undefined || row.value % 5 === 0 || time - row.time >= (ttlMs ?? Infinity) ? 1000 : row.value;
    };
    return {
      isOrdered: one.isOrdered || one.isUnique,
      isUnique: one.isUnique,
      rows: byTime(one.rows.map((row) => ({ ...row, value: row.value + rowFor(row) }))),
      build: (of) =>
        of(one)
          .lookup(
            of(table).map((value) => (value % 5 === 0 ? null : value)),
            { ttlMs },
          )
          .map(({ left, right }) => left + (right ?? 1000)),
    };
  },
  process(_, one) {
    const batches = (own: readonly Row[], key: string) =>
      runsOf(own, (row, [first]) => row.time >= (first?.time ?? 0) + 3000).map((run) => ({
        key,
        time: (run[0]?.time ?? 0) + 3000,
        value: sumOf(run),
      }));
    return {
      ...ORDERED,
      rows: eachKey(one.rows, batches),
      build: (of) =>
        of(one).process<number, number>({
          handle: (value, { state }) => ({
            state: (state ?? 0) + value,
            timers: { flush: state === undefined ? { afterMs: 3000 } : undefined },
          }),
          onTimer: (_, { state = 0 }) => ({ state: null, emit: [state] }),
        }),
    };
  },
};

/** A source's time is in its data. */
function sourceOf(random: Prng, topic: string, from: () => From): Chain {
  const times = new Set(Array.from({ length: 120 }, () => random.below(SECONDS * 10) * 100));
  const rows = byTime([...times].map((time) => ({ key: random.pick(KEYS), time, value: random.below(50) })));
  const options = { time: (row: unknown) => (row as Row).time, outOfOrderMs: OUT_OF_ORDER_MS };
  return { ...ORDERED, rows, build: () => from()(topic, options).map((row) => (row as Row).value) };
}

export function randomCase(seed: number, name: string) {
  const random = new Prng(seed);
  const inputs = [`${name}-a`, `${name}-b`].slice(0, random.pick([1, 1, 2]));
  let from: From;
  const chains = inputs.map((topic) => sourceOf(random, topic, () => from));
  const sources = [...chains];
  const kinds: string[] = [];
  for (const count = random.between(3, 8); kinds.length < count;) {
    const [kind, step] = random.pick(Object.entries(STEPS));
    const next = step(random, random.pick(chains.slice(-2)), random.pick(chains));
    if (next === null || next.rows.length > ROWS_MAX || next.rows.length < 5) continue;
    chains.push(next);
    kinds.push(kind);
  }
  const output = `${name}-out`;
  const definition = definePipeline(name, (given) => {
    from = given;
    const built = new Map<Chain, Stream<number>>();
    const streamOf: Streams = (chain) => built.get(chain) as Stream<number>;
    for (const chain of chains) built.set(chain, chain.build(streamOf));
    for (const [at, chain] of chains.entries())
      streamOf(chain)
        .map((value, { key, time }) => `${at} ${key} ${time} ${value}`)
        .to(output);
  });
  const expected = chains.flatMap(({ rows }, at) =>
    rows.map(({ key, time, value }) => `${at} ${key} ${time} ${value}`),
  );
  const delays = new Map(KEYS.map((key) => [key, random.below(1000)]));
  const eventsIn = (second: number, { rows }: Chain): readonly EventInit[] =>
    rows
      .map((row) => ({ row, arrivalMs: row.time + (delays.get(row.key) ?? 0) }))
      .filter(({ arrivalMs }) => Math.floor(arrivalMs / 1000) === second)
      .sort((a, b) => a.arrivalMs - b.arrivalMs)
      .map(({ row }) => ({ type: 'row', partitionkey: row.key, data: row }));
  const batches = Array.from({ length: SECONDS + 1 }, (_, second) =>
    sources.map((source, at) => ({ topic: inputs[at] as string, events: eventsIn(second, source) })),
  ).flat();
  return {
    definition,
    inputs,
    output,
    kinds,
    batches: batches.filter(({ events }) => events.length > 0),
    expected: expected.sort(),
  };
}
