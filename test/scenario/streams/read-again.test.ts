/** What holds when a backfill or a reprocess reads events again: an erase, and what only the user can say about a row's time. */

import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { definePipeline, type From } from '../../../plugins/streams/index.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Service, Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, SUM } from './support.ts';

const t = suite('scenario/streams/read-again', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const ONE = { topics: { numbers: { partitions: 1 }, prices: { partitions: 1 } } };

for (const erased of ['user-1', { prefix: 'user-1' }])
  t(`keyBy and groupBy make an erased key only from later events: ${JSON.stringify(erased)}`, async () => {
    const userOf = (value: number) => `user-${value}`;
    const stream = definePipeline('p', (from) => {
      const values = from(numbers);
      values.keyBy(userOf).scan(add, 0).keep({ name: 'sums' });
      values
        .groupBy(userOf)
        .aggregate(SUM)
        .map(({ sum }) => sum)
        .keep({ name: 'groups' });
    });
    const app = await site.deploy(stream, ONE);
    const tables = async () => {
      await app.catchUp('p');
      return [await valuesOf(app, 'p/sums'), await valuesOf(app, 'p/groups')];
    };
    await app.publish(numbers, [at(1, 'a', 1), at(2, 'b', 1), at(3, 'c', 2)]);
    await app.catchUp('p');
    await app.erase(erased, { topics: [] });
    await app.backfill('p');
    assert.equal(await tables(), [{ 'user-2': 2 }, { 'user-2': 2 }]);
    await app.publish(numbers, at(4, 'd', 1));
    await app.reprocess('p');
    const wanted = { 'user-1': 1, 'user-2': 2 };
    assert.equal(await tables(), [wanted, wanted]);
    const { data } = await app.client().getData('/threadkeeper/pipelines/p/erased-keys/0');
    assert.not.match(String(data), 'user');
  });

t('an erase during a reprocess holds for the events that are still to come', async () => {
  const stream = definePipeline('p', (from) =>
    from(numbers)
      .keyBy((value) => `user-${value}`)
      .scan(add, 0)
      .keep(),
  );
  const app = await site.deploy(stream, ONE);
  await app.publish(numbers, [at(1, 'a', 1), at(2, 'b', 1), at(3, 'c', 2)]);
  await app.catchUp('p');
  await app.pause('p');
  await app.reprocess('p');
  await app.erase('user-1', { topics: [] });
  await app.publish(numbers, at(4, 'd', 1));
  await app.resume('p');
  await app.catchUp('p');
  assert.equal(await valuesOf(app, 'p'), { 'user-1': 1, 'user-2': 2 });
});

t(
  "a reprocess takes an edit of a letter's key, or makes it a letter again if it is for another partition",
  async () => {
    let isStrict = true;
    const checked = (value: number) => (isStrict && value < 0 ? assert.unreachable('negative') : value) as number;
    const app = await site.deploy(definePipeline('p', (from) => from(numbers).map(checked).scan(add, 0).keep()));
    const keyWhere = (isNear: boolean) =>
      [...'bcdefgh'].find((key) => (partitionOfKey(key, 2) === partitionOfKey('a', 2)) === isNear) as string;
    const [near, far] = [keyWhere(true), keyWhere(false)];
    for (const partitionkey of [near, far]) {
      await app.publish(numbers, at(1, 'a', -1));
      await app.catchUp('p');
      const [letter] = await app.deadLetters('p');
      const edited = { ...propertiesOf(letter?.event), partitionkey, data: 1 };
      await app.pipelines.redrive({ pipeline: 'p', limit: 1, edited: unchecked(edited) });
      await eventually(async () => (await app.stateOf('p', partitionkey)) === 1);
    }
    isStrict = false;
    await app.reprocess('p');
    await app.catchUp('p');
    assert.equal([await valuesOf(app, 'p'), (await app.deadLetters('p')).length], [{ [near]: 1 }, 1]);
    await app.pipelines.redrive({ pipeline: 'p' });
    await eventually(async () => (await app.stateOf('p', far)) === 1);
    assert.equal(await valuesOf(app, 'p'), { [near]: 1, [far]: 1 });
  },
);

t('an erase, a reprocess and a reload that are refused leave a backfill running', async () => {
  const service = new Service();
  const stream = definePipeline('p', (from) => from(numbers).mapAsync(service.call).scan(add, 0).keep());
  const app = await site.deploy(stream, ONE);
  await app.publish(numbers, at(1, 'a', 1));
  await app.catchUp('p');
  service.close();
  const backfill = app.backfill('p');
  await eventually(() => service.waiting > 0);
  await assert.rejects(app.erase('a', { topics: ['unknown'] }), /no topic unknown/);
  await assert.rejects(app.reprocess('p', { from: { offset: 99 } }), /beyond the end/);
  await assert.rejects(site.reload(stream, { topics: { numbers: { partitions: 1, propagator: 'unknown' } } }));
  service.open();
  assert.equal((await backfill).tables, ['p']);
});

async function billing(options: Parameters<From>[1]) {
  const stream = definePipeline('p', (from) =>
    from(numbers)
      .lookup(from('prices', options))
      .scan((sum, { left, right }) => sum + left * Number(right), 0)
      .keep(),
  );
  const app = await site.deploy(stream, ONE);
  await app.catchUp('p');
  return app;
}

async function importOrders() {
  const app = await billing({});
  await app.publish('prices', { type: 'price', partitionkey: 'tea', data: 400 });
  await app.catchUp('p');
  await app.publish(numbers, [at(1, 'tea', 2), at(2, 'tea', 1), at(3, 'unknown', 1)]);
  await app.catchUp('p');
  return app;
}

t('a value that is older than a row without a time is a dead letter, until the rows have always held', async () => {
  let app = await importOrders();
  const letters = await app.deadLetters('p');
  assert.equal([letters.length, await valuesOf(app, 'p')], [2, { unknown: 0 }]);
  assert.match(String(letters[0]?.cause.message), /time: 'event'.*time: \(\) => 0/);
  await assert.rejects(app.backfill('p'), /older than its key's first row/);
  app = await billing({ time: () => 0 });
  assert.equal([await valuesOf(app, 'p'), await app.deadLetters('p')], [{ tea: 1200, unknown: 0 }, []]);
});

t("with time: 'event', it has no row", async () => {
  await importOrders();
  const app = await billing({ time: 'event' });
  await app.backfill('p');
  assert.equal([await valuesOf(app, 'p'), await app.deadLetters('p')], [{ tea: 0, unknown: 0 }, []]);
});

t.run();
