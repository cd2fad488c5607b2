/**
 * An unusable data directory or port gives a clear error and exit code 2, and leaves existing files unchanged. Damage
 * that only shows on reading is repaired from the other replicas, and fails the start if no majority is left to repair
 * it from.
 */

import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { type Ended, runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';
import { readTree } from '../support/tree-text.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('faults/bad directory');
const root = makeTemporaryDirectory('bad-directory');
const FREE_PORTS = { THREADKEEPER_CLIENT_PORT: '0' };
let count = 0;
t.after(() => root.remove());

/** Where it does not matter how many there are: each is a thread that boots while the directory is looked at. */
const SINGLE = ['--replicas', '1'];

function freshPath(): string {
  return join(root.path, `data-${++count}`);
}

/** Every file below a path, with its content. */
function contentsOf(path: string): Record<string, string> {
  if (!existsSync(path) || !statSync(path).isDirectory()) return {};
  const paths = readdirSync(path, { recursive: true, encoding: 'utf8' }).map((name) => join(path, name));
  const files = paths.filter((file) => statSync(file).isFile());
  return Object.fromEntries(files.map((file) => [file, readFileSync(file, 'latin1')]));
}

async function refused(dataDir: string, args: readonly string[] = []): Promise<Ended> {
  const before = contentsOf(dataDir);
  const port = args.includes('--client-port') ? [] : ['--client-port', '0'];
  const ended = await typeCommand(['start', '--no-pipelines', '--data-dir', dataDir, ...port, ...args], {
    cwd: root.path,
  });
  assert.is(ended.exitCode, 2, ended.stdout + ended.stderr);
  assert.is(ended.stdout, '');
  assert.equal(contentsOf(dataDir), before, 'something was touched');
  return ended;
}

const written = new Map<number, string>();

/** A data directory with an ensemble's history: 40 znodes below /kept. */
async function writtenDirectory(replicas: number): Promise<string> {
  const original = written.get(replicas) ?? (await writeDirectory(replicas));
  written.set(replicas, original);
  const dataDir = freshPath();
  cpSync(original, dataDir, { recursive: true });
  return dataDir;
}

async function writeDirectory(replicas: number): Promise<string> {
  const dataDir = freshPath();
  const ensemble = await startTestEnsemble({ replicas, inMemory: false, dataDir });
  const client = ensemble.client();
  await client.create('/kept');
  await Promise.all(Array.from({ length: 40 }, (_, index) => client.create(`/kept/${index}`, 'z'.repeat(100))));
  // A quorum is enough for the writes; here each replica is to have them.
  await Promise.all(ensemble.servers.map((_, index) => ensemble.client({ replica: index + 1 }).sync('/')));
  await ensemble.close();
  return dataDir;
}

/** Changes bytes in the middle of the longest log: acknowledged records, which no crash damages. A stop may begin another one. */
function damageLog(replicaPath: string): void {
  const directory = join(replicaPath, 'version-2');
  const sizeOf = (file: string): number => statSync(join(directory, file)).size;
  const name = readdirSync(directory)
    .filter((file) => file.startsWith('log.'))
    .sort((a, b) => sizeOf(a) - sizeOf(b))
    .at(-1);
  assert.ok(name, `${directory} has no log`);
  const bytes = readFileSync(join(directory, name));
  writeFileSync(join(directory, name), bytes.fill(0xee, 2000, 2040));
}

t('a port in use: named, and no data directory is made', async () => {
  const first = await findFreePortRun(3);
  const holder = createServer().listen(first + 1, '127.0.0.1');
  await once(holder, 'listening');
  try {
    const dataDir = freshPath();
    const { stderr } = await refused(dataDir, ['--client-port', String(first)]);
    assert.match(
      stderr,
      `ensemble.clientPort: expected free ports for all replicas, found 127.0.0.1:${first + 1} in use`,
    );
    assert.not(existsSync(dataDir));
  } finally {
    await once(holder.close(), 'close');
  }
});

t('a data directory in use by a process that lives: its id is named, and it goes on undisturbed', async () => {
  const dataDir = freshPath();
  const options = { cwd: root.path, env: { ...FREE_PORTS, THREADKEEPER_REPLICAS: '1' } };
  const holder = await startThreadkeeper(['--no-pipelines', '--data-dir', dataDir], options);
  try {
    const second = await runThreadkeeper(['start', '--no-pipelines', '--data-dir', dataDir], options);
    assert.is(second.exitCode, 2, second.stderr);
    assert.match(second.stderr, `data directory ${dataDir} is in use by process ${holder.pid}`);
  } finally {
    assert.is(await holder.signal('SIGTERM'), 0, holder.stderr);
  }
  const third = await startThreadkeeper(['--no-pipelines', '--data-dir', dataDir], options);
  await third.kill9();
  // A killed holder is no holder.
  const fourth = await startThreadkeeper(['--no-pipelines', '--data-dir', dataDir], options);
  await fourth.kill9();
});

t('a path that cannot be a directory, or cannot be written', async () => {
  const file = freshPath();
  writeFileSync(file, 'I am a file');
  assert.match((await refused(file, SINGLE)).stderr, `data directory ${file}: it is not a directory`);
  assert.match((await refused(join(file, 'below'), SINGLE)).stderr, /below: it cannot be .*\(ENOTDIR/);
  // Nobody, not even root, makes a directory there.
  assert.match((await refused('/proc/threadkeeper', SINGLE)).stderr, /\/proc\/threadkeeper: it cannot be .*\(E[A-Z]+/);
});

t('a directory with the files of others', async () => {
  const dataDir = freshPath();
  mkdirSync(dataDir);
  writeFileSync(join(dataDir, 'thesis.txt'), 'four years of work');
  assert.match((await refused(dataDir)).stderr, 'it holds other files (thesis.txt) and no ensemble');
});

t('files with our names that are not ours', async () => {
  for (const name of ['log.1', 'snapshot.0', 'currentEpoch']) {
    const dataDir = freshPath();
    // One of three, or the only one.
    const [replica, args] = name === 'log.1' ? [join(dataDir, '2'), []] : [dataDir, SINGLE];
    mkdirSync(join(replica, 'version-2'), { recursive: true });
    const path = join(replica, 'version-2', name);
    writeFileSync(path, 'nothing of ours at all');
    assert.match((await refused(dataDir, args)).stderr, path);
  }
});

t('the directory of another server, or of another number of servers', async () => {
  const single = await writtenDirectory(1);
  assert.match((await refused(single)).stderr, 'it holds a single server, not an ensemble');
  const ensemble = await writtenDirectory(3);
  assert.match((await refused(ensemble, ['--replicas', '1'])).stderr, 'it holds an ensemble (replicas 1, 2, 3)');
  writeFileSync(join(ensemble, '2', 'myid'), '7\n');
  assert.match((await refused(ensemble)).stderr, 'its myid is "7", but the configuration has replica 2 here');
});

t(
  'more replicas than before: they get the whole history, and so many that they could outvote it are refused',
  async () => {
    const dataDir = await writtenDirectory(3);
    const { stderr } = await refused(dataDir, ['--replicas', '7']);
    assert.match(
      stderr,
      'history of replicas 1, 2, 3, which is not a majority of 7 replicas: first start at most 5 replicas',
    );
    const ensemble = await startTestEnsemble({ replicas: 5, inMemory: false, dataDir });
    const newcomer = ensemble.client({ replica: 5 });
    await newcomer.sync('/');
    assert.is((await newcomer.getChildren('/kept')).children.length, 40);
    await eventually(() => !existsSync(join(dataDir, '5', 'resync')));
    await ensemble.close();
  },
);

t(
  'fewer replicas than before: refused where those may lack acknowledged writes, and who was left out comes back without a vote',
  async () => {
    const dataDir = await writtenDirectory(5);
    assert.match(
      (await refused(dataDir, ['--replicas', '3'])).stderr,
      '3 of them may lack acknowledged writes: first start at least 4 replicas',
    );
    await (await startTestEnsemble({ replicas: 4, inMemory: false, dataDir })).close();
    assert.ok(existsSync(join(dataDir, '5', 'resync')));
  },
);

t('folders of two replicas gone: the two that would start empty do not outvote the third', async () => {
  const dataDir = await writtenDirectory(3);
  for (const replica of ['1', '2']) rmSync(join(dataDir, replica), { recursive: true });
  assert.match((await refused(dataDir)).stderr, 'history of replica 3, which is not a majority of 3 replicas');
  // What the message advises is enough.
  for (const replica of ['1', '2']) {
    cpSync(join(dataDir, '3', 'version-2'), join(dataDir, replica, 'version-2'), { recursive: true });
  }
  const mended = await startTestEnsemble({ inMemory: false, dataDir });
  assert.is((await mended.client().getChildren('/kept')).children.length, 40);
  await mended.close();
});

t('one of three logs damaged in the middle: put aside, and the replica gets its history from the others', async () => {
  const dataDir = await writtenDirectory(3);
  damageLog(join(dataDir, '2'));
  const ensemble = await startTestEnsemble({ inMemory: false, dataDir });
  const [healthy, mended] = [1, 2].map((replica) => ensemble.client({ replica }));
  assert.ok(healthy && mended);
  await Promise.all([healthy.sync('/'), mended.sync('/')]);
  assert.is((await mended.getChildren('/kept')).children.length, 40);
  assert.fixture(await readTree(mended), await readTree(healthy));
  await ensemble.close();
  assert.ok(existsSync(join(dataDir, '2', 'version-2.damaged-1')), 'the damaged files are gone');
});

t('two of three logs damaged: nobody can know what was acknowledged, so it does not start, and says why', async () => {
  const dataDir = await writtenDirectory(3);
  const backup = freshPath();
  cpSync(dataDir, backup, { recursive: true });
  damageLog(join(dataDir, '1'));
  damageLog(join(dataDir, '3'));
  const options = { cwd: root.path, env: FREE_PORTS };
  const { exitCode, stderr } = await runThreadkeeper(['start', '--no-pipelines', '--data-dir', dataDir], options);
  assert.is(exitCode, 2, stderr);
  assert.match(stderr, /threadkeeper: replicas 1, 3 of 3 lost acknowledged writes, .* restore .* from a backup/);
  // What the message advises is enough.
  rmSync(join(dataDir, '1'), { recursive: true });
  cpSync(join(backup, '1'), join(dataDir, '1'), { recursive: true });
  const mended = await startTestEnsemble({ inMemory: false, dataDir });
  assert.is((await mended.client().getChildren('/kept')).children.length, 40);
  await mended.close();
});

t('the log of a single server damaged: refused, with nothing touched', async () => {
  const dataDir = await writtenDirectory(1);
  damageLog(dataDir);
  const before = contentsOf(join(dataDir, 'version-2'));
  const options = { cwd: root.path, env: FREE_PORTS };
  const args = ['start', '--no-pipelines', '--replicas', '1', '--data-dir', dataDir];
  const { exitCode, stderr } = await runThreadkeeper(args, options);
  assert.is(exitCode, 2, stderr);
  assert.match(stderr, /txn log .*\/log\.[0-9a-f]+ is damaged at byte \d+: the checksum of a record is wrong/);
  assert.equal(contentsOf(join(dataDir, 'version-2')), before);
});

t.run();
