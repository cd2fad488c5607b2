import type { Delivery } from '../../../../../../core/events/contracts.ts';
import type { Handler } from '../../../../../../core/hooks/steps.ts';
import { handleBatch } from '../../../../../../runtime/events/pipeline/handler/handle-batch.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const ORIGIN = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';

const batch = suite('runtime/pipeline/handle-batch');

function deliveries(keys: readonly (string | null)[]): readonly Delivery[] {
  return keys.map((key, offset) => {
    const event = { specversion: '1.0', id: String(offset), source: '/t', type: 't' } as const;
    return { topic: 't', partition: 0, offset, key, event };
  });
}

/** Writes the event's id to its key; throws for the ids given. */
function writing(...bad: readonly string[]): Handler {
  return {
    handle({ id }, { key }) {
      if (bad.includes(id)) throw new Error(`bad ${id}`);
      return { znodes: [{ type: 'put', path: `/${key}`, data: id }] };
    },
  };
}

async function fates(handler: Handler, keys: readonly (string | null)[], concurrency = 1): Promise<readonly string[]> {
  const outcomes = await handleBatch(handler, deliveries(keys), concurrency);
  return outcomes.map(({ status, indexes }) => `${status} ${indexes.join(' ')}`).sort();
}

batch('successful events of one key share an outcome; events without a key have their own', async () => {
  assert.equal(await fates(writing(), ['a', 'b', 'a', null, null]), ['done 0 2', 'done 1', 'done 3', 'done 4']);
});

batch('keys without effects share one outcome, apart from keys with effects and from failures', async () => {
  const handler: Handler = {
    handle({ id }, { key }) {
      if (id === '4') throw new Error('bad');
      if (key === 'emits') return { events: [{ topic: 't', event: { type: 't' } }] };
      return id === '6' ? { znodes: [{ type: 'delete', path: '/c' }] } : { znodes: [] };
    },
  };
  const keys = ['a', 'b', 'emits', 'c', 'a', 'a', 'c', null];
  assert.equal(await fates(handler, keys), ['done 0 1 7', 'done 2', 'done 3 6', 'failed 4', 'skipped 5']);
});

batch('after a failure the rest of its key is skipped, and other keys continue', async () => {
  assert.equal(await fates(writing('1'), ['a', 'a', 'a', 'b']), ['done 0', 'done 3', 'failed 1', 'skipped 2']);
});

batch('effects of one key are joined in the order of its events', async () => {
  const [outcome] = await handleBatch(writing(), deliveries(['a', 'a']), 1);
  assert.ok(outcome?.status === 'done');
  assert.equal(
    outcome.result.znodes?.map((effect) => (effect.type === 'put' ? effect.data : '')),
    ['0', '1'],
  );
});

batch('emitted events join the trace of their cause, unless they have their own', async () => {
  const emitted = [
    { topic: 't', event: { type: 'x' } },
    { topic: 't', event: { type: 'x', traceparent: 'own' } },
  ];
  const [delivery] = deliveries(['a']);
  assert.ok(delivery);
  const event = { ...delivery.event, traceparent: ORIGIN, tracestate: 'vendor=1' };
  const [outcome] = await handleBatch({ handle: () => ({ events: emitted }) }, [{ ...delivery, event }], 1);
  assert.ok(outcome?.status === 'done');
  assert.equal(
    outcome.result.events?.map(({ event: { traceparent, tracestate } }) => [traceparent, tracestate]),
    [
      [ORIGIN, 'vendor=1'],
      ['own', undefined],
    ],
  );
});

batch('the concurrency limit holds for keys, and each key runs one event at a time', async () => {
  let underWay = 0;
  let most = 0;
  const waiting: Handler = {
    async handle() {
      underWay += 1;
      most = Math.max(most, underWay);
      await new Promise((resolve) => setImmediate(resolve));
      underWay -= 1;
      return undefined;
    },
  };
  await fates(waiting, ['a', 'b', 'c', 'd', 'a'], 3);
  assert.is(most, 3);
  most = 0;
  await fates(waiting, ['a', 'a', 'a'], 3);
  assert.is(most, 1);
});

batch('a batch handler that throws fails the whole batch', async () => {
  const handler: Handler = {
    handleBatch() {
      throw new RangeError('no');
    },
  };
  const [outcome, ...others] = await handleBatch(handler, deliveries(['a', 'b']), 1);
  assert.ok(outcome?.status === 'failed');
  const { message, retryable, stack = '' } = outcome.failure;
  assert.equal([outcome.indexes, message, retryable, others], [[0, 1], 'RangeError: no', true, []]);
  assert.match(stack, /^RangeError: no\n {4}at .*handleBatch .*handle-batch\.test/);
});

batch('a handler without a method, and one that emits what cannot be cloned, fail with the reason', async () => {
  const [none] = await handleBatch({}, deliveries(['a']), 1);
  assert.ok(none?.status === 'failed' && /neither handle nor handleBatch/.test(none.failure.message));
  const emits: Handler = { handle: () => ({ events: [{ topic: 't', event: { type: 'x', data: () => 1 } }] }) };
  const [unsendable] = await handleBatch(emits, deliveries(['a']), 1);
  assert.ok(unsendable?.status === 'failed' && /could not be cloned/.test(unsendable.failure.message));
});

batch.run();
