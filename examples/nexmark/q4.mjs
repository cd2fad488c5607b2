/** The mean winning price of each category, for the auctions that end in each ten seconds. An auction lasts three seconds. */

import { definePipeline } from 'threadkeeper/streams';

export default definePipeline('q4', (from) =>
  from('auctions')
    .merge(from('bids'))
    .process({
      handle({ category, price }, { event, state }) {
        if (event.type === 'auction') return { state: { category }, timers: { end: { afterMs: 3000 } } };
        if (state !== undefined) return { state: { ...state, price: Math.max(price, state.price ?? 0) } };
      },
      onTimer: (_, { state }) => ({ state: null, emit: state.price === undefined ? [] : [state] }),
    })
    .keyBy((sale) => sale.category)
    .window({ tumbling: { sizeMs: 10_000 } })
    .aggregate({ price: { by: 'mean', of: (sale) => sale.price } })
    .to('q4'),
);
