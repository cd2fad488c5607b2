/** A handler that adds up what each guest has to pay, in a znode for each guest. Run by `05-poison-events.ts`. */

import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'cashier',
  create: () => {
    const prices = new Map([['tea', 2]]);
    return {
      handle({ type, subject = '', partitionkey, data }) {
        if (type === 'price') {
          prices.set(subject, Number(data));
          return undefined;
        }
        const price = prices.get(String(data));
        if (price === undefined) throw new Error(`no price for ${data}`);
        const fields = { paid: { by: 'sum', value: price } } as const;
        return { znodes: [{ type: 'combine', path: `/till/${partitionkey}`, fields }] };
      },
    };
  },
});
