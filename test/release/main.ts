/** Holds a change against the last release: see CONTRIBUTING.md. Its last line is `N passed, N failed, N skipped`. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Command, InvalidArgumentError } from 'commander';
import { builtRelease, isAvailable, LAST_RELEASE, THIS_CHECKOUT } from '../support/releases.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { checkProgram } from './behaviour/check.ts';
import { Comparison } from './behaviour/comparison.ts';
import { PROGRAMS, type ProgramName } from './behaviour/programs.ts';
import type { IntendedChange, Verdict } from './intended-change.ts';
import { INTENDED_CHANGES } from './intended-changes.ts';
import { MANUAL, PROJECTS, TOO_SLOW } from './last-manual.ts';
import { checkOracle, USUAL_SEEDS } from './oracle/check.ts';
import { checkLiveProgram } from './promptness/check.ts';
import { LiveComparison } from './promptness/comparison.ts';
import { LIVE_NAMES } from './promptness/programs.ts';
import { findTypeBreaks, judgeTypeBreaks } from './public-types.ts';
import { redirectRelease } from './redirected-release.ts';

const SHOWN_PROBLEMS = 3;
const PROGRAM_NAMES = Object.keys(PROGRAMS) as ProgramName[];

interface Options {
  readonly change?: string;
  readonly jobs?: string;
  readonly all?: true;
  readonly seeds?: number;
  readonly from?: number;
  readonly seed?: number;
}

/** The last release and the change, as folders of built packages. */
interface Builds {
  readonly release: string;
  readonly change: string;
  /** The command that compares these two. */
  readonly repeat: string;
}

const command = new Command('node dist/test/release/main.js')
  .description('Check that what worked with the last release still works, unless we have changed it on purpose.')
  .argument(
    '[parts...]',
    'run only "public-types", "manual", "oracle", "promptness", "behaviour", or a part such as "behaviour/jobs"',
  )
  .option('--change <build>', 'a commit or a built checkout (default: this checkout)')
  .option('--jobs <count>', 'how many test processes run at once')
  .option('--all', "also run the release's example projects")
  .option('--seeds <count>', 'how many seeds of each program to compare', wholeNumber)
  .option('--from <number>', 'the first of those seeds (default: 1)', wholeNumber)
  .option('--seed <number>', 'compare only this seed, and print all its differences', wholeNumber)
  .parse();
const options = command.opts<Options>();
const isWanted = (name: string) => command.args.length === 0 || command.args.some((part) => name.includes(part));
const sum = { passed: 0, failed: 0, skipped: 0 };

function wholeNumber(text: string): number {
  if (!/^[1-9]\d{0,5}$/.test(text)) throw new InvalidArgumentError('Expected a whole number from 1 to 999999.');
  return Number(text);
}

function seedsOf(usualCount: number): readonly number[] {
  const { seed, seeds: length = usualCount, from = 1 } = options;
  return seed === undefined ? Array.from({ length }, (_, at) => from + at) : [seed];
}

function manualTests(): readonly string[] {
  return options.all ? [...MANUAL, ...PROJECTS] : MANUAL;
}

function checkArguments(): void {
  if (options.change !== undefined && !isAvailable(options.change))
    command.error(`${options.change} is neither a commit nor a checkout`);
  const names = [
    'public-types',
    'oracle',
    ...PROGRAM_NAMES.map((name) => `behaviour/${name}`),
    ...LIVE_NAMES.map((name) => `promptness/${name}`),
    ...manualTests().map((name) => `manual/${name}.test.ts`),
  ];
  for (const part of command.args) {
    if (!names.some((name) => name.includes(part))) command.error(`no check of this stage has ${part} in its name`);
  }
}

/**
 * Prints and counts the outcome of a check.
 * @param expected  the entries that say that this check sees them
 * @returns whether it has passed
 */
function report(title: string, { problems, used }: Verdict, expected: readonly IntendedChange[]): boolean {
  // Other builds and seeds may not need an entry.
  const isUsual = (options.change ?? options.seeds ?? options.from ?? options.seed) === undefined;
  const unused = expected.filter((entry) => isUsual && !used.includes(entry));
  const lines = [...problems, ...unused.map(({ change }) => `it does not show the intended change "${change}"`)];
  const hasPassed = lines.length === 0;
  sum[hasPassed ? 'passed' : 'failed'] += 1;
  console.log([`${hasPassed ? 'ok  ' : 'FAIL'}  ${title}`, ...lines].join('\n').replaceAll('\n', '\n  | '));
  return hasPassed;
}

function differencesOf({ problems, used }: Verdict): string {
  return `differences: ${used.length} intended, ${problems.length} unintended`;
}

function compareTypes({ release, change }: Builds): void {
  const verdict = judgeTypeBreaks(findTypeBreaks(release, change), INTENDED_CHANGES);
  const expected = INTENDED_CHANGES.filter(({ types }) => types !== undefined);
  report(`public-types  (${differencesOf(verdict)})`, verdict, expected);
}

async function compareBehaviour({ release, change, repeat }: Builds): Promise<void> {
  const comparison = new Comparison(release, change);
  for (const program of PROGRAM_NAMES.filter((name) => isWanted(`behaviour/${name}`))) {
    const seeds = seedsOf(PROGRAMS[program].seeds);
    const expected = INTENDED_CHANGES.filter(({ behaviour }) => behaviour?.programs.includes(program));
    const linesBefore = comparison.lineCount;
    const verdict = await checkProgram(comparison, { program, seeds }, expected);
    const counts = `${seeds.length} seeds, ${comparison.lineCount - linesBefore} observations, ${differencesOf(verdict)}`;
    const problems = verdict.problems.slice(0, options.seed === undefined ? SHOWN_PROBLEMS : undefined);
    if (!report(`behaviour/${program}  (${counts})`, { ...verdict, problems }, expected))
      console.log(`to repeat one: ${repeat} behaviour/${program} --seed NUMBER`);
  }
  await comparison.close();
}

async function comparePromptness({ release, change, repeat }: Builds): Promise<void> {
  const comparison = new LiveComparison(release, change);
  for (const program of LIVE_NAMES.filter((name) => isWanted(`promptness/${name}`))) {
    const expected = INTENDED_CHANGES.filter(({ promptness }) => promptness?.programs.includes(program));
    const verdict = await checkLiveProgram(comparison, program, expected);
    if (!report(`promptness/${program}  (${verdict.count} results, ${differencesOf(verdict)})`, verdict, expected))
      console.log(`to repeat it: ${repeat} promptness/${program}`);
  }
  await comparison.close();
}

/** Runs the release's own test runner on the change, and adds its closing line to the sum. */
async function runLastManual(builds: Builds): Promise<void> {
  const files = manualTests()
    .map((name) => `${name}.test.ts`)
    .filter((file) => isWanted(`manual/${file}`));
  if (files.length === 0) return;
  const { path: copy, remove } = makeTemporaryDirectory('release');
  process.once('exit', remove);
  await redirectRelease({ ...builds, copy }, [...INTENDED_CHANGES.flatMap(({ manual = [] }) => manual), ...TOO_SLOW]);
  for (const name of INTENDED_CHANGES.flatMap(({ examples = [] }) => examples))
    cpSync(join(builds.change, `dist/examples/${name}.js`), join(copy, `dist/examples/${name}.js`));
  for (const { file, from, to } of INTENDED_CHANGES.flatMap(({ edits = [] }) => edits))
    writeFileSync(join(copy, file), readFileSync(join(copy, file), 'utf8').replaceAll(from, to));

  const jobs = options.jobs === undefined ? [] : ['--jobs', options.jobs];
  const runner = spawn(process.execPath, [join(copy, 'dist/test/run.js'), ...jobs, ...files], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  process.prependOnceListener('exit', () => runner.kill());
  const closed = once(runner, 'close');
  let counts: number[] = [];
  for await (const line of createInterface(runner.stdout)) {
    const closing = /^(\d+) passed, (\d+) failed, \d+ skipped$/.exec(line);
    // The prefix keeps these files out of our durations.
    if (closing === null) console.log(`last manual: ${line.replace('node dist/test/run.js', builds.repeat)}`);
    else counts = closing.slice(1).map(Number);
  }
  const [exitCode] = await closed;
  const [passed = 0, failed = 0] = counts;
  sum.passed += passed;
  sum.failed += Math.max(failed, exitCode === 0 ? 0 : 1);
}

async function compare(): Promise<void> {
  const flags = (['change', 'jobs'] as const).flatMap((name) => (options[name] ? `--${name} ${options[name]}` : []));
  const builds = {
    release: await builtRelease(LAST_RELEASE),
    change: await builtRelease(options.change ?? THIS_CHECKOUT),
    repeat: [command.name(), ...flags, ...(options.all ? ['--all'] : [])].join(' '),
  };
  if (isWanted('public-types')) compareTypes(builds);
  await runLastManual(builds);
  await compareBehaviour(builds);
  await comparePromptness(builds);
  if (isWanted('oracle')) sum[(await checkOracle(builds, seedsOf(USUAL_SEEDS))) ? 'passed' : 'failed'] += 1;
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
checkArguments();
if (isAvailable(LAST_RELEASE)) await compare();
else {
  console.log(`skipped: this copy has no git history with the release ${LAST_RELEASE}`);
  sum.skipped += 1;
}
console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
process.exitCode = sum.failed > 0 ? 1 : 0;
