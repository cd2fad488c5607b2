/** A value that a step cannot take is a dead letter, and its redrive reaches only the steps that lack it (E596, E597). */

import { defineHandler, NonRetryableError } from '../../../core/hooks/index.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Stream } from '../../../plugins/streams/types.ts';
import { findingsOfPipeline } from '../../../runtime/app/services/health/pipeline-findings.ts';
import { type TestTopology, testTopology, VirtualClock } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('scenario/streams: values that are set aside');
const START_MS = Date.UTC(2026, 0, 1);
const TENS = { tumbling: { sizeMs: 10_000 } };

let topology: TestTopology;
t.after.each(() => topology.close());

async function open(config: object): Promise<void> {
  topology = await testTopology({ propagator: 'log', clock: new VirtualClock(START_MS + 3_600_000), ...config });
}

function at(second: number, data: unknown = second) {
  return {
    type: 't',
    id: `e${second}`,
    partitionkey: 'k',
    time: new Date(START_MS + second * 1000).toISOString(),
    data,
  };
}

const counted = <Value>(values: Stream<Value>, name: string, sizeMs = 10_000) =>
  values
    .window({ tumbling: { sizeMs } }, { name })
    .aggregate({ n: { by: 'count' } })
    .to(name);
const dataIn = (topic: string) => topology.events(topic).map(({ event }) => event.data);
const countsIn = (topic: string) => dataIn(topic).map((data) => propertiesOf(data).n);
const lacking = () =>
  topology.deadLetters().map(({ setAside }) =>
    setAside?.steps
      .map(({ name }) => name)
      .sort()
      .join(),
  );
const findings = async () => findingsOfPipeline(await topology.statusOf('p')).map(({ code }) => code);

async function redrive(): Promise<void> {
  await topology.redrive('p');
  await topology.catchUp('p');
}

t('a late event is one letter for all its steps, and a redrive that is still late counts nothing twice', async () => {
  const tapped: unknown[] = [];
  const p = definePipeline('p', (from) => {
    const values = from('in').tap((value) => void tapped.push(value));
    const unique = values.dedupe({ withinMs: 60_000 });
    return [values.to('copy'), counted(values, 'a'), counted(unique, 'b'), counted(values, 'long', 100_000)];
  });
  await open({ handlers: [p], pipelines: [{ name: 'p', handling: { onPoison: 'stop' } }] });
  await topology.publish('in', [at(1), at(11), at(2)]);
  const [first] = topology.deadLetters();
  assert.equal([lacking(), first?.topic, first?.offset, propertiesOf(first?.event).data], [['a,b'], 'in', 2, 2]);
  assert.match(first?.cause.message ?? '', /^step b: .*raise outOfOrderMs/);
  await redrive();
  await redrive();
  const [again] = topology.deadLetters();
  assert.equal([lacking(), again?.offset, propertiesOf(again?.event).redrives], [['a,b'], 2, 2]);
  await topology.publish('in', at(101));
  assert.equal([dataIn('copy'), countsIn('a'), countsIn('long'), tapped.length], [[1, 11, 2, 101], [1, 1], [3], 4]);
  assert.equal(await findings(), ['dead-letters']);
});

t('after a fix, a redrive gives its step only those values of the event that it lacks', async () => {
  let fallback = '';
  const p = definePipeline('p', (from) => {
    const words = from('in').flatMap((text) => String(text).split(','));
    return [
      words.to('words'),
      words.keyBy((word) => word || fallback).keep({ name: 'seen' }),
      words
        .keyBy((word) => word || fallback)
        .join(from('other'), { withinMs: 1, name: 'pairs' })
        .to('pairs'),
    ];
  });
  await open({ handlers: [p] });
  await topology.publish('in', at(1, 'a,,b'));
  assert.equal([lacking(), topology.deadLetters()[0]?.setAside?.cause], [['pairs,seen'], 'no-key']);
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', 'keyBy');
  fallback = 'none';
  await redrive();
  const { steps = [] } = await topology.statusOf('p');
  assert.equal([lacking(), await topology.stateOf('p/seen', 'none'), dataIn('words').length], [[], '', 3]);
  assert.is(steps.find(({ name }) => name === 'seen')?.in, 4);
});

t('an event that is too early reaches all steps by a redrive, once its time has come', async () => {
  const p = definePipeline('p', (from) => {
    const values = from('in', { aheadMs: 60_000 }).mapAsync(async (value) => value);
    return [values.to('copy'), values.keep()];
  });
  await open({ handlers: [p] });
  await topology.publish('in', [at(3600), at(7200)]);
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', 'aheadMs');
  await redrive();
  assert.equal([lacking(), dataIn('copy')], [['from'], [3600]]);
  await topology.advance(3_600_000);
  await redrive();
  assert.equal([lacking(), dataIn('copy'), await topology.stateOf('p', 'k')], [[], [3600, 7200], 7200]);
});

t('a result that has no key is its own letter', async () => {
  const p = definePipeline('p', (from) => {
    const results = from('in')
      .window(TENS)
      .aggregate({ n: { by: 'count' } });
    const keyless = results.keyBy(() => '');
    return [results.to('out'), keyless.keep({ name: 'a' }), keyless.keep({ name: 'b' })];
  });
  await open({ handlers: [p] });
  await topology.publish('in', [at(1), at(11)]);
  await redrive();
  assert.equal([lacking(), topology.deadLetters()[0]?.offset, countsIn('out')], [['a,b'], null, [1]]);
});

t('a value that only some hopping windows take is a letter, and no redrive counts it again', async () => {
  const hopping = { sizeMs: 20_000, everyMs: 10_000 };
  const p = definePipeline('p', (from) =>
    from('in')
      .window({ hopping })
      .aggregate({ n: { by: 'count' } })
      .to('out'),
  );
  await open({ handlers: [p] });
  await topology.publish('in', [at(97), at(91), at(83)]);
  await redrive();
  await topology.publish('in', at(120));
  assert.equal([lacking(), topology.deadLetters()[0]?.offset, countsIn('out')], [['window'], 2, [3, 2]]);
});

t('a value whose row may have left the history of a lookup is a letter, until a reprocess counts it', async () => {
  const p = definePipeline('p', (from) => from('in').lookup(from('rows'), { historyMs: 10_000 }).to('out'));
  await open({ handlers: [p] });
  await topology.publish('rows', [at(0, 'old'), at(10, 'new')]);
  await topology.publish('in', at(60));
  await topology.publish('in', at(5));
  assert.equal([lacking(), dataIn('out')], [['lookup'], [{ left: 60, right: 'new' }]]);
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', 'raise historyMs');
  await topology.reprocess('p', { countLate: true });
  await topology.catchUp('p');
  assert.equal([lacking(), dataIn('out')[1]], [[], { left: 5, right: 'old' }]);
});

t('a late value that a step before keep takes is a letter too, unless its time was filled in', async () => {
  const append = {
    handle: (value: unknown, { state = '' }) => ({ state: `${state}${value},`, emit: [`${state}${value},`] }),
  };
  const p = definePipeline('p', (from) => {
    const values = from('in');
    return [
      values.process({ ...append, name: 'kept' }).keep(),
      values.process({ ...append, name: 'sent' }).to('out'),
      values.join(values, { withinMs: 60_000 }).keep({ name: 'pairs' }),
      values.lookup(values).keep({ name: 'priced' }),
      values
        .window({ session: { gapMs: 60_000 } })
        .aggregate({ n: { by: 'count' } })
        .keep({ name: 'visits' }),
    ];
  });
  await open({ handlers: [p] });
  await topology.publish('in', [at(20), at(10), { ...at(15), filledtime: at(15).time }]);
  await redrive();
  assert.equal([lacking(), await topology.stateOf('p', 'k')], [['join,join,kept,lookup'], '20,10,15,']);
  await topology.reprocess('p', { countLate: true });
  await topology.catchUp('p');
  assert.equal([lacking(), await topology.stateOf('p', 'k')], [[], '10,15,20,']);
});

for (const discarded of [null, 'bin'])
  t(`with discarded: ${discarded}, there is no letter`, async () => {
    const p = definePipeline('p', (from) => counted(from('in', { discarded }), 'a'));
    const rc = { name: 'rc', topic: 'in', operators: [{ use: 'window', options: { ...TENS, discarded } }], to: 'b' };
    await open({ handlers: [p], pipelines: [rc] });
    await topology.publish('in', [at(1), at(11), at(2)]);
    assert.equal([lacking(), (await topology.statusOf('p')).discarded], [[], { late: 1 }]);
    if (discarded !== null) assert.equal(dataIn(discarded), [2, 2]);
  });

t("the redrive of an operator's late event enters at that operator", async () => {
  const operators = [
    { use: 'tee', options: { to: 'copy' } },
    { use: 'window', options: TENS },
  ];
  await open({ topics: { copy: {} }, pipelines: [{ name: 'p', topic: 'in', operators, to: 'out' }] });
  await topology.publish('in', [at(1), at(11), at(2)]);
  await redrive();
  assert.equal([lacking(), dataIn('copy'), topology.deadLetters()[0]?.offset], [['window'], [1, 11, 2], 2]);
});

t(
  "an event that only some of an operator's hopping windows take is a letter, whose redrive counts nothing",
  async () => {
    const options = { hopping: { sizeMs: 20_000, everyMs: 10_000 }, aggregates: { n: { by: 'count' } } };
    await open({ pipelines: [{ name: 'p', topic: 'in', operators: [{ use: 'window', options }], to: 'out' }] });
    await topology.publish('in', [at(1), at(11), at(2)]);
    await redrive();
    await topology.publish('in', at(60));
    assert.equal([lacking(), countsIn('out')], [['window'], [1, 3, 1]]);
    await topology.reprocess('p', { countLate: true });
    await topology.catchUp('p');
    assert.equal([lacking(), countsIn('out').slice(3)], [[], [2, 3, 1]]);
  },
);

t('late values that go on for minutes are still one finding', async () => {
  await open({ handlers: [definePipeline('p', (from) => counted(from('in'), 'a'))] });
  await topology.publish('in', at(11));
  for (let minute = 0; minute < 3; minute += 1) {
    await topology.publish(
      'in',
      Array.from({ length: 100 }, (_, n) => ({ ...at(2), id: `late-${minute}-${n}` })),
    );
    assert.equal(await findings(), ['discards']);
    await topology.advance(60_000);
  }
});

t('many late values give one finding and one line, and a reprocess closes the letters that it counts', async () => {
  await open({ handlers: [definePipeline('p', (from) => counted(from('in'), 'a'))] });
  await topology.publish('in', [at(11), ...Array.from({ length: 300 }, (_, n) => ({ ...at(2), id: `late-${n}` }))]);
  assert.equal([lacking().length, await findings(), topology.lines.length], [300, ['discards'], 1]);
  await topology.reprocess('p');
  await topology.catchUp('p');
  assert.is((await topology.statusOf('p')).work.failed, 300);
  await topology.reprocess('p', { countLate: true });
  await topology.catchUp('p');
  assert.equal([lacking(), await findings(), countsIn('a')], [[], [], [300]]);
  await topology.publish('in', at(3));
  await topology.reprocess('p', { from: 'end' });
  assert.equal(lacking(), ['a']);
});

t('a reprocess closes the letter of a failed event too', async () => {
  let isFixed = false;
  const handle = () => {
    if (!isFixed) throw new NonRetryableError('not yet');
  };
  await open({ handlers: [defineHandler({ name: 'p', create: () => ({ handle }) })] });
  await topology.publish('p', at(1));
  assert.is(topology.deadLetters().length, 1);
  isFixed = true;
  await topology.reprocess('p');
  await topology.catchUp('p');
  assert.equal([topology.deadLetters(), await findings()], [[], []]);
});

t('a late value of a kept session is a dead letter only if a closed session may lack it', async () => {
  const visits = definePipeline('p', (from) =>
    from('in')
      .window({ session: { gapMs: 10_000 } }, { early: true })
      .aggregate({ n: { by: 'count' } })
      .keep(),
  );
  await open({ pipelines: [visits], topics: { in: { partitions: 1 } } });
  const hit = (second: number, partitionkey: string) => ({
    ...at(second),
    id: `${partitionkey}${second}`,
    partitionkey,
  });
  const lettersAfter = async (...hits: ReturnType<typeof hit>[]) => {
    await topology.publish('in', hits);
    return topology.deadLetters().map(({ event }) => propertiesOf(event).id);
  };
  assert.equal(await lettersAfter(hit(2, 'a'), hit(1, 'a'), hit(0, 'b'), hit(11, 'c')), []);
  // The session of b has closed at 10, and that of a at 12.
  assert.equal(await lettersAfter(hit(13, 'c'), hit(9, 'd'), hit(10, 'b'), hit(11, 'a')), ['a11']);
  const others = Array.from({ length: 100 }, (_, number) => hit(20, `other-${number}`));
  assert.equal(await lettersAfter(...others, hit(25, 'c'), hit(31, 'c'), hit(26, 'c')), ['a11']);
  assert.equal(await lettersAfter(hit(29, 'other-0'), hit(29, 'other-99')), ['a11', 'other-029', 'other-9929']);
});

t('the advice for a value that is older than the history of a lookup names only historyMs', async () => {
  const priced = definePipeline('p', (from) => from('in').lookup(from('rows'), { historyMs: 1000 }).to('out'));
  await open({ pipelines: [priced] });
  await topology.publish('rows', [at(0), at(10)]);
  await topology.publish('in', at(50));
  await topology.publish('in', [at(5), at(6), at(7), at(8), at(9), at(4), at(3), at(2), at(1), at(1.5)]);
  const found = findingsOfPipeline(await topology.statusOf('p')).find(({ code }) => code === 'discards');
  assert.match(String(found?.advice), 'raise `historyMs` to 60000');
  assert.not.match(`${found?.advice} ${found?.detail}`, 'outOfOrderMs');
});

t.run();
