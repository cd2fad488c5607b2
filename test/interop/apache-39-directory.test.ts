/**
 * Directories that change hands between us and Apache ZooKeeper 3.9, with digests and without: 3.9 reads and writes a
 * snapshot's last parts by its own `digest.enabled`, and gives up on a file that was written otherwise.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { start } from '../../runtime/app/index.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { connect } from '../../runtime/client/index.ts';
import { apache39ClassPath } from '../support/apache-39.ts';
import { type ApacheEnsemble, startApacheZooKeeper } from '../support/apache-zookeeper.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { readTree } from '../support/tree-text.ts';

const t = suite('interop/apache 3.9 directory');
const SNAP_COUNT = 30;
/** Who has the directory, and whether with digests: each change that there is between the two. */
const TURNS = [
  ['ours', true],
  ['theirs', true],
  ['ours', true],
  ['ours', false],
  ['theirs', false],
  ['ours', false],
  ['theirs', true],
  ['ours', false],
] as const;

let directory: TemporaryDirectory;
let apache: ApacheEnsemble | null = null;
let ours: TestEnsemble | null = null;
let classPath = '';

t.before(() => {
  classPath = apache39ClassPath();
});
t.before.each(() => {
  directory = makeTemporaryDirectory('apache-39');
});
t.after.each(async () => {
  await Promise.all([apache?.stop(), ours?.close()]);
  apache = ours = null;
  directory.remove();
});

/** The zxid of the latest snapshot; older ones are purged. */
function latestSnapshot(dataDir: string): number {
  const names = readdirSync(join(dataDir, 'version-2')).filter((name) => /^snapshot\.[0-9a-f]+$/.test(name));
  return Math.max(-1, ...names.map((name) => Number.parseInt(name.slice('snapshot.'.length), 16)));
}

async function writeBelow(connectString: string, path: string): Promise<string> {
  const client = connect(connectString);
  await client.create(path, path);
  for (let index = 0; index < 2 * SNAP_COUNT; index++) await client.create(`${path}/${index}`, `${index}`);
  const tree = await readTree(client);
  await client.close();
  return tree;
}

async function treeAt(connectString: string): Promise<string> {
  const client = connect(connectString);
  const tree = await readTree(client);
  await client.close();
  return tree;
}

t('a directory goes back and forth between us and Apache ZooKeeper 3.9, each with digests and without', async () => {
  const dataDir = join(directory.path, 'data');
  let tree: string | null = null;
  /** The next server finds the tree of the one before, and adds to it. */
  const takeTurn = async (connectString: string, path: string): Promise<void> => {
    if (tree !== null) assert.fixture(await treeAt(connectString), tree, path);
    tree = await writeBelow(connectString, path);
  };
  for (const [turn, [who, digestEnabled]] of TURNS.entries()) {
    if (who === 'ours') {
      const settings = { replicas: 1, inMemory: false, dataDir, snapCount: SNAP_COUNT, digestEnabled };
      ours = await startTestEnsemble(settings);
      const before = latestSnapshot(dataDir);
      await takeTurn(ours.connectString, `/ours-${turn}`);
      await eventually(() => latestSnapshot(dataDir) > before);
      await ours.close();
    } else {
      const config = { 'digest.enabled': String(digestEnabled), snapCount: SNAP_COUNT };
      apache = await startApacheZooKeeper({ classPath, dataDirs: [dataDir], config });
      await takeTurn(apache.connectString, `/theirs-${turn}`);
      const log = apache.servers.map(({ logFile }) => readFileSync(logFile, 'utf8')).join('');
      assert.match(log, 'Reading snapshot');
      assert.equal(log.match(/^.*(problem reading snap|corruption|not matching|mismatch).*$/gim), null);
      await apache.stop();
    }
  }
});

t("an app's own znodes, which are closed here, need no super user on Apache ZooKeeper", async () => {
  const dataDir = join(directory.path, 'data');
  const pipeline = { name: 'p', topic: 't', propagator: 'memory', handler: 'log' };
  const log = (): void => {};
  await (
    await start({ config: { ensemble: { replicas: 1, clientPort: 0, dataDir }, pipelines: [pipeline] }, log })
  ).close();
  apache = await startApacheZooKeeper({ classPath, dataDirs: [dataDir] });
  const ensemble = { connect: apache.connectString, storeDir: join(directory.path, 'worker') };
  const moved = await start({ config: { ensemble, pipelines: [{ ...pipeline, inFlightMax: 7 }] }, log });
  try {
    assert.is((await moved.liveConfig.rollback(1)).number, 3);
  } finally {
    await moved.close();
  }
});

t('three replicas become three servers of Apache ZooKeeper 3.9, and replicas again', async () => {
  const dataDir = join(directory.path, 'data');
  const dataDirs = [1, 2, 3].map((id) => join(dataDir, String(id)));
  const settings = { replicas: 3, inMemory: false, dataDir, snapCount: SNAP_COUNT };
  ours = await startTestEnsemble(settings);
  const tree = await writeBelow(ours.connectString, '/ours');
  await ours.close();

  apache = await startApacheZooKeeper({ classPath, serverCount: 3, heapMiB: 128, dataDirs });
  const theirs = await writeBelow(apache.connectString, '/theirs');
  assert.ok(theirs.length > tree.length && theirs.includes('/ours/'), 'the servers know what the replicas wrote');
  await apache.stop();

  ours = await startTestEnsemble(settings);
  assert.fixture(await treeAt(ours.connectString), theirs);
});

t.run();
