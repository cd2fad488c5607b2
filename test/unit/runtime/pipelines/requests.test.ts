/** The rules of requests and replies, on a virtual clock. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { NonRetryableError } from '../../../../core/events/results/failure.ts';
import { RequestError } from '../../../../core/events/results/reply.ts';
import { defineHandler } from '../../../../core/hooks/define.ts';
import { testTopology } from '../../../../runtime/testing/test-topology.ts';
import { HandlerRig, type RigOptions } from '../../../support/handler-rig.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/pipelines/requests');
t.after.each(() => HandlerRig.closeAll());

function handle(event: CloudEvent) {
  if (event.data === 'throw') throw new NonRetryableError('no stock');
  if (event.data === 'map') return { reply: new Map() };
  return event.data === undefined ? undefined : { reply: event.data, events: [{ topic: 'out', event }] };
}

const ECHO: RigOptions<unknown> = { handler: () => ({ handle }) };
const FILTER = { operators: [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }] };
const refused = (reason: string, text: RegExp) => (error: unknown) =>
  error instanceof RequestError && error.reason === reason && text.test(error.message);

const WAYS = {
  'over log': {},
  'over memory': { pipeline: { propagator: { use: 'memory' } } },
  'after operators': { pipeline: FILTER },
  'after operators, in the order of keys': { pipeline: FILTER, settings: { order: 'key' } },
};

for (const [name, way] of Object.entries<Partial<RigOptions<unknown>>>(WAYS)) {
  t(`${name}, a request gets the reply, undefined or the cause, and emitted events are no requests`, async () => {
    const { topology } = await HandlerRig.start({ ...ECHO, ...way });
    const ask = (data: unknown, more: object = {}) => topology.request('in', { type: 'job', data, ...more });
    assert.equal(await Promise.all([{ a: 1 }, null, undefined].map((data) => ask(data))), [{ a: 1 }, null, undefined]);
    const inherited = topology.events('out').map(({ event }) => event.replyid ?? event.replytopic);
    assert.equal(inherited, [undefined, undefined]);
    await assert.rejects(() => ask('throw'), refused('dead-letter', /no stock/));
    await assert.rejects(() => ask('map'), refused('dead-letter', /replies hold JSON, and a value is a Map/));
    await assert.rejects(() => ask(1, { expiresat: '2000-01-01T00:00:00Z' }), refused('expired', /expired at 2000/));
    if (way.pipeline === FILTER)
      await assert.rejects(() => ask(1, { type: 'other' }), refused('filtered', /operators/));

    const skipping = await HandlerRig.start({ ...ECHO, ...way, settings: { ...way.settings, onPoison: 'skip' } });
    const asking = () => skipping.topology.request('in', { type: 'job', data: 'throw' });
    await assert.rejects(asking, refused('skipped', /no stock/));
  });
}

t('a timeout does not cancel the event, and a delayed request is answered when it is due', async () => {
  const rig = await HandlerRig.start(ECHO);
  const ask = (data: string, timeoutMs: number) =>
    rig.topology.request('in', { type: 'job', data, ...rig.in(5000) }, { timeoutMs });
  await assert.rejects(() => ask('first', 1000), refused('timeout', /within 1000 ms/));
  assert.is(await ask('second', 9000), 'second');
  assert.equal([rig.clock.elapsedMs(), rig.emitted], [6000, ['first', 'second']]);
});

t('the reply comes once, after the commit, even if the answer to the commit is lost', async () => {
  const { topology } = await HandlerRig.start<number>({
    state: true,
    handler: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 }) }),
  });
  const fault = topology.fail('p', { at: 'commit', lost: 'reply' });
  assert.is(await topology.request('in', { type: 'job', partitionkey: 'a' }), 1);
  assert.equal([fault.hits, await topology.stateOf('p', 'a')], [1, 1]);
});

t('the reply topic gets the replies to outside callers, but not those to this process', async () => {
  const { topology } = await HandlerRig.start(ECHO);
  await topology.publish('in', { type: 'job', data: 'outside', replytopic: 'p.replies', replyid: '1' });
  await topology.request('in', { type: 'job', data: 'inside' });
  assert.equal(
    topology.events('p.replies').map(({ event }) => event.data),
    [{ reply: 'outside' }],
  );
});

t('the reply of a handler without other effects still waits for the commit of its offset', async () => {
  const { topology } = await HandlerRig.start({ handler: () => ({ handle: () => ({ reply: 'done' }) }) });
  const fault = topology.fail('p', { at: 'commit', lost: 'reply' });
  assert.equal([await topology.request('in', { type: 'job' }), fault.hits], ['done', 1]);
});

t('a reply to an event that is no request is ignored, and a batch replies with undefined', async () => {
  const rig = await HandlerRig.start(ECHO);
  await rig.publish(['1'], { data: 'map' });
  assert.equal([rig.status.handled, rig.topology.status().topics.length], [1, 2]);
  const batches = await HandlerRig.start({ handler: () => ({ handleBatch: () => {} }) });
  assert.is(await batches.topology.request('in', { type: 'job' }), undefined);
});

t('a request that its topic drops as a duplicate is rejected', async () => {
  const propagator = { use: 'log', options: { dedupeMs: 60_000 } };
  const { topology } = await HandlerRig.start({ ...ECHO, pipeline: { propagator } });
  const ask = () => topology.request('in', { type: 'job', id: 'a', data: 1 });
  assert.is(await ask(), 1);
  await assert.rejects(ask, refused('duplicate', /already has event a/));
});

t('of several pipelines, the one that the request names replies', async () => {
  const use = defineHandler({ name: 'who', create: (_, { pipeline }) => ({ handle: () => ({ reply: pipeline }) }) });
  const pipelines = [...['a', 'b'].map((name) => ({ name, topic: 'in', handler: { use } })), { name: 'c', topic: 'c' }];
  const { topology } = new HandlerRig(await testTopology({ pipelines }));
  assert.is(await topology.request('in', { type: 'job' }, { pipeline: 'b' }), 'b');
  await assert.rejects(() => topology.request('in', { type: 'job' }), /several pipelines handle topic in \(a, b\)/);
  await assert.rejects(() => topology.request('in', { type: 'job' }, { pipeline: 'c' }), /c does not handle topic in/);
  await assert.rejects(() => topology.request('c', { type: 'job' }), /no pipeline handles topic c/);
});

t.run();
