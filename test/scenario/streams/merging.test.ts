/** A definition continues through a deploy that makes it merge its inputs, and through one that ends the need. */

import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { MapZnodes, testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/merging', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];
const each = <Value>(value: Value) => Object.fromEntries(KEYS.map((key) => [key, value]));

function defined(more: (values: Stream<number>, from: (topic: string) => Stream<unknown>) => void = () => {}) {
  return definePipeline('p', (from) => {
    const values = from(numbers);
    values.scan(add, 0, { name: 'sum' }).keep({ name: 'sums' });
    const windows = values.window(TEN_SECONDS, { name: 'ten' }).aggregate(SUM);
    windows.map(({ sum }) => sum).keep({ name: 'tens', historyMs: 86_400_000 });
    more(values, from);
  });
}

const withTotal = (values: Stream<number>) =>
  values
    .keyBy(() => 'all')
    .scan(add, 0, { name: 'total' })
    .keep({ name: 'totals' });

async function feed(app: Runtime, second: number, value: number): Promise<void> {
  await app.publish(
    numbers,
    KEYS.map((key) => at(second, key, value)),
  );
  await app.catchUp('p');
}

const topicOf = (app: Runtime) => app.pipelines.config.pipelines[0]?.topic;

for (const partitions of [1, 3]) {
  const topics = { topics: { numbers: { partitions } } };

  t(`the first keyBy table continues with the totals and the open windows of ${partitions} partitions`, async () => {
    let app = await site.deploy(defined(), topics);
    await feed(app, 1, 1);
    await app.pause('p');
    await app.publish(
      numbers,
      KEYS.map((key) => at(2, key, 2)),
    );
    app = await site.deploy(defined(withTotal), topics);
    await app.resume('p');
    await feed(app, 3, 4);
    app = await site.deploy(defined(withTotal), topics);
    await feed(app, 11, 8);
    assert.equal([await valuesOf(app, 'p/sums'), await valuesOf(app, 'p/tens')], [each(15), each(7)]);
    assert.equal((await app.status()).findings ?? [], []);
  });
}

t('a definition that has had ticks but no event yet begins to merge', async () => {
  const before = await site.deploy(defined());
  await eventually(async () => (await Array.fromAsync(before.read('p.state'))).length > 0);
  const app = await site.deploy(defined(withTotal));
  await feed(app, 1, 1);
  assert.equal(await valuesOf(app, 'p/totals'), { all: KEYS.length });
});

t('a reload adds a second input to a running definition, and its rollback goes on merging', async () => {
  const app = await site.deploy(defined());
  await feed(app, 1, 1);
  await site.reload(defined((_, from) => from('others').to('copies')));
  await feed(app, 2, 2);
  assert.equal([topicOf(app), await valuesOf(app, 'p/sums')], ['p.merged', each(3)]);
  await site.reload(defined());
  await feed(app, 3, 4);
  assert.equal([topicOf(app), await valuesOf(app, 'p/sums')], ['p.merged', each(7)]);
});

t('after a rollback it goes on merging through restarts, a reprocess ends that, and it can merge again', async () => {
  await feed(await site.deploy(defined()), 1, 1);
  await site.deploy(defined(withTotal));
  let app = await site.deploy(defined());
  await feed(app, 2, 2);
  app = await site.deploy(defined());
  await feed(app, 3, 4);
  assert.equal([topicOf(app), await valuesOf(app, 'p/sums')], ['p.merged', each(7)]);
  await app.backfill('p');
  await app.reprocess('p');
  await feed(app, 4, 8);
  assert.equal([topicOf(app), await valuesOf(app, 'p/sums')], ['numbers', each(15)]);
  app = await site.deploy(defined());
  await feed(app, 5, 16);
  assert.equal([topicOf(app), await valuesOf(app, 'p/sums')], ['numbers', each(31)]);
  app = await site.deploy(defined(withTotal));
  await feed(app, 11, 32);
  assert.equal([await valuesOf(app, 'p/sums'), await valuesOf(app, 'p/tens')], [each(63), each(31)]);
});

t('in the test kit, the next topology on the same znodes begins to merge, and goes on merging', async () => {
  const shared = { znodes: new MapZnodes(), clock: new VirtualClock(60_000), topics: { numbers: { partitions: 3 } } };
  const found: unknown[] = [];
  for (const [second, definition] of [defined(), defined(withTotal), defined(), defined(withTotal)].entries()) {
    const topology = await testTopology({ ...shared, handlers: [definition] });
    await topology.publish(
      numbers,
      KEYS.map((key) => at(second, key, 1)),
    );
    await topology.catchUp('p');
    found.push(await topology.stateOf('p/sums', 'f'));
    if (second % 2 === 1) found.push(await topology.stateOf('p/totals', 'all'));
    await topology.close();
  }
  assert.equal(found, [1, 2, 12, 3, 4, 24]);
});

t.run();
