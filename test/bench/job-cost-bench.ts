/** What one short job costs, in counts. They hardly depend on the machine, so each has a floor. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { conditions, showConditions } from './conditions.ts';
import type { CountName } from './jobs/counts.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const METHOD = [
  '- `defineJob` with its defaults, on the main thread, with 60 bytes of data and 100 callers. The job returns at once',
  "- Allocations are from V8's sampling heap profiler, with collected objects, after 20,000 jobs",
].join('\n');

const ROWS = {
  calls: [{ title: "calls of the handler's contract: `handle`, `runTask` and `onTask`", floor: '1' }],
  heap: [{ title: 'KB allocated on the main thread', floor: '45' }],
  publishes: [{ title: 'for 500 starts in one `Promise.all`: publishes to the log', floor: '10' }],
  json: [{ title: 'KB that pass `JSON.parse` and `JSON.stringify`', floor: '3' }],
  records: [{ title: 'records in the state topic', floor: '1.5' }],
  busy: [{ title: 'the same, beside four busy loops', floor: '1.5' }],
  step: [{ title: "times that a step's result is encoded or decoded", floor: '4' }],
  code: [
    { title: 'files that run on the main thread, at least once in 100 jobs', floor: '–' },
    { title: 'functions that do so', floor: '–' },
  ],
} as const satisfies Record<CountName, readonly object[]>;

export async function jobCostBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const checkouts = new Map([['ours', resolve(import.meta.dirname, '../../..')]]);
  if (options.baseline !== undefined) checkouts.set('baseline', resolve(options.baseline));
  const table = [['for each job', ...checkouts.keys(), 'floor']];
  for (const name of Object.keys(ROWS) as CountName[]) {
    if (!options.only.split('|').some((part) => name.includes(part))) continue;
    const sides: number[][][] = [];
    for (const checkout of checkouts.values()) sides.push(await countRepeatedly(name, checkout, options));
    for (const [at, { title, floor }] of ROWS[name].entries()) {
      const cells = sides.map((runs) => showSpread(spreadOf(runs.flatMap((figures) => figures[at] ?? []))));
      table.push([title, ...cells, floor]);
    }
  }
  const text = ['## The cost of a job', showConditions(taken), METHOD, markdownTable(table)].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('job-cost', text);
}

async function countRepeatedly(name: CountName, checkout: string, options: BenchOptions): Promise<number[][]> {
  const program = fileURLToPath(new URL('./jobs/counts.js', import.meta.url));
  const runs: number[][] = [];
  while (runs.length < options.repeats) {
    const directory = mkdtempSync(join(options.directory, 'threadkeeper-job-cost-'));
    try {
      const { stdout } = await promisify(execFile)(process.execPath, [program, name, checkout, directory]);
      runs.push(JSON.parse(stdout.trim().split('\n').at(-1) ?? ''));
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  }
  return runs;
}
