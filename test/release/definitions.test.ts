// timeout: 900s
/** Definitions continue from release 0.1.2, beside its processes, which can then no longer run them (E126). */

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { guardOf, withHiddenNames } from '../../runtime/compat/app/guarded-names.ts';
import { eventually } from '../support/eventually.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { Sales, type ShopOptions, ShopProcess } from './definitions/shop-process.ts';

const t = suite('release/definitions', { timeoutMs: 400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.2']) };
const PATIENCE = { withinMs: 90_000, everyMs: 200 };
const REFUSAL = /data format 16 needs a newer Threadkeeper/;
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function started(age: keyof typeof ROOTS, options: ShopOptions): Promise<ShopProcess> {
  const shop = new ShopProcess(ROOTS[age], options);
  cleanUps.push(() => shop.kill());
  await shop.call('start');
  return shop;
}

t(
  'an older web process of a data directory reads and stores throughout, and the format waits for its end',
  async () => {
    const { path, remove } = makeTemporaryDirectory('definitions');
    cleanUps.push(remove);
    const worker = { cwd: join(path, 'shop'), config: { topics: { sales: { partitions: 2 } } } };
    const sales = new Sales();
    const old = await started('old', worker);
    const web = await started('old', { ...worker, pipelines: false });
    await sales.check(web);
    const upgraded = await started('new', worker);
    await sales.check(upgraded, web);
    await old.stop();
    await sales.check(web, upgraded);

    await upgraded.stop();
    await sales.send(web);
    await assert.rejects(started('old', worker), REFUSAL);
    const again = await started('new', worker);
    await sales.check(web, again);
    assert.not.match(upgraded.output + again.output, 'has raised the data format');
    await web.stop();
    await eventually(() => again.output.includes('has raised the data format to 16'), PATIENCE);
    await again.stop();
    await assert.rejects(started('old', { ...worker, pipelines: false }), /format.16.*needs.a.newer/);
  },
);

t(
  'on an external ensemble, a definition is left to older workers, which cannot return once it is converted',
  async () => {
    const site = await openKafkaSite(2);
    cleanUps.push(() => site.close());
    const optionsOf = (name: string) => site.optionsOf(name);
    const sales = new Sales();
    const old = await started('old', optionsOf('old'));
    const web = await started('old', { ...optionsOf('web'), pipelines: false });
    await sales.check(web);
    const upgraded = await started('new', optionsOf('new'));
    await sales.check(web, upgraded);
    const { notices = [], findings = [] } = await upgraded.status();
    assert.match(
      notices.find(({ pipeline }) => pipeline === 'totals')?.detail ?? '',
      /left to .* older release.*: old$/,
    );
    assert.equal(findings, []);
    assert.match(upgraded.output, /\[totals\] it is left to/);

    // Until the conversion, the deploy can be taken back.
    const second = await started('old', optionsOf('second'));
    await old.stop();
    await sales.check(web, upgraded, second);
    await second.stop();
    await sales.check(web, upgraded);
    await assert.rejects(started('old', optionsOf('back')), REFUSAL);
    await sales.check(await started('old', { ...optionsOf('late'), pipelines: false }), web, upgraded);
  },
);

t('an older worker that was frozen during the conversion counts nothing when it wakes up', async () => {
  const site = await openKafkaSite(2);
  cleanUps.push(() => site.close());
  const optionsOf = (name: string) => {
    const { config, ...options } = site.optionsOf(name);
    const propagator = { use: 'kafka', options: { ...config.propagator.options, sessionTimeoutMs: 6000 } };
    return { ...options, config: { ...config, propagator } };
  };
  const sales = new Sales();
  const old = await started('old', optionsOf('old'));
  const upgraded = await started('new', optionsOf('new'));
  await sales.check(old, upgraded);
  await sales.send(old);
  old.signal('SIGSTOP');
  await sales.check(upgraded);

  old.signal('SIGCONT');
  const isBack = async () =>
    (await upgraded.status()).notices?.some(({ detail }) => /have come back.*: old$/.test(detail));
  const holdsPartitions = async () =>
    (await upgraded.status()).pipelines.pipelines.some(
      ({ name, partitions }) => name === 'totals' && partitions?.own === 1,
    );
  await eventually(async () => (await isBack()) && (await holdsPartitions()), PATIENCE);
  const totalsIn = async (shop: ShopProcess) =>
    (await shop.status()).pipelines.pipelines.find(({ name }) => name === 'totals');
  // Each has one of the two partitions, and the events of both come together.
  for (let round = 0; round < 3; round += 1) {
    const before = (await totalsIn(upgraded))?.handled ?? 0;
    await sales.send(upgraded);
    await eventually(async () => ((await totalsIn(upgraded))?.handled ?? 0) > before, PATIENCE);
  }
  assert.is((await totalsIn(old))?.partitions?.own, 0);
  await old.stop();
  await sales.check(upgraded);
});

t('an upgrade at the restart of a move to Kafka counts nothing twice, and the topics can move back', async () => {
  const site = await openKafkaSite(2);
  cleanUps.push(() => site.close());
  const { cwd, config } = site.optionsOf('shop');
  const on = (propagator: unknown) => ({ cwd, config: { propagator } });
  const move = async (age: keyof typeof ROOTS, shop: ShopProcess, direction: string): Promise<void> => {
    const words = ['events', 'move', '--all', direction, `kafka://${config.propagator.options.brokers}`];
    const { exitCode, stderr } = await runThreadkeeper([...words, '--pid', String(shop.pid)], {
      main: commandFile(ROOTS[age]),
    });
    assert.is(exitCode, 0, stderr);
    await shop.stop();
  };
  const sales = new Sales();
  const old = await started('old', on('log'));
  await sales.check(old);
  await move('old', old, '--to');
  const upgraded = await started('new', on(config.propagator));
  await sales.check(upgraded);
  const isOld = ({ topic }: { topic: string }): boolean => /\.(handler|merged)/.test(topic);
  await eventually(async () => !(await site.server.topics()).some(isOld), PATIENCE);
  assert.not.match(upgraded.output, /waits for topic|cannot delete/);
  await move('new', upgraded, '--from');
  await sales.check(await started('new', on('log')));
});

t(
  'that release refuses a guarded pipeline under each of its names, in whatever order it lists the catalog',
  async () => {
    const file = pathToFileURL(join(ROOTS.old, 'dist/core/events/plan/catalog.js')).href;
    const { changeCatalog }: typeof import('../../core/events/plan/catalog.ts') = await import(file);
    const place = { topic: 'sales', propagator: 'kafka', letters: null };
    const entry = { storedName: 'first', name: 'second', formerNames: ['first'], topic: 'sales', place, earlier: [] };
    const stored = [withHiddenNames(entry), guardOf('first', entry), guardOf('second', entry)];
    const wanted = { ...place, key: 'pipelines[0]', splitFrom: null, isReader: true, partitions: 1 };
    for (const catalog of [stored, stored.toReversed()]) {
      const refuses = (name: string, formerly: string | null) =>
        changeCatalog(catalog, [{ ...wanted, name, formerly }]).problems.length > 0;
      const all = [refuses('first', null), refuses('second', null), refuses('second', 'first'), refuses('other', null)];
      assert.equal(all, [true, true, true, false]);
    }
  },
);

t.run();
