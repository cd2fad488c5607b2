/** Converts the price of a bid from dollars to euros. */

import { defineOperator } from 'threadkeeper/plugin';

export default defineOperator({
  name: 'euros',
  stateless: true,
  create: () => ({
    apply: (bid) => [
      { topic: null, event: { ...bid, data: { ...bid.data, price: Math.round(bid.data.price * 0.908) } } },
    ],
  }),
});
