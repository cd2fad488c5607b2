/** Running and waiting tasks, a request and a stream, through a backup, a move, a seek and `forget`. A second ensemble of ours is Kafka. */

import { once } from 'node:events';
import { join } from 'node:path';
import type { StreamChunk } from '../../core/events/key-streams/stream-reader.ts';
import { defineHandler } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/open tasks');
const directory = makeTemporaryDirectory('open-tasks');
const KEYS = ['running', 'waiting', 'asking'];
let [clientPort, kafkaPort] = [0, 0];
let mayFinish = false;
let app: Runtime;

const request = { topic: 'asked', event: { type: 'ask', partitionkey: 'c' } };
const caller = defineHandler<undefined, string[]>({
  name: 'caller',
  tasks: true,
  create: () => ({
    handle: (_, { key }) => ({ state: [], tasks: { job: key === 'asking' ? { request } : { timeoutMs: 600_000 } } }),
    async runTask(_, { signal, write, checkpoint, resumed }) {
      if (mayFinish) {
        write('last');
        return resumed ?? 'fresh';
      }
      write('kept');
      await checkpoint('resumed');
      write('void');
      return await once(signal, 'abort');
    },
    onTask: ({ result, error, attempt }, { state = [] }) => ({
      state: [...state, `${error?.code ?? result} ${attempt}`],
    }),
  }),
});
const child = defineHandler<undefined, string | null>({
  name: 'child',
  state: true,
  create: () => ({
    handle: ({ type }, { state, replyLater }) =>
      type === 'ask' ? { state: replyLater() } : { replies: [{ to: state, reply: 'replied' }] },
  }),
});
const CALLER = { name: 'caller', topic: 'in', handler: { use: caller, stopTimeoutMs: 50 } };
const CHILD = { name: 'child', topic: 'asked', handler: { use: child } };

async function restart(folder: string, more: object = {}): Promise<void> {
  await app?.close();
  const ensemble = { clientPort, replicas: 1, dataDir: join(directory.path, folder) };
  app = await start({ config: { ensemble, propagator: 'log', pipelines: [CALLER, CHILD], ...more }, log: () => {} });
}

async function command(...words: string[]): Promise<void> {
  const { stderr, exitCode } = await typeCommand([...words, '--client-port', `${clientPort}`]);
  assert.is(exitCode, 0, stderr);
}

async function chunksUntil(last: unknown, after?: StreamChunk): Promise<StreamChunk[]> {
  const chunks: StreamChunk[] = [];
  const reading = app.stream('caller', 'running', { after: after?.id }).subscribe((chunk) => chunks.push(chunk));
  await eventually(() => chunks.at(-1)?.data === last).finally(() => reading.unsubscribe());
  return chunks;
}

/** @returns the chunks of the running task */
async function openTasks(folder: string): Promise<StreamChunk[]> {
  mayFinish = false;
  await restart(folder);
  for (const partitionkey of KEYS) await app.request('in', { type: 'start', partitionkey });
  await eventually(async () => (await app.stateOf('child', 'c')) !== undefined);
  const chunks = await chunksUntil('void');
  const { tasks } = await app.statusOf('caller');
  assert.equal([tasks?.running, tasks?.waiting, tasks?.requests], [1, 1, 1]);
  mayFinish = true;
  return chunks;
}

async function outcomes(): Promise<unknown[]> {
  for (const key of KEYS) await eventually(async () => (await collect(app.tasks('caller', key))).length === 0);
  return (await Promise.all(KEYS.map((key) => app.stateOf('caller', key)))).flat();
}

async function assertContinued([kept, voided]: StreamChunk[]): Promise<void> {
  await app.publish('asked', { type: 'answer', partitionkey: 'c' });
  assert.equal(await outcomes(), ['resumed 1', 'fresh 1', 'replied 1']);
  const chunks = await chunksUntil('done', voided);
  assert.equal(
    chunks.map(({ type, data }) => `${type} ${data}`),
    [`reset ${kept?.id}`, 'data last', 'end done'],
  );
}

t.before(async () => {
  [clientPort = 0, kafkaPort = 0] = await findFreePorts(2);
});

t.after(async () => {
  await app.close();
  directory.remove();
});

t('they continue from a restored backup', async () => {
  const chunks = await openTasks('saved');
  await command('backup', join(directory.path, 'backup'));
  await restart('backup');
  await assertContinued(chunks);
});

t('they continue on Kafka after a move', async () => {
  const chunks = await openTasks('moved');
  const brokers = `127.0.0.1:${kafkaPort}`;
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, kafkaPort };
  const cluster = await start({ config: { ensemble }, log: () => {} });
  try {
    await command('events', 'move', '--all', '--to', `kafka://${brokers}`);
    await restart('moved', { propagator: { use: 'kafka', options: { brokers } } });
    await assertContinued(chunks);
  } finally {
    await app.close();
    await cluster.close();
  }
});

t('a seek repeats a request with the same id, and that one gets the reply', async () => {
  await openTasks('sought');
  await command('events', 'seek', 'caller', 'in', '--to', 'start', '--keep-state');
  const untilState = (text: string) => eventually(async () => String(await app.stateOf('caller', 'asking')) === text);
  await untilState('cancelled 1');
  await app.publish('asked', { type: 'answer', partitionkey: 'c' });
  await untilState('cancelled 1,replied 1');
});

t('forgetting the other pipeline cancels only the request', async () => {
  await openTasks('no-child');
  await restart('no-child', { pipelines: [CALLER] });
  await app.forget('child');
  assert.equal(await outcomes(), ['resumed 1', 'fresh 1', 'cancelled 1']);
});

t('forgetting their own pipeline removes them, and a late reply brings nothing back', async () => {
  const [kept] = await openTasks('no-caller');
  await restart('no-caller', { pipelines: [CHILD] });
  await app.forget('caller');
  await restart('no-caller', { pipelines: [{ ...CALLER, topic: 'other' }, CHILD] });
  await app.request('asked', { type: 'answer', partitionkey: 'c' });
  assert.equal(await outcomes(), [undefined, undefined, undefined]);
  assert.equal(
    (await chunksUntil(null, kept)).map(({ type }) => type),
    ['reset'],
  );
});

t.run();
