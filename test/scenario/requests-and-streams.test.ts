/** Requests between keys, and streams, on real threads, disks and sockets. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { defineHandler } from '../../core/hooks/index.ts';
import { connectRuntime } from '../../runtime/app/client.ts';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import { type Runtime, type RuntimeOperations, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('scenario/requests-and-streams');
const LOCAL = { clientPort: 0, replicas: 1 };
const INLINE = { use: testPlugin('asking-handler'), stopTimeoutMs: 300, timeoutMs: 180_000, threads: 0 };
const PARENT = { name: 'parent', topic: 'in', handler: INLINE };
const CHILD = { name: 'child', topic: 'jobs', handler: INLINE };
const WITH_RETRY = [1, null, 1, 2, 'done'];
const opened: { close(): Promise<unknown> }[] = [];
const directory = makeTemporaryDirectory('streams');

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});
t.after(() => directory.remove());

async function closing<Open extends (typeof opened)[number]>(opening: Promise<Open>): Promise<Open> {
  opened.push(await opening);
  return await opening;
}

const optionsOf = (
  ensemble: object,
  pipelines: Configuration['pipelines'] = [PARENT, CHILD],
  propagator = { use: 'log' },
) => ({
  config: { ensemble, propagator, pipelines },
  log: () => {},
});
const open = (...options: Parameters<typeof optionsOf>) => closing(start(optionsOf(...options)));
const go = (runtime: RuntimeOperations, key: string) => runtime.publish('jobs', { type: 'go', partitionkey: key });
const events = (runtime: Runtime, words: readonly string[], input = '') =>
  runThreadkeeper(['events', ...words, '--client-port', runtime.connectString.replace(/.*:/, '')], { input });

/** Resolves once the other key works on it. @returns the data of its stream, which keeps growing */
async function ask(runtime: RuntimeOperations, from: string, to: string): Promise<unknown[]> {
  const seen: unknown[] = [];
  runtime.stream('child', to).subscribe(({ data }) => seen.push(data));
  await runtime.publish('in', { type: 'ask', partitionkey: from, data: to });
  await eventually(() => seen.length > 0);
  return seen;
}

async function outcomeOf(runtime: RuntimeOperations, key: string): Promise<unknown> {
  await eventually(async () => (await runtime.stateOf('parent', key)) !== undefined);
  return await runtime.stateOf('parent', key);
}

t('on the pool, a request and a remote reader continue after a stop, a lost store and a rename', async () => {
  const [port = 0] = await findFreePorts(1);
  const ensemble = { ...LOCAL, dataDir: join(directory.path, 'remote'), ui: { port } };
  const onPool = [PARENT, CHILD].map((one) => ({ ...one, handler: { ...INLINE, threads: 1 } }));
  const first = await open(ensemble, onPool);
  const remote = await closing(connectRuntime(`http://127.0.0.1:${port}`));
  const seen = await ask(remote, 'ada', 'x');
  assert.is(await first.stop(), true);
  rmSync(join(ensemble.dataDir, 'stores'), { recursive: true });
  const second = await open(
    ensemble,
    onPool.map((one) => ({ ...one, name: `new-${one.name}`, formerly: one.name })),
  );
  await go(second, 'x');
  await eventually(() => seen.includes('done'));
  assert.equal([seen, await outcomeOf(second, 'ada')], [WITH_RETRY, 'for ada']);
});

t("a guest's response continues when the guest takes over", async () => {
  const options = optionsOf({ ...LOCAL, dataDir: join(directory.path, 'joined') });
  const [owner, guest] = [await closing(joinRuntime(options)), await closing(joinRuntime(options))];
  const { body } = guest.streamResponse('child', 'x', new Request('http://localhost/'));
  await ask(guest, 'ada', 'x');
  await owner.stop();
  await go(guest, 'x');
  const seen: unknown[] = [];
  for await (const bytes of body ?? []) {
    for (const json of Buffer.from(bytes)
      .toString()
      .match(/(?<=^data: ).*/gm) ?? [])
      seen.push(JSON.parse(json).data);
    if (seen.includes('done')) break;
  }
  assert.equal([seen, await outcomeOf(guest, 'ada')], [WITH_RETRY, 'for ada']);
});

t('a request continues after an export and import, and ends when the other pipeline is forgotten', async () => {
  const ensemble = { ...LOCAL, dataDir: join(directory.path, 'forgotten') };
  const [first, other] = [await open(ensemble), await open({ ...LOCAL, inMemory: true })];
  await ask(first, 'ada', 'x');
  for (const name of ['parent', 'child'])
    await events(other, ['import-state', name], (await events(first, ['export-state', name])).stdout);
  await go(other, 'x');
  assert.is(await outcomeOf(other, 'ada'), 'for ada');
  await first.stop();
  const alone = await open(ensemble, [PARENT]);
  await events(alone, ['forget', 'child', '--yes']);
  assert.is(await outcomeOf(alone, 'ada'), 'the request to child was cancelled: its pipeline was forgotten');
});

t('an import gives readers the chunks before the checkpoint, without those that a retry has voided', async () => {
  let isWritten = false;
  const use = defineHandler({
    name: 'writing',
    tasks: true,
    create: () => ({
      handle: () => ({ tasks: { write: {} } }),
      async runTask(_, { attempt, write, checkpoint }) {
        if (!isWritten) {
          write(`line\n${attempt}`);
          await checkpoint(attempt);
        }
        write(isWritten ? 'new' : 'void');
        if (attempt === 1) throw new Error('again');
        isWritten = true;
        await new Promise(() => {});
      },
    }),
  });
  const pipelines = [{ ...CHILD, handler: { ...INLINE, use } }];
  const [first, other] = [
    await open({ ...LOCAL, inMemory: true }, pipelines),
    await open({ ...LOCAL, inMemory: true }, pipelines),
  ];
  await go(first, 'x');
  await eventually(() => isWritten);
  await events(other, ['import-state', 'child'], (await events(first, ['export-state', 'child'])).stdout);
  const seen: { id: string; data: unknown }[] = [];
  other.stream('child', 'x').subscribe((chunk) => seen.push(chunk));
  await eventually(() => seen.at(-1)?.data === 'new');
  assert.equal(
    seen.map(({ data }) => data),
    ['line\n1', 'line\n2', seen[1]?.id, 'new'],
  );
});

for (const use of ['log', 'kafka']) {
  t(`over ${use}, a request ends if its event is dropped unread, and one that was taken keeps waiting`, async () => {
    const [port = 0] = await findFreePorts(1);
    const brokers = `127.0.0.1:${port}`;
    if (use === 'kafka') await open({ ...LOCAL, inMemory: true, kafkaPort: port }, []);
    const propagator = { use, options: { partitions: 1, ...(use === 'kafka' && { brokers }) } };
    const reopen = () => open({ ...LOCAL, dataDir: join(directory.path, use) }, undefined, propagator);
    const first = await reopen();
    await ask(first, 'ada', 'x');
    await first.pause('child');
    await first.request('in', { type: 'ask', partitionkey: 'bob', data: 'y' });
    if (use === 'log') await events(first, ['seek', 'child', 'jobs', '--to', 'end']);
    await first.stop();
    if (use === 'kafka') {
      const admin = new Kafka({ brokers: [brokers], logLevel: logLevel.NOTHING }).admin();
      await admin.connect();
      await admin.fetchTopicOffsets('jobs');
      await admin
        .deleteTopicRecords({ topic: 'jobs', partitions: [{ partition: 0, offset: '-1' }] })
        .finally(() => admin.disconnect());
    }
    const second = await reopen();
    await second.resume('child');
    assert.match(String(await outcomeOf(second, 'bob')), 'its event is gone');
    await go(second, 'x');
    assert.is(await outcomeOf(second, 'ada'), 'for ada');
  });
}

t('over kafka, replies and chunks reach the other process', async () => {
  const [port = 0] = await findFreePorts(1);
  const server = await open({ ...LOCAL, inMemory: true, kafkaPort: port }, []);
  const kafka = { use: 'kafka', options: { brokers: `127.0.0.1:${port}`, partitions: 2 } };
  const ensemble = { connect: server.connectString, name: 'shop', storeDir: directory.path };
  const [first, second] = [await open(ensemble, undefined, kafka), await open(ensemble, undefined, kafka)];
  const pairs = ['aa', 'bd', 'db', 'ee', 'cf', 'gg'];
  const streams = await Promise.all(pairs.map(([from = '', to = '']) => ask(first, from, to)));
  for (const one of [first, second])
    await eventually(async () => Boolean((await one.statusOf('child')).tasks?.running));
  await Promise.all(pairs.map(([, to = '']) => go(second, to)));
  for (const [from = ''] of pairs) assert.is(await outcomeOf(first, from), `for ${from}`);
  await eventually(() => streams.every((seen) => seen.includes('done')));
  for (const seen of streams) assert.equal(seen.slice(seen.lastIndexOf(null) + 1), [1, 2, 'done']);
});

t.run();
