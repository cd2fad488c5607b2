/** The state of operators in a running app: its copy on disk, what happens when that fails, and what an undo takes back. */

import { cpSync, existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startTestEnsemble } from 'threadkeeper/testing';
import { StoreDamageError, StoreReadError } from '../../core/events/store/ordered-store.ts';
import { defineOperator } from '../../core/hooks/define.ts';
import type { ScanStart } from '../../core/hooks/steps.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { DiskStore } from '../../runtime/events/store/disk-store.ts';
import { SqliteEngine } from '../../runtime/events/store/sqlite-engine.ts';
import { StateTopic } from '../../runtime/pipelines/base/state/state-topic.ts';
import { tableMemory } from '../../runtime/streams/tables/table-memory.ts';
import { eventually } from '../support/eventually.ts';
import { filesWith } from '../support/marked-files.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/operator copies', { timeoutMs: 120_000 });
const KEYS = Array.from({ length: 40 }, (_, index) => `<key-${index}>`);
const cleanUps: (() => unknown)[] = [];
let folder: TemporaryDirectory;
let runtime: Runtime | null = null;
let lines: string[] = [];
/** The last count of each key that has left the operator. */
let counts: Map<string, number>;
/** How many events of the state topic were read since the last start. */
let reads = 0;

function replace<Owner extends object, Name extends keyof Owner>(owner: Owner, name: Name, value: Owner[Name]) {
  const before = owner[name];
  const undo = (): void => {
    owner[name] = before;
  };
  owner[name] = value;
  cleanUps.push(undo);
  return undo;
}

t.before.each(() => {
  folder = makeTemporaryDirectory('operator-copies');
  counts = new Map();
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '1000';
  for (const name of ['scanFrom', 'scanChanges'] as const) {
    const scan = StateTopic.prototype[name];
    replace(StateTopic.prototype, name, async function* (this: StateTopic, from: ScanStart, signal: AbortSignal) {
      for await (const chunk of scan.call(this, from, signal)) {
        if (from.offset >= 0) reads += chunk.events.length;
        yield chunk;
      }
    });
  }
});

t.after.each(async () => {
  await runtime?.close();
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  folder.remove();
});

/** It changes its values in place, emits them, and swallows every error of its state. */
const counter = defineOperator({
  name: 'counter',
  create: () => ({
    keyOfEntry: (name) => name,
    apply({ partitionkey = '', data }, { state }) {
      const { copies = 1, padding = 0 } = unchecked<{ copies?: number; padding?: number }>(data ?? {});
      let value = { count: 0, padding: 'x'.repeat(padding) };
      try {
        value = unchecked(state.get(partitionkey) ?? value);
        value.count += 1;
        state.put(partitionkey, value);
      } catch {}
      const event = { type: 'count', partitionkey, data: value };
      return Array.from({ length: copies }, (_, at) =>
        at === 0 ? { event, topic: null } : { event: { type: 'x' }, topic: 'noise' },
      );
    },
  }),
});

async function restart(settings: object = {}, pipeline: object = {}, meanwhile = (): unknown => 0): Promise<Runtime> {
  await runtime?.close();
  meanwhile();
  [lines, reads] = [[], 0];
  const onCount = ({ partitionkey = '', data }: { partitionkey?: string; data?: unknown }): void => {
    const { count } = unchecked<{ count: number }>(data);
    if (count > 1 && count !== (counts.get(partitionkey) ?? 0) + 1) lines.push(`WRONG ${partitionkey} ${count}`);
    counts.set(partitionkey, count);
  };
  const config = {
    ensemble: { clientPort: 0, replicas: 1, dataDir: join(folder.path, 'data') },
    propagator: 'log',
    topics: { in: { partitions: 2 }, out: { partitions: 1 }, noise: { partitions: 1 } },
    pipelines: [
      { name: 'count', topic: 'in', operators: [{ use: counter }], to: 'out', ...pipeline },
      { name: 'watch', topic: 'out', handler: { use: onCount, threads: 0 } },
    ],
    ...settings,
  };
  runtime = await start({ cwd: folder.path, log: (_, text) => void lines.push(text), config: unchecked(config) });
  return runtime;
}

async function send(app: Runtime, keys = KEYS, data = {}): Promise<void> {
  await app.publish(
    'in',
    keys.map((partitionkey) => ({ type: 'visit', partitionkey, data })),
  );
}

async function expectCount(app: Runtime, count: number, keys = KEYS): Promise<void> {
  for (const { name } of app.pipelines.status().pipelines) await app.catchUp(name);
  assert.equal(
    keys.map((key) => counts.get(key)),
    keys.map(() => count),
  );
  assert.equal([lines.filter((line) => line.includes('WRONG')), statusOf(app)?.deadLetters], [[], 0]);
}

async function countTo(app: Runtime, count: number): Promise<void> {
  await send(app);
  await expectCount(app, count);
}

const statusOf = (app: Runtime) => app.pipelines.status().pipelines[0];
const stores = (): string => join(folder.path, 'data/stores');
const logged = (): string => lines.join('\n');

t('a restart reads only the last change, also under a new name, and after the mirror has begun to read', async () => {
  await countTo(await restart(), 1);
  await countTo(await restart(), 2);
  assert.ok(reads <= 1, `${reads}`);
  const renamed = { name: 'visits', formerly: 'count' };
  const app = await restart({}, renamed);
  await app.publish('in', { type: 'visit', notbefore: new Date(Date.now() + 3_600_000).toISOString() });
  await eventually(() => statusOf(app)?.stored === 1);
  await countTo(app, 3);
  await countTo(await restart({}, renamed), 4);
  assert.ok(reads <= 2, `${reads}`);
});

t('a copy that is ahead of its topic is rebuilt, as after a restore', async () => {
  await countTo(await restart(), 1);
  const [data, backup] = [join(folder.path, 'data'), join(folder.path, 'backup')];
  const copyData = (from: string, to: string) =>
    cpSync(from, to, { recursive: true, filter: (path) => !/stores|lock/.test(path.slice(from.length)) });
  await countTo(await restart({}, {}, () => copyData(data, backup)), 2);
  counts = new Map(KEYS.map((key) => [key, 1]));
  const app = await restart({}, {}, () => {
    for (const name of ['events', 'version-2']) rmSync(join(data, name), { recursive: true });
    copyData(backup, data);
  });
  await countTo(app, 2);
  assert.match(logged(), /restoring the state of its operators in partitions 0, 1 .*does not have its last commit/);
});

t('a reprocess empties the copy', async () => {
  const app = await restart();
  await countTo(app, 1);
  await app.reprocess('count', { from: 'end' });
  await countTo(app, 1);
  await countTo(await restart(), 2);
});

t('a start without an operator says that its state is left', async () => {
  await countTo(await restart(), 1);
  const app = await restart({}, { operators: [{ use: 'dedupe' }], to: 'noise' });
  await send(app);
  await app.catchUp('count');
  assert.match(logged(), 'operator counter is removed, and emits nothing');
});

t('a forgotten pipeline leaves no copy', async () => {
  await countTo(await restart(), 1);
  assert.ok(readdirSync(stores()).includes('count@01'));
  await (await restart({ pipelines: [] })).forget('count');
  assert.equal(
    readdirSync(stores()).filter((name) => name.startsWith('count')),
    [],
  );
});

t('an erased key is in no file, and the others keep their state', async () => {
  await countTo(await restart(), 1);
  const app = await restart();
  assert.ok(filesWith(stores(), 'key-7>').length + filesWith(stores(), '"7>"').length > 0);
  await app.erase('<key-7>', { topics: ['out'] });
  assert.equal([filesWith(folder.path, 'key-7>'), filesWith(stores(), '"7>"')], [[], []]);
  await send(await restart());
  await expectCount(unchecked(runtime), 1, ['<key-7>']);
  await expectCount(unchecked(runtime), 2, KEYS.slice(8));
  assert.not.match(logged(), 'restoring');
});

t('a partition that is rebuilt says so, and holds up no other', async () => {
  await countTo(await restart(), 1);
  const { scanChanges } = StateTopic.prototype;
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  cleanUps.push(release);
  const app = await restart({}, {}, () => {
    writeFileSync(
      join(stores(), 'count@01/store.sqlite'),
      'not a database, and long enough to be read as one'.repeat(9),
    );
    replace(StateTopic.prototype, 'scanChanges', async function* (this: StateTopic, from, signal) {
      if (from.offset === 0) await released;
      yield* scanChanges.call(this, from, signal);
    });
  });
  try {
    // More than the pipeline may have in flight.
    for (let round = 0; round < 4; round += 1) await send(app, Array(200).fill(KEYS).flat());
    await eventually(() => [...counts.values()].filter((count) => count === 801).length > 5, { withinMs: 60_000 });
    assert.ok([...counts.values()].includes(1));
    const notice = /restoring the state of its operators in partition 1 from topic count.state \(0 %\), because/;
    assert.match(statusOf(app)?.partitionProblem ?? '', notice);
    assert.match(logged(), notice);
  } finally {
    release();
  }
  await expectCount(app, 801);
  assert.is(statusOf(app)?.partitionProblem, undefined);
});

for (const Fault of [StoreDamageError, StoreReadError]) {
  t(`a lasting ${Fault.name} fails no event, also if the operator catches it`, async () => {
    await countTo(await restart(), 1);
    const app = await restart();
    replace(DiskStore.prototype, 'get', () => {
      throw new Fault('a flipped bit');
    });
    for (const count of [2, 3, 4]) await countTo(app, count);
    assert.match(logged(), /stays in memory, because its copy .* a flipped bit/);
  });
}

t('a copy that cannot be written only warns, until memory is full: then events wait for it', async () => {
  const app = await restart();
  const repair = replace(SqliteEngine.prototype, 'write', () => Promise.reject(new Error('the disk is full')));
  await countTo(app, 1);
  await countTo(app, 2);
  assert.match(logged(), /cannot be saved, so that state stays in memory: the disk is full/);
  replace(tableMemory, 'hasRoom', () => false);
  await send(app, ['new']);
  await eventually(() =>
    /waits, because .* filled the heap.* the disk is full/.test(statusOf(app)?.stall?.detail ?? ''),
  );
  repair();
  await expectCount(app, 1, ['new']);
  await countTo(app, 3);
  assert.is(statusOf(app)?.stall, null);
});

t(
  'on Kafka, it works without a writable folder, moves to one when memory is full, and then restarts from it',
  async () => {
    const site = await startTestEnsemble({ replicas: 1, kafka: true });
    cleanUps.push(() => site.close());
    const blocker = join(folder.path, 'local');
    const kafka = {
      ensemble: { connect: site.connectString, storeDir: join(blocker, 'stores') },
      propagator: { use: 'kafka', options: { brokers: site.kafka.brokers, partitions: 2 } },
      topics: { noise: {} },
    };
    writeFileSync(blocker, '');
    await countTo(await restart(kafka), 1);
    const app = await restart(kafka);
    await countTo(app, 2);
    assert.match(logged(), /the state of its operators stays in memory, because its copy in/);
    const undo = replace(tableMemory, 'hasRoom', () => false);
    await send(app, ['new']);
    await eventually(() => statusOf(app)?.stall?.cause === 'loading');
    rmSync(blocker);
    mkdirSync(blocker);
    await expectCount(app, 1, ['new']);
    undo();
    await countTo(await restart(kafka), 3);
    const last = await restart(kafka);
    await send(last, ['new']);
    await expectCount(last, 2, ['new']);
    // The mirror and the copies each find their last event, and the mirror may have followed the new one.
    assert.ok(reads <= 4, `${reads}`);
    await countTo(last, 4);
    assert.ok(existsSync(join(blocker, 'stores/count@00')), readdirSync(join(blocker, 'stores')).join());
  },
);

t('a table with an object that has no prototype stays in memory', async () => {
  const noIds = () => Object.assign(Object.create(null), { all: [] });
  const lists = defineOperator({
    name: 'lists',
    create: () => ({
      apply({ id, partitionkey = '' }, { state }) {
        const ids = unchecked<{ all: string[] }>(state.get(partitionkey) ?? noIds());
        ids.all.push(id);
        state.put(partitionkey, ids);
        return [{ event: { type: 'count', partitionkey, data: { count: ids.all.length } }, topic: null }];
      },
    }),
  });
  const app = await restart({}, { operators: [{ use: lists }] });
  for (const count of [1, 2, 3]) await countTo(app, count);
});

for (const padding of [0, 10_000]) {
  t(`a full batch counts no event twice, with a value of ${padding} characters that is changed in place`, async () => {
    const app = await restart();
    await send(app, Array(30).fill('a'), { copies: 300, padding });
    await expectCount(app, 30, ['a']);
  });
}

t.run();
