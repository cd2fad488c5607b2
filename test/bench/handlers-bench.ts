/**
 * Handlers beside BullMQ, with the same concurrency: ours is a plugin on one pool thread over a durable topic. Events are published
 * one by one, each with its own key, as a web server does. Latency is from the publish to the handler's end, without its own wait.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { endedJobs, type Job, latenciesSince, nowMs, work } from '../support/plugins/timed-handler.ts';
import { entryFile } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import { end, own } from './keys/sides.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { openBullMq } from './rivals/bullmq.ts';
import { redisMissing } from './rivals/redis-server.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const PUBLISHERS = 100;
/** Publishers wait while more are unfinished. Otherwise they would take the processors for events that are never counted. */
const BACKLOG_MAX = 4000;
const DELAYED_AT_ONCE = 2000;
const DAY_MS = 86_400_000;
const CHECKOUT = resolve(import.meta.dirname, '../../..');
const TURN = { warmup: 0.1, seconds: 0.4 };
const JOB_METHOD =
  '- Rows with `defineJob`: an app with its defaults, on the main thread. Both sides keep their finished jobs';

export type Turn = typeof TURN;

export interface JobSide {
  publish(job: Job, key: string): Promise<unknown>;
  /** Publishes jobs that are due tomorrow. */
  delay(jobs: readonly Job[]): Promise<unknown>;
  close(): Promise<void>;
}

interface Row {
  readonly name: string;
  readonly concurrency: number;
  readonly waitMs: (number: number) => number;
  /** Absent: as many as the handler takes. */
  readonly perSecond?: number;
  readonly delayed?: number;
  /** With state, for so many keys. BullMQ has none. */
  readonly keys?: number;
  readonly isOursOnly?: boolean;
  /** With `defineJob` in an app, on the main thread. Both sides then keep their finished jobs. */
  readonly isJob?: true;
}

interface Sample {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

const INSTANT = { concurrency: 100, waitMs: () => 0 };
const MIXED = { concurrency: 500, waitMs: (number: number) => (number % 100 === 99 ? 2000 : 50) };
export const ROWS: readonly Row[] = [
  { name: 'instant', ...INSTANT },
  { name: 'waits 50 ms, 500 slots (they allow 10,000)', concurrency: 500, waitMs: () => 50 },
  { name: 'the same, 1 in 100 waits 2 s (they allow 7,200)', ...MIXED },
  { name: 'that mix at 200 per second', ...MIXED, perSecond: 200 },
  { name: 'instant at 200 per second', ...INSTANT, perSecond: 200 },
  { name: 'the same behind 20,000 delayed events', ...INSTANT, perSecond: 200, delayed: 20_000 },
  { name: 'the same behind a million', ...INSTANT, perSecond: 200, delayed: 1_000_000, isOursOnly: true },
  { name: 'instant behind a million delayed events', ...INSTANT, delayed: 1_000_000, isOursOnly: true },
  { name: 'defineJob, instant', ...INSTANT, isJob: true },
  { name: 'defineJob, waits 50 ms, 50 slots (they allow 1,000)', concurrency: 50, waitMs: () => 50, isJob: true },
  { name: 'defineJob, instant at 200 per second', ...INSTANT, perSecond: 200, isJob: true },
  { name: 'with state, 100,000 keys', ...INSTANT, keys: 100_000, isOursOnly: true },
  { name: 'with state, one key', ...INSTANT, keys: 1, isOursOnly: true },
];

export async function handlersBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const missing = redisMissing();
  if (missing !== null) process.stderr.write(`${missing}\n`);
  const rows = ROWS.filter(({ name }) => options.only.split('|').some((part) => `^${name}$`.includes(part)));
  if (options.baseline !== undefined) return await compareWith(resolve(options.baseline), rows, options);
  const all = rows.map((row) => ({ row, ours: [] as Sample[], theirs: [] as Sample[] }));
  for (let run = 0; run < options.repeats; run += 1) {
    for (const { row, ours, theirs } of all) {
      ours.push(await measureOnce(await (row.isJob ? openJobs : openOurs)(row, options.directory), row, options));
      if (missing === null && row.isOursOnly !== true)
        theirs.push(await measureOnce(await openBullMq(row, options.directory), row, options));
      process.stderr.write(`${row.name}: ${JSON.stringify([ours.at(-1), theirs.at(-1)], rounded)}\n`);
    }
  }
  const head = ['work', 'ours, per second', 'BullMQ', 'ours, p50 ms', 'BullMQ', 'ours, p99 ms', 'BullMQ'];
  const table = all.map(({ row, ours, theirs }) => {
    const both = (figure: keyof Sample, isMeant: boolean): string[] =>
      [ours, theirs].map((samples) => showSpread(spreadOf(isMeant ? samples.map((one) => one[figure]) : [])));
    const isPaced = row.perSecond !== undefined;
    return [row.name, ...both('perSecond', !isPaced), ...both('p50Ms', isPaced), ...both('p99Ms', isPaced)];
  });
  // Only a paced row has latencies, in the last four columns.
  const hasLatency = rows.some(({ perSecond }) => perSecond !== undefined);
  const shown = [head, ...table].map((cells) => (hasLatency ? cells : cells.slice(0, -4)));
  const load = [
    '- Ours: a plugin on one pool thread, over `log` with its defaults. BullMQ 6: a worker in the same process, on Redis with `appendfsync always`. Both have the same concurrency',
    ...(rows.some(({ isJob }) => isJob) ? [JOB_METHOD] : []),
    `- ${PUBLISHERS} publishers of single events, each with its own key; ${options.seconds} s for each row`,
    ...(hasLatency ? ["- Latency is from the publish to the handler's end, without its own wait"] : []),
  ].join('\n');
  const text = ['## Handlers beside BullMQ', showConditions(taken), load, markdownTable(shown)].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('handlers', { conditions: taken, all });
  if (options.record) recordSection('handlers', text);
}

/** A shared machine's speed drifts by more than two releases differ, so they take short turns. */
async function compareWith(baseline: string, rows: readonly Row[], options: BenchOptions): Promise<void> {
  const table = [['work', 'ours, per second', 'baseline', 'ours ÷ baseline']];
  for (const { name } of rows.filter(
    (row) => !row.isJob && row.perSecond === undefined && row.delayed === undefined && row.waitMs(99) < 1000,
  )) {
    const runs: number[][] = [];
    while (runs.length < options.repeats) {
      const [ours = 0, theirs = 0] = await ratesInTurns([CHECKOUT, baseline], name, options);
      runs.push([ours, theirs, ours / theirs]);
    }
    table.push([name, ...[0, 1, 2].map((at) => showSpread(spreadOf(runs.map((run) => run[at] ?? 0))))]);
  }
  process.stdout.write(`${markdownTable(table)}\n`);
}

async function ratesInTurns(checkouts: readonly string[], row: string, { directory, warmup, seconds }: BenchOptions) {
  const script = new URL('./handlers-side.js', import.meta.url);
  const parent = await mkdtemp(join(directory, 'tk-bench-turns-'));
  const sides = checkouts.map((checkout) => ({ child: own(fork(script, [checkout, row, parent])), sum: 0 }));
  const rateOf = async (child: ChildProcess, turn: Turn): Promise<number> => {
    child.send(turn);
    return (await once(child, 'message'))[0];
  };
  await Promise.all(sides.map(({ child }) => once(child, 'message')));
  for (const { child } of sides) await rateOf(child, { ...TURN, warmup });
  const turns = Math.ceil(seconds / TURN.seconds);
  for (let turn = 0; turn < turns; turn += 1) for (const side of sides) side.sum += await rateOf(side.child, TURN);
  for (const { child } of sides) await end(child);
  rmSync(parent, { recursive: true, force: true });
  return sides.map(({ sum }) => sum / turns);
}

export async function openOurs({ concurrency, keys }: Row, parent: string, checkout = CHECKOUT): Promise<JobSide> {
  const entry = pathToFileURL(entryFile(checkout, '.')).href;
  const { start }: typeof import('../../runtime/app/index.ts') = await import(entry);
  const plugin = keys === undefined ? 'timed-handler.js' : 'timed-counter.js';
  const dataDir = await mkdtemp(join(parent, 'tk-bench-handlers-'));
  const handler = { use: join(checkout, 'dist/test/support/plugins', plugin), concurrency };
  const pipelines = [{ name: 'bench', topic: 'bench', propagator: { use: 'log' }, handler }];
  const runtime = await start({ config: { ensemble: { clientPort: 0, dataDir }, pipelines }, log: () => undefined });
  let delayed = 0;
  return {
    publish: (data, partitionkey) => runtime.publish('bench', [{ type: 'job', partitionkey, data }]),
    async delay(jobs) {
      const notbefore = new Date(Date.now() + DAY_MS).toISOString();
      const events = jobs.map((data, at) => ({ type: 'job', partitionkey: `d${delayed + at}`, notbefore, data }));
      await runtime.publish('bench', events);
      while ((runtime.pipelines.status().pipelines[0]?.stored ?? 0) < delayed) await delay(1);
      delayed += jobs.length;
    },
    async close() {
      await runtime.stop();
      rmSync(dataDir, { recursive: true, force: true });
    },
  };
}

async function openJobs({ concurrency }: Row, parent: string): Promise<JobSide> {
  const [{ defineApp }, { defineJob, runsOf }] = await Promise.all([
    import('threadkeeper'),
    import('threadkeeper/workflow'),
  ]);
  const dataDir = await mkdtemp(join(parent, 'tk-bench-jobs-'));
  const job = defineJob({ name: 'bench', concurrency, run: ({ data }) => work(data as Job) });
  const app = defineApp({ handlers: [job], config: { ensemble: { dataDir } }, log: () => undefined });
  const jobs = runsOf(app, job);
  await app.start();
  return {
    publish: (data, key) => jobs.start(data, { key }),
    delay: (all) => Promise.all(all.map((data) => jobs.start(data, { delayMs: DAY_MS }))),
    async close() {
      await app.stop();
      rmSync(dataDir, { recursive: true, force: true });
    },
  };
}

async function measureOnce(side: JobSide, row: Row, turn: Turn): Promise<Sample> {
  const later = Array.from({ length: DELAYED_AT_ONCE }, () => ({ sentMs: 0, waitMs: 0 }));
  for (let count = 0; count < (row.delayed ?? 0); count += later.length) await side.delay(later);
  return await measure(side, row, turn).finally(() => side.close());
}

export async function measure(side: JobSide, row: Row, { warmup, seconds }: Turn): Promise<Sample> {
  const load = { sent: 0, endedBefore: endedJobs(), isOver: false };
  const publish = (): Promise<unknown> => {
    const number = load.endedBefore + load.sent++;
    return side.publish({ sentMs: nowMs(), waitMs: row.waitMs(number) }, `k${number % (row.keys ?? Infinity)}`);
  };
  const flood = async (): Promise<void> => {
    while (!load.isOver) await (load.sent - (endedJobs() - load.endedBefore) > BACKLOG_MAX ? delay(5) : publish());
  };
  const pace = async (perSecond: number): Promise<void> => {
    const published: Promise<unknown>[] = [];
    for (const firstMs = nowMs(); !load.isOver; published.push(publish())) {
      await delay(Math.max(0, firstMs + (load.sent * 1000) / perSecond - nowMs()));
    }
    await Promise.all(published);
  };
  const publishers = row.perSecond === undefined ? Array.from({ length: PUBLISHERS }, flood) : [pace(row.perSecond)];
  // The slow events have to fill their share of the slots first.
  await delay(Math.max(warmup * 1000, row.waitMs(99)));
  const [ended, startedMs] = [endedJobs(), nowMs()];
  await delay(seconds * 1000);
  const perSecond = ((endedJobs() - ended) * 1000) / (nowMs() - startedMs);
  const latencies = latenciesSince(ended).toSorted((a, b) => a - b);
  load.isOver = true;
  await Promise.all(publishers);
  while (endedJobs() - load.endedBefore < load.sent) await delay(5);
  const at = (share: number): number => latencies[Math.floor(share * latencies.length)] ?? Number.NaN;
  return { perSecond, p50Ms: at(0.5), p99Ms: at(0.99) };
}

function rounded(_: string, value: unknown): unknown {
  return typeof value === 'number' ? Number(value.toPrecision(3)) : value;
}
