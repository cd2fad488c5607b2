/**
 * The disk becomes full under a running ensemble: writes are refused with an error, reads go on, nothing acknowledged is
 * lost, and once there is room again writes work, those included that were under way. A real process; its disk is full for
 * the calls of its storage (support/full-disk.ts).
 */
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { EnsembleError } from '../../core/kit/errors.ts';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { LOG_TEMPORARY } from '../../runtime/ensemble/storage/file-names.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { assertSameTrees } from '../support/tree-text.ts';
import { typeCommand } from '../support/typed-commands.ts';

const PRELOAD = fileURLToPath(new URL('../support/full-disk.js', import.meta.url));

const t = suite('faults/full disk');
let directory: TemporaryDirectory;
let threadkeeper: ThreadkeeperProcess;
let clients: ObservableClient[] = [];

t.before.each(() => {
  directory = makeTemporaryDirectory('full-disk');
});

t.after.each(async () => {
  await Promise.all(clients.map((client) => client.detach()));
  clients = [];
  await threadkeeper.kill9();
  directory.remove();
});

/** @param full  what fills up, below the data directory: all replicas, or some */
async function start(...full: readonly string[]): Promise<readonly ObservableClient[]> {
  const places = full.length === 0 ? [''] : full;
  const env = {
    THREADKEEPER_CLIENT_PORT: '0',
    FULL_DISK_MARKER: join(directory.path, 'full'),
    FULL_DISK_DIRECTORY: places.map((place) => join(directory.path, 'data', place)).join(delimiter),
  };
  threadkeeper = await startThreadkeeper(['--no-pipelines'], {
    cwd: directory.path,
    env,
    nodeArgs: ['--import', PRELOAD],
  });
  for (const client of clients) client.detach();
  clients = threadkeeper.clientPorts.map((port) => connect(`127.0.0.1:${port}`));
  await Promise.all(clients.map((client) => client.connected()));
  return clients;
}

/** @param place  what fills up, of all that `start` was given; default: all of it */
function fill(place = ''): void {
  writeFileSync(join(directory.path, 'filling'), place);
  renameSync(join(directory.path, 'filling'), join(directory.path, 'full'));
}

/** Fills up once every replica has the last znode in its log. Otherwise a replica that is still to write it refuses what comes next. */
async function fillAfter(last: string, place = ''): Promise<void> {
  for (const replica of ['1', '2', '3']) await eventually(() => isLogged(last, replica));
  fill(place);
}

/** A follower that no quorum needs shows a znode a moment before it writes it. */
function isLogged(znode: string, replica: string): boolean {
  const folder = join(directory.path, 'data', replica, 'version-2');
  const logs = readdirSync(folder).filter((name) => name.startsWith('log.'));
  return logs.some((name) => readFileSync(join(folder, name)).includes(znode));
}

function makeRoom(): void {
  rmSync(join(directory.path, 'full'), { force: true });
}

async function untilRefusing(replica: number): Promise<void> {
  const line = new RegExp(
    `ERROR \\[replica ${replica}\\] txn log .* cannot be written \\(ENOSPC\\): only reads are served, until`,
  );
  await eventually(() => line.test(threadkeeper.stderr));
}

async function untilWriting(replica: number): Promise<void> {
  await eventually(() => threadkeeper.stderr.includes(`[replica ${replica}] the log accepts writes again`));
}

async function assertRefused(client: ObservableClient, path: string): Promise<void> {
  await assert.rejects(
    client.create(path),
    (error: unknown) => error instanceof EnsembleError && error.code === 'SYSTEM_ERROR',
  );
}

async function textAt(client: ObservableClient, path: string): Promise<string> {
  return Buffer.from((await client.getData(path)).data ?? []).toString();
}

t('all disks full: writes are refused, reads go on, and writes work again when there is room', async () => {
  const [one, two, three] = await start();
  assert.ok(one && two && three);
  await one.create('/before', 'kept');
  const states: string[] = [];
  for (const client of [two, three]) client.onState((state) => states.push(state));

  await fillAfter('/before');
  const underWay = one.create('/under-way', 'asked before it was known');
  for (const replica of [1, 2, 3]) await untilRefusing(replica);
  for (const [index, client] of [two, three].entries()) {
    await assertRefused(client, `/refused-${index}`);
    assert.is(await textAt(client, '/before'), 'kept');
    assert.is(await client.exists('/under-way'), null, 'visible before a quorum has it');
  }

  makeRoom();
  assert.is(await underWay, '/under-way');
  for (const replica of [1, 2, 3]) await untilWriting(replica);
  await two.create('/after', 'kept');
  assert.is(await two.exists('/refused-0'), null);
  assert.is(await two.exists('/refused-1'), null);
  assert.equal(states, [], 'a session lost its connection');
  await assertSameTrees(threadkeeper.clientPorts.map((port) => `127.0.0.1:${port}`));
});

t('killed while the disk is full: everything acknowledged before is there, and nothing that was refused', async () => {
  const [one, two] = await start();
  assert.ok(one && two);
  for (let index = 0; index < 50; index++) await one.create(`/kept-${index}`, String(index));
  await fillAfter('/kept-49');
  const underWay = one.create('/under-way');
  // It fails when the process does.
  underWay.catch(() => undefined);
  await untilRefusing(2);
  await assertRefused(two, '/refused');
  await threadkeeper.kill9();

  makeRoom();
  const [again] = await start();
  assert.ok(again);
  for (let index = 0; index < 50; index++) assert.is(await textAt(again, `/kept-${index}`), String(index));
  assert.is(await again.exists('/refused'), null);
  await again.create('/after');
});

/** A client that has not been there before. */
function come(replica: number): ObservableClient {
  const client = connect(`127.0.0.1:${threadkeeper.clientPorts[replica - 1]}`);
  clients = [...clients, client];
  return client;
}

async function status(): Promise<string> {
  const port = String(threadkeeper.clientPorts[0]);
  const { exitCode, stdout, stderr } = await typeCommand(['status', '--client-port', port]);
  assert.is(exitCode, 0, stderr);
  return stdout;
}

t('all disks full: new clients can read, the pending write gets a response, and the stop is clean', async () => {
  const [one] = await start();
  assert.ok(one);
  await one.create('/before', 'kept');
  await fillAfter('/before');
  const underWay = assert.rejects(one.create('/under-way'), EnsembleError);
  for (const replica of [1, 2, 3]) await untilRefusing(replica);
  for (const replica of [1, 2, 3]) assert.is(await textAt(come(replica), '/before'), 'kept');
  assert.match(await status(), /leading/);
  const { code, applied } = await underWay;
  assert.equal([code, applied], ['OPERATION_TIMEOUT', 'unknown']);
  assert.is(await textAt(one, '/before'), 'kept');
  assert.is(await threadkeeper.signal('SIGTERM'), 0, threadkeeper.stderr);
  assert.not.match(threadkeeper.stderr, /\n {4}at /, 'a stack trace');
});

t('two of three disks full: the third replica refuses writes as they do, and lets clients in to read', async () => {
  const [one, , three] = await start('1', '2');
  assert.ok(one && three);
  await one.create('/before', 'kept');
  await fillAfter('/before');
  // It finds room in the third log only, and is committed when there is room in another.
  const underWay = one.create('/under-way');
  for (const replica of [1, 2]) await untilRefusing(replica);
  const client = come(3);
  assert.is(await textAt(client, '/before'), 'kept');
  await assertRefused(client, '/refused');
  makeRoom();
  assert.is(await underWay, '/under-way');
  for (const replica of [1, 2]) await untilWriting(replica);
  await eventually(async () => (await client.create('/after').catch(() => null)) === '/after');
});

/** Small files still fit, as on a disk that has just become full, but not a single txn. */
async function startWithoutRoom(): Promise<void> {
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify({ znodes: { '/seeded': 'text' } }));
  fill();
  const logs = [1, 2, 3].map((id) => join(directory.path, 'data', String(id), 'version-2', LOG_TEMPORARY));
  const env = {
    THREADKEEPER_CLIENT_PORT: '0',
    FULL_DISK_MARKER: join(directory.path, 'full'),
    FULL_DISK_DIRECTORY: logs.join(delimiter),
  };
  threadkeeper = new ThreadkeeperProcess(['start'], { cwd: directory.path, env, nodeArgs: ['--import', PRELOAD] });
  await untilRefusing(1);
}

t('an ensemble that starts without room is ready as soon as there is some', async () => {
  await startWithoutRoom();
  assert.equal(threadkeeper.clientPorts, []);
  makeRoom();
  await eventually(() => threadkeeper.clientPorts.length > 0);
  assert.is(await textAt(come(1), '/seeded'), 'text');
});

t('a stop does not wait for the room that the start waits for', async () => {
  await startWithoutRoom();
  assert.is(await threadkeeper.signal('SIGTERM'), 0, threadkeeper.stderr);
});

t('one disk full, of each replica in turn: the others go on writing, and it has all once there is room', async () => {
  const all = await start();
  // One of the three leads.
  for (const replica of [1, 2, 3]) {
    const refusing = all[replica - 1];
    const writing = all[replica % 3];
    assert.ok(refusing && writing);
    await writing.create(`/before-${replica}`);

    await fillAfter(`/before-${replica}`, join(directory.path, 'data', String(replica)));
    for (let index = 0; index < 20; index++) await writing.create(`/during-${replica}-${index}`);
    await untilRefusing(replica);
    await assertRefused(refusing, '/refused');
    assert.ok(await refusing.exists(`/before-${replica}`));
    await writing.create(`/during-the-refusal-${replica}`);

    makeRoom();
    await untilWriting(replica);
    await refusing.create(`/after-${replica}`);
    assert.ok(await refusing.exists(`/during-the-refusal-${replica}`));
  }
  await assertSameTrees(threadkeeper.clientPorts.map((port) => `127.0.0.1:${port}`));
});

t.run();
