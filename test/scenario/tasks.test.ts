/** Tasks on real threads, disks and sockets. */

import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { TASK_VALUE_MAX } from '../../core/events/tasks/task-record.ts';
import { defineHandler } from '../../core/hooks/index.ts';
import { connectRuntime } from '../../runtime/app/client.ts';
import { type KeyTask, type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('scenario/tasks');
const LOCAL = { clientPort: 0, replicas: 1 };
const runtimes: Runtime[] = [];
const directory = makeTemporaryDirectory('tasks');

t.after.each(async () => {
  for (const runtime of runtimes.splice(0).reverse()) await runtime.close();
});
t.after(() => directory.remove());

async function open(
  ensemble: object,
  { handler = {}, ...pipeline }: { handler?: object; [name: string]: unknown } = {},
) {
  const settings = { use: testPlugin('task-handler'), stopTimeoutMs: 300, retry: { attempts: 1 }, ...handler };
  const pipelines = [{ name: 'jobs', topic: 'in', propagator: 'log', handler: settings, ...pipeline }];
  const runtime = await start({ config: { ensemble, pipelines }, log: () => {} });
  runtimes.push(runtime);
  return runtime;
}

const send = (runtime: Runtime, key: string, type: string, data?: unknown) =>
  runtime.request('in', { type, partitionkey: key, data }, { timeoutMs: 60_000 });
const events = (runtime: Runtime, command: string, input = '') =>
  runThreadkeeper(['events', command, 'jobs', '--client-port', runtime.connectString.replace(/.*:/, '')], { input });
const untilState = (runtime: Runtime, key: string, state: unknown, pipeline = 'jobs') =>
  eventually(async () => isDeepStrictEqual(await runtime.stateOf(pipeline, key), state));

/** Starts the task `wait`, and resolves once it has its checkpoint. */
async function startWaiting(runtime: Runtime, key: string): Promise<void> {
  await send(runtime, key, 'start', { wait: {} });
  await eventually(async () => {
    const { entries } = await runtime.pipelines.keys.tasks('jobs', { key, after: null, limit: 1, raw: true });
    return JSON.stringify(entries).includes('"value"');
  });
}

t(
  "on the pool, a task runs on its key's thread, is listed and aborted remotely, and does not spoil a stop",
  async () => {
    const [port = 0] = await findFreePorts(1);
    const handler = { threads: 2, idleMs: 1000 };
    const runtime = await open({ ...LOCAL, inMemory: true, ui: { port } }, { propagator: 'memory', handler });
    await startWaiting(runtime, 'ada');
    const keys = range(10, (n) => `k${n}`);
    // Only a running task ties a key to its thread. Any other key leaves a thread that a busy machine holds up.
    await Promise.all(keys.map((key) => startWaiting(runtime, key)));
    await Promise.all(keys.map((key) => send(runtime, key, 'start', { same: {} })));
    for (const key of keys) await untilState(runtime, key, { same: true });
    const remote = await connectRuntime(`http://127.0.0.1:${port}`);
    const listed: KeyTask[] = [];
    for await (const task of remote.tasks('jobs', 'ada')) listed.push(task);
    await remote.setState('jobs', 'ada', { tasks: { wait: null } });
    await remote.close();
    assert.equal(
      listed.map(({ name, status }) => [name, status]),
      [['wait', 'running']],
    );
    await untilState(runtime, 'ada', { wait: 'cancelled' });
    await startWaiting(runtime, 'bob');
    assert.is(await runtime.stop(), true);
  },
);

t('a task or an event that ends its thread fails, and costs other tasks no attempt', async () => {
  const runtime = await open({ ...LOCAL, inMemory: true });
  await startWaiting(runtime, 'ada');
  await assert.rejects(send(runtime, 'eve', 'exit'), /ended its own thread/);
  await send(runtime, 'bob', 'start', { exit: {} });
  await eventually(async () => /one at a time/.test((await runtime.statusOf('jobs')).tasks?.reason ?? ''));
  await send(runtime, 'ada', 'go');
  await untilState(runtime, 'ada', { wait: 'attempt 1, resumed' });
  await untilState(runtime, 'bob', { exit: 'crashed' });
});

t('a task continues after a stop, a lost store and a rename, and after an export and import', async () => {
  const ensemble = { ...LOCAL, dataDir: join(directory.path, 'data') };
  const first = await open(ensemble);
  await startWaiting(first, 'ada');
  const { stdout: exported } = await events(first, 'export-state');
  assert.is(await first.stop(), true);
  rmSync(join(ensemble.dataDir, 'stores'), { recursive: true });
  const renamed = await open(ensemble, { name: 'work', formerly: 'jobs' });
  await send(renamed, 'ada', 'go');
  await untilState(renamed, 'ada', { wait: 'attempt 1, resumed' }, 'work');
  const other = await open({ ...LOCAL, inMemory: true });
  for (const _ of [1, 2])
    assert.is((await events(other, 'import-state', exported)).stdout, 'imported 1 keys into jobs\n');
  assert.is(await other.stateOf('jobs', 'ada'), undefined);
  await send(other, 'ada', 'go');
  await untilState(other, 'ada', { wait: 'attempt 1, resumed' });
});

async function importInto(target: Runtime, source: Runtime, edit = (text: string) => text): Promise<void> {
  const exported = await events(source, 'export-state');
  const imported = await events(target, 'import-state', edit(exported.stdout));
  assert.equal([exported.stderr, imported.stderr], ['', '']);
}

t('the largest checkpoint is exported and imported, also with three bytes for each character', async () => {
  const largest = '語'.repeat(TASK_VALUE_MAX - 2);
  let isSaved = false;
  const use = defineHandler({
    name: 'large',
    tasks: true,
    create: () => ({
      handle: () => ({ tasks: { job: { data: '語'.repeat(200_000) } } }),
      async runTask(_, { resumed, checkpoint, signal }) {
        if (resumed !== undefined) return resumed === largest;
        await checkpoint(largest);
        isSaved = true;
        return await once(signal, 'abort');
      },
      onTask: ({ result }) => ({ state: result }),
    }),
  });
  const openOne = () => open({ ...LOCAL, inMemory: true }, { handler: { use } });
  const [source, target] = [await openOne(), await openOne()];
  await send(source, 'ada', 'start');
  await eventually(() => isSaved);
  await importInto(target, source);
  await untilState(target, 'ada', true);
});

t('an imported timer keeps its trace and priority', async () => {
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`;
  const at = Date.UTC(3000, 0);
  const use = defineHandler({
    name: 'timers',
    state: true,
    create: () => ({
      handle: () => ({ timers: { remind: { at } } }),
      onTimer: (_, { event }) => ({ state: `${event.traceparent} ${event.priority}` }),
    }),
  });
  const openOne = () => open({ ...LOCAL, inMemory: true }, { handler: { use, priorities: true } });
  const [source, target] = [await openOne(), await openOne()];
  await source.request('in', { type: 'start', partitionkey: 'ada', traceparent, priority: 1 });
  await importInto(target, source, (text) => text.replace(`${at}`, '0'));
  await eventually(async () => (await target.stateOf('jobs', 'ada')) !== undefined);
  assert.is(await target.stateOf('jobs', 'ada'), `${traceparent} 1`);
});

t('over kafka, tasks move only when their process stops, and the largest results and settings fit', async () => {
  const [port = 0] = await findFreePorts(1);
  const server = await start({ config: { ensemble: { ...LOCAL, inMemory: true, kafkaPort: port } }, log: () => {} });
  runtimes.push(server);
  const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${port}`, partitions: 2 } };
  const join = () =>
    open(
      { connect: server.connectString, name: 'shop', storeDir: directory.path },
      { propagator, handler: { threads: 0 } },
    );
  const keys = range(8, String);
  const first = await join();
  for (const key of keys) await startWaiting(first, key);
  const untilShared = (...all: Runtime[]) =>
    eventually(async () => {
      const found = await Promise.all(all.map((one) => one.statusOf('jobs')));
      const isShared = found.every(({ partitions }) => partitions?.own === 2 / all.length);
      return isShared && found.every(({ tasks }, at) => tasks?.running === (at === 0 ? keys.length : 0));
    });
  // Their partition goes and comes back, while all tasks keep running in the first process.
  for (let round = 0; round < 3; round += 1) {
    const other = await join();
    await untilShared(first, other);
    await other.stop();
    await untilShared(first);
  }
  const second = await join();
  assert.is(await first.stop(), true);
  for (const key of keys) await send(second, key, 'go');
  for (const key of keys) await untilState(second, key, { wait: 'attempt 1, resumed' });
  const each = (value: unknown) => Object.fromEntries(range(999, String).map((name) => [name, value]));
  await send(second, 'e', 'start', { ...each({}), large: {} });
  await untilState(second, 'e', { ...each(true), large: 4_000_000 });
});

t.run();
