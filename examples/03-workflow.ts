/**
 * A workflow charges for an order, waits for a review, and ships it. If the review rejects the order, the charge is undone.
 *
 * Run it: node dist/examples/03-workflow.js
 */

import { defineApp } from 'threadkeeper';
import { NonRetryableError } from 'threadkeeper/plugin';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';

const DAY_MS = 86_400_000;

const order = defineWorkflow({
  name: 'order',
  // This function runs again after a restart, and gets the stored results of finished steps. So side effects belong in steps.
  async run({ data }, { step, waitFor }) {
    await step('charge', () => console.log(`charged for ${data}`), { undo: () => console.log(`refunded ${data}`) });
    const review = await waitFor('reviewed', { timeoutMs: 3 * DAY_MS });
    if (review?.data !== 'approved') throw new NonRetryableError('not approved');
    return await step('ship', () => `shipped ${data}`);
  },
});

// Without `config`, an app reads your rc file and keeps its data in ./data.
const app = defineApp({ handlers: [order], config: { ensemble: { inMemory: true } } });
const orders = runsOf(app, order);

const tea = await orders.start('tea');
await orders.send(tea.key, 'reviewed', 'approved');
console.log(await orders.result(tea.key));

const cups = await orders.start('cups');
await orders.send(cups.key, 'reviewed', 'rejected');
await orders.result(cups.key).catch((error: Error) => console.log(error.message));

await app.stop();
