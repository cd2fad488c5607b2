/** Both ordered stores against a plain Map, and the store on disk against an engine that fails or lies. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { EMPTY_HEAD, HEAD, parseHead, type RecordChanges } from '../../../../../core/events/store/checked-tree.ts';
import { memoryStore, type OrderedStore, StoreDamageError } from '../../../../../core/events/store/ordered-store.ts';
import { CacheBudget, StoreCache, TreeBudgets } from '../../../../../core/events/store/store-cache.ts';
import { UnsavedChanges } from '../../../../../core/events/store/unsaved-changes.ts';
import { DiskStore, type Engine } from '../../../../../runtime/events/store/disk-store.ts';
import { openStore, StoreLockedError, verifyStore } from '../../../../../runtime/events/store/open-store.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { sweptBudget } from '../../../../support/swept-budget.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const ALL = { from: '', before: '\uffff\uffff', limit: Infinity };
const PREFIXES = ['', 'a', 'a\0', 'b/', '\ud800', '\udfff', '😀', '\ufeff', '\uff5e', '"\\', '\u0001'];
type Model = Map<string, string>;

function keyOf(prng: Prng): string {
  const number = prng.below(400);
  return prng.pick(PREFIXES) + (number === 0 ? '' : number) + (number % 97 === 1 ? 'x'.repeat(5000) : '');
}

function change(store: OrderedStore, model: Model, key: string, value: string | null): void {
  // About half of the new keys take the faster way.
  const adds = value !== null && model.size % 2 === 0;
  if (adds) assert.is(store.add(key, value), !model.has(key));
  if (!adds || model.has(key)) store.set(key, value);
  if (value === null) model.delete(key);
  else model.set(key, value);
}

function changeAtRandom(store: OrderedStore, model: Model, prng: Prng, count: number): void {
  for (let step = 0; step < count; step++) {
    const value = prng.pick(PREFIXES) + String(prng.next()).repeat(prng.pick([0, 1, 5, 30]));
    change(store, model, keyOf(prng), prng.chance(0.2) ? null : value);
    if (step % 23 === 22) store.prepareSave?.((step * 37) % 9000);
  }
}

function assertHolds(store: OrderedStore, model: Model): void {
  assert.equal(store.keys(ALL), [...model.keys()].sort());
  for (const [key, value] of model) assert.is(store.get(key), value);
}

function compareAtRandom(store: OrderedStore, model: Model, prng: Prng): void {
  const sorted = [...model.keys()].sort();
  for (let step = 0; step < 20; step++) {
    const range = {
      from: keyOf(prng),
      before: keyOf(prng),
      limit: prng.pick([0, 1, 40, 900]),
      reverse: step % 2 === 0,
    };
    const within = sorted.filter((key) => key >= range.from && key < range.before);
    assert.equal(store.keys(range), (range.reverse ? within.reverse() : within).slice(0, range.limit));
    assert.is(store.get(range.from), model.get(range.from) ?? null);
  }
}

/** Grows and shrinks the store, while saves are in flight. `reopen` closes it and opens it again. */
async function play(seed: number, first: OrderedStore, reopen: (store: OrderedStore) => Promise<OrderedStore>) {
  const prng = new Prng(seed);
  let store = first;
  let model: Model = new Map();
  for (let round = 0; round < 25; round++) {
    changeAtRandom(store, model, prng, prng.pick([1, 50, 3000]));
    if (prng.chance(0.2)) {
      const doomed = store.keys({ ...ALL, from: prng.pick(['', keyOf(prng)]), limit: prng.pick([300, Infinity]) });
      for (const key of doomed) change(store, model, key, null);
    }
    const calls = [store.save(`early ${round}`)];
    if (prng.chance(0.1)) calls.push(store.purge());
    if (prng.chance(0.05)) {
      calls.push(store.clear());
      model.clear();
    }
    changeAtRandom(store, model, prng, 50);
    calls.push(store.save(`\ud800${round}`));
    const saved = new Map(model);
    for (const call of calls) {
      changeAtRandom(store, model, prng, 20);
      compareAtRandom(store, model, prng);
      await call;
    }
    if (prng.chance(0.3)) {
      const old = store;
      store = await reopen(old);
      if (store !== old) model = saved;
    }
    assert.is(store.mark, `\ud800${round}`);
    assertHolds(store, model);
  }
  await store.close();
}

class MapEngine implements Engine {
  records = new Map<number, string>();
  isFull = false;
  reads = 0;

  read(id: number): string | undefined {
    this.reads += 1;
    return this.records.get(id);
  }

  async write(changes: RecordChanges): Promise<void> {
    if (this.isFull) throw new Error('no space');
    for (const [id, text] of changes) {
      if (text === null) this.records.delete(id);
      else this.records.set(id, text);
    }
  }

  async purge(): Promise<void> {}
  close(): void {}
  async clear(): Promise<void> {
    this.records.clear();
  }

  /** Without a cache, so that every read asks the engine. */
  open(limitBytes = 0): OrderedStore {
    const head = this.records.get(HEAD);
    return new DiskStore(this, head === undefined ? EMPTY_HEAD : parseHead(head), new TreeBudgets().share(limitBytes));
  }
}

const stores = suite('events/store: the ordered store');
const root = makeTemporaryDirectory('store');
stores.after(() => root.remove());

for (const seed of seedsToPlay(2)) {
  stores(`in memory, it behaves like a sorted Map (seed ${seed})`, () =>
    play(seed, memoryStore(), async (same) => same),
  );

  stores(`on disk, it behaves like a sorted Map, and reopens at its last save (seed ${seed})`, async () => {
    const options = { directory: join(root.path, `seed-${seed}`), cacheBytes: seed % 2 === 0 ? 2e7 : 2e5 };
    await play(seed, await openStore(options), async (store) => {
      await store.close();
      return openStore(options);
    });
    assert.equal(verifyStore(options.directory).problems, []);
  });
}

stores('keys of 1 MiB and values of 8 MiB come back whole', async () => {
  const options = { directory: join(root.path, 'large'), cacheBytes: 1e6 };
  const model: Model = new Map();
  const store = await openStore(options);
  for (let index = 0; index < 9; index++) change(store, model, 'k'.repeat(2 ** 20) + index, '');
  change(store, model, 'large', 'é'.repeat(2 ** 23));
  await store.save('1');
  await store.close();
  const reopened = await openStore(options);
  assertHolds(reopened, model);
  await reopened.close();
});

stores('a store that is open cannot be opened again', async () => {
  const options = { directory: join(root.path, 'locked'), cacheBytes: 0 };
  const store = await openStore(options);
  await assert.rejects(() => openStore(options), StoreLockedError);
  await store.close();
});

stores('after a purge, no file has a deleted key or value, or an overwritten value', async () => {
  const directory = join(root.path, 'purged');
  const prng = new Prng(1);
  const secret = (): string => String.fromCharCode(...Array.from({ length: 40 }, () => prng.between(97, 122)));
  const secrets = Array.from({ length: 3000 }, secret);
  const found = (): number => {
    const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
    const text = files.map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1')).join();
    return secrets.filter((each) => text.includes(each.slice(0, 12))).length;
  };
  let store = await openStore({ directory, cacheBytes: 0 });
  const model: Model = new Map(Array.from({ length: 1000 }, () => [secret(), secret()]));
  for (const [index, key] of [...model.keys()].entries()) {
    store.set(key, secrets[index] as string);
    store.set(secrets[1000 + index] as string, secrets[2000 + index] as string);
  }
  await store.save('1');
  await store.close();
  store = await openStore({ directory, cacheBytes: 0 });
  for (const [key, value] of model) store.set(key, value);
  for (const key of secrets) store.set(key, null);
  await store.save('2');
  assert.ok(found() > 1400);
  await store.purge();
  assert.is(found(), 0);
  assertHolds(store, model);
  await store.close();
});

stores('deleting every key leaves only the head and an empty root in the engine', async () => {
  const engine = new MapEngine();
  const store = engine.open(1e6);
  const prng = new Prng(1);
  const model: Model = new Map();
  for (let round = 0; round < 3; round++) {
    changeAtRandom(store, model, prng, 4000);
    await store.save('');
  }
  for (const key of store.keys(ALL)) store.set(key, null);
  await store.save('');
  assert.is(engine.records.size, 2);
  assert.is(store.unsavedBytes, 0);
});

stores('the changes of failed saves stay readable and unsaved, and the next save writes them', async () => {
  const engine = new MapEngine();
  const store = engine.open();
  const model: Model = new Map();
  const prng = new Prng(1);
  await store.save('first');
  engine.isFull = true;
  for (let round = 0; round < 3; round++) {
    changeAtRandom(store, model, prng, 300);
    await assert.rejects(() => store.save('failed'), /no space/);
    assertHolds(store, model);
    assert.is(store.mark, 'first');
    assert.ok(store.unsavedBytes > 10_000);
  }
  engine.isFull = false;
  await store.save('last');
  assert.is(store.unsavedBytes, 0);
  assertHolds(engine.open(), model);
});

type Records = ReadonlyMap<number, string>;
const LIES: Record<string, (id: number, now: Records, earlier: Records) => string | undefined> = {
  'loses a record': () => undefined,
  'returns an older version': (id, _now, earlier) => earlier.get(id),
  'returns another record': (id, now) => [...now].find(([other]) => other !== id && other !== HEAD)?.[1],
  'cuts a record short': (id, now) => now.get(id)?.slice(0, -1),
  'flips a bit': (id, now) => now.get(id)?.replace(/\d(?=\D*$)/, (digit) => String(Number(digit) ^ 1)),
};

for (const [lie, tell] of Object.entries(LIES)) {
  stores(`if the engine ${lie}, reads throw and never return a wrong result`, async () => {
    const engine = new MapEngine();
    const model: Model = new Map();
    const prng = new Prng(1);
    const store = engine.open(1e6);
    changeAtRandom(store, model, prng, 150);
    await store.save('1');
    const earlier = new Map(engine.records);
    for (const key of [...model.keys()]) change(store, model, key, prng.chance(0.3) ? null : `${model.get(key)}7`);
    await store.save('2');
    const now = engine.records;
    const ids = [...now.keys()].filter((id) => id !== HEAD && tell(id, now, earlier) !== now.get(id));
    assert.ok(ids.length > 30 && ids.some((id) => now.get(id)?.startsWith('[')));
    for (const id of ids) {
      engine.read = (asked) => (asked === id ? tell(id, now, earlier) : now.get(asked));
      assert.throws(() => assertHolds(engine.open(1e6), model), StoreDamageError);
    }
    // Deleted records come back, which changes nothing.
    engine.read = (id) => now.get(id) ?? earlier.get(id);
    assertHolds(engine.open(), model);
    // The pages are newer than an old head.
    engine.records = new Map([[HEAD, earlier.get(HEAD) as string]]);
    assert.throws(() => engine.open().set('a', ''), StoreDamageError);
    assert.throws(() => parseHead(now.get(HEAD)?.replace('"2"', '"3"') ?? ''), StoreDamageError);
  });
}

stores('caches stay within one budget together, and keep what is used', () => {
  const share = { budget: new CacheBudget(), limitBytes: 1000 };
  const caches = Array.from({ length: 20 }, () => new StoreCache<number, string>(share, () => 10));
  const hot = new StoreCache<number, string>(share, () => 10);
  hot.set(0, 'hot');
  for (let key = 0; key < 100; key++) {
    for (const cache of caches) cache.set(key, 'cold');
    assert.is(hot.get(0), 'hot');
  }
  for (const cache of caches) assert.is(cache.get(90), undefined);
});

/** 2,000 keys of 1 KB, with room to cache them all. */
function roomyStore() {
  const swept = sweptBudget();
  const engine = new MapEngine();
  const store = new DiskStore(engine, EMPTY_HEAD, new TreeBudgets(swept.budget).share(64 << 20));
  const keys = Array.from({ length: 2000 }, (_, at) => `key${at}`);
  const setAll = (letter: string): void => {
    for (const key of keys) store.set(key, letter.repeat(1000));
  };
  const missesFor = (letter: string): number => {
    engine.reads = 0;
    for (const key of keys) assert.is(store.get(key), letter.repeat(1000));
    return engine.reads;
  };
  return { ...swept, store, setAll, missesFor };
}

stores('a save caches nothing new, and keeps what was read up to date', async () => {
  const { store, budget, setAll, missesFor } = roomyStore();
  setAll('a');
  await store.save('1');
  assert.is(budget.cachedBytes, 0);
  assert.ok(missesFor('a') > 2000);
  setAll('b');
  await store.save('2');
  assert.is(missesFor('b'), 0);
});

stores('the cache stays while it is busy, and goes at rest', async () => {
  const { store, budget, timers, rest, setAll, missesFor } = roomyStore();
  setAll('a');
  await store.save('1');
  missesFor('a');
  for (let round = 0; round < 5; round++) {
    rest(2);
    assert.is(missesFor('a'), 0);
  }
  rest(3);
  assert.equal([budget.cachedBytes, timers.length], [0, 0]);
  assert.ok(missesFor('a') > 2000);
});

stores('stores that grow save early, by what they have together, and stores that update keys wait', async () => {
  const changes = new UnsavedChanges();
  const [first, second, small] = [roomyStore(), roomyStore(), roomyStore()];
  const all = [first.store, second.store, small.store];
  const due = (): boolean[] => {
    for (const store of all) changes.update(store, store);
    return all.map((store) => changes.shouldSave(store));
  };
  small.store.set('key', 'value');
  first.setAll('a');
  assert.equal(due(), [false, false, false]);
  second.setAll('a');
  assert.equal(due(), [true, true, false]);
  for (const { store, setAll } of [first, second]) {
    await store.save('1');
    setAll('b');
  }
  assert.equal(due(), [false, false, false]);
});

stores.run();
