/**
 * Every figure of the README, from one commit and one machine. It measures nothing itself: each part is another benchmark, in a
 * process of its own. A finished part's report stays on disk, so after a failure the same command measures only what is missing.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { commandOf, conditions, readConditions, showConditions } from './conditions.ts';
import { CLAIMS, PARTS, type Part, type PartName } from './headline/parts.ts';
import { readmeRow, readmeTable } from './headline/readme-table.ts';
import { type BenchOptions, UsageError } from './options.ts';
import { REPORT_VARIABLE, recordHeadline, SAMPLES_FOLDER } from './record.ts';

const NAMES = Object.keys(PARTS) as PartName[];
const REPEATS = 3;
/** About twice the time of the longest part on a slow machine, so that one that hangs does not hold up the others. */
const PART_MS_MAX = 20 * 60_000;
const FOLDER = join(SAMPLES_FOLDER, 'headline');

export async function headlineBench(options: BenchOptions): Promise<void> {
  const { commit, machine } = readConditions(showConditions(conditions(options.directory)));
  const isCommitted = /^[0-9a-f]+$/.test(commit);
  if (options.record && options.isQuick) throw new UsageError('--quick gives no figures that you can --record');
  if (options.record && !isCommitted) throw new UsageError(`--record needs a commit without changes, not ${commit}`);
  const isMeasured = (name: PartName): boolean => {
    if (!existsSync(fileOf(name))) return false;
    const kept = readConditions(reportOf(name));
    return kept.commit === commit && kept.machine === machine && kept.command === commandOf(argsOf(name, options));
  };
  const wanted = options.only === '' ? NAMES.filter((name) => !isCommitted || !isMeasured(name)) : named(options.only);
  mkdirSync(FOLDER, { recursive: true });
  for (const [at, name] of wanted.entries()) {
    say(`${name} begins, part ${at + 1} of ${wanted.length}`);
    await measure(name, options).then(
      (rows) => say(`${name} has finished\n${rows}`),
      (error: Error) => {
        say(`${name} has failed: ${error.message}`);
        process.exitCode = 1;
      },
    );
  }
  const missing = NAMES.filter((name) => !isMeasured(name));
  if (missing.length > 0) {
    say(`nothing is recorded. Run it again without --only, and it measures what is missing: ${missing.join(', ')}`);
    if (options.record) process.exitCode = 1;
    return;
  }
  const table = readmeTable(reportOf, commit, machine);
  process.stdout.write(`\n${table}\n`);
  if (!options.record) return;
  recordHeadline(new Map(NAMES.map((name) => [name, reportOf(name)])), table);
  say('README.md and test/bench/RESULTS.md have the new figures');
}

function named(only: string): PartName[] {
  return only.split('|').map((text) => {
    const name = NAMES.find((one) => one === text);
    if (name === undefined) throw new UsageError(`--only expects some of ${NAMES.join('|')}, not "${text}"`);
    return name;
  });
}

function argsOf(name: PartName, { isQuick }: BenchOptions): readonly string[] {
  const { args, size = [] }: Part = PARTS[name];
  return isQuick ? [...args, '--quick'] : [...args, ...size, '--repeats', String(REPEATS)];
}

/** Keeps the part's report if it has every figure. @returns its rows of the README */
async function measure(name: PartName, options: BenchOptions): Promise<string> {
  const draft = `${fileOf(name)}.draft`;
  for (const file of [draft, fileOf(name)]) rmSync(file, { force: true });
  await runBench([...argsOf(name, options), '--dir', options.directory, '--record'], draft);
  const report = readFileSync(draft, 'utf8');
  const rows = CLAIMS.filter(({ part }) => part === name).map((claim) => readmeRow(claim, report));
  renameSync(draft, fileOf(name));
  return rows.join('\n');
}

/** In a process group of its own, because a server that a failed part leaves behind would slow the next one. */
async function runBench(args: readonly string[], reportFile: string): Promise<void> {
  const child = spawn(process.execPath, [join(import.meta.dirname, 'main.js'), ...args], {
    env: { ...process.env, [REPORT_VARIABLE]: reportFile },
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
  });
  const endGroup = (): void => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
    } catch {
      // No process of the group is left.
    }
  };
  const interrupt = (): never => process.exit(1);
  process.on('exit', endGroup).on('SIGINT', interrupt).on('SIGHUP', interrupt).on('SIGTERM', interrupt);
  const timer = setTimeout(() => {
    say(`the part is not done after ${PART_MS_MAX / 60_000} minutes`);
    endGroup();
  }, PART_MS_MAX);
  const [code, signal] = await once(child, 'exit');
  clearTimeout(timer);
  endGroup();
  process.off('exit', endGroup).off('SIGINT', interrupt).off('SIGHUP', interrupt).off('SIGTERM', interrupt);
  if (code !== 0) throw new Error(`its process has ended with ${signal ?? code}`);
}

function fileOf(name: PartName): string {
  return join(FOLDER, `${name}.md`);
}

function reportOf(name: PartName): string {
  return readFileSync(fileOf(name), 'utf8');
}

function say(text: string): void {
  process.stderr.write(`\nheadline, after ${Math.round(process.uptime())} s: ${text}\n`);
}
