/** What `threadkeeper query` and `orderBy` cost, and what their host notices. It fails if a figure misses its floor. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import type { Figure } from './query-side.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const SIDE = join(import.meta.dirname, 'query-side.js');
const ROWS: Readonly<Record<Figure, { title: string; aim?: number; floor?: number }>> = {
  µs: { title: 'a `group by`: processor time for each event, in both processes, µs', aim: 6 },
  'command µs': { title: 'of that, in the command, with its start' },
  'app µs': { title: 'of that, in the app' },
  'query p99': { title: "the host's delay meanwhile, p99, ms", aim: 20 },
  'command MiB': { title: "the command's memory at its peak, MiB", floor: 256 },
  'mapped MiB': { title: "the same with mapped files, which include those of SQLite's sort" },
  'app MiB': { title: 'what the app grows by, MiB', floor: 64 },
  'sort ms': { title: 'the ten largest values, ms', aim: 300 },
  'sort p99': { title: "the host's delay meanwhile, p99, ms", aim: 20 },
  'sort KiB': { title: 'the live heap that this adds, KiB', floor: 2048 },
};

export async function queryBench({ directory, isQuick, only, repeats, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const [events, keys] = isQuick ? [100_000, 10_000] : [only === 'memory' ? 10_000_000 : 1_000_000, 100_000];
  const cwd = mkdtempSync(join(directory, 'threadkeeper-query-'));
  const run = async (side: string): Promise<Record<Figure, number>> => {
    const args = ['--expose-gc', SIDE, side, `${events}`, `${keys}`];
    return JSON.parse((await promisify(execFile)(process.execPath, args, { cwd })).stdout);
  };
  const samples: Record<Figure, number>[] = [];
  try {
    await run('fill');
    while (samples.length < repeats) samples.push(await run('measure'));
  } finally {
    rmSync(cwd, { recursive: true });
  }
  const rows = Object.entries(ROWS).map(([name, row]) => ({
    ...row,
    spread: spreadOf(samples.map((one) => one[name as Figure])),
  }));
  const cells = rows.map(({ title, aim, floor, spread }) => [
    title,
    showSpread(spread),
    aim !== undefined ? `aim: ${aim}` : floor !== undefined ? `floor: below ${floor}` : '',
  ]);
  const load = `- ${events.toLocaleString('en')} events of 1,000 keys in four partitions, and a table of ${keys.toLocaleString('en')} keys`;
  const text = ['## Queries', showConditions(taken), load, markdownTable([['', 'ours', 'aim'], ...cells])].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('query', text);
  const missed = rows.filter(({ floor = Infinity, spread }) => (spread?.most ?? 0) >= floor);
  if (missed.length > 0) throw new Error(`above its floor: ${missed.map(({ title }) => title).join('; ')}`);
}
