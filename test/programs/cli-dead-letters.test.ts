/** `threadkeeper events dlq` as somebody types it: what pipelines gave up, in memory and in a topic, and its way back. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import {
  type Ended,
  runThreadkeeper,
  startThreadkeeper,
  ThreadkeeperProcess,
} from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const typed = suite('programs/cli dead letters');

const directory = makeTemporaryDirectory('cli-dead-letters');
let running: ThreadkeeperProcess;

typed.before(async () => {
  const file = join(directory.path, 'events.json');
  const handler = { use: testPlugin('faulty-handler'), threads: 0, retry: { attempts: 1 } };
  const propagator = { use: 'log', options: { partitions: 2 } };
  const pipelines = [
    { name: 'billing', topic: 'orders', propagator, handler: { ...handler, deadLetter: { topic: 'unbilled' } } },
    { name: 'notes', topic: 'notes', propagator: { use: 'memory' }, handler },
    { name: 'mended', topic: 'mended', propagator },
    { name: 'wordy', topic: 'wordy', handler },
  ];
  writeFileSync(file, JSON.stringify({ ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines }));
  running = await startThreadkeeper([file]);
  // Four that fail, of two keys and two causes, and one that does not.
  const bad = (id: string, how: string) => ({
    specversion: '1.0',
    id,
    type: 'order',
    partitionkey: id.slice(0, 2),
    data: { do: how },
  });
  const orders = [
    bad('k1-a', 'throw'),
    bad('k2-a', 'never'),
    bad('k1-b', 'throw'),
    bad('k1-c', 'ok'),
    bad('k2-b', 'throw'),
  ];
  for (const topic of ['orders', 'notes'])
    await printed(['produce', topic, ...orders.map((order) => JSON.stringify(order))]);
  for (const pipeline of ['billing', 'notes']) await eventually(async () => (await listed(pipeline)).matched === 4);
});

typed.after(async () => {
  await running.kill9();
  directory.remove();
});

async function events(words: readonly string[]): Promise<Ended> {
  return await typeCommand(['events', ...words, '--client-port', String(running.clientPorts[0])]);
}

async function printed(words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await events(words);
  assert.equal([exitCode, stderr], [0, '']);
  return stdout;
}

interface Listed {
  readonly from: string;
  readonly matched: number;
  readonly letters: readonly {
    readonly event: { readonly id: string };
    readonly cause: { readonly message: string };
  }[];
}

interface ShownLetter {
  readonly event: { readonly data: unknown };
  readonly attempts: number;
  readonly cause: { readonly stack: string };
}

async function listed(pipeline: string, ...words: readonly string[]): Promise<Listed> {
  return JSON.parse(await printed(['dlq', 'list', pipeline, '--json', ...words]));
}

async function idsOf(pipeline: string, ...words: readonly string[]): Promise<readonly string[]> {
  return (await listed(pipeline, ...words)).letters.map(({ event }) => event.id).sort();
}

typed('what was given up is listed with place, key and cause, from the topic for it or from memory', async () => {
  const fromTopic = await printed(['dlq', 'list', 'billing']);
  assert.match(fromTopic, /^time +place +id +type +key +attempts +plugin +cause\n/);
  assert.match(fromTopic, /^\S+ +orders\/\d:\d +k2-a +order +k2 +1 +faulty +.*told never to do it$/m);
  assert.match(fromTopic, /\n4 of 4 dead letters in the topic match; redriven ones do not count\n$/);
  assert.match(await printed(['dlq', 'list', 'notes']), /\n4 of 4 dead letters in memory match; 4 since the start\n$/);
  assert.match(await printed(['dlq', 'list', 'mended']), /\n0 of 0 dead letters in memory match; 0 since the start\n$/);
});

typed('filters have to hold all at once, and a limit is told', async () => {
  for (const pipeline of ['billing', 'notes']) {
    assert.equal(await idsOf(pipeline, '--filter', 'key=k1'), ['k1-a', 'k1-b']);
    assert.equal(await idsOf(pipeline, '--filter', 'key=k2', '--filter', 'cause=told to throw'), ['k2-b']);
    assert.equal(await idsOf(pipeline, '--filter', 'key='), []);
    assert.equal(await idsOf(pipeline, '--filter', 'since=2999-01-01T00:00:00Z'), []);
  }
  assert.match(
    await printed(['dlq', 'list', 'notes', '--limit', '1']),
    /\n4 of 4 dead letters in memory match, shown: the first 1; 4 since the start\n$/,
  );
});

typed('a letter is shown whole; one that is not there is an error', async () => {
  const shown: ShownLetter = JSON.parse(await printed(['dlq', 'show', 'billing', '--filter', 'id=k2-a']));
  assert.equal([shown.event.data, shown.attempts], [{ do: 'never' }, 1]);
  assert.match(shown.cause.stack, /^NonRetryableError: told never to do it\n {4}at .*faulty-handler/);
  const { exitCode, stderr } = await events(['dlq', 'show', 'billing', '--filter', 'id=nobody']);
  assert.is(exitCode, 1);
  assert.match(stderr, /pipeline billing has no such dead letter: 0 of 4 dead letters in the topic match/);
});

typed('a list that no terminal shows cuts nothing', async () => {
  await printed(['produce', 'wordy', JSON.stringify({ do: 'nonsense' })]);
  await eventually(async () => (await listed('wordy')).matched === 1);
  const message = (await listed('wordy')).letters[0]?.cause.message ?? '';
  assert.ok(message.length > 80, message);
  assert.ok((await printed(['dlq', 'list', 'wordy'])).includes(`  ${message}\n`));
});

typed(
  'a dry run counts and moves nothing; a redrive sends each letter on its way once, to where it is told',
  async () => {
    for (const pipeline of ['billing', 'notes']) {
      const dry = await printed(['dlq', 'redrive', pipeline, '--filter', 'key=k1', '--dry-run']);
      assert.match(dry, /^\d examined, 2 match, 2 would be redriven\n$/);
      const to = ['--to', 'mended', '--rate', '1000'];
      const done = await printed(['dlq', 'redrive', pipeline, '--filter', 'key=k1', ...to]);
      assert.match(done, /^\d examined, 2 match, 2 redriven\n$/);
      assert.equal(await idsOf(pipeline), ['k2-a', 'k2-b']);
    }
    const tail = await printed(['tail', 'mended', '--from', 'start', '--json']);
    const ids = tail
      .trimEnd()
      .split('\n')
      .map((line) => (JSON.parse(line) as { event: { id: string } }).event.id);
    assert.equal([...ids].sort(), ['k1-a~r1', 'k1-a~r1', 'k1-b~r1', 'k1-b~r1']);
  },
);

typed('disconnecting during a redrive ends it, and unsent dead letters stay where they are', async () => {
  const port = String(running.clientPorts[0]);
  const words = ['events', 'dlq', 'redrive', 'notes', '--rate', '0.1', '--to', 'mended', '--client-port', port];
  const redriving = new ThreadkeeperProcess(words, {});
  await eventually(async () => {
    const tail = await printed(['tail', 'mended', '--from', 'start']);
    return tail.trimEnd().split('\n').length === 5;
  });
  await redriving.signal('SIGINT');
  await eventually(async () => (await events(['dlq', 'list', 'notes'])).exitCode === 0);
  assert.equal(await idsOf('notes'), ['k2-b']);
});

typed('a discard counts and asks, and removes only the letters that match', async () => {
  const discard = ['dlq', 'discard', 'billing'];
  assert.is(await printed([...discard, '--dry-run']), '2 examined, 2 match, 2 would be discarded\n');
  const port = ['--client-port', String(running.clientPorts[0])];
  const refused = await runThreadkeeper(['events', ...discard, ...port], { input: 'n\n' });
  assert.is(refused.exitCode, 1);
  assert.match(refused.stderr, /Discard 2 dead letters of billing\?.*answer yes, or add --yes/s);
  assert.is(await printed([...discard, '--filter', 'id=k2-b', '--yes']), '2 examined, 1 match, 1 discarded\n');
  assert.equal(await idsOf('billing'), ['k2-a']);
  const report = JSON.parse(await printed(['dlq', 'discard', 'notes', '--yes', '--json']));
  assert.equal([report, await idsOf('notes')], [{ from: 'memory', examined: 1, matched: 1, discarded: 1 }, []]);
});

typed('invalid filters, rates and names are refused', async () => {
  for (const [words, code, problem] of [
    [['list', 'billing', '--filter', 'colour=red'], 2, /expected FIELD=VALUE with one of type, key/],
    [['list', 'billing', '--filter', 'id=a', '--filter', 'id=b'], 2, /id is given twice/],
    [['list', 'billing', '--filter', 'since=yesterday'], 2, /since: expected a time such as/],
    [['redrive', 'billing', '--rate', '0'], 2, /expected a number above 0/],
    [['redrive', 'billing', '--to', 'nowhere'], 1, /no pipeline has the topic nowhere/],
    [['redrive', 'biling'], 1, /there is no pipeline biling \(pipelines: billing, notes, mended, wordy\)/],
    [['list', 'biling'], 1, /there is no pipeline biling/],
  ] as const) {
    const { exitCode, stderr } = await events(['dlq', ...words]);
    assert.is(exitCode, code, words.join(' '));
    assert.match(stderr, problem);
  }
});

typed.run();
