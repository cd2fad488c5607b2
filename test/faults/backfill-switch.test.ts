// timeout: 900s
/** A kill, a power cut, a full disk or an erase at each step of a backfill's switch loses nothing, counts nothing twice, and brings nothing back. */

import { cpSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { powerCutsOf, restoreDisk } from '../support/sync-record.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { backfillWith, checkFactors, code, feed, KEYS, open, rowOf, rowWith } from './backfill/ledger.ts';

const t = suite('faults in the switch of a backfill', { timeoutMs: 600_000 });
/** Only `npm run soak -- seeds` takes every step where one costs a process or a wait. */
const STRIDE = seedsToPlay(1).length > 1 ? 1 : 5;
const SECRET = 'secret-person';
const directory = makeTemporaryDirectory('backfill-switch');
const newFolder = (): string => mkdtempSync(join(directory.path, 'data'));

t.before.each(() => {
  code.factor = 1;
});
t.after(() => directory.remove());

function runProgram(args: readonly unknown[], preload?: string, env: Record<string, string> = {}) {
  return runThreadkeeper(args.map(String), {
    main: join(import.meta.dirname, 'backfill/switch-program.js'),
    nodeArgs: preload === undefined ? [] : ['--import', new URL(`../support/${preload}.js`, import.meta.url).href],
    env,
  });
}

async function withApp<Result>(dataDir: string, use: (app: Runtime) => Promise<Result>): Promise<Result> {
  const app = await open(dataDir);
  return await use(app).finally(() => app.close());
}

function filesWith(text: string, dataDir: string): readonly string[] {
  const files = readdirSync(dataDir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map((file) => join(file.parentPath, file.name)).filter((path) => readFileSync(path).includes(text));
}

async function hasFinding(app: Runtime): Promise<boolean> {
  return (await app.status()).findings?.some(({ code }) => code === 'backfill-unfinished') === true;
}

/** The next event closes the open window, so its results show the state of both steps. */
async function checkNextEvent(app: Runtime, second: number, total: number, window: number): Promise<void> {
  await feed(app, KEYS, [second]);
  for (const key of KEYS) assert.equal((await rowOf(app, key)).slice(0, 2), [total + code.factor, window], key);
}

/** @returns what the crash has left */
async function checkRecovery(dataDir: string): Promise<'old' | 'new' | 'unfinished'> {
  code.factor = 10;
  const lines: string[] = [];
  const app = await open(dataDir, (_, text) => lines.push(text));
  try {
    await checkFactors(app, [1, 10]);
    // The finding comes from the steps' state. Without a backlog, `catchUp` does not wait until that is loaded.
    await eventually(async () => ((await app.statusOf('p')).eventTime?.length ?? 0) > 0);
    const isBusy = async () => (await app.status()).notices?.some(({ code }) => code === 'backfilling');
    await eventually(async () => !(await hasFinding(app)) && !(await isBusy()));
    const [factor = 0, ...others] = await checkFactors(app, [1, 10]);
    const wasUnfinished = lines.some((line) => line.includes('is done'));
    assert.equal([others, wasUnfinished && factor === 1], [[], false]);
    await checkNextEvent(app, 31, 4 * factor, factor);
    await app.erase([SECRET]);
    assert.equal(filesWith(SECRET, dataDir), []);
    await app.backfill('p');
    for (const key of KEYS) assert.equal(await rowOf(app, key), [50, 10, 20, 10, 10], key);
    await checkNextEvent(app, 41, 50, 10);
    assert.equal([await rowOf(app, SECRET), await hasFinding(app)], [[undefined, undefined], false]);
    return wasUnfinished ? 'unfinished' : factor === 1 ? 'old' : 'new';
  } finally {
    await app.close();
  }
}

t('a kill', async () => {
  const written = newFolder();
  await withApp(written, (app) => feed(app, [...KEYS, SECRET]));
  const left: string[] = [];
  for (let step = 1, isDone = false; !isDone; step += STRIDE) {
    const dataDir = newFolder();
    cpSync(written, dataDir, { recursive: true });
    const { stdout, stderr } = await runProgram(['kill', dataDir, step]);
    assert.is(stderr, '');
    isDone = stdout.includes('done');
    left.push(await checkRecovery(dataDir));
  }
  assert.equal([...new Set(left)], ['old', 'unfinished', 'new']);
  console.log(`${left.length} kills`);
});

t('a power cut at any of its syncs', async () => {
  const [root, after, record] = [newFolder(), newFolder(), join(directory.path, 'record')];
  const { stdout, stderr } = await runProgram(['power', root, SECRET], 'recorded-syncs', { SYNC_RECORD: record });
  assert.match(stdout, /^done$/m, stderr);
  const all = powerCutsOf(record, root).filter(({ acknowledged }) => acknowledged.includes('written'));
  const cuts = all.filter((_, at) => at % Math.ceil(STRIDE / 2) === 0 || at === all.length - 1);
  const left = new Set<string>();
  for (const cut of cuts) {
    restoreDisk(cut, after);
    const one = await checkRecovery(after);
    if (cut.acknowledged.includes('switched')) assert.is(one, 'new');
    left.add(one);
  }
  assert.equal([...left], ['old', 'unfinished', 'new']);
  console.log(`${cuts.length} of ${all.length} cuts`);
});

t('a full disk, before the switch and in it', async () => {
  const dataDir = newFolder();
  const steps = Array.from({ length: 32 }, (_, step) => step).filter((step) => step % STRIDE === 0);
  const env = { FULL_DISK_MARKER: join(directory.path, 'full'), FULL_DISK_DIRECTORY: dataDir };
  const { stdout, stderr } = await runProgram(['full', dataDir, ...steps], 'full-disk', env);
  assert.match(stdout, /^done$/m, stdout + stderr);
  assert.ok(stdout.split('met at step').length > steps.length / 2, stdout);
  code.factor = 1 + steps.length;
  await withApp(dataDir, async (app) => {
    await checkFactors(app, [code.factor]);
    await checkNextEvent(app, 31, 4 * code.factor, code.factor);
    assert.is(await hasFinding(app), false);
  });
});

t('an erase', async () => {
  const dataDir = newFolder();
  const secrets = Array.from({ length: 60 }, (_, at) => `${SECRET}-${at}-`);
  await withApp(dataDir, async (app) => {
    await feed(app, [...KEYS, ...secrets]);
    for (let step = 1; ; step += Math.ceil(STRIDE / 2)) {
      const [secret = assert.unreachable('too few keys') as never] = secrets.slice(step);
      const erases: Promise<unknown>[] = [];
      code.factor += 1;
      await backfillWith(app, step, () => erases.push(app.erase([secret])));
      if (erases.length === 0) return assert.ok(step > 6, `only ${step} steps`);
      await Promise.all(erases);
      await checkFactors(app, [code.factor]);
      assert.equal([await rowOf(app, secret), filesWith(secret, dataDir)], [[undefined, undefined], []]);
      assert.equal(await rowOf(app, secrets[0] ?? ''), rowWith(code.factor));
    }
  });
});

t.run();
