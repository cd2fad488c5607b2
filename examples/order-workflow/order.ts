/** An order from top to bottom. If it fails or is cancelled, its steps are undone in reverse order. */

import { NonRetryableError } from 'threadkeeper/plugin';
import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { bank, warehouse } from './services.ts';
import shipping from './shipping.ts';
import { orders } from './topics.ts';

const DAY = 86_400_000;

export default defineWorkflow({
  name: 'order',
  topic: orders,
  options: z.object({ graceMs: z.number() }),
  async run({ data }, { key, options, step, sleep, waitFor, race, child }) {
    await step('reserve', () => warehouse.reserve(key, data), { undo: () => warehouse.release(key) });
    await step('charge', ({ id }) => bank.charge(id, data), { undo: (_receipt, { stepId }) => bank.refund(stepId) });
    const { winner } = await race({ approved: () => waitFor('approved'), late: () => sleep('deadline', 3 * DAY) });
    if (winner === 'late') throw new NonRetryableError('not approved in time');
    return await child(
      'ship',
      shipping,
      { order: key, graceMs: options.graceMs },
      { undo: () => warehouse.recall(key) },
    );
  },
});
