/**
 * A running process loses what it cannot do much without: its data directory, free descriptors, room for its own output. It
 * goes on as far as it can, and all of it goes on when that is over. Real processes.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect, type ObservableClient } from '../../runtime/client/index.ts';
import { askAdmin } from '../support/ask-admin.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { type CommandOptions, startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

/** The holder of a data directory looks after its lock every five seconds. */
const LONGER_THAN_A_LOOK_MS = 6000;
const RECOVERY_MS = 120_000;
const TICKING = { use: 'load', options: { count: 100_000, keys: 2, perSecond: 20 } };

const t = suite('faults/lost resources');
let directory: TemporaryDirectory;
let running: ThreadkeeperProcess;
let client: ObservableClient;

t.before.each(() => {
  directory = makeTemporaryDirectory('lost-resources');
});

t.after.each(async () => {
  client.detach();
  await running.kill9();
  directory.remove();
});

async function start(options: CommandOptions = {}, args = ['--no-pipelines']): Promise<void> {
  const env = { THREADKEEPER_CLIENT_PORT: '0' };
  running = await startThreadkeeper(args, { ...options, cwd: directory.path, env });
  client = connect(running.connectString, { retry: { type: 'untilElapsed', elapsedMsMax: RECOVERY_MS } });
  await client.create('/before', 'kept');
}

/** Writes and reads all the time, for longer than the holder of a lock leaves it alone. */
async function useForAWhile(): Promise<void> {
  const untilMs = performance.now() + LONGER_THAN_A_LOOK_MS;
  for (let count = 0; performance.now() < untilMs; count++) {
    const path = await client.create('/during-', String(count), { mode: 'persistentSequential' });
    assert.is(Buffer.from((await client.getData(path)).data ?? []).toString(), String(count));
    await pause(100);
  }
}

t('a replica whose directory is removed does not end the others, and fetches everything when it restarts', async () => {
  await start();
  rmSync(join(directory.path, 'data', '1'), { recursive: true });
  await useForAWhile();
  await askAdmin(running.clientPorts[0] ?? 0, 'kill', { replica: 1 });
  const line = /\[replica 1\] .*version-2 was removed; fetching the history from the other replicas/;
  await eventually(() => line.test(running.stderr));
  const first = connect(`127.0.0.1:${running.clientPorts[0]}`);
  assert.is(Buffer.from((await first.getData('/before')).data ?? []).toString(), 'kept');
  first.detach();
  assert.is(await running.signal('SIGTERM'), 0, running.stderr);
});

t('a process whose whole data directory is removed exits with 1 and the cause', async () => {
  await start();
  rmSync(join(directory.path, 'data'), { recursive: true });
  assert.is(await running.ended, 1, running.stderr);
  assert.match(running.stderr, 'was deleted, so new writes would be lost');
});

t('clients that use up all descriptors cost the others nothing; when they have gone, new ones get in', async () => {
  await start({ shell: 'ulimit -n 130 && exec "$@"' });
  // All that it loads by the way is loaded by then.
  await askAdmin(running.clientPorts[0] ?? 0, 'status');
  const crowd = Array.from({ length: 300 }, (_, index) => {
    return net.connect(running.clientPorts[index % 3] ?? 0, '127.0.0.1').on('error', () => undefined);
  });
  await useForAWhile();
  for (const socket of crowd) socket.destroy();
  const late = connect(running.connectString);
  await late.connected();
  late.detach();
  assert.is(await running.signal('SIGTERM'), 0, running.stderr);
  assert.not.match(running.stderr, /restarting/, 'a replica ended');
});

t('an ensemble whose log has no room, and whose output nobody reads any more, serves on', async () => {
  const lines = { pipelines: [{ name: 'p', topic: 't', generator: TICKING, handler: { use: 'log', threads: 0 } }] };
  writeFileSync(join(directory.path, '.threadkeeperrc.json'), JSON.stringify(lines));
  // Every write to it fails as on a full disk.
  await start({ shell: `exec "$@" 2>${existsSync('/dev/full') ? '/dev/full' : '/dev/null'}` }, []);
  await eventually(() => running.stdout.split('\n').length > 5);
  running.stopReading();
  await askAdmin(running.clientPorts[0] ?? 0, 'kill', { replica: 1 });
  await useForAWhile();
  assert.is(await running.signal('SIGTERM'), 0);
});

t.run();
