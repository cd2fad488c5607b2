/** What a restore means for offsets, stores of keys and state on Kafka. test/interop has readers outside the process. */

import fs from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from '../../core/hooks/index.ts';
import { readHead } from '../../runtime/app/data/continuous-backup/lease.ts';
import { openLocation } from '../../runtime/app/data/continuous-backup/open-location.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { followTopic } from '../../runtime/events/topics/consume/topic-follow.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('scenario/restore');

const runtimes: Runtime[] = [];
let directory: TemporaryDirectory;
let logged: string[] = [];

t.before.each(() => {
  directory = makeTemporaryDirectory('restore');
  logged = [];
});
t.after.each(async () => {
  for (const runtime of runtimes.splice(0).reverse()) await runtime.close();
  directory.remove();
});

const LOG = { use: 'log', options: { partitions: 1, dedupeMs: 3_600_000 } };
const counter = defineHandler({
  name: 'count',
  state: true,
  create: () => ({ handle: (_, { state }) => ({ state: Number(state ?? 0) + 1 }) }),
});

async function open(propagator: object = LOG, ensemble: object = {}, isEmpty = false): Promise<Runtime> {
  const pipelines = isEmpty ? [] : [{ name: 'count', topic: 'in', handler: counter }];
  const config = { ensemble: { clientPort: 0, replicas: 1, dataDir: 'data', ...ensemble }, propagator, pipelines };
  const runtime = await start({ config: config as never, cwd: directory.path, log: (_, text) => logged.push(text) });
  runtimes.push(runtime);
  return runtime;
}

async function add(runtime: Runtime, ...keys: string[]): Promise<void> {
  await runtime.publish(
    'in',
    keys.map((partitionkey) => ({ type: 'add', partitionkey })),
  );
}

async function countsOf(runtime: Runtime): Promise<readonly unknown[]> {
  await runtime.request('in', { type: 'add', partitionkey: 'last' }, { timeoutMs: 90_000 });
  await eventually(async () => (await runtime.pipelines.lag('count')) === 0);
  return await Promise.all(['ada', 'bob'].map((key) => runtime.stateOf('count', key)));
}

async function backUp({ clientPorts }: Runtime): Promise<void> {
  const { exitCode, stderr } = await runThreadkeeper(['backup', 'nightly', '--client-port', String(clientPorts[0])], {
    cwd: directory.path,
  });
  assert.is(exitCode, 0, stderr);
}

async function restore(runtime: Runtime): Promise<void> {
  await runtime.close();
  fs.rmSync(join(directory.path, 'data'), { recursive: true });
  fs.cpSync(join(directory.path, 'nightly'), join(directory.path, 'data'), { recursive: true });
}

t(
  'no offset is used twice, however often a backup is restored, and lag, dedupeMs and the store stay right',
  async () => {
    const first = { type: 'add', id: 'first', partitionkey: 'ada' };
    const reopen = () => open(LOG, { storeDir: 'stores' });
    let runtime = await reopen();
    await runtime.publish('in', first);
    await countsOf(runtime);
    await backUp(runtime);
    await runtime.erase('ada');
    let highest = 1;
    for (const _ of [1, 2]) {
      await restore(runtime);
      runtime = await reopen();
      await runtime.pipelines.pause('count');
      await add(runtime, 'bob', 'bob');
      await runtime.close();
      runtime = await reopen();
      await runtime.publish('in', first);
      assert.is(await runtime.pipelines.lag('count'), 2);
      await runtime.pipelines.resume('count');
      assert.equal(await countsOf(runtime), [1, 2]);
      const offsets: number[] = [];
      await readVisible(runtime, 'in', ({ offset }) => offsets.push(offset));
      assert.ok((offsets[2] ?? 0) > highest + 100_000, `${offsets}`);
      highest = Math.max(...offsets);
    }
    assert.match(logged.join('\n'), /acknowledged after 2\d+-.* is lost.*erased since then are back/);
    assert.match(logged.join('\n'), /after cron, forward or operators, may get new ids, unless you set idFrom/);
    assert.not.match(logged.join('\n'), /are lost|were removed/);
  },
);

t('the backup has the jump before any event, and a reader in the gap waits for the next one', async () => {
  const backup = { to: join(directory.path, 'backup'), leaseMs: 1000 };
  const first = await open(LOG, { backup });
  await add(first, 'ada');
  await first.close();
  fs.rmSync(join(directory.path, 'data'), { recursive: true });
  const runtime = await open(LOG, { backup });
  const found = await readHead(await openLocation({ ...backup, endpoint: null, region: null, env: {} }));
  const topic = await (await runtime.eventLog()).openTopic('in');
  assert.is((await topic.partition(0).read(7, 1000))?.next, 7);
  await add(runtime, 'bob');
  const from = { topicId: topic.id, offsets: [7] };
  const seen: unknown[] = [];
  for await (const { gaps, deliveries } of followTopic({ open: async () => topic, from, signal: AbortSignal.abort() }))
    seen.push(...gaps, ...deliveries.map(({ offset }) => offset));
  assert.equal(seen, ['a restore has undone the events of partition 0 from offset 1 on', found?.head.firstOffset]);
});

t('an erased key does not come back from an old storeDir', async () => {
  const old = await open(LOG, { storeDir: 'old' });
  await add(old, 'ada', 'bob');
  await countsOf(old);
  await old.close();
  const erasing = await open(LOG, { storeDir: 'new' });
  await erasing.erase('ada');
  await erasing.close();
  assert.equal(await countsOf(await open(LOG, { storeDir: 'old' })), [undefined, 1]);
});

async function openKafka() {
  const [kafkaPort] = await findFreePorts(1);
  const broker = await open(LOG, { dataDir: 'kafka', kafkaPort }, true);
  const kafka = (more: object = {}) => ({
    use: 'kafka',
    options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1, ...more },
  });
  return { broker, kafka };
}

for (const before of [[], ['ada']]) {
  t(
    `state on Kafka goes back with the offsets, to a backup ${before.length > 0 ? 'with' : 'without'} state`,
    async () => {
      const { kafka } = await openKafka();
      let runtime = await open(kafka());
      await add(runtime, ...before);
      if (before.length > 0) await countsOf(runtime);
      await backUp(runtime);
      for (const round of [1, 2]) {
        await add(runtime, 'ada', 'bob');
        await countsOf(runtime);
        await restore(runtime);
        runtime = await open(kafka());
        assert.equal(await countsOf(runtime), [before.length + round, round]);
      }
      await runtime.close();
      assert.equal(await countsOf(await open(kafka())), [before.length + 2, 2]);
    },
  );
}

t('if Kafka has compacted the earlier state, the pipeline waits, and both ways out work', async () => {
  const { broker, kafka } = await openKafka();
  const log = await broker.eventLog();
  const first = await open(kafka());
  await add(first, 'ada');
  await countsOf(first);
  await backUp(first);
  const state = (await log.openTopic('count.state')).partition(0);
  const before = (await state.writtenEnd()) ?? 0;
  await add(first, 'ada');
  await countsOf(first);
  await restore(first);
  // What compaction would remove.
  const keys = ['threadkeeper.commit', 'k/0/ada', 'k/0/last'];
  await state.erase({ rule: { keys, content: { type: 'events' } }, before, isDryRun: false });

  const refusing = await open(kafka());
  await eventually(async () =>
    JSON.stringify(await refusing.status()).includes('compaction has removed the earlier state'),
  );
  await refusing.close();
  const keeping = await open(kafka({ afterRestore: 'keep' }));
  assert.equal(await countsOf(keeping), [3, undefined]);

  await restore(keeping);
  await log.deleteTopic('count.state');
  await log.seek('in', 'count', 'start');
  assert.equal(await countsOf(await open(kafka())), [2, undefined]);
});

t('a new ensemble finds the state on Kafka before its first write', async () => {
  const { kafka } = await openKafka();
  const first = await open(kafka());
  await add(first, 'ada', 'ada');
  await countsOf(first);
  await first.close();
  assert.is(await (await open(kafka(), { dataDir: 'new' })).stateOf('count', 'ada'), 2);
});

t.run();
