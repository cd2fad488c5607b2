/** How many bids a person makes in each session. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q11', (from) =>
  from('bids')
    .keyBy((bid) => bid.bidder)
    .window({ session: { gapMs: 3000 } })
    .aggregate({ count: { by: 'count' } })
    .to('q11'),
);
