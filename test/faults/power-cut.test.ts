/**
 * The power fails at every sync of a new application's first steps, and only what was synced stays: files and folder entries
 * alike. Each time `verify` finds no damage, the process starts, has all that it acknowledged, and handles a request.
 *
 * One real process takes the steps and records its syncs (support/sync-record.ts). Each cut is a prefix of that record. Three
 * replicas get every cut only in `npm run soak -- seeds`.
 */

import { mkdirSync, mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { propertiesOf } from '../../core/kit/properties.ts';
import { verifyDirectory } from '../../runtime/app/data/directory/verify-directory.ts';
import { configOf, type Setup, STEPS } from '../kills/first-steps.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { type PowerCut, powerCutsOf, restoreDisk } from '../support/sync-record.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('faults/power cut', { timeoutMs: 900_000 });
const directory = makeTemporaryDirectory('power-cut');
t.after(() => directory.remove());

const ALL = Object.keys(STEPS);
const PROGRAM = fileURLToPath(new URL('../kills/first-steps-program.js', import.meta.url));
const RECORDER = new URL('../support/recorded-syncs.js', import.meta.url).href;
const IS_LONG = seedsToPlay(1).length > 1;

async function takeSteps(setup: Omit<Setup, 'root'>, steps: readonly string[]) {
  const folder = mkdtempSync(join(directory.path, 'run'));
  const [root, record] = [join(folder, 'disk'), join(folder, 'record')];
  mkdirSync(root);
  const options = { main: PROGRAM, nodeArgs: ['--import', RECORDER], env: { SYNC_RECORD: record } };
  const { stdout, stderr } = await runThreadkeeper([JSON.stringify({ ...setup, root }), ...steps], options);
  assert.match(stdout, /^done$/m, stderr);
  return (ignored?: 'files' | 'folders') => powerCutsOf(record, root, ignored);
}

/** @returns the acknowledged steps that a start after the cut lacks */
async function lostIn(cut: PowerCut, replicas: number): Promise<readonly string[]> {
  const root = join(directory.path, 'after');
  restoreDisk(cut, root);
  const config = configOf({ root, replicas }, 'second');
  const { dataDir, dataLogDir } = config.ensemble;
  if ([...cut.disk.keys()].some((path) => path.endsWith('myid'))) {
    const place = { directory: dataDir, logDirectory: dataLogDir ?? dataDir, onProgress: () => undefined };
    assert.equal(
      verifyDirectory(place).findings.filter(({ level }) => level === 'damage'),
      [],
      'verify finds damage',
    );
  }
  const runtime = await start({ config, log: () => undefined });
  try {
    const lost: string[] = [];
    for (const name of cut.acknowledged) if (!(await STEPS[name]?.isKept(runtime, root))) lost.push(name);
    await runtime.request('in', { type: 'set', partitionkey: 'eve' }, { timeoutMs: 120_000 });
    assert.is((await runtime.status()).damaged, undefined);
    return lost;
  } finally {
    await runtime.close();
  }
}

/** Those while the data directory is prepared, and those that an acknowledgement follows. */
function isTelling(cut: PowerCut, before: PowerCut | undefined): boolean {
  const hasHistory = [...cut.disk.keys()].some((path) => path.includes('version-2/'));
  return !hasHistory || cut.acknowledged.length > (before?.acknowledged.length ?? 0);
}

async function checkCuts(replicas: number, which: 'all' | 'telling'): Promise<void> {
  const all = (await takeSteps({ replicas }, ALL))();
  assert.equal(all.at(-1)?.acknowledged, ALL);
  const cuts = all.filter((cut, index) => which === 'all' || isTelling(cut, all[index - 1]));
  for (const [index, cut] of cuts.entries()) {
    const lost = await lostIn(cut, replicas).catch((error: unknown) => [String(error), propertiesOf(error).actual]);
    assert.equal(lost, [], `cut ${index} of ${cuts.length} has left:\n${[...cut.disk.keys()].join('\n')}`);
  }
  console.log(`${cuts.length} cuts with ${replicas} replicas`);
}

t('one server survives a cut at every sync of its first start, event, state, dead letter and file', async () => {
  await checkCuts(1, 'all');
});

t('three replicas with separate logs survive cuts in their first start, and after each acknowledgement', async () => {
  await checkCuts(3, IS_LONG ? 'all' : 'telling');
});

t('with syncs switched off, a cut loses what was acknowledged', async () => {
  const last = (await takeSteps({ replicas: 1, hasSyncs: false }, ALL))().at(-1);
  assert.ok(last);
  assert.equal(await lostIn(last, 1), ['znode', 'event', 'journal', 'state', 'dead letter']);
});

t('without the syncs of folders, or without those of files, a cut is fatal', async () => {
  const cutsWithout = await takeSteps({ replicas: 1 }, ALL);
  const [folders, files] = [cutsWithout('folders').at(-1), cutsWithout('files').at(-1)];
  assert.ok(folders && files);
  assert.equal(await lostIn(folders, 1), ALL);
  // The epoch files are empty, which `verify` notices first.
  await assert.rejects(() => lostIn(files, 1), /verify/);
});

t.run();
