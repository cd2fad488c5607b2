/** Partitions move to another worker in the middle of their backfill. Kafka is our own port here. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type App, defineApp, start } from 'threadkeeper';
import { definePipeline } from 'threadkeeper/streams';
import { findFreePorts } from '../../support/free-ports.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';

const t = suite('scenario/streams/added-while-moving', { timeoutMs: 300_000 });
const [KEYS, EACH] = [20, 100];
const quiet = (): void => {};

const directory = makeTemporaryDirectory('added-while-moving');
const [kafkaPort] = await findFreePorts(1);
const broker = await start({
  config: { ensemble: { replicas: 1, clientPort: 0, inMemory: true, kafkaPort } },
  log: quiet,
});
const apps: App[] = [];

t.after(async () => {
  await Promise.all(apps.map((app) => app.stop()));
  await broker.close();
  directory.remove();
});

/** @param onEvent  adds a table, and is called for each of its events */
async function worker(
  name: string,
  onEvent?: () => void,
  log: (level: string, text: string) => void = quiet,
): Promise<App> {
  const count = (total: number): number => {
    onEvent?.();
    return total + 1;
  };
  const shop = definePipeline('shop', (from) => {
    const orders = from('orders');
    orders.keep({ name: 'last' });
    if (onEvent !== undefined) orders.scan(count, 0).keep({ name: 'totals' });
  });
  const config = {
    ensemble: { connect: `${broker.connectString}/app`, name },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 4 } },
  };
  // In one directory, a second app would replace the first.
  const cwd = join(directory.path, name);
  mkdirSync(cwd, { recursive: true });
  const app = defineApp({ handlers: [shop], cwd, config, env: {}, signals: false, log });
  apps.push(app);
  await app.start();
  return app;
}

/** Stands for a long history. */
const work = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

t('catchUp waits until the table is whole, also in the partitions that its worker gets meanwhile', async () => {
  const old = await worker('one');
  const orders = Array.from({ length: KEYS * EACH }, (_, data) => ({
    type: 'order',
    partitionkey: `k${data % KEYS}`,
    data,
  }));
  await old.publish('orders', orders);
  await old.catchUp('shop');
  await old.pause('shop');
  await old.stop();

  const [hasShare, isDone] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const slow = await worker('one', () => work(20));
  const quick = await worker('two', quiet, (_, text) => {
    if (text.includes('cannot get the past now')) hasShare.resolve();
    if (text.includes('the backfill of shop/totals is done')) isDone.resolve();
  });
  await hasShare.promise;
  await quick.resume('shop');
  const caughtUp = quick.catchUp('shop');
  await isDone.promise;
  await Promise.all([caughtUp, slow.stop()]);
  const totals = await Array.fromAsync(quick.states('shop/totals'), ({ state, partial }) => (partial ? null : state));
  assert.equal(totals, Array(KEYS).fill(EACH));
});

t.run();
