/** Every kind of operator with state, and seeded events for them. A growth must change none of their results. */

import { definePipeline } from 'threadkeeper/streams';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { defineOperator } from '../../core/hooks/define.ts';
import { second } from './operator-bench.ts';

const [ORDERS, PAYMENTS] = ['order', 'payment'].map((is) => ({ part: 'type', is }));
const SUMS = { count: { by: 'count' }, n: { by: 'sum', of: 'data.n' }, last: { by: 'last', of: 'data.n' } };
const PIECES = { users: { by: 'distinct', of: 'data.n' }, median: { by: 'percentile', of: 'data.n', p: 50 } };
const DISORDER = { outOfOrderMs: 3000 };
const window = (options: object) => ({ use: 'window', options: { aggregates: SUMS, ...DISORDER, ...options } });

/** A user's operator, with an entry that has no key. */
export const runningTotal = defineOperator({
  name: 'total',
  create: () => ({
    keyOfEntry: (name) => (name.startsWith('of/') ? name.slice('of/'.length) : null),
    apply(event, { state }) {
      if (state.get('unit') === undefined) state.put('unit', 'cents');
      const total = Number(state.get(`of/${event.partitionkey}`) ?? 0) + (event.data as Sale).n;
      state.put(`of/${event.partitionkey}`, total);
      return [{ event: { ...event, data: { total, unit: state.get('unit') } }, topic: null }];
    },
  }),
});

export const OPERATORS = {
  tumbling: window({ tumbling: { sizeMs: 20_000 } }),
  amended: window({ tumbling: { sizeMs: 5000 }, lateMs: 20_000 }),
  panes: window({ hopping: { sizeMs: 30_000, everyMs: 4000 } }),
  pieces: window({ hopping: { sizeMs: 60_000, everyMs: 30_000 }, aggregates: PIECES }),
  sessions: window({ session: { gapMs: 6000 }, aggregates: { ...SUMS, ...PIECES } }),
  days: window({ days: { timezone: 'Asia/Tokyo' }, early: true }),
  months: window({ months: {}, aggregates: PIECES }),
  join: { use: 'join', options: { left: ORDERS, right: PAYMENTS, withinMs: 4000, unmatched: 'both', ...DISORDER } },
  lookup: { use: 'lookup', options: { table: PAYMENTS } },
  history: { use: 'lookup', options: { table: PAYMENTS, historyMs: 10_000 } },
  dedupe: { use: 'dedupe', options: { by: ['partitionkey', 'data.tag'] } },
  keyless: { use: 'dedupe', options: { by: ['data.ticket'] } },
  own: { use: runningTotal },
} as const;

export interface Sale {
  readonly n: number;
  readonly tag: number;
  /** Only one key has it. */
  readonly ticket: string;
}

/** All steps with state that need no merge. */
export function stepsOn(topic: string, to: string) {
  return definePipeline('steps', (from) => {
    const sales = from(topic, DISORDER).map((sale) => sale as Sale);
    const [odd, even] = [sales.filter(({ n }) => n % 2 === 1), sales.filter(({ n }) => n % 2 === 0)];
    sales
      .window({ hopping: { sizeMs: 30_000, everyMs: 10_000 } })
      .aggregate({ n: { by: 'sum', of: ({ n }) => n } })
      .to(to);
    sales
      .window({ tumbling: { sizeMs: 60_000 } })
      .aggregate({ users: { by: 'distinct', of: ({ n }) => n } })
      .to(to);
    sales.dedupe({ by: ({ tag }) => tag }).to(to);
    odd.join(even, { withinMs: 2000, unmatched: 'left' }).to(to);
    odd.combineLatest(even).to(to);
    sales.scan((total, { n }) => total + n, 0).to(to);
    return sales
      .process({
        handle: ({ n }, { state }) => ({ state: Number(state ?? 0) + n, timers: { quiet: { afterMs: 2500 } } }),
        onTimer: (_, { state }) => ({ emit: [state] }),
      })
      .to(to);
  });
}

export const KEYS = [...'abcdefghijkl'];

/** Their times rise by about a fifth of a second, in any order within two seconds. */
export function salesOf(seed: number, count: number): readonly EventInit[] {
  let draws = 0;
  const below = (end: number): number => partitionOfKey(`${seed}/${++draws}`, end);
  return Array.from({ length: count }, (_, at) => {
    // A few keys have most of the events, so that their windows have pieces.
    const partitionkey = KEYS[below(below(10) < 7 ? 4 : KEYS.length)] ?? '';
    const tag = below(30);
    return {
      id: `e${at}`,
      type: below(2) === 0 ? 'order' : 'payment',
      partitionkey,
      time: second((at * 200 + below(10) * 200 + (at % 199)) / 1000),
      data: { n: below(1000), tag, ticket: `${partitionkey}${tag}` } satisfies Sale,
    };
  });
}
