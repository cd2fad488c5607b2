/** What a backfill costs beside a reprocess, how long live events wait for it, and whether it fits a small heap. */

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Figures, Side } from './backfill-side.ts';
import { conditions, showConditions } from './conditions.ts';
import { type BenchOptions, UsageError } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';

const KEYS: Readonly<Record<Side, number>> = { cost: 100_000, live: 100_000, added: 5_000_000, memory: 5_000_000 };
/** They run once, and only with `--only`. */
const LONG: readonly string[] = ['added', 'memory'];
const HEAP_MIB = 256;
const ROWS: Readonly<Record<keyof Figures, readonly [title: string, aim: string]>> = {
  backfill: ['processor time of a backfill that changes every value, ms', ''],
  reprocess: ['processor time of a reprocess with `countLate`, ms', ''],
  ratio: ['the first, as % of the second', 'aim: 100'],
  alone: ['from `publish` to `states$` without a backfill, p99, ms', ''],
  beside: ['the same during a backfill, before its switch, p99, ms', 'aim: 50'],
  samples: ['live events in that figure', ''],
  longest: ['the longest wait of a live event, which is for the switch, ms', 'aim: 5,000'],
  after: ['the ten seconds after the switch, in which the copies on disk are saved, p99, ms', ''],
  added: ['the longest wait of a live event while an added table gets the past, ms', 'aim: 5,000'],
  addedSeconds: ['how long that takes, s', ''],
  seconds: [`a backfill of shuffled events in a heap of ${HEAP_MIB} MiB, s`, 'floor: it ends'],
  heap: ['the most heap in use meanwhile, MiB', ''],
};

export async function backfillBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const chosen = (side: Side): boolean => side === options.only || (options.only === '' && !LONG.includes(side));
  const sides = (['cost', 'live', 'added', 'memory'] as const).filter(chosen);
  if (sides.length === 0) throw new UsageError(`--only expects cost, live, added or memory, not "${options.only}"`);
  const keysOf = (side: Side): number => KEYS[side] / (options.isQuick ? 100 : 1);
  const all: Figures[] = [];
  for (let run = 0; run < (LONG.includes(options.only) ? 1 : options.repeats); run += 1)
    for (const side of sides) all.push(await measure(side, keysOf(side), options.directory));
  const rows = Object.entries(ROWS).flatMap(([name, [title, aim]]) => {
    const found = all.flatMap((figures) => figures[name as keyof Figures] ?? []);
    return found.length === 0 ? [] : [[title, showSpread(spreadOf(found)), aim]];
  });
  const method = `A \`scan\` with \`keep\` has ${keysOf(sides[0] as Side).toLocaleString('en')} keys, on the event log with its defaults. Processor time covers all threads.`;
  const table = markdownTable([['', 'measured', 'aim'], ...rows]);
  const text = ['## Backfill', showConditions(taken), method, table].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (options.record && options.only === '') recordSection('backfill', text);
}

async function measure(side: Side, keys: number, directory: string): Promise<Figures> {
  mkdirSync(directory, { recursive: true });
  const cwd = mkdtempSync(join(directory, 'backfill-'));
  const flags = side === 'memory' ? [`--max-old-space-size=${HEAP_MIB}`] : [];
  try {
    const args = [...flags, join(import.meta.dirname, 'backfill-side.js'), side, String(keys)];
    const running = promisify(execFile)(process.execPath, args, { cwd });
    if (side === 'memory') running.child.stderr?.pipe(process.stderr);
    return JSON.parse((await running).stdout);
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
