// timeout: 900s
/** An upgrade from 0.1.4 and from the last release: neither runs beside this build, and both refuse the data afterwards (E122). */

import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from 'threadkeeper/client';
import { startTestEnsemble } from 'threadkeeper/testing';
import { DATA_FORMAT } from '../../core/events/topics/data-format.ts';
import { upgradeData } from '../../runtime/app/services/upgrade/upgrade.ts';
import { clientZnodes } from '../../runtime/events/shared/client-znodes.ts';
import { EventZnodes } from '../../runtime/events/shared/event-znodes.ts';
import { seamsWith } from '../../runtime/events/shared/seams.ts';
import { NEVER } from '../../runtime/kit/shared-abort.ts';
import { eventually } from '../support/eventually.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { unchecked } from '../support/unchecked.ts';
import { Sales, type ShopOptions, ShopProcess } from './definitions/shop-process.ts';

const t = suite('release/data-format', { timeoutMs: 400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.4']), last: await builtRelease() };
/** With the place of their elections. */
const EARLIER = [
  { age: 'old', release: '0.1.4', electionsPath: 'generators' },
  { age: 'last', release: 'the last release', electionsPath: 'elections' },
] as const;
const PATIENCE = { withinMs: 120_000, everyMs: 200 };
const RAISED = `the data has format ${DATA_FORMAT} now`;
const REFUSAL = new RegExp(`format ${DATA_FORMAT}, which needs a newer Threadkeeper`);
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

async function started(age: keyof typeof ROOTS, options: ShopOptions): Promise<ShopProcess> {
  const shop = new ShopProcess(ROOTS[age], options);
  cleanUps.push(() => shop.kill());
  await shop.call('start').catch((error: unknown) => shop.kill().then(() => Promise.reject(error)));
  return shop;
}

/** A file, and a pipeline that reads it with a checkpoint for each machine. */
function tailOf(folder: string) {
  const path = join(folder, 'lines.log');
  writeFileSync(path, '');
  const generator = { use: 'file-tail', options: { path, from: 'start', pollMs: 50 } };
  return { pipeline: { name: 'lines', topic: 'lines', generator }, append: () => appendFileSync(path, 'line\n') };
}

async function countGenerated(shop: ShopProcess): Promise<number> {
  const flows = (await shop.status()).pipelines.pipelines.filter(({ name }) => name === 'lines' || name === 'ticks');
  return flows.reduce((sum, { generated }) => sum + generated, 0);
}

const untilGenerated = (shop: ShopProcess, lines: number) =>
  eventually(async () => assert.is(await countGenerated(shop), lines) ?? true, PATIENCE);

function onDirectory() {
  const { path: cwd, remove } = makeTemporaryDirectory('data-format');
  cleanUps.push(remove);
  const { pipeline, append } = tailOf(cwd);
  const config = { topics: { sales: { partitions: 2 } }, pipelines: [pipeline] };
  return { append, optionsOf: (_name: string): ShopOptions => ({ cwd, config }) };
}

async function onKafka(more: readonly object[] = []) {
  const site = await openKafkaSite(2);
  cleanUps.push(() => site.close());
  const { pipeline, append } = tailOf(site.path);
  const optionsOf = (name: string): ShopOptions => {
    const { config, ...options } = site.optionsOf(name);
    const propagator = { use: 'kafka', options: { ...config.propagator.options, sessionTimeoutMs: 6000 } };
    return { ...options, config: { ...config, propagator, pipelines: [pipeline, ...more] } };
  };
  return { append, optionsOf, client: site.server.client() };
}

/** The data of each znode, by its path below this one. */
async function treeOf(client: Client, path: string, below = ''): Promise<Record<string, string>> {
  const [{ data }, { children }] = await Promise.all([client.getData(path + below), client.getChildren(path + below)]);
  const subtrees = await Promise.all(children.toSorted().map((child) => treeOf(client, path, `${below}/${child}`)));
  return Object.assign({ [below]: Buffer.from(data ?? []).toString() }, ...subtrees);
}

const PLACES = { log: onDirectory, Kafka: onKafka };

for (const { age, release } of EARLIER)
  for (const [name, open] of Object.entries(PLACES))
    t(
      `on ${name}, a start names the live process of ${release}. Then it upgrades, and that release refuses`,
      async () => {
        const [{ optionsOf, append }, sales] = [await open(), new Sales()];
        const old = await started(age, optionsOf('old'));
        append();
        await Promise.all([sales.check(old), untilGenerated(old, 1)]);
        const naming = new RegExp(`(process|pid) ${old.pid}\\b.*Stop (all|the old) processes`);
        for (const pipelines of [true, false])
          await assert.rejects(started('new', { ...optionsOf('new'), pipelines }), naming);
        await sales.send(old);
        await old.stop();

        // Neither the refusals nor a web process have locked it out.
        const web = await started('new', { ...optionsOf('web'), pipelines: false });
        await sales.send(web);
        await web.stop();
        const again = await started(age, optionsOf('old'));
        await sales.check(again);
        await sales.send(again);
        await again.kill();

        const killed = new ShopProcess(ROOTS.new, { ...optionsOf('new'), killedAt: RAISED });
        cleanUps.push(() => killed.kill());
        await assert.rejects(killed.call('start'), /killed at/);
        await assert.rejects(started(age, optionsOf('back')), REFUSAL);

        append();
        const upgraded = await started('new', optionsOf('new'));
        await Promise.all([sales.check(upgraded), untilGenerated(upgraded, 1)]);
        await assert.rejects(started(age, optionsOf('back')), /needs a newer Threadkeeper|incompatible versions/);
        assert.equal((await upgraded.status()).findings, []);
      },
    );

t('an old web process keeps each way to start from its data directory, also while it is a frozen guest', async () => {
  const options = onDirectory().optionsOf('');
  const old = await started('old', options);
  const web = await started('old', { ...options, pipelines: false });
  web.signal('SIGSTOP');
  await old.stop();
  await assert.rejects(started('new', options), /an earlier release still waits for it: .*\.join.guest-/);

  web.signal('SIGCONT');
  await new Sales().send(web);
  const naming = new RegExp(`process ${web.pid} has it.*Threadkeeper 0\\.1\\.4`);
  await assert.rejects(started('new', options), naming);
  writeFileSync(join(options.cwd, '.threadkeeperrc.json'), JSON.stringify({ ...options.config, propagator: 'log' }));
  const { exitCode, stderr } = await runThreadkeeper(['start'], { cwd: options.cwd });
  assert.match(`${exitCode} ${stderr}`, new RegExp(`^2 .*${naming.source}`, 's'));

  await web.stop();
  await (await started('new', options)).stop();
  await assert.rejects(started('old', { ...options, pipelines: false }), REFUSAL);
});

t('on Kafka, a refused start changes no znode', async () => {
  const { optionsOf, client } = await onKafka();
  await started('old', optionsOf('old'));
  const paths = async () => Object.keys(await treeOf(client, '/app')).filter((path) => !/brokers|pipelines/.test(path));
  await eventually(async () => (await paths()).some((path) => path.includes('latch-')));
  const before = await paths();
  const options = optionsOf('new');
  const config = { ...options.config, znodes: { '/seeded': 'by the start' } };
  await assert.rejects(started('new', { ...options, config }), /an earlier release still runs: process old /);
  assert.equal(await paths(), before);
});

for (const { age, release, electionsPath } of EARLIER)
  t(
    `a frozen worker of ${release} that wakes up gets its partitions and elections back, and commits nothing`,
    async () => {
      const ticks = { name: 'ticks', topic: 'ticks', generator: { use: 'interval', options: { everyMs: 200 } } };
      const [{ optionsOf, append, client }, sales] = [await onKafka([ticks]), new Sales()];
      const childrenOf = async (path: string) => (await client.getChildren(`/app/threadkeeper/${path}`)).children;
      const old = await started(age, optionsOf('old'));
      append();
      await sales.check(old);
      await eventually(async () =>
        (await childrenOf('pipelines/lines')).some((child) => child.startsWith('checkpoint')),
      );
      await sales.send(old);
      old.signal('SIGSTOP');
      await eventually(async () => (await childrenOf('processes')).length === 0, PATIENCE);
      const upgraded = await started('new', optionsOf('new'));
      await sales.check(upgraded);
      // It writes the znode that has the fences.
      await upgraded.call('reprocess', 'last');

      old.signal('SIGCONT');
      const isBack = async () => (await upgraded.status()).findings?.some(({ code }) => code === 'old-release');
      await eventually(isBack, PATIENCE);
      // The generators stay here.
      const generated = await countGenerated(upgraded);
      await eventually(async () => (await countGenerated(upgraded)) > generated + 2, PATIENCE);
      await upgraded.stop();

      const offsets = async () => {
        const znodes = Object.entries(await treeOf(client, '/app/threadkeeper/brokers'));
        return znodes.filter(([path]) => /\/sales\/\d$/.test(path)).map(([, data]) => JSON.parse(data));
      };
      const progress = async () => ({
        offsets: (await offsets()).map(({ offset }) => offset),
        pipelines: await treeOf(client, '/app/threadkeeper/pipelines'),
      });
      const [before, generatedBefore] = [await progress(), await countGenerated(old)];
      append();
      await sales.send(old);
      await eventually(async () => (await offsets()).every(({ member }) => member.includes(`-${old.pid}-`)), PATIENCE);
      const elections = (await childrenOf(electionsPath)).filter((name) => /^(ticks|lines@)/.test(name));
      assert.is(elections.length, 2);
      for (const name of elections)
        await eventually(async () => (await childrenOf(`${electionsPath}/${name}`)).length === 2, PATIENCE);
      await assert.rejects(started('new', optionsOf('next')), /still runs: process old /);
      assert.is(await countGenerated(old), generatedBefore);
      await old.stop();
      assert.equal(await progress(), before);
      await sales.check(await started('new', optionsOf('next')));
    },
  );

t('on Kafka, a crash after any write of the upgrade leads to the same znodes', async () => {
  const { optionsOf, append, client: ofSite } = await onKafka();
  const old = await started('old', optionsOf('old'));
  append();
  await new Sales().check(old);
  await old.kill();
  await eventually(
    async () => (await ofSite.getChildren('/app/threadkeeper/processes')).children.length === 0,
    PATIENCE,
  );
  const written = Object.entries(await treeOf(ofSite, '/app/threadkeeper'));
  const copies = await startTestEnsemble({ replicas: 1 });
  cleanUps.push(() => copies.close());
  const client = copies.client();
  const seams = seamsWith(() => {});
  const znodes = clientZnodes(() => client);

  /** Upgrades a copy of the znodes. @returns whether it has ended before the crash */
  const upgrade = async (writesMax: number): Promise<boolean> => {
    let writes = 0;
    const crashing = new EventZnodes(
      {
        ...znodes,
        commit: (ops) => (++writes > writesMax ? Promise.reject(new Error('crashed')) : znodes.commit(ops)),
      },
      seams,
      NEVER,
    );
    const nothing = { pipelines: [], topics: [] };
    const host = {
      config: unchecked<never>(nothing),
      checked: nothing,
      hooks: unchecked<never>(null),
      topics: async () => unchecked<never>(null),
      nowMs: 0,
    };
    const run = upgradeData({ ...host, znodes: crashing, log: seams.log, origin: '', ownId: 'new', async wait() {} });
    return await run.then(
      () => true,
      (error: unknown) => assert.match(String(error), 'crashed') ?? false,
    );
  };
  const outcomes: Record<string, string>[] = [];
  for (let isDone = false; !isDone;) {
    for (const [path, data] of written) await client.create(`/threadkeeper${path}`, data);
    isDone = await upgrade(outcomes.length);
    await upgrade(Infinity);
    outcomes.push(await treeOf(client, '/threadkeeper'));
    await new EventZnodes(znodes, seams, NEVER).removeTree('/threadkeeper');
  }
  assert.ok(outcomes.length > 10, `${outcomes.length} writes`);
  for (const outcome of outcomes) assert.equal(outcome, outcomes.at(-1));
});

t.run();
