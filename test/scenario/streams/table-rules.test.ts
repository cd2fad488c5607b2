/** `first`, `last` and falling totals, deploys that change the rules, and rows from the future, in `groupBy` and in windows. */

import { definePipeline, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { grow } from '../../support/growth-results.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { unchecked } from '../../support/unchecked.ts';
import { afterCall } from './backfill-support.ts';
import { at, START_MS, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/table-rules', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('table-rules');
let topology: TestTopology | undefined;
let runtime: Runtime | undefined;

t.after.each(async () => {
  await Promise.all([topology?.close(), runtime?.close()]);
  [topology, runtime] = [undefined, undefined];
});
t.after(() => directory.remove());

interface Order {
  readonly who: string;
  readonly cents: number;
}

const orders = topicOf<Order>('orders');
const [who, cents] = [(order: Order) => order.who, (order: Order) => order.cents];
const HOUR = { sliding: { sizeMs: 3_600_000 } };
const DAY_MS = 86_400_000;
const order = (second: number, key: string, who: string, cents = 100) => at(second, key, { who, cents });

async function simulate(definition: PipelineDefinition): Promise<TestTopology> {
  const topics = { orders: { partitions: 1 } };
  topology = await testTopology({ handlers: [definition], topics, clock: new VirtualClock(START_MS + 60_000) });
  return topology;
}

async function deploy(folder: string, definition: PipelineDefinition): Promise<Runtime> {
  await runtime?.close();
  const ensemble = { replicas: 1, clientPort: null, dataDir: folder };
  const config = { ensemble, propagator: 'log', topics: { orders: { partitions: 2 } }, pipelines: [definition] };
  runtime = await start({ cwd: directory.path, config: unchecked(config), log() {} });
  return runtime;
}

const valuesIn = (kit: TestTopology) => kit.events('out').map(({ event }) => event.data);

const ENDS = { first: { by: 'first', of: who }, last: { by: 'last', of: who } } as const;
const endsOf = ({ first, last }: Record<'first' | 'last', string | null>) => `${first} ${last}`;

t('first and last of a group go by time, then by arrival, and fall back when a row leaves', async () => {
  const kit = await simulate(
    definePipeline('p', (from) =>
      from(orders)
        .groupBy((one) => (one.cents > 0 ? 'all' : null))
        .aggregate(ENDS)
        .map(endsOf)
        .to('out'),
    ),
  );
  await kit.publish(orders, [order(5, 'x', 'm'), order(5, 'y', 'z'), order(5, 'z', 'a'), order(4, 'w', 'early')]);
  await kit.publish(orders, [order(5, 'x', 'again'), ...[...'wxyz'].map((key) => order(6, key, '', 0))]);
  const leaving = ['z again', 'z a', 'a a', 'null null'];
  assert.equal(valuesIn(kit), ['m m', 'm z', 'm a', 'early a', 'early again', ...leaving]);
});

t('in a sliding window, a late value is first by its own time', async () => {
  const kit = await simulate(
    definePipeline('p', (from) =>
      from(orders)
        .window({ sliding: { sizeMs: 10_000 } })
        .aggregate(ENDS)
        .map(endsOf)
        .to('out'),
    ),
  );
  await kit.publish(orders, [order(5, 'k', 'z'), order(5, 'k', 'a'), order(2, 'k', 'late')]);
  await kit.advanceTime('p', timeAt(20));
  assert.equal(valuesIn(kit), ['z z', 'z a', 'late a', 'z a', 'null null']);
});

const KEYS = [...'abcdefgh'];
const BY_KEY: Readonly<Record<string, (stream: Stream<Order>) => Stream<string>>> = {
  sliding: (stream) => stream.window(HOUR).aggregate(ENDS).map(endsOf),
  groupBy: (stream) =>
    stream
      .keyBy(({ who }, { key }) => key + who)
      .groupBy((_, { key }) => key[0])
      .aggregate(ENDS)
      .map(endsOf),
};

for (const [kind, build] of Object.entries(BY_KEY)) {
  t(`in ${kind}, the order of arrival at equal times outlasts a restart and a growth`, async () => {
    const ends = definePipeline('p', (from) => build(from(orders)).keep());
    const send = async (app: Runtime, who: string) => {
      // One key has more values, so the partitions have counted to different numbers.
      await app.publish(
        orders,
        [...'aaaaaaaaaaaa', ...KEYS].map((key) => order(1, key, who)),
      );
      await app.catchUp('p');
      return new Set(await Promise.all(KEYS.map((key) => app.stateOf(ends, key))));
    };
    await send(await deploy(kind, ends), 'm');
    const app = await deploy(kind, ends);
    assert.equal([...(await send(app, 'z'))], ['m z']);
    await grow(app, 3, 'orders');
    assert.equal([...(await send(app, 'a'))], ['m a']);
  });
}

t(
  'a negative weight of top counts in groupBy and in a sliding window, and fails its event in other windows',
  async () => {
    const rules = { top: { by: 'top', of: who, weight: cents } } as const;
    const ranked = ({ top }: { top: { value: string; total: number }[] }) =>
      top.map(({ value, total }) => `${value} ${total}`).join();
    const [rows, recent, fixed] = [
      (stream: Stream<Order>) => stream.groupBy(() => 'k').aggregate(rules),
      (stream: Stream<Order>) =>
        stream
          .keyBy(() => 'k')
          .window(HOUR)
          .aggregate(rules),
      (stream: Stream<Order>) =>
        stream
          .keyBy(() => 'k')
          .window(TEN_SECONDS, { early: true })
          .aggregate(rules),
    ].map((build, at) => definePipeline(`p${at}`, (from) => build(from(orders)).map(ranked).keep()));
    const handlers = [rows, recent, fixed] as PipelineDefinition[];
    const kit = await testTopology({ handlers, topics: { orders: { partitions: 1 } } });
    topology = kit;
    await kit.publish(orders, [order(1, 'x', 'ada', 5), order(2, 'y', 'bob', 3), order(3, 'x', 'ada', -7)]);
    const kept = await Promise.all(handlers.map(({ name }) => kit.stateOf(name, 'k')));
    assert.equal(kept, ['bob 3,ada -7', 'bob 3,ada -2', 'ada 5,bob 3']);
    assert.match(
      kit
        .deadLetters()
        .map(({ pipeline, cause }) => `${pipeline} ${cause.message}`)
        .join('\n'),
      /^p2 .*top.weight is -7, and may not be negative$/,
    );
  },
);

const PLAIN = { n: { by: 'count' }, top: { by: 'top', of: who, max: 1 }, max: { by: 'max', of: cents } } as const;
const GAINS = {
  where: { ...PLAIN, n: { by: 'count', where: (one: Order) => one.cents > 100 } },
  weight: { ...PLAIN, top: { ...PLAIN.top, weight: cents } },
  take: { ...PLAIN, max: { ...PLAIN.max, take: who } },
} as const;

/** A table for each step. A value has the aggregates, and `partial` if the result has that attribute. */
function book(rulesOf: (change: keyof typeof GAINS) => object): PipelineDefinition {
  return definePipeline('book', (from) => {
    const all = afterCall(from(orders));
    for (const change of ['where', 'weight', 'take'] as const) {
      const rules = unchecked<typeof PLAIN>(rulesOf(change));
      const steps: Record<string, Stream<{ n: number; top: { total: number }[]; max: unknown }>> = {
        rows: all.groupBy(() => 'all', { name: `of-rows-${change}` }).aggregate(rules),
        hour: all
          .keyBy(() => 'all')
          .window(HOUR, { name: `of-hour-${change}` })
          .aggregate(rules),
      };
      for (const [kind, results] of Object.entries(steps))
        results
          .map(({ n, top, max }, { event }) => `${n} ${top[0]?.total} ${max}${event.partial ? ' partial' : ''}`)
          .keep({ name: `${kind}-${change}` });
    }
  });
}

async function booked(app: Runtime, events: readonly ReturnType<typeof order>[]) {
  await app.publish(orders, events);
  await app.catchUp('book');
  const [rows, hour] = await Promise.all(
    ['rows', 'hour'].map((kind) =>
      Promise.all(Object.keys(GAINS).map((change) => app.stateOf(`book/${kind}-${change}`, 'all'))),
    ),
  );
  return { rows, hour };
}

const [plain, gained] = [book(() => PLAIN), book((change) => GAINS[change])];
const inBoth = (values: readonly string[]) => ({ rows: values, hour: values });

t(
  'a rule that gains where, weight or take keeps its values, and is partial until the older ones have gone',
  async () => {
    await booked(await deploy('gains', plain), [order(1, 'x', 'ada', 50), order(2, 'y', 'ada', 60)]);
    const partial = ['3 3 200 partial', '3 202 200 partial', '3 3 ada partial'];
    assert.equal(await booked(await deploy('gains', gained), [order(3, 'z', 'ada', 200)]), inBoth(partial));
    const app = await deploy('gains', gained);
    const oneLeft = ['2 3 200 partial', '3 206 200 partial', '3 3 ada partial'];
    assert.equal(await booked(app, [order(3601, 'x', 'ada', 5)]), inBoth(oneLeft));
    assert.equal(await booked(app, [order(3602, 'y', 'ada', 6)]), inBoth(['1 3 200', '3 211 200', '3 3 ada']));
  },
);

t('so does a rule that loses them, and it is whole again once it has only values of its own form', async () => {
  await booked(await deploy('loses', gained), [order(1, 'x', 'ada', 50), order(2000, 'y', 'ada', 200)]);
  const partial = ['2 3 200 partial', '3 251 200 partial', '3 3 200 partial'];
  assert.equal(await booked(await deploy('loses', plain), [order(2001, 'z', 'ada', 7)]), inBoth(partial));
  const app = await deploy('loses', gained);
  assert.equal((await booked(app, [order(2002, 'z', 'ada', 8)])).rows, ['1 3 200', '3 258 200', '3 3 ada']);
  assert.match((await booked(app, [order(2003, 'z', 'ada', 8)])).hour?.join() ?? '', /partial.*partial.*partial/);
});

t('the result of an erase is partial too, if it is the first after the change', async () => {
  await booked(await deploy('erased', plain), [order(1, 'x', 'ada', 50), order(2, 'y', 'ada', 60)]);
  const app = await deploy('erased', gained);
  await app.erase('x', { topics: [] });
  await eventually(async () => (await app.stateOf('book/rows-where', 'all')) === '1 1 60 partial');
});

t('a growth keeps the results of a changed rule partial', async () => {
  const counts = (rules: object) =>
    definePipeline('p', (from) =>
      afterCall(from(orders))
        .window(HOUR)
        .aggregate(unchecked<typeof PLAIN>(rules))
        .map(({ n }, { event }) => `${n} ${event.partial}`)
        .keep(),
    );
  const send = async (app: Runtime, second: number) => {
    await app.publish(
      orders,
      KEYS.map((key) => order(second, key, 'ada', 200)),
    );
    await app.catchUp('p');
    return [...new Set(await Promise.all(KEYS.map((key) => app.stateOf('p', key))))];
  };
  await send(await deploy('grown', counts(PLAIN)), 1);
  const app = await deploy('grown', counts(GAINS.where));
  await send(app, 2);
  await grow(app, 3, 'orders');
  assert.equal([await send(app, 3), await send(app, 3601)], [['3 true'], ['3 undefined']]);
});

t('a removed aggregate makes no other one partial, in groupBy and in any kind of window', async () => {
  const KINDS = {
    tumbling: TEN_SECONDS,
    hopping: { hopping: { sizeMs: 10_000, everyMs: 5000 } },
    days: { days: {} },
    months: { months: {} },
    session: { session: { gapMs: 5000 } },
  };
  const tables = (rules: object) =>
    definePipeline('p', (from) => {
      const [all, given] = [from(orders), unchecked<Pick<typeof PLAIN, 'n'>>(rules)];
      const steps: [string, Stream<{ n: number }>][] = [
        [
          'groupBy',
          all
            .keyBy(who)
            .groupBy(() => 'k')
            .aggregate(given),
        ],
        ['sliding', all.window({ sliding: { sizeMs: 30 * DAY_MS } }).aggregate(given)],
      ];
      for (const [name, kind] of Object.entries(KINDS)) steps.push([name, all.window(kind, { name }).aggregate(given)]);
      for (const [name, results] of steps)
        results.map(({ n }, { event }) => `${n} ${event.partial}`).keep({ name: `of-${name}` });
    });
  const before = await deploy('removed', tables(PLAIN));
  await before.publish(orders, order(1, 'k', 'ada'));
  await before.catchUp('p');
  const app = await deploy('removed', tables({ n: PLAIN.n }));
  await app.publish(orders, order(2, 'k', 'bob'));
  await app.advanceTime('p', START_MS + DAY_MS);
  for (const name of ['groupBy', 'sliding', ...Object.keys(KINDS)])
    assert.equal([name, await app.stateOf(`p/of-${name}`, 'k')], [name, '2 undefined']);
});

/** Each check gets its customer's total. The topic `totals` shows their times. */
const credit = definePipeline('p', (from) => {
  const owed = from(topicOf<Order | null>('orders'))
    .groupBy(who)
    .aggregate({ cents: { by: 'sum', of: cents } })
    .map(({ cents }) => cents);
  owed.to('totals');
  from('checks')
    .lookup(owed)
    .map(({ right }) => right)
    .to('out');
});

function totalsIn(kit: TestTopology): readonly string[] {
  const lines = kit.events('totals').map(({ event: { time = '', partitionkey, data } }) => {
    return `${(Date.parse(time) - START_MS) / 1000} ${partitionkey} ${data}`;
  });
  kit.forget();
  return lines;
}

const WITH_FUTURE = [order(1, 'a', 'ada'), order(7200, 'odd', 'bob'), order(3, 'b', 'ada'), order(4, 'c', 'bob')];
const THEIR_TOTALS = ['1 ada 100', '7200 bob 100', '3 ada 200', '7200 bob 200'];

t('a row from the future raises the time of only the groups that it touches, also in a later reprocess', async () => {
  const kit = await simulate(credit);
  await kit.publish(orders, WITH_FUTURE);
  await kit.publish('checks', [at(2, 'ada', 0), at(5, 'ada', 0)]);
  assert.equal([valuesIn(kit), totalsIn(kit)], [[100, 200], THEIR_TOTALS]);
  await kit.advance(3 * 3_600_000);
  await kit.reprocess('p', { from: 'start' });
  assert.equal([valuesIn(kit), totalsIn(kit)], [[100, 200], THEIR_TOTALS]);
});

for (const [when, pauseMs] of Object.entries({ before: 0, after: 3_600_000 })) {
  t(`it holds up no other row in a backlog that is read ${when} its time`, async () => {
    const kit = await simulate(credit);
    await kit.pause('p');
    await kit.publish(orders, [order(1, 'a', 'ada'), order(1800, 'odd', 'bob'), order(3, 'b', 'ada')]);
    await kit.publish('checks', [at(2, 'ada', 0), at(5, 'ada', 0)]);
    await kit.advance(pauseMs);
    await kit.resume('p');
    assert.equal(valuesIn(kit), [100, 200]);
    assert.equal(totalsIn(kit), ['1 ada 100', '1800 bob 100', '3 ada 200']);
  });
}

t('a row within aheadMs raises the time of all groups, and a group that has become empty keeps its own', async () => {
  const kit = await simulate(credit);
  await kit.publish(orders, [order(120, 'a', 'ada'), order(2, 'b', 'eve'), order(7200, 'a', 'bob')]);
  await kit.publish(orders, [order(3, 'c', 'ada'), order(3, 'd', 'eve')]);
  const totals = ['120 ada 100', '120 eve 100', '7200 ada 0', '7200 bob 100', '7200 ada 100', '120 eve 200'];
  assert.equal(totalsIn(kit), totals);
});

t("a group's own time is forgotten once the others have reached it, and an erase takes it", async () => {
  const kit = await simulate(credit);
  const entries = () => kit.status().pipelines[0]?.steps?.find(({ name }) => name === 'groupBy')?.state?.entries;
  await kit.publish(orders, [order(100_000, 'a', 'ada'), order(100_000, 'b', 'bob')]);
  await kit.erase('bob', { topics: [] });
  await kit.advance(DAY_MS + 2000);
  await kit.publish(orders, [order(2, 'c', 'ada'), order(3, 'd', 'bob')]);
  assert.equal(totalsIn(kit).slice(2), ['100000 ada 200', '3 bob 100']);
  await kit.advance(DAY_MS / 2);
  await kit.publish(
    'orders',
    [...'abcd'].map((key) => at(100_001, key, null)),
  );
  await kit.advance(DAY_MS + 2000);
  // Its options, its time and its last number.
  assert.is(entries(), 3);
});

t('in a test with dates in the future, the groups that fill no lookup still share one time', async () => {
  const kit = await simulate(
    definePipeline('p', (from) =>
      from(orders)
        .groupBy(who)
        .aggregate({ cents: { by: 'sum', of: cents } })
        .map(({ cents }) => cents)
        .to('totals'),
    ),
  );
  await kit.publish(orders, [order(7201, 'a', 'ada'), order(7200, 'b', 'bob')]);
  assert.equal(totalsIn(kit), ['7201 ada 100', '7201 bob 100']);
});

t.run();
