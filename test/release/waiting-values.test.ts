// timeout: 900s
/** The values that wait in `join`, `lookup` and `process` continue from release 0.1.3, which has stored each by itself. */

import { cpSync, lstatSync } from 'node:fs';
import { join } from 'node:path';
import { DATA_FORMAT } from '../../core/events/topics/data-format.ts';
import { eventually } from '../support/eventually.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { type ShopOptions, ShopProcess } from './definitions/shop-process.ts';
import { expectedOf, lastEvents, roundOf, WAITING_TABLES } from './definitions/waiting.ts';

const t = suite('release/waiting-values', { timeoutMs: 400_000 });
const ROOTS = {
  new: THIS_CHECKOUT,
  last: await builtRelease(RELEASES['0.1.4']),
  old: await builtRelease(RELEASES['0.1.3']),
  older: await builtRelease(RELEASES['0.1.2']),
};
const PATIENCE = { withinMs: 90_000, everyMs: 200 };
const REFUSAL = /format.\d+.*needs.a.newer/;
const RAISED = `has format ${DATA_FORMAT} now`;
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function started(age: keyof typeof ROOTS, options: ShopOptions): Promise<ShopProcess> {
  const shop = new ShopProcess(ROOTS[age], { app: 'waiting', ...options });
  cleanUps.push(() => shop.kill());
  await shop.call('start');
  return shop;
}

function newFolder(): string {
  const { path, remove } = makeTemporaryDirectory('waiting-values');
  cleanUps.push(remove);
  return path;
}

function onDirectory(cwd: string, dataDir = join(cwd, 'data')): ShopOptions {
  return { cwd, config: { ensemble: { dataDir }, topics: { numbers: { partitions: 2 } } } };
}

async function onKafka(): Promise<(name: string) => ShopOptions> {
  const site = await openKafkaSite(2);
  cleanUps.push(() => site.close());
  return (name) => {
    const { config, ...options } = site.optionsOf(name);
    const propagator = { use: 'kafka', options: { ...config.propagator.options, sessionTimeoutMs: 6000 } };
    return { ...options, config: { ...config, propagator } };
  };
}

class Numbers {
  rounds: number;

  constructor(rounds = 0) {
    this.rounds = rounds;
  }

  async send(shop: ShopProcess): Promise<void> {
    await shop.call('publish', 'numbers', roundOf(this.rounds++));
  }

  async handle(shop: ShopProcess, rounds = 1): Promise<void> {
    for (let round = 0; round < rounds; round += 1) {
      await this.send(shop);
      for (const table of WAITING_TABLES) await shop.call('catchUp', table);
    }
  }

  /** Lets all values leave, and waits until each process reads the exact results. */
  async finish(first: ShopProcess, ...others: readonly ShopProcess[]): Promise<void> {
    await first.call('publish', 'numbers', lastEvents());
    for (const shop of [first, ...others])
      for (const table of WAITING_TABLES) {
        const expected = expectedOf(table, this.rounds);
        const isExact = async () => assert.equal(await keptIn(shop, table, Object.keys(expected)), expected) ?? true;
        await eventually(isExact, PATIENCE);
      }
  }
}

async function keptIn(shop: ShopProcess, table: string, keys: readonly string[]): Promise<object> {
  return Object.fromEntries(await Promise.all(keys.map(async (key) => [key, await shop.call('stateOf', table, key)])));
}

async function untilOwns(shop: ShopProcess, partitions: number): Promise<void> {
  const owned = async () =>
    (await shop.status()).pipelines.pipelines.filter(({ name }) => /^(pairs|numbered)$/.test(name));
  await eventually(async () => (await owned()).every((one) => one.partitions?.own === partitions), PATIENCE);
}

t('they continue after a stop, a kill, a kill as the format rises, and from a backup', async () => {
  const cwd = newFolder();
  const place = (name: string) => onDirectory(cwd, join(cwd, name));
  const written = new Numbers();
  const old = await started('old', place('killed'));
  await written.handle(old, 3);
  const backup = ['backup', join(cwd, 'restored'), '--pid', String(old.pid)];
  const { exitCode, stderr } = await runThreadkeeper(backup, { main: commandFile(ROOTS.old) });
  assert.is(exitCode, 0, stderr);
  await old.kill();
  for (const copy of ['stopped', 'interrupted'])
    cpSync(join(cwd, 'killed'), join(cwd, copy), { recursive: true, filter: (path) => !lstatSync(path).isSocket() });

  await (await started('old', place('stopped'))).stop();
  await assert.rejects(started('new', { ...place('interrupted'), killedAt: RAISED }), /killed at/);

  for (const name of ['killed', 'stopped', 'interrupted', 'restored']) {
    const numbers = new Numbers(written.rounds);
    const first = await started('new', place(name));
    await numbers.handle(first);
    // Now the values of both releases wait.
    await numbers.send(first);
    await first.kill();
    const second = await started('new', place(name));
    await numbers.finish(second);
    await second.stop();
  }
  await assert.rejects(started('old', place('killed')), REFUSAL);
});

t('so do those of release 0.1.2', async () => {
  const [options, numbers] = [onDirectory(newFolder()), new Numbers()];
  const older = await started('older', options);
  await numbers.handle(older, 3);
  await older.stop();
  const upgraded = await started('new', options);
  await numbers.handle(upgraded, 2);
  await numbers.finish(upgraded);
});

for (const age of ['old', 'last'] as const)
  t(`on Kafka, two workers continue those of the ${age} release, which cannot return`, async () => {
    const [optionsOf, numbers] = [await onKafka(), new Numbers()];
    const old = await started(age, optionsOf('old'));
    await numbers.handle(old, 2);
    await numbers.send(old);
    await old.kill();
    const [first, second] = await Promise.all([started('new', optionsOf('a')), started('new', optionsOf('b'))]);
    await untilOwns(second, 1);
    await numbers.handle(first);
    await assert.rejects(started(age, optionsOf('back')), REFUSAL);
    await numbers.finish(first, second);
  });

t.run();
