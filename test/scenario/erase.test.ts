/** `runtime.erase`: a marked key goes down every path, and is erased under load. */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import kafkajs, { Kafka, logLevel, Partitioners } from 'kafkajs';
import { type Configuration, type Runtime, start } from 'threadkeeper';
import { connectRuntime } from 'threadkeeper/client';
import { defineGenerator, defineHandler } from 'threadkeeper/plugin';
import { defineWorkflow } from 'threadkeeper/workflow';
import { storeEvent } from '../../core/events/state/record-format.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { LINKS_PREFIX } from '../../runtime/app/data/directory/folder.ts';
import { verifyDirectory } from '../../runtime/app/data/directory/verify-directory.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { filesWith } from '../support/marked-files.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/erase');
const directory = makeTemporaryDirectory('erase');
t.after(() => directory.remove());

const HOUR_MS = 3_600_000;
const customer = { use: testPlugin('customer-handler'), threads: 0, concurrency: 4, timeoutMs: HOUR_MS };
const is = (type: string) => ({ part: 'type', is: type });
const OPERATORS = [
  { use: 'dedupe', options: { by: ['partitionkey', 'id'] } },
  { use: 'lookup', options: { table: is('row') } },
  { use: 'join', options: { left: is('mail'), right: is('never'), withinMs: HOUR_MS } },
  { use: 'window', options: { session: { gapMs: HOUR_MS } } },
];

function shop(name: string, ensemble: Configuration['ensemble'] = {}) {
  const dataDir = join(directory.path, name);
  const config = {
    ensemble: { clientPort: 0, replicas: 1, dataDir, ...ensemble },
    propagator: 'log',
    timeline: { keepMs: HOUR_MS },
    topics: { items: { partitions: 3 }, mails: {}, totals: {} },
    pipelines: [
      { name: 'carts', topic: 'items', handler: customer },
      { name: 'parking', topic: 'items', handler: { ...customer, onPoison: 'park' as const } },
      { name: 'sums', topic: 'items', operators: OPERATORS, to: 'totals' },
    ],
  };
  return { dataDir, config, run: () => start({ config, log: () => {} }) };
}

/** Random, so that no compression of the store's tables hides it. */
const newMark = (): string => randomBytes(12).toString('hex');
const statusOf = (runtime: Runtime, name: string) =>
  runtime.pipelines.status().pipelines.find((one) => one.name === name);

/** Each event has an id and data of its own, so that the mark shows even where the key is missing. */
async function useEveryPath(runtime: Runtime, key: string, data: string): Promise<void> {
  const event = (type: string) => ({ type, partitionkey: key, data });
  const letters = runtime.pipelines.deadLetters('carts').length;
  assert.is(
    await runtime.request('items', { ...event('ask'), id: data }, { pipeline: 'carts', onDuplicate: 'reply' }),
    data,
  );
  await runtime.cancel('carts', { key, id: 'unknown' });
  const delayed = { ...event('add'), notbefore: new Date(Date.now() + HOUR_MS).toISOString() };
  await runtime.publish('items', [event('row'), event('mail'), delayed, event('fail'), event('retry'), event('add')]);
  await eventually(() => runtime.pipelines.deadLetters('carts').length > letters);
  await eventually(() => runtime.pipelines.parked('parking').some((parked) => parked.key === key));
}

function kafkaAt(port: number | null | undefined): Kafka {
  return new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING });
}

async function sendCompressed(kafka: Kafka, mark: string): Promise<void> {
  const messages = [mark, 'kim', mark].map((key) => ({ key, value: JSON.stringify(key.repeat(20)), partition: 0 }));
  const record = { topic: 'items', messages, compression: kafkajs.CompressionTypes.GZIP };
  const createPartitioner = Partitioners.DefaultPartitioner;
  const producer = kafka.producer({ transactionalId: 'shop', idempotent: true, createPartitioner });
  await producer.connect();
  for (const end of ['commit', 'abort'] as const) {
    const transaction = await producer.transaction();
    await transaction.send(record);
    await transaction[end]();
  }
  await producer.disconnect();
}

/** Reads until each partition has delivered an event with the key `end`. @returns `key partition/offset` of all others */
async function readWithKafka(kafka: Kafka, groupId: string): Promise<readonly string[]> {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({
    topic: 'items',
    messages: [0, 1, 2].map((partition) => ({ key: groupId, value: '0', partition })),
  });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 50 });
  const seen: string[] = [];
  await consumer.subscribe({ topic: 'items', fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message }) => void seen.push(`${message.key} ${partition}/${message.offset}`),
  });
  await eventually(() => seen.filter((line) => line.startsWith(groupId)).length === 3);
  await consumer.disconnect();
  return seen;
}

function startLoad(runtime: Runtime): () => Promise<number> {
  let [count, isOn] = [0, true];
  const running = (async () => {
    for (; isOn; count += 1) {
      const events = ['a', 'b', 'c', 'd', 'e'].map((key) => ({
        type: 'add',
        partitionkey: `load-${key}`,
        data: count,
      }));
      await Promise.all([
        runtime.publish('items', events),
        runtime.request('items', { type: 'add', partitionkey: 'asker' }, { pipeline: 'carts' }),
      ]);
    }
  })();
  return async () => {
    isOn = false;
    await running;
    return count;
  };
}

t('a marked key is in no file after an erase under load, and everything else is still there', async () => {
  const { dataDir, run } = shop('marked', { replicas: 3, kafkaPort: 0 });
  const [mark, running] = [newMark(), newMark()];
  let runtime = await run();
  try {
    const kafka = kafkaAt((await runtime.status()).replicas[0]?.kafkaPort);
    await useEveryPath(runtime, 'bob', 'of bob');
    await useEveryPath(runtime, mark, `data-${mark}`);
    await sendCompressed(kafka, mark);
    await runtime.publish(
      'items',
      ['add', 'hang', 'add'].map((type) => ({ type, partitionkey: running, data: running })),
    );
    const refused = runtime
      .request('items', { type: 'ask', partitionkey: running }, { pipeline: 'carts' })
      .catch(String);
    await eventually(() => statusOf(runtime, 'carts')?.running === 1);
    const before = await readWithKafka(kafka, 'before');
    const marked = filesWith(dataDir, mark).map((path) => path.split('/')[1]);
    for (const topic of ['items', 'mails', 'carts.state', 'carts.dead-letters', 'parking.state', 'sums.state'])
      assert.ok(marked.includes(topic), `${topic} has the mark before the erase`);

    assert.ok((await runtime.timeline(mark)).length > 0);
    const stopLoad = startLoad(runtime);
    await eventually(() => runtime.stateOf('carts', 'load-a'));
    const { left } = await runtime.erase([mark, running], { topics: ['mails'] });
    assert.equal([filesWith(dataDir, mark), filesWith(dataDir, running)], [[], []]);
    assert.equal(await runtime.timeline(mark), []);
    const rounds = await stopLoad();
    assert.match(String(await refused), /its key was erased/);
    assert.equal(
      left.map(({ kind }) => kind),
      ['topics', 'copies'],
    );

    const after = await readWithKafka(kafka, 'after');
    const isOld = (line: string): boolean => !/^(load-|asker|after)/.test(line);
    const others = before.filter((line) => !line.includes(mark) && !line.includes(running));
    assert.equal(after.filter(isOld).sort(), others.sort());
    assert.is(after.filter((line) => line.startsWith('load-')).length, 5 * rounds);
    for (const isRestarted of [false, true]) {
      if (isRestarted) runtime = await run();
      await eventually(async () => (await runtime.stateOf<number[]>('carts', 'load-e'))?.at(-1) === rounds - 1);
      await eventually(
        () => runtime.pipelines.parked('parking').length === 1 && runtime.pipelines.deadLetters('carts').length === 1,
      );
      assert.equal(await runtime.stateOf('carts', 'bob'), ['of bob', 'of bob', 'of bob']);
      assert.equal(
        [await runtime.stateOf('carts', mark), await runtime.stateOf('carts', running)],
        [undefined, undefined],
      );
      assert.is(statusOf(runtime, 'carts')?.stored, 3);
      await runtime.stop();
    }
    assert.equal([filesWith(dataDir, mark), filesWith(dataDir, running)], [[], []]);
    assert.equal(verifyDirectory({ directory: dataDir, logDirectory: dataDir, onProgress: () => {} }).findings, []);
  } finally {
    await runtime.stop();
  }
});

t('unread events never start, a later event starts afresh, and other pipelines keep their key', async () => {
  const [port, password] = [await findFreePortRun(1), 'a password'];
  const { dataDir, run } = shop('remote', { ui: { port, password } });
  const runtime = await run();
  const remote = await connectRuntime(`http://127.0.0.1:${port}`, { password, log: () => {} });
  const ask = (data: string) =>
    remote.request('items', { type: 'add', partitionkey: '42', data }, { pipeline: 'carts' });
  try {
    await ask('old');
    await runtime.pipelines.pause('carts');
    await remote.publish(
      'items',
      Array.from({ length: 3000 }, () => ({ type: 'add', partitionkey: '42', data: 'unread' })),
    );
    await runtime.pipelines.drain('parking');
    const aside = join(dataDir, 'events/items/0/00000000000000000000.log.cut-61');
    mkdirSync(join(aside, '..'), { recursive: true });
    writeFileSync(aside, 'torn');
    const preview = await remote.erase('42', { pipelines: ['carts'], dryRun: true });
    assert.equal(
      preview.topics.map(({ topic, records }) => `${topic} ${records}`),
      ['carts.state 2', 'items 3001'],
    );
    assert.equal(await remote.stateOf('carts', '42'), ['old']);
    const { left } = await remote.erase('42', { pipelines: ['carts'] });
    assert.equal(
      left.map(({ kind }) => kind),
      ['file', 'pipeline', 'pipeline', 'topics', 'copies'],
    );
    await runtime.pipelines.resume('carts');
    await ask('new');
    assert.equal(await remote.stateOf('carts', '42'), ['new']);
    // Its timer is always due, running or being committed.
    await remote.request('items', { type: 'loop', partitionkey: 'restless', data: 'loop' }, { pipeline: 'carts' });
    await remote.erase('restless');
    assert.equal([await remote.stateOf('carts', 'restless'), filesWith(dataDir, 'restless')], [undefined, []]);
    assert.is((await remote.stateOf<unknown[]>('parking', '42'))?.length, 3);
    await eventually(async () => (await runtime.pipelines.lag('carts')) === 0);
    await assert.rejects(remote.erase('42', { pipelines: ['cart'] }), /there is no pipeline cart /);
    await assert.rejects(remote.erase('42', { topics: ['item'] }), /there is no topic item/);
    await assert.rejects(runtime.erase(['']), /non-empty string/);
  } finally {
    await remote.close();
    await runtime.stop();
  }
});

t('the next start finishes an erase that a kill has interrupted; the command line previews and asks', async () => {
  const { dataDir, config, run } = shop('killed');
  const marks = [newMark(), newMark(), newMark()];
  let runtime = await run();
  for (const mark of marks) await useEveryPath(runtime, mark, mark);
  await runtime.stop();
  const [early = '', killed = '', typed = ''] = marks;
  const intent = join(dataDir, 'events/@erasing.json');
  // What a crash leaves right after the first step.
  writeFileSync(
    intent,
    JSON.stringify({ keys: [early], pipelines: ['carts', 'parking', 'sums'], topics: ['mails'], ends: null }),
  );
  const file = join(directory.path, 'killed.json');
  writeFileSync(file, JSON.stringify(config));
  const process = await startThreadkeeper([file]);
  try {
    const erase = (...words: string[]) =>
      typeCommand(['events', 'erase', ...words, '--topic', 'mails', '--client-port', `${process.clientPorts[0]}`]);
    await eventually(() => !existsSync(intent));
    assert.equal(filesWith(dataDir, early), []);
    assert.match(
      (await erase(typed, '--dry-run')).stdout,
      /^ {2}items: 7 records$.*^left: backups.*^nothing was erased$/ms,
    );
    assert.ok(filesWith(dataDir, typed).length > 0);
    assert.is(JSON.parse((await erase(typed, '--yes', '--json')).stdout).erased, true);
    assert.equal(filesWith(dataDir, typed), []);
    // An erase waits for the links of a backup, so it cannot end before the kill.
    mkdirSync(join(dataDir, 'events', `${LINKS_PREFIX}test`));
    const erasing = erase('--prefix', killed.slice(0, 8), '--yes');
    await eventually(() => JSON.parse(readFileSync(intent, 'utf8')).ends !== null, { everyMs: 1 });
    await process.kill9();
    await erasing;
  } finally {
    await process.kill9();
  }
  runtime = await run();
  try {
    assert.equal(
      marks.flatMap((mark) => filesWith(dataDir, mark)),
      [],
    );
    assert.is(await runtime.stateOf('carts', killed), undefined);
  } finally {
    await runtime.stop();
  }
});

/** Starts these pipelines, runs `use`, and stops. */
/** Not strict, because some tests remove a handler that has data. */
async function during(name: string, pipelines: readonly object[], use: (runtime: Runtime) => Promise<unknown>) {
  const { config, dataDir } = shop(name);
  const runtime = await start({ config: { ...config, pipelines, strict: false } as object, log: () => {} });
  await use(runtime).finally(() => runtime.stop());
  return dataDir;
}

const CARTS = { name: 'carts', topic: 'items', handler: customer };

t('a renamed pipeline loses the dead letters of all its names, and other keys can still be redriven', async () => {
  const mark = newMark();
  for (const names of [{}, { name: 'baskets', formerly: 'carts' }, { name: 'bags', formerly: 'baskets' }]) {
    await during('renamed', [{ ...CARTS, ...names }], async (runtime) => {
      for (const partitionkey of ['bob', mark])
        await assert.rejects(runtime.request('items', { type: 'fail', partitionkey }), /it fails/);
    });
  }
  const dataDir = await during('renamed', [{ ...CARTS, name: 'bags' }], async (runtime) => {
    await runtime.erase(mark);
    assert.is((await runtime.pipelines.redrive({ pipeline: 'bags' })).redriven, 3);
  });
  assert.equal(filesWith(dataDir, mark), []);
});

t('it empties the stores that a changed storeDir or a removed handler has left', async () => {
  for (const name of ['storeDir', 'handler']) {
    const mark = newMark();
    await during(name, [CARTS], (runtime) => runtime.request('items', { type: 'add', partitionkey: mark }));
    const { config, dataDir } = shop(name, name === 'storeDir' ? { storeDir: join(directory.path, 'stores') } : {});
    const pipelines = [name === 'storeDir' ? CARTS : { name: 'carts', topic: 'items' }];
    const runtime = await start({ config: { ...config, pipelines, strict: false }, log: () => {} });
    await runtime.erase(mark, { topics: ['items'] }).finally(() => runtime.stop());
    assert.equal(filesWith(dataDir, mark), [], name);
  }
});

t('it warns of replies without a key only if there are some, also right after a start', async () => {
  const kindsLeft = async (runtime: Runtime) => (await runtime.erase('ada')).left.map(({ kind }) => kind);
  const { config, dataDir } = shop('replies');
  for (const [name, reply] of Object.entries({ keyed: { partitionkey: 'bob' }, keyless: {} })) {
    const topics = { ...config.topics, 'carts.replies': { partitions: 1 } };
    const ensemble = { ...config.ensemble, dataDir: join(dataDir, name) };
    const writer = await start({ config: { ...config, ensemble, topics, pipelines: [] }, log: () => {} });
    await writer.publish('carts.replies', { type: 'threadkeeper.reply', ...reply }).finally(() => writer.stop());
    await during(`replies/${name}`, [CARTS], async (runtime) => {
      assert.is((await kindsLeft(runtime)).includes('replies'), name === 'keyless', name);
    });
  }
});

t('it removes the older state that an earlier release left a key with', async () => {
  const [merged, split] = [newMark(), newMark()];
  const recordsOf = (key: string) =>
    [0, 1].map((partition) => storeEvent({ type: 'key', partition, key, text: `[null,["${key}"]]` }, newMark()));
  const dataDir = await during('older', [CARTS], async (runtime) => {
    await runtime.request('items', { type: 'add', partitionkey: 'bob' });
    await (await runtime.eventLog()).publish('carts.state', [merged, split].flatMap(recordsOf));
  });
  rmSync(join(dataDir, 'stores'), { recursive: true });
  await during('older', [CARTS], async (runtime) => {
    await runtime.erase(split);
    await runtime.request('items', { type: 'add', partitionkey: merged });
    assert.equal(await runtime.stateOf('carts', `${merged} (older state from partition 0)`), [merged]);
    await runtime.erase(merged);
  });
  assert.equal([filesWith(dataDir, merged), filesWith(dataDir, split)], [[], []]);
});

t('a start that finds a timer overdue does not copy its key to a znode', async () => {
  const mark = newMark();
  await during('overdue', [CARTS], (runtime) =>
    runtime.request('items', { type: 'loop', partitionkey: mark, data: 'loop' }),
  );
  assert.equal(filesWith(await during('overdue', [CARTS], (runtime) => runtime.erase(mark)), mark), []);
});

t(
  'it removes finished and waiting runs of a workflow with their replies, so the same request starts afresh',
  async () => {
    const [done, waiting] = [newMark(), newMark()];
    let steps = 0;
    const workflow = defineWorkflow({
      name: 'order',
      startOn: 'placed',
      async run({ data }, { key, step, waitFor }) {
        const count = await step('count', () => ++steps);
        if (data === 'wait') await waitFor('approved', { timeoutMs: HOUR_MS });
        return `${key} ${count}`;
      },
    });
    const pipelines = [{ name: 'orders', topic: 'items', handler: { use: workflow } }];
    await during('runs', pipelines, async (runtime) => {
      const place = () =>
        runtime.request('items', { type: 'placed', id: 'once', partitionkey: done }, { onDuplicate: 'reply' });
      assert.equal([await place(), await place()], [`${done} 1`, `${done} 1`]);
      const caller = runtime.request('items', { type: 'placed', partitionkey: waiting, data: 'wait' });
      const refusal = caller.catch(({ reason, message }) => `${reason}: ${message}`);
      await eventually(async () => JSON.stringify(await runtime.timeline(waiting)).includes('approved'));
      await runtime.erase([done, waiting]);
      assert.match(String(await refusal), /^cancelled: .*its key was erased/);
      const { dataDir } = shop('runs');
      assert.equal([filesWith(dataDir, done), filesWith(dataDir, waiting)], [[], []]);
      assert.is(await place(), `${done} 3`);
    });
  },
);

t('a continuous backup follows erases under load, and restores everything but the erased keys', async () => {
  const backup = { to: join(directory.path, 'backup'), everyMs: 100, leaseMs: 1000 };
  const { dataDir, config } = shop('backed-up', { backup });
  const lines: string[] = [];
  const run = () => start({ config, log: (_, line) => lines.push(line) });
  const marks = [newMark(), newMark()];
  let runtime = await run();
  try {
    for (const key of ['bob', ...marks]) await useEveryPath(runtime, key, key);
    const stopLoad = startLoad(runtime);
    for (const mark of marks) {
      const nowMs = Date.now();
      await eventually(async () => ((await runtime.status()).backup?.safeAtMs ?? 0) > nowMs);
      await runtime.erase(mark, { topics: ['mails'] });
      assert.equal(filesWith(dataDir, mark), []);
    }
    const rounds = await stopLoad();
    const history = await runtime.timeline('bob', { pipeline: 'sums' });
    await runtime.stop();
    rmSync(dataDir, { recursive: true });
    runtime = await run();
    await eventually(async () => (await runtime.stateOf<number[]>('carts', 'load-e'))?.at(-1) === rounds - 1);
    assert.equal(await runtime.stateOf('carts', 'bob'), ['bob', 'bob', 'bob']);
    const ended = (entries: typeof history) => entries.filter(({ cursor }) => cursor !== undefined);
    assert.ok(ended(history).length > 0);
    assert.equal(ended(await runtime.timeline('bob', { pipeline: 'sums' })), ended(history));
  } finally {
    await runtime.stop();
  }
  assert.equal(
    marks.flatMap((mark) => filesWith(dataDir, mark)),
    [],
  );
  assert.equal(
    lines.filter((line) => /backup.*(fail|lacks)|damage/.test(line)),
    [],
  );
  assert.equal(verifyDirectory({ directory: dataDir, logDirectory: dataDir, onProgress: () => {} }).findings, []);
});

for (const by of ['key', 'prefix']) {
  t(
    `over Kafka, by ${by}, it deletes the state, skips the backlog, discards dead letters, writes tombstones, and says what stays`,
    async () => {
      const ensemble = { clientPort: 0, replicas: 1, inMemory: true };
      const broker = await start({ config: { ensemble: { ...ensemble, kafkaPort: 0 } }, log: () => {} });
      const brokers = [`127.0.0.1:${(await broker.status()).replicas[0]?.kafkaPort}`];
      const dataDir = join(directory.path, `kafka-${by}`);
      const runtime = await start({
        config: {
          ensemble: { clientPort: 0, replicas: 1, dataDir },
          propagator: { use: 'kafka', options: { brokers } },
          topics: { table: { cleanup: 'compact' } },
          pipelines: [{ name: 'carts', topic: 'items', handler: customer }],
        },
        log: () => {},
      });
      const mark = newMark();
      const add = (data: string) => ({ type: 'add', partitionkey: mark, data });
      try {
        await runtime.request('items', add('old'));
        for (const partitionkey of [mark, 'bob', mark])
          await assert.rejects(runtime.request('items', { type: 'fail', partitionkey }), /it fails/);
        await runtime.pipelines.pause('carts');
        await runtime.publish('items', add('unread'));
        await runtime.publish('table', add('row'));
        const { left } = await runtime.erase(by === 'key' ? mark : { prefix: mark.slice(0, 8) }, { topics: ['table'] });
        assert.equal(filesWith(dataDir, mark), []);
        const withTombstones = left.flatMap(
          ({ detail }) => /^topic (\S+) is external: it gets/.exec(detail)?.[1] ?? [],
        );
        assert.equal(withTombstones, ['table', 'carts.state']);
        assert.ok(left.some(({ detail }) => detail.startsWith('topic items is external: it keeps the records. Your')));
        const { events } = await (await (await broker.eventLog()).reader('table')).read(0, 0, 1 << 20);
        assert.equal(
          events.map(({ event }) => [event.partitionkey, event.data]),
          [
            [mark, 'row'],
            [mark, undefined],
          ],
        );
        await runtime.pipelines.resume('carts');
        await runtime.request('items', add('new'));
        assert.equal(await runtime.stateOf('carts', mark), ['new']);
        const { letters } = await runtime.pipelines.redrive({ pipeline: 'carts' });
        assert.equal(
          letters.map(({ event }) => propertiesOf(event).partitionkey),
          ['bob'],
        );
      } finally {
        await runtime.stop();
        await broker.stop();
      }
    },
  );
}

/** Each key starts a child in the other pipeline, without end, beside a task that never ends. */
function breeder(name: string, other: string) {
  const use = defineHandler({
    name,
    tasks: true,
    entries: true,
    create: () => ({
      handle({ partitionkey = '' }) {
        const child = partitionkey.replace(/\d+$/, (number) => String(Number(number) + 1));
        const request = { topic: other, event: { type: 'born', partitionkey: child } };
        return { state: child, entries: { child }, reply: child, tasks: { child: { request }, slow: {} } };
      },
      runTask: (_, { signal }) => once(signal, 'abort'),
      onTask: ({ key }) => ({ state: `${key} has heard` }),
    }),
  });
  return { name, topic: name, handler: { use, limits: { perTenant: {} } } };
}

t('a tenant is in no file after an erase by prefix, although its children keep creating keys', async () => {
  const [port, password, mark] = [await findFreePortRun(1), 'a password', newMark()];
  const { dataDir, config } = shop('tenant', { ui: { port, password } });
  const pipelines = [...config.pipelines, breeder('odd', 'even'), breeder('even', 'odd')];
  const runtime = await start({ config: { ...config, pipelines }, log: () => {} });
  const remote = await connectRuntime(`http://127.0.0.1:${port}`, { password, log: () => {} });
  const [prefix, neighbour] = [`"${mark}"/`, `"${mark.slice(0, -1)}"/cart`];
  try {
    await useEveryPath(runtime, `${prefix}cart`, mark);
    await useEveryPath(runtime, neighbour, 'kept');
    await runtime.publish('mails', { type: 'mail', partitionkey: `${prefix}stateless` });
    const { found } = await remote.erase({ prefix }, { topics: ['mails'], dryRun: true });
    assert.equal(found, { count: 2, examples: [`${prefix}cart`, `${prefix}stateless`] });
    await runtime.publish(
      'odd',
      ['a', 'b', 'c'].map((line) => ({ type: 'born', partitionkey: `${prefix}${line}1` })),
    );
    await eventually(() => runtime.stateOf('odd', `${prefix}c5`));
    await remote.erase({ prefix }, { topics: ['mails'] });
    assert.equal(filesWith(dataDir, mark), []);
    for (const name of ['odd', 'even']) await runtime.pipelines.drain(name);
    assert.equal(await runtime.stateOf('carts', neighbour), ['kept', 'kept', 'kept']);
  } finally {
    await remote.close();
    await runtime.stop();
  }
  assert.equal(filesWith(dataDir, mark), []);
});

t('an erase keeps the events that share records with its own in a backlog, also while no handler runs', async () => {
  const [mark, handled] = [newMark(), [] as unknown[]];
  const use = ({ data }: { readonly data?: unknown }): void => void handled.push(data);
  const jobs = (limits: object) => [{ name: 'jobs', topic: 'jobs', handler: { use, limits } }];
  const silent = defineGenerator({ name: 'silent', async *generate() {} });
  const held = jobs({ perSecond: 0.0001, perTenant: {} });
  const events = Array.from({ length: 200 }, (_, n) => ({
    type: 'job',
    partitionkey: `${n % 2 ? mark : 'b'}/${n}`,
    data: n,
  }));
  const untilStored = (runtime: Runtime, count: number) =>
    eventually(() => runtime.pipelines.status().pipelines[0]?.stored === count);
  await during('packs', held, async (runtime) => {
    await runtime.publish('jobs', events);
    await untilStored(runtime, 199);
  });
  await during('packs', [{ name: 'jobs', topic: 'jobs', generator: silent }], async (runtime) => {
    const { left } = await runtime.erase({ prefix: mark }, { topics: [] });
    assert.match(JSON.stringify(left), 'jobs.state keeps events that were read ahead');
  });
  const dataDir = await during('packs', held, async (runtime) => {
    await untilStored(runtime, 198);
    await runtime.erase({ prefix: mark });
  });
  assert.equal(filesWith(dataDir, mark), []);
  rmSync(join(dataDir, 'stores'), { recursive: true });
  await during('packs', jobs({}), (runtime) => runtime.pipelines.drain('jobs'));
  const kept = handled.map(Number).filter((n, at) => n % 2 === 0 || at >= 2);
  assert.equal(
    kept.sort((a, b) => a - b),
    Array.from({ length: 100 }, (_, n) => 2 * n),
  );
});

t.run();
