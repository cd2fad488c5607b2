/** Six loads of jobs beside BullMQ: speed, processor time and disk, and the records that each job of ours takes. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { conditions, showConditions } from './conditions.ts';
import { LOADS, type LoadName, loadOf, type Side } from './jobs/loads.ts';
import type { Figures, SideRequest } from './jobs/side.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { redisMissing } from './rivals/redis-server.ts';
import { markdownTable, type Spread, showNumber, showSpread, spreadOf } from './spread.ts';

const QUICK_SCALE = 0.25;
const LOAD = [
  '- `defineJob` and `defineApp` with their defaults, on the main thread. The callers are in the same process',
  '- BullMQ keeps its finished jobs, and its Redis has `appendfsync always`. Processor time includes Redis',
  '- The concurrency is 10, unless the row says otherwise. 20,000 jobs warm each side up',
].join('\n');

/** By side: the figures of all its runs. */
type Results = ReadonlyMap<string, readonly Figures[]>;

export async function jobsBench(options: BenchOptions): Promise<void> {
  const taken = conditions(options.directory);
  const all = Object.keys(LOADS) as LoadName[];
  const names = all.filter((name) => options.only.split('|').some((part) => name.includes(part)));
  const sides = [...sidesFor(options)];
  const results = new Map(sides.map(([name]) => [name, [] as Figures[]]));
  for (let run = 0; run < options.repeats; run += 1)
    for (const loads of byWorker(names))
      for (const [name, side] of sides) results.get(name)?.push(...(await measure(side, loads, options)));
  const text = ['## Jobs', showConditions(taken), LOAD, markdownTable(speedTable(names, results))].join('\n\n');
  process.stdout.write(`${text}\n\n${markdownTable(floorTable(names, results))}\n`);
  if (options.record) recordSection('jobs', text);
}

export function* sidesFor({ sides, baseline }: BenchOptions): Generator<[string, Side]> {
  if (sides !== 'theirs') yield ['ours', { kind: 'checkout', path: resolve(import.meta.dirname, '../../..') }];
  if (baseline !== undefined) yield ['baseline', { kind: 'checkout', path: resolve(baseline) }];
  if (sides === 'ours') return;
  const missing = redisMissing();
  if (missing === null) yield ['BullMQ', { kind: 'bullmq', path: '' }];
  else process.stderr.write(`BullMQ is left out. ${missing}\n`);
}

/** Loads with the same worker share a process, and its warm-up. */
function byWorker(names: readonly LoadName[]): Iterable<SideRequest['loads']> {
  const groups = new Map<number, SideRequest['loads']>();
  for (const name of names) {
    const { concurrency } = loadOf(name);
    const group = groups.get(concurrency);
    groups.set(concurrency, group === undefined ? [name] : [...group, name]);
  }
  return groups.values();
}

async function measure(side: Side, loads: SideRequest['loads'], options: BenchOptions): Promise<readonly Figures[]> {
  const directory = mkdtempSync(join(options.directory, 'threadkeeper-jobs-'));
  const withSize = loads[0] === 'flowing' && !options.isQuick;
  const request: SideRequest = { side, loads, scale: options.isQuick ? QUICK_SCALE : 1, withSize, directory };
  const program = fileURLToPath(new URL('./jobs/side.js', import.meta.url));
  try {
    const { stdout } = await promisify(execFile)(process.execPath, [program, JSON.stringify(request)]);
    return JSON.parse(stdout.trim().split('\n').at(-1) ?? '');
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

type Picker = (figures: Figures) => number | undefined;

function spreadIn(all: readonly Figures[] | undefined, load: LoadName, pick: Picker): Spread | undefined {
  return spreadOf(all?.flatMap((one) => (one.load === load ? (pick(one) ?? []) : [])) ?? []);
}

function cellsOf(results: Results, load: LoadName, pick: Picker): readonly string[] {
  return Array.from(results.values(), (all) => showSpread(spreadIn(all, load, pick)));
}

function speedTable(names: readonly LoadName[], results: Results): readonly (readonly string[])[] {
  const table = [['load', ...results.keys(), 'ours ÷ BullMQ', 'aim']];
  const add = (title: string, load: LoadName, pick: Picker, aim?: number): void => {
    const [ours, theirs] = ['ours', 'BullMQ'].map((side) => spreadIn(results.get(side), load, pick));
    const ratio = ours && theirs ? showNumber(ours.median / theirs.median) : '–';
    if (ours || theirs) table.push([title, ...cellsOf(results, load, pick), ratio, aim ? `${aim}×` : '–']);
  };
  for (const name of names) {
    const { rows, aim } = loadOf(name);
    for (const [at, row] of rows.entries())
      add(row, name, ({ values }) => values[at], row === rows.at(-1) ? aim : undefined);
    add('the same: processor time for each job, µs', name, ({ cpuMs }) => 1000 * cpuMs);
  }
  add('disk for each job, KB', 'flowing', ({ diskKb }) => diskKb);
  return table;
}

function floorTable(names: readonly LoadName[], results: Results): readonly (readonly string[])[] {
  const ours = new Map([...results].filter(([side]) => side !== 'BullMQ'));
  const rows = names.flatMap((name) =>
    (['records', 'bytes'] as const).map((figure) => [
      `${loadOf(name).rows[0]?.replace(/, [^,]*$/, '')}: ${figure}`,
      ...cellsOf(ours, name, (figures) => figures[figure]),
      String(loadOf(name).floor?.[figure] ?? '–'),
    ]),
  );
  return [['in the state topic, for each job', ...ours.keys(), 'floor'], ...rows];
}
