/** Who opens an auction within ten seconds of signing up. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q8', (from) =>
  from('auctions')
    .keyBy((auction) => auction.seller)
    .join(from('persons'), { withinMs: 10_000 })
    .map(({ left: auction, right: person }) => ({ name: person.name, auction: auction.id }))
    .to('q8'),
);
