/** `onFailure` and later replies, on a virtual clock. */

import { NonRetryableError } from '../../../../core/events/results/failure.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import { defineHandler } from '../../../../core/hooks/define.ts';
import type { Handler } from '../../../../core/hooks/steps.ts';
import { defineTopic } from '../../../../core/hooks/topic-definition.ts';
import { fields, number } from '../../../../core/kit/fields.ts';
import { testTopology } from '../../../../runtime/testing/test-topology.ts';
import { HandlerRig, type RigOptions } from '../../../support/handler-rig.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('runtime/pipelines/onFailure and replyLater');
t.after.each(() => HandlerRig.closeAll());

const FILTER = { operators: [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }] };
const WAYS = {
  'over log': {},
  'over memory': { pipeline: { propagator: { use: 'memory' } } },
  'over kafka': { pipeline: { propagator: { use: 'kafka', options: { brokers: ['127.0.0.1:1'] } } } },
  'after operators': { pipeline: FILTER },
  'after operators, in the order of keys': { pipeline: FILTER, settings: { order: 'key' } },
};

const emit = (data: unknown) => [{ topic: 'out', event: { type: 'note', data } }];
const never = () => new Promise<never>(() => {});
const outcomeOf = (reply: Promise<unknown>) => reply.catch(({ reason, message }) => `${reason}: ${message}`);

function fail(): never {
  throw new Error('no stock');
}

for (const [name, way] of Object.entries<Partial<RigOptions<unknown>>>(WAYS)) {
  t(`${name}, onFailure follows the last attempt, and a handled failure has no dead letter`, async () => {
    const rig = await HandlerRig.start({
      ...way,
      failures: true,
      handler: () => ({
        handle: fail,
        onFailure: ({ event, error }, { attempt }) => ({
          events: emit(`${event?.id} ${attempt} ${error.message}`),
          handled: event?.id === 'b',
          reply: 'sorry',
        }),
      }),
    });
    const ask = (id: string) => outcomeOf(rig.topology.request('in', { type: 'job', id, partitionkey: 'ada' }));
    assert.match(String(await ask('a')), /^dead-letter: .*no stock/);
    assert.is(await ask('b'), 'sorry');
    assert.equal([rig.emitted, rig.topology.deadLetters().length], [['a 3 no stock', 'b 3 no stock'], 1]);
  });

  t(`${name}, a later event replies to a request, with a value or an error`, async () => {
    const callers: (string | null)[] = [];
    const answers = [
      { reply: 'done' },
      { error: new Error('sold out') },
      { error: new RequestError('cancelled', 'no') },
    ];
    const handle: Handler['handle'] = ({ data }, { replyLater }) =>
      data === 'wait'
        ? void callers.push(replyLater())
        : { replies: callers.map((to, at) => ({ to, ...answers[at] })) };
    const rig = await HandlerRig.start({ ...way, handler: () => ({ handle }) });
    const ask = (more: object) => outcomeOf(rig.topology.request('in', { type: 'job', partitionkey: 'ada', ...more }));
    await rig.publish(['last:ada'], rig.in(5000));
    await rig.publish(['plain:ada'], { data: 'wait', ...rig.in(1000) });
    assert.equal(await Promise.all(answers.map(() => ask({ data: 'wait' }))), [
      'done',
      'failed: the request to p failed: sold out',
      'cancelled: the request to p was cancelled: no',
    ]);
    assert.equal([callers[3], rig.topology.deadLetters()], [null, []]);
  });
}

const BROKEN: Record<string, [NonNullable<Handler['onFailure']>, RegExp]> = {
  throws: [() => Promise.reject(new Error('worse')), /worse/],
  hangs: [never, /took longer than 1000 ms/],
  'returns an invalid result': [() => ({ state: new Map(), handled: true }), /a value is a Map/],
  'emits to an unknown topic': [() => ({ state: 7, events: [{ topic: 'none', event: { type: 'a' } }] }), /none/],
  'handles it, and emits to an unknown topic': [
    () => ({ state: 7, handled: true, events: [{ topic: 'none', event: { type: 'a' } }] }),
    /none/,
  ],
};

for (const [name, [onFailure, cause]] of Object.entries(BROKEN)) {
  t(`if onFailure ${name}, the dead letter has both causes, and the key continues`, async () => {
    const handle: Handler['handle'] = ({ id }, { state }) => (id === 'a' ? fail() : { events: emit(state ?? 'empty') });
    const settings = { timeoutMs: 1000 };
    const rig = await HandlerRig.start({
      state: true,
      failures: true,
      settings,
      handler: () => ({ handle, onFailure }),
    });
    await rig.publish(['a:ada', 'b:ada']);
    await rig.topology.advance(10_000);
    const [letter, ...more] = rig.topology.deadLetters();
    assert.match(letter?.cause.message ?? '', /no stock; then onFailure failed: /);
    assert.match(letter?.cause.message ?? '', cause);
    assert.equal([more, letter?.attempts, rig.emitted], [[], 3, ['empty']]);
  });
}

for (const handled of [true, false]) {
  t(`a timer that times out reaches onFailure once, which ${handled ? 'handles it' : 'lets it die'}`, async () => {
    const rig = await HandlerRig.start<string>({
      state: true,
      failures: true,
      settings: { timeoutMs: 1000 },
      handler: () => ({
        handle: () => ({ state: 'charged', timers: { ship: { afterMs: 10, data: 'tea' } } }),
        onTimer: never,
        onFailure: ({ timer, error }, { state }) => ({ state: `${state}, ${timer?.data} ${error.message}`, handled }),
      }),
    });
    await rig.publish(['a:ada']);
    await rig.topology.advance(60_000);
    assert.is(await rig.topology.stateOf('p', 'ada'), 'charged, tea took longer than 1000 ms');
    assert.equal([rig.topology.deadLetters().length, rig.status.timers], [handled ? 0 : 1, 0]);
  });
}

t('onFailure is called for a skipped event and after a batch, but not for a parked event', async () => {
  const onFailure: Handler['onFailure'] = ({ event }) => ({ events: emit(event?.id) });
  const handleBatch: Handler['handleBatch'] = (events) => (events.some(({ id }) => id === 'b') ? fail() : undefined);
  const emitted = [];
  for (const onPoison of ['skip', 'park']) {
    const handler = () => ({ handleBatch, onFailure });
    const rig = await HandlerRig.start({ failures: true, settings: { onPoison }, handler });
    await rig.publish(['a:ada', 'b:bob', 'c:cy']);
    await rig.topology.advance(10_000);
    emitted.push([rig.emitted, rig.status.handled, rig.status.skipped]);
  }
  assert.equal(emitted, [
    [['b'], 2, 1],
    [[], 2, 0],
  ]);
});

t('an older handler that has onFailure or replies by chance works as before', async () => {
  const handle: Handler['handle'] = ({ id }) => {
    if (id === 'a') throw new NonRetryableError('no stock');
    return { reply: 'own', replies: id === 'b' ? [{ to: 'ada', reply: new Map() }] : unchecked(5) };
  };
  const rig = await HandlerRig.start({ handler: () => ({ handle, onFailure: () => ({ handled: true }) }) });
  const replies = ['a', 'b', 'c'].map((id) =>
    rig.topology.request('in', { type: 'job', id }).catch(({ reason }) => reason),
  );
  assert.equal(await Promise.all(replies), ['dead-letter', 'own', 'own']);
});

t('in a handler with state, an event without a key is a dead letter, and onFailure is not blamed', async () => {
  const handler = () => ({ handle: () => {}, onFailure: () => ({ handled: true }) });
  const { topology } = await HandlerRig.start({ state: true, failures: true, handler });
  assert.match(String(await outcomeOf(topology.request('in', { type: 'job' }))), /^dead-letter: .*needs a key/);
  assert.not.match(topology.lines.join('\n'), 'onFailure failed');
});

t("a later reply must match the topic's reply schema", async () => {
  const topic = defineTopic('in', fields({ n: number({ min: 0, max: 99 }) }), {
    reply: fields({ n: number({ min: 0, max: 9 }) }),
  });
  const use = defineHandler({
    name: 'typed',
    topic,
    state: true,
    create: () => ({
      handle: ({ data }, { replyLater }) => ({ state: replyLater(), timers: { done: { afterMs: 10, data } } }),
      onTimer: ({ data }, { state }) => ({ replies: [{ to: String(state), reply: unchecked<never>(data) }] }),
    }),
  });
  const { topology } = new HandlerRig(
    await testTopology({ pipelines: [{ name: 'p', topic: 'in', handler: { use } }] }),
  );
  assert.equal(await topology.request(topic, { type: 'job', partitionkey: 'ada', data: { n: 5 } }), { n: 5 });
  await assert.rejects(
    () => topology.request(topic, { type: 'job', partitionkey: 'ada', data: { n: 50 } }),
    /did not reply/,
  );
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', /the reply .*9/);
});

t('an event that expires during its last attempt still reaches onFailure, and keeps its dead letter', async () => {
  const rig = await HandlerRig.start({
    failures: true,
    settings: { timeoutMs: 1000, retry: { attempts: 1 }, onExpired: 'drop' },
    handler: () => ({ handle: never, onFailure: () => ({ events: emit('undone') }) }),
  });
  await rig.publish(['a:ada'], { expiresat: rig.in(500).notbefore });
  await rig.topology.advance(60_000);
  assert.equal([rig.emitted, rig.topology.deadLetters().length], [['undone'], 1]);
});

t.run();
