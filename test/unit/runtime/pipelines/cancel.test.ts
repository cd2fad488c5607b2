/** `cancel`, on a virtual clock. */

import type { Clock, Handler } from '../../../../core/hooks/steps.ts';
import { HandlerRig, type RigOptions, range } from '../../../support/handler-rig.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('runtime/pipelines/cancel');
const DAY = 86_400_000;
let calls: string[] = [];
t.before.each(() => {
  calls = [];
});
t.after.each(() => HandlerRig.closeAll());

const FILTER = { operators: [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }] };
const DURABLE = {
  'over log': { pipeline: { propagator: { use: 'log', options: { partitions: 4 } } } },
  'over kafka': { pipeline: { propagator: { use: 'kafka', options: { brokers: ['127.0.0.1:1'] } } } },
};
const WAYS = {
  ...DURABLE,
  'over memory': { pipeline: { propagator: { use: 'memory' } } },
  'after operators, in the order of keys': { pipeline: FILTER, settings: { order: 'key' } },
};

/** An event's id says what it does. It emits the ids that its key has handled. */
function handler(clock: Clock): Handler<string> {
  return {
    async handle({ id }, { state = '', signal }) {
      calls.push(id);
      if (id.startsWith('fail')) throw new Error('no stock');
      if (id.startsWith('slow')) await clock.wait(10_000, signal).catch(({ message }) => calls.push(message));
      if (id.startsWith('deaf')) await clock.wait(10_000, new AbortController().signal);
      const timers = id === 'timer' ? { ring: { afterMs: 1000 } } : {};
      return { state: `${state}${id} `, timers, events: [{ topic: 'out', event: { type: 'a', data: state + id } }] };
    },
    onTimer: ({ name }) => void calls.push(name),
  };
}

const rigOf = (way: Partial<RigOptions<string>>, settings: object = {}): RigOptions<string> => ({
  state: true,
  concurrency: 4,
  handler,
  ...way,
  settings: { ...way.settings, ...settings },
});
const cancelledIn = ({ topology }: HandlerRig): number =>
  topology.status().pipelines.reduce((sum, { cancelled }) => sum + cancelled, 0);

for (const [name, way] of Object.entries<Partial<RigOptions<string>>>(WAYS)) {
  t(
    `${name}, it aborts a running event and drops those that wait, but not timers, other keys or later events`,
    async () => {
      const rig = await HandlerRig.start(rigOf(way));
      await rig.publish(['timer:ada', 'slow:ada', 'queued:ada', 'slow2:bob']);
      await rig.publish(['soon:ada'], rig.in(500));
      await rig.publish(['late:ada', 'later:bob'], rig.in(30 * DAY));
      assert.is(await rig.topology.cancel('p', { key: 'ada' }), 4);
      await rig.publish(['after:ada']);
      await rig.topology.advance(31 * DAY);
      assert.equal(rig.emitted, ['timer', 'timer after', 'slow2', 'slow2 later']);
      assert.equal(calls.sort(), ['after', 'later', 'ring', 'slow', 'slow2', 'the event was cancelled', 'timer']);
      assert.equal([cancelledIn(rig), rig.topology.deadLetters(), rig.status.stored], [4, [], 0]);
    },
  );

  t(`${name}, with an id it frees a key that is retrying or parked, and the request rejects`, async () => {
    for (const settings of [
      { retry: { delayMs: DAY, maxDelayMs: DAY } },
      { retry: { attempts: 1 }, onPoison: 'park' },
    ]) {
      const rig = await HandlerRig.start(rigOf(way, settings));
      await rig.publish(['fail:ada', 'a:ada', 'b:ada', 'c:ada']);
      assert.is(await rig.topology.cancel('p', { key: 'ada', id: 'b' }), 1);
      assert.equal(rig.emitted, []);
      assert.is(await rig.topology.cancel('p', { key: 'ada', id: 'fail' }), 1);
      assert.equal(rig.emitted, ['a', 'a c']);
      const cancelling = rig.clock
        .wait(100, new AbortController().signal)
        .then(() => rig.topology.cancel('p', { key: null, id: 'slow' }));
      const reason = await rig.topology
        .request('in', { type: 'job', id: 'slow', ...rig.in(20_000) })
        .catch((error) => error.reason);
      assert.equal([reason, await cancelling], ['cancelled', 1]);
    }
  });
}

for (const [name, way] of Object.entries<Partial<RigOptions<string>>>(DURABLE)) {
  t(`${name}, it covers events that are not read yet, and a running one, through a crash`, async () => {
    const options = rigOf({ pipeline: { ...way.pipeline, inFlightMax: 2 } }, { concurrency: 1 });
    const rig = await HandlerRig.start(options);
    await rig.publish(['deaf:ada']);
    await rig.publish([...range(20, (at) => `old${at}:ada`), 'other:bob']);
    await rig.publish(['late:ada'], rig.in(DAY));
    assert.ok((await rig.topology.cancel('p', { key: 'ada' })) < 20);
    await rig.publish(['after:ada']);
    await rig.restart(options);
    await rig.topology.advance(2 * DAY);
    assert.equal([calls.sort(), await rig.topology.stateOf('p', 'ada')], [['after', 'deaf', 'other'], 'after ']);
  });
}

t('the result of a handler that ignores the signal is discarded, and its key waits for the call', async () => {
  const rig = await HandlerRig.start(rigOf({}));
  await rig.publish([...range(50, (at) => `warm${at}:bob`)]);
  await rig.publish(['a:ada', 'deaf:ada', 'b:ada']);
  await rig.topology.cancel('p', { key: 'ada', id: 'deaf' });
  assert.is(await rig.topology.stateOf('p', 'ada'), 'a ');
  await rig.topology.advance(10_000);
  assert.equal([await rig.topology.stateOf('p', 'ada'), calls.slice(50)], ['a b ', ['a', 'deaf', 'b']]);
});

t('an event that was sent ahead to a thread is cancelled without aborting the event before it', async () => {
  const rig = await HandlerRig.start(rigOf({}));
  await rig.publish([...range(50, (at) => `warm${at}:bob`)]);
  await rig.publish(['slow:ada', 'a:ada', 'b:ada']);
  await rig.topology.cancel('p', { key: 'ada', id: 'a' });
  await rig.topology.advance(10_000);
  assert.equal([await rig.topology.stateOf('p', 'ada'), calls.slice(50)], ['slow b ', ['slow', 'b']]);
});

t('a running batch finishes, and the events behind it are cancelled', async () => {
  const batches = (clock: Clock): Handler => ({
    async handleBatch(events, [first]) {
      if (first !== undefined) await clock.wait(1000, first.signal);
      calls.push(...events.map(({ id }) => id));
    },
  });
  for (const pipeline of [{}, FILTER]) {
    calls = [];
    const rig = await HandlerRig.start({ handler: batches, pipeline });
    await rig.publish(['a:ada']);
    await rig.publish(['b:ada', 'c:bob']);
    assert.is(await rig.topology.cancel('p', { key: 'ada' }), 1);
    await rig.topology.advance(10_000);
    assert.equal(calls, ['a', 'c']);
  }
});

t('it leaves a timer that was redriven, and waits behind a running event', async () => {
  const failingOnce = (clock: Clock): Handler<string> => ({
    ...handler(clock),
    onTimer({ name }) {
      if (calls.push(name) === 2) throw new Error('no bell');
    },
  });
  const rig = await HandlerRig.start(rigOf({ handler: failingOnce }, { retry: { attempts: 1 } }));
  await rig.publish(['timer:ada']);
  await rig.topology.advance(1000);
  await rig.publish(['deaf:ada']);
  assert.is(await rig.topology.redrive('p'), 1);
  await rig.topology.cancel('p', { key: 'ada' });
  await rig.topology.advance(DAY);
  assert.equal(calls, ['timer', 'ring', 'deaf', 'ring']);
});

t('a cancel lasts through a rename', async () => {
  const options = rigOf({ pipeline: { inFlightMax: 1 } }, { concurrency: 1 });
  const rig = await HandlerRig.start(options);
  await rig.publish(['deaf:ada', 'unread:ada']);
  await rig.topology.cancel('p', { key: 'ada' });
  await rig.restart({ ...options, pipeline: { name: 'q', formerly: 'p' } });
  await rig.publish(['after:ada']);
  assert.equal(calls, ['deaf', 'after']);
});

t('with an id, it leaves the other delayed events in the store', async () => {
  const options: RigOptions<unknown> = { handler: () => ({ handle: ({ id }) => void calls.push(id) }) };
  const rig = await HandlerRig.start(options);
  await rig.publish(
    range(2500, (at) => `late${at}`),
    rig.in(DAY),
  );
  await rig.topology.advance(1000);
  const { storeBytes } = rig.status;
  assert.is(await rig.topology.cancel('p', { key: null, id: 'late2400' }), 1);
  assert.ok(rig.status.storeBytes < storeBytes);
  await rig.topology.advance(DAY);
  assert.is(calls.length, 2499);
});

t('it covers a delayed event from the topic that the pipeline read before, whatever its time says', async () => {
  const rig = await HandlerRig.start(rigOf({}));
  await rig.publish(['first:bob', 'second:bob']);
  await rig.publish(['late:ada'], { ...rig.in(DAY), time: rig.in(DAY).notbefore });
  await rig.restart(rigOf({ pipeline: { topic: 'other' } }));
  assert.is(await rig.topology.cancel('p', { key: 'ada' }), 1);
  await rig.topology.advance(2 * DAY);
  assert.equal(calls, ['first', 'second']);
});

t('a mark is removed once its events are finished', async () => {
  const rig = await HandlerRig.start(rigOf({}));
  await rig.publish(['slow:ada']);
  await rig.topology.cancel('p', { key: 'ada' });
  await rig.topology.advance(60_000);
  await rig.publish(['a:bob']);
  const marks = rig.topology.events('p.state').filter(({ event }) => event.partitionkey?.includes('c/"ada"/'));
  assert.equal(
    marks.map(({ event }) => event.data !== undefined),
    [true, false],
  );
});

t('it names what is wrong with its arguments', async () => {
  const { topology } = await HandlerRig.start(rigOf({}));
  await assert.rejects(() => topology.cancel('p', unchecked({ id: 'a' })), /expected the key/);
  await assert.rejects(() => topology.cancel('p', { key: null }), /needs its id/);
  await assert.rejects(() => topology.cancel('none', { key: 'ada' }), /pipeline none/);
  await assert.rejects(() => topology.cancel('out', { key: 'ada' }), /nothing to cancel/);
});

t.run();
