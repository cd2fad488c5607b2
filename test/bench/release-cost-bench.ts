/** The same programs on a release and on a change, with small and with large values. It fails if one costs twice as much. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { BuildProcess } from '../support/build-process.ts';
import { builtRelease, isAvailable, LAST_RELEASE, manifestOf, THIS_CHECKOUT } from '../support/releases.ts';
import { conditions, showConditions } from './conditions.ts';
import { type BenchOptions, UsageError } from './options.ts';
import { PROGRAMS } from './release-cost/programs.ts';
import type { Cost, Order, Pace, Size } from './release-cost/side.ts';
import { type Comparison, compareInTurns, REPORTED_RATIO, type Side } from './release-cost/turns.ts';
import { markdownTable, showNumber } from './spread.ts';

const SIDE = join(import.meta.dirname, 'release-cost/side.js');
const SIZES: readonly Size[] = ['small', 'large'];
const PACES: readonly Pace[] = ['backlog', 'live'];

type Process = BuildProcess<Order, Cost>;

interface Row extends Comparison {
  readonly load: string;
}

export async function releaseCostBench(options: BenchOptions): Promise<void> {
  const [release, change] = [
    await build(options.baseline ?? LAST_RELEASE),
    await build(options.change ?? THIS_CHECKOUT),
  ];
  const wanted = Object.keys(PROGRAMS).filter((name) => options.only.split('|').some((part) => name.includes(part)));
  if (wanted.length === 0) throw new UsageError(`--only matches none of ${Object.keys(PROGRAMS).join(', ')}`);
  console.log(`## The cost beside a release\n\n${showConditions(conditions(options.directory))}\n`);

  const rows = await measureAll([new BuildProcess(SIDE, release), new BuildProcess(SIDE, change)], wanted, options);
  const head = ['processor time of an event, µs', manifestOf(release).version, manifestOf(change).version, 'ratio'];
  console.log(`\n${markdownTable([head, ...rows.map(cellsOf)])}\n`);
  const dear = rows.filter(({ ratio }) => ratio >= REPORTED_RATIO);
  for (const { load, ratio } of dear) console.log(`FAIL  ${load} costs ${showNumber(ratio)} times as much`);
  console.log(`${dear.length} of ${rows.length} loads cost at least twice as much`);
  if (dear.length > 0) process.exitCode = 1;
}

function build(name: string): Promise<string> {
  if (!isAvailable(name)) throw new UsageError(`${name} is neither a commit nor a checkout`);
  return builtRelease(name);
}

async function measureAll(sides: readonly [Process, Process], programs: readonly string[], options: BenchOptions) {
  const rows: Row[] = [];
  const folder = mkdtempSync(join(options.directory, 'threadkeeper-release-cost-'));
  try {
    for (const program of programs) {
      process.stderr.write(`${program}\n`);
      for (const size of SIZES) rows.push(...(await measure(sides, { program, size, folder }, options.repeats)));
    }
  } finally {
    await Promise.all(sides.map((side) => side.close()));
    rmSync(folder, { recursive: true });
  }
  return rows;
}

async function measure(
  sides: readonly [Process, Process],
  { program, size, folder }: Omit<Extract<Order, { type: 'open' }>, 'type'>,
  rounds: number,
): Promise<readonly Row[]> {
  const rows: Row[] = [];
  for (const side of sides)
    await side.ask({ type: 'open', program, size, folder: mkdtempSync(join(folder, 'app-')) }, program);
  for (const pace of PACES) {
    const load = `${program}, ${size}, ${pace}`;
    const turnOf =
      (side: Process): Side =>
      (events) =>
        side.ask({ type: 'round', pace, events }, load);
    rows.push({ load, ...(await compareInTurns(turnOf(sides[0]), turnOf(sides[1]), rounds)) });
  }
  for (const side of sides) await side.ask({ type: 'close' }, program);
  return rows;
}

function cellsOf({ load, releaseUs, changeUs, ratio }: Row): readonly string[] {
  const shown = `${showNumber(ratio)}×`;
  return [load, showNumber(releaseUs), showNumber(changeUs), ratio >= REPORTED_RATIO ? `**${shown}**` : shown];
}
