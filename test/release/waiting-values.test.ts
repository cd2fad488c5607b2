// timeout: 900s
/** The values that wait in `join`, `lookup` and `process` continue from release 0.1.3, which never reads a group of them (E740). */

import { cpSync, lstatSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { Sales, type ShopOptions, ShopProcess } from './definitions/shop-process.ts';
import { expectedOf, lastEvents, roundOf, WAITING_TABLES } from './definitions/waiting.ts';

const t = suite('release/waiting-values', { timeoutMs: 400_000 });
const ROOTS = {
  new: THIS_CHECKOUT,
  old: await builtRelease(RELEASES['0.1.3']),
  older: await builtRelease(RELEASES['0.1.2']),
};
const PATIENCE = { withinMs: 90_000, everyMs: 200 };
const REFUSAL = /format.17.*needs.a.newer/;
const RAISED = 'data format to 17';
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

  /** A worker tries again at a batch of events, every few seconds. */
  async handleUntilRaised(shop: ShopProcess, worker: ShopProcess): Promise<void> {
    const isRaised = async () => {
      await this.handle(shop);
      const lines = worker.output.split('\n').filter((line) => line.includes(RAISED));
      return ['[pairs]', '[merged-pairs]'].every((table) => lines.some((line) => line.includes(table)));
    };
    await eventually(isRaised, { ...PATIENCE, everyMs: 1000 });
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

  // A start alone changes nothing.
  await (await started('new', place('stopped'))).stop();
  await (await started('old', place('stopped'))).stop();

  const interrupted = await started('new', { ...place('interrupted'), killedAt: RAISED });
  await interrupted.call('publish', 'numbers', roundOf(written.rounds)).catch(() => {}); // It may end before its response.
  await interrupted.ended;
  assert.match(interrupted.output, 'killed at');

  for (const name of ['killed', 'stopped', 'interrupted', 'restored']) {
    const numbers = new Numbers(written.rounds + Number(name === 'interrupted'));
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

t('an older web process of a data directory goes on, while older workers are refused', async () => {
  const [options, numbers] = [onDirectory(newFolder()), new Numbers()];
  const old = await started('old', options);
  const web = await started('old', { ...options, pipelines: false });
  await numbers.handle(web, 2);
  const upgraded = await started('new', options);
  await old.stop();
  await numbers.handle(web, 2);
  await upgraded.stop();
  await numbers.send(web);
  await assert.rejects(started('old', options), REFUSAL);
  await numbers.finish(web, await started('new', options));
});

t(
  'on Kafka, partitions pass back and forth until the last older worker has left, and then none can return',
  async () => {
    const [optionsOf, numbers] = [await onKafka(), new Numbers()];
    const old = await started('old', optionsOf('old'));
    const web = await started('old', { ...optionsOf('web'), pipelines: false });
    await numbers.handle(web, 2);
    const canary = await started('new', optionsOf('canary'));
    await untilOwns(canary, 1);
    await numbers.handle(web);
    await canary.stop();
    await untilOwns(old, 2);
    await numbers.handle(web);
    assert.match(canary.output, /earlier format for now, because process old /);

    const upgraded = await started('new', optionsOf('new'));
    await old.stop();
    await numbers.handleUntilRaised(web, upgraded);
    await numbers.handle(web);
    await assert.rejects(started('old', optionsOf('back')), REFUSAL);
    await assert.rejects(started('older', optionsOf('far-back')), /needs a newer/);
    const second = await started('new', optionsOf('second'));
    await untilOwns(second, 1);
    await numbers.handle(web);
    await numbers.finish(web, second, await started('old', { ...optionsOf('late'), pipelines: false }));
  },
);

t('an older worker that was frozen as the format rose handles nothing when it wakes up', async () => {
  const [optionsOf, numbers] = [await onKafka(), new Numbers()];
  const old = await started('old', optionsOf('old'));
  await numbers.handle(old, 2);
  const upgraded = await started('new', optionsOf('new'));
  await untilOwns(upgraded, 1);
  old.signal('SIGSTOP');
  await untilOwns(upgraded, 2);
  await numbers.handleUntilRaised(upgraded, upgraded);
  await numbers.handle(upgraded);

  old.signal('SIGCONT');
  const isBack = async () => (await upgraded.status()).notices?.some(({ detail }) => /come back.*: old$/.test(detail));
  await eventually(isBack, PATIENCE);
  const handledBy = async (shop: ShopProcess) =>
    (await shop.status()).pipelines.pipelines.flatMap(({ name, handled }) => (name.endsWith('pairs') ? handled : []));
  const before = await handledBy(old);
  // The older worker is now given every partition, and both merges.
  await upgraded.stop();
  await numbers.send(old);
  const next = await started('new', optionsOf('next'));
  await untilOwns(next, 1);
  assert.equal(await handledBy(old), before);
  await old.stop();
  await numbers.finish(next);
});

t('an app without such steps can go back', async () => {
  const [cwd, sales] = [newFolder(), new Sales()];
  const operators = [
    {
      use: 'join',
      options: { left: { part: 'type', is: 'left' }, right: { part: 'type', is: 'right' }, withinMs: 1000 },
    },
  ];
  const pipelines = [
    { name: 'joined', topic: 'halves', operators, to: 'pairs' },
    { name: 'paired', topic: 'pairs', operators: [{ use: 'dedupe' }], to: 'archive' },
  ];
  const options = { app: 'shop', cwd, config: { pipelines } } as const;
  const halves = (type: string) =>
    Array.from({ length: 300 }, (_, at) => ({ type, partitionkey: `k${at}`, time: '2026-01-01T00:00:00.000Z' }));
  const upgraded = await started('new', options);
  await sales.check(upgraded);
  await upgraded.call('publish', 'halves', halves('left'));
  await upgraded.call('catchUp', 'joined');
  await upgraded.stop();

  const old = await started('old', options);
  await sales.check(old);
  await old.call('publish', 'halves', halves('right'));
  await old.call('catchUp', 'joined');
  await old.call('catchUp', 'paired');
  assert.is((await old.status()).pipelines.pipelines.find(({ name }) => name === 'paired')?.handled, 300);
});

t.run();
