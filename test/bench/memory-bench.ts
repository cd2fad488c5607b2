/** What an app costs its host: memory, the start, and doing nothing. The sides rest together, but only one works at a time. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { containerEnv } from '../soak/small-server/container.ts';
import { modulesUntilFirstJob } from '../support/loaded-modules.ts';
import { conditions, showConditions } from './conditions.ts';
import { costOfJobType } from './job-types/costs.ts';
import type { Side } from './jobs/loads.ts';
import { sidesFor } from './jobs-bench.ts';
import { Guest } from './memory/guest.ts';
import type { BenchOptions } from './options.ts';
import { countWakeUps } from './process-cost.ts';
import { recordSection } from './record.ts';
import { markdownTable, spreadOf } from './spread.ts';

const BURST_JOBS = 20_000;
const SETTLE_MS = 15_000;
const MINUTE_MS = 60_000;
const STARTS = 5;
/** A process writes its code cache soon after its start. */
const CODE_CACHE_MS = 3000;

/** The last column has the floor or the aim. */
const ROWS = {
  one: ['MiB with one job type: idle; after 20,000 jobs; 30 s later', 'aim: 70; 220; 90'],
  container: ['the same in a container of 512 MB', 'aim: 55; 100; 75'],
  many: ['the same with 30 job types', 'aim: 90; 260; 115'],
  rest: ["MiB with one job type, after those jobs and a minute's rest", ''],
  growth: ['the same after 200,000 jobs', 'floor: a fifth more'],
  wakeUps: ['wake-ups per minute, idle', 'floor: 800'],
  modules: ['modules on the main thread until its first job has ended', 'floor: 600'],
  syncs: ['syncs for each further job type, unused: first start; restart', 'floor: 5; 1'],
  usedSyncs: ['the same with one job of each type', 'floor: 5; 1'],
  typeMs: ['processor time for each further job type, ms: unused; with one job', 'aim: 25'],
  startMs: ['processor time of a first start with one job, ms', ''],
} as const;

const SITUATIONS = [
  { row: 'one', types: 1, limitMiB: null },
  { row: 'container', types: 1, limitMiB: 512 },
  { row: 'many', types: 30, limitMiB: null },
] as const;

const METHOD = [
  "- `defineJob` and `defineApp` with their defaults, and 100 callers. BullMQ's figures include its Redis",
  '- Memory is RSS above a bare Node.js process, from one run. An idle app has run one job. The container is simulated',
  `- A wake-up is a voluntary context switch of any thread. The start's time is the median of ${STARTS}, with a warm code cache`,
].join('\n');

type Row = keyof typeof ROWS;

interface Column {
  readonly name: string;
  readonly side: Side;
  readonly cells: Partial<Record<Row, number[]>>;
}

interface Watched {
  readonly guest: Guest;
  readonly column: Column;
  readonly row: Row;
}

export async function memoryBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const folder = mkdtempSync(join(options.directory, 'threadkeeper-memory-'));
  const columns: Column[] = Array.from(sidesFor(options), ([name, side]) => ({ name, side, cells: {} }));
  try {
    for (const { side } of columns) await startOnce(side, folder, CODE_CACHE_MS);
    if (options.only !== 'memory') await measureStarts(columns, folder);
    if (options.only !== 'start') await measureMemory(columns, folder, options);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  const title = '## Memory, the start and doing nothing';
  const text = [title, showConditions(taken), tableOf(columns)].join('\n\n');
  process.stdout.write(`${text}\n\n${METHOD}\n`);
  if (options.record) recordSection('memory', text);
}

async function startOnce(side: Side | null, folder: string, stayMs = 0): Promise<Pick<Guest, 'cpuMs' | 'rssMib'>> {
  const guest = new Guest({ side, types: 1, directory: mkdtempSync(join(folder, 'start-')) });
  await guest.runUpTo(side === null ? 0 : 1);
  const { cpuMs, rssMib } = guest;
  await pause(stayMs);
  await guest.close();
  return { cpuMs, rssMib };
}

async function measureStarts(columns: readonly Column[], folder: string): Promise<void> {
  for (let run = 0; run < STARTS; run += 1)
    for (const column of columns) add(column, 'startMs', (await startOnce(column.side, folder)).cpuMs);
  for (const { side, cells } of columns) {
    cells.startMs = [spreadOf(cells.startMs ?? [])?.median ?? Number.NaN];
    if (side.kind !== 'checkout') continue;
    const unused = await costOfJobType('one', side.path);
    const used = await costOfJobType('all', side.path);
    cells.modules = [modulesUntilFirstJob(side.path).length];
    cells.syncs = [unused.first.syncs, unused.restart.syncs];
    cells.usedSyncs = [used.first.syncs, used.restart.syncs];
    cells.typeMs = [unused.first.cpuMs, used.first.cpuMs];
  }
}

async function measureMemory(
  columns: readonly Column[],
  folder: string,
  { isQuick, sizes }: BenchOptions,
): Promise<void> {
  const bare = await startOnce(null, folder);
  const note = ({ guest, column, row }: Watched): void => add(column, row, guest.rssMib - bare.rssMib);
  const all = await startAll(columns, folder);
  const plain = all.filter(({ row }) => row === 'one');
  const growing = Math.max(...sizes) < 10 * BURST_JOBS ? [] : plain.filter(({ column }) => column.name !== 'baseline');
  const noteRest = (watched: Watched, row: Row) => pause(MINUTE_MS).then(() => note({ ...watched, row }));

  await pause(SETTLE_MS);
  all.forEach(note);
  if (!isQuick) await Promise.all(plain.map(noteWakeUps));

  const rests: Promise<void>[] = [];
  for (const watched of all) {
    await watched.guest.runUpTo(BURST_JOBS);
    note(watched);
    rests.push(pause(MINUTE_MS / 2).then(() => note(watched)));
    if (plain.includes(watched)) rests.push(noteRest(watched, 'rest'));
  }
  await Promise.all(rests);

  for (const watched of growing) {
    await watched.guest.runUpTo(10 * BURST_JOBS);
    rests.push(noteRest(watched, 'growth'));
  }
  await Promise.all(rests);
  await Promise.all(all.map(({ guest }) => guest.close()));
}

async function noteWakeUps({ guest, column }: Watched): Promise<void> {
  add(column, 'wakeUps', await countWakeUps(guest.pids, MINUTE_MS));
}

async function startAll(columns: readonly Column[], folder: string): Promise<readonly Watched[]> {
  const all: Watched[] = [];
  for (const { row, types, limitMiB } of SITUATIONS) {
    const env = limitMiB === null ? process.env : containerEnv(folder, limitMiB);
    for (const column of columns) {
      if (column.side.kind === 'bullmq' && types > 1) continue;
      const guest = new Guest({ side: column.side, types, directory: mkdtempSync(join(folder, 'side-')) }, env);
      await guest.runUpTo(1);
      all.push({ guest, column, row });
    }
  }
  return all;
}

function add({ cells }: Column, row: Row, figure: number): void {
  cells[row] = [...(cells[row] ?? []), figure];
}

function tableOf(columns: readonly Column[]): string {
  const show = (figure: number): string =>
    figure.toLocaleString('en-US', { maximumFractionDigits: figure < 10 ? 1 : 0 });
  const measured = Object.entries(ROWS).filter(([row]) => columns.some(({ cells }) => row in cells));
  const rows = measured.map(([row, [title, target]]) => [
    title,
    ...columns.map(({ cells }) => cells[row as Row]?.map(show).join('; ') ?? '–'),
    target,
  ]);
  return markdownTable([['', ...columns.map(({ name }) => name), 'floor or aim'], ...rows]);
}
