/** Each bid with its auction's category. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q13', (from) =>
  from('bids')
    .lookup(from('auctions'))
    .map(({ left: bid, right: auction }) => ({ price: bid.price, category: auction?.category }))
    .to('q13'),
);
