/** Holds a change against earlier releases: see docs/contributing.md. Its last line is `N passed, N failed, N skipped`. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Command, InvalidArgumentError } from 'commander';
import {
  builtRelease,
  hasFeaturesOf,
  isAvailable,
  LAST_RELEASE,
  RELEASES,
  THIS_CHECKOUT,
  VERSIONS,
  type Version,
  versionOf,
  versionsFrom,
} from '../support/releases.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { checkProgram } from './behaviour/check.ts';
import { Comparison } from './behaviour/comparison.ts';
import { PROGRAMS, type ProgramName } from './behaviour/programs.ts';
import { EXCEPTIONS, subjectOf } from './exceptions.ts';
import { chooseOldTests } from './old-test-choice.ts';
import { OLD_TESTS, TOO_SLOW, WITH_ANY_RELEASE } from './old-tests.ts';
import { checkOracle, USUAL_SEEDS } from './oracle/check.ts';
import { checkLiveProgram } from './promptness/check.ts';
import { LiveComparison } from './promptness/comparison.ts';
import { LIVE_NAMES, LIVE_PROGRAMS, type LiveName } from './promptness/programs.ts';
import { findTypeBreaks } from './public-types.ts';
import { redirectRelease } from './redirected-release.ts';

const SHOWN_PROBLEMS = 3;

interface Options {
  readonly release?: string;
  readonly change?: string;
  readonly jobs?: string;
  readonly all?: true;
  readonly seeds?: number;
  readonly from?: number;
  readonly seed?: number;
}

/** One release and the change, as folders of built packages. */
interface Pair {
  readonly release: string;
  readonly change: string;
  readonly version: Version;
  /** With `--all`, a later and an earlier release are compared too. */
  readonly isBetween: boolean;
  /** The command that compares these two. */
  readonly repeat: string;
}

const command = new Command('node dist/test/release/main.js')
  .description('Check that what worked with a release still works. A build is a commit or a built checkout.')
  .argument(
    '[parts...]',
    'run only "public-types", "oracle", "promptness", "behaviour", "behaviour/jobs", or the tests with such a part in their path',
  )
  .option('--release <build>', `the release (default: ${LAST_RELEASE})`)
  .option('--change <build>', 'the change (default: this checkout)')
  .option('--jobs <count>', 'how many test processes run at once')
  .option('--all', "compare with every release, and run all of their test files that differ from today's")
  .option('--seeds <count>', 'how many seeds of each program to compare', wholeNumber)
  .option('--from <number>', 'the first of those seeds (default: 1)', wholeNumber)
  .option('--seed <number>', 'compare only this seed, and print all its differences', wholeNumber)
  .parse();
const options = command.opts<Options>();
const isWanted = (name: string) => command.args.length === 0 || command.args.some((part) => name.includes(part));

const programs = Object.keys(PROGRAMS) as ProgramName[];
const filesOf = (names: readonly string[]) => names.map((name) => `${name}.test.ts`);
const sum = { passed: 0, failed: 0, skipped: 0 };

function wholeNumber(text: string): number {
  if (!/^[1-9]\d{0,5}$/.test(text)) throw new InvalidArgumentError('Expected a whole number from 1 to 999999.');
  return Number(text);
}

function seedsOf(usualCount: number): readonly number[] {
  const { seed, seeds: length = usualCount, from = 1 } = options;
  return seed === undefined ? Array.from({ length }, (_, at) => from + at) : [seed];
}

function checkArguments(): void {
  for (const build of [options.release, options.change]) {
    if (build !== undefined && !isAvailable(build)) command.error(`${build} is neither a commit nor a checkout`);
  }
  const tests = filesOf([...Object.values(OLD_TESTS).flat(), ...WITH_ANY_RELEASE]);
  const names = [
    'public-types',
    'oracle',
    ...programs.map((name) => `behaviour/${name}`),
    ...LIVE_NAMES.map((name) => `promptness/${name}`),
    ...tests,
  ];
  for (const part of command.args) {
    if (!names.some((name) => name.includes(part))) command.error(`no test of this stage has a path with ${part}`);
  }
}

function exceptionsOf(version: Version) {
  return versionsFrom(version).flatMap((one) => EXCEPTIONS[one]);
}

/**
 * A program is compared with the last release, and with the oldest that can play it. So a further release adds little time.
 * @param since  the release that it needs
 */
function isPlayedOn({ release, version, isBetween }: Pair, since: Version | undefined): boolean {
  return isBetween ? since === version : hasFeaturesOf(release, since);
}

/** Old tests, and lines of the comparison of types. */
function exceptedIn(version: Version): readonly string[] {
  return exceptionsOf(version).flatMap((one) => ('what' in one ? one.what : []));
}

function compareTypes({ release, change, version }: Pair): void {
  const breaks = findTypeBreaks(release, change).filter((line) => !exceptedIn(version).includes(line));
  console.log([`${breaks.length === 0 ? 'ok  ' : 'FAIL'}  public-types`, ...breaks].join('\n  | '));
  if (breaks.length === 0) sum.passed += 1;
  sum.failed += breaks.length;
}

async function compareBehaviour(pair: Pair): Promise<void> {
  const comparison = new Comparison(pair.release, pair.change);
  for (const program of programs) {
    const settings = PROGRAMS[program];
    const isPossible = isPlayedOn(pair, 'since' in settings ? settings.since : undefined);
    if (isPossible && isWanted(`behaviour/${program}`)) await compareProgram(comparison, program, pair);
  }
  await comparison.close();
}

async function compareProgram(comparison: Comparison, program: ProgramName, { version, repeat }: Pair): Promise<void> {
  const seeds = seedsOf(PROGRAMS[program].seeds);
  const corrections = exceptionsOf(version)
    .filter((one) => 'program' in one)
    .filter((one) => one.program === program);
  const linesBefore = comparison.lineCount;
  const { problems, used } = await checkProgram(comparison, { program, seeds }, corrections);
  // Other builds, releases and seeds may not need a correction.
  const isUsual = (options.release ?? options.change ?? options.seeds ?? options.from ?? options.seed) === undefined;
  const unused = corrections.filter((one) => isUsual && EXCEPTIONS[version].includes(one) && !used.includes(one));
  const shown = [
    ...problems.slice(0, options.seed === undefined ? SHOWN_PROBLEMS : undefined),
    ...unused.map(({ reason }) => `no seed shows ${reason}`),
  ];
  const counts = `${seeds.length} seeds, ${comparison.lineCount - linesBefore} observations`;
  const title = `behaviour/${program}  (${counts}, differences: ${used.length} expected, ${problems.length} unexpected)`;
  sum[shown.length === 0 ? 'passed' : 'failed'] += 1;
  if (shown.length === 0) return console.log(`ok    ${title}`);
  console.log([`FAIL  ${title}`, ...shown].join('\n').replaceAll('\n', '\n  | '));
  console.log(`to repeat one: ${repeat} behaviour/${program} --seed NUMBER`);
}

async function comparePromptness(pair: Pair): Promise<void> {
  const comparison = new LiveComparison(pair.release, pair.change);
  for (const program of LIVE_NAMES.filter((name) => isWanted(`promptness/${name}`))) {
    const { since } = LIVE_PROGRAMS[program];
    if (isPlayedOn(pair, since)) await compareLiveProgram(comparison, program, pair);
    else if (!hasFeaturesOf(pair.release, since)) console.log(`left out promptness/${program}: it needs ${since}`);
  }
  await comparison.close();
}

async function compareLiveProgram(comparison: LiveComparison, program: LiveName, pair: Pair): Promise<void> {
  const intended = exceptionsOf(pair.version)
    .filter((one) => 'live' in one)
    .filter((one) => one.live.includes(program));
  const { problems, used, count } = await checkLiveProgram(comparison, program, intended);
  // Other builds may not need an entry.
  const isUsual = (options.release ?? options.change) === undefined;
  const unused = intended.filter((one) => isUsual && !used.includes(one));
  const shown = [...problems, ...unused.map(({ reason }) => `it does not show ${reason}`)];
  const title = `promptness/${program}  (${count} results, delayed readers: ${used.length} expected, ${problems.length} unexpected)`;
  sum[shown.length === 0 ? 'passed' : 'failed'] += 1;
  if (shown.length === 0) return console.log(`ok    ${title}`);
  console.log([`FAIL  ${title}`, ...shown].join('\n').replaceAll('\n', '\n  | '));
  console.log(`to repeat it: ${pair.repeat} promptness/${program}`);
}

/** @param compared  the folders of the releases whose tests have run */
async function runOldTests(pair: Pair, compared: readonly string[]): Promise<void> {
  const { release, change, version } = pair;
  const wanted = filesOf(OLD_TESTS[version]).filter(isWanted);
  // A build before a release lacks some. If a release does, the list is wrong, and the stage fails.
  const absent = wanted.filter((name) => options.release !== undefined && !existsSync(join(release, 'test', name)));
  for (const name of absent) console.log(`skipped ${name}: that release does not have it`);
  sum.skipped += absent.length;
  const present = wanted.filter((name) => !absent.includes(name));
  const isAskedFor = command.args.length > 0 || options.change !== undefined;
  const names = isAskedFor ? present : chooseOldTests(present, { release, compared, all: options.all ?? false });
  if (names.length === 0) return;
  const { path: copy, remove } = makeTemporaryDirectory('release');
  process.once('exit', remove);
  await redirectRelease({ release, change, copy }, [...exceptedIn(version), ...TOO_SLOW]);
  await runTests(copy, names, pair);
}

async function runOwnTests(pair: Pair): Promise<void> {
  const isRunElsewhere = pair.isBetween || (pair.version === VERSIONS[0] && command.args.length === 0);
  const names = filesOf(WITH_ANY_RELEASE).filter(isWanted);
  // They always take this checkout as the newer build.
  if (names.length > 0 && !isRunElsewhere && options.change === undefined) await runTests(THIS_CHECKOUT, names, pair);
}

/** Runs the test runner of `root`, and adds its closing line to the sum. The version before each line keeps it out of our durations. */
async function runTests(root: string, names: readonly string[], { release, version, repeat }: Pair): Promise<void> {
  const jobs = options.jobs === undefined ? [] : ['--jobs', options.jobs];
  const runner = spawn(process.execPath, [join(root, 'dist/test/run.js'), ...jobs, ...names], {
    env: { ...process.env, LAST_RELEASE: release },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  process.prependOnceListener('exit', () => runner.kill());
  const closed = once(runner, 'close');
  let counts: number[] = [];
  for await (const line of createInterface(runner.stdout)) {
    const closing = /^(\d+) passed, (\d+) failed, \d+ skipped$/.exec(line);
    if (closing === null) console.log(`${version}: ${line.replace('node dist/test/run.js', repeat)}`);
    else counts = closing.slice(1).map(Number);
  }
  const [exitCode] = await closed;
  const [passed = 0, failed = 0] = counts;
  sum.passed += passed;
  sum.failed += Math.max(failed, exitCode === 0 ? 0 : 1);
}

async function pairWith(build: string): Promise<Pair> {
  const [release, change] = [await builtRelease(build), await builtRelease(options.change ?? THIS_CHECKOUT)];
  const given = { ...options, release: build };
  const flags = (['release', 'change', 'jobs'] as const).flatMap((name) =>
    given[name] ? `--${name} ${given[name]}` : [],
  );
  const version = versionOf(release);
  const isBetween = options.release === undefined && build !== LAST_RELEASE && version !== VERSIONS.at(-1);
  return { release, change, version, isBetween, repeat: [command.name(), ...flags].join(' ') };
}

async function compare(pair: Pair, compared: readonly string[]): Promise<void> {
  console.log(`\nrelease ${pair.version}`);
  for (const one of exceptionsOf(pair.version)) console.log(`except "${subjectOf(one)}", for ${one.reason}`);
  if (isWanted('public-types')) compareTypes(pair);
  await runOldTests(pair, compared);
  // Our own tests often wait for their processes, and the load does not affect the comparison.
  await Promise.all([compareBehaviour(pair).then(() => comparePromptness(pair)), runOwnTests(pair)]);
  if (isWanted('oracle') && versionsFrom('0.1.2').includes(pair.version))
    sum[(await checkOracle(pair, seedsOf(USUAL_SEEDS))) ? 'passed' : 'failed'] += 1;
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
checkArguments();
const earlier = options.all ? Object.values(RELEASES).slice(1) : [];
const compared: string[] = [];
for (const build of options.release === undefined ? [LAST_RELEASE, ...earlier] : [options.release]) {
  if (isAvailable(build)) {
    const pair = await pairWith(build);
    await compare(pair, compared);
    compared.push(pair.release);
  } else {
    console.log(`skipped: this copy has no git history with the release ${build}`);
    sum.skipped += 1;
  }
}
console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
process.exitCode = sum.failed > 0 ? 1 : 0;
