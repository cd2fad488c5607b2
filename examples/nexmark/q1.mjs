/** Each bid in euros. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q1', (from) =>
  from('bids')
    .map((bid) => ({ ...bid, price: Math.round(bid.price * 0.908) }))
    .to('q1'),
);
