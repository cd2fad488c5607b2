import { type Configuration, defineTopic, EventDataError, type Runtime, start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { eventually } from '../support/eventually.ts';
import { ASYNC_PAYMENT, PAYMENT } from '../support/schemas.ts';
import { assert, suite } from '../support/suite.ts';

const typed = suite('scenario/typed-topics');
const propagator = { use: 'log' };
let runtime: Runtime;
let warnings: string[];

async function run(pipelines: Configuration['pipelines']): Promise<void> {
  warnings = [];
  const config = { ensemble: { clientPort: 0, inMemory: true, replicas: 1 }, pipelines };
  runtime = await start({ config, log: (level, text) => void (level === 'warn' && warnings.push(text)) });
}

typed.after.each(() => runtime.close());

for (const [kind, schema] of Object.entries({ synchronous: PAYMENT, asynchronous: ASYNC_PAYMENT })) {
  typed(`a handler gets the output of a ${kind} schema, and wrong data in or out becomes a dead letter`, async () => {
    const [payments, fees] = [defineTopic('payments', schema), defineTopic('fees', schema)];
    const seen: unknown[] = [];
    const charge = defineHandler({
      name: 'charge',
      topic: payments,
      create: () => ({
        handle: ({ data }) => ({
          events: [{ topic: fees, event: { type: 'fee', data: { cents: 100 / data.euros } } }],
        }),
      }),
    });
    const book = defineHandler({
      name: 'book',
      topic: fees,
      create: () => ({ handleBatch: (events) => void seen.push(...events.map(({ data }) => data)) }),
    });
    await run([
      { name: 'charge', topic: 'payments', propagator, handler: { use: charge, threads: 0, retry: { attempts: 1 } } },
      { name: 'book', topic: 'fees', propagator, handler: { use: book, threads: 0 } },
    ]);
    await runtime.publish(payments, { type: 'paid', data: { cents: 200 } });
    await runtime.publish(payments, [{ type: 'paid', data: { cents: 0 } }]);
    await runtime.publish('payments', { type: 'paid', data: 'nonsense' });
    await eventually(() => seen.length === 1 && runtime.pipelines.deadLetters().length === 2);
    assert.equal(seen, [{ euros: 0.5 }]);
    assert.equal(
      runtime.pipelines
        .deadLetters()
        .map(({ cause }) => cause.message.replace(/^.*Error: /, ''))
        .sort(),
      [
        'an emitted event does not match the definition of topic fees: data.cents: JSON cannot hold Infinity',
        'the event does not match the definition of topic payments: data.cents: expected a number',
      ],
    );
  });
}

typed('a typed topic refuses a whole list for one value that JSON would lose', async () => {
  await run([{ name: 'payments', topic: 'payments', propagator }]);
  const payments = defineTopic('payments', PAYMENT);
  const cycle: unknown[] = [];
  cycle.push(cycle);
  for (const note of [
    new Map(),
    new Set(),
    1n,
    Number.NaN,
    [undefined],
    Buffer.from('a'),
    new Date(Number.NaN),
    cycle,
  ]) {
    const events = [{ cents: 1 }, { cents: 2, note }].map((data) => ({ type: 'paid', data }));
    const error = await runtime.publish(payments, events).catch((thrown: unknown) => thrown);
    assert.ok(error instanceof EventDataError);
    assert.match(error.message, /data\.note[.0]*: JSON cannot hold/);
  }
  await runtime.publish(payments, { type: 'paid', data: { cents: 1, note: { at: new Date(0), absent: undefined } } });
  assert.is(runtime.pipelines.status().topics.find(({ name }) => name === 'payments')?.published, 1);
});

typed('a durable topic without a definition refuses such a value, and one in memory does not', async () => {
  await run([
    { name: 'kept', topic: 'kept', propagator },
    { name: 'fleeting', topic: 'fleeting', propagator: 'memory' },
  ]);
  const cart = { type: 'cart', data: { items: new Map() } };
  await assert.rejects(runtime.publish('kept', cart), /data.items: JSON cannot hold a Map/);
  await runtime.publish('fleeting', cart);
});

typed.run();
