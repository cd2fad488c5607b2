/** Holds a change against a release: see docs/contributing.md. Its last line is `N passed, N failed, N skipped`. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Command, InvalidArgumentError } from 'commander';
import { builtRelease, isAvailable, LAST_RELEASE, manifestOf, THIS_CHECKOUT } from '../support/releases.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { findTestFiles, RELEASE, SLOW_FILES } from '../support/test-files.ts';
import { checkProgram } from './behaviour/check.ts';
import { Comparison } from './behaviour/comparison.ts';
import { PROGRAMS, type ProgramName } from './behaviour/programs.ts';
import { EXCEPTIONS } from './exceptions.ts';
import { COMPUTED_INPUTS, OLD_TESTS, TOO_SLOW } from './old-tests.ts';
import { findTypeBreaks } from './public-types.ts';
import { redirectRelease } from './redirected-release.ts';
import { TestInputs } from './test-inputs.ts';

const SHOWN_PROBLEMS = 3;

interface Options {
  readonly release?: string;
  readonly change?: string;
  readonly jobs?: string;
  readonly all?: true;
  readonly seeds?: number;
  readonly seed?: number;
}

const command = new Command('node dist/test/release/main.js')
  .description('Check that what worked with a release still works. A build is a commit or a built checkout.')
  .argument(
    '[parts...]',
    'run only "public-types", "behaviour", "behaviour/jobs", or the tests with such a part in their path',
  )
  .option('--release <build>', `the release (default: ${LAST_RELEASE})`)
  .option('--change <build>', 'the change (default: this checkout)')
  .option('--jobs <count>', 'how many test processes run at once')
  .option('--all', "also run the release's test files that equal today's")
  .option('--seeds <count>', 'how many seeds of each program to compare', wholeNumber)
  .option('--seed <number>', 'compare only this seed, and print all its differences', wholeNumber)
  .parse();
const options = command.opts<Options>();
const isWanted = (name: string) => command.args.length === 0 || command.args.some((part) => name.includes(part));

const excepted = EXCEPTIONS.filter((one) => 'what' in one).map(({ what }) => what);
const programs = Object.keys(PROGRAMS) as ProgramName[];
const flags = (['release', 'change', 'jobs'] as const).flatMap((name) =>
  options[name] ? `--${name} ${options[name]}` : [],
);
const repeat = [command.name(), ...flags].join(' ');
// Our own tests of two releases always take this checkout as the newer one.
const ownTests =
  options.change === undefined
    ? findTestFiles(THIS_CHECKOUT, [RELEASE])
        .map(({ name }) => name)
        .filter((name) => name.startsWith(RELEASE))
    : [];
const oldTests = OLD_TESTS.map((name) => `${name}.test.ts`);
const sum = { passed: 0, failed: 0, skipped: 0 };

function wholeNumber(text: string): number {
  if (!/^[1-9]\d{0,5}$/.test(text)) throw new InvalidArgumentError('Expected a whole number from 1 to 999999.');
  return Number(text);
}

function checkArguments(): void {
  for (const build of [options.release, options.change]) {
    if (build !== undefined && !isAvailable(build)) command.error(`${build} is neither a commit nor a checkout`);
  }
  const names = ['public-types', ...programs.map((name) => `behaviour/${name}`), ...oldTests, ...ownTests];
  for (const part of command.args) {
    if (!names.some((name) => name.includes(part))) command.error(`no test of this stage has a path with ${part}`);
  }
}

function compareTypes(release: string, change: string): void {
  const breaks = findTypeBreaks(release, change).filter((line) => !excepted.includes(line));
  console.log([`${breaks.length === 0 ? 'ok  ' : 'FAIL'}  public-types`, ...breaks].join('\n  | '));
  if (breaks.length === 0) sum.passed += 1;
  sum.failed += breaks.length;
}

async function compareBehaviour(release: string, change: string): Promise<void> {
  const comparison = new Comparison(release, change);
  for (const program of programs) if (isWanted(`behaviour/${program}`)) await compareProgram(comparison, program);
  await comparison.close();
}

async function compareProgram(comparison: Comparison, program: ProgramName): Promise<void> {
  const length = options.seeds ?? PROGRAMS[program].seeds;
  const seeds = options.seed === undefined ? Array.from({ length }, (_, at) => at + 1) : [options.seed];
  const corrections = EXCEPTIONS.filter((one) => 'program' in one).filter((one) => one.program === program);
  const linesBefore = comparison.lineCount;
  const { problems, used } = await checkProgram(comparison, { program, seeds }, corrections);
  // Other builds and seeds may not need a correction.
  const isUsual = (options.release ?? options.change ?? options.seeds ?? options.seed) === undefined;
  const unused = corrections.filter((one) => isUsual && !used.includes(one));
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

/** Those of `npm test` and `npm run test:rest`, which CI always runs. */
function testsOfCi(): Set<string> {
  const words = manifestOf(THIS_CHECKOUT).scripts['test:rest']?.split(' ') ?? [];
  const rest = [...words.filter((word) => word.endsWith('/')), ...(words.includes('--slow') ? SLOW_FILES : [])];
  return new Set([[], rest].flatMap((parts) => findTestFiles(THIS_CHECKOUT, parts)).map(({ name }) => name));
}

/** Leaves out the old files that CI has already run as today's. */
function withoutEqual(names: readonly string[], release: string): readonly string[] {
  if (options.all || options.change !== undefined || names.length === 0) return names;
  const [inputs, inCi] = [new TestInputs(release), testsOfCi()];
  return names.filter((name) => {
    const changed = inputs.findChanged(THIS_CHECKOUT, `test/${name}`, COMPUTED_INPUTS[name]);
    const isEqual = changed === undefined && inCi.has(name);
    const cause = changed === undefined ? "CI does not run today's" : `${changed} has changed`;
    console.log(isEqual ? `equal ${name}` : `runs  ${name}: ${cause}`);
    return !isEqual;
  });
}

async function runOldTests(release: string, change: string): Promise<void> {
  const wanted = oldTests.filter(isWanted);
  // An earlier release lacks some. If the usual one does, the list is wrong, and the stage fails.
  const absent = wanted.filter((name) => options.release !== undefined && !existsSync(join(release, 'test', name)));
  for (const name of absent) console.log(`skipped ${name}: that release does not have it`);
  sum.skipped += absent.length;
  const names = withoutEqual(
    wanted.filter((name) => !absent.includes(name)),
    release,
  );
  if (names.length === 0) return;
  const { path: copy, remove } = makeTemporaryDirectory('release');
  process.once('exit', remove);
  await redirectRelease({ release, change, copy }, [...excepted, ...TOO_SLOW]);
  await runTests(copy, names, release);
}

/** Runs the test runner of `root`, and adds its closing line to the sum. */
async function runTests(root: string, names: readonly string[], release: string): Promise<void> {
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
    if (closing === null) console.log(line.replace('node dist/test/run.js', `${repeat} --all`));
    else counts = closing.slice(1).map(Number);
  }
  const [exitCode] = await closed;
  const [passed = 0, failed = 0] = counts;
  sum.passed += passed;
  sum.failed += Math.max(failed, exitCode === 0 ? 0 : 1);
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
checkArguments();
if (isAvailable(options.release ?? LAST_RELEASE)) {
  const release = await builtRelease(options.release);
  const change = await builtRelease(options.change ?? THIS_CHECKOUT);
  for (const one of EXCEPTIONS)
    console.log(`except "${'what' in one ? one.what : `behaviour/${one.program}`}", for ${one.reason}`);
  if (isWanted('public-types')) compareTypes(release, change);
  await runOldTests(release, change);
  // Our own tests often wait for their processes, and the load does not affect the comparison.
  await Promise.all([
    compareBehaviour(release, change),
    ownTests.some(isWanted) && runTests(THIS_CHECKOUT, ownTests.filter(isWanted), release),
  ]);
} else {
  console.log(`skipped: this copy has no git history with the release ${LAST_RELEASE}`);
  sum.skipped += 1;
}
console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
process.exitCode = sum.failed > 0 ? 1 : 0;
