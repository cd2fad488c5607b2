/**
 * What many topics cost: a configuration of so many pipelines, each with a durable topic of 8 partitions, started on an empty
 * directory, ended, and started again on what it left. The exponent is that of the growth from the row before: 1 is linear.
 */

import { readdirSync, rmSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection, writeSamples } from './record.ts';
import { markdownTable, showNumber, showSpread, spreadOf } from './spread.ts';

const COUNTS = [50, 100, 200, 400, 800, 1000];
const PARTITIONS = 8;

interface Life {
  readonly readyS: number;
  readonly cpuS: number;
  readonly statusMs: number;
  readonly metricsMs: number;
  readonly endS: number;
  readonly files: number;
  readonly threads: number;
  readonly memoryMiB: number;
}

export async function topicsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const table = [
    [
      'topics, start',
      'ready s',
      'CPU s',
      'exponent of CPU',
      'status ms',
      '/metrics ms',
      'end s',
      'open files',
      'threads',
      'MiB',
    ],
  ];
  const all: Record<string, readonly Life[]> = {};
  const before = new Map<string, { readonly count: number; readonly cpuS: number }>();
  for (const count of COUNTS.filter((one) => `${one} topics`.includes(options.only))) {
    const lives: Life[][] = [[], []];
    for (let run = 0; run < options.repeats; run += 1) {
      const directory = await mkdtemp(join(options.directory, 'tk-bench-topics-'));
      for (const samples of lives) samples.push(await live(directory, count));
      rmSync(directory, { recursive: true, force: true });
    }
    for (const [index, samples] of lives.entries()) {
      const which = index === 0 ? 'first' : 'second';
      const show = (of: (life: Life) => number): string => showSpread(spreadOf(samples.map(of)));
      const cpuS = spreadOf(samples.map((life) => life.cpuS))?.median ?? 0;
      const last = before.get(which);
      const growth = last === undefined ? null : Math.log(cpuS / last.cpuS) / Math.log(count / last.count);
      before.set(which, { count, cpuS });
      all[`${count} topics, ${which}`] = samples;
      table.push([
        `${count} topics, ${which}`,
        show((life) => life.readyS),
        show((life) => life.cpuS),
        growth === null ? '' : showNumber(growth),
        show((life) => life.statusMs),
        show((life) => life.metricsMs),
        show((life) => life.endS),
        show((life) => life.files),
        show((life) => life.threads),
        show((life) => life.memoryMiB),
      ]);
      process.stderr.write(`${table.at(-1)?.join('  ')}\n`);
    }
  }
  const text = ['## Starting with many topics', showConditions(taken), markdownTable(table)].join('\n\n');
  process.stdout.write(`${text}\n`);
  writeSamples('topics', { conditions: taken, all });
  if (options.record) recordSection('topics', text);
}

async function live(dataDir: string, count: number): Promise<Life> {
  const pipelines = Array.from({ length: count }, (_, index) => ({
    name: `p${index}`,
    topic: `t${index}`,
    propagator: { use: 'log', options: { partitions: PARTITIONS } },
    handler: { use: 'log', threads: 0 },
  }));
  const cpu = process.cpuUsage();
  const [runtime, readyMs] = await timed(() =>
    // Threads that share their cores with other programs are not dead because they wait.
    start({
      config: { ensemble: { clientPort: 0, metricsPort: 0, dataDir, heartbeatTimeoutMs: 60_000 }, pipelines },
      log: () => undefined,
    }),
  );
  const { user, system } = process.cpuUsage(cpu);
  const [, statusMs] = await timed(() => runtime.status());
  const [, metricsMs] = await timed(() => metricsOf(runtime));
  const files = readdirSync('/proc/self/fd').length;
  const threads = readdirSync('/proc/self/task').length;
  const memoryMiB = process.memoryUsage.rss() / 2 ** 20;
  const [, endMs] = await timed(() => runtime.close());
  const cpuS = (user + system) / 1e6;
  return { readyS: readyMs / 1000, cpuS, statusMs, metricsMs, endS: endMs / 1000, files, threads, memoryMiB };
}

/** Asks again where the main thread was too busy to tell the replica of its topics in time. */
async function metricsOf(runtime: Runtime): Promise<void> {
  const port = runtime.state.replicas[0]?.metricsPort;
  for (let text = ''; !text.includes('topic="t0"');) {
    text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  }
}

async function timed<Result>(act: () => Promise<Result>): Promise<readonly [Result, number]> {
  const sinceMs = performance.now();
  const result = await act();
  return [result, performance.now() - sinceMs];
}
