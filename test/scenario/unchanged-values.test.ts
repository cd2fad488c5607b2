/** A value arrives as it was passed, or is refused with its path. A refused result is not retried. */

import { defineGenerator, defineHandler, type StandardSchema } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('unchanged-values');

const LOST = [new Set([1]), new Map(), Number.NaN, Infinity, Buffer.from('a'), new Error('a'), /a/, 1n];
let topology: TestTopology;
let result: unknown;
let calls = 0;

const act = (): never => {
  calls += 1;
  return result as never;
};
const revived: StandardSchema = {
  '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value: new Date(String(value)) }) },
};
const job = defineJob({ name: 'job', run: act });
const flow = defineWorkflow({ name: 'flow', version: 1, run: async (_, { waitFor }) => waitFor('paid') });
const handlers = [
  defineHandler({ name: 'plain', create: () => ({ handle: act }) }),
  defineHandler({ name: 'keyed', state: true, entries: true, create: () => ({ handle: act }) }),
  defineHandler({ name: 'typed', state: revived, create: () => ({ handle: act }) }),
];

t.before.each(async () => {
  topology = await testTopology({ handlers: [...handlers, job, flow], topics: { out: {} } });
});
t.after.each(() => topology.close());

/** @returns the cause of the event's dead letter, or an empty string */
async function failureOf(handler: string, returned: unknown): Promise<string> {
  const before = topology.deadLetters(handler).length;
  [result, calls] = [returned, 0];
  await topology.publish(handler, { type: 'go', partitionkey: 'ada' });
  await topology.advance(60_000);
  assert.is(calls, 1);
  return topology.deadLetters(handler)[before]?.cause.message ?? '';
}

const emitting = (data: unknown) => [{ topic: 'out', event: { type: 'a', data } }];

t('publish, request, start and send refuse what JSON would lose', async () => {
  for (const value of [...LOST, () => 1]) {
    const data = { cart: [{ tags: value }] };
    const path = /cart\.0\.tags: JSON cannot hold/;
    await assert.rejects(topology.publish('out', { type: 'a', data }), path);
    await assert.rejects(topology.request('plain', { type: 'a', data }), path);
    await assert.rejects(runsOf(topology, job).start(data), path);
    await assert.rejects(runsOf(topology, flow).send('ada', 'paid', data), path);
    await assert.rejects(runsOf(topology, flow).send('ada', 'paid', 1, { start: { data } }), path);
  }
  for (const topic of ['out', 'plain', 'job', 'flow']) assert.equal(topology.events(topic), []);
});

t('the dead letter of a generated event describes such a value, and only an edit redrives it', async () => {
  const event = { specversion: '1.0', type: 'a', source: '/s', id: '1', partitionkey: 'ada' } as const;
  const use = defineGenerator({
    name: 'carts',
    async *generate() {
      yield [{ ...event, data: { tags: new Set(['new']) } }];
    },
  });
  await topology.close();
  topology = await testTopology({ pipelines: [{ name: 'p', topic: 'carts', generator: { use } }] });
  await topology.advance(1000);
  const stored = topology.events('p.dead-letters').map((one) => propertiesOf(one.event.data).event);
  assert.equal(stored, [{ ...event, refusedData: "{ tags: Set(1) { 'new' } }" }]);
  assert.equal([await topology.redrive('p'), topology.events('carts')], [0, []]);
  await topology.redrive('p', { limit: 1, edited: { ...event, data: { tags: ['new'] } } });
  assert.equal(topology.events('carts')[0]?.event.data, { tags: ['new'] });
});

t('such a value in an emitted event, a state or an entry fails the event at once', async () => {
  for (const tags of LOST) {
    assert.match(await failureOf('plain', { events: emitting({ cart: { tags } }) }), 'data.cart.tags: JSON cannot');
    assert.match(await failureOf('keyed', { state: { cart: { tags } } }), 'cart.tags is');
    assert.match(await failureOf('keyed', { entries: { a: { cart: { tags } } } }), 'cart.tags is');
  }
  assert.equal(topology.events('out'), []);
});

t("such a value in a job's result fails the job at once", async () => {
  for (const tags of LOST) {
    [result, calls] = [{ tags }, 0];
    const { key } = await runsOf(topology, job).start(null);
    await assert.rejects(runsOf(topology, job).result(key), /tags/);
    assert.is(calls, 1);
  }
});

t('an emitted value with toJSON is stored in that form', async () => {
  class Price {
    readonly digits = [1, 50];
    toJSON(): string {
      return this.digits.join('.');
    }
  }
  assert.is(await failureOf('plain', { events: emitting({ at: new Date(0), price: new Price() }) }), '');
  const stored = JSON.stringify(topology.events('out')[0]?.event.data);
  assert.is(stored, '{"at":"1970-01-01T00:00:00.000Z","price":"1.50"}');
});

t('a Date in a state is refused, unless a schema reads that state', async () => {
  assert.match(await failureOf('keyed', { state: { endsAt: new Date(0) } }), 'endsAt is a Date');
  assert.match(await failureOf('keyed', { entries: { a: [new Date(0)] } }), '0 is a Date');
  await assert.rejects(topology.setState('keyed', 'ada', { state: new Date(0) }), /state is a Date/);
  assert.is(await failureOf('typed', { state: new Date(0) }), '');
});

t('a state or events that would be thrown away fail the event, and other stray values do not', async () => {
  assert.match(await failureOf('plain', { state: 1 }), 'declare state: true');
  assert.match(await failureOf('keyed', { tasks: { mail: {} } }), 'declare tasks: true');
  assert.match(await failureOf('plain', emitting(1)), 'return { events:');
  assert.match(await failureOf('plain', emitting(1)[0]), 'return { events:');
  assert.is(await failureOf('plain', [{ type: 'row', data: 1 }, undefined]), '');
});

t('the start refuses a handler whose tasks would never start', async () => {
  const handler = { handle() {}, runTask() {} };
  const forgetful = defineHandler({ name: 'forgetful', state: true, create: () => handler });
  await assert.rejects(testTopology({ handlers: [forgetful] }), /declare tasks: true/);
});

t('attributes follow CloudEvents 1.0.2, and delay is refused', async () => {
  const publish = (attributes: object) => topology.publish('out', { type: 'a', ...attributes });
  for (const text of ['not base64!', 'YQ', 'YQ==YQ==']) await assert.rejects(publish({ data_base64: text }), /base64/);
  for (const day of ['2024-02-30', '2023-02-29', '2024-04-31'])
    for (const name of ['time', 'notbefore', 'expiresat'])
      await assert.rejects(publish({ [name]: `${day}T00:00:00Z` }), /a day that its month has/);
  await assert.rejects(publish({ count: 2 ** 31 }), /32-bit/);
  await assert.rejects(publish({ delay: 5000 }), /set notbefore/);
  await publish({ data_base64: 'YQ==', time: '2024-02-29T23:00:00-05:00', count: -(2 ** 31) });
  await publish({ specversion: '1.0', delay: 'of a flight', time: '2024-01-31T00:00:00Z' });
  assert.is(topology.events('out').length, 2);
});

t.run();
