import type { Delivery, EmittedEvent, StatefulResult } from '../../../../../../core/events/contracts.ts';
import { emitIdOf } from '../../../../../../core/events/envelope/emit-id.ts';
import { type CloudEvent, completeEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { firingOf, KEY_RECORD_MAX, timerDelivery } from '../../../../../../core/events/state/key-record.ts';
import { identityOf, isNewlyEmitted } from '../../../../../../core/events/topics/dedupe-window.ts';
import { NonRetryableError } from '../../../../../../core/hooks/index.ts';
import { defineWorkflow } from '../../../../../../plugins/workflow/index.ts';
import { systemClock } from '../../../../../../runtime/events/shared/seams.ts';
import { callEvent, handlingOf } from '../../../../../../runtime/pipelines/base/handler/call-handler.ts';
import { testTopology } from '../../../../../../runtime/testing/test-topology.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const causes = suite('runtime/pipelines/base/handler/causes');

const ORDER: CloudEvent = { specversion: '1.0', id: 'order-1', source: '/shop', type: 'order', partitionkey: 'ada' };
const CHARGE: EmittedEvent = { topic: 'out', event: { type: 'charge' } };

function at(offset: number, event = ORDER, topic = 'in'): Delivery {
  return { topic, partition: 0, offset, key: 'ada', event };
}

async function call(
  delivery: Delivery,
  returned: StatefulResult = { events: [CHARGE] },
  { pipeline = 'billing', nowMs = 0, record = null as string | null } = {},
) {
  const handler = { handle: () => returned, onTimer: () => returned };
  const loaded = { pipeline, handler, state: true, clock: { ...systemClock, now: () => nowMs } } as const;
  const checked = await callEvent(loaded, handlingOf(delivery, 1, new AbortController()), record, () => {});
  const defaults = { id: 'none', source: `/pipelines/${pipeline}`, time: new Date(nowMs).toISOString() };
  const events = (checked.result.events ?? []).map(({ event }) => completeEvent(event, defaults));
  return { events, event: events[0] ?? ORDER, record: checked.record ?? null };
}

async function idFromTimer(record: string | null): Promise<string> {
  const firing = timerDelivery(firingOf(at(0), Number.MAX_SAFE_INTEGER), 'billing', record);
  assert.ok(firing);
  return (await call(firing, undefined, { record })).event.id;
}

causes('an event that is handled again emits the same id, whatever else the result has', async () => {
  const other = { topic: 'out', event: { type: 'mail' } };
  const again = await call(at(0), { events: [other, { topic: 'out', event: { type: 'charge', data: 2 } }] });
  assert.is(again.events[1]?.id, (await call(at(0))).event.id);
});

causes('equal events at two offsets, in two pipelines or in one result get different ids', async () => {
  const calls = await Promise.all([
    call(at(0), { events: [CHARGE, CHARGE] }),
    call(at(1)),
    call(at(0), undefined, { pipeline: 'audit' }),
    call({ ...at(0), outputIndex: 1 }),
    call({ ...at(0), topicId: 'recreated' }),
  ]);
  assert.is(new Set(calls.flatMap(({ events }) => events.map(({ id }) => id))).size, 6);
});

causes('an emitted event causes the same ids at another offset, also if it has its own id', async () => {
  for (const own of [{}, { id: 'charge-1' }]) {
    const events = [{ topic: 'out', event: { type: 'charge', ...own } }];
    const [first, again] = [await call(at(0), { events }), await call(at(0), { events }, { nowMs: 5 })];
    assert.is((await call(at(3, first.event, 'out'))).event.id, (await call(at(9, again.event, 'out'))).event.id);
  }
});

causes('copies of an emitted event keep its id, and are causes of their own', async () => {
  const { event } = await call(at(0));
  const copy = { topic: 'out', event };
  const { events } = await call(at(0, event, 'out'), { events: [copy, copy] });
  assert.equal(
    events.map(({ id }) => id),
    [event.id, event.id],
  );
  assert.is(new Set([null, ...[event, ...events].map((one) => emitIdOf(one, 'out'))]).size, 4);
  assert.is(emitIdOf(event, 'elsewhere'), null);
  assert.is(emitIdOf({ ...event, ...events[0], id: 'published anew' }, 'out'), null);
});

causes('a published event is forwarded as it came', async () => {
  assert.not('emitid' in (await call(at(0), { events: [{ topic: 'out', event: ORDER }] })).event);
});

causes('idFrom replaces the cause', async () => {
  const events = [{ ...CHARGE, idFrom: 'run-1' }];
  assert.is((await call(at(0), { events })).event.id, (await call(at(1), { events })).event.id);
});

causes('a timer is identified by the call that has set it, not by its time', async () => {
  const idOf = async (offset: number, nowMs: number) =>
    idFromTimer((await call(at(offset), { timers: { due: { afterMs: 10 } } }, { nowMs })).record);
  assert.is(await idOf(0, 0), await idOf(0, 500));
  assert.is.not(await idOf(0, 0), await idOf(1, 0));
});

causes('a timer of an earlier release, or of a full record, is identified by its time', async () => {
  const state = 'x'.repeat(KEY_RECORD_MAX - 25);
  const full = await call(at(0), { state, timers: { due: { at: 10 } } });
  assert.is(await idFromTimer(full.record), await idFromTimer('[10,null,[["due",10]]]'));
  assert.is.not(await idFromTimer(full.record), await idFromTimer('[11,null,[["due",11]]]'));
});

causes('dedupeMs keeps what is emitted again after a seek, and still drops ids that a handler repeats', async () => {
  const [first, again] = [(await call(at(0))).event, (await call(at(0), undefined, { nowMs: 5 })).event];
  assert.ok(isNewlyEmitted(again, 'out'));
  assert.is.not(identityOf(first), identityOf(again));
  const events = [{ topic: 'out', event: { type: 'mail', id: first.id } }];
  const repeat = async (n: number) => (await call(at(n), { events }, { pipeline: 'mail', nowMs: n })).event;
  assert.not(isNewlyEmitted(await repeat(1), 'out'));
  assert.is(identityOf(await repeat(1)), identityOf(await repeat(2)));
});

causes('equal events pass a handler, operators and dedupeMs, and keep identities of their own', async () => {
  const topology = await testTopology({
    propagator: 'log',
    topics: { last: { propagator: { use: 'log', options: { dedupeMs: 60_000 } } } },
    pipelines: [
      { name: 'billing', topic: 'in', handler: () => ({ events: [CHARGE] }) },
      { name: 'pass', topic: 'out', operators: [{ use: 'tee', options: { to: 'last' } }], handler: () => {} },
    ],
  });
  await topology.publish('in', [ORDER, ORDER]);
  const identities = topology.events('last').map(({ event }) => emitIdOf(event, 'last'));
  await topology.close();
  assert.is(new Set([null, ...identities]).size, 3);
});

causes('equal dead letters are distinct causes, in each redrive', async () => {
  for (const redrives of [1, 2]) {
    const handler = (event: CloudEvent) => {
      if (event.redrives !== redrives) throw new NonRetryableError('not yet');
      return { events: [CHARGE] };
    };
    const pipelines = [{ name: 'billing', topic: 'in', handler }];
    const topology = await testTopology({ propagator: 'log', topics: { out: {} }, pipelines });
    await topology.publish('in', [ORDER, ORDER]);
    for (let n = 0; n < redrives; n++) await topology.redrive('billing');
    const ids = topology.events('out').map(({ event }) => event.id);
    await topology.close();
    assert.is(new Set(ids).size, 2);
  }
});

causes("a key's later run emits other ids, unless its start also repeats the time. Step ids stay", async () => {
  const stepIds = new Set<string>();
  const handler = defineWorkflow({
    name: 'flow',
    startOn: 'order',
    keepMs: 1000,
    async run(_, { key, step, emit, call }) {
      await step('charge', ({ id }) => void stepIds.add(id), { undo: () => emit('refund', 'out', { type: 'refund' }) });
      await emit('charged', 'out', { type: 'charge' });
      if (key === 'child') return;
      await call('child', 'in', { type: 'order', partitionkey: 'child' });
      throw new NonRetryableError('sold out');
    },
  });
  const pipelines = [{ name: 'flow', topic: 'in', handler }];
  const topology = await testTopology({ propagator: 'log', topics: { out: {} }, pipelines });
  const dated = { ...ORDER, time: '2020-02-02T00:00:00Z' };
  const plain = { id: ORDER.id, source: ORDER.source, type: 'order', partitionkey: 'ada' };
  for (const start of [ORDER, ORDER, plain, plain, dated, dated]) {
    await topology.publish('in', start);
    await topology.advance(5000);
  }
  const ids = topology.events('out').map(({ event }) => event.id);
  await topology.close();
  assert.equal([ids.length, new Set(ids).size, stepIds.size], [18, 15, 2]);
});

causes.run();
