/** Each notice of a definition appears for its mistake, and its advice repairs the result. */

import { definePipeline, type From, type PipelineDefinition } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers, START_MS, TEN_SECONDS, timeAt, topicOf } from './support.ts';

const t = suite('scenario/streams/notices');
let topology: TestTopology;

async function run(...handlers: readonly PipelineDefinition[]): Promise<void> {
  await topology?.close();
  topology = await testTopology({ handlers });
}

const valuesIn = (topic: string): readonly unknown[] => topology.events(topic).map(({ event }) => event.data);
const notices = () => (topology.status().notices ?? []).map(({ code, detail }) => `${code} ${detail}`).join('\n');

t.after.each(() => topology?.close());

t('a count of false is a notice, and where counts what was meant', async () => {
  const isLarge = (value: number): boolean => value > 5;
  const seen = [];
  for (const rule of [{ of: isLarge }, { where: isLarge }]) {
    const counts = (from: From) =>
      from(numbers)
        .window(TEN_SECONDS)
        .aggregate({ large: { by: 'count', ...rule } });
    await run(definePipeline('counts', (from) => counts(from).keep()));
    await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 9), at(10, 'a', 1)]);
    seen.push([((await topology.stateOf('counts', 'a')) as { large: number }).large, notices()]);
  }
  assert.equal(seen, [
    [2, 'count-of-false step window: its count large also counts the values for which of returns false'],
    [1, ''],
  ]);
});

t('a sum or a distinct that has never got a value is a notice, until it gets one', async () => {
  const sales = topicOf<{ cents?: number; buyer?: string }>('sales');
  const rules = {
    total: { by: 'sum', of: (sale: { cents?: number }) => sale.cents },
    buyers: { by: 'distinct', of: (sale: { buyer?: string }) => sale.buyer },
    refunds: { by: 'sum', of: () => 1, where: () => false },
  } as const;
  await run(definePipeline('sums', (from) => from(sales).window(TEN_SECONDS).aggregate(rules).to('out')));
  await topology.publish(sales, Array(999).fill(at(0, 'a', {})));
  assert.is(notices(), '');
  await topology.publish(sales, at(0, 'a', {}));
  assert.match(notices(), /^empty-aggregate .* sum total .*\nempty-aggregate .* distinct buyers .*$/);
  await topology.publish(sales, at(0, 'a', { cents: 0 }));
  assert.match(notices(), /^empty-aggregate .* distinct buyers .*$/);
});

t('times that look like Unix seconds are a notice, and the advice for late events names them', async () => {
  const seconds = [0, 10, 20_000, 5].map((second) => at(0, 'a', START_MS / 1000 + second));
  const countBy = async (time: (value: number) => number) => {
    const counts = (from: From) =>
      from(numbers, { time })
        .window(TEN_SECONDS)
        .aggregate({ n: { by: 'count' } });
    await run(definePipeline('counts', (from) => counts(from).to('out')));
    await topology.publish(numbers, seconds);
    return valuesIn('out').map((result) => (result as { n: number }).n);
  };
  assert.equal(await countBy((value) => value), [2]);
  assert.match(notices(), /^times-in-seconds step from: .*1970-01-20.* 2023-12-31/);
  assert.match(topology.lines.join('\n'), /discards events \(late\).*Unix seconds.*by 1000/);
  assert.equal(await countBy((value) => value * 1000), [1, 1]);
  assert.is(notices(), '');
});

t('a lookup whose rows are all newer than its values is a notice, and an earlier time finds them', async () => {
  const priceBy = async (options: { time?: () => number }) => {
    const pairs = (from: From) => from('sales').lookup(from('prices', options));
    await run(definePipeline('priced', (from) => pairs(from).to('out')));
    await topology.publish('prices', at(100, 'a', 4));
    await topology.publish('sales', at(0, 'unknown', 1));
    assert.is(notices(), '');
    await topology.publish('sales', at(1, 'a', 1));
    return valuesIn('out').at(-1);
  };
  assert.equal([await priceBy({ time: () => 0 }), notices()], [{ left: 1, right: 4 }, '']);
  assert.equal(await priceBy({}), { left: 1, right: null });
  assert.match(notices(), /^rows-too-new step lookup: .*00:00:01.*00:01:40/);
  await topology.publish('sales', at(100, 'a', 1));
  assert.is(notices(), '');
});

t('keep behind an early hopping window is a notice, unless it gets only full windows', async () => {
  const countOf = async (early: boolean, isKept: (result: { final: boolean }) => boolean) => {
    const windows = (from: From) => from(numbers).window({ hopping: { sizeMs: 3000, everyMs: 1000 } }, { early });
    const counts = (from: From) => windows(from).aggregate({ n: { by: 'count' } });
    await run(definePipeline('counts', (from) => counts(from).filter(isKept).keep()));
    await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 1), at(2, 'a', 1), at(3, 'a', 1)]);
    return [((await topology.stateOf('counts', 'a')) as { n: number }).n, notices().split(' ')[0]];
  };
  assert.equal(await countOf(true, () => true), [1, 'early-hopping']);
  assert.equal(await countOf(false, () => true), [3, '']);
  assert.equal(await countOf(true, ({ final }) => final), [3, '']);

  const recent = (from: From) => from(numbers).window({ sliding: { sizeMs: 3000 } });
  await run(
    definePipeline('counts', (from) =>
      recent(from)
        .aggregate({ n: { by: 'count' } })
        .keep(),
    ),
  );
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 1), at(2, 'a', 1), at(3, 'a', 1)]);
  assert.equal([((await topology.stateOf('counts', 'a')) as { n: number }).n, notices()], [3, '']);
});

t('a definition that reads its own output is a notice, and a second definition counts all of it', async () => {
  const copy = (from: From) => from(numbers).to('copies');
  const count = (from: From) =>
    from('copies')
      .scan((total) => total + 1, 0)
      .keep();
  await run(definePipeline('both', (from) => [copy(from), count(from)]));
  assert.match(notices(), /^reads-own-output .*topic copies/);
  await run(definePipeline('copy', copy), definePipeline('count', count));
  await topology.publish(numbers, [at(0, 'a', 1), at(1, 'a', 1)]);
  assert.equal([await topology.stateOf('count', 'a'), notices()], [2, '']);
});

const tickets = topicOf<{ team: string; isOpen: boolean }>('tickets');
const COUNT = { n: { by: 'count' } } as const;

async function openAfter(definition: PipelineDefinition, changes: readonly (readonly [string, boolean])[]) {
  await run(definition);
  await topology.publish(
    tickets,
    changes.map(([key, isOpen], second) => at(second, key, { team: 'billing', isOpen })),
  );
  await topology.advance(2000);
  return [((await topology.stateOf('load', 'billing')) as { n: number }).n, notices()];
}

const filtered = definePipeline('load', (from) =>
  from(tickets)
    .filter(({ isOpen }) => isOpen)
    .map(({ team }) => team)
    .groupBy((team) => team)
    .aggregate(COUNT)
    .keep(),
);

t('a filter that drops a change of a stored row is a notice, and the group null takes that row back', async () => {
  const changes = [
    ['a', true],
    ['b', true],
    ['a', false],
  ] as const;
  assert.equal(await openAfter(filtered, changes), [
    2,
    'filtered-row step groupBy: step filter has dropped a change of a stored row, so the old row still counts',
  ]);
  const advised = definePipeline('load', (from) =>
    from(tickets)
      .groupBy(({ team, isOpen }) => (isOpen ? team : null))
      .aggregate(COUNT)
      .keep(),
  );
  assert.equal(await openAfter(advised, changes), [1, '']);
});

t('a filter that drops only rows which are not stored at that moment raises no notice', async () => {
  assert.equal(
    await openAfter(filtered, [
      ['a', false],
      ['a', true],
      ['b', false],
    ]),
    [1, ''],
  );
});

t('a sample finds dropped changes behind thousands of harmless drops', async () => {
  const rows = (prefix: string, count: number, isOpen: boolean) =>
    Array.from({ length: count }, (_, n) => [`${prefix}${n}`, isOpen] as const);
  const [, found] = await openAfter(filtered, [
    ...rows('t', 100, true),
    ...rows('x', 2000, false),
    ...rows('t', 100, false),
  ]);
  assert.match(String(found), /^filtered-row/);
});

t(
  "a window's result that replaces a row of another group is a notice, and a key for each window keeps both",
  async () => {
    const usersOfFirst = async (hasOwnKeys: boolean, seconds: readonly number[]) => {
      const build = (from: From) => {
        const windows = from(numbers).window(TEN_SECONDS, { early: true }).aggregate(COUNT);
        const rows = hasOwnKeys ? windows.keyBy(({ key, start }) => `${key} ${start}`) : windows;
        return rows
          .groupBy(({ start }) => start)
          .aggregate(COUNT)
          .keep();
      };
      await run(definePipeline('users', build));
      await topology.publish(
        numbers,
        seconds.map((second) => at(second, 'a', 1)),
      );
      return [((await topology.stateOf('users', timeAt(0))) as { n: number }).n, notices().split(' ')[0]];
    };
    assert.equal(await usersOfFirst(false, [0, 1]), [1, '']);
    assert.equal(await usersOfFirst(false, [0, 10]), [0, 'replaced-window']);
    assert.equal(await usersOfFirst(true, [0, 10]), [1, '']);
  },
);

t(
  'a scan or a dedupe that gets the past last is a notice in a reprocess with countLate, and process sorts it',
  async () => {
    const keptBy = async (sorts: boolean, countLate: boolean) => {
      const build = (from: From) => {
        const values = sorts ? from(numbers).process({ handle: (value) => ({ emit: [value] }) }) : from(numbers);
        return values
          .dedupe()
          .scan((all, value) => `${all}${value}`, '')
          .keep();
      };
      await topology?.close();
      topology = await testTopology({ propagator: 'log', handlers: [definePipeline('order', build)] });
      await topology.publish(numbers, [at(30, 'a', 3), at(10, 'a', 1), at(20, 'a', 2)]);
      assert.is(notices(), '');
      await topology.reprocess('order', { countLate });
      await topology.catchUp('order');
      return [await topology.stateOf('order', 'a'), notices().match(/^unsorted-past step \w+/gm)];
    };
    assert.equal(await keptBy(false, true), ['312', ['unsorted-past step dedupe', 'unsorted-past step scan']]);
    assert.equal(await keptBy(false, false), ['312', null]);
    assert.equal(await keptBy(true, true), ['123', null]);
  },
);

t('the log names each step that discards values', async () => {
  const build = (from: From) => [from(numbers).keep({ name: 'one' }), from(numbers).keep({ name: 'two' })];
  await run(definePipeline('tables', build));
  await topology.publish(numbers, { type: 'value', id: 'e1', data: 1 });
  assert.equal(topology.lines.join('\n').match(/\w+ \w+ discards events .*? has no key/g), [
    'step one discards events (no-key): event e1 has no key',
    'step two discards events (no-key): event e1 has no key',
  ]);
});

t.run();
