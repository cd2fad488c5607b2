/** An order's workflow. `input` checks and types its data. */

import { defineWorkflow } from 'threadkeeper/workflow';
import { z } from 'zod';
import { pack } from '@/lib/warehouse';

export const order = defineWorkflow({
  name: 'order',
  input: z.object({ item: z.string() }),
  async run({ data }, { step, sleep, waitFor, race }) {
    const parcel = await step('pack', () => pack(data.item));
    await race({ van: () => waitFor('van'), late: () => sleep('wait for the van', 100) });
    return { parcel };
  },
});
