// timeout: 600s
/** On Apache Kafka, a web process asks a worker for a backfill, and reads the table throughout. */

import { join } from 'node:path';
import type { BackfillReport } from 'threadkeeper';
import { startTestEnsemble } from 'threadkeeper/testing';
import { ShopProcess } from '../release/definitions/shop-process.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import { eventually } from '../support/eventually.ts';
import { THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('interop/backfill on kafka', { timeoutMs: 400_000 });
const PROGRAM = join(import.meta.dirname, 'backfill-program.js');
const TABLES = ['separate', 'merging'];
const KEYS = Array.from({ length: 200 }, (_, at) => `user-${at}`);

const broker = await startApacheKafka();
const ensemble = await startTestEnsemble({ replicas: 1 });
const folder = makeTemporaryDirectory('backfill-on-kafka');
const started: ShopProcess[] = [];

t.after(async () => {
  await Promise.all(started.map((app) => app.kill()));
  await Promise.all([ensemble.close(), broker.stop()]);
  folder.remove();
});

async function start(name: string, factor: number): Promise<ShopProcess> {
  const config = {
    ensemble: { connect: `${ensemble.connectString}/app`, name, storeDir: 'stores' },
    propagator: { use: 'kafka', options: { brokers: broker.address, partitions: 3, sessionTimeoutMs: 10_000 } },
  };
  const options = { cwd: join(folder.path, name), config, ...(name === 'web' && { pipelines: false as const }) };
  const app = new ShopProcess(THIS_CHECKOUT, options, { program: PROGRAM, env: { FACTOR: `${factor}` } });
  started.push(app);
  await app.call('start');
  return app;
}

async function send(app: ShopProcess): Promise<void> {
  await app.call(
    'publish',
    'calls',
    KEYS.map((partitionkey) => ({ type: 'call', partitionkey })),
  );
}

/** The different values that the keys have. None may be missing. */
async function totalsIn(app: ShopProcess, table: string): Promise<readonly unknown[]> {
  const totals = (await app.call('states', table)) as unknown[];
  assert.is(totals.length, KEYS.length, `keys in ${table}`);
  return [...new Set(totals)];
}

async function checkAfterMore(app: ShopProcess, total: number): Promise<void> {
  await send(app);
  for (const table of TABLES) {
    await app.call('catchUp', table);
    assert.equal(await totalsIn(app, table), [total], table);
  }
}

t('each key has its old or its new value, and the new state outlasts the worker', async () => {
  const old = await start('old', 1);
  const web = await start('web', 100);
  await checkAfterMore(web, 1);
  await old.stop();
  const worker = await start('worker', 100);
  await checkAfterMore(web, 101);

  for (const table of TABLES) {
    let isOver = false;
    const backfill = web.call('backfill', table).finally(() => (isOver = true));
    const seen = new Set<unknown>();
    const read = async (): Promise<void> => {
      while (!isOver) for (const total of await totalsIn(web, table)) seen.add(total);
    };
    const { changed, warnings } = (await Promise.all([backfill, read()]))[0] as BackfillReport;
    assert.equal(await totalsIn(web, table), [200], 'when the call has resolved');
    assert.equal([...seen.add(200)], [101, 200]);
    assert.is(changed, KEYS.length);
    assert.not.match(warnings.join(), 'erase');
  }

  // These events come while the backfills run.
  await Promise.all([...TABLES.map((table) => web.call('backfill', table)), send(web).then(() => send(web))]);
  await checkAfterMore(web, 500);

  const second = await start('second', 100);
  const problemOf = () => web.call('backfill', 'separate', { dryRun: true }).then(String, String);
  await eventually(async () => (await problemOf()).includes('Stop the other workers'), { everyMs: 200 });
  await worker.stop();
  await checkAfterMore(web, 600);
  for (const table of TABLES) assert.is(((await second.call('backfill', table)) as BackfillReport).changed, 0);
  const { stdout, stderr } = await runThreadkeeper(['events', 'backfill', 'merging', '--yes', '--pid', `${web.pid}`]);
  assert.match(stdout + stderr, /backfilled merging: 0 values changed/);
});

t.run();
