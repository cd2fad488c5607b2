/** Each notice of a definition appears for its mistake, and its advice repairs the result. */

import { definePipeline, type From, type PipelineDefinition } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { at, numbers, START_MS, TEN_SECONDS, topicOf } from './support.ts';

const t = suite('scenario/streams/notices');
let topology: TestTopology;

async function run(...handlers: readonly PipelineDefinition[]): Promise<void> {
  await topology?.close();
  topology = await testTopology({ handlers });
}

const valuesIn = (topic: string): readonly unknown[] => topology.events(topic).map(({ event }) => event.data);
const notices = () => (topology.status().notices ?? []).map(({ code, detail }) => `${code} ${detail}`).join('\n');

t.after.each(() => topology?.close());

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

t(
  'a time in Unix seconds fails its event. A date made of them is a notice, and the advice for late events names it',
  async () => {
    const seconds = [0, 10, 20_000, 5].map((second) => at(0, 'a', START_MS / 1000 + second));
    const countBy = async (time: (value: number) => number | Date) => {
      const counts = (from: From) =>
        from(numbers, { time })
          .window(TEN_SECONDS)
          .aggregate({ n: { by: 'count' } });
      await run(definePipeline('counts', (from) => counts(from).to('out')));
      await topology.publish(numbers, seconds);
      return valuesIn('out').map((result) => (result as { n: number }).n);
    };
    assert.equal(await countBy((value) => value), []);
    const letters = await topology.deadLetters('counts');
    assert.is(letters.length, seconds.length);
    assert.match(JSON.stringify(letters[0]), /1703980800 looks like Unix seconds.* 1970-01-20.* Multiply it by 1000/);
    assert.equal([await countBy(() => 0), await topology.deadLetters('counts')], [[], []]);
    assert.equal(await countBy((value) => new Date(value)), [2]);
    assert.match(notices(), /^times-in-seconds step from: .*1970-01-20.* 2023-12-31/);
    assert.match(topology.lines.join('\n'), /discards events \(late\).*Unix seconds.*by 1000/);
    assert.equal(await countBy((value) => value * 1000), [1, 1]);
    assert.is(notices(), '');
  },
);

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

t('the log names each step that discards values', async () => {
  const build = (from: From) => [from(numbers).keep({ name: 'one' }), from(numbers).keep({ name: 'two' })];
  await run(definePipeline('tables', build));
  await topology.publish(numbers, { type: 'value', id: 'e1', data: 1 });
  assert.equal(topology.lines.join('\n').match(/\w+ \w+ discards events .*? has no key/g), [
    'step one discards events (no-key): event e1 has no key',
    'step two discards events (no-key): event e1 has no key',
  ]);
});

t('a timer in Unix seconds fails its event, and does not fire at once', async () => {
  const alarms = (from: From) =>
    from(numbers).process({
      handle: (value) => ({ timers: { alarm: { at: value } } }),
      onTimer: () => ({ emit: [1] }),
    });
  await run(definePipeline('alarms', (from) => alarms(from).to('out')));
  await topology.publish(numbers, [at(0, 'a', START_MS / 1000 + 60), at(1, 'b', START_MS + 60_000)]);
  assert.match(JSON.stringify(await topology.deadLetters('alarms')), /looks like Unix seconds/);
  assert.equal(valuesIn('out'), []);
});

t.run();
