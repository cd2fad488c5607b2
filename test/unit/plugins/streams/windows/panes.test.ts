import { StateTable } from '../../../../../core/events/operators/state-table.ts';
import window from '../../../../../plugins/operators/window.ts';
import { groupOfPanes, movedPaneEntry } from '../../../../../plugins/streams/windows/pane-names.ts';
import { seededChance } from '../../../../../runtime/testing/seeded-chance.ts';
import {
  hoppingOptions,
  LAST_STEP,
  PANE_AGGREGATES,
  pickOf,
  play,
  playRest,
  type Step,
  storyOf,
} from '../../../../support/hopping-stories.ts';
import { type OperatorBench, operatorBench, second } from '../../../../support/operator-bench.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('plugins/streams/windows/panes', { timeoutMs: 120_000 });

const MINUTE_MS = 60_000;
/** A window with `collect` has no panes. */
const UNPANED = { unpaned: { by: 'collect', of: 'id', max: 1 } };
const withoutUnpaned = (seen: unknown): string => JSON.stringify(seen).replaceAll(/,\\?"unpaned\\?":\[[^\]]*\]/g, '');
const everyMinute = (minutes: number) => ({ hopping: { sizeMs: minutes * MINUTE_MS, everyMs: MINUTE_MS } });
const at = (seconds: number, partitionkey = 'k') => ({ time: second(seconds), partitionkey, data: {} });
const hasPanes = ({ state }: OperatorBench): boolean => state.names().some((name) => groupOfPanes(name) !== null);

/** What the engine and the tools ask. */
function viewOf({ operator, state }: OperatorBench) {
  const outlook = operator.timed?.outlook(state);
  const due = operator.countDue?.(state, (outlook?.newestMs ?? 0) + 50, 30);
  // An empty window may count as next while earlier ones are still due.
  const dueMs = outlook && Math.max(outlook.dueMs, outlook.freeMs);
  return { dueMs, due, held: ['a', 'a\u0000', 'k7'].map((key) => operator.inspect?.(key, state, 15)) };
}

/** Plays a story with and without panes. @param deploys  the options for each part of it */
async function compare(
  seed: number,
  deploys: (random: () => number, first: ReturnType<typeof hoppingOptions>) => readonly object[],
  changed = (step: Step, _index: number) => step,
) {
  const random = seededChance(seed);
  const first = hoppingOptions(random);
  const steps = [...storyOf(random, first.hopping, 240).map(changed), LAST_STEP];
  const all = deploys(random, first);
  let [bench, expected] = [await operatorBench(window, first), await operatorBench(window, first)];
  const assertSame = (seen: unknown, unpaned: unknown) =>
    assert.is(JSON.stringify(seen), withoutUnpaned(unpaned), `seed ${seed}`);
  for (const options of all) {
    const { nowMs } = bench;
    bench = Object.assign(await operatorBench(window, options, bench.state), { nowMs });
    const unpaned = { ...options, aggregates: { ...Reflect.get(options, 'aggregates'), ...UNPANED } };
    expected = Object.assign(await operatorBench(window, unpaned, expected.state), { nowMs });
    for (const [index, step] of steps.splice(0, Math.ceil(241 / all.length)).entries()) {
      if (index % 10 === 0) assertSame(viewOf(bench), viewOf(expected));
      assertSame(play(bench, step), play(expected, step));
    }
  }
  assertSame(playRest(bench), playRest(expected));
  assert.not.ok(hasPanes(expected));
}

t('results, a look inside and what is due are the same with and without panes', async () => {
  for (const seed of seedsToPlay(6)) await compare(seed, (_, first) => [{ ...first, aggregates: PANE_AGGREGATES }]);
});

t('so they are if some values are large', async () => {
  const aggregates = { ...PANE_AGGREGATES, image: { by: 'last', of: 'data.image' } };
  const withImage = (step: Step, index: number): Step => {
    if (step.type === 'tick' || index % 50 !== 20) return step;
    return { ...step, event: { ...step.event, data: { image: String(index).repeat(3000) } } };
  };
  for (const seed of seedsToPlay(6)) await compare(seed, (_, first) => [{ ...first, aggregates }], withImage);
});

t('so they are through a change of the options', async () => {
  const aggregates = PANE_AGGREGATES;
  for (const seed of seedsToPlay(22)) {
    await compare(seed, (random, first) => {
      const { sizeMs, everyMs } = first.hopping;
      const changed = pickOf<object>(random, [
        { hopping: { sizeMs: 2 * sizeMs, everyMs } },
        { hopping: { sizeMs: sizeMs + everyMs, everyMs: 2 * everyMs } },
        { hopping: undefined, tumbling: { sizeMs } },
        { hopping: undefined, tumbling: { sizeMs: everyMs } },
        { hopping: undefined, session: { gapMs: everyMs }, lateMs: 0 },
        { aggregates: { ...aggregates, sum: aggregates.mean, more: aggregates.count } },
        { aggregates: { ...aggregates, users: { by: 'distinct', of: 'id' }, ids: { by: 'collect', of: 'id' } } },
        { outOfOrderMs: first.outOfOrderMs + 2 * sizeMs },
        { lateMs: first.lateMs + sizeMs },
        { by: 'data.n' },
        { early: true },
      ]);
      const both = [
        { ...first, aggregates },
        { ...first, aggregates, ...changed },
      ];
      return random() < 0.5 ? both : both.toReversed();
    });
  }
});

for (const [name, minutes] of Object.entries({ hour: 60, week: 7 * 24 * 60 })) {
  t(
    `an event in the last ${name}, every minute, writes at most three records, even with a commit of its own`,
    async () => {
      const bench = await operatorBench(window, everyMinute(minutes));
      const counts = { events: 0, records: 0, results: 0 };
      // Each key has an event every other minute, so there are more results than events.
      for (let seconds = 0; seconds < 4 * 3600; seconds += 6) {
        counts.results += bench.feed(at(seconds, `k${counts.events % 20}`)).length;
        counts.events += 1;
        counts.records += bench.state.changes().length;
        bench.state.commit();
      }
      assert.ok(counts.results > counts.events && counts.records <= 3 * counts.events, JSON.stringify(counts));
    },
  );
}

t('a result of a full week reads a few hundred entries, and not its 10,080 panes', async () => {
  let read = 0;
  class CountingTable extends StateTable {
    override range(from: string, below: string, max?: number) {
      const entries = super.range(from, below, max);
      read += entries.length;
      return entries;
    }
  }
  const minutes = 7 * 24 * 60;
  const bench = await operatorBench(window, { ...everyMinute(minutes), aheadMs: 1e15 }, new CountingTable());
  bench.state.limits.isPinned = true;
  for (let minute = 0; minute < minutes; minute += 1) bench.feed(at(60 * minute));
  // Skip the windows of the first week, which would only take time.
  const [[name, series] = []] = bench.state.range('q', 'r');
  bench.state.put(String(name), { ...(series as object), next: Date.parse(second(0)) / MINUTE_MS });
  bench.state.limits.advancedMs = Date.parse(second(60 * minutes));
  read = 0;
  assert.equal(
    bench.tick().map(({ event }) => (event.data as { count: number }).count),
    [minutes],
  );
  assert.ok(read < 700, `${read} entries`);
});

t('no entry has more than one large value, because a record on Kafka has a limit', async () => {
  const aggregates = { image: { by: 'last', of: 'data' } };
  for (const sizeMs of [10 * MINUTE_MS, 10.5 * MINUTE_MS]) {
    const bench = await operatorBench(window, { hopping: { sizeMs, everyMs: MINUTE_MS }, aggregates });
    for (let seconds = 0; seconds < 300; seconds += 20) bench.feed({ ...at(seconds), data: 'x'.repeat(100_000) });
    const largest = Math.max(...bench.state.changes().map(({ value }) => JSON.stringify(value).length));
    assert.ok(largest < 101_000, `${largest} bytes`);
  }
});

t('closed windows leave no entry', async () => {
  const bench = await operatorBench(window, { ...everyMinute(60), idleMs: 1 });
  bench.feed(at(0), at(900, 'other'), at(7200));
  bench.nowMs += 86_400_000;
  playRest(bench);
  assert.equal(bench.state.names(), ['\u0001definition', '!clock']);
});

t('an erase in the middle of a window leaves no trace of its key, and spares the others', async () => {
  const bench = await operatorBench(window, everyMinute(2));
  const { state, operator } = bench;
  const keys = Array.from({ length: 300 }, (_, index) => `key-${1000 + index}`);
  bench.feed(...keys.map((key) => at(0, key)));
  const first = bench.feed(at(600, 'later'));
  const stored = (): string => JSON.stringify(state.range('', '\uffff'));
  for (const name of state.names().filter((one) => operator.keyOfEntry?.(one) === 'key-1200')) {
    operator.onErase?.(name, state);
    state.delete(name);
  }
  assert.not.match(stored(), 'key-1200');
  assert.equal([first.length, playRest(bench).length], [200, 2 * 299 - 200]);
});

t('partitions that have closed up to different times can be poured together', async () => {
  const options = everyMinute(5);
  const [ahead, behind] = [await operatorBench(window, options), await operatorBench(window, options)];
  const grown = await operatorBench(window, options);
  ahead.feed(at(0, 'a'), at(200, 'a'));
  behind.feed(at(0, 'b'), at(70, 'b'));
  for (const [partition, { state }] of [behind, ahead].entries())
    for (const [name, value] of state.range('', '\uffff'))
      grown.state.put(movedPaneEntry(name, String(partition)), value);
  const restOf = (bench: OperatorBench) => [...play(bench, LAST_STEP), ...playRest(bench)];
  assert.equal(restOf(grown).sort(), [...restOf(ahead), ...restOf(behind)].sort());
});

t('a window that is too fine without panes warns', async () => {
  const warningsOf = async (options: object) => (await operatorBench(window, options)).lines.length;
  assert.is(await warningsOf(everyMinute(10_000)), 0);
  assert.is(await warningsOf({ ...everyMinute(2), aggregates: UNPANED }), 0);
  assert.is(await warningsOf({ ...everyMinute(10_000), aggregates: UNPANED }), 1);
});

t.run();
