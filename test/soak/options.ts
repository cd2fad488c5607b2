/** The command line of `npm run soak`, checked once: wrong values end with exit code 2 and say what was expected. */

import { parseArgs } from 'node:util';

export interface SoakOptions {
  readonly name: string;
  readonly seed: number;
  readonly seeds: number;
  readonly connections: number;
  readonly sequences: number;
  readonly length: number;
  /** Indexes of actions, ascending. */
  readonly only: readonly number[] | undefined;
  readonly phases: readonly string[] | undefined;
  readonly classPath: string | undefined;
  readonly cases: number;
  readonly seconds: number;
  readonly commits: number;
  readonly events: number;
  readonly runs: number;
  readonly months: number;
  readonly days: number;
  readonly clockJumps: boolean;
  readonly fewDescriptors: boolean;
  readonly kafkaClient: boolean;
}

export class UsageError extends Error {}

const RUNS: Readonly<Record<string, number>> = {
  'fan-out': 5000,
  growing: 2000,
  deploy: 100_000,
  year: 100,
  exits: 200,
};

export const HELP = `npm run soak -- <name> [options]

  world          the whole product on simulated machines, one seed after another, until one fails: it is then shrunk and printed.
                 node dist/test/world/run.js --help has more options

  seeds          every test that plays seeds (simulated ensembles under faults, pipelines that crash, random trees, kills of
                 the process) with more of them: none may fail, and together they must take every rare path
    --seeds N          how many of each (1000)

  idle           idle clients of one process, which live on by their pings, cost little memory and disturb nobody
    --connections N    how many (10000)

  memory         floods of each port and backlogs of compressed batches: prints the peak memory of the process for each

  differential   random sequences of operations against us and against Apache ZooKeeper (Debian's package): every reply
                 and event must agree; the first sequence that does not is made small and printed
    --sequences N      how many (1000)
    --length N         actions of each (300)
    --only 3,17,20     of each sequence only these actions: what a report names to replay
    --class-path PATH  another Apache ZooKeeper, 3.9, than Debian's

  interop        a hundred thousand znodes in directories that we and Apache ZooKeeper take from each other; our client
                 against ensembles of ours of every size, storage and carrier; outages of a minute; exactly-once effects over
                 Apache Kafka through a hundred kills of the process, and twenty of the broker; a million events that move there
                 and back; MirrorMaker; our test ensembles in Vitest, Jest and Python's unittest; the agent and Next.js examples;
                 continuous backups to SeaweedFS

  frames         malformed input, made from a seed: every reader of foreign bytes, the frame decoder, whole replicas, our
                 client's decoder, and a running ensemble with neighbours, over sockets
    --cases N          how many in all (1000000)

  pressure       events offered without pause to a handler that takes 1 ms each, under each overflow policy: what waits has
                 its bounds, and the memory of the process stays flat
    --seconds N        how long in all (60)

  scale          delayed events, and keys with state and a timer, under a heap of 256 MiB: memory and the time from kill -9 to
                 the first reply, at a tenth of the size and at the whole; a day later each must take effect once, through kills
    --events N         how many (1000000)

  gaps           watchers of what five writers commit, while leaders are killed and connections cut: each watcher's
                 sequence must be that of the log
    --commits N        how many (100000)

  busy           ten starts, and then short writes beside the longest legal requests, while eight other processes want a
                 processor all the time: no replica may end
    --seconds N        how long the load lasts (300)

  accounts       events with wrong clocks, absent keys and bad values go through a handler, a window, a join and a dedupe, while
                 replicas are killed: in each pipeline, events in = handled + dead letters + discarded + waiting
    --events N         how many (1000000)

  backup         backups into one folder under transactions and compaction, while replicas and backups are killed: each is restored
                 and must be exact, and the longest pause of writers is printed
    --seconds N        how long in all (300)

  exactly-once   events that are counted into znodes and into a second topic, while replica threads, handler threads and the
                 whole process are killed, by the seed: every count and the order of each key must be exact
    --events N         how many (1000000)
    --few-descriptors  every three seconds the service has no file descriptor left, for a moment
    --kafka-client     Apache Kafka's Java client copies the second topic to a third one, in transactions

  keyed-state    a handler with state and timers waits, fails, times out and emits, with delayed events and a hot key, while handler
                 threads, replicas and the process are killed, the topic grows, the store of keys is deleted or damaged, and
                 backups are restored beside a newer store: every key's state and timers must be those of a sequential model
    --events N         how many (1000000)

  keyed-state-kafka
                 the same over Apache Kafka, with three processes that are killed or stopped, so that partitions move
    --events N         how many (1000000)

  tasks, tasks-kafka
                 tasks, requests between keys, entries and labels through aborts, reloads, kills, deleted stores and restores, over the
                 event log or Apache Kafka with two processes: each task must start after its commit, run once at a time, and have one
                 outcome, and entries and labels must be those of a model
    --events N         how many (10000)

  workflows, workflows-kafka
                 workflows through kills, deploys that change their steps, and cancels, over the event log or Apache Kafka: each run
                 must be done, wholly undone, or a dead letter for a removed undo, and no committed step may run again
    --runs N           how many (10000)

  year           jobs, runs, streams and tenants on a fast clock, with the settings of init, a heap of 256 MB and a small volume that
                 a burst fills: nothing acknowledged may be lost, and disk and heap must end within 1.3 times of the second month's.
                 It needs Linux and unshare
    --runs N           how many runs each day, and as many jobs (100)
    --months N         how long; below 6 there is no burst (12)
    --days N           instead of months: only prints the sizes after each of so many days

  growing        three processes on Apache Kafka and ZooKeeper, through growth from 1 to 4 to 12 partitions, rolling deploys, kills and
                 an erase: each run must count its events once and in order, and only a kill may repeat a step
    --runs N           how many (2000)

  deploy         a rolling deploy of three processes onto empty disks, on Apache Kafka and ZooKeeper: a job may begin again only if
                 its own process has stopped, and the longest wait of a short job is printed
    --runs N           jobs that have ended before (100000)
    --seconds N        how long a long job takes (60)

  exits          a program with ownThread calls process.exit() while jobs, calls and the page's requests are under way: it must end
                 with its own exit code, and never abort.
    --runs N           how many exits (200)

  fan-out        one run calls its children, 10 at a time, through a kill and two deploys that change its code
    --runs N           how many children (5000)

  shared-partitions
                 events that three processes count into znodes from one topic of Apache Kafka, while one after the other is killed and
                 started again: every count must be exact, and the longest pause of a partition is printed
    --events N         how many (1000000)

  cluster        the kafka propagator against three Apache brokers with TLS, SCRAM and the least ACLs, while brokers are killed and
                 frozen and rights are withdrawn: nothing may be lost or duplicated, and status must show each stall within 30 s
    --phases A,B       only these: codecs, move, rights, freeze-bootstrap, freeze-coordinator, freeze-all, kill-bootstrap,
                       kill-coordinator, no-leader

  --clock-jumps  the wall clock jumps forward and back every two seconds, by up to a day, in all threads and processes
  --seed S       of the first sequence or case, of the events and the kills (1)
`;

export function parseOptions(args: readonly string[]): SoakOptions {
  const { values, positionals } = parse(args);
  const [name = '', ...rest] = positionals;
  if (rest.length > 0) throw new UsageError(`one soak at a time, not "${positionals.join(' ')}"`);
  return {
    name,
    seed: count('seed', values.seed, 1),
    seeds: count('seeds', values.seeds, 1000),
    connections: count('connections', values.connections, 10_000),
    sequences: count('sequences', values.sequences, values.only === undefined ? 1000 : 1),
    length: count('length', values.length, 300),
    only: values.only?.split(',').map((text) => count('only', text, 0)),
    phases: values.phases?.split(','),
    classPath: values['class-path'],
    cases: count('cases', values.cases, 1_000_000),
    seconds: count('seconds', values.seconds, name === 'busy' || name === 'backup' ? 300 : 60),
    commits: count('commits', values.commits, 100_000),
    events: count('events', values.events, name.startsWith('tasks') ? 10_000 : 1_000_000),
    runs: count('runs', values.runs, RUNS[name] ?? 10_000),
    months: count('months', values.months, 12),
    days: count('days', values.days, 0),
    clockJumps: values['clock-jumps'] ?? false,
    fewDescriptors: values['few-descriptors'] ?? false,
    kafkaClient: values['kafka-client'] ?? false,
  };
}

function parse(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        seed: { type: 'string' },
        seeds: { type: 'string' },
        connections: { type: 'string' },
        sequences: { type: 'string' },
        length: { type: 'string' },
        only: { type: 'string' },
        phases: { type: 'string' },
        'class-path': { type: 'string' },
        cases: { type: 'string' },
        seconds: { type: 'string' },
        commits: { type: 'string' },
        events: { type: 'string' },
        runs: { type: 'string' },
        days: { type: 'string' },
        months: { type: 'string' },
        'clock-jumps': { type: 'boolean' },
        'few-descriptors': { type: 'boolean' },
        'kafka-client': { type: 'boolean' },
      },
    });
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error));
  }
}

function count(name: string, text: string | undefined, otherwise: number): number {
  if (text === undefined) return otherwise;
  const value = Number(text);
  if (!Number.isInteger(value) || value < 0) throw new UsageError(`--${name} expects a count, not "${text}"`);
  return value;
}
