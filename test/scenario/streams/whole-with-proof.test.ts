/** A value is whole only with proof: what a deploy may change without a mark, and what lacks the events that retention has removed. */

import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { afterCall, removeUpTo, Site } from './backfill-support.ts';
import { add, at, numbers } from './support.ts';

const t = suite('scenario/streams/whole-with-proof', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const ONE = { topics: { numbers: { partitions: 1 }, others: { partitions: 1 } } };
const EVENTS = [at(1, 'a', 1), at(2, 'a', 1), at(11, 'b', 2), at(21, 'a', 4)];

type Chain = (from: From) => unknown;

async function deploy(chain: Chain, ...events: ReturnType<typeof at<number>>[]): Promise<Runtime> {
  const app = await site.deploy(
    definePipeline('p', (from) => void chain(from)),
    ONE,
  );
  if (events.length > 0) await app.publish(numbers, events);
  await app.catchUp('p');
  return app;
}

/** A partial value has a question mark. */
async function rowsOf(app: Runtime, table = 'p'): Promise<string> {
  const rows = await Array.fromAsync(app.states(table));
  return rows.map(({ key, state, partial }) => `${key}=${JSON.stringify(state)}${partial ? '?' : ''}`).join(' ');
}

async function findingOf(app: Runtime): Promise<string> {
  const found = (await app.status()).findings?.filter(({ code }) => code === 'lacks-past') ?? [];
  return found.map(({ detail, advice }) => `${detail}. ${advice}`).join();
}

const total = (values: Stream<number>) => values.scan(add, 0).keep();
const TOTAL: Chain = (from) => total(from(numbers));

const CHANGES: Record<string, readonly [after: Chain, rows: string]> = {
  'adds keyBy': [(from) => total(from(numbers).keyBy(() => 'all')), 'all=8'],
  'adds a filter': [(from) => total(from(numbers).filter((value) => value > 1)), 'a=4 b=2'],
  'adds a map': [(from) => total(from(numbers).map((value) => -value)), 'a=-6 b=-2'],
  'adds dedupe': [(from) => total(from(numbers).dedupe({ by: (value) => value })), 'a=5 b=2'],
  'changes a seed': [(from) => from(numbers).scan(add, 100).keep(), 'a=106 b=102'],
  'adds ttlMs': [(from) => from(numbers).scan(add, 0, { ttlMs: 15_000 }).keep(), 'a=4 b=2'],
  'removes the step with state': [(from) => from(numbers).keep(), 'a=4 b=2'],
};

for (const [what, [after, rows]] of Object.entries(CHANGES))
  t(`after a deploy that ${what}, the table is what the new chain gives`, async () => {
    await deploy(TOTAL, ...EVENTS);
    assert.is(await rowsOf(await deploy(after)), rows);
  });

t('keys that ttlMs has forgotten return when a deploy removes it', async () => {
  const app = await deploy((from) => from(numbers).keep({ ttlMs: 5000 }), ...EVENTS);
  assert.is(await rowsOf(app), 'a=4');
  assert.is(await rowsOf(await deploy((from) => from(numbers).keep())), 'a=4 b=2');
});

t('a longer history gets its earlier windows, and another time gives other windows', async () => {
  const chain = (historyMs: number, options = {}): Chain => {
    const kind = { tumbling: { sizeMs: 10_000 } };
    return (from) =>
      from(numbers, options)
        .window(kind, { early: true })
        .aggregate({ n: { by: 'count' } })
        .keep({ historyMs });
  };
  const countsIn = async (app: Runtime) => (await app.historyOf<{ n: number }>('p', 'a')).map(({ n }) => n);
  assert.equal(await countsIn(await deploy(chain(1000), ...EVENTS)), [1]);
  assert.equal(await countsIn(await deploy(chain(60_000))), [2, 1]);
  const time = Date.parse(EVENTS[3]?.time ?? '');
  assert.equal(await countsIn(await deploy(chain(60_000, { time: () => time }))), [3]);
});

t('a change whose backfill has to wait leaves every value partial, also the next ones', async () => {
  await deploy((from) => total(afterCall(from(numbers))), ...EVENTS);
  const after: Chain = (from) => total(afterCall(from(numbers)).filter((value) => value > 1));
  assert.is(await rowsOf(await deploy(after)), 'a=6? b=2?');
  const app = await deploy(after, at(31, 'a', 8));
  assert.is(await rowsOf(app), 'a=14? b=2?');
  assert.match(await findingOf(app), 'events backfill p');
  await app.backfill('p');
  assert.is(await rowsOf(app), 'a=12 b=2');
});

t('harmless changes mark nothing, and start no backfill', async () => {
  const call = async (value: number) => value;
  await deploy((from) => total(from(numbers).mapAsync(call)), ...EVENTS);
  const app = await deploy((from) =>
    from(numbers, { outOfOrderMs: 5, idleMs: 5000, aheadMs: 9000, discarded: 'others', time: 'event' })
      .tap(() => {})
      .mapAsync(call, { concurrency: 2, timeoutMs: 999 })
      .scan((sum, value) => sum + 2 * value, 0, { name: 'scan' })
      .to('others')
      .keep(),
  );
  assert.equal([await rowsOf(app), await findingOf(app)], ['a=6 b=2', '']);
  const isLogged = () => site.lines.some((line) => /code of table p has changed.*events backfill p"/.test(line));
  await eventually(isLogged);
  assert.not.match(site.lines.join('\n'), 'a backfill');
});

async function cutTopic(): Promise<void> {
  const app = await site.deploy(
    definePipeline('other', (from) => from('others').keep()),
    ONE,
  );
  await app.publish(numbers, EVENTS);
  await removeUpTo(app, [2]);
}

const MERGED: Chain = (from) => total(from(numbers).keyBy((_, { key }) => key));

for (const [how, chain] of Object.entries({ 'by partition': TOTAL, merged: MERGED })) {
  t(
    `a new stream lacks the first events, also after a restart and a backfill, until you say where it begins: ${how}`,
    async () => {
      await cutTopic();
      assert.is(await rowsOf(await deploy(chain)), 'a=4? b=2?');
      const app = await deploy(chain, at(31, 'a', 8));
      await app.backfill('p');
      assert.is(await rowsOf(app), 'a=12? b=2?');
      assert.match(await findingOf(app), /topic numbers no longer has its first events.*reprocess p --from start/);
      await app.reprocess('p', { from: 'start' });
      await app.catchUp('p');
      assert.equal([await rowsOf(app), await findingOf(app)], ['a=12 b=2', '']);
      assert.is(await rowsOf(await deploy(chain)), 'a=12 b=2');
    },
  );

  t(`retention that overtakes a stream makes its values partial, and not before that: ${how}`, async () => {
    let app = await deploy(chain, ...EVENTS);
    await removeUpTo(app, [4]);
    app = await deploy(chain, at(22, 'c', 1));
    assert.is(await rowsOf(app), 'a=6 b=2 c=1');
    await app.pause('p');
    for (const event of [at(23, 'b', 1), at(24, 'a', 1), at(25, 'a', 8)]) await app.publish(numbers, event);
    await removeUpTo(app, [7]);
    app = await site.deploy(
      definePipeline('p', (from) => void chain(from)),
      ONE,
    );
    await app.resume('p');
    await app.catchUp('p');
    assert.is(await rowsOf(app), 'a=14? b=2? c=1?');
    assert.is(await rowsOf(await deploy(chain, at(26, 'c', 1))), 'a=14? b=2? c=2?');
  });
}

t('a stream that begins at the end lacks nothing', async () => {
  await cutTopic();
  const topics = { numbers: { partitions: 1, propagator: { use: 'log', options: { from: 'end' } } } };
  const app = await site.deploy(
    definePipeline('p', (from) => total(from(numbers))),
    { topics },
  );
  await app.publish(numbers, at(31, 'a', 8));
  await app.catchUp('p');
  assert.equal([await rowsOf(app), await findingOf(app)], ['a=8', '']);
});

t.run();
