/** Requests with `onDuplicate: 'reply'`, on a virtual clock. */

import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import { NonRetryableError } from '../../../../core/events/results/failure.ts';
import { defineHandler } from '../../../../core/hooks/define.ts';
import type { Clock, Handler } from '../../../../core/hooks/steps.ts';
import { testTopology } from '../../../../runtime/testing/test-topology.ts';
import { HandlerRig, type RigOptions, range } from '../../../support/handler-rig.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('runtime/pipelines/duplicates');
const HOUR = 3_600_000;
let calls: string[] = [];
t.before.each(() => {
  calls = [];
});
t.after.each(() => HandlerRig.closeAll());

const FILTER = { operators: [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }] };
const DEDUPING = { propagator: { use: 'log', options: { dedupeMs: 10 * HOUR } } };
const DURABLE = {
  'over log': { pipeline: { propagator: { use: 'log', options: { partitions: 4 } } } },
  'over kafka': { pipeline: { propagator: { use: 'kafka', options: { brokers: ['127.0.0.1:1'] } } } },
  'with dedupeMs': { pipeline: DEDUPING },
  'after operators': { pipeline: FILTER },
  'after operators with state': {
    pipeline: { operators: [{ use: 'dedupe', options: { by: ['source', 'id'], withinMs: HOUR } }] },
  },
  'after operators, in the order of keys': { pipeline: FILTER, settings: { order: 'key' } },
};
const WAYS = { ...DURABLE, 'over memory': { pipeline: { propagator: { use: 'memory' } } } };

function slow(clock: Clock): Handler {
  return {
    async handle({ id, data }, { signal }) {
      const count = calls.push(id);
      await clock.wait(100, signal);
      if (data === 'throw') throw new NonRetryableError(`no stock ${count}`);
      return { reply: count };
    },
  };
}

function ask({ topology }: HandlerRig, id: string, more: Partial<EventInit> = {}, timeoutMs = 30_000) {
  const reply = topology.request('in', { type: 'job', id, ...more }, { onDuplicate: 'reply', timeoutMs });
  return reply.catch(({ reason, message }) => (reason === 'timeout' ? reason : `${reason}: ${message}`));
}

for (const [name, way] of Object.entries<Partial<RigOptions<unknown>>>(WAYS)) {
  t(`${name}, a duplicate gets the first reply or error, with any key, during the call and after it`, async () => {
    const rig = await HandlerRig.start({ ...way, concurrency: 8, handler: slow });
    const keys = [{ partitionkey: 'ada' }, { partitionkey: 'ada' }, { partitionkey: 'bob' }, {}, {}];
    assert.equal(await Promise.all(keys.map((key) => ask(rig, 'a', key))), [1, 1, 1, 1, 1]);
    assert.equal([await ask(rig, 'a'), await ask(rig, 'a', { source: '/other' })], [1, 2]);
    const refusal = await ask(rig, 'b', { data: 'throw' });
    assert.match(String(refusal), /^dead-letter: .*no stock 3/);
    assert.equal([await ask(rig, 'b'), calls], [refusal, ['a', 'a', 'b']]);
  });
}

for (const [name, way] of Object.entries<Partial<RigOptions<unknown>>>(DURABLE)) {
  t(
    `${name}, the first reply survives a restart, and a request that the restart interrupts is handled once`,
    async () => {
      const options = { ...way, handler: slow };
      const rig = await HandlerRig.start(options);
      assert.equal([await ask(rig, 'a'), await ask(rig, 'b', {}, 50)], [1, 'timeout']);
      await rig.restart(options);
      assert.equal([await ask(rig, 'a'), await ask(rig, 'b'), await ask(rig, 'b'), calls], [1, 3, 3, ['a', 'b', 'b']]);
    },
  );
}

t('a duplicate waits for a later reply, also after hours and a restart, and only the first reply counts', async () => {
  const options: RigOptions<string | null> = {
    state: true,
    handler: () => ({
      handle: ({ id }, { replyLater }) => {
        calls.push(id);
        return { state: replyLater(), timers: { first: { afterMs: 5 * HOUR }, second: { afterMs: 5 * HOUR + 1 } } };
      },
      onTimer: ({ name }, { state }) => ({ replies: [{ to: state, reply: name }] }),
    }),
  };
  const rig = await HandlerRig.start(options);
  const again = (timeoutMs: number) => ask(rig, 'a', { partitionkey: 'ada' }, timeoutMs);
  assert.is(await again(3 * HOUR), 'timeout');
  await rig.restart(options);
  assert.is(await again(3 * HOUR), 'first');
  await rig.topology.advance(1000);
  assert.equal([await again(1000), calls], ['first', ['a']]);
});

t('a reply is kept for an hour, and then the request is handled again, or refused by dedupeMs', async () => {
  for (const [pipeline, after] of [
    [{}, /^2$/],
    [DEDUPING, /^duplicate: /],
  ] as const) {
    calls = [];
    const rig = await HandlerRig.start({ pipeline, handler: slow });
    await ask(rig, 'a');
    await rig.topology.advance(HOUR - 1);
    assert.is(await ask(rig, 'a'), 1);
    await rig.topology.advance(HOUR);
    assert.match(String(await ask(rig, 'a')), after);
  }
});

for (const way of [{ pipeline: DEDUPING }, { pipeline: { ...DEDUPING, ...FILTER }, settings: { order: 'key' } }]) {
  t(
    `behind a backlog${way.settings ? ' after operators' : ''}, dedupeMs refuses only expired repeats at once`,
    async () => {
      const rig = await HandlerRig.start({ ...way, handler: slow });
      const ada = { partitionkey: 'ada' };
      await ask(rig, 'old', ada);
      await rig.topology.advance(2 * HOUR);
      await rig.topology.publish(
        'in',
        Array.from({ length: 50 }, () => ({ type: 'job', ...ada })),
      );
      for (const refusal of await Promise.all([ask(rig, 'old', ada, 50), ask(rig, 'old', ada, 50)]))
        assert.match(String(refusal), /^duplicate: /);
      assert.equal([await ask(rig, 'new', ada, 50), await ask(rig, 'new', ada)], ['timeout', 52]);
    },
  );
}

t('the other pipelines of the topic do not handle a duplicate either, and all count it', async () => {
  const seen: string[] = [];
  const handleBatch = (events: readonly EventInit[]) => void seen.push(...events.map(({ id }) => `batch ${id}`));
  const batches = defineHandler({ name: 'batches', create: () => ({ handleBatch }) });
  const pipelines = [
    { name: 'p', topic: 'in', handler: ({ id }: EventInit) => ({ reply: calls.push(String(id)) }) },
    { name: 'plain', topic: 'in', handler: ({ id }: EventInit) => void seen.push(`plain ${id}`) },
    { name: 'batches', topic: 'in', handler: batches },
  ];
  const { topology } = new HandlerRig(await testTopology({ propagator: 'log', pipelines }));
  const send = (id: string, pipeline = 'p') =>
    topology.request('in', { type: 'job', id, partitionkey: 'ada' }, { pipeline, onDuplicate: 'reply' });
  assert.equal(await Promise.all(['a', 'b', 'a', 'c', 'b'].map((id) => send(id))), [1, 2, 1, 3, 2]);
  await topology.advance(1000);
  assert.equal(seen.sort(), ['batch a', 'batch b', 'batch c', 'plain a', 'plain b', 'plain c']);
  assert.equal(
    topology.status().pipelines.map(({ handled, duplicates }) => `${handled} ${duplicates}`),
    ['3 2', '3 2', '3 2'],
  );
  await assert.rejects(() => send('a', 'plain'), /is a duplicate: the first request was sent to another pipeline/);
});

t('among many requests of one key, with retries and a refused commit, each takes effect once', async () => {
  const rig = await HandlerRig.start<number>({
    state: true,
    handler: () => ({
      handle({ id }, { state = 0, attempt }) {
        if (id === '7' && attempt === 1) throw new Error('busy');
        const events = id === '12' && attempt === 1 ? [{ topic: 'none', event: { type: 'a' } }] : [];
        return { state: state + 1, reply: state + 1, events };
      },
    }),
  });
  await ask(rig, 'warm', { partitionkey: 'bob' });
  const ids = range(90, (at) => String(Math.floor(at / 3) + (at % 3)));
  const replies = await Promise.all(ids.map((id) => ask(rig, id, { partitionkey: 'ada' })));
  assert.equal([replies, await rig.topology.stateOf('p', 'ada')], [ids.map((id) => Number(id) + 1), 32]);
});

t('a request without the option, or without an id, is handled each time and stores nothing', async () => {
  const { topology } = await HandlerRig.start({ handler: slow });
  for (const _ of [1, 2]) {
    await topology.request('in', { type: 'job', id: 'a' });
    await topology.request('in', { type: 'job' }, { onDuplicate: 'reply' });
  }
  assert.equal([calls.length, topology.status().topics.some(({ name }) => name === 'p.state')], [4, false]);
  await assert.rejects(
    () => topology.request('in', { type: 'job' }, unchecked({ onDuplicate: 'drop' })),
    /expected 'reply'/,
  );
});

t.run();
