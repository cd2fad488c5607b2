/** Times that no sender has chosen, quiet topics, and senders whose clocks are fast (E598, E599). */

import { propertiesOf } from '../../../core/kit/properties.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { FromOptions } from '../../../plugins/streams/types.ts';
import { type TestTopology, testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('scenario/streams: the clock');
const START_MS = Date.UTC(2026, 0, 1);
const TENS = { tumbling: { sizeMs: 10_000 } };

let topology: TestTopology;
t.after.each(() => topology.close());

/** The same window as a definition, which writes to `d`, and as an operator, which writes to `rc`. */
async function open(options: Pick<FromOptions<unknown>, 'aheadMs'> = {}, isVirtual = true): Promise<void> {
  const counts = definePipeline('counts', (from) =>
    from('in', options)
      .window(TENS)
      .aggregate({ count: { by: 'count' } })
      .to('d'),
  );
  const pipelines = [
    { name: 'op', topic: 'in', operators: [{ use: 'window', options: { ...TENS, ...options } }], to: 'rc' },
  ];
  await openWith({ handlers: [counts], pipelines }, isVirtual);
}

async function openWith(config: object, isVirtual = true): Promise<void> {
  const clock = Object.defineProperty(new VirtualClock(START_MS), 'isVirtual', { value: isVirtual });
  topology = await testTopology({ propagator: 'log', clock, ...config });
}

const timeOf = (second: number) => new Date(START_MS + second * 1000).toISOString();
const UNTIMED = { type: 't', partitionkey: 'k' };
const at = (second: number) => ({ ...UNTIMED, time: timeOf(second) });
/** As another process has completed it, a while before it reaches the topic. */
const filledAt = (second: number) => ({ ...at(second), filledtime: timeOf(second) });
const dataIn = (topic: string) => topology.events(topic).map(({ event }) => event.data);
const causes = () => topology.deadLetters().map(({ setAside }) => setAside?.cause);

function assertCounts(expected: readonly number[]): void {
  const counts = ['d', 'rc'].map((topic) => dataIn(topic).map((data) => propertiesOf(data).count));
  assert.equal(counts, [expected, expected]);
}

t('only an event without a time is stored with filledtime', async () => {
  await open();
  await topology.publish('in', [UNTIMED, at(0)]);
  assert.equal(
    topology.events('in').map(({ event }) => event.filledtime),
    [timeOf(0), undefined],
  );
});

t(
  'an event whose time was filled in counts in the first open window, unless it has got another time since',
  async () => {
    await open();
    await topology.advance(12_000);
    await topology.publish('in', [filledAt(1), filledAt(11), filledAt(9), { ...filledAt(9), time: timeOf(8) }]);
    await topology.advance(10_000);
    assertCounts([1, 2]);
    assert.equal(causes(), ['late', 'late']);
  },
);

t('a time from the option time is the own time of its event', async () => {
  const own = definePipeline('own', (from) =>
    from('in', { time: (second) => timeOf(Number(second)) })
      .window(TENS)
      .aggregate({ count: { by: 'count' } })
      .to('out'),
  );
  await openWith({ handlers: [own] });
  await topology.publish(
    'in',
    [0, -15].map((data) => ({ ...UNTIMED, data })),
  );
  await topology.advance(60_000);
  assert.equal([dataIn('out'), causes()], [[], ['late']]);
});

t('such an event is not late in a join, nor is its pair in a later window', async () => {
  const paired = definePipeline('paired', (from) => {
    const values = from('in');
    const side = (type: string) => values.filter((_, { event }) => event.type === type);
    return side('l')
      .join(side('r'), { withinMs: 1000 })
      .window(TENS)
      .aggregate({ count: { by: 'count' } })
      .to('d');
  });
  const sides = { left: { part: 'type', is: 'l' }, right: { part: 'type', is: 'r' }, withinMs: 1000 };
  await openWith({
    handlers: [paired],
    pipelines: [{ name: 'op', topic: 'in', operators: [{ use: 'join', options: sides }], to: 'rc' }],
  });
  await topology.advance(12_000);
  await topology.publish('in', [
    { ...filledAt(11), type: 'l' },
    { ...filledAt(2), type: 'r' },
  ]);
  await topology.advance(20_000);
  assert.equal([dataIn('d').map((data) => propertiesOf(data).count), dataIn('rc').length, causes()], [[1], 1, []]);
});

t('a quiet topic closes its window behind an event without a time, also after an import', async () => {
  await open();
  await topology.advance(8000);
  await topology.publish('in', [UNTIMED, at(1)]);
  await topology.advance(4000);
  assertCounts([]);
  await topology.advance(7000);
  assertCounts([2]);
});

t('behind an event with its own time, the clock stands still', async () => {
  await open();
  await topology.publish('in', [UNTIMED, at(1)]);
  await topology.advance(60_000);
  assertCounts([]);
});

t('a sender that is 50 seconds fast makes no other late, and one that is further ahead is set aside', async () => {
  await open({}, false);
  await topology.publish('in', [at(70), at(50)]);
  await topology.advance(2000);
  await topology.publish('in', at(1));
  await topology.advance(2000);
  assertCounts([]);
  assert.equal(causes(), ['too-early', 'too-early']);
  await topology.advance(57_000);
  await topology.publish('in', at(60));
  await topology.advance(2000);
  assertCounts([1, 1]);
});

t('a value that is ahead waits in process only until its time has come', async () => {
  const handle = (value: unknown) => ({ emit: [value] });
  await openWith({ handlers: [definePipeline('p', (from) => from('in').process({ handle }).to('out'))] }, false);
  await topology.publish('in', { ...at(3), data: 'fast' });
  await topology.advance(5000);
  assert.equal(dataIn('out'), ['fast']);
});

t('with aheadMs, a value that is ahead moves the clock to its own time', async () => {
  await open({ aheadMs: 60_000 }, false);
  await topology.publish('in', [at(50), at(0)]);
  await topology.advance(2000);
  assert.equal(causes(), ['late', 'late']);
});

t.run();
