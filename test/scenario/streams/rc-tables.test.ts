/** The operators `keep`, `keyBy` and `groupBy` of an rc file, and its `threads`. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from '../../../runtime/app/index.ts';
import { testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Site, valuesOf } from './backfill-support.ts';
import { at, TEN_SECONDS, timeAt } from './support.ts';

const t = suite('scenario/streams/rc-tables', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const EVER = 1e12;
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
const use = (name: string, options?: object) => ({ use: name, options });
const summing = (of: string, more?: object) =>
  use('window', { ...TEN_SECONDS, aggregates: { sum: { by: 'sum', of } }, ...more });
const above = (limit: number, more?: object) => use('filter', { where: { part: 'data.n', above: limit }, ...more });

function deploy(operators: readonly object[], more?: object): Promise<Runtime> {
  return site.deploy(unchecked({ name: 'p', topic: 'numbers', operators, ...more }));
}

function kitOf(operators: readonly object[], more?: object) {
  return testTopology(unchecked({ pipelines: [{ name: 'p', topic: 'in', operators, ...more }] }));
}

async function feed(app: Runtime, events: readonly ReturnType<typeof at>[]): Promise<void> {
  await app.publish('numbers', events);
  await app.catchUp('p');
}

async function sumsOf(app: Pick<Runtime, 'historyOf'>, key: string): Promise<unknown[]> {
  const history = unchecked<readonly { readonly sum: unknown }[]>(await app.historyOf('p', key));
  return history.map(({ sum }) => sum);
}

t('a kept window takes late events, and its sum of no values is null', async () => {
  await using kit = await kitOf([summing('data.n', { early: true }), use('keep', { historyMs: EVER })]);
  await kit.publish('in', [at(1, 'a', { n: 1 }), at(35, 'a', { n: 2 }), at(2, 'a', { n: 4 }), at(12, 'a', {})]);
  assert.equal(await sumsOf(kit, 'a'), [5, null, 2]);
  assert.equal(kit.deadLetters('p'), []);
});

t('behind keep, the results of a window have the same type, time and data as without it', async () => {
  const results = async (...between: readonly object[]) => {
    await using kit = await kitOf([summing('data.n', { type: 'ten' }), ...between], { to: 'out' });
    await kit.publish('in', [at(1, 'a', { n: 1 }), at(2, 'a', { n: 2 }), at(15, 'a', { n: 4 })]);
    return kit
      .events('out')
      .map(({ event: { id, type, time, partitionkey, data } }) => ({ id, type, time, partitionkey, data }));
  };
  const plain = await results();
  assert.equal(
    plain.map(({ time }) => time),
    [timeAt(10)],
  );
  assert.equal(await results(use('keep')), plain);
});

t('only the events that reach a kept window move its clock', async () => {
  await using kit = await kitOf([above(0), summing('data.n'), use('keep')]);
  await kit.publish('in', [at(1, 'a', { n: 1 }), at(50, 'a', { n: 0 })]);
  assert.is(await kit.stateOf('p', 'a'), undefined);
  await kit.publish('in', [at(11, 'a', { n: 1 })]);
  assert.is(unchecked<{ sum: number }>(await kit.stateOf('p', 'a')).sum, 1);
});

t('a row leaves its group when it moves, stops matching or is deleted', async () => {
  const aggregates = { rows: { by: 'count' }, large: { by: 'sum', of: 'data.n', where: { part: 'data.n', above: 1 } } };
  const shape = use('map', { data: { rows: 'data.rows', large: 'data.large' } });
  await using kit = await kitOf([
    above(0, { deletes: true }),
    use('groupBy', { by: 'data.city', aggregates }),
    shape,
    use('keep'),
  ]);
  const row = (second: number, key: string, city: string, n: number) => at(second, key, { city, n });
  await kit.publish(
    'in',
    KEYS.slice(0, 5).map((key, n) => row(1, key, 'Oslo', n + 1)),
  );
  await kit.publish('in', [row(2, 'b', 'Rome', 2), row(2, 'c', 'Oslo', 0), at(2, 'd', null)]);
  assert.equal(await valuesOf(kit, 'p'), { Oslo: { rows: 2, large: 5 }, Rome: { rows: 1, large: 2 } });
});

t('the handler after keep gets a pipeline of its own, and every event', async () => {
  const seen: unknown[] = [];
  await using kit = await kitOf([use('keep')], { handler: ({ data }: { data: unknown }) => void seen.push(data) });
  await kit.publish('in', [at(1, 'a', 1), at(2, 'a', 2)]);
  assert.equal([seen, await kit.stateOf('p', 'a')], [[1, 2], 2]);
});

t('a redrive continues at the step that has refused its event, and passes no earlier operator again', async () => {
  await using kit = await kitOf([use('dedupe'), use('tee', { to: 'copies' }), use('keep')], { to: 'copies' });
  await kit.publish('in', [{ type: 'value', data: 1 }]);
  const copies = kit.events('copies').length;
  await kit.redrive('p');
  assert.equal(
    kit.deadLetters('p').map(({ setAside }) => setAside?.cause),
    ['no-key'],
  );
  assert.is(kit.events('copies').length, copies);
});

t('operators that would give a wrong table are refused, with what to write', async () => {
  const group = use('groupBy', { by: 'data.city' });
  const refusalOf = (operators: readonly object[], more?: object) =>
    deploy(operators, more).then(
      () => 'none',
      (error: Error) => error.message,
    );
  assert.match(await refusalOf([above(0), group, use('keep')]), 'With "deletes": true, a row that stops matching');
  assert.match(
    await refusalOf([use('keep', { name: 'rows' }), use('dedupe'), group, use('keep')]),
    'operator dedupe cannot stand',
  );
  assert.match(await refusalOf([use('keep', { historyMs: 1 })]), 'historyMs needs the results of a window');
  assert.match(
    await refusalOf([group, use('keep')], { generator: use('interval', { everyMs: 1000 }) }),
    'one partition, or no generator',
  );
});

for (const threads of [0, 2]) {
  t(
    `with ${threads} threads, keyBy brings a key's events together from all partitions, through a restart`,
    async () => {
      const operators = [
        use('dedupe', { by: ['data.id'] }),
        use('keyBy', { by: 'data.city' }),
        summing('data.n', { early: true }),
        use('keep', { historyMs: EVER }),
      ];
      const events = (second: number) =>
        KEYS.map((key) => at(second, key, { id: `${key}${second}`, city: 'Oslo', n: 1 }));
      await feed(await deploy(operators, { threads }), events(1));
      const app = await deploy(operators, { threads });
      await feed(app, [...events(1), ...events(12), ...events(2)]);
      assert.equal(await sumsOf(app, 'Oslo'), [12, 6]);
      const [status] = (await app.status()).pipelines.pipelines;
      assert.equal(
        status?.steps?.map(({ name, in: count }) => (name === 'keep' ? name : `${name} ${count}`)),
        ['dedupe 18', 'keyBy 12', 'window 12', 'keep'],
      );
    },
  );
}

t('operators with state continue on threads, and back on the main thread', async () => {
  const operators = [
    use('dedupe', { by: ['partitionkey', 'data.n'] }),
    summing('data.n'),
    use('tee', { to: 'copies' }),
  ];
  const run = async (threads: number, second: number, n: number) => {
    const topics = { numbers: { partitions: 2 }, copies: {} };
    const sums = { name: 'sums', topic: 'out', operators: [use('keep')] };
    const app = await site.deploy(unchecked(null), {
      topics,
      pipelines: [{ name: 'p', topic: 'numbers', operators, threads, to: 'out' }, sums],
    });
    await feed(
      app,
      KEYS.flatMap((key) => [at(second, key, { n }), at(second, key, { n: 1 })]),
    );
    assert.is((await app.status()).pipelines.pipelines.find(({ name }) => name === 'p')?.threads?.length ?? 0, threads);
    return app;
  };
  await run(0, 1, 2);
  await run(2, 2, 4);
  await run(0, 3, 8);
  const app = await run(2, 12, 16);
  await app.catchUp('sums');
  const sums = Object.values(await valuesOf(app, 'sums')).map((value) => unchecked<{ sum: number }>(value).sum);
  assert.equal(
    sums,
    KEYS.map(() => 15),
  );
});

t("on a thread, a user's operator fails only the event for which it stores no plain JSON", async () => {
  const path = join(site.directory.path, 'sets.mjs');
  const apply = `(event, { state }) => (state.put(event.partitionkey, event.data ? [1] : new Set()), [{ event, topic: null }])`;
  writeFileSync(
    path,
    `export default { name: 'sets', apply: ({ hooks }) => hooks.operator.for('sets').tap(() => ({ create: () => ({ apply: ${apply} }) })) };`,
  );
  const app = await deploy([use(path), use('keep')], { threads: 1 });
  await feed(app, [at(1, 'a', 1), at(2, 'b', 0), at(3, 'c', 1)]);
  assert.equal(await valuesOf(app, 'p'), { a: 1, c: 1 });
  assert.match((await app.deadLetters('p')).map(({ cause }) => cause.message).join(), 'the entry "b" of operator sets');
});

t('a deploy that adds keep computes its past, through the operators before it', async () => {
  const window = summing('data.n', { early: true });
  let app = await deploy([above(1), window], { to: 'out' });
  await feed(app, [at(1, 'a', { n: 1 }), at(2, 'a', { n: 2 }), at(11, 'a', { n: 4 })]);
  app = await deploy([above(1), window, use('keep', { historyMs: EVER })]);
  await feed(app, [at(12, 'a', { n: 8 })]);
  assert.equal(await sumsOf(app, 'a'), [2, 12]);

  app = await deploy([above(0), window, use('keep', { historyMs: EVER })]);
  await app.backfill('p');
  assert.equal(await sumsOf(app, 'a'), [3, 12]);
});

t('a backfill is refused behind an operator with state', async () => {
  const app = await deploy([use('dedupe'), use('keep')]);
  assert.match(await app.backfill('p').then(String, String), 'operator dedupe has state');
});

t.run();
