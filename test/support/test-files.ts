/**
 * Finds the test files of a run: each test/…/*.test.ts with the compiled file that stands for it under dist/. Sources lead:
 * an output without a source is left over from another branch and never runs; a source without an output is a failure.
 *
 * `npm test` is everything but the folders of `ON_REQUEST` and the files of `SLOW`, which are for `npm run test:rest` and .ci/run, `RELEASE` and `SOAK`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { SLOW } from './slow-tests.ts';

/**
 * Run only where a filter asks for them: faults break threads, processes and disks for minutes; programs start one process for
 * each command; the others install packages, or need a browser, Apache ZooKeeper, Java and Python. */
export const ON_REQUEST = ['faults/', 'install/', 'interop/', 'page/', 'programs/'];
export const SLOW_FILES = SLOW.map((name) => `${name}.test.ts`);
/** Long tests that `npm run soak -- interop` runs, and CI does not. */
export const SOAK = 'soak/';
/** Tests that need the git history. release/main.ts runs them. */
export const RELEASE = 'release/';
/** A test that hangs is ended by its suite; this is for a file whose event loop does. */
const DEFAULT_TIMEOUT_MS = 600_000;
/**
 * The files that take longest, longest first, by the seconds in the log of .ci/run: one that begins late is waited for while a
 * processor idles. The first tests start different servers, of which each leaves its class archive to those behind them.
 */
export const LONGEST: readonly string[] = [
  'install/install',
  'world/more-seeds',
  'interop/kafka-propagator',
  'interop/apache-ensemble',
  'interop/kafka-downtime',
  'interop/pools-example',
  'interop/silent-incidents',
  'faults/world-stories',
  'interop/kafka/clients',
  'interop/events-move',
  'interop/events-move-shop',
  'interop/swapped-directories',
  'page/views',
  'faults/bad-directory',
  'faults/full-disk',
  'interop/migration-page',
  'interop/operations-page',
  'faults/event-log-full-disk',
  'faults/lost-resources',
  'faults/exactly-once',
  'interop/connected-to-apache',
  'interop/apache-39-directory',
  'interop/data-directory',
  'programs/pages',
  'interop/apache-server',
  'faults/bad-plugin',
  'programs/examples',
  'interop/kafka-kills',
  'interop/kafka/exactly-once',
  'interop/client-cli',
  'interop/client-against-us',
  'faults/processes',
  'programs/config-commands',
  'faults/jumping-clock',
  'faults/idle-connections',
  'faults/leader-kill',
  'faults/shutdown',
  'faults/standstill',
  'page/changes',
  'faults/hanging-replicas',
  'faults/process-kill',
  'faults/operators-kill',
  'faults/plugin-handling',
  'unit/support/test-process',
  'interop/outgrown',
  'unit/runtime/testing/idle',
  'simulation/replica',
  'unit/runtime/pipelines/operations/reload/reload',
  'unit/support/suite',
  'simulation/recipes',
  'simulation/zab',
];
/** How many files of a folder run in one process: loading and compiling the code, and starting threads, costs more than most tests. */
const SHARING = { 'scenario/': 8, 'programs/': 4, 'unit/': 30 };

/**
 * Files that ask for the same server of Apache run in turn, in one process that starts it once (`shared…` in support/apache-….ts).
 * A file has its own broker if it kills it, needs other settings, or runs an example whose topics have fixed names.
 */
export const ONE_SERVER: readonly (readonly string[])[] = [
  ['interop/apache-server', 'interop/connected-to-apache', 'interop/client-cli'],
  ['interop/events-move', 'interop/events-move-waiting', 'interop/outgrown', 'interop/kafka/messages/apache-broker'],
  ['interop/kafka/clients', 'interop/service', 'interop/streams-on-kafka'],
];

export interface TestFile {
  /** Path of the source below test/, with forward slashes: `unit/core/zxid.test.ts`. */
  readonly name: string;
  /** Absolute path of the compiled file; it may be missing. */
  readonly compiled: string;
  /** Longest time for the whole file: 600 s, or the first line `// timeout: 900s`. */
  readonly timeoutMs: number;
  /** The program of another Node.js that is to run it. Default: the present one. */
  readonly node?: string | undefined;
}

/**
 * @param root     directory with test/ and dist/test/
 * @param filters  parts of names; a file is taken if it contains one of them. None: what `npm test` runs.
 * @returns the longest first, then by name
 */
export function findTestFiles(root: string, filters: readonly string[]): TestFile[] {
  const sources = join(root, 'test');
  const found: TestFile[] = [];
  for (const path of readdirSync(sources, { recursive: true, encoding: 'utf8' })) {
    const name = path.split(sep).join('/');
    if (!name.endsWith('.test.ts')) continue;
    const wanted =
      filters.length === 0
        ? ![...ON_REQUEST, SOAK, RELEASE, ...SLOW_FILES].some((start) => name.startsWith(start))
        : filters.some((part) => name.includes(part));
    if (!wanted) continue;
    const compiled = join(root, 'dist', 'test', name.replace(/\.ts$/, '.js'));
    found.push({
      name,
      compiled,
      timeoutMs: declaredTimeoutMs(readFileSync(join(sources, path), 'utf8')) ?? DEFAULT_TIMEOUT_MS,
    });
  }
  return found.sort((a, b) => placeOf(a) - placeOf(b) || (a.name < b.name ? -1 : 1));
}

/** Among the longest; behind them for all others. */
function placeOf(file: TestFile): number {
  const place = LONGEST.indexOf(plainName(file));
  return place < 0 ? LONGEST.length : place;
}

function plainName({ name }: TestFile): string {
  return name.replace(/\.test\.ts$/, '');
}

/** The files of each process, in the order of `files`: short ones of `SHARING` and those of `ONE_SERVER` share one, the others have their own. */
export function groupFiles(files: readonly TestFile[]): TestFile[][] {
  const isSharing = (file: TestFile): boolean =>
    Object.keys(SHARING).some((folder) => file.name.startsWith(folder)) && placeOf(file) === LONGEST.length;
  const byServer = new Map<unknown, TestFile[]>();
  for (const file of files.filter((file) => !isSharing(file))) {
    const key = serverOf(file) ?? file;
    byServer.set(key, [...(byServer.get(key) ?? []), file]);
  }
  const groups = [...byServer.values()];
  for (const [folder, count] of Object.entries(SHARING)) {
    for (const node of new Set(files.map((file) => file.node))) {
      const sharing = files.filter((file) => isSharing(file) && file.name.startsWith(folder) && file.node === node);
      while (sharing.length > 0) groups.push(sharing.splice(0, count));
    }
  }
  return groups;
}

function serverOf(file: TestFile): readonly string[] | undefined {
  return ONE_SERVER.find((names) => names.includes(plainName(file)));
}

function declaredTimeoutMs(source: string): number | undefined {
  const seconds = /^\/\/ timeout: (\d+)s *\r?\n/.exec(source)?.[1];
  return seconds === undefined ? undefined : Number(seconds) * 1000;
}
