/** A change log on Kafka with a partition for each one of the input (E573, E574). A second ensemble of ours is Kafka. */

import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { readStateEvent } from '../../core/events/operators/state-log.ts';
import { groupRootPath } from '../../core/events/topics/names.ts';
import { defineHandler, defineOperator } from '../../core/hooks/index.ts';
import type { ScanStart } from '../../core/hooks/steps.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { defineApp, type Runtime } from '../../runtime/app/index.ts';
import { scanTopic } from '../../runtime/events/topics/consume/topic-scan.ts';
import { StateMirror } from '../../runtime/pipelines/base/state/state-mirror.ts';
import { StateTopic } from '../../runtime/pipelines/base/state/state-topic.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';
import { unchecked } from '../support/unchecked.ts';
import { add, numbers } from './streams/support.ts';

const t = suite('scenario/split change log', { timeoutMs: 120_000 });
const KEYS = Array.from({ length: 40 }, (_, at) => `key-${at}`);
const { scanChanges } = StateTopic.prototype;
const { saveAtEnd } = StateMirror.prototype;
const open: { close(): Promise<unknown> }[] = [];
let folder: TemporaryDirectory;
let cluster: Runtime;
let brokers: string;
let app: Runtime;
let lines: string[];
/** The last count of each key that has left the operator. */
let counts: Map<string, number>;
/** How many records the restores have read. */
let reads: number;
/** Restores wait for it. */
let gate: Promise<void> | null;

t.before.each(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  cluster = await start({ config: { ensemble }, log() {} });
  folder = makeTemporaryDirectory('split-change-log');
  [brokers, lines, counts, reads, gate] = [`127.0.0.1:${kafkaPort}`, [], new Map(), 0, null];
  StateTopic.prototype.scanChanges = async function* (from: ScanStart, signal: AbortSignal) {
    if (from.isTakeover) await gate;
    for await (const chunk of scanChanges.call(this, from, signal)) {
      if (from.isTakeover) reads += chunk.events.length;
      yield chunk;
    }
  };
});

t.after.each(async () => {
  await stopAll();
  StateTopic.prototype.scanChanges = scanChanges;
  StateMirror.prototype.saveAtEnd = saveAtEnd;
  await cluster.close();
  folder.remove();
});

const counterNamed = (name: string) =>
  defineOperator({
    name,
    create: () => ({
      keyOfEntry: (entry) => entry,
      apply({ partitionkey = '' }, { state }) {
        const count = Number(state.get(partitionkey) ?? 0) + 1;
        state.put(partitionkey, count);
        return [{ event: { type: 'count', partitionkey, data: count }, topic: null }];
      },
    }),
  });
const [counter, other] = [counterNamed('counter'), counterNamed('other')];
const COUNT = { name: 'count', topic: 'in', operators: [{ use: counter }], to: 'out' };
const onCount = ({ partitionkey = '', data }: { partitionkey?: string; data?: unknown }): void =>
  void counts.set(partitionkey, Number(data));

interface Setup {
  /** A process with this name shares the cluster's ensemble. Otherwise it has its own. */
  readonly name?: string;
  readonly dataDir?: string;
  readonly pipelines?: readonly object[];
  readonly isOnLog?: boolean;
  readonly kafka?: object;
}

async function launch({ name, dataDir = 'data', pipelines = [COUNT], isOnLog, kafka }: Setup = {}): Promise<Runtime> {
  const ensemble =
    name === undefined
      ? { clientPort: 0, replicas: 1, dataDir, storeDir: 'stores' }
      : { connect: `${cluster.connectString}/app`, name, storeDir: `stores/${name}` };
  const propagator = isOnLog
    ? { use: 'log', options: { partitions: 4 } }
    : { use: 'kafka', options: { brokers, partitions: 4, ...kafka } };
  const watch = { name: 'watch', topic: 'out', handler: { use: onCount, threads: 0 } };
  const config = { ensemble, propagator, topics: { in: {} }, pipelines: [...pipelines, watch] };
  app = await start({ cwd: folder.path, config: unchecked(config), log: (_, text) => void lines.push(text) });
  open.push(app);
  return app;
}

async function stopAll(): Promise<void> {
  await Promise.all(open.splice(0).map((one) => one.close()));
}

/** On an empty disk, unless it `keepsCopies`. */
async function restart(setup: Setup & { readonly keepsCopies?: boolean } = {}): Promise<void> {
  await stopAll();
  if (!setup.keepsCopies) rmSync(join(folder.path, 'stores'), { recursive: true, force: true });
  [lines, reads] = [[], 0];
  await launch(setup);
}

const send = (keys = KEYS) =>
  app.publish(
    'in',
    keys.map((partitionkey) => ({ type: 'visit', partitionkey })),
  );

async function expectCount(count: number, keys = KEYS): Promise<void> {
  for (const { name } of app.pipelines.status().pipelines) await app.catchUp(name);
  assert.equal(
    keys.map((key) => counts.get(key)),
    keys.map(() => count),
  );
}

async function countTo(count: number, keys = KEYS): Promise<void> {
  await send(keys);
  await expectCount(count, keys);
}

/** @returns what it printed, after its exit code */
async function command(...words: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await typeCommand([...words, '--client-port', `${app.clientPorts[0]}`]);
  return `${exitCode} ${stdout}${stderr}`;
}

/** For each partition of a state topic, the partitions of the input whose live entries it has. */
async function layoutOf(topic = 'count.state'): Promise<readonly (readonly number[])[]> {
  const { partitions } = await (await cluster.eventLog()).openTopic(topic);
  const ownersIn = async (partition: (typeof partitions)[number]): Promise<readonly number[]> => {
    const live = new Map<unknown, number>();
    for await (const events of scanTopic([partition], new AbortController().signal)) {
      for (const event of events) {
        const change = readStateEvent(event);
        if (change?.value === undefined) live.delete(event.partitionkey);
        else live.set(event.partitionkey, change.partition);
      }
    }
    return [...new Set(live.values())].sort();
  };
  return await Promise.all(partitions.map(ownersIn));
}

const SPLIT = [[], [0], [1], [2], [3]];
const WHOLE = [[0, 1, 2, 3]];
const expectLayout = (layout: readonly unknown[], topic?: string) =>
  eventually(async () => assert.equal(await layoutOf(topic), layout) ?? true);
const untilShared = (...apps: readonly Runtime[]) =>
  eventually(() => apps.every((one) => one.pipelines.statusOf('count').partitions?.own === 4 / apps.length));

async function createAsAdministrator(partitions: number): Promise<void> {
  await (await cluster.eventLog()).openTopic('count.state', { partitions, cleanup: 'compact' });
}

t('a new change log is split, and survives restarts, a rename and a new ensemble', async () => {
  await launch();
  await countTo(1);
  await expectLayout(SPLIT);
  await restart({ keepsCopies: true });
  await countTo(2);
  assert.is(reads, 4, 'each copy finds its last change');
  await restart({ pipelines: [{ ...COUNT, name: 'visits', formerly: 'count' }] });
  await countTo(3);
  await restart({ dataDir: 'new' });
  await countTo(4);
  assert.not.match(lines.join('\n'), /restoring|partitions instead of one/);
});

t('a stop saves where each copy is, even if it cannot find the end of the shared partition', async () => {
  StateMirror.prototype.saveAtEnd = () => Promise.reject(new Error('the pipelines are closing'));
  await launch();
  await countTo(1);
  await restart({ keepsCopies: true });
  await countTo(2);
  assert.is(reads, 4);
});

t('events state, an erase, a reprocess and events forget reach every partition', async () => {
  await launch();
  await countTo(1);
  await countTo(2);
  assert.match(await command('events', 'state', 'count', 'key-7'), /^0 .*counter.*2/s);
  await app.erase('key-7', { topics: [] });
  await restart();
  await countTo(1, ['key-7']);
  await countTo(3, KEYS.slice(8));
  await app.reprocess('count', { from: 'end' });
  await expectLayout([[], [], [], [], []]);
  await countTo(1);
  await restart({ pipelines: [] });
  assert.match(await command('events', 'forget', 'count', '--dry-run'), /40/);
  await app.forget('count');
  assert.is(await (await cluster.eventLog()).hasTopic('count.state'), false);
});

t('its pipeline can get a handler with state, and its operators back', async () => {
  const use = defineHandler({
    name: 'total',
    state: true,
    create: () => ({ handle: (_, { state }) => ({ state: Number(state ?? 0) + 1 }) }),
  });
  const handler = { use, threads: 0 };
  await launch();
  await countTo(1);
  const pipelines = [{ name: 'count', topic: 'in', handler }];
  for (const total of [1, 2]) {
    await restart({ pipelines });
    await send();
    await app.catchUp('count');
    assert.equal(
      await Promise.all(KEYS.map((key) => app.stateOf('count', key))),
      KEYS.map(() => total),
    );
  }
  assert.not.match(lines.join('\n'), 'partitions instead of one');
  await restart();
  await countTo(2);
  await expectLayout(SPLIT);
});

t('a definition is split, and keeps its results', async () => {
  const totals = definePipeline('totals', (from) => from(numbers).scan(add, 0).keep());
  const config = {
    ensemble: { dataDir: 'data', storeDir: 'stores' },
    propagator: { use: 'kafka', options: { brokers, partitions: 4 } },
  };
  for (const total of [5, 10]) {
    const defined = defineApp({ handlers: [totals], cwd: folder.path, config, signals: false, env: {}, log() {} });
    open.push({ close: () => defined.stop() });
    await defined.publish(
      numbers,
      KEYS.map((partitionkey) => ({ type: 'value', partitionkey, data: 5 })),
    );
    await defined.catchUp('totals');
    assert.is(await defined.stateOf('totals', 'key-7'), total);
    await stopAll();
    rmSync(join(folder.path, 'stores'), { recursive: true });
  }
  await expectLayout(SPLIT, 'totals.state');
});

t("an administrator's single partition stays, until events move splits it", async () => {
  await createAsAdministrator(1);
  await launch();
  await countTo(1);
  await restart();
  await countTo(2);
  await expectLayout(WHOLE);
  assert.match(await command('events', 'move', 'out', '--split'), /^1 .*not the change log.*these: count.state/);
  for (const name of ['count.state', 'count', '--all'])
    assert.is(await command('events', 'move', name, '--split'), '0 count.state is split for the 4 partitions of in\n');
  await expectLayout(SPLIT);
  await restart({ keepsCopies: true });
  await countTo(3);
  await app.reprocess('count', { from: 'end' });
  await countTo(1);
});

t('a split is exact while two processes commit, and their copies follow it', async () => {
  await createAsAdministrator(1);
  await untilShared(await launch({ name: 'a' }), await launch({ name: 'b' }));
  await countTo(1);
  let [count, isSplit] = [1, false];
  const splitting = app.pipelines.maintenance.splitChangeLogs(null).finally(() => (isSplit = true));
  for (; !isSplit; count += 1) await send();
  await splitting;
  await countTo(++count);
  await expectLayout(SPLIT);
  await open.shift()?.close();
  await countTo(++count);
  await restart({ name: 'b', keepsCopies: true });
  await countTo(++count);
  assert.is(reads, 4);
});

t('any process finishes a split whose process has died', async () => {
  await createAsAdministrator(1);
  await launch({ name: 'a' });
  await countTo(1);
  const client = cluster.client();
  const below = async (path: string) => (await client.getChildren(path)).children.map((name) => `${path}/${name}`);
  const topics = await below((await below('/app/threadkeeper/brokers'))[0] ?? '');
  const path = (await Promise.all(topics.map(below))).flat().find((one) => one.endsWith('/split')) ?? '';
  const log = await cluster.eventLog();
  // The broker learns of the pipeline from its first offset commit, which comes later than the results.
  await eventually(async () => (await client.exists(groupRootPath('count'))) !== null);
  await assert.rejects(log.growTopic('count.state', 5), /a pipeline builds its state from it/);
  await log.growForClient('count.state', 5);
  await client.setData(path, JSON.stringify({ partitions: 5, mover: 'dead' }));
  await countTo(2);
  await expectLayout(SPLIT);
  await restart({ name: 'b' });
  await countTo(3);
});

t('it grows with its input, and works with too few partitions if it may not', async () => {
  const log = await cluster.eventLog();
  const fresh = Array.from({ length: 40 }, (_, at) => `new-${at}`);
  await launch();
  await countTo(1);
  await stopAll();
  await log.growTopic('in', 6);
  await restart({ kafka: { create: false } });
  await countTo(1, fresh);
  await expectLayout([[4, 5], ...SPLIT.slice(1)]);
  assert.match(lines.join('\n'), /count.state needs 7 partitions: .* --alter --partitions 7", and restart/);
  await restart({ keepsCopies: true });
  await countTo(2, fresh);
  await expectLayout([...SPLIT, [4], [5]]);
});

t('a reload refuses an empty topic that would lose its records, before it splits that', async () => {
  const { config } = (await launch()).pipelines;
  await (await cluster.eventLog()).openTopic('later.state', { partitions: 5, cleanup: 'delete', retentionMs: 60_000 });
  const renamed = { name: 'later', storedName: 'later' };
  const pipelines = config.pipelines.map((one) => (one.name === 'count' ? { ...one, ...renamed } : one));
  await restart({
    dataDir: 'new',
    pipelines: [{ name: 'reader', topic: 'in', handler: { use: onCount, threads: 0 } }],
  });
  await assert.rejects(app.pipelines.reload({ wanted: { ...config, pipelines } }), /Kafka will delete/);
});

t('a pipeline that emits nothing stays healthy without the topic for copies', async () => {
  await (await cluster.eventLog()).openTopic('threadkeeper.commits', { cleanup: 'delete', retentionMs: 60_000 });
  await launch({ pipelines: [{ ...COUNT, to: undefined, handler: { use: onCount, threads: 0 } }] });
  await countTo(1);
  await expectLayout(SPLIT);
  assert.match(lines.join('\n'), 'every process reads the copies');
  assert.equal((await app.status()).findings, []);
});

t('a topic whose keys are hashed over several partitions stays as it is', async () => {
  await createAsAdministrator(3);
  const entries = KEYS.map((key) => JSON.stringify([partitionOfKey(key, 4), 'counter', key]));
  await cluster.publish(
    'count.state',
    entries.map((partitionkey) => ({ type: 'threadkeeper.state', partitionkey, data: 1 })),
  );
  await launch();
  // With events and state, but no position, it would be held.
  await app.pipelines.drain('count');
  await app.resume('count');
  await countTo(2);
  assert.match(await command('events', 'move', '--all', '--split'), /^1 .*already hashed/);
  await restart();
  await countTo(3);
  assert.match(lines.join('\n'), '3 partitions instead of one');
});

for (const when of ['before', 'after']) {
  t(`a restore takes the entries back to a backup from ${when} the split`, async () => {
    const split = () => app.pipelines.maintenance.splitChangeLogs(null);
    await createAsAdministrator(1);
    await launch();
    await countTo(1);
    if (when === 'after') await split();
    await countTo(2);
    assert.match(await command('backup', join(folder.path, 'nightly')), /^0 /);
    await countTo(3);
    await split();
    await countTo(4);
    await stopAll();
    rmSync(join(folder.path, 'data'), { recursive: true });
    cpSync(join(folder.path, 'nightly'), join(folder.path, 'data'), { recursive: true });
    await restart({ keepsCopies: true });
    await countTo(5);
    await restart();
    await countTo(6);
    await expectLayout(SPLIT);
  });
}

t('events move takes it to the event log, also after an abort, and back to Kafka', async () => {
  const move = async (direction: string): Promise<string> => {
    const said = await command('events', 'move', '--all', direction, `kafka://${brokers}`);
    assert.match(said, /^0 /, said);
    return said;
  };
  await launch();
  await countTo(1);
  await move('--from');
  assert.match(await command('events', 'move', '--abort'), /^0 /);
  await countTo(2);
  await move('--from');
  await move('--from');
  await restart({ isOnLog: true, keepsCopies: true });
  await countTo(3);
  assert.match(await move('--to'), 'events move --all --split');
  await restart({ keepsCopies: true });
  await countTo(4);
  await app.pipelines.maintenance.splitChangeLogs(null);
  await move('--from');
  await restart({ isOnLog: true });
  await countTo(5);
});

t('a restore begins where the live entries were written again, unless an operator has returned', async () => {
  const inOnePartition = (prefix: string) =>
    Array.from({ length: 2000 }, (_, at) => prefix + at).filter((key) => partitionOfKey(key, 4) === 1);
  const [keys, quiet] = [inOnePartition('busy-'), inOnePartition('quiet-')];
  await launch({ pipelines: [{ ...COUNT, operators: [{ use: other }] }] });
  await countTo(1, quiet);
  await restart();
  await countTo(1, quiet);
  for (let count = 1; count <= 15; count += 1) await countTo(count, keys);
  await restart();
  await countTo(2, quiet);
  await countTo(16, keys);
  const live = keys.length + quiet.length;
  assert.ok(reads >= live && reads <= 4 * live, `${reads} records for ${live} entries`);
  await restart({ pipelines: [{ ...COUNT, operators: [{ use: other }] }] });
  await countTo(2, quiet);
});

t("a takeover stops none of the survivor's partitions", async () => {
  const leaving = await launch({ name: 'a' });
  await untilShared(leaving, await launch({ name: 'b' }));
  await countTo(1);
  let release = (): void => {};
  gate = new Promise((resolve) => (release = resolve));
  try {
    await leaving.close();
    await untilShared(app);
    for (let round = 0; round < 5; round += 1) await send();
    await eventually(
      () => new Set(KEYS.filter((key) => counts.get(key) === 6).map((key) => partitionOfKey(key, 4))).size === 2,
    );
    assert.ok([...counts.values()].includes(1));
  } finally {
    release();
  }
  await expectCount(6);
});

t.run();
