/** An order's workflow. Its topic gives the types of its input and its result. */

import { defineTopic } from 'threadkeeper';
import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { pack } from '@/lib/warehouse';

export const orders = defineTopic('orders', z.object({ item: z.string() }), {
  reply: z.object({ parcel: z.string() }),
});

export const order = defineWorkflow({
  name: 'order',
  topic: orders,
  startOn: 'placed',
  async run({ data }, { step, sleep }) {
    const parcel = await step('pack', () => pack(data.item));
    await sleep('wait for the van', 100);
    return { parcel };
  },
});
