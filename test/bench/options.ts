/** The command line of `npm run bench`, checked once: wrong values end with exit code 2 and say what was expected. */

import { statfsSync } from 'node:fs';
import { parseArgs } from 'node:util';

export interface BenchOptions {
  readonly name: string;
  readonly isQuick: boolean;
  /** Starts of each side. */
  readonly repeats: number;
  readonly seconds: number;
  readonly warmup: number;
  /** Only rows whose name contains this. */
  readonly only: string;
  readonly sides: 'both' | 'ours' | 'theirs';
  readonly withLife: boolean;
  readonly record: boolean;
  readonly directory: string;
  readonly work: 'read' | 'set' | 'create' | 'mixed';
  readonly connections: number;
  readonly outstanding: number;
  /** Among which local reads choose. */
  readonly znodes: number;
  /** Stored before the restarts of `keys`. */
  readonly keys: number;
  /** The backlogs of `host`, the jobs that warm it up, and where its app runs. */
  readonly sizes: readonly number[];
  readonly warmJobs: number;
  readonly thread: 'both' | 'main' | 'own';
  /** Another built checkout, which runs as a side. */
  readonly baseline: string | undefined;
  /** What `release-cost` measures instead of this checkout. */
  readonly change: string | undefined;
}

export class UsageError extends Error {}

const REPEATS: Readonly<Record<string, number>> = {
  start: 15,
  testing: 100,
  kafka: 2,
  keys: 2,
  'live-tables': 1,
  'stream-kinds': 1,
  'long-requests': 9,
};
const REPEATS_OF_OTHERS = 3;
/** A JVM compiles for about 20 seconds, and reaches half of its speed until then. */
const WARMUP_SECONDS: Readonly<Record<string, number>> = { zookeeper: 20, kafka: 20, tracing: 6 };
const TMPFS_MAGIC = 0x01021994;

export const HELP = `npm run bench -- <name> [options]

  headline    every figure of the README, in about a quarter of an hour. It needs a JDK, Maven, redis-server, unshare and ip.
              It keeps each finished part for this commit and machine, and then measures only the missing ones. --only repeats some:
              sql-tables, streams, dashboard, handlers, jobs, host, requests, workflow, start, zookeeper or kafka, separated by |.
              --record also writes the README's table, once all parts are there
  zookeeper   three durable replicas against three Apache ZooKeeper servers (3.9, fetched by Maven): throughput, latency,
              first write, write gap when the leader dies, memory
  client      our client over the bus and over TCP beside npm's node-zookeeper-client, on the same replica: reads and
              writes per second, watch latency
  start       time, memory and idle wake-ups of an app, beside Restate as in keys (--only one), and with 200 pipelines (--only many);
              an ensemble until its line "ready" and its first acknowledged write (--only ensemble)
  memory      memory, the start and idle wake-ups of an app with jobs, beside BullMQ, with their floors. Needs a C compiler.
              --only memory or start; --sizes 20000: without 200,000 jobs; --quick: also without wake-ups
  handlers    handlers that return at once or wait, beside BullMQ (needs Debian's redis-server); behind delayed events; with state
  jobs        six loads of jobs beside BullMQ (needs Debian's redis-server), with their aims; the records of each job and their floors.
              --only flowing, wide, paused, single, awaited or waiting, or several, separated by |
  job-cost    counts for one short job, with their floors: --only calls, heap, publishes, json, records, busy, step or code
  release-cost
              the same programs on the last release and on this checkout, with small and large values, live and with a backlog.
              It ends with 1 if one costs twice the processor time. --baseline and --change each take a commit or a built checkout.
              --only TEXT, or several, separated by |. --repeats sets the rounds (3, and three times as many in doubt)
  host        what a queue costs its web server, beside BullMQ: five counts with their floors, the route's p99, rates and memory.
              --only flowing, add, poll, drain, empty, large, awaited, single, expiry or types, or several, separated by |
  hashing     a job that only computes, on 0, 1 and 2 worker threads: jobs per second, and how long the host's requests wait meanwhile
  commits     syncs, messages between threads and time for each request and step, beside OpenWorkflow (installed into --dir on demand)
  entries     a key with 10,000 entries, and labels among 1,000,000 keys (--quick: 300 and 20,000)
  steps       the time and bytes of a step, in workflows of 100 and 10,000 steps (--quick: a hundredth)
  processes   runs per second of 1, 2 and 3 processes on Apache Kafka and ZooKeeper, with steps that wait
  shared-streams
              the processor time and the bytes of each of 1, 2 and 4 restarted processes on Apache Kafka (--only window or 'new key').
              --baseline measures that checkout instead
  tenants     reading a backlog of 100,000 into the index (--only read), and 1,000,000 waiting jobs or tasks (--only memory)
  live-tables examples/analytics: an import and its disk (--only import), ten hits per second (live); the slots of mapAsync (calls),
              and its cost (instant); its tables on a backlog (together, apart), with 50 hits per second (dense) and 1,000 sites (sites),
              in order and shuffled (order). Only if you name it: a year of history in 256 MiB (year). Separate several by |
  backfill    a backfill of 100,000 keys: its processor time beside a reprocess (--only cost), and the delay of live events (live).
              Only with --only memory: 5,000,000 keys in a heap of 256 MiB, which takes long (--quick: a hundredth of each)
              Only with --only added: how long live events wait while an added table gets the past of 5,000,000 keys
  sql-tables  200,000 flights in a SQL table, in node:sqlite by hand and in PGlite, which it installs (--only memory: a build of 10,000,000 rows; --quick: a tenth)
  query       threadkeeper query over 1,000,000 events (--only memory: 10,000,000), and the ten largest of 100,000 keys (--quick: a tenth)
  erase       erasing keys from 1 GiB of topics (--quick: 16 MiB)
  keys        requests to keys with state, timers, workflows, start and restart, beside Restate, which is installed into --dir on demand.
              Restate runs only in a network namespace with nothing but loopback (needs Linux, unshare and ip).
              The first run takes several minutes longer, because it fills Restate with keys. After a change to the caches, use
              --sides ours --baseline DIR --only '10,000 keys|scattered|three steps' --keys 1000000 --repeats 1 --seconds 8
  events      a pipeline from publish to handled: events per second and latency, by propagator, partitions, handler and size; operators;
              Redis Streams beside them, if Debian's redis-server is installed
  kafka-jobs   the processor time of a short job on Apache Kafka, and on a local disk
  kafka-commits  requests per second of an app whose state and emitted events are on Apache Kafka
  kafka-cost     connections, idle requests, bytes read and ZooKeeper writes of an app's processes on Apache Kafka
  kafka       Kafka's own performance tools against three replicas of ours and against Apache Kafka: records per second, latency, memory.
              --only defaults: only the producer's rate, while we sync each append and Apache Kafka does not
  topics      durable topics of 8 partitions, each with a pipeline: first start, second start, status and metrics, end; files and memory
  segments    the log of one partition, on one thread: append, append and sync, read, decode; sizes and compressions
  streams     definePipeline beside Kafka Streams (fetched by Maven; needs a JDK), Nexmark's queries, a trickle of events, and the delay of merge.
              --only scan, tumbling, hopping, rekeyed, lookup, early, filter, process or join; the three windows with -rc (an rc file);
              large, chain, nexmark, trickle or delay; or several, separated by |. --only backlog: the memory of merge over ten million events.
              --only queries: all with definePipeline but hopping, and large. --only tenfold: ten times the events, the keys or the total.
              The sides of a query stay warm, and take turns for --repeats rounds. --sizes N sets their bids. --quick counts no bytes.
              The four tables of examples/analytics: --only dashboard, sites, backfill, live-20 or live-2000.
              --only aims: each load that has an aim, beside release 0.2.0 and Kafka Streams. --baseline takes several, with commas
  stream-cost calls and allocations for each event of a dashboard and of a kept count. It fails if a count misses its floor.
              --only dashboard, count, lone, calls or heap. --quick: a third of the events, and no failure
  stream-kinds
              each kind of step beside the last release. --only takes backfill, reprocess, late, groupBy, sessions, process, mapAsync, to,
              threads or kit; log or kafka; small or large. Separate them by |
  one-pipeline
              a definition with keep beside a handler with state: commits, bytes, topics and times. It fails if a count misses its floor
  live-event  one live event in a definition that merges, and in one that does not: messages to other threads, and processor time
  step-threads
              a definition on a backlog with 0, 1 and 2 threads: its rate, the time of each thread, the host's p99 and memory
  hold        the windows that a backlog keeps open, and the time that the hold adds to a live result (--only backlog|live|pools)
  operator-state
              the state of operators. --only takes parts, separated by |: reads (what a restart reads), restart and cost (with --baseline),
              and lookup, window, dedupe, and with definePipeline scan-steps and window-steps, each with 5,000,000 keys in a heap of
              256 MiB. Those five take long (--quick: 300,000 keys)
  chunks      200 streams of 50 chunks per second, from write to a reader (--quick: 10)
  subscribers the processor time of an event with 1 and with 200 subscribers of events
  merge-link  the serial round trips of a merge whose Kafka and ensemble respond 50 ms late
  selections  the processor time of an event with 1 and with 300 subscribers of states$, each with another where
  timeline    requests with the timeline off and on; a key's last 100 entries among --keys entries, and among a tenth of them.
              --only TEXT: only those rows of requests
  tracing     the processor time of a job without a watcher, and with a tap, a metrics port or OpenTelemetry
  scale       memory and the time of a restart with --keys keys, and with a tenth of them
  backup      the continuous backup, against SeaweedFS (weed on the path, or WEED): request throughput with and without it; bytes and
              requests with 100 MiB and 1 GiB of data; the time of a publish with acknowledge. --only throughput, traffic or acknowledge
  testing     from startTestEnsemble() to the first acknowledged write, for one and three replicas; restore, fork, close
  local-reads reads in the caller's thread, at once and awaited, against the same over the bus
  long-requests
              how long a large multi, a long list or the end of a large session keeps other clients waiting, beside Apache ZooKeeper
  profile     our server under one load with --cpu-prof: the functions with most self time, thread by thread

  --quick              one start, one second for each row; for a first look, never for a claim
  --repeats N          starts of each side (3; start: 15; testing: 100; kafka, keys: 2; long-requests: 9 rounds)
  --seconds S          measured seconds of a row (5)
  --warmup S           seconds before them (2; zookeeper, kafka: 20; tracing: 6)
  --only TEXT          only rows whose name contains TEXT (zookeeper, handlers, keys, events: one of several, separated by |; handlers: ^ begins a name, and $ ends it)
  --sides WHICH        both, ours or theirs (both)
  --baseline DIR       memory, start, keys, commits, kafka-commits, kafka-cost, jobs, job-cost, stream-cost, host, live-event, one-pipeline, live-tables: another built checkout, as one more side. handlers: instead of BullMQ, at full load
  --keys N             keys: how many are stored for restarts and scattered requests (200000); a tenth as many timers, half as many workflows
  --sizes N,N          host: the jobs in the backlog (20000,200000; --quick: 2000). Below 20000, its other loads shrink too
  --warm-jobs N        host: the jobs that run before anything is measured (20000)
  --thread WHICH       host: our app on the main thread, with ownThread, or both: main, own or both (both)
  --no-life            zookeeper: without the leader's death and the memory of many znodes. start: without the idle app
  --record             write the tables into test/bench/RESULTS.md as well, without their floors and aims
  --dir DIR            where data directories go (/var/tmp); must be a disk
  --znodes N           among which local-reads chooses at random (100000)
  --work KIND --connections C --outstanding D      the load of profile (set 10 100)
                       events: C publishes of 100 events under way (10)

The sides take turns; each start is on an empty directory; figures are medians with [least–most] over the starts.
A floor is the highest count allowed. An aim with × is relative to the rival.
Full results go to test/bench/results/<name>.json.
`;

export function parseOptions(args: readonly string[]): BenchOptions {
  const { values, positionals } = parse(args);
  const isQuick = values.quick === true;
  const [name = '', ...rest] = positionals;
  if (rest.length > 0) throw new UsageError(`one bench at a time, not "${positionals.join(' ')}"`);
  const directory = values.dir ?? '/var/tmp';
  if (statfsSync(directory).type === TMPFS_MAGIC) throw new UsageError(`--dir ${directory} is memory, not a disk`);
  return {
    name,
    isQuick,
    repeats: positive('repeats', values.repeats, isQuick ? 1 : (REPEATS[name] ?? REPEATS_OF_OTHERS)),
    seconds: positive('seconds', values.seconds, isQuick ? 1 : 5),
    warmup: positive('warmup', values.warmup, isQuick ? 0.5 : (WARMUP_SECONDS[name] ?? 2)),
    only: values.only ?? '',
    sides: oneOf('sides', values.sides ?? 'both', ['both', 'ours', 'theirs'] as const),
    withLife: values['no-life'] !== true,
    record: values.record === true,
    directory,
    work: oneOf('work', values.work ?? 'set', ['read', 'set', 'create', 'mixed'] as const),
    connections: positive('connections', values.connections, 10),
    outstanding: positive('outstanding', values.outstanding, 100),
    znodes: positive('znodes', values.znodes, isQuick ? 10_000 : 100_000),
    keys: positive('keys', values.keys, isQuick ? 5000 : 200_000),
    sizes: (values.sizes ?? (isQuick ? '2000' : '20000,200000')).split(',').map((size) => positive('sizes', size, 0)),
    warmJobs: positive('warm-jobs', values['warm-jobs'], 20_000),
    thread: oneOf('thread', values.thread ?? 'both', ['both', 'main', 'own'] as const),
    baseline: values.baseline,
    change: values.change,
  };
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        quick: { type: 'boolean' },
        repeats: { type: 'string' },
        seconds: { type: 'string' },
        warmup: { type: 'string' },
        only: { type: 'string' },
        sides: { type: 'string' },
        'no-life': { type: 'boolean' },
        record: { type: 'boolean' },
        dir: { type: 'string' },
        work: { type: 'string' },
        connections: { type: 'string' },
        outstanding: { type: 'string' },
        znodes: { type: 'string' },
        keys: { type: 'string' },
        sizes: { type: 'string' },
        'warm-jobs': { type: 'string' },
        thread: { type: 'string' },
        baseline: { type: 'string' },
        change: { type: 'string' },
      },
    });
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}

function positive(name: string, text: string | undefined, otherwise: number): number {
  if (text === undefined) return otherwise;
  const value = Number(text);
  if (!(value > 0)) throw new UsageError(`--${name} expects a number above 0, not "${text}"`);
  return value;
}

function oneOf<Choice extends string>(name: string, text: string, choices: readonly Choice[]): Choice {
  const found = choices.find((choice) => choice === text);
  if (found === undefined) throw new UsageError(`--${name} expects one of ${choices.join(', ')}, not "${text}"`);
  return found;
}
