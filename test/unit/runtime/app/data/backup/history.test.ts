/**
 * A backup's history under copies, changes of location, restores, failed writes, clock steps and a full disk. The writer, its lease and
 * the claims are real. The store is in memory, both clocks are virtual, and a directory's data is one file that grows by a line.
 */

import fs from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { toZxid } from '../../../../../../core/kit/zxid.ts';
import { CLAIM_FILE, readClaim, writeClaim } from '../../../../../../runtime/app/data/continuous-backup/claim.ts';
import { findMoment } from '../../../../../../runtime/app/data/continuous-backup/find-moment.ts';
import { type Head, readHead } from '../../../../../../runtime/app/data/continuous-backup/lease.ts';
import {
  type Location,
  type StoredHead,
  UnreachableError,
} from '../../../../../../runtime/app/data/continuous-backup/location.ts';
import { readMoments } from '../../../../../../runtime/app/data/continuous-backup/moments.ts';
import { BackupWriter, type WriterReport } from '../../../../../../runtime/app/data/continuous-backup/writer.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('app/data/backup/history');

const MINUTE_MS = 60_000;
const KEEP_MS = 80 * MINUTE_MS;
const YEAR_MS = 365 * 86_400_000;
const real = { now: Date.now, bigint: process.hrtime.bigint };
let root: TemporaryDirectory;
let [elapsedMs, offsetMs] = [0, 0];

t.before.each(() => {
  root = makeTemporaryDirectory('history');
  [elapsedMs, offsetMs] = [0, 100 * YEAR_MS];
  Date.now = () => offsetMs + elapsedMs;
  process.hrtime.bigint = () => BigInt(elapsedMs) * 1_000_000n;
});
t.after.each(() => {
  [Date.now, process.hrtime.bigint] = [real.now, real.bigint];
  root.remove();
});

class Store implements Location {
  readonly name: string;
  readonly traffic = { requests: 0, sentBytes: 0 };
  readonly objects = new Map<string, Buffer>();
  /** What has been the newest moment, in order. */
  readonly history: { readonly data: string; readonly timeMs: number; readonly elapsedMs: number }[] = [];
  stored: StoredHead | null = null;
  objectsMax = Number.POSITIVE_INFINITY;
  /** What gets lost of the writes of the head. */
  loses: 'request' | 'response' | null = null;

  constructor(name: string) {
    this.name = name;
  }

  get = async (name: string) => this.objects.get(name) ?? null;
  remove = async (name: string) => void this.objects.delete(name);
  readHead = async () => this.stored;
  checkConditions = async () => undefined;
  keepsVersions = async () => false;

  async put(name: string, body: Buffer): Promise<void> {
    this.#needRoom();
    this.objects.set(name, body);
  }

  async *list(folder: string): AsyncGenerator<string> {
    yield* [...this.objects.keys()].filter((name) => name.startsWith(folder)).sort();
  }

  async replaceHead(body: Buffer, tag: string | null): Promise<string | null> {
    this.#needRoom();
    if (this.loses === 'request') throw new UnreachableError('lost');
    if (tag !== (this.stored?.tag ?? null)) return null;
    // Every lease has run out, so only the history can refuse a directory.
    const expired = Buffer.from(JSON.stringify({ ...JSON.parse(String(body)), validMs: 0 }));
    this.stored = { body: expired, tag: String(Number(tag) + 1), ageMs: MINUTE_MS };
    const { newest } = await this.head();
    const data = newest === null ? '' : await this.dataOf(newest);
    if (data !== (this.history.at(-1)?.data ?? '')) this.history.push({ data, timeMs: Date.now(), elapsedMs });
    if (this.loses === 'response') throw new UnreachableError('lost');
    return this.stored.tag;
  }

  async head(): Promise<Head> {
    const found = await readHead(this);
    if (found === null) throw new Error(`${this.name} is empty`);
    return found.head;
  }

  async dataOf(moment: string): Promise<string> {
    return String((await readMoments(this, moment)).at(-1)?.files.get('data')?.tail);
  }

  async dataAt(timeMs: number, warn?: (text: string) => void): Promise<string> {
    return await this.dataOf(await findMoment(this, await this.head(), timeMs, warn));
  }

  #needRoom(): void {
    if (this.objects.size >= this.objectsMax)
      throw Object.assign(new Error('no space'), { code: 'ENOSPC', syscall: 'write' });
  }
}

class Directory {
  readonly path = fs.mkdtempSync(join(root.path, 'data-'));
  data = '';
  store: Store;
  #writer: BackupWriter | null = null;

  constructor(store: Store) {
    this.store = store;
  }

  static async restored(store: Store, timeMs: number): Promise<Directory> {
    const [directory, restored] = [new Directory(store), await findMoment(store, await store.head(), timeMs)];
    directory.data = await store.dataOf(restored);
    writeClaim(directory.path, { ...readClaim(directory.path, store.name), restored });
    return directory;
  }

  copy(): Directory {
    const copy = Object.assign(new Directory(this.store), { data: this.data });
    fs.cpSync(this.path, copy.path, { recursive: true });
    return copy;
  }

  restart(store = this.store): this {
    [this.store, this.#writer] = [store, null];
    return this;
  }

  /** A minute passes, the data changes, and the writer sends it. */
  async work(): Promise<WriterReport> {
    const { path: dataDir, store: location } = this;
    const claim = readClaim(dataDir, location.name);
    this.#writer ??= new BackupWriter({ location, dataDir, claim, leaseMs: MINUTE_MS, keepMs: KEEP_MS });
    elapsedMs += MINUTE_MS;
    this.data += `${elapsedMs}\n`;
    const link = join(dataDir, 'data');
    fs.writeFileSync(link, this.data);
    const facts = { origin: 'test', zxid: toZxid(1), topics: 0, partitions: 0, pauseMs: 0, damaged: [], ends: [] };
    const files = [{ path: 'data', link, end: null }];
    const report = await this.#writer.send({ ...facts, dataDir, timeMs: Date.now(), files }, []);
    if (report.isSuperseded) this.restart();
    await this.#writer?.maintain();
    // A removal needs no more than that in memory.
    await nextTurn();
    return report;
  }

  async workFor(minutes: number): Promise<this> {
    for (let count = 0; count < minutes; count += 1) assert.is((await this.work()).problem, null);
    return this;
  }
}

/** Follows the advice of each refusal until the directory has a backup again. */
async function workAsAdvised(directory: Directory, stores: Store[]): Promise<void> {
  const { store } = directory;
  const [before, newest] = [store.stored, store.history.at(-1)?.data ?? ''];
  const isDescendant = directory.data.startsWith(newest);
  const { problem } = await directory.work();
  if (problem === null) return assert.is(store.history.at(-1)?.data, directory.data);
  if (/arrived late|has taken over/.test(problem)) return await workAsAdvised(directory, stores);
  assert.is(store.stored, before, 'a refusal changes nothing');
  // A restore knows its moment, and not what that descends from.
  if (readClaim(directory.path, '').restored === null) assert.not.ok(isDescendant, problem);
  assert.match(problem, /delete neither.* to a new location/);
  const advised = stores.find(({ name }) => problem.includes(`back to ${name},`)) ?? new Store(`new-${stores.length}`);
  if (!stores.includes(advised)) stores.push(advised);
  await workAsAdvised(directory.restart(advised), stores);
}

async function checkHistory(store: Store): Promise<void> {
  for (const [index, moment] of store.history.entries()) {
    assert.ok(moment.data.startsWith(store.history[index - 1]?.data ?? ''), `${store.name} has two histories`);
    if (moment.elapsedMs <= elapsedMs - KEEP_MS) continue;
    assert.is(await store.dataAt(moment.timeMs), moment.data);
    const found = await store.dataAt(moment.timeMs + 1).catch(String);
    assert.ok(found === moment.data || found.includes(`--at ${new Date(moment.timeMs).toISOString()}`), found);
  }
}

for (const seed of seedsToPlay(5)) {
  t(`a backup never holds two histories, and the advice of its refusals loses nothing (seed ${seed})`, async () => {
    const random = new Prng(seed);
    const stores = [new Store('production'), new Store('staging')];
    const directories = stores.map((store) => new Directory(store));
    for (let step = 0; step < 100; step += 1) {
      const [directory, store] = [random.pick(directories.slice(-4)), random.pick(stores.slice(-4))];
      const action = random.pick(['work', 'work', 'restart', 'copy', 'move', 'restore', 'clock', 'fail', 'fail']);
      const kept = store.history.filter((moment) => moment.elapsedMs > elapsedMs - KEEP_MS).slice(-2);
      if (action === 'restart') directory.restart();
      if (action === 'copy') directories.push(directory.copy());
      if (action === 'move') directory.restart(store);
      if (action === 'restore' && kept.length > 0)
        directories.push(await Directory.restored(store, random.pick(kept).timeMs));
      // The odd part keeps two moments from having the same time.
      if (action === 'clock') offsetMs += random.pick([-YEAR_MS, -5 * MINUTE_MS, 5 * MINUTE_MS, YEAR_MS]) + 170;
      if (action === 'fail') {
        directory.store.loses = random.pick(['request', 'response'] as const);
        for (let left = random.pick([1, 2]); left > 0; left -= 1) await directory.work();
        directory.store.loses = null;
      } else if (action !== 'copy' || random.pick([true, false])) await workAsAdvised(directory, stores);
    }
    for (const store of stores) await checkHistory(store);
  });
}

t('a typo in the location can be undone, and an old copy is refused however many moments it has', async () => {
  const store = new Store('production');
  const production = await new Directory(store).workFor(2);
  const staging = await production.copy().restart(new Store('staging')).workFor(5);
  await production.restart(new Store('typo')).workFor(1);
  await production.restart(store).workFor(1);
  const { problem } = await staging.restart(store).work();
  assert.match(String(problem), /does not continue the backup in production.* back to staging, or to a new location$/);
});

t(
  'a directory and a head of format 6 continue, also after a typo, and a copy with a higher count does not',
  async () => {
    const store = new Store('production');
    const production = await new Directory(store).workFor(2);
    const staging = await production.copy().restart(new Store('staging')).workFor(5);
    for (const file of [production, staging].map(({ path }) => join(path, CLAIM_FILE))) {
      const { sent: _sent, counted: _counted, ...claim } = JSON.parse(fs.readFileSync(file, 'utf8'));
      fs.writeFileSync(file, JSON.stringify(claim));
    }
    const { backupId: _id, clock: _clock, takenAt: _takenAt, ...head } = await store.head();
    store.stored = { body: Buffer.from(JSON.stringify(head)), tag: '100', ageMs: 0 };
    assert.ok((await staging.restart(store).work()).isSuperseded);
    await production.restart(new Store('typo')).workFor(1);
    await production.restart(store).workFor(1);
    await checkHistory(store);
  },
);

t('the upload of a replaced writer is never restored', async () => {
  const store = new Store('production');
  const first = await new Directory(store).workFor(1);
  const second = await (await Directory.restored(store, Date.now())).workFor(1);
  assert.ok((await first.work()).isSuperseded);
  const [timeMs, data] = [Date.now(), second.data];
  await second.workFor(1);
  assert.is(await store.dataAt(timeMs), data);
});

t(
  'a time that the clock has shown twice is refused with both moments, and one that it skipped gets a warning',
  async () => {
    const store = new Store('production');
    const directory = await new Directory(store).workFor(4);
    offsetMs -= 2.5 * MINUTE_MS;
    await directory.workFor(4);
    await assert.rejects(() => store.dataAt(Date.now() - 2.2 * MINUTE_MS), /was set back.* --at \S+ or --at \S+$/);
    const { data } = directory;
    offsetMs += YEAR_MS;
    await directory.restart().workFor(1);
    const warnings: string[] = [];
    assert.is(await store.dataAt(Date.now() - 15 * MINUTE_MS, (text) => warnings.push(text)), data);
    assert.match(warnings.join(), 'the clock has jumped');
  },
);

for (const isRestarted of [false, true]) {
  t(
    `a full disk frees itself once its moments have expired${isRestarted ? ', also after a restart' : ''}`,
    async () => {
      const store = new Store('small');
      const directory = await new Directory(store).workFor(15);
      store.objectsMax = store.objects.size + 1;
      assert.is((await directory.work()).problem, 'no space');
      assert.is(store.objects.size, 15, 'the failed attempt leaves nothing');
      store.objectsMax -= 1;
      elapsedMs += KEEP_MS;
      if (isRestarted) directory.restart();
      await directory.work();
      await directory.workFor(3);
      await checkHistory(store);
    },
  );
}

t.run();
