// timeout: 1200s
/** What release 0.1.2 has stored for its definitions continues as it would in that release, whatever interrupts its conversion (E126). */

import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';
import { powerCutsOf, restoreDisk } from '../support/sync-record.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import {
  configOf,
  openShop,
  outcomeOf,
  type ShopSettings,
  untilCleanedUp,
  writeOldData,
} from './definitions/old-data.ts';
import { saleOf, TABLES } from './definitions/shop.ts';
import { ShopProcess } from './definitions/shop-process.ts';

const t = suite('release/definition data', { timeoutMs: 900_000 });
const OLD = await builtRelease(RELEASES['0.1.2']);
/** Only `npm run soak -- seeds` takes every power cut. */
const CUTS_MAX = seedsToPlay(1).length > 1 ? Infinity : 10;
const DONE = 'its data of release 0.1.2 is converted';
const directory = makeTemporaryDirectory('definition-data');
const written = join(directory.path, 'written');
const cleanUps: (() => unknown)[] = [];
let expected: Awaited<ReturnType<typeof outcomeOf>>;

t.before(async () => {
  mkdirSync(written);
  await writeOldData(OLD, written);
  const old = await openShop(OLD, copyOfData());
  expected = await outcomeOf(old).finally(() => old.close());
});
t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});
t.after(() => directory.remove());

function copyOfData(): string {
  const copy = mkdtempSync(join(directory.path, 'data'));
  cpSync(written, copy, { recursive: true });
  return copy;
}

async function upgraded(dataDir: string, settings?: ShopSettings): Promise<Runtime> {
  const runtime = await openShop(THIS_CHECKOUT, dataDir, settings);
  cleanUps.push(() => runtime.close());
  return runtime;
}

async function assertContinues(dataDir: string, settings: ShopSettings = {}): Promise<void> {
  const runtime = await upgraded(dataDir, settings);
  assert.equal(await outcomeOf(runtime, settings.names), expected);
  await untilCleanedUp(runtime);
  await runtime.close();
}

t(
  'values, entries, ranks, deletions, backlogs, waiting events, dead letters, the timeline and pauses continue',
  async () => {
    const { values, entries, ...rest } = expected;
    const some = ['ranked large', 'ranked note-1099', 'deleted reason', 'no value dropped', 'no value only'];
    assert.equal(
      some.map((name) => entries[name]),
      [300_000, 1099, 4, undefined, 2],
    );
    assert.equal(rest, { letters: ['broken'], redriven: 1, hasTimelineOfSet: true });
    const lasts = ['ranked', 'deleted', 'leaving', 'set', 'discarded'].map((key) => values[`last ${key}`]);
    assert.equal(lasts, [1, undefined, undefined, 2, undefined]);
    assert.equal([values['totals parked'], values['totals only set']], [3, { by: 'hand' }]);

    const [dataDir, lines] = [copyOfData(), [] as string[]];
    const runtime = await upgraded(dataDir, { lines });
    await eventually(() => TABLES.every((table) => lines.includes(`info [${table}] ${DONE}`)));
    const { pipelines, findings = [] } = await runtime.status();
    assert.equal([...new Set(pipelines.pipelines.map(({ state }) => state))], ['paused']);
    assert.equal(
      findings.filter(({ code }) => code === 'left-behind'),
      [],
    );
    await eventually(async () => (await runtime.deadLetters('last')).length === 1);
    assert.match(lines.join('\n'), 'the pause of last.handler no longer stops its values');
    await runtime.stop();
    await assertContinues(dataDir);
    await assert.rejects(openShop(OLD, dataDir), /format.\d+.*needs.a.newer/);
  },
);

t('so do they if the upgrade also renames the definitions', async () => {
  await assertContinues(copyOfData(), { names: { last: 'latest', regions: 'areas' } });
});

t('and from a backup of that release', async () => {
  const [source, restored] = [copyOfData(), join(directory.path, 'restored')];
  const old = new ShopProcess(OLD, { cwd: directory.path, config: configOf(source) });
  cleanUps.push(() => old.kill());
  await old.call('start');
  const { exitCode, stderr } = await runThreadkeeper(['backup', restored, '--pid', String(old.pid)], {
    main: commandFile(OLD),
  });
  assert.is(exitCode, 0, stderr);
  await old.kill();
  await assertContinues(restored);
});

t('a waiting value that is too large becomes a dead letter', async () => {
  const dataDir = mkdtempSync(join(directory.path, 'data'));
  await writeOldData(OLD, dataDir, [saleOf('huge', 1, { region: 'huge', amount: 'x'.repeat(960_000) as never })]);
  const runtime = await upgraded(dataDir);
  const { letters } = await outcomeOf(runtime);
  assert.equal(letters, ['broken', 'huge']);
});

t('a setState that still waits in its key keeps its entries too', async () => {
  const dataDir = mkdtempSync(join(directory.path, 'data'));
  const old = await openShop(OLD, dataDir, { isFailing: true });
  const keeper = () => old.pipelines.statusOf('last.handler');
  await old.setState('last', 'endless', { entries: { replaced: 1 } });
  await old.publish('sales', saleOf('endless', 1, { region: 'endless', amount: 7 }));
  await eventually(() => keeper().running > 0);
  for (const entries of [null, { waited: 2 }]) {
    const { stored } = keeper();
    old.setState('last', 'endless', { entries }).catch(() => {}); // the close ends it
    await eventually(() => keeper().stored > stored);
  }
  await old.close();

  const runtime = await upgraded(dataDir);
  await runtime.catchUp('last');
  const entries = [];
  for await (const entry of runtime.entries('last', 'endless')) entries.push(entry);
  assert.equal([await runtime.stateOf('last', 'endless'), entries], [7, [{ name: 'waited', value: 2 }]]);
});

t('a kill at each step of the conversion changes no result', async () => {
  const dataDir = copyOfData();
  const steps = new Set<string>();
  for (let isDone = false; !isDone;) {
    const shop = new ShopProcess(THIS_CHECKOUT, {
      cwd: directory.path,
      config: configOf(dataDir),
      survives: [...steps],
    });
    cleanUps.push(() => shop.kill());
    const finish = async () => {
      await shop.call('start');
      await eventually(async () => !(await shop.status()).notices?.some(({ code }) => code === 'converting'));
      // Its steps take the backlog of its merged topic, which is then deleted.
      await shop.call('resume', 'regions');
      await shop.call('catchUp', 'regions');
    };
    isDone = await Promise.race([finish().then(() => true), shop.ended.then(() => false)]).catch(() => false);
    const killer = /^killed at (.*)/m.exec(shop.output)?.[1];
    assert.is(killer === undefined, isDone, shop.output);
    if (killer !== undefined) steps.add(killer);
    await shop.kill();
  }
  assert.is(steps.size, 6, [...steps].join('\n'));
  await assertContinues(dataDir);
});

t('nor does a power cut at any of its syncs', async () => {
  const [root, record, after] = ['disk', 'record', 'after'].map((name) => join(directory.path, name)) as [
    string,
    string,
    string,
  ];
  mkdirSync(root);
  const { stdout, stderr } = await runThreadkeeper([OLD, root], {
    main: join(import.meta.dirname, 'definitions/conversion-program.js'),
    nodeArgs: ['--import', new URL('../support/recorded-syncs.js', import.meta.url).href],
    env: { SYNC_RECORD: record },
  });
  assert.match(stdout, /^done$/m, stderr);
  const all = powerCutsOf(record, root).filter(({ acknowledged }) => acknowledged.includes('written'));
  const cuts = all.filter((_, at) => at % Math.max(1, Math.ceil(all.length / CUTS_MAX)) === 0);
  for (const cut of cuts) {
    restoreDisk(cut, after);
    await assertContinues(after);
  }
  console.log(`${cuts.length} of ${all.length} cuts`);
});

t('on a full disk the app starts and reads its values, and the conversion continues once there is room', async () => {
  const [dataDir, marker] = [copyOfData(), join(directory.path, 'full')];
  writeFileSync(marker, join(dataDir, 'events', 'last.state'));
  const shop = new ShopProcess(
    THIS_CHECKOUT,
    { cwd: directory.path, config: configOf(dataDir) },
    {
      env: { FULL_DISK_MARKER: marker, FULL_DISK_DIRECTORY: dataDir },
      execArgv: ['--import', new URL('../support/full-disk.js', import.meta.url).href],
    },
  );
  cleanUps.push(() => shop.kill());
  await shop.call('start');
  const converting = async () =>
    ((await shop.status()).notices ?? []).flatMap(({ code, pipeline }) => (code === 'converting' ? pipeline : []));
  await eventually(() => /ENOSPC|disk/.test(shop.output));
  assert.ok((await converting()).includes('last'), shop.output);
  assert.is(await shop.call('stateOf', 'last', 'ranked'), 1);
  await assert.rejects(shop.call('erase', 'ranked'), /is being upgraded/);

  rmSync(marker);
  await eventually(async () => (await converting()).length === 0);
  for (const table of TABLES) assert.match(shop.output, `[${table}] ${DONE}`);
  await shop.stop();
  await assertContinues(dataDir);
});

t.run();
