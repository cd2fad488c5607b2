/**
 * The test runner: `node dist/test/run.js [--jobs N] [--slow] [--shake SEED] [part of a path …]`.
 *
 * Runs a few processes at a time, and fewer on a busy machine unless you set `--jobs`. Prints a line for each file and the whole
 * output of those that failed, and closes with `N passed, N failed, N skipped`.
 *
 * Without a part of a path it runs what `npm test` runs (support/test-files.ts). A part that no file has fails the run, and so
 * does a run in which no test passed. `--slow` adds the files that are too slow for `npm test`.
 * `--shake` changes the timing of disks and threads (support/shake-preload.cts).
 */
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { readDurations } from './support/durations.ts';
import { summarizeFailures } from './support/failure-summary.ts';
import { portVariables } from './support/free-ports.ts';
import { IdleProcessors } from './support/idle-processors.ts';
import { fetchPackages } from './support/packages.ts';
import { shakingVariables } from './support/shake.ts';
import { findTestFiles, groupFiles, isInNpmTest, isPlain, listTestFiles, type TestFile } from './support/test-files.ts';
import { type FileResult, killRunning, runTestFiles } from './support/test-process.ts';

/** Tests wait for timers, disks and other processes: with two a core, a tenth of the processor is idle. Three slow each other down. */
const JOBS_A_CORE = 2.5;
const JOBS_MAX = 8;
/** Further jobs wait for idle time. On a slow machine, they would only push the other files beyond their time limits. */
const STEADY_JOBS = availableParallelism() + 1;

const root = fileURLToPath(new URL('../..', import.meta.url));
const { values, positionals: filters } = parseArgs({
  allowPositionals: true,
  options: {
    slow: { type: 'boolean', default: false },
    shake: { type: 'string' },
    jobs: { type: 'string' },
  },
});
const jobs = Number(values.jobs ?? Math.min(JOBS_MAX, Math.ceil(JOBS_A_CORE * availableParallelism())));
if (!Number.isInteger(jobs) || jobs < 1) refuse(`--jobs takes a count from 1, not "${values.jobs}"`);
const { shake } = values;
if (shake !== undefined && !/^\d+$/.test(shake)) refuse(`--shake takes a seed, such as 1, not "${shake}"`);

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    console.error(`${progress()}  ended by ${signal}`);
    killRunning();
    process.exit(1);
  });
}

const files = findKnown(values.slow ? [...filters, ...slowFiles()] : filters);
const queue = groupFiles(files);
const results: FileResult[] = [];
const idleProcessors = new IdleProcessors();

function slowFiles(): readonly string[] {
  const durations = readDurations(root);
  return listTestFiles(root).filter((name) => isPlain(name) && !isInNpmTest(durations, name));
}

function findKnown(parts: readonly string[]): readonly TestFile[] {
  const found = findTestFiles(root, parts);
  const unknown = parts.filter((part) => !found.some(({ name }) => name.includes(part)));
  if (unknown.length > 0) refuse(`no test file has a path with ${unknown.join(' or ')}`);
  return found;
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

async function nextGroup(job: number): Promise<TestFile[] | undefined> {
  if (values.jobs === undefined && job >= STEADY_JOBS) await idleProcessors.until(() => queue.length > 0);
  return queue.shift();
}

async function work(job: number): Promise<void> {
  for (let group = await nextGroup(job); group !== undefined; group = await nextGroup(job)) {
    await runTestFiles(group, { cwd: root, env: portVariables(job, jobs) }, (result) => {
      results.push(result);
      console.log(`${progress()}  ${describeResult(result)}`);
    });
  }
}

/** `12/98, 34 s`: files that are done, of all, after so many seconds. */
function progress(): string {
  const count = String(results.length).padStart(String(files.length).length);
  return `${count}/${files.length}, ${Math.round(process.uptime())} s`;
}

function describeResult({ file, passed, failed, problems, output, tookMs, processorSeconds }: FileResult): string {
  const { name } = file;
  const seconds = `${(tookMs / 1000).toFixed(1)} s, processor ${processorSeconds.toFixed(1)} s`;
  if (failed === 0) return `ok    ${name}  (${passed}, ${seconds})`;
  return [
    `FAIL  ${name}  (${passed} passed, ${failed} failed, ${seconds})`,
    quote(output.trimEnd()),
    ...problems.map((problem) => `      ${problem}`),
  ].join('\n');
}

/** A failed file's output is never taken for the closing line of this run. */
function quote(text: string): string {
  return text.replaceAll(/^/gm, '  | ');
}

/** The failures once more, in short and with the command that repeats them: many logs keep their end only. */
function summarize({ file, output, problems }: FileResult): string {
  const seeds = ['SEED', 'SEEDS'].filter((name) => name in process.env).map((name) => `${name}=${process.env[name]}`);
  const flags = shake === undefined ? [] : ['--shake', shake];
  const command = [...seeds, 'node', 'dist/test/run.js', ...flags, file.name].join(' ');
  return `\nFAILED: ${file.name}\n${quote([...summarizeFailures(output), ...problems].join('\n'))}\nto repeat it: ${command}`;
}

for (const { name } of files)
  await fetchPackages(name).catch((error) =>
    refuse(`could not fetch the packages of ${name}, so no test ran: ${error}`),
  );
if (shake !== undefined) Object.assign(process.env, shakingVariables(shake));
await Promise.all(Array.from({ length: jobs }, (_, job) => work(job)));
const sum = (key: 'passed' | 'failed' | 'processorSeconds') =>
  results.reduce((total, result) => total + result[key], 0);
for (const result of results) if (result.failed > 0) console.log(summarize(result));
if (results.length > 0 && sum('passed') + sum('failed') === 0) console.error('not a single test ran');
console.log(
  `\n${progress()}, processor ${Math.round(sum('processorSeconds'))} s\n${sum('passed')} passed, ${sum('failed')} failed, 0 skipped`,
);
process.exitCode = sum('failed') > 0 || sum('passed') === 0 ? 1 : 0;
