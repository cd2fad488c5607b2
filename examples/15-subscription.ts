/**
 * A subscription runs for ten years of virtual time. Each month is a round, and each invoice is a child that a webhook can address.
 * Three deploys change its steps, and none keeps an old path.
 *
 * Run it: node dist/examples/15-subscription.js
 */

import { testTopology } from 'threadkeeper/testing';
import { defineWorkflow, type ProvidedContext, runsOf } from 'threadkeeper/workflow';

const MONTH_MS = 30 * 86_400_000;
const invoiceKey = (customer: string, month: number) => `invoice-${customer}-${month}`;
let booked = 0;

const invoice = defineWorkflow({
  name: 'invoice',
  async run(_event, { step, waitFor }) {
    await waitFor('paid');
    await step('book', () => (booked += 1));
  },
});

/** Stands for one release of your code. */
function release(version: number, afterPayment: (context: ProvidedContext) => Promise<unknown>) {
  return defineWorkflow({
    name: 'subscription',
    version,
    async run({ data }, context) {
      const { key, waitFor, child, continueAsNew } = context;
      const month = Number(data);
      // A deploy finds the run in one of these two waits, so it may change all that follows them.
      const quit = await waitFor('quit', { timeoutMs: MONTH_MS });
      if (quit !== undefined) return `quit in month ${month}`;
      await child('invoice', invoice, null, { key: invoiceKey(key, month) });
      await afterPayment(context);
      return continueAsNew(month + 1);
    },
  });
}

const subscription = release(1, ({ step }) => step('post a receipt', () => 'posted'));
const deploysByMonth = new Map([
  [30, release(2, ({ step }) => step('mail a receipt', () => 'mailed'))],
  [60, release(3, ({ step }) => Promise.all([step('add points', () => 10), step('mail a receipt', () => 'mailed')]))],
  [90, release(4, ({ step }) => step('add points', () => 20))],
]);

let topology = await testTopology({ handlers: [subscription, invoice] });
const subscriptions = () => runsOf(topology, subscription);
await subscriptions().start(1, { key: 'ada' });

for (let month = 1; month <= 120; month += 1) {
  await topology.advance(MONTH_MS);
  const deployed = deploysByMonth.get(month);
  if (deployed !== undefined) {
    const { clock, znodes } = topology;
    await topology.close();
    topology = await testTopology({ handlers: [deployed, invoice], clock, znodes, seed: month });
  }
  if (month % 12 === 0) {
    const run = await subscriptions().get('ada');
    console.log(`round ${run?.round}: version ${run?.version}, ${run?.steps.length} stored steps`);
  }
  // This round no longer waits for the event, so the next one gets it.
  if (month === 120) await subscriptions().send('ada', 'quit');
  await runsOf(topology, invoice).send(invoiceKey('ada', month), 'paid');
}

console.log(`${await subscriptions().result('ada')}, after ${booked} invoices`);
await topology.close();
