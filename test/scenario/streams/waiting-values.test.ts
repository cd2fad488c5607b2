/** The values that wait in `lookup` and `process`, through an undo, a restart, an erase and a growth. */

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { StateTable } from '../../../core/events/operators/state-table.ts';
import { UnavailableError } from '../../../core/hooks/index.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { Prng } from '../../simulation/prng.ts';
import { eventually } from '../../support/eventually.ts';
import { grow } from '../../support/growth-results.ts';
import { operatorBench } from '../../support/operator-bench.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../support/temporary-directory.ts';
import { readVisible } from '../../support/topic-progress.ts';
import { unchecked } from '../../support/unchecked.ts';
import { at, numbers, timeAt } from './support.ts';

const t = suite('scenario/streams/waiting-values', { timeoutMs: 180_000 });
let folder: TemporaryDirectory;
let app: Runtime | undefined;
let away: string | null;

t.before.each(() => {
  folder = makeTemporaryDirectory('waiting-values');
  away = null;
});
t.after.each(async () => {
  await app?.close();
  app = undefined;
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  folder.remove();
});

function sorting(seconds: number) {
  return definePipeline('sorted', (from) =>
    from(numbers, { outOfOrderMs: 1000 * seconds })
      .process<number, number>({
        handle(value, { key, state = 0 }) {
          if (key === away) throw new UnavailableError('away');
          return { state: state + 1, emit: [value] };
        },
      })
      .to('out'),
  );
}

const upTo = (count: number): readonly number[] => Array.from({ length: count }, (_, index) => index);

/** Ends a batch. @returns the names of the entries that it has changed, without the clocks and the record of what it has read */
function commit(table: StateTable): readonly string[] {
  const names = table.changes().map(({ key }) => key);
  table.commit();
  return names.filter((name) => !name.endsWith('!clock') && name !== '!read');
}

t('a value of lookup that is due at once changes no entry but the clocks and the counter', async () => {
  const priced = definePipeline('priced', (from) => {
    const all = from(numbers);
    const [sales, prices] = [all.filter((value) => value >= 0), all.filter((value) => value < 0, { deletes: false })];
    return sales.lookup(prices).to('out');
  });
  const bench = await operatorBench(priced, undefined, new StateTable({ hasParts: true }));
  bench.feed(at(0, 'tea', -4));
  bench.feed(at(1, 'tea', 1));
  commit(bench.state);
  assert.equal(bench.feed(at(2, 'tea', 2))[0]?.event.data, { left: 2, right: -4 });
  assert.equal(
    commit(bench.state).map((name) => name.split('\0')[1]),
    ['!next'],
  );
});

t('values leave in the order of time and arrival, whatever the batches are, and whichever are undone', async () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const random = new Prng(seed);
    const table = new StateTable({ hasParts: true });
    const bench = await operatorBench(sorting(60), undefined, table);
    const events = upTo(600).map((n) => at(Math.floor(n / 4) + random.below(60), `k${random.below(5)}`, n));
    const left: unknown[] = [];
    for (let next = 0, committed = { next, left: 0 }; next < events.length;) {
      const savepoint = table.savepoint();
      const outputs = bench.feed(events[next] as (typeof events)[number]);
      if (random.chance(0.1)) table.undoTo(savepoint);
      else {
        left.push(...outputs.map(({ event }) => event.data));
        next += 1;
      }
      table.endEvent();
      if (random.chance(seed % 2 === 0 ? 0.02 : 0.1)) {
        commit(table);
        committed = { next, left: left.length };
      } else if (random.chance(0.005)) {
        table.rollback();
        [next, left.length] = [committed.next, committed.left];
      }
    }
    commit(table);
    assert.is(bench.operator.countDue?.(table, Infinity, 1000), events.length - left.length);
    const rest = ['k0', 'k1', 'k2', 'k3', 'k4'].flatMap((key) => [
      ...(bench.operator.inspect?.(key, table, 1000) ?? []),
    ]);
    assert.is(rest.filter(({ kind }) => kind.endsWith('waiting value')).length, events.length - left.length);
    for (const second of [1000, 1000, 1000])
      left.push(...bench.feed(at(second, 'end', -1)).map(({ event }) => event.data));
    const sorted = events.toSorted((one, other) => String(one.time).localeCompare(String(other.time)));
    assert.equal(
      left,
      sorted.map(({ data }) => data),
      `seed ${seed}`,
    );
  }
});

async function open(seconds: number, partitions: number): Promise<Runtime> {
  const topics = { numbers: { partitions }, out: { partitions: 1 } };
  const pipelines = [sorting(seconds), { name: 'sorted', handling: { retry: { delayMs: 5, maxDelayMs: 50 } } }];
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', topics, pipelines };
  app = await start({ config: unchecked(config), cwd: folder.path, env: {}, log() {} });
  return app;
}

async function workOff(runtime: Runtime, events: readonly ReturnType<typeof at<number>>[]): Promise<void> {
  await runtime.pause('sorted');
  for (let from = 0; from < events.length; from += 1000)
    await runtime.publish('numbers', events.slice(from, from + 1000));
  await runtime.resume('sorted');
  await runtime.catchUp('sorted');
}

/** By key, in their order. */
async function resultsOf(runtime: Runtime): Promise<Record<string, unknown[]>> {
  const results: Record<string, unknown[]> = {};
  await readVisible(runtime, 'out', ({ event: { partitionkey = '', data } }) => {
    results[partitionkey] ??= [];
    results[partitionkey].push(data);
  });
  return results;
}

t(
  'values on disk continue after a restart, an erase, a growth and an outage, and the erased key leaves no trace',
  async () => {
    process.env.TK_TEST_OPERATOR_CACHE_BYTES = '20000';
    const keyOf = (n: number): string => (n === 190 || n === 900 ? 'departed-user' : `k${n % 7}`);
    const events = upTo(3000).map((n) => at(n, keyOf(n), n));
    const first = await open(1000, 2);
    await workOff(first, events.slice(0, 600));
    await workOff(first, events.slice(600, 1200));
    await first.stop();
    const runtime = await open(1000, 2);
    await runtime.erase('departed-user', { topics: ['out'] });
    const paths = readdirSync(folder.path, { recursive: true, encoding: 'utf8' }).map((name) =>
      join(folder.path, name),
    );
    const files = paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
    assert.equal(
      files.filter((path) => readFileSync(path).includes('departed-user')),
      [],
    );
    await workOff(runtime, events.slice(1200, 2000));
    await grow(runtime, 3, 'numbers');
    await workOff(runtime, events.slice(2000));
    away = 'k3';
    const advanced = runtime.advanceTime('sorted', timeAt(20_000));
    const finished = async () =>
      Object.values(await resultsOf(runtime)).filter((values) => Number(values.at(-1)) > 2990);
    await eventually(async () => (await finished()).length === 6);
    away = null;
    await advanced;
    const keys = upTo(7).map((n) => `k${n}`);
    const expected = keys.map((key) => [key, upTo(3000).filter((n) => keyOf(n) === key)]);
    assert.equal(await resultsOf(runtime), Object.fromEntries(expected));
  },
);

t.run();
