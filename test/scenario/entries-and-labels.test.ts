/** Entries and labels through a pipeline's whole life, with the handler on the pool. A second ensemble of ours is Kafka. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { connectRuntime } from '../../runtime/app/client.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { filesWith } from '../support/marked-files.ts';
import { testPlugin } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/entries and labels');
const directory = makeTemporaryDirectory('entries');
const LARGE = `secret-${'😀'.repeat(1 << 20)}`;
const LABELS = { status: 'secret-label', problem: 'card' };
const APPENDS = 200;
const handler = { use: testPlugin('entries-handler'), threads: 1 };
const chats = { name: 'chats', topic: 'in', handler };
let [clientPort, port, kafkaPort, metricsPort] = [0, 0, 0, 0];
let dataDir = join(directory.path, 'data');
let app: Runtime;

async function restart(more: object = {}): Promise<void> {
  await app?.close();
  const ensemble = { clientPort, replicas: 1, dataDir, ui: { port }, metricsPort };
  app = await start({
    config: { ensemble, propagator: 'log', timeline: { keepMs: 3_600_000 }, pipelines: [chats], ...more },
    log: () => {},
  });
}

async function command(...words: string[]): Promise<string> {
  const { stdout, stderr, exitCode } = await typeCommand([...words, '--client-port', `${clientPort}`]);
  assert.is(exitCode, 0, stderr);
  return stdout;
}

type Reader = Pick<Runtime, 'entries' | 'states' | 'countStates'>;

async function assertWhole(reader: Reader = app, pipeline = 'chats'): Promise<void> {
  const [copy, large, ...numbers] = (await collect(reader.entries(pipeline, 'ada'))).map(({ value }) => value);
  assert.ok(copy === LARGE && large === LARGE);
  assert.equal(
    numbers,
    Array.from({ length: APPENDS }, (_, at) => at + 1),
  );
  assert.equal(await collect(reader.entries(pipeline, 'bob')), [{ name: 'only', value: 1 }]);
  assert.equal(await collect(reader.states(pipeline, { where: LABELS })), [
    { key: 'ada', state: undefined, timers: [], labels: LABELS },
  ]);
  assert.equal(await reader.countStates(pipeline, { by: 'problem' }), { card: 1 });
}

async function fill(writer: Pick<Runtime, 'setState' | 'publish' | 'request'>): Promise<void> {
  await writer.setState('chats', 'ada', { entries: { large: LARGE }, labels: LABELS });
  await writer.setState('chats', 'bob', { entries: { only: 1 } });
  await writer.publish(
    'in',
    Array.from({ length: APPENDS }, () => ({ type: 'append', partitionkey: 'ada' })),
  );
  await writer.request('in', { type: 'copy', partitionkey: 'ada', data: 'large' });
}

t.before(async () => {
  [clientPort = 0, port = 0, kafkaPort = 0, metricsPort = 0] = await findFreePorts(4);
  await restart();
});

t.after(async () => {
  await app.close();
  directory.remove();
});

t('a remote program and the handler write and read entries of 4 MiB, and a backlog sees its own results', async () => {
  const remote = await connectRuntime(`http://127.0.0.1:${port}`);
  try {
    await fill(remote);
    await assertWhole(remote);
  } finally {
    await remote.close();
  }
});

t('the timeline, the command line, the metrics and the page show them', async () => {
  const [appended, copied] = await app.timeline('ada', { limit: 2 });
  assert.equal([appended?.entries, copied?.entries?.[0]?.isCut], [[{ name: 'n/00200', value: 200 }], true]);
  assert.match(await command('events', 'timeline', 'bob'), /entries: only/);
  assert.match(
    await command('status'),
    /chats: 1 key needs attention\n.*threadkeeper events state chats --where problem/,
  );
  assert.match(
    await command('events', 'state', 'chats', '--where', 'problem'),
    /^ada +status=secret-label, problem=card/m,
  );
  assert.match(await command('events', 'count-state', 'chats', '--by', 'problem'), /^card +1$/m);
  assert.match(
    await command('events', 'entries', 'chats', '--key', 'ada', '--reverse', '--limit', '1'),
    /^n\/00200 +200$/m,
  );
  const metrics = async () => await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  await eventually(async () => /pipeline_problem_keys\{.*\} 1/.test(await metrics()));
});

t('an export is whole, and an import brings deleted keys back', async () => {
  const input = await command('events', 'export-state', 'chats');
  for (const key of ['ada', 'bob']) await command('events', 'delete-state', 'chats', '--key', key);
  assert.equal(await collect(app.states('chats')), []);
  const { stdout, stderr } = await runThreadkeeper(
    ['events', 'import-state', 'chats', '--client-port', `${clientPort}`],
    { input },
  );
  assert.is(stdout + stderr, 'imported 2 keys into chats\n');
  await assertWhole();
});

t('they survive more partitions, a restart, a rebuild of the store, and a backup', async () => {
  await (await app.eventLog()).growTopic('in', 13);
  await app.request('in', { type: 'copy', partitionkey: 'ada', data: 'large' });
  await restart();
  await assertWhole();
  await command('backup', join(directory.path, 'backup'));
  dataDir = join(directory.path, 'backup');
  rmSync(join(dataDir, 'stores'), { recursive: true, force: true });
  await restart();
  await assertWhole();
});

t('they move to Kafka, and change there', async () => {
  const cluster = await start({
    config: { ensemble: { replicas: 1, clientPort: 0, inMemory: true, kafkaPort } },
    log: () => {},
  });
  try {
    await command('events', 'move', '--all', '--to', `kafka://127.0.0.1:${kafkaPort}`);
    await restart({ propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}` } } });
    await assertWhole();
    await app.setState('chats', 'ada', { entries: null });
    await fill(app);
    await assertWhole();
  } finally {
    await app.close();
    await cluster.close();
    dataDir = join(directory.path, 'data');
  }
});

t('they follow a rename, an erase leaves no byte of them, and forget removes the rest', async () => {
  await restart({ pipelines: [{ ...chats, name: 'talks', formerly: 'chats' }] });
  await assertWhole(app, 'talks');
  const traces = () => ['secret-', '😀😀', '"ada"'].flatMap((text) => filesWith(dataDir, text));
  assert.not.equal(traces(), []);
  await app.erase('ada');
  assert.equal([traces(), await app.countStates('talks', { by: 'status' })], [[], {}]);
  await restart({ pipelines: [] });
  assert.match(JSON.stringify((await app.status()).leftBehind), /1 key/);
  await command('events', 'forget', 'talks', '--yes');
  await restart({ pipelines: [{ ...chats, topic: 'other' }] });
  assert.equal(await collect(app.states('chats')), []);
});

t.run();
