// timeout: 900s
/** Definitions on Kafka continue from release 0.1.2, which can then no longer run them (E126). */

import { eventually } from '../support/eventually.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, commandFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { Sales, type ShopOptions, ShopProcess } from './definitions/shop-process.ts';

const t = suite('release/definitions', { timeoutMs: 400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.2']) };
const PATIENCE = { withinMs: 90_000, everyMs: 200 };
const REFUSAL = /format.\d+.*needs.a.newer/;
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

t('a worker that was frozen during the conversion counts nothing when it wakes up', async () => {
  const site = await openKafkaSite(2);
  cleanUps.push(() => site.close());
  const optionsOf = (name: string) => {
    const { config, ...options } = site.optionsOf(name);
    const propagator = { use: 'kafka', options: { ...config.propagator.options, sessionTimeoutMs: 6000 } };
    return { ...options, config: { ...config, propagator } };
  };
  const [sales, client] = [new Sales(), site.server.client()];
  const old = await started('old', optionsOf('old'));
  await sales.check(old);
  await assert.rejects(started('new', optionsOf('early')), /still runs: process old \(Threadkeeper 0\.1\.2/);
  await sales.send(old);
  old.signal('SIGSTOP');
  await eventually(
    async () => (await client.getChildren('/app/threadkeeper/processes')).children.length === 0,
    PATIENCE,
  );
  const [upgraded, second] = await Promise.all([started('new', optionsOf('new')), started('new', optionsOf('second'))]);
  await sales.check(upgraded, second);
  await second.stop();

  old.signal('SIGCONT');
  const totalsIn = async (shop: ShopProcess) =>
    (await shop.status()).pipelines.pipelines.find(({ name }) => name === 'totals');
  const isBack = async () => (await upgraded.status()).findings?.some(({ code }) => code === 'old-release');
  await eventually(async () => (await isBack()) && (await totalsIn(upgraded))?.partitions?.own === 1, PATIENCE);
  const handledByOld = (await totalsIn(old))?.handled;
  // Each has one of the two partitions, and the events of both come together.
  for (let round = 0; round < 3; round += 1) {
    const before = (await totalsIn(upgraded))?.handled ?? 0;
    await sales.send(upgraded);
    await eventually(async () => ((await totalsIn(upgraded))?.handled ?? 0) > before, PATIENCE);
  }
  assert.is((await totalsIn(old))?.handled, handledByOld);
  await old.stop();
  await sales.check(upgraded);
  await assert.rejects(started('old', optionsOf('back')), REFUSAL);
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

t.run();
