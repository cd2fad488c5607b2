// timeout: 900s
/** A kill, a power cut or an erase at each step of the backfill that a deploy has started loses nothing, counts nothing twice, and brings nothing back. */

import { cpSync, mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from '../../runtime/app/index.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { powerCutsOf, restoreDisk } from '../support/sync-record.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { type Earlier, onEachCommit, openWith } from './backfill/added-ledger.ts';
import { feed, KEYS, rowOf, rowWith } from './backfill/ledger.ts';

const t = suite('faults in the backfill of an added table', { timeoutMs: 600_000 });
/** Only `npm run soak -- seeds` takes every step. */
const STRIDE = seedsToPlay(1).length > 1 ? 1 : 5;
const SECRET = 'secret-person';
const directory = makeTemporaryDirectory('added-table');
const newFolder = (): string => mkdtempSync(join(directory.path, 'data'));
t.after(() => directory.remove());

function runProgram(args: readonly unknown[], preload?: string, env: Record<string, string> = {}) {
  return runThreadkeeper(args.map(String), {
    main: join(import.meta.dirname, 'backfill/added-program.js'),
    nodeArgs: preload === undefined ? [] : ['--import', new URL(`../support/${preload}.js`, import.meta.url).href],
    env,
  });
}

/** @returns a function that makes copies of the data from before the deploy */
async function oldData(version: Earlier, { isErased }: { readonly isErased: boolean }): Promise<() => string> {
  const written = newFolder();
  const app = await openWith(version, written);
  await feed(app, [...KEYS, SECRET]);
  if (isErased) await app.erase([SECRET]);
  await app.close();
  return () => {
    const copy = newFolder();
    cpSync(written, copy, { recursive: true });
    return copy;
  };
}

function filesWith(text: string, dataDir: string): readonly string[] {
  const files = readdirSync(dataDir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map((file) => join(file.parentPath, file.name)).filter((path) => readFileSync(path).includes(text));
}

/** The next event closes the open window, so its results show the state of both added steps. */
async function checkFilled(app: Runtime, dataDir: string): Promise<void> {
  await app.catchUp('p');
  for (const key of KEYS) assert.equal(await rowOf(app, key), rowWith(1), key);
  await feed(app, KEYS, [31]);
  for (const key of KEYS)
    assert.equal([await app.stateOf('p/old', key), ...(await rowOf(app, key))], [5, 5, 1, 2, 1, 1], key);
  for (const table of ['p/totals', 'p/sums']) assert.equal(await app.countStates(table, { by: 'partial' }), {});
  assert.equal([await rowOf(app, SECRET), filesWith(SECRET, dataDir)], [[undefined, undefined], []]);
  assert.equal((await app.status()).findings ?? [], []);
}

async function checkRecovery(dataDir: string): Promise<void> {
  const app = await openWith('added tables', dataDir);
  await checkFilled(app, dataDir).finally(() => app.close());
}

for (const version of ['old tables', 'larger windows'] as const)
  t(`a kill, after an erase in a version with ${version}`, async () => {
    const copy = await oldData(version, { isErased: true });
    let kills = 0;
    for (let step = 1; ; step += STRIDE) {
      const dataDir = copy();
      const { stdout, stderr } = await runProgram(['kill', dataDir, step]);
      assert.is(stderr, '');
      await checkRecovery(dataDir);
      if (stdout.includes('done')) break;
      kills += 1;
    }
    assert.ok(kills * STRIDE > 15, `only ${kills} kills`);
    console.log(`${kills} kills`);
  });

t('a power cut at any of its syncs, after an erase', async () => {
  const [root, after, record] = [newFolder(), newFolder(), join(directory.path, 'record')];
  const { stdout, stderr } = await runProgram(['power', root, SECRET], 'recorded-syncs', { SYNC_RECORD: record });
  assert.match(stdout, /^done$/m, stderr);
  const all = powerCutsOf(record, root).filter(({ acknowledged }) => acknowledged.includes('written'));
  const cuts = all.filter((_, at) => at % STRIDE === 0 || at === all.length - 1);
  for (const cut of cuts) {
    restoreDisk(cut, after);
    await checkRecovery(after);
  }
  console.log(`${cuts.length} of ${all.length} cuts`);
});

t('an erase meanwhile', async () => {
  const copy = await oldData('old tables', { isErased: false });
  for (let step = 1, erases = 0; ; step += STRIDE, erases += 1) {
    const dataDir = copy();
    let erasing: Promise<unknown> | undefined;
    const stop = onEachCommit((now) => {
      if (now === step) erasing = opening.then((app) => app.erase([SECRET]));
    });
    const opening = openWith('added tables', dataDir);
    const app = await opening;
    try {
      await app.catchUp('p').finally(stop);
      if (erasing === undefined) return assert.ok(erases * STRIDE > 15, `only ${erases} erases`);
      await erasing;
      await checkFilled(app, dataDir);
    } finally {
      await app.close();
    }
  }
});

t.run();
