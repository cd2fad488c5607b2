/** The shipping of an order, as its child. If the order is cancelled before the pickup, nothing is shipped. */

import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { warehouse } from './services.ts';

export default defineWorkflow({
  name: 'shipping',
  input: z.object({ order: z.string(), graceMs: z.number() }),
  async run({ data }, { step, sleep }) {
    await sleep('grace', data.graceMs);
    return await step('ship', ({ signal }) => warehouse.ship(data.order, signal), { attempts: 10 });
  },
});
