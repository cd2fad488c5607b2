/** Who sells in one category, from three states. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q3', (from) =>
  from('auctions')
    .filter((auction) => auction.category === 1)
    .keyBy((auction) => auction.seller)
    .lookup(from('persons'))
    .filter(({ right: person }) => ['OR', 'ID', 'CA'].includes(person?.state))
    .map(({ left: auction, right: person }) => ({ name: person.name, auction: auction.id }))
    .to('q3'),
);
