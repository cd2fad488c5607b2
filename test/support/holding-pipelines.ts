/** Pipelines whose operators all hold something for the key `ada`, once they have handled `HELD_EVENTS` of the topic `sales`. */

import { defineOperator } from '../../core/hooks/index.ts';
import { second } from './operator-bench.ts';

const visits = defineOperator({
  name: 'visits',
  create: () => ({
    apply({ partitionkey }, { state }) {
      state.put(`visits/${partitionkey}`, Number(state.get(`visits/${partitionkey}`) ?? 0) + 1);
      return [];
    },
    keyOfEntry: (name) => name.slice('visits/'.length),
  }),
});

const isType = (type: string) => ({ part: 'type', is: type });
const aggregates = { total: { by: 'sum', of: 'data.amount' }, sales: { by: 'count', of: 'data.amount' } };

export const HOLDING_PIPELINES = Object.entries({
  totals: { use: 'window', options: { tumbling: { sizeMs: 60_000 }, lateMs: 60_000, aggregates } },
  priced: { use: 'lookup', options: { table: isType('plan'), historyMs: 3_600_000 } },
  paid: { use: 'join', options: { left: isType('sale'), right: isType('payment'), withinMs: 30_000 } },
  once: { use: 'dedupe', options: { by: ['partitionkey', 'type'] } },
  own: { use: visits },
}).map(([name, operator]) => ({ name, topic: 'sales', operators: [operator], to: 'out' }));

export const HELD_EVENTS = (
  [
    ['plan', 'ada', 0, { plan: 'free' }],
    ['sale', 'ada', 10, { amount: 3 }],
    ['plan', 'ada', 20, { plan: 'pro', seats: 5 }],
    ['sale', 'adam', 61, { amount: 1 }],
    ['sale', 'ada', 65, { amount: 5 }],
    ['sale', 'ada', 70, { amount: 7 }],
  ] as const
).map(([type, partitionkey, seconds, data]) => ({
  type,
  id: `at-${seconds}`,
  partitionkey,
  time: second(seconds),
  data,
}));
