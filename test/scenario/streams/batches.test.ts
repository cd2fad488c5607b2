/** A batch changes each entry once, and builds only the results that it keeps. Nothing else shows that (E725, E726). */

import type { Cell } from '../../../core/events/operators/cells.ts';
import { JoinedChanges } from '../../../core/events/operators/joined-changes.ts';
import { StateTable } from '../../../core/events/operators/state-table.ts';
import { SortedKeys } from '../../../core/events/state/sorted-keys.ts';
import type { EventInit } from '../../../core/hooks/index.ts';
import { REVERSIBLE } from '../../../plugins/streams/aggregates/reversible.ts';
import { definePipeline, type PipelineDefinition } from '../../../plugins/streams/index.ts';
import { LazyResults } from '../../../plugins/streams/windows/windows.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { dashboardOf, eventsOf } from '../../programs/dashboard.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/batches', { timeoutMs: 120_000 });
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

/** Calls `see` after each call of a method, until the test ends. */
function spyOn(owner: object, name: string, see: (result: unknown, self: unknown, args: unknown[]) => void): void {
  const method = Reflect.get(owner, name);
  Reflect.set(owner, name, function (this: unknown, ...args: unknown[]) {
    const result = Reflect.apply(method, this, args);
    see(result, this, args);
    return result;
  });
  cleanUps.push(() => Reflect.set(owner, name, method));
}

function countCalls(...methods: readonly (readonly [owner: object, name: string])[]): { count: number } {
  const calls = { count: 0 };
  for (const [owner, name] of methods) spyOn(owner, name, () => (calls.count += 1));
  return calls;
}

/** Each result of a window reads its fields once, and each of a group asks for its `distinct`. */
const countResults = () => countCalls([LazyResults, 'read'], [REVERSIBLE.distinct, 'result']);

async function open(definition: PipelineDefinition): Promise<TestTopology> {
  const topology = await testTopology({ handlers: [definition] });
  cleanUps.push(() => topology.close());
  return topology;
}

async function stepsOf(topology: TestTopology, pipeline: string): Promise<readonly string[]> {
  const { steps = [] } = await topology.statusOf(pipeline);
  return steps.map((step) => `${step.name} ${step.in} ${step.out}`);
}

function fail(): never {
  throw new Error('a bad value');
}

const same = (value: number): number => value;
const VARIETY = { ...SUM, different: { by: 'distinct', of: same }, most: { by: 'top', of: same, max: 3 } } as const;
const TABLES = ['early', 'recent', 'visits', 'counted', 'closed', 'totals'];

/** Each kind of step that has drafts or lazy results. The last branch fails for a negative value, after all others have taken it. */
function tablesOf(onValue: (value: number) => void = () => {}) {
  return definePipeline('tables', (from) => {
    const values = from(numbers).tap(onValue);
    return [
      values.window(TEN_SECONDS, { early: true }).aggregate(VARIETY).keep({ name: 'early', historyMs: 1e6 }),
      values
        .window({ sliding: { sizeMs: 7000 } })
        .aggregate(VARIETY)
        .keep({ name: 'recent' }),
      values
        .window({ session: { gapMs: 3000 } }, { name: 'visit', early: true })
        .aggregate(VARIETY)
        .keep({ name: 'visits', historyMs: 1e6 }),
      values
        .window({ sliding: { sizeMs: 7000 } }, { name: 'numeric' })
        .aggregate({ ...SUM, different: VARIETY.different })
        .keep({ name: 'counted' }),
      values
        .window({ session: { gapMs: 3000 } }, { name: 'ended' })
        .aggregate(VARIETY)
        .keep({ name: 'closed' }),
      values.scan((total, value) => total + value, 0).keep({ name: 'totals' }),
      values.filter((value) => value < 0 && fail()).to('nowhere'),
    ];
  });
}

/** Enough different values for pieces, and a pause after each hundred. */
const VALUES = Array.from({ length: 300 }, (_, index) =>
  at(index / 10 + 4 * Math.floor(index / 100), index % 3 === 0 ? 'a' : 'b', (index * 7) % 41),
);

function keptIn(reader: Pick<TestTopology, 'stateOf' | 'historyOf'>) {
  const ofKey = (key: string) => [
    ...TABLES.map((table) => reader.stateOf(`tables/${table}`, key)),
    ...['early', 'visits'].map((table) => reader.historyOf(`tables/${table}`, key)),
  ];
  return Promise.all(['a', 'b'].flatMap(ofKey));
}

let expected: Promise<{ readonly kept: unknown; readonly steps: readonly string[] }> | undefined;

/** What the values lead to if each has its own batch. */
function oneByOne() {
  expected ??= open(tablesOf()).then(async (topology) => {
    for (const value of VALUES) await topology.publish(numbers, value);
    return { kept: await keptIn(topology), steps: await stepsOf(topology, 'tables') };
  });
  return expected;
}

t(
  'a stored hit of a dashboard costs at most one write by name, one sorted key, and the result of its visit',
  async () => {
    const hits = 5000;
    const topology = await open(dashboardOf(definePipeline));
    await topology.pause('site');
    await topology.publish('hits', eventsOf({ hits, sites: 1, everyMs: 20_000 }));
    const changes = countCalls([StateTable.prototype, 'put']);
    const sorted = countCalls([SortedKeys.prototype, 'add'], [SortedKeys.prototype, 'delete']);
    const results = countResults();
    let records = 0;
    spyOn(JoinedChanges.prototype, 'records', (built) => (records += (built as { count: number }).count));
    await topology.resume('site');
    await topology.catchUp('site');
    const [perHit, seen] = [
      (count: number) => Math.round((10 * count) / hits) / 10,
      { changes, sorted, results, records },
    ];
    assert.ok(Math.min(changes.count, results.count, records) > 0, JSON.stringify(seen));
    assert.ok(perHit(changes.count) <= 1 && perHit(sorted.count) <= 1, JSON.stringify(seen));
    assert.ok(perHit(results.count) <= 0.3 && perHit(records) <= 1, JSON.stringify(seen));
  },
);

t('a batch builds one early result for each key and window that only keep gets, and status counts all', async () => {
  const topology = await open(
    definePipeline('sums', (from) =>
      from(numbers).window(TEN_SECONDS, { early: true }).aggregate(VARIETY).keep({ name: 'open' }),
    ),
  );
  const results = countResults();
  await topology.publish(numbers, VALUES.slice(0, 90));
  assert.is(results.count, 2);
  assert.match((await stepsOf(topology, 'sums')).slice(1).join(), /^window 90 90,\S+ 90 90$/);
});

t('two tables keep the same lazy results, and only one of them has a history', async () => {
  const topology = await open(
    definePipeline('sums', (from) => {
      const sums = from(numbers).window(TEN_SECONDS, { early: true }).aggregate(SUM);
      return [sums.keep({ name: 'all', historyMs: 1e6 }), sums.keep({ name: 'latest' })];
    }),
  );
  await topology.publish(numbers, [at(1, 'a', 1), at(2, 'a', 2)]);
  const kept = await Promise.all(['all', 'latest'].map((table) => topology.stateOf(`sums/${table}`, 'a')));
  assert.equal(
    kept.map((one) => (one as { sum: number } | undefined)?.sum),
    [3, 3],
  );
  assert.equal(await topology.historyOf('sums/all', 'a'), [kept[0]]);
});

t('one batch keeps and counts the same as a batch for each value', async () => {
  const topology = await open(tablesOf());
  await topology.publish(numbers, VALUES);
  assert.equal({ kept: await keptIn(topology), steps: await stepsOf(topology, 'tables') }, await oneByOne());
});

t('an event that fails leaves no trace in its batch, and no function runs again for it', async () => {
  let calls = 0;
  const topology = await open(tablesOf(() => (calls += 1)));
  // Each would also close a session, and move the sliding window.
  const events = VALUES.flatMap((value, index) => (index % 50 === 49 ? [value, at(index, 'a', -1)] : [value]));
  await topology.publish(numbers, events);
  assert.equal([await keptIn(topology), topology.deadLetters().length], [(await oneByOne()).kept, 6]);
  assert.is(calls, events.length);
});

t('a result that cannot be kept fails alone, and leaves the one before it', async () => {
  const rules = {
    ...SUM,
    text: { by: 'last', of: (value: number) => 'x'.repeat(value === 3 ? 1_000_000 : 1) },
  } as const;
  const topology = await open(
    definePipeline('sums', (from) =>
      from(numbers).window(TEN_SECONDS, { early: true }).aggregate(rules).keep({ name: 'open' }),
    ),
  );
  const growing = [1, 2, 3].map((value) => at(1, 'large', value));
  await topology.publish(numbers, [...growing, at(1, 'infinite', 1e308), at(1, 'infinite', 1e308)]);
  const sumOf = async (key: string) => ((await topology.stateOf('sums/open', key)) as { sum: number }).sum;
  assert.equal([await sumOf('large'), await sumOf('infinite'), topology.deadLetters().length], [3, 1e308, 2]);
});

t('a function that keeps its context later sees the event that it has got', async () => {
  const contexts: { readonly event: { readonly data?: unknown; readonly partitionkey?: string } }[] = [];
  const remember = (value: number, context: (typeof contexts)[number]): number => {
    contexts.push(context);
    return value;
  };
  const topology = await open(
    definePipeline('sums', (from) => {
      const values = from(numbers);
      return [
        values
          .window(TEN_SECONDS)
          .aggregate({ sum: { by: 'sum', of: remember } })
          .keep({ name: 'sums' }),
        values
          .tap(remember)
          .keyBy(() => 'all')
          .scan((total, value) => total + value, 10)
          .keep({ name: 'all' }),
      ];
    }),
  );
  await topology.publish(numbers, [at(1, 'a', 1), at(2, 'b', 2), at(3, 'c', 3)]);
  assert.equal(
    contexts.map(({ event }) => `${event.partitionkey} ${event.data}`),
    ['a 1', 'a 1', 'b 2', 'b 2', 'c 3', 'c 3'],
  );
});

t('a replaced early result still counts for ttlMs, and its key expires within the batch', async () => {
  const hour = { tumbling: { sizeMs: 3_600_000 } };
  const topology = await open(
    definePipeline('sums', (from) =>
      from(numbers).window(hour, { early: true }).aggregate(SUM).keep({ name: 'open', ttlMs: 10_000 }),
    ),
  );
  await topology.publish(numbers, [at(1, 'gone', 1), at(1, 'kept', 1), at(9, 'kept', 2), at(15, 'other', 1)]);
  const sumOf = async (key: string) => ((await topology.stateOf('sums/open', key)) as { sum: number } | undefined)?.sum;
  assert.equal([await sumOf('gone'), await sumOf('kept')], [undefined, 3]);
});

t('if the copy on disk fails while a step changes its state, the batch waits and loses nothing', async () => {
  const kept = (await oneByOne()).kept;
  const topology = await open(tablesOf());
  let faults = 0;
  spyOn(StateTable.prototype, 'change', (_, table, [cell]) => {
    if (faults > 0 || !/^window:visit:0.e/.test((cell as Cell).family.prefix)) return;
    faults += 1;
    (table as StateTable).failure = new Error('a read error');
    throw (table as StateTable).failure;
  });
  await topology.publish(numbers, VALUES);
  assert.equal([faults, await keptIn(topology), topology.deadLetters().length], [1, kept, 0]);
});

/** A real app, in which each value takes so long that its batch lets others in before the next. */
async function slowApp(events: readonly EventInit[], onValue: () => void) {
  const directory = makeTemporaryDirectory('batches');
  const blocker = new Int32Array(new SharedArrayBuffer(4));
  const tables = tablesOf(() => {
    onValue();
    Atomics.wait(blocker, 0, 0, 5);
  });
  const config: object = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines: [tables] };
  const app = await start({ config, cwd: directory.path, env: {}, log() {} });
  cleanUps.push(() => app.close().then(() => directory.remove()));
  await app.pause('tables');
  await app.publish('numbers', events);
  return app;
}

t('a look inside sees what the running batch has changed', async () => {
  const looks: Promise<readonly string[]>[] = [];
  const look = async () => {
    const { rows } = await app.pipelines.keys.held('tables', { key: 'b', limit: 100, charsMax: 1e6, searchMax: null });
    return rows.map(({ kind }) => kind);
  };
  let count = 0;
  const app = await slowApp(VALUES.slice(0, 30), () => ++count === 10 && looks.push(look()));
  // The first look loads its code.
  await look();
  await app.resume('tables');
  await app.catchUp('tables');
  const [during] = await Promise.all(looks);
  assert.ok(during?.includes('visit: open window'), String(during));
  assert.equal(during, await look());
});

t('an erase that comes while a batch runs removes what that has cached', async () => {
  const erases: Promise<unknown>[] = [];
  let count = 0;
  const app = await slowApp(VALUES.slice(0, 30), () => ++count === 10 && erases.push(app.erase('b', { topics: [] })));
  await app.resume('tables');
  await app.catchUp('tables');
  await Promise.all(erases);
  const rowsOf = async (key: string) =>
    (await app.pipelines.keys.held('tables', { key, limit: 100, charsMax: 1e6, searchMax: null })).rows.length;
  assert.equal([erases.length, await rowsOf('b'), (await rowsOf('a')) > 0], [1, 0, true]);
  const states = await Promise.all(TABLES.map((table) => app.stateOf(`tables/${table}`, 'b')));
  assert.equal(
    states,
    TABLES.map(() => undefined),
  );
});

t.run();
