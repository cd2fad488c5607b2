/**
 * Finds the test files of a run: each test/…/*.test.ts with the compiled file that stands for it under dist/. Sources lead:
 * an output without a source is left over from another branch and never runs; a source without an output is a failure.
 *
 * `npm test` is the quick files outside the folders of `ON_REQUEST`, `RELEASE` and `SOAK`, and those of `MAIN_FEATURES`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { type Durations, processorSecondsOf, readDurations, wallSecondsOf } from './durations.ts';

/**
 * Run only where a filter asks for them: faults break threads, processes and disks for minutes; programs start one process for
 * each command; the others install packages, or need a browser, Apache ZooKeeper, Java and Python. */
export const ON_REQUEST = ['faults/', 'install/', 'interop/', 'page/', 'programs/'];
/** Long tests that `npm run soak -- interop` runs, and CI does not. */
export const SOAK = 'soak/';
/** Tests that need the git history. */
export const RELEASE = 'release/';
/** A test that hangs is ended by its suite; this is for a file whose event loop does. */
const DEFAULT_TIMEOUT_MS = 600_000;
/** The most processor seconds of a quick file. Scenarios are many, and unit tests cover most of their code. */
const QUICK_SECONDS = { scenario: 2, other: 5 };
/** `npm test` has these whatever they cost. */
export const MAIN_FEATURES = [
  'repository',
  'scenario/define-app',
  'scenario/jobs',
  'simulation/zab',
  'world/few-seeds',
];
/** A file that takes longer has its own process, so that it holds up no others. */
const SHARING_WALL_SECONDS = 15;
/** How many files of a folder run in one process: loading and compiling the code, and starting threads, costs more than most tests. */
const SHARING = { 'scenario/': 8, 'programs/': 4, 'unit/': 30 };

/**
 * Files that ask for the same server of Apache run in turn, in one process that starts it once (`shared…` in support/apache-….ts).
 * A file has its own broker if it kills it, needs other settings, or runs an example whose topics have fixed names.
 */
export const ONE_SERVER: readonly (readonly string[])[] = [
  ['interop/apache-server', 'interop/connected-to-apache', 'interop/client-cli'],
  ['interop/events-move', 'interop/events-move-waiting', 'interop/outgrown', 'interop/kafka/messages/apache-broker'],
  ['interop/kafka/aborted-records', 'interop/kafka/clients', 'interop/service', 'interop/streams-on-kafka'],
];

export interface TestFile {
  /** Path of the source below test/, with forward slashes: `unit/core/zxid.test.ts`. */
  readonly name: string;
  /** Absolute path of the compiled file; it may be missing. */
  readonly compiled: string;
  /** Longest time for the whole file: 600 s, or the first line `// timeout: 900s`. */
  readonly timeoutMs: number;
  /** How long it usually takes. */
  readonly wallSeconds?: number;
}

/** Every test file, by its path below test/. */
export function listTestFiles(root: string): string[] {
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .map((path) => path.split(sep).join('/'))
    .filter((name) => name.endsWith('.test.ts'))
    .sort();
}

/** Whether it needs no more than a built checkout, and neither breaks nor starts many processes. */
export function isPlain(name: string): boolean {
  return ![...ON_REQUEST, SOAK, RELEASE].some((start) => name.startsWith(start));
}

export function isInNpmTest(durations: Durations, name: string): boolean {
  const limit = name.startsWith('scenario/') ? QUICK_SECONDS.scenario : QUICK_SECONDS.other;
  return isPlain(name) && (processorSecondsOf(durations, name) <= limit || MAIN_FEATURES.includes(plainName(name)));
}

/**
 * @param root     directory with test/ and dist/test/
 * @param filters  each is a whole name, or a part that a name has to contain. None: what `npm test` runs.
 */
export function findTestFiles(root: string, filters: readonly string[]): TestFile[] {
  const [names, durations] = [listTestFiles(root), readDurations(root)];
  const parts = filters.filter((filter) => !names.includes(filter));
  const isWanted = (name: string): boolean =>
    filters.length === 0
      ? isInNpmTest(durations, name)
      : filters.includes(name) || parts.some((part) => name.includes(part));
  return names.filter(isWanted).map((name) => ({
    name,
    compiled: join(root, 'dist', 'test', name.replace(/\.ts$/, '.js')),
    timeoutMs: declaredTimeoutMs(readFileSync(join(root, 'test', name), 'utf8')) ?? DEFAULT_TIMEOUT_MS,
    wallSeconds: wallSecondsOf(durations, name),
  }));
}

export function plainName(name: string): string {
  return name.replace(/\.test\.ts$/, '');
}

/**
 * The files of each process: short ones of `SHARING` and those of `ONE_SERVER` share one, the others have their own. The longest come
 * first, because one that begins late is waited for while a processor idles.
 */
export function groupFiles(files: readonly TestFile[]): TestFile[][] {
  const isSharing = ({ name, wallSeconds = 0 }: TestFile): boolean =>
    Object.keys(SHARING).some((folder) => name.startsWith(folder)) && wallSeconds <= SHARING_WALL_SECONDS;
  const byServer = new Map<unknown, TestFile[]>();
  for (const file of files.filter((file) => !isSharing(file))) {
    const key = serverOf(file) ?? file;
    byServer.set(key, [...(byServer.get(key) ?? []), file]);
  }
  const groups = [...byServer.values()];
  for (const [folder, count] of Object.entries(SHARING)) {
    const sharing = files.filter((file) => isSharing(file) && file.name.startsWith(folder));
    while (sharing.length > 0) groups.push(sharing.splice(0, count));
  }
  const secondsOf = (group: readonly TestFile[]) => group.reduce((sum, { wallSeconds = 0 }) => sum + wallSeconds, 0);
  return groups.sort((a, b) => secondsOf(b) - secondsOf(a));
}

function serverOf(file: TestFile): readonly string[] | undefined {
  return ONE_SERVER.find((names) => names.includes(plainName(file.name)));
}

function declaredTimeoutMs(source: string): number | undefined {
  const seconds = /^\/\/ timeout: (\d+)s *\r?\n/.exec(source)?.[1];
  return seconds === undefined ? undefined : Number(seconds) * 1000;
}
