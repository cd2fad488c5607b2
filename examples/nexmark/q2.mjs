/** The bids on certain auctions. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q2', (from) =>
  from('bids')
    .filter((bid) => [7, 20, 41, 63].includes(bid.auction))
    .map(({ auction, price }) => ({ auction, price }))
    .to('q2'),
);
