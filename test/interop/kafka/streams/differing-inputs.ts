/** The inputs on which `definePipeline` and Kafka Streams differ. Differences.java has a topology under each name. */

import type { definePipeline, Stream } from 'threadkeeper/streams';

export type Build = Parameters<typeof definePipeline>[1];

export interface Difference {
  /** The first cell of its row in docs/coming-from.md. */
  readonly row: string;
  /** Each is `topic key time value`. Events of the key `z` only move the time. */
  readonly input: readonly string[];
  /** Each result is `key value`. */
  readonly theirs: readonly string[];
  readonly ours: readonly string[];
  /** The definition that a user of Kafka Streams would write first. */
  readonly plain: Build;
  /** The definitions that the row advises. */
  readonly advised: readonly Build[];
  /** They also delete rows that don't exist, which changes no table. */
  readonly deletesAbsentRows?: true;
}

interface Counted {
  readonly start: string;
  readonly end: string;
  readonly count: number;
}

interface Pair {
  readonly left: unknown;
  readonly right: unknown;
}

const COUNT = { count: { by: 'count' } } as const;
const spanText = ({ start, end, count }: Counted, { fromMs = 0, toMs = 0 } = {}) =>
  `${count} in ${Date.parse(start) + fromMs}..${Date.parse(end) + toMs}`;
const pairText = ({ left, right }: Pair) => `${left}+${right}`;

const windows = (values: Stream<unknown>) =>
  values
    .window({ tumbling: { sizeMs: 10 } })
    .aggregate(COUNT)
    .map((result) => spanText(result));
const sessions = (values: Stream<unknown>, gapMs: number, toMs: number) =>
  values
    .window({ session: { gapMs } })
    .aggregate(COUNT)
    .map((result) => spanText(result, { toMs }));
const totals = (values: Stream<unknown>) => values.scan((count) => count + 1, 0);
const groups = (rows: Stream<unknown>) =>
  rows
    .groupBy(String)
    .aggregate(COUNT)
    .map(({ count }) => count);

function tableJoin(theirs: readonly string[], exists: (pair: Pair) => boolean): Difference {
  return {
    row: 'a join of two tables',
    input: ['right a 1000 R', 'left a 1001 L', 'right a 1002 null', 'left a 1003 null'],
    theirs,
    ours: ['a null+R', 'a L+R', 'a L+null', 'a null+null'],
    plain: (from) => from('left').combineLatest(from('right')).map(pairText).to('out'),
    advised: [
      (from) =>
        from('left')
          .combineLatest(from('right'))
          .map((pair) => (exists(pair) ? pairText(pair) : null))
          .to('out'),
    ],
    deletesAbsentRows: true,
  };
}

const isWanted = (value: unknown) => value === 'wanted';
const hasRow = ({ right }: Pair) => right !== null;

export const DIFFERENCES: Readonly<Record<string, Difference>> = {
  'filter before a window': {
    row: '`filter` before a window',
    input: ['left a 1000 wanted', 'left a 1020 dropped', 'left a 1005 wanted', 'left z 2000 wanted'],
    theirs: ['a 2 in 1000..1010'],
    ours: ['a 1 in 1000..1010'],
    plain: (from) => windows(from('left').filter(isWanted)).to('out'),
    advised: [(from) => from('left').filter(isWanted).to('wanted'), (from) => windows(from('wanted')).to('out')],
  },
  grace: {
    row: 'grace',
    input: ['left a 1000 x', 'left z 1020 x', 'left a 1005 x', 'left z 2000 x'],
    theirs: ['a 1 in 1000..1010'],
    ours: ['a 2 in 1000..1010'],
    plain: (from) => [windows(from('left')).to('out'), windows(from('right', { outOfOrderMs: 100 })).to('out')],
    advised: [
      (from) => windows(from('left')).to('out'),
      (from) => windows(from('right', { outOfOrderMs: 100 })).to('out'),
    ],
  },
  'filter on a table': {
    row: '`filter` on a table',
    input: ['left a 1000 open', 'left a 1001 paid'],
    theirs: ['a open', 'a null'],
    ours: ['a open'],
    plain: (from) =>
      from('left')
        .filter((row) => row === 'open')
        .to('out'),
    advised: [
      (from) =>
        from('left')
          .map((row) => (row === 'open' ? row : null))
          .to('out'),
    ],
  },
  'groups of a table': {
    row: '`groupBy` on a table',
    input: ['left a 1000 open', 'left b 1001 open', 'left b 1002 open', 'left a 1003 paid'],
    theirs: ['open 1', 'open 2', 'open 2', 'open 1', 'paid 1'],
    ours: ['open 1', 'open 2', 'open 3', 'paid 1'],
    plain: (from) => totals(from('left').keyBy(String)).to('out'),
    advised: [(from) => groups(from('left')).to('out')],
  },
  'older row in a group': {
    row: 'an older row in `groupBy`',
    input: ['left a 1005 open', 'left a 1000 paid', 'left a 900 null', 'left a 800 open'],
    theirs: ['open 1', 'open 0', 'paid 1', 'paid 0', 'open 1'],
    ours: ['open 1'],
    plain: (from) => groups(from('left')).to('out'),
    advised: [(from) => groups(from('left', { time: () => 0 })).to('out')],
  },
  'null key': {
    row: 'a `null` key or value',
    input: ['left null 1000 x', 'left a 1001 x'],
    theirs: ['a 1'],
    ours: ['null 1', 'a 1'],
    plain: (from) => totals(from('left')).to('out'),
    advised: [(from) => totals(from('left').filter((_, { key }) => key !== '')).to('out')],
  },
  'null value': {
    row: 'a `null` key or value',
    input: ['left a 1000 null', 'left a 1001 x'],
    theirs: ['a 1'],
    ours: ['a 1', 'a 2'],
    plain: (from) => totals(from('left')).to('out'),
    advised: [(from) => totals(from('left').filter((value) => value !== null)).to('out')],
  },
  'session gap': {
    row: 'events exactly one gap apart',
    input: ['left a 1000 x', 'left a 1010 x', 'left a 1021 x', 'left z 2000 x'],
    theirs: ['a 2 in 1000..1010', 'a 1 in 1021..1021'],
    ours: ['a 1 in 1000..1000', 'a 1 in 1010..1010', 'a 1 in 1021..1021'],
    plain: (from) => sessions(from('left'), 10, -10).to('out'),
    advised: [(from) => sessions(from('left'), 11, -11).to('out')],
  },
  'session end': {
    row: "a session's `end`",
    input: ['left a 1000 x', 'left a 1004 x', 'left z 2000 x'],
    theirs: ['a 2 in 1000..1004'],
    ours: ['a 2 in 1000..1014'],
    plain: (from) => sessions(from('left'), 10, 0).to('out'),
    advised: [(from) => sessions(from('left'), 10, -10).to('out')],
  },
  'sliding window': {
    row: 'a sliding window',
    input: ['left a 1000 x', 'left a 1010 x', 'left z 2000 x'],
    theirs: ['a 1 in 990..1000', 'a 2 in 1000..1010', 'a 1 in 1001..1011'],
    ours: ['a 1 in 990..1000', 'a 0 in 1000..1010', 'a 1 in 1000..1010', 'a 0 in 1010..1020'],
    plain: (from) =>
      from('left')
        .window({ sliding: { sizeMs: 10 } })
        .aggregate(COUNT)
        .map((result) => spanText(result))
        .to('out'),
    advised: [
      (from) =>
        from('left')
          .window({ sliding: { sizeMs: 11 } })
          .aggregate(COUNT)
          .filter(({ count }) => count > 0)
          .map((result) => spanText(result, { fromMs: 1 }))
          .to('out'),
    ],
  },
  'inner join': tableJoin(['a L+R', 'a null'], ({ left, right }) => left !== null && right !== null),
  'left join': tableJoin(['a L+R', 'a L+null', 'a null'], ({ left }) => left !== null),
  'outer join': tableJoin(['a null+R', 'a L+R', 'a L+null', 'a null'], (pair) => (pair.left ?? pair.right) !== null),
  'missing row': {
    row: 'a value without a row',
    input: ['right a 1000 R', 'left b 1001 L', 'left a 1002 L'],
    theirs: ['a L+R'],
    ours: ['b L+null', 'a L+R'],
    plain: (from) => from('left').lookup(from('right')).map(pairText).to('out'),
    advised: [(from) => from('left').lookup(from('right')).filter(hasRow).map(pairText).to('out')],
  },
  'current row': {
    row: 'a value that is older than its row',
    input: ['right a 1000 old', 'right a 1010 new', 'left a 1005 L'],
    theirs: ['a L+new'],
    ours: ['a L+old'],
    plain: (from) => from('left').lookup(from('right')).map(pairText).to('out'),
    advised: [
      (from) =>
        from('left')
          .lookup(from('right', { time: () => 0 }))
          .map(pairText)
          .to('out'),
    ],
  },
};
