/**
 * The rate and the memory of a workflow's `check`, by the number of open runs. Each has passed three steps, and waits for an event. The
 * check has a process of its own, beside the worker. `--worker` takes another built checkout, such as the last release.
 *
 *     node dist/test/bench/check-runs.js [--runs 10000,100000] [--worker ROOT]
 */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { entryFile, THIS_CHECKOUT } from '../support/releases.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const STARTS_AT_ONCE = 1000;
const HEAP_SAMPLES = 5;

const text = { type: 'string' } as const;
const { values: flags } = parseArgs({ options: { runs: text, worker: text, check: text } });

async function open(root: string, dataDir: string, onReplay = (): void => {}) {
  const load = (entry: string) => import(pathToFileURL(entryFile(root, entry)).href);
  const { defineApp }: typeof import('../../runtime/app/index.ts') = await load('.');
  const { defineWorkflow, runsOf }: typeof import('../../plugins/workflow/index.ts') = await load('./workflow');
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    async run(_event, { key, step, waitFor }) {
      onReplay();
      for (const name of ['reserve', 'charge', 'ship']) await step(name, () => ({ receipt: `${name} ${key}` }));
      await waitFor('delivered', { match: { order: key } });
    },
  });
  const app = defineApp({ handlers: [order], config: { ensemble: { dataDir } }, log() {} });
  return { app, orders: runsOf(app, order) };
}

async function measure(dataDir: string, runs: number): Promise<void> {
  const heapsMiB: string[] = [];
  let replays = 0;
  const { orders } = await open(THIS_CHECKOUT, dataDir, () => {
    if (++replays % Math.ceil(runs / HEAP_SAMPLES) !== 0) return;
    globalThis.gc?.();
    heapsMiB.push((process.memoryUsage().heapUsed / 2 ** 20).toFixed(1));
  });
  const [startMs, before] = [performance.now(), process.cpuUsage()];
  const report = await orders.check();
  const rate = (1000 * runs) / (performance.now() - startMs);
  const { user, system } = process.cpuUsage(before);
  if (report.checked !== runs || report.misfits.length > 0) throw new Error(`wrong report: ${JSON.stringify(report)}`);
  const cells = [runs, rate, (user + system) / runs, process.memoryUsage.rss() / 2 ** 20].map(Math.round);
  console.log(`| ${cells.join(' | ')} | ${heapsMiB.join(', ')} |`);
}

async function growAndCheck(dataDir: string, sizes: readonly number[]): Promise<void> {
  const { app, orders } = await open(flags.worker ?? THIS_CHECKOUT, dataDir);
  console.log('| runs | per second | processor per run, µs | RSS at the end, MiB | live heap after each fifth, MiB |');
  console.log('|--:|--:|--:|--:|---|');
  let started = 0;
  for (const runs of sizes) {
    while (started < runs) {
      const keys = Array.from({ length: Math.min(STARTS_AT_ONCE, runs - started) }, () => `order-${++started}`);
      await Promise.all(keys.map((key) => orders.start({ item: 'tea' }, { key })));
    }
    while ((await app.countStates('order', { by: 'waitsFor' }))['waitFor "delivered"'] !== runs) await pause(1000);
    const child = fork(import.meta.filename, ['--check', dataDir, '--runs', String(runs)], {
      execArgv: ['--expose-gc'],
    });
    const [exitCode] = await once(child, 'exit');
    if (exitCode !== 0) process.exitCode = 1;
  }
  await app.stop();
}

if (flags.check === undefined) {
  const { path, remove } = makeTemporaryDirectory('check-runs');
  const sizes = (flags.runs ?? '10000,100000').split(',').map(Number);
  await growAndCheck(
    path,
    sizes.toSorted((a, b) => a - b),
  ).finally(remove);
} else await measure(flags.check, Number(flags.runs));
