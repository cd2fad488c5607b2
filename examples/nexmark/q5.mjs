/** Every five seconds, the auction with the most bids in the last ten. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q5', (from) =>
  from('bids')
    .window({ hopping: { sizeMs: 10_000, everyMs: 5000 } })
    .aggregate({ count: { by: 'count' } })
    .keyBy(() => 'window')
    .window({ tumbling: { sizeMs: 5000 } })
    .aggregate({
      auction: { by: 'max', of: ({ count }) => count, take: ({ key }) => key },
      bids: { by: 'max', of: ({ count }) => count },
    })
    .to('q5'),
);
