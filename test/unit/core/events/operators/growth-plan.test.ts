import type { EventInit } from '../../../../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../../../../core/events/envelope/partitioner.ts';
import { laterClock } from '../../../../../core/events/operators/event-clock.ts';
import { type Growth, heirsOf, movesOutOf, Obstacles } from '../../../../../core/events/operators/growth-plan.ts';
import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import type { Plugin } from '../../../../../core/hooks/define.ts';
import type { OperatorOutput } from '../../../../../core/hooks/operator.ts';
import dedupe from '../../../../../plugins/operators/dedupe.ts';
import join from '../../../../../plugins/operators/join.ts';
import lookup from '../../../../../plugins/operators/lookup.ts';
import window from '../../../../../plugins/operators/window.ts';
import { definePipeline, type Stream } from '../../../../../plugins/streams/index.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { KEYS, OPERATORS, salesOf } from '../../../../support/growing-operators.ts';
import { type OperatorBench, operatorBench, second } from '../../../../support/operator-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('growth plan');
const BUILT_IN: Readonly<Record<string, Plugin>> = { window, join, lookup, dedupe };

/** One operator, with a table for each partition. */
class Partitions {
  readonly results: string[] = [];
  benches: OperatorBench[] = [];
  readonly #step: { readonly use: string | Plugin; readonly options?: unknown };

  constructor(step: { readonly use: string | Plugin; readonly options?: unknown }) {
    this.#step = step;
  }

  get placed() {
    return { name: 'op', at: 0, operator: (this.benches[0] as OperatorBench).operator, obstacle: null };
  }

  async open(count: number, options = this.#step.options): Promise<this> {
    const { use } = this.#step;
    const plugin = typeof use === 'string' ? (BUILT_IN[use] as Plugin) : use;
    const tables = Array.from({ length: count }, (_, at) => this.benches[at]?.state ?? new StateTable());
    this.benches = await Promise.all(tables.map((table) => operatorBench(plugin, options, table)));
    return this;
  }

  feed(events: readonly EventInit[]): void {
    for (const event of events)
      this.#take(this.benches[partitionOfKey(event.partitionkey ?? '', this.benches.length)]?.feed(event));
  }

  /** @param stepsMax  it begins again after so many steps, once, as after a crash */
  async grow(to: number, stepsMax = 0): Promise<void> {
    const growth = { from: this.benches.length, to };
    await this.open(to);
    let left = stepsMax;
    for (const _ of this.#steps(growth)) if (--left <= 0) break;
    for (const _ of this.#steps(growth));
  }

  *#steps(growth: Growth) {
    const tables = this.benches.map(({ state }) => state);
    for (let partition = 0; partition < growth.from; partition += 1)
      yield* movesOutOf(partition, this.placed, tables, growth);
  }

  refusal(to: number): string | null {
    const obstacles = new Obstacles([this.placed], { from: this.benches.length, to }, []);
    for (const [partition, { state }] of this.benches.entries())
      for (const key of state.names()) obstacles.take({ partition, operator: 'op', key, value: state.peek(key) });
    return obstacles.refusal;
  }

  /** @returns all results, sorted */
  finish(): readonly string[] {
    for (const bench of this.benches) {
      bench.state.limits.advancedMs = Date.UTC(2025, 0);
      for (let ticks = 0; ticks < 30; ticks += 1) this.tick(bench);
    }
    return this.results.toSorted();
  }

  tick(bench: OperatorBench): void {
    this.#take(bench.tick());
  }

  #take(outputs: readonly OperatorOutput[] = []): void {
    for (const { event, discard } of outputs) this.results.push(JSON.stringify([event.id, event.data, discard?.cause]));
  }
}

for (const [name, step] of Object.entries(OPERATORS)) {
  t(`${name}: the results are those of one partition, after any growths, also interrupted ones`, async () => {
    for (let seed = 1; seed <= 3; seed += 1) {
      const [chance, events] = [new Prng(seed), salesOf(seed, 600)];
      const [alone, grown] = [await new Partitions(step).open(1), await new Partitions(step).open(1 + (seed % 3))];
      alone.feed(events);
      for (let at = 0; at < events.length; at += 200) {
        if (at > 0) assert.is(grown.refusal(grown.benches.length + 1), null);
        if (at > 0) await grown.grow(grown.benches.length + chance.between(1, 3), chance.below(200));
        grown.feed(events.slice(at, at + 200));
      }
      assert.equal(grown.finish(), alone.finish(), `seed ${seed}`);
      assert.ok(alone.results.length >= 12);
      if (step.use !== 'window' || name === 'amended') continue;
      const left = grown.benches.flatMap(({ state }) => state.names()).filter((entry) => entry.includes('\0'));
      assert.equal(left, [], `seed ${seed}`);
    }
  });
}

t('a dedupe counts what each partition remembers after a growth', async () => {
  for (const step of [OPERATORS.dedupe, OPERATORS.keyless]) {
    const partitions = await new Partitions(step).open(2);
    partitions.feed(salesOf(1, 200));
    await partitions.grow(3, 50);
    for (const { state } of partitions.benches) {
      const counts = ['e/', 't/'].map((prefix) => state.names().filter((one) => one.startsWith(prefix)).length);
      assert.equal(counts, [state.get('!count'), state.get('!count')]);
    }
  }
});

t('each partition gets the series of panes of each other one once', async () => {
  const partitions = await new Partitions(OPERATORS.panes).open(4);
  partitions.feed(salesOf(1, 100));
  const seriesIn = ({ state }: OperatorBench) => state.names().filter((name) => name.startsWith('q\0')).length;
  const total = partitions.benches.reduce((sum, bench) => sum + seriesIn(bench), 0);
  await partitions.grow(5, 30);
  assert.equal(partitions.benches.map(seriesIn), Array(5).fill(total));
});

t('the highest watermark counts, so a closed window does not open again in any partition', async () => {
  const partitions = await new Partitions({
    use: 'window',
    options: { tumbling: { sizeMs: 10_000 }, aggregates: { count: { by: 'count' } } },
  }).open(2);
  const at = (seconds: number, keys: readonly string[]) =>
    keys.map((partitionkey) => ({ type: 't', partitionkey, time: second(seconds) }));
  const ahead = KEYS.filter((key) => partitionOfKey(key, 2) === 1);
  partitions.feed([...at(1, KEYS), ...at(15, ahead)]);
  await partitions.grow(3);
  partitions.feed(at(2, ahead));
  const results = partitions.finish();
  assert.is(results.filter((one) => one.includes('"late"')).length, ahead.length);
  assert.is(results.filter((one) => one.includes(`@${second(0)}`)).length, KEYS.length);
});

const COUNT = { count: { by: 'count' } } as const;
const LATER_STEPS: Record<string, (values: Stream<unknown>) => Stream<unknown>> = {
  'tumbling window': (values) => values.window({ tumbling: { sizeMs: 10_000 } }).aggregate(COUNT),
  'hopping window': (values) => values.window({ hopping: { sizeMs: 10_000, everyMs: 2000 } }).aggregate(COUNT),
  session: (values) => values.window({ session: { gapMs: 3000 } }).aggregate(COUNT),
  'sliding window': (values) => values.window({ sliding: { sizeMs: 10_000 } }).aggregate(COUNT),
  join: (values) => withoutPartners(values, 5000),
};

function withoutPartners(values: Stream<unknown>, withinMs: number): Stream<unknown> {
  const none = values.filter(() => false);
  return values.join(none, { withinMs, unmatched: 'left' });
}

for (const [name, later] of Object.entries(LATER_STEPS)) {
  t(`a ${name} gets what an earlier step holds during a growth, and what was late stays late`, async () => {
    const use = definePipeline('steps', (from) => {
      const values = from('in');
      const only = (kind: string) => values.filter((value) => value === kind);
      return later(withoutPartners(only('held'), 60_000).merge(only('direct'))).to('out');
    });
    const [behind = [], ahead = []] = [0, 1].map((one) => KEYS.filter((key) => partitionOfKey(key, 2) === one));
    const at = (seconds: number, keys: readonly string[], data = 'held') =>
      keys.map((key) => ({ id: `${key}${seconds}`, type: 't', partitionkey: key, time: second(seconds), data }));
    const resultsAfter = async (growths: readonly number[], stepsMax = 0) => {
      const partitions = await new Partitions({ use }).open(2);
      partitions.feed([...at(100, behind), ...at(101, behind), ...at(112, behind)]);
      partitions.feed([...at(1, ahead), ...at(140, ahead), ...at(201, ahead, 'ignored')]);
      for (const bench of partitions.benches) partitions.tick(bench);
      for (const to of growths) await partitions.grow(to, stepsMax);
      partitions.feed([...at(125, ahead, 'direct'), ...at(202, KEYS)]);
      // Each partition numbers the results of a sliding window itself.
      return partitions
        .finish()
        .map((one) => one.replace(/\b(in|out)\d+/, '$1'))
        .sort();
    };
    const expected = await resultsAfter([]);
    assert.is(expected.filter((one) => one.includes('"late"')).length, ahead.length);
    for (let stepsMax = 0; stepsMax < 60; stepsMax += 7) assert.equal(await resultsAfter([3], stepsMax), expected);
    assert.equal(await resultsAfter([3, 5, 10]), expected);
  });
}

t('of two clocks, a hold keeps back only what neither has released', () => {
  const [free, held] = [
    [50, 1],
    [90, 2, 0, 20],
  ];
  assert.equal(laterClock(free, held, 10), [90, 2, 0, 40]);
  assert.equal(laterClock(held, [100, 1], 10), [100, 2, 0]);
});

t('the heirs of a partition are the partitions that can get its keys', () => {
  for (const [from, to] of [
    [1, 4],
    [2, 3],
    [4, 6],
    [3, 12],
  ] as const) {
    const keys = Array.from({ length: 500 }, (_, at) => `key-${at}`);
    for (let partition = 0; partition < from; partition += 1) {
      const homes = keys.filter((key) => partitionOfKey(key, from) === partition).map((key) => partitionOfKey(key, to));
      assert.equal(new Set([...heirsOf(partition, { from, to }), partition]), new Set([...homes, partition]));
    }
  }
});

t('state outside the partition of its key is an obstacle', async () => {
  const partitions = await new Partitions(OPERATORS.tumbling).open(2);
  partitions.benches[1 - partitionOfKey('a', 2)]?.feed({ partitionkey: 'a', time: second(1), data: { n: 1 } });
  assert.match(String(partitions.refusal(4)), /key "a" in partition \d, where that key does not belong/);
});

t('while windows pass a change of their options, a topic grows only to a multiple', async () => {
  const partitions = await new Partitions(OPERATORS.tumbling).open(2);
  const events = salesOf(1, 100);
  partitions.feed(events.slice(0, 50));
  await partitions.open(2, { tumbling: { sizeMs: 60_000 } });
  partitions.feed(events.slice(50));
  assert.match(String(partitions.refusal(3)), 'Grow to a multiple of 2 partitions, such as 4');
  assert.is(partitions.refusal(4), null);
});

t('partitions that an upgrade joins into one keep the lower watermark, so a backlog of one is not late', async () => {
  const joined = await new Partitions({
    use: 'window',
    options: { tumbling: { sizeMs: 10_000 }, aggregates: { count: { by: 'count' } } },
  }).open(2);
  const [ahead = '', behind = ''] = [0, 1].map((at) => KEYS.find((key) => partitionOfKey(key, 2) === at));
  const event = (partitionkey: string, at: number) => ({ type: 't', partitionkey, time: second(at) });
  joined.feed([event(ahead, 100), event(behind, 1)]);
  const tables = joined.benches.map(({ state }) => state);
  for (const partition of [0, 1]) Array.from(movesOutOf(partition, joined.placed, tables, { from: 2, to: 1 }));
  (await joined.open(1)).feed([event(behind, 2), event(ahead, 101)]);
  assert.equal(joined.results.length, 1);
  assert.match(joined.results.join(), '"count":2');
});

t.run();
