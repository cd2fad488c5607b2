/**
 * A pipeline from publish to handled, in one process: events per second, and the latency of each event from the call of
 * `publish` until its handler's batch was over and its offset was on its way. Publishes of 100 events, so many under way that
 * the pipeline is full; a row for each propagator, number of partitions, kind of handler and size, and for operators by the
 * size of the batches. One row has the web page open, in a process of its own. Events have
 * 1,000 keys. Before them, the propagator in memory alone; the rows take turns, and Redis Streams is one of them.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { LatencyHistogram } from '../../runtime/kit/latency-histogram.ts';
import { collectGarbage } from '../support/garbage.ts';
import { testPlugin } from '../support/pipelines.ts';
import { meter } from '../support/plugins/event-meter.ts';
import { conditions, showConditions } from './conditions.ts';
import { beginSample, type EventsSample } from './events-sample.ts';
import type { BenchOptions } from './options.ts';
import { measurePropagator, propagatorRows } from './propagator-alone.ts';
import { recordSection, writeSamples } from './record.ts';
import { redisMissing } from './rivals/redis-server.ts';
import { measureRedis } from './rivals/redis-streams.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

const EVENTS_PER_PUBLISH = 100;
const KEYS = 1000;
const REDIS = 'Redis Streams beside log with fsync, one stream, inline, 100 B';
const DURABLE = 'log with fsync';
const BESIDE_PAGE = `${DURABLE}, 8 partitions, inline, 100 B`;
const THREADS = [
  ['inline', 0],
  ['pool', 1],
] as const;
const PROPAGATORS = {
  memory: (partitions: number) => ({ use: 'memory', options: { partitions, capacity: 100_000 } }),
  'log without fsync': (partitions: number) => ({ use: 'log', options: { partitions, fsync: false } }),
  [DURABLE]: (partitions: number) => ({ use: 'log', options: { partitions } }),
};

interface Row {
  readonly name: string;
  readonly propagator: { readonly use: string; readonly options: unknown };
  readonly bytes: number;
  /** What reads the topic: a handler, or operators, as the configuration says it. */
  readonly reader: Readonly<Record<string, unknown>>;
  /** Further pipelines. */
  readonly others?: readonly {
    readonly name: string;
    readonly topic: string;
    readonly propagator: Row['propagator'];
  }[];
  /** Whether the web page is open, and shows the overview. */
  readonly hasPage?: boolean;
}

export async function eventsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const table = [['row', 'events/s', 'p50 ms', 'p99 ms', 'p99.9 ms', 'CPU µs per event']];
  const all: Record<string, readonly EventsSample[]> = {};
  const alone = propagatorRows().map((row) => ({ name: row.name, run: () => measurePropagator(row, options) }));
  const piped = rows().map((row) => ({ name: row.name, run: () => measure(row, options) }));
  const missing = redisMissing();
  if (missing !== null) process.stderr.write(`${missing}\n`);
  const redis = { name: REDIS, run: () => measureRedis((turn) => batch(turn, 'x'.repeat(100)), options) };
  const rowsMeant = [...alone, ...piped, ...(missing === null ? [redis] : [])].filter(({ name }) =>
    options.only.split('|').some((part) => name.includes(part)),
  );
  // The rows take turns, so that what else the machine does meets all of them.
  const samplesOf = new Map(rowsMeant.map((row) => [row, [] as EventsSample[]]));
  for (let run = 0; run < options.repeats; run += 1) {
    for (const [row, samples] of samplesOf) samples.push(await row.run());
  }
  for (const [row, samples] of samplesOf) {
    all[row.name] = samples;
    const show = (of: (sample: EventsSample) => number): string => showSpread(spreadOf(samples.map(of)));
    table.push([
      row.name,
      show((sample) => sample.eventsPerSecond),
      show((sample) => sample.p50Ms),
      show((sample) => sample.p99Ms),
      show((sample) => sample.p999Ms),
      show((sample) => sample.cpuUs),
    ]);
    process.stderr.write(`${row.name}: ${showNumber(samples[0]?.eventsPerSecond ?? 0)} events/s\n`);
  }
  const load = `- ${options.connections} publishes of ${EVENTS_PER_PUBLISH} events under way, ${options.seconds} s for each row`;
  const text = ['## Events', showConditions(taken), load, markdownTable(table)].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('events', { conditions: taken, all });
  if (options.record) recordSection('events', text);
}

function rows(): readonly Row[] {
  const made: Row[] = [];
  for (const [kind, propagator] of Object.entries(PROPAGATORS)) {
    for (const partitions of kind === DURABLE ? [1, 8, 64] : [8]) {
      for (const [handler, threads] of THREADS) {
        for (const bytes of [100, 1024]) {
          const name = `${kind}, ${partitions} partitions, ${handler}, ${bytes} B`;
          const reader = { handler: { use: testPlugin('idle-handler'), threads, batchMax: 500 } };
          const row = { name, propagator: propagator(partitions), bytes, reader };
          made.push(row);
          if (name === BESIDE_PAGE) made.push({ ...row, name: `${name}, page open`, hasPage: true });
        }
      }
    }
  }
  return [...made, ...eventByEventRows(), ...effectRows(), ...operatorRows()];
}

function eventByEventRows(): readonly Row[] {
  return THREADS.map(([handler, threads]) => ({
    name: `${DURABLE}, 8 partitions, ${handler}, event by event, 100 B`,
    propagator: PROPAGATORS[DURABLE](8),
    bytes: 100,
    reader: { handler: { use: testPlugin('idle-event-handler'), threads, batchMax: 500 } },
  }));
}

function effectRows(): readonly Row[] {
  return Object.entries({ event: 'emits an event', znode: 'counts in a znode' }).map(([effect, what]) => ({
    name: `${DURABLE}, 8 partitions, inline, ${what} for each, 100 B`,
    propagator: PROPAGATORS[DURABLE](8),
    bytes: 100,
    reader: { handler: { use: testPlugin('effect-handler'), options: { effect }, threads: 0, batchMax: 500 } },
    others: effect === 'event' ? [{ name: 'made', topic: 'made', propagator: PROPAGATORS[DURABLE](8) }] : [],
  }));
}

const OPERATORS = {
  filter: { where: { part: 'type', exists: true } },
  window: { tumbling: { sizeMs: 1000 }, idleMs: 1000 },
  dedupe: { withinMs: 10_000 },
};

function operatorRows(): readonly Row[] {
  return Object.entries(OPERATORS).flatMap(([use, options]) =>
    [100, 500, 2000].map((batchMax) => ({
      name: `${DURABLE}, 8 partitions, operator ${use}, batches of ${batchMax}, 100 B`,
      propagator: PROPAGATORS[DURABLE](8),
      bytes: 100,
      reader: { operators: [{ use, options }], to: 'made', handling: { batchMax } },
    })),
  );
}

async function measure(
  { propagator, bytes, reader, others = [], hasPage = false }: Row,
  options: BenchOptions,
): Promise<EventsSample> {
  const directory = await mkdtemp(join(options.directory, 'tk-bench-events-'));
  let page: ChildProcess | null = null;
  const runtime = await start({
    config: {
      ensemble: { clientPort: 0, dataDir: directory, ...(hasPage ? { ui: { port: 0 } } : {}) },
      plugins: [testPlugin('event-meter')],
      pipelines: [{ name: 'bench', topic: 'bench', propagator, inFlightMax: 10_000, ...reader }, ...others],
    },
    log: () => undefined,
    onReady: ({ page: address }) => {
      if (address !== null) page = openOverview(address);
    },
  });
  try {
    return await load(runtime, { bytes, ...options });
  } finally {
    (page as ChildProcess | null)?.kill();
    await runtime.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Asks what the overview in a browser asks, without the browser's work. */
function openOverview(address: string): ChildProcess {
  const url = `${address}api/overview.follow?params=${encodeURIComponent('{"everyMs":2000}')}`;
  const script = `for await (const _ of (await fetch(${JSON.stringify(url)})).body);`;
  return spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'ignore', 'inherit'] });
}

async function load(
  runtime: Runtime,
  { bytes, seconds, warmup, connections }: Pick<BenchOptions, 'seconds' | 'warmup' | 'connections'> & { bytes: number },
): Promise<EventsSample> {
  let histogram = new LatencyHistogram();
  let isOver = false;
  meter.onHandled = (events) => {
    const now = performance.now();
    for (const { data } of events) histogram.add(now - sentAt(data));
  };
  // If a collection meets the first events while all of them are alive, V8 allocates all later ones in its old generation.
  // That costs a third in memory, and depends only on how much garbage the start has left.
  collectGarbage();
  const padding = 'x'.repeat(bytes);
  const publishers = Array.from({ length: connections }, async (_, publisher) => {
    for (let turn = publisher; !isOver; turn += connections) {
      await runtime.publish('bench', batch(turn, padding));
      // A propagator in memory answers within the turn: timers and handler threads want theirs.
      await nextTurn();
    }
  });
  await delay(warmup * 1000);
  histogram = new LatencyHistogram();
  const end = beginSample();
  await delay(seconds * 1000);
  const sample = end(histogram);
  isOver = true;
  await Promise.all(publishers);
  return sample;
}

function batch(turn: number, padding: string): readonly EventInit[] {
  const sent = performance.now();
  return Array.from({ length: EVENTS_PER_PUBLISH }, (_, index) => {
    const key = (turn * EVENTS_PER_PUBLISH + index) % KEYS;
    return { type: 'bench', partitionkey: `k${key}`, data: { sent, padding } };
  });
}

function sentAt(data: unknown): number {
  return typeof data === 'object' && data !== null && 'sent' in data ? Number(data.sent) : 0;
}
