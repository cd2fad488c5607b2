/** What a request and a step cost in an app: syncs, messages between threads, and time. Beside OpenWorkflow and another checkout. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type Cost, costOf, type Side, WORKS, type Work } from './commits/works.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { installOpenWorkflow } from './rivals/openworkflow.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const COLUMNS = { syncs: 'syncs', messages: 'messages', cpuMs: 'CPU ms', ms: 'ms', rssMiB: 'RSS at the end, MiB' };
const LOAD = [
  '- `defineApp` with its defaults, called in the process. The handler is on a worker thread, unless the row says otherwise',
  "- Syncs are those of the logs. SQLite's own are not counted: ours saves the store of keys every few seconds",
  '- OpenWorkflow 0.10 runs on SQLite in the process, with its polling waits removed',
].join('\n');

export async function commitsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const table = [['for each', 'side', ...Object.values(COLUMNS)]];
  for (const [title, work] of Object.entries<Work>(WORKS)) {
    if (!options.only.split('|').some((part) => title.includes(part))) continue;
    const results = [...sidesFor(work, options)].map(([name, side]) => ({ name, side, costs: [] as Cost[] }));
    for (let run = 0; run < options.repeats; run += 1)
      for (const { side, costs } of results) costs.push(await measure(work, side, options));
    for (const { name, side, costs } of results) table.push([title, name, ...cellsOf(side, costs)]);
  }
  const text = ['## The cost of a commit', showConditions(taken), LOAD, markdownTable(table)].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record) recordSection('commits', text);
}

function* sidesFor({ isInline }: Work, { sides, baseline, directory }: BenchOptions): Generator<[string, Side]> {
  if (sides !== 'theirs') yield ['ours', { kind: 'checkout', path: resolve(import.meta.dirname, '../../..') }];
  if (baseline !== undefined) yield ['baseline', { kind: 'checkout', path: resolve(baseline) }];
  if (sides === 'ours' || !isInline) return;
  yield ['OpenWorkflow', installOpenWorkflow(directory)];
}

async function measure(work: Work, side: Side, { directory, isQuick }: BenchOptions): Promise<Cost> {
  const dataDir = mkdtempSync(join(directory, 'threadkeeper-commits-'));
  const calls = isQuick ? Math.ceil(work.calls / 8) : work.calls;
  return await costOf({ ...work, calls }, side, dataDir).finally(() => rmSync(dataDir, { recursive: true }));
}

function cellsOf({ kind }: Side, costs: readonly Cost[]): readonly string[] {
  return Object.keys(COLUMNS).map((figure) => {
    const isUnknown = kind !== 'checkout' && (figure === 'syncs' || figure === 'messages');
    return showSpread(isUnknown ? undefined : spreadOf(costs.map((cost) => Reflect.get(cost, figure))));
  });
}
