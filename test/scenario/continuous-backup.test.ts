/** `ensemble.backup` with a folder: what is sent, kept, restored and refused. test/interop has buckets, kills and two machines. */

import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';
import { isInForce, readClaim } from '../../runtime/app/data/continuous-backup/claim.ts';
import { FolderLocation } from '../../runtime/app/data/continuous-backup/folder-location.ts';
import { Lease, readHead } from '../../runtime/app/data/continuous-backup/lease.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { eventually } from '../support/eventually.ts';
import { hangingFile } from '../support/hanging-file.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('scenario/continuous backup');

const MIB = 1 << 20;
/** Any moment may send the end of a file again, to merge its parts. */
const MERGED_BYTES_MAX = 1.5 * MIB;
const runtimes: Runtime[] = [];
let directory: TemporaryDirectory;
let logged: string[] = [];

t.before.each(() => {
  directory = makeTemporaryDirectory('continuous');
  logged = [];
});
t.after.each(async () => {
  for (const runtime of runtimes.splice(0)) await runtime.close();
  directory.remove();
});

const at = (...names: string[]): string => join(directory.path, ...names);
const lose = (name: string): void => fs.rmSync(at(name), { recursive: true });
const SEGMENT = `data/events/orders/0/${'0'.repeat(20)}.log`;

function configOf(backup: object = {}, dataDir = 'data') {
  const settings = { to: 'backup', everyMs: 100, leaseMs: 1000, ...backup };
  return {
    ensemble: { clientPort: 0, adminPort: 0, replicas: 1, dataDir, backup: settings },
    propagator: 'log',
    topics: { orders: { partitions: 1 } },
  };
}

async function open(backup: object = {}, dataDir = 'data'): Promise<Runtime> {
  const runtime = await start({
    config: configOf(backup, dataDir),
    cwd: directory.path,
    log: (_, text) => logged.push(text),
  });
  runtimes.push(runtime);
  return runtime;
}

/** Resolves once the backup has everything until now. */
async function safe(runtime: Runtime) {
  const nowMs = Date.now();
  const isSafe = async (): Promise<boolean> => ((await runtime.status()).backup?.safeAtMs ?? 0) > nowMs;
  await eventually(isSafe).catch(() => undefined);
  const { backup } = await runtime.status();
  if (backup === undefined || !(await isSafe())) throw new Error(`no safe moment: ${backup?.problem}`);
  return backup;
}

function order(runtime: Runtime, id: string, bytes = 0): Promise<void> {
  return runtime.publish('orders', {
    type: 'order',
    id,
    partitionkey: id,
    data: randomBytes(bytes / 2).toString('hex'),
  });
}

async function fill(runtime: Runtime, mebibytes: number): Promise<void> {
  for (let count = 0; count < mebibytes * 2; count += 1) await order(runtime, `large-${count}`, MIB / 2);
}

async function idsIn(runtime: Runtime): Promise<string[]> {
  const ids: string[] = [];
  await readVisible(runtime, 'orders', ({ event }) => ids.push(event.id));
  return ids;
}

function flip(path: string, position: number): void {
  const fd = fs.openSync(path, 'r+');
  const byte = Buffer.alloc(1);
  fs.readSync(fd, byte, 0, 1, position);
  fs.writeSync(fd, Buffer.of(byte.readUInt8() ^ 1), 0, 1, position);
  fs.closeSync(fd);
}

function backupHas(text: string): boolean {
  return ['moments', 'blocks'].some((folder) =>
    (fs.existsSync(at('backup', folder)) ? fs.readdirSync(at('backup', folder)) : []).some((name) =>
      fs.readFileSync(at('backup', folder, name)).includes(text),
    ),
  );
}

t('it sends only what is new: after an append, while idle, after a restart and after a restore', async () => {
  const first = await open();
  await fill(first, 10);
  const filled = await safe(first);
  assert.ok(filled.sentBytes > 10 * MIB);
  await order(first, 'small');
  assert.ok((await safe(first)).sentBytes - filled.sentBytes < MERGED_BYTES_MAX);
  await eventually(async () => {
    const { length } = fs.readdirSync(at('backup/moments'));
    for (let moments = 0; moments < 3; moments += 1) await safe(first);
    return fs.readdirSync(at('backup/moments')).length === length;
  });
  await first.stop();

  const restarted = await open();
  assert.ok((await safe(restarted)).sentBytes < MERGED_BYTES_MAX);
  await restarted.client().create('/last', 'words');
  await order(restarted, 'last');
  const ids = await idsIn(restarted);
  await restarted.stop();
  lose('data');

  const restored = await open();
  assert.equal(await idsIn(restored), ids);
  assert.ok(await restored.client().exists('/last'));
  assert.ok((await safe(restored)).sentBytes < MERGED_BYTES_MAX);
  assert.equal(
    logged.filter((line) => /fail|damage/.test(line)),
    [],
  );
});

t('restore --at gives an earlier moment, which starts only with a new location', async () => {
  const runtime = await open();
  await order(runtime, 'before');
  const time = new Date((await safe(runtime)).safeAtMs ?? 0).toISOString();
  await order(runtime, 'mistake');
  await safe(runtime);
  fs.writeFileSync(at('.threadkeeperrc.json'), JSON.stringify(configOf()));
  const restore = (...args: string[]) => runThreadkeeper(['restore', ...args], { cwd: directory.path });
  const [done, tooEarly, taken] = await Promise.all([
    restore('earlier', '--at', time),
    restore('x', '--at', '1d'),
    restore('data'),
  ]);
  assert.is(done.exitCode, 0, done.stderr);
  assert.match(done.stdout, 'set ensemble.backup.to to a new location');
  assert.match(tooEarly.stderr, /has no moment at or before .*: it covers/);
  assert.equal([tooEarly.exitCode, taken.exitCode], [1, 2]);
  await assert.rejects(() => open({}, 'earlier'), /is older than the backup/);
  const earlier = await open({ to: 'second' }, 'earlier');
  assert.equal(await idsIn(earlier), ['before']);
  await safe(earlier);
});

t('a copy of the data directory that has fallen behind is refused, and so is an unrelated directory', async () => {
  const first = await open();
  await order(first, 'earlier');
  await first.stop();
  fs.cpSync(at('data'), at('copy'), { recursive: true });
  const copied = () => fs.readFileSync(at(SEGMENT.replace('data', 'copy')), 'hex');
  const before = copied();
  const runtime = await open();
  await order(runtime, 'later');
  await runtime.stop();
  await assert.rejects(() => open({}, 'copy'), /is older than the backup.*move the directory away/);
  fs.rmSync(at('copy/threadkeeper.continuous'));
  await assert.rejects(() => open({}, 'copy'), /is not the source of the backup/);
  assert.is(copied(), before);
  lose('copy');
  assert.equal(await idsIn(await open({}, 'copy')), ['earlier', 'later']);
});

t('after keepMs, deleted data has left the backup, and the newest moment is whole', async () => {
  await (
    await start({
      config: { ...configOf(), topics: { drafts: { partitions: 1 } } },
      cwd: directory.path,
      log: () => undefined,
    })
  ).stop();
  const runtime = await open({ keepMs: 1000 });
  await fill(runtime, 2);
  const log = await runtime.eventLog();
  await log.publish(
    'drafts',
    Array.from({ length: 3 }, () => ({ type: 'draft', data: 'confidential'.repeat(40_000) })),
  );
  await safe(runtime);
  await log.publish('drafts', [{ type: 'draft', data: 'confidential' }]);
  await safe(runtime);
  assert.ok(backupHas('confidential'));
  await log.deleteTopic('drafts');
  await eventually(() => !backupHas('confidential') && fs.readdirSync(at('backup/moments')).length === 1);
  const ids = await idsIn(runtime);
  await runtime.stop();
  lose('data');
  assert.equal(await idsIn(await open()), ids);
});

t('damage in new or in replaced data is not sent, status says so, and the backup keeps the sound moment', async () => {
  const runtime = await open();
  await order(runtime, 'sound');
  await safe(runtime);
  // The uploads fail until the damage is in place.
  fs.renameSync(at('backup/moments'), at('moments'));
  fs.writeFileSync(at('backup/moments'), '');
  await order(runtime, 'rotten');
  flip(at(SEGMENT), fs.readFileSync(at(SEGMENT)).indexOf('rotten'));
  await eventually(async () => (await runtime.status()).backup?.problem?.includes('the data directory is damaged'));
  fs.rmSync(at('backup/moments'));
  fs.renameSync(at('moments'), at('backup/moments'));
  const status = await runtime.status();
  assert.match(
    formatStatus(status),
    /\nthe backup is failing, .*: the data directory is damaged.*the newest safe moment is .* old/s,
  );
  assert.equal(
    status.findings?.map(({ label }) => label),
    ['Backup failing'],
  );
  const metrics = async () => await (await fetch(`http://127.0.0.1:${status.replicas[0]?.adminPort}/metrics`)).text();
  await eventually(async () =>
    /^threadkeeper_backup_age_seconds \d.*^threadkeeper_backup_failing 1$/ms.test(await metrics()),
  );
  await runtime.stop();
  assert.match(logged.join('\n'), /the backup lacks what came after/);

  flip(at(SEGMENT), fs.readFileSync(at(SEGMENT)).indexOf('sound'));
  const restarted = await open();
  await eventually(async () => (await restarted.status()).backup?.problem?.includes('the data directory is damaged'));
  await restarted.stop();
  lose('data');
  assert.equal(await idsIn(await open()), ['sound']);
});

t('a segment that was cut and has grown again in the same file is restored with its new content', async () => {
  const first = await open();
  await order(first, 'kept');
  await first.stop();
  fs.cpSync(at('data/events'), at('events'), { recursive: true });
  const second = await open();
  await order(second, 'cut');
  await second.stop();
  // As a power cut does to a topic with `fsync: false`.
  fs.truncateSync(at(SEGMENT), fs.statSync(at(SEGMENT.replace('data/', ''))).size);
  for (const name of fs.readdirSync(at('data/events/orders/0'))) {
    if (!SEGMENT.endsWith(name)) lose(`data/events/orders/0/${name}`);
  }
  fs.cpSync(at('events'), at('data/events'), { recursive: true, force: false });
  const third = await open();
  assert.equal(await idsIn(third), ['kept']);
  await safe(third);
  await order(third, 'new', 100);
  await third.stop();
  lose('data');
  assert.equal(await idsIn(await open()), ['kept', 'new']);
});

t('the backup continues when the replica whose history it copies is killed, and when the leader is', async () => {
  const openThree = async (): Promise<Runtime> => {
    runtimes.push(
      await start({ config: configOf(), flags: { replicas: 3 }, cwd: directory.path, log: () => undefined }),
    );
    return runtimes.at(-1) as Runtime;
  };
  const runtime = await openThree();
  for (const replica of [1, 'leader'] as const) {
    await order(runtime, `before-${replica}`);
    await safe(runtime);
    await runtime.killReplica(replica);
    await order(runtime, `after-${replica}`);
    await safe(runtime);
  }
  await runtime.stop();
  lose('data');
  assert.equal(await idsIn(await openThree()), ['before-1', 'after-1', 'before-leader', 'after-leader']);
});

t('the backup continues after an election that no write follows', async () => {
  const config = { ...configOf(), topics: {} };
  const runtime = await start({ config, flags: { replicas: 3 }, cwd: directory.path, log: () => undefined });
  runtimes.push(runtime);
  // A session that moves is a write too, so only some of these elections are quiet.
  for (let count = 0; count < 4; count += 1) {
    await safe(runtime);
    await runtime.killReplica('leader');
  }
  await safe(runtime);
});

t('a data directory that has lost all its topics does not become the newest moment', async () => {
  const first = await open();
  await order(first, 'only');
  await first.stop();
  lose('data/events');
  const second = await open();
  await eventually(async () => (await second.status()).backup?.problem?.includes('every partition ends before'));
});

t(
  'a start on an empty disk fails, and verify finds the cause, if an object is damaged or the head is missing',
  async () => {
    const runtime = await open();
    await fill(runtime, 2);
    await runtime.stop();
    lose('data');
    const block = at('backup/blocks', fs.readdirSync(at('backup/blocks'))[0] ?? '');
    flip(block, 100);
    await assert.rejects(open, /blocks\/.* is damaged: restore an earlier moment/);
    const { exitCode, stdout } = await runThreadkeeper(['verify', at('backup')]);
    assert.equal([exitCode, /^damage {2}blocks\//.test(stdout)], [1, true]);
    fs.renameSync(at('backup/head'), at('head'));
    await assert.rejects(open, /its head is missing/);
    await assert.rejects(() => open({ to: 'unmounted/backup' }), /must exist: mount or create it/);
    fs.renameSync(at('head'), at('backup/head'));
    flip(block, 100);
    assert.is((await idsIn(await open())).length, 4);
  },
);

async function idle(runtime: Runtime): Promise<void> {
  const isIdle = async (): Promise<boolean> => {
    const { sentBytes } = await safe(runtime);
    return (await safe(runtime)).sentBytes === sentBytes;
  };
  await eventually(isIdle);
}

t('a backup that is emptied under a running process is sent again', async () => {
  // So that an upload notices it, not a renewal.
  const runtime = await open({ leaseMs: 600_000 });
  await fill(runtime, 2);
  await idle(runtime);
  fs.renameSync(at('backup'), at('gone'));
  await order(runtime, 'after');
  await safe(runtime);
  await runtime.stop();
  lose('data');
  assert.is((await idsIn(await open())).length, 5);
});

t('nothing counts as safe while the head is missing, and the moments stay until it is back', async () => {
  const runtime = await open({ leaseMs: 600_000 });
  await order(runtime, 'before');
  await idle(runtime);
  const moments = fs.readdirSync(at('backup/moments'));
  fs.renameSync(at('backup/head'), at('head'));
  await order(runtime, 'after');
  await eventually(async () => (await runtime.status()).backup?.safeAtMs === null);
  const { stdout, stderr } = await runThreadkeeper(['verify', at('backup')]);
  assert.match(stdout + stderr, 'its head is missing');
  fs.renameSync(at('head'), at('backup/head'));
  await safe(runtime);
  assert.ok(moments.every((name) => fs.existsSync(at('backup/moments', name))));
});

async function stopUntilLeaseEnds(): Promise<void> {
  await (await open()).stop();
  await eventually(() => !isInForce(readClaim(at('data'), at('backup'))));
}

t('a directory continues its backup after a standby has taken the lease and died in its restore', async () => {
  await stopUntilLeaseEnds();
  const [location, dataDir] = [new FolderLocation(at('backup')), at('standby')];
  fs.mkdirSync(dataDir);
  const standby = new Lease({ location, dataDir, claim: readClaim(dataDir, location.name), leaseMs: 1000 });
  assert.ok(await standby.take(await readHead(location)));
  fs.writeFileSync(at('.threadkeeperrc.json'), JSON.stringify(configOf()));
  const first = new ThreadkeeperProcess(['start'], { cwd: directory.path });
  const hasContinued = async () => (await readHead(location))?.head.newest !== standby.head?.newest;
  await eventually(async () => first.stderr.includes('exiting') || (await hasContinued()));
  assert.is(await first.signal('SIGTERM'), 0, first.stderr);
});

t('a share that hangs holds up neither a start with data nor its stop', async () => {
  await stopUntilLeaseEnds();
  const resume = hangingFile(at('backup/head/1000000'));
  let hasStopped = false;
  const running = open().then(async (runtime) => {
    await order(runtime, 'unsent');
    const isComplete = await runtime.stop();
    hasStopped = true;
    return isComplete;
  });
  await eventually(() => hasStopped, { withinMs: 45_000 }).finally(resume);
  assert.is(await running, false);
  assert.match(logged.join('\n'), /does not respond.*the backup lacks what came after/s);
});

t('SIGTERM ends a start that waits for the lease', async () => {
  await safe(await open({ leaseMs: 3_600_000 }));
  fs.writeFileSync(at('.threadkeeperrc.json'), JSON.stringify(configOf({}, 'standby')));
  const standby = new ThreadkeeperProcess(['start'], { cwd: directory.path });
  await eventually(() => standby.stderr.includes('has the lease'));
  assert.is(await standby.signal('SIGTERM'), 0, standby.stderr);
  assert.is(standby.stdout, '');
});

t('settings that could not work are refused before anything is written', async () => {
  await assert.rejects(() => open({ to: 'data/backup' }), /a folder outside the data directory/);
  await assert.rejects(() => open({ to: 'gs://bucket' }), /s3:\/\/bucket\/path, or a folder/);
  const config = configOf({ to: 's3://bucket/shop', endpoint: 'http://127.0.0.1:1' });
  await assert.rejects(() => start({ config, cwd: directory.path, env: {} }), /set AWS_ACCESS_KEY_ID/);
  const flags = { dataLogDir: 'logs' };
  await assert.rejects(() => start({ config: configOf(), cwd: directory.path, flags }), /all data in one dataDir/);
  assert.equal(fs.readdirSync(directory.path), []);
});

t.run();
