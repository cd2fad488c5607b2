/** The highest bid of each ten seconds. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q7', (from) =>
  from('bids')
    .keyBy(() => 'bid')
    .window({ tumbling: { sizeMs: 10_000 } })
    .aggregate({ bid: { by: 'max', of: (bid) => bid.price, take: (bid) => bid } })
    .to('q7'),
);
