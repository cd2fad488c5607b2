/** Operators that group by a part of the data, and events whose keys spread each group over all partitions. */

const START_MS = Date.UTC(2023, 11, 31);
const by = 'data.site';
const NUMBERS = { count: { by: 'count' }, sum: { by: 'sum', of: 'data.n' }, last: { by: 'last', of: 'data.n' } };
/** Each partition has too many values for a list. */
const PIECES = {
  ...NUMBERS,
  users: { by: 'distinct', of: 'data.n' },
  median: { by: 'percentile', of: 'data.n', p: 50 },
};
const PATIENT = { by, outOfOrderMs: 200_000 };
const isType = (is: string) => ({ part: 'type', is });
const windowOf = (options: object) => [{ use: 'window', options: { ...PATIENT, aggregates: PIECES, ...options } }];

export const SITE_OPERATORS = {
  tumbling: windowOf({ tumbling: { sizeMs: 600_000 } }),
  panes: windowOf({ hopping: { sizeMs: 600_000, everyMs: 200_000 }, aggregates: NUMBERS }),
  hopping: windowOf({ hopping: { sizeMs: 600_000, everyMs: 300_000 }, lateMs: 1000 }),
  days: windowOf({ days: { timezone: { part: 'data.zone' } } }),
  sessions: windowOf({ session: { gapMs: 3500 } }),
  join: [{ use: 'join', options: { ...PATIENT, left: isType('even'), right: isType('odd'), withinMs: 3000 } }],
  lookup: [{ use: 'lookup', options: { by, table: isType('even') } }],
};

function eventAt(second: number, n: number) {
  const data = { site: n % 10 === 9 ? 'rare' : 'busy', n, zone: n % 3 === 0 ? 'UTC' : 'Asia/Tokyo' };
  const time = new Date(START_MS + second * 1000).toISOString();
  return {
    type: n % 2 === 0 ? 'even' : 'odd',
    source: '/sites',
    id: `e${n}`,
    partitionkey: `user-${n % 23}`,
    time,
    data,
  };
}

/** One for each second. The last one closes the windows of all others. */
export const SITE_EVENTS = [...Array.from({ length: 180 }, (_, n) => eventAt(n, n)), eventAt(3 * 86_400, 180)];
