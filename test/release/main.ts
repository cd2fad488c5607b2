/** Holds a change against the last release: see docs/contributing.md. Its last line is `N passed, N failed, N skipped`. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Command } from 'commander';
import { builtRelease, isAvailable, LAST_RELEASE, THIS_CHECKOUT } from '../support/releases.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { findTestFiles, RELEASE } from '../support/test-files.ts';
import { EXCEPTIONS } from './exceptions.ts';
import { OLD_TESTS, TOO_SLOW } from './old-tests.ts';
import { findTypeBreaks } from './public-types.ts';
import { redirectRelease } from './redirected-release.ts';

const command = new Command('node dist/test/release/main.js')
  .description('Check that what worked with a release still works. A build is a commit or a built checkout.')
  .argument('[parts...]', 'run only "public-types", or the tests with such a part in their path')
  .option('--release <build>', `the release (default: ${LAST_RELEASE})`)
  .option('--change <build>', 'the change (default: this checkout)')
  .option('--jobs <count>', 'how many test processes run at once')
  .parse();
const options = command.opts<{ release?: string; change?: string; jobs?: string }>();
const isWanted = (name: string) => command.args.length === 0 || command.args.some((part) => name.includes(part));

const excepted = EXCEPTIONS.map(({ what }) => what);
// Our own tests of two releases always take this checkout as the newer one.
const ownTests = options.change === undefined ? findTestFiles(THIS_CHECKOUT, [RELEASE]).map(({ name }) => name) : [];
const oldTests = OLD_TESTS.map((name) => `${name}.test.ts`);
const sum = { passed: 0, failed: 0, skipped: 0 };

function checkArguments(): void {
  for (const build of [options.release, options.change]) {
    if (build !== undefined && !isAvailable(build)) command.error(`${build} is neither a commit nor a checkout`);
  }
  const names = ['public-types', ...oldTests, ...ownTests];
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

async function runOldTests(release: string, change: string): Promise<void> {
  const wanted = oldTests.filter(isWanted);
  // An earlier release lacks some. If the last one does, the list is wrong, and the runner says so.
  const absent = wanted.filter((name) => options.release !== undefined && !existsSync(join(release, 'test', name)));
  for (const name of absent) console.log(`skipped ${name}: that release does not have it`);
  sum.skipped += absent.length;
  const names = wanted.filter((name) => !absent.includes(name));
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
  const repeat = [command.name(), ...Object.entries(options).map(([name, value]) => `--${name} ${value}`)].join(' ');
  let counts: number[] = [];
  for await (const line of createInterface(runner.stdout)) {
    const closing = /^(\d+) passed, (\d+) failed, \d+ skipped$/.exec(line);
    if (closing === null) console.log(line.replace('node dist/test/run.js', repeat));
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
  for (const { what, reason } of EXCEPTIONS) console.log(`except "${what}", for ${reason}`);
  if (isWanted('public-types')) compareTypes(release, change);
  await runOldTests(release, change);
  if (ownTests.some(isWanted)) await runTests(THIS_CHECKOUT, ownTests.filter(isWanted), release);
} else {
  console.log(`skipped: this copy has no git history with the last release, ${LAST_RELEASE}`);
  sum.skipped += 1;
}
console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
process.exitCode = sum.failed > 0 ? 1 : 0;
