/** The figures of the comparison with Apache ZooKeeper. A sample holds those of one start of one side, by key. */

import { WATCHERS, WRITES_AT_ONCE } from './fan-out.ts';
import { FILL_COUNT, LOAD_ROWS, type LoadRow, OFFERED_ROWS } from './rows.ts';

export type Sample = Readonly<Record<string, number>>;

export interface Metric {
  readonly key: string;
  readonly title: string;
}

export const throughputKey = (row: LoadRow) => `${row.name} op/s`;
export const p50Key = (row: LoadRow) => `${row.name} p50`;
export const p99Key = (row: LoadRow) => `${row.name} p99`;
export const sideCoresKey = (row: LoadRow) => `${row.name} cores`;
/** What other processes on the machine used. */
export const foreignCoresKey = (row: LoadRow) => `${row.name} foreign cores`;
export const generatorCoresKey = (row: LoadRow) => `${row.name} generator cores`;

export const THROUGHPUT: readonly Metric[] = LOAD_ROWS.map((row) => ({ key: throughputKey(row), title: row.name }));

export const LATENCY: readonly Metric[] = [...OFFERED_ROWS, ...LOAD_ROWS].flatMap((row) =>
  [p50Key(row), p99Key(row)].map((key) => ({ key, title: key })),
);

export const LIFE: readonly Metric[] = Object.entries({
  'first write': 'start of the process to the first acknowledged write, ms',
  'fan-out events': `events to ${WATCHERS} watchers of a znode, ${WRITES_AT_ONCE} writes outstanding, k/s`,
  'fan-out': `a single write until ${WATCHERS} watchers have its event, ms`,
  'gap follower': 'write gap when the leader dies, client on a follower, ms',
  'gap leader': 'write gap when the leader dies, client on the leader, ms',
  'memory idle': 'memory, idle, MiB',
  'memory loaded': 'memory after the load, before the row that creates, MiB',
  'memory filled': `memory with ${FILL_COUNT / 1000} k znodes of 16 B more, MiB`,
}).map(([key, title]) => ({ key, title }));
