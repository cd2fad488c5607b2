/** An order's workflow. Its topic checks and types its input. */

import { defineTopic } from 'threadkeeper';
import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { pack } from '@/lib/warehouse';

export const orders = defineTopic('orders', z.object({ item: z.string() }));

export const order = defineWorkflow({
  name: 'order',
  version: 1,
  topic: orders,
  startOn: 'placed',
  async run({ data }, { step, sleep, waitFor, race }) {
    const parcel = await step('pack', () => pack(data.item));
    await race({ van: () => waitFor('van'), late: () => sleep('wait for the van', 100) });
    return { parcel };
  },
});
