/** `threadkeeper backup` as users run it. The load is in faults/backup-under-load, and the interruptions are in unit/…/backup/copy. */

import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { TOPIC_DEFAULTS } from '../../core/events/topics/topic-settings.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import type { BackupReport } from '../../runtime/cli/backup.ts';
import { AdminClient } from '../../runtime/kit/admin/admin-client.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import {
  type Ended,
  runThreadkeeper,
  startThreadkeeper,
  ThreadkeeperProcess,
} from '../support/threadkeeper-process.ts';
import { visibleIn } from '../support/topic-progress.ts';

const t = suite('programs/cli backup');
const directory = makeTemporaryDirectory('cli-backup');
const running: Runtime[] = [];
const at = (name: string): string => join(directory.path, name);

t.after.each(async () => {
  for (const runtime of running.splice(0)) await runtime.close();
});
t.after(() => directory.remove());

async function startOn(name: string, more: object = {}): Promise<Runtime> {
  const ensemble = { clientPort: 0, replicas: 1, dataDir: at(name), ...more };
  const runtime = await start({ config: { ensemble }, log: () => undefined });
  running.push(runtime);
  return runtime;
}

function runBackup({ clientPorts: [port] }: Runtime, name: string, ...flags: string[]): Promise<Ended> {
  return runThreadkeeper(['backup', name, '--client-port', String(port), ...flags], { cwd: directory.path });
}

async function backUp(runtime: Runtime, name: string): Promise<BackupReport> {
  const { exitCode, stdout, stderr } = await runBackup(runtime, name, '--json');
  assert.is(exitCode, 0, stderr);
  return JSON.parse(stdout);
}

async function publish(runtime: Runtime, topic: string, count: number): Promise<void> {
  await (await runtime.eventLog()).openTopic(topic, { ...TOPIC_DEFAULTS, partitions: 2 });
  const event = (_: unknown, n: number) => ({ type: 'order', partitionkey: `k${n}`, data: 'x'.repeat(1000) });
  await runtime.publish(topic, Array.from({ length: count }, event));
}

function linksIn(name: string): readonly string[] {
  return readdirSync(at(name), { recursive: true, encoding: 'utf8' }).filter((path) => path.includes('@backup.'));
}

t('a repeated backup copies what is new, also has topics that nothing has opened, and starts as it is', async () => {
  const earlier = await startOn('data');
  await publish(earlier, 'idle', 1000);
  await publish(earlier, 'deleted', 1);
  await earlier.close();
  const runtime = await startOn('data');
  const { stdout } = await runBackup(runtime, 'nightly');
  assert.match(stdout, /nightly holds the backup of .*topics: 2, partitions: 4\)\n.* MiB copied; writers paused for/);
  await (await runtime.eventLog()).deleteTopic('deleted');
  await publish(runtime, 'idle', 10);
  await runtime.client().create('/greeting', 'hello');
  const { bytes, copiedBytes } = await backUp(runtime, 'nightly');
  assert.ok(copiedBytes > 10_000 && copiedBytes < bytes / 20, `${copiedBytes} of ${bytes}`);
  await eventually(() => linksIn('data').length === 0);
  await publish(runtime, 'idle', 5);
  assert.is(statSync(at('nightly')).mode & 0o777, 0o700);
  assert.equal(readdirSync(at('nightly/events')), ['idle']);
  await assert.rejects(() => startOn('nightly', { replicas: 3 }), /it holds a single server/);
  assert.ok(existsSync(at('nightly/threadkeeper.backup')), 'a refused start leaves it a backup');
  const restored = await startOn('nightly');
  assert.is(await visibleIn(restored, 'idle'), 1010);
  assert.is(String(Buffer.from((await restored.client().getData('/greeting')).data ?? [])), 'hello');
  const refused = await runBackup(runtime, 'nightly');
  assert.is(refused.exitCode, 1);
  assert.match(refused.stderr, /a process was started on it: choose a new or empty folder/);
});

t('a backup waits for a replica that hangs, and restores with a separate log directory', async () => {
  const runtime = await startOn('three', { replicas: 3, dataLogDir: at('three-logs') });
  await publish(runtime, 'orders', 20);
  await Promise.all([runtime.freezeReplica('leader', 4000), backUp(runtime, 'of-three')]);
  await runtime.close();
  for (const replica of [1, 2, 3]) {
    const [from, to] = [at(`of-three/${replica}/version-2`), at(`new-logs/${replica}/version-2`)];
    mkdirSync(to, { recursive: true });
    for (const name of readdirSync(from)) if (name.startsWith('log.')) renameSync(join(from, name), join(to, name));
  }
  assert.is(await visibleIn(await startOn('of-three', { replicas: 3, dataLogDir: at('new-logs') }), 'orders'), 20);
});

t('a start removes the links of a backup during which the process was killed', async () => {
  const runtime = await startOn('linked');
  await publish(runtime, 'orders', 1);
  const client = await AdminClient.connect(runtime.clientPorts[0] ?? 0);
  await client.stream('backup.hold').next();
  cpSync(at('linked'), at('killed'), { recursive: true, filter: (path) => !path.includes('threadkeeper.lock') });
  client.close();
  assert.ok(linksIn('killed').length > 0);
  await startOn('killed');
  assert.equal(linksIn('killed'), []);
});

t('a backup waits for a stopped partition, and fails on damage that the process has found', async () => {
  const earlier = await startOn('hurt');
  await publish(earlier, 'orders', 20);
  await earlier.close();
  const metadata = at('hurt/events/orders/0/partition.metadata');
  const sound = readFileSync(metadata);
  writeFileSync(metadata, 'version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ\n');
  truncateSync(at(`hurt/events/orders/1/${'0'.repeat(20)}.log`), 100);
  const [port] = (await startOn('hurt')).clientPorts;
  const run = new ThreadkeeperProcess(['backup', at('of-hurt'), '--client-port', String(port)], {});
  await eventually(() => run.stderr.includes('waiting: partition orders/0 is stopped: '));
  writeFileSync(metadata, sound);
  assert.is(await run.ended, 1, run.stderr);
  assert.match(run.stderr, /orders\/1\/0+\.log\n.* are lost\n.*events losses orders/);
});

t('an ensemble in memory has no backup, and a start on the folder of the failed run refuses', async () => {
  const runtime = await startOn('unused', { inMemory: true });
  const { exitCode, stderr } = await runBackup(runtime, 'failed');
  assert.is(exitCode, 1);
  assert.match(stderr, /keeps its data in memory/);
  await assert.rejects(() => startOn('failed'), /it holds an incomplete backup: run threadkeeper backup again/);
  writeFileSync(at('file'), '');
  assert.match((await runBackup(runtime, 'file')).stderr, /file is not a directory/);
  await runtime.close();
  assert.is((await runBackup(runtime, 'nothing')).exitCode, 3);
  assert.not.ok(existsSync(at('nothing')));
});

t('verify accepts a backup, and notices a partition that is gone from it', async () => {
  const runtime = await startOn('verified');
  await publish(runtime, 'orders', 100);
  await backUp(runtime, 'checked');
  const verify = () => runThreadkeeper(['verify', 'checked'], { cwd: directory.path });
  assert.match((await verify()).stdout, /no damage\n$/);
  renameSync(at('checked/events/orders/1'), at('gone'));
  const { exitCode, stdout } = await verify();
  assert.is(exitCode, 1);
  assert.match(stdout, /orders\/1\/0+\.log\n +the backup wrote \d+ bytes, and none are there/);
});

t(
  'the folder of a backup needs no hard links, and a data directory without them is refused with the reason',
  async () => {
    const nodeArgs = ['--import', new URL('../support/no-hard-links.js', import.meta.url).href];
    const options = { cwd: directory.path, nodeArgs };
    const runtime = await startOn('linked');
    await publish(runtime, 'orders', 10);
    const saved = await runThreadkeeper(['backup', 'stick', '--client-port', String(runtime.clientPorts[0])], options);
    assert.is(saved.exitCode, 0, saved.stderr);
    const args = ['--data-dir', 'stick', '--replicas', '1', '--client-port', '0'];
    const restored = await startThreadkeeper(args, options);
    try {
      assert.match((await runThreadkeeper(['start', ...args], options)).stderr, `process ${restored.pid}`);
      const refused = await runThreadkeeper(
        ['backup', 'other', '--client-port', String(restored.clientPorts[0])],
        options,
      );
      assert.is.not(refused.exitCode, 0);
      assert.match(refused.stderr, /stick\S* has no hard links.*stop the process and copy/);
    } finally {
      await restored.kill9();
    }
  },
);

t.run();
