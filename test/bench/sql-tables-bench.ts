/** A SQL table beside `node:sqlite` by hand and PGlite, on the same flights. With `--only memory`, it fails if a build misses its floor. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { ADD_COMMANDS, newUserEnvironment } from '../support/packages.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showSpread, spreadOf } from './spread.ts';
import type { Figures } from './sql-tables-side.ts';

const SIDE = fileURLToPath(moduleUrl('./sql-tables-side.ts', import.meta.url));
const PGLITE = '@electric-sql/pglite@0.6.4';
const SIDES = { tables: 'SQL tables', sqlite: '`node:sqlite` by hand', pglite: 'PGlite' };
const BUILD_MIB_MAX = 300;
const ROWS: Readonly<Record<keyof Figures, string>> = {
  importMicros: 'import, µs of processor time for each event',
  importP99: "the host's delay meanwhile, p99, ms",
  reportsMs: 'the three reports, ms',
  summariesMs: 'the same from summaries, ms',
  lookupMs: 'one row by its key, ms',
  liveMs: 'from a change to the live top ten, ms',
  longP99: "the host's delay beside a long query, p99, ms",
  rssMiB: 'RSS at the end, MiB',
};

const run = promisify(execFile);

export async function sqlTablesBench(options: BenchOptions): Promise<void> {
  const cwd = mkdtempSync(join(options.directory, 'threadkeeper-sql-tables-'));
  try {
    await (options.only === 'memory' ? measureBuild : compare)(cwd, options);
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

async function runSide(cwd: string, side: string, rows: number): Promise<Partial<Figures>> {
  return JSON.parse((await run(process.execPath, [...process.execArgv, SIDE, side, `${rows}`], { cwd })).stdout);
}

async function compare(cwd: string, { directory, isQuick, repeats, record }: BenchOptions): Promise<void> {
  const [taken, rows] = [conditions(directory), isQuick ? 20_000 : 200_000];
  const [npm, ...add] = ADD_COMMANDS.npm;
  writeFileSync(join(cwd, 'package.json'), '{ "private": true }');
  await run(npm, [...add, '--ignore-scripts', PGLITE], { cwd, env: newUserEnvironment() });
  const samples = new Map<string, Partial<Figures>[]>();
  for (let round = 0; round < repeats; round += 1) {
    for (const side of Object.keys(SIDES)) {
      samples.getOrInsert(side, []).push(await runSide(cwd, side, rows));
      rmSync(join(cwd, 'data'), { recursive: true });
    }
  }
  const cells = Object.entries(ROWS).map(([name, title]) => [
    title,
    ...Array.from(samples.values(), (ofSide) => {
      const values = ofSide.flatMap((one) => one[name as keyof Figures] ?? []);
      return values.length === 0 ? '' : showSpread(spreadOf(values));
    }),
  ]);
  const load = `- ${rows.toLocaleString('en')} generated flights with eight columns and four indexes, and 3,300 planes. Our figures include the log and three summaries. ${PGLITE}`;
  const text = ['## SQL tables', showConditions(taken), load, markdownTable([['', ...Object.values(SIDES)], ...cells])];
  process.stdout.write(`${text.join('\n\n')}\n`);
  if (record) recordSection('sql-tables', text.join('\n\n'));
}

async function measureBuild(cwd: string, { isQuick }: BenchOptions): Promise<void> {
  const rows = isQuick ? 1_000_000 : 10_000_000;
  await runSide(cwd, 'fill', rows);
  const { importMicros = 0, rssMiB = Infinity, summariesMs = 0 } = await runSide(cwd, 'build', rows);
  const figures = `${importMicros.toFixed(1)} µs for each, ${rssMiB.toFixed(0)} MiB of RSS at the peak, ${summariesMs.toFixed(1)} ms for the reports from summaries`;
  process.stdout.write(`A build of ${rows.toLocaleString('en')} rows: ${figures}\n`);
  if (rssMiB >= BUILD_MIB_MAX) throw new Error(`above its floor of ${BUILD_MIB_MAX} MiB`);
}
