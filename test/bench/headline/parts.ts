/** What the README's table needs: which benchmarks run, and which of their figures it quotes. */

export interface Part {
  /** A benchmark, and the options that choose its rows. */
  readonly args: readonly string[];
  /** The options that `--quick` replaces. */
  readonly size?: readonly string[];
  /** The anchor of its heading in RESULTS.md. */
  readonly anchor: string;
  /** The heads of the sides' columns begin with these. */
  readonly ours: string;
  readonly rivals?: readonly string[];
}

/** In the order in which they run. Each name is also that of its markers in RESULTS.md. */
export const PARTS = {
  'sql-tables': { args: ['sql-tables'], anchor: 'sql-tables', ours: 'SQL tables', rivals: ['`node:sqlite`', 'PGlite'] },
  streams: {
    args: ['streams', '--only', 'scan|tumbling|join'],
    anchor: 'streams-beside-kafka-streams',
    ours: 'ours',
    rivals: ['Kafka Streams'],
  },
  dashboard: { args: ['live-tables', '--only', 'import'], anchor: 'a-dashboard', ours: 'measured' },
  handlers: {
    args: ['handlers', '--only', '^instant$'],
    size: ['--seconds', '2', '--warmup', '4'],
    anchor: 'handlers-beside-bullmq',
    ours: 'ours',
    rivals: ['BullMQ'],
  },
  jobs: { args: ['jobs', '--only', 'flowing|awaited'], anchor: 'jobs', ours: 'ours', rivals: ['BullMQ'] },
  host: {
    args: ['host', '--only', 'drain|empty', '--thread', 'main'],
    size: ['--sizes', '20000'],
    anchor: 'the-host',
    ours: 'ours',
    rivals: ['BullMQ'],
  },
  requests: {
    args: ['keys', '--only', '10,000 keys, per second'],
    size: ['--seconds', '2', '--warmup', '5'],
    anchor: 'requests-beside-restate',
    ours: 'ours',
    rivals: ['Restate'],
  },
  workflow: {
    args: ['keys', '--only', '200 steps with results of 1 KB, ms'],
    size: ['--seconds', '1'],
    anchor: 'a-workflow-beside-restate',
    ours: 'ours',
    rivals: ['Restate'],
  },
  start: {
    args: ['start', '--only', 'one', '--no-life'],
    anchor: 'start',
    ours: '`defineApp`',
    rivals: ['Restate'],
  },
  zookeeper: {
    args: ['zookeeper', '--only', 'setData 100 × 10', '--no-life'],
    // The warm-up lasts `--seconds` longer, and the row has three seconds of its own. So a JVM gets its 20.
    size: ['--seconds', '2', '--warmup', '15'],
    anchor: 'znodes-beside-apache-zookeeper',
    ours: 'Threadkeeper',
    rivals: ['Apache ZooKeeper'],
  },
  kafka: {
    args: ['kafka', '--only', 'defaults'],
    // The producer first writes for `--seconds` without counting. So a JVM gets its 20.
    size: ['--seconds', '4', '--warmup', '16'],
    anchor: 'kafkas-port-beside-apache-kafka',
    ours: 'Threadkeeper',
    rivals: ['Apache Kafka'],
  },
} as const satisfies Record<string, Part>;

export type PartName = keyof typeof PARTS;

/** A row of the README. */
export interface Claim {
  /** The words in brackets become the link. */
  readonly work: string;
  readonly part: PartName;
  /** The title of its row in the part's report. */
  readonly row: string;
  readonly better: 'higher' | 'lower';
}

const MICROS = 'processor time for each event, µs';

export const CLAIMS: readonly Claim[] = [
  {
    work: '[µs per row] to import a SQL table',
    part: 'sql-tables',
    row: 'import, µs of processor time for each event',
    better: 'lower',
  },
  {
    work: '[ms for three reports] on its 200,000 rows',
    part: 'sql-tables',
    row: 'the three reports, ms',
    better: 'lower',
  },
  {
    work: '[ms from a change] to its live top ten',
    part: 'sql-tables',
    row: 'from a change to the live top ten, ms',
    better: 'lower',
  },
  { work: '[µs per event] in a `window`', part: 'streams', row: `tumbling windows: ${MICROS}`, better: 'lower' },
  { work: '[µs per event] in a `join`', part: 'streams', row: `join: ${MICROS}`, better: 'lower' },
  { work: '[µs per event] in `scan().keep()`', part: 'streams', row: `scan, keep: ${MICROS}`, better: 'lower' },
  {
    work: '[µs per hit] in a dashboard of web analytics',
    part: 'dashboard',
    row: 'processor time for each imported hit, µs',
    better: 'lower',
  },
  { work: '[events per second] through an empty handler', part: 'handlers', row: 'instant', better: 'higher' },
  {
    work: '[empty jobs per second], from 100 callers',
    part: 'jobs',
    row: '100 callers add while the worker runs, per second',
    better: 'higher',
  },
  { work: "[your server's p99] while 10,000 jobs run, ms", part: 'host', row: 'the same in a drain', better: 'lower' },
  {
    work: '[ms to cancel] 10,000 waiting jobs',
    part: 'host',
    row: 'emptying the rest of the backlog, ms',
    better: 'lower',
  },
  {
    work: '[requests per second] to 10,000 counters',
    part: 'requests',
    row: '64 callers, 10,000 keys, per second',
    better: 'higher',
  },
  {
    work: '[ms for a workflow] of 200 steps',
    part: 'workflow',
    row: 'one workflow of 200 steps with results of 1 KB, ms',
    better: 'lower',
  },
  { work: '[ms to restart]', part: 'start', row: 'to the first reply, ms', better: 'lower' },
  { work: '[thousands of znode writes per second]', part: 'zookeeper', row: 'setData 100 × 10', better: 'higher' },
  {
    work: "[records per second] of 1 KiB into Kafka's port",
    part: 'kafka',
    row: '1024-B-defaults: produced per second',
    better: 'higher',
  },
];
