/**
 * The tests of our two protocols against other people's servers and clients, and what each covers. They passed at the last release, and
 * that code seldom changes, so CI runs one only if its own file or something that it covers has changed since. A test that also runs an
 * app or our brokers is not listed, and always runs.
 */
import { spawnSync } from 'node:child_process';

/** Beginnings of paths. */
const PROTOCOL = [
  'core/ensemble/',
  ...['assert', 'errors', 'fifo', 'ids', 'jute-', 'path', 'retry', 'zxid'].map((name) => `core/kit/${name}`),
  'test/support/apache-zookeeper',
  'test/support/apache-39',
  'test/interop/apache-3.9/',
];
const SERVER = [...PROTOCOL, 'runtime/ensemble/', 'test/support/our-servers', 'test/support/raw-'];
const CLIENT = [
  ...PROTOCOL,
  'core/client/',
  'runtime/client/',
  'test/support/client-suite',
  'test/support/recipe-suite',
];
const SHELL = [...CLIENT, 'runtime/cli/shell/'];
const DIFFERENTIAL = [...SERVER, 'test/interop/differential'];
const KAZOO = ['test/interop/kazoo_', 'test/support/kazoo-claim'];
const KAFKA_BYTES = [
  ...['kafka', 'records', 'batch-bytes'].map((name) => `core/events/${name}/`),
  ...['crc', 'errors', 'jute-'].map((name) => `core/kit/${name}`),
  'runtime/events/storage/records/',
  ...['apache-kafka', 'kafka/messages', 'kafka/records'].map((name) => `test/interop/${name}/`),
];

/** By the test's name in test/interop. */
export const COVERED: Readonly<Record<string, readonly string[]>> = {
  'apache-39-directory': SERVER,
  'apache-ensemble': CLIENT,
  'apache-server': [...CLIENT, 'test/support/data-recipes'],
  'authenticated-clients': SERVER,
  authentication: SERVER,
  'beside-apache': DIFFERENTIAL,
  'c-client-against-us': SERVER,
  'client-against-us': [...SERVER, ...CLIENT],
  'client-cli': SHELL,
  'client-cli-ensemble': SHELL,
  'client-follows-config': [...SERVER, ...CLIENT],
  'data-directory': SERVER,
  differential: DIFFERENTIAL,
  'differential-39': DIFFERENTIAL,
  'kafka/messages/apache-broker': KAFKA_BYTES,
  'kafka/messages/messages': KAFKA_BYTES,
  'kafka/records/record-batches': KAFKA_BYTES,
  'kazoo-against-us': [...SERVER, ...KAZOO],
  'migration-page': [...SERVER, ...SHELL, 'docs/moving-zookeeper.md', 'bin/', 'runtime/app/config/zoo'],
  monitors: SERVER,
  'node-zookeeper-client-against-us': [...SERVER, 'test/support/node-example'],
  'recipes-beside-kazoo': [...SERVER, ...CLIENT, ...KAZOO],
  sessions: SERVER,
  'special-znodes-directory': SERVER,
  'spent-numbers': CLIENT,
  'swapped-directories': SERVER,
  'time-travel': [...SERVER, ...CLIENT],
  'unclean-directories': SERVER,
  writes: SERVER,
  'zkcli-against-us': SERVER,
};

/** The test files that none of these changes can affect. */
export function unaffectedBy(changed: readonly string[]): readonly string[] {
  const hasChanged = (start: string) => changed.some((path) => path.startsWith(start));
  return Object.entries(COVERED)
    .filter(([name, covered]) => ![`test/interop/${name}`, ...covered].some(hasChanged))
    .map(([name]) => `interop/${name}.test.ts`);
}

/** None if this copy lacks the commit, so that all of them run. */
export function unaffectedSince(commit: string, root: string): readonly string[] {
  const args = ['diff', '--name-only', '--no-renames', commit, '--'];
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' });
  return status === 0 ? unaffectedBy(stdout.split('\n')) : [];
}
