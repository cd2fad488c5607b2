/** A key has one state, whatever happens to its topic or to the store on disk. */

import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { StatementSync } from 'node:sqlite';
import { storeEvent } from '../../core/events/state/record-format.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { DiskStore } from '../../runtime/events/store/disk-store.ts';
import { SqliteEngine } from '../../runtime/events/store/sqlite-engine.ts';
import { eventually } from '../support/eventually.ts';
import { filesWith } from '../support/marked-files.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/store of keys');
const directory = makeTemporaryDirectory('store-of-keys');
const KEYS = Array.from({ length: 12 }, (_, index) => `key-${index}`);
const HOUR_MS = 3_600_000;
let runtime: Runtime | null = null;
let lines: string[] = [];

t.after(async () => {
  await runtime?.close();
  directory.remove();
});

const handler = defineHandler<undefined, readonly string[]>({
  name: 'notes',
  state: true,
  create: () => ({
    handle: ({ type, data }, { state = [] }) => ({
      state: [...state, type],
      reply: state,
      timers: unchecked(data ?? {}),
    }),
    onTimer: ({ name }, { state = [] }) => ({ state: [...state, name] }),
  }),
});

async function restart(
  name: string,
  { pipeline = 'notes', topic = 'in', partitions = 4, stateMiB = 1024, meanwhile = (): unknown => 0 } = {},
): Promise<Runtime> {
  await runtime?.close();
  meanwhile();
  lines = [];
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(directory.path, name) };
  const pipelines = [{ name: pipeline, topic, handler: { use: handler, stateMiB } }];
  // One test leaves a removed pipeline's data behind.
  const config = {
    ...(pipeline !== 'notes' && { strict: false }),
    ensemble,
    topics: { [topic]: { partitions } },
    pipelines,
  };
  runtime = await start({ log: (_, text) => void (text.startsWith('[') && lines.push(text)), config });
  return runtime;
}

function sendAll(app: Runtime, topic: string, type: string, data?: object): Promise<unknown[]> {
  return Promise.all(KEYS.map((partitionkey) => app.request(topic, { type, partitionkey, data })));
}

async function untilAll(app: Runtime, state: readonly string[]): Promise<void> {
  const states = () => Promise.all(KEYS.map((key) => app.stateOf<string[]>('notes', key)));
  await eventually(async () => (await states()).every((one) => (one?.length ?? 0) >= state.length));
  for (const found of await states()) assert.equal(found, state);
}

t('keys keep their state and timers when the topic grows, and each has one record afterwards', async () => {
  const app = await restart('grown', { partitions: 1 });
  await sendAll(app, 'in', 'first', { cancelled: { afterMs: HOUR_MS }, kept: { afterMs: HOUR_MS } });
  await (await app.eventLog()).growTopic('in', 4);
  await sendAll(app, 'in', 'second', { cancelled: null, kept: { afterMs: 0 } });
  await untilAll(app, ['first', 'second', 'kept']);
  await app.close();
  rmSync(join(directory.path, 'grown/stores'), { recursive: true });
  const again = await restart('grown');
  await untilAll(again, ['first', 'second', 'kept']);
  const [status] = again.pipelines.status().pipelines;
  assert.equal([status?.keys, status?.timers, status?.splitKeys], [KEYS.length, 0, undefined]);
});

t('timers and delayed events take effect after a change to a topic that lacks their partitions', async () => {
  const app = await restart('changed', { partitions: 8 });
  const dueMs = Date.now() + 2500;
  await sendAll(app, 'in', 'first', { due: { at: dueMs } });
  const notbefore = new Date(Date.now() + 4000).toISOString();
  await app.publish(
    'in',
    KEYS.map((partitionkey) => ({ type: 'delayed', partitionkey, notbefore })),
  );
  await eventually(async () => (await app.pipelines.lag('notes')) === 0);
  const again = await restart('changed', { topic: 'other', partitions: 3 });
  await eventually(() => again.pipelines.status().pipelines.every(({ stored, timers }) => stored + timers === 0));
  for (const state of await sendAll(again, 'other', 'last'))
    assert.equal([...unchecked<string[]>(state)].sort(), ['delayed', 'due', 'first']);
  assert.is(lines.filter((line) => line.includes('partition')).join(), '');
});

t('an event follows the overdue timer of its key, also behind thousands of other overdue timers', async () => {
  const app = await restart('overdue', { partitions: 1 });
  const keys = Array.from({ length: 3000 }, (_, index) => `key-${index}`);
  await app.publish(
    'in',
    keys.map((partitionkey) => ({ type: 'armed', partitionkey, data: { due: { afterMs: HOUR_MS } } })),
  );
  await eventually(() => app.pipelines.status().pipelines[0]?.timers === keys.length);
  const { now } = Date;
  try {
    const again = await restart('overdue', { partitions: 1, meanwhile: () => (Date.now = () => now() + 2 * HOUR_MS) });
    // The first firing shows that the timers have their place among the events.
    await eventually(() => again.pipelines.status().pipelines[0]?.handled !== 0);
    assert.equal(await again.request('in', { type: 'late', partitionkey: 'key-2999' }), ['armed', 'due']);
  } finally {
    await runtime?.close();
    Date.now = now;
  }
});

t('a directory with nothing but stores of keys starts empty, and takes no state from them', async () => {
  await sendAll(await restart('source'), 'in', 'old');
  const copy = () =>
    cpSync(join(directory.path, 'source/stores'), join(directory.path, 'bare/stores'), { recursive: true });
  const app = await restart('bare', { meanwhile: copy });
  await sendAll(app, 'in', 'new');
  await untilAll(app, ['new']);
});

t('of the two states that an earlier release left a key with, the newer stays, with the timers of both', async () => {
  const app = await restart('split');
  await app.request('in', { type: 'first', partitionkey: 'other' });
  const laterMs = Date.now() + HOUR_MS;
  const recordOf = (partition: number, record: unknown) =>
    storeEvent({ type: 'key', partition, key: 'ada', text: JSON.stringify(record) }, `old-${partition}`);
  await (await app.eventLog()).publish('notes.state', [
    recordOf(3, [
      1,
      ['older'],
      [
        ['own', 1],
        ['both', 2],
      ],
    ]),
    recordOf(1, [laterMs, ['newer'], [['both', laterMs]]]),
  ]);
  await app.close();
  rmSync(join(directory.path, 'split/stores'), { recursive: true });
  const again = await restart('split');
  await eventually(async () => (await again.stateOf<string[]>('notes', 'ada'))?.length === 2);
  assert.ok(lines.some((line) => line.includes('had two states, in partitions 3 and 1')));
  assert.is(again.pipelines.status().pipelines[0]?.splitKeys, 1);
  const found = [];
  for await (const entry of (await restart('split')).states('notes', { prefix: 'ada' })) found.push(entry);
  assert.equal(found, [
    { key: 'ada', state: ['newer', 'own'], timers: [{ name: 'both', atMs: laterMs }] },
    { key: 'ada (older state from partition 3)', state: ['older'], timers: [] },
  ]);
});

t(
  'a restart uses the store as it is, catches an older one up, and rebuilds one that is newer than its topic',
  async () => {
    const copy = (from: string, to: string): void => {
      rmSync(join(directory.path, to), { recursive: true, force: true });
      cpSync(join(directory.path, from), join(directory.path, to), { recursive: true });
    };
    const isRebuilt = (): boolean => lines.some((line) => line.includes('rebuilding its store of keys'));
    await sendAll(await restart('new'), 'in', 'first');
    await runtime?.close();
    copy('new', 'old');
    await sendAll(await restart('new'), 'in', 'second');
    assert.not.ok(isRebuilt());
    await runtime?.close();
    copy('new/stores', 'newer-stores');
    copy('old/stores', 'new/stores');
    await untilAll(await restart('new'), ['first', 'second']);
    assert.not.ok(isRebuilt());
    // The same offsets now have other records.
    await sendAll(await restart('old'), 'in', 'another');
    await runtime?.close();
    copy('newer-stores', 'old/stores');
    await untilAll(await restart('old'), ['first', 'another']);
    assert.ok(isRebuilt());
  },
);

t('status shows a rebuild with its progress and cause, until it has finished', async () => {
  const storesOf = (name: string): string => join(directory.path, name, 'stores');
  for (const name of ['foreign', 'rebuilt']) await sendAll(await restart(name), 'in', name);
  const { clear } = DiskStore.prototype;
  let isHeld = true;
  DiskStore.prototype.clear = async function () {
    await eventually(() => !isHeld);
    await clear.call(this);
  };
  try {
    const meanwhile = () => cpSync(storesOf('foreign'), storesOf('rebuilt'), { recursive: true });
    const app = await restart('rebuilt', { meanwhile });
    const isShown = () => /rebuilding its store of keys \(0 %\): \w/.test(JSON.stringify(app.pipelines.status()));
    await eventually(isShown);
    isHeld = false;
    await untilAll(app, ['rebuilt']);
    await eventually(() => !isShown());
  } finally {
    isHeld = false;
    DiskStore.prototype.clear = clear;
  }
});

t('a list of large states reads each of them once, and none beyond its page', async () => {
  const app = await restart('large');
  const state = ['x'.repeat(200_000)];
  for (const key of KEYS) await app.setState('notes', key, { state });
  const { get } = DiskStore.prototype;
  const readsByEntry: number[] = [];
  let reads = 0;
  DiskStore.prototype.get = function (key) {
    const value = get.call(this, key);
    if (value !== null && value.length > 200_000) reads += 1;
    return value;
  };
  try {
    for await (const _ of app.states('notes')) readsByEntry.push(reads);
  } finally {
    DiskStore.prototype.get = get;
  }
  assert.equal(readsByEntry, [3, 3, 3, 6, 6, 6, 9, 9, 9, 12, 12, 12]);
});

t('while the store cannot be saved, the log says why, a stop finishes, and no state is lost', async () => {
  const app = await restart('full');
  const { write } = SqliteEngine.prototype;
  SqliteEngine.prototype.write = () => Promise.reject(new Error('database or disk is full'));
  try {
    await sendAll(app, 'in', 'before');
    const isReported = (line: string): boolean => /cannot update its store of keys.*disk is full/.test(line);
    await eventually(() => lines.some(isReported));
    await sendAll(app, 'in', 'during');
    assert.ok(await app.stop());
  } finally {
    SqliteEngine.prototype.write = write;
  }
  await untilAll(await restart('full'), ['before', 'during']);
});

t("a read error that is the machine's fault reopens the store, and rebuilds nothing", async () => {
  await sendAll(await restart('unreadable'), 'in', 'first');
  const statements = StatementSync.prototype;
  const { get } = statements;
  let reads = 0;
  statements.get = function (this: StatementSync, ...args: unknown[]) {
    // At the head, at a page, and later.
    if ([1, 3, 7].includes(++reads)) throw Object.assign(new Error('disk I/O error'), { errcode: 266 });
    return Reflect.apply(get, this, args);
  };
  try {
    const app = await restart('unreadable');
    await sendAll(app, 'in', 'second');
    await untilAll(app, ['first', 'second']);
  } finally {
    statements.get = get;
  }
  assert.match(lines.join(), /cannot be read: disk I\/O error/);
  assert.not.match(lines.join(), /rebuil/);
});

t('an erase also clears the store that a second process has left', async () => {
  await sendAll(await restart('spare'), 'in', 'old');
  const stores = join(directory.path, 'spare/stores');
  const copy = () => cpSync(join(stores, 'notes'), join(stores, 'notes@2'), { recursive: true });
  const app = await restart('spare', { meanwhile: copy });
  await app.erase('key-7');
  assert.equal([filesWith(stores, 'key-7'), await app.stateOf('notes', 'key-8')], [[], ['old']]);
});

t('an erase with an empty list of pipelines leaves their state alone', async () => {
  const app = await restart('no-pipelines');
  await sendAll(app, 'in', 'old');
  const { topics } = await app.erase('key-7', { pipelines: [], topics: ['in'] });
  assert.equal([topics, await app.stateOf('notes', 'key-7')], [[{ topic: 'in', records: 1 }], ['old']]);
});

t("an erase refuses a removed pipeline's state topic, but not a topic with a similar name", async () => {
  await sendAll(await restart('removed', { topic: 'door.state' }), 'door.state', 'old');
  const app = await restart('removed', { pipeline: 'other' });
  await assert.rejects(() => app.erase('key-7', { topics: ['notes.state'] }), /removed pipeline.*events forget/);
  const { topics } = await app.erase('key-7', { pipelines: [], topics: ['door.state'] });
  assert.equal(topics, [{ topic: 'door.state', records: 1 }]);
});

t('large delayed events that come due together enter memory only as stateMiB allows, in their order', async () => {
  const options = { partitions: 1, stateMiB: 1 };
  const app = await restart('burst', options);
  const status = () => runtime?.pipelines.status().pipelines[0];
  const { now } = Date;
  const types = Array.from({ length: 100 }, (_, index) => `event-${index}`);
  const notbefore = new Date(now() + HOUR_MS).toISOString();
  const data = { never: { afterMs: HOUR_MS, data: 'x'.repeat(100_000) } };
  for (const type of types) await app.publish('in', [{ type, partitionkey: 'ada', notbefore, data }]);
  await eventually(() => status()?.stored === types.length);
  try {
    const again = await restart('burst', { ...options, meanwhile: () => (Date.now = () => now() + 2 * HOUR_MS) });
    let bytesMax = 0;
    await eventually(() => {
      bytesMax = Math.max(bytesMax, status()?.storeBytes ?? 0);
      return status()?.handled === types.length;
    });
    assert.ok(bytesMax < 2_000_000, `it held ${bytesMax} bytes`);
    assert.equal(await again.stateOf('notes', 'ada'), types);
  } finally {
    await runtime?.close();
    Date.now = now;
  }
});

for (const [isRemoved, title] of [
  [false, 'catches up, if the topic still has every later record'],
  [true, 'is rebuilt, if a later tombstone is gone'],
] as const) {
  t(`a store that is days behind ${title}`, async () => {
    const name = `behind-${isRemoved}`;
    const [stores, saved] = [join(directory.path, name, 'stores'), join(directory.path, `${name}-saved`)];
    const first = await restart(name);
    for (const key of ['ada', 'bob']) await first.setState('notes', key, { state: ['old'] });
    // A new store is certain to have read the whole topic.
    await (await restart(name, { meanwhile: () => rmSync(stores, { recursive: true }) })).stateOf('notes', 'ada');
    const second = await restart(name, { meanwhile: () => cpSync(stores, saved, { recursive: true }) });
    await (isRemoved ? second.erase('ada') : second.setState('notes', 'ada', { state: null }));
    await second.setState('notes', 'bob', { state: ['new'] });
    const { now } = Date;
    const meanwhile = (): void => {
      rmSync(stores, { recursive: true });
      cpSync(saved, stores, { recursive: true });
      Date.now = () => now() + 48 * HOUR_MS;
    };
    try {
      const app = await restart(name, { meanwhile });
      assert.equal([await app.stateOf('notes', 'ada'), await app.stateOf('notes', 'bob')], [undefined, ['new']]);
      assert.is(
        lines.some((line) => line.includes('rebuilding its store of keys')),
        isRemoved,
      );
    } finally {
      await runtime?.close();
      Date.now = now;
    }
  });
}

t.run();
