// timeout: 600s
/** A reprocess in real processes: the command, a guest, an app's own thread, and processes that share a pipeline on Kafka. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { joinRuntime, type Runtime, start } from 'threadkeeper';
import { startTestEnsemble } from 'threadkeeper/testing';
import { eventually } from '../support/eventually.ts';
import { readingsOf, writeMeters } from '../support/meters.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/reprocess', { timeoutMs: 300_000 });
const METERS = 8;
const READINGS = readingsOf(METERS);
const PATIENCE = { withinMs: 120_000, everyMs: 100 };
const log = (): void => {};
const ends: (() => unknown)[] = [];

t.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

function newProject(settings: object = {}, pipeline: object = {}, threads = 0) {
  const { path: cwd, remove } = makeTemporaryDirectory('reprocess');
  ends.push(remove);
  const { plugins, totals } = writeMeters(cwd);
  const config = {
    ensemble: { replicas: 1, clientPort: 0 },
    propagator: { use: 'log', options: { partitions: 2 } },
    topics: { readings: {}, sums: {} },
    plugins,
    pipelines: [{ ...totals(1, threads), ...pipeline }],
    ...settings,
  };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
  return cwd;
}

async function startWorker(cwd: string, env: Record<string, string> = {}) {
  const worker = await startThreadkeeper([], { cwd, env });
  ends.push(() => worker.kill9());
  const command = (line: string, input = '') =>
    runThreadkeeper(['events', ...line.split(' '), '--pid', String(worker.pid)], { cwd, input });
  return { worker, command };
}

async function assertTotals(app: Pick<Runtime, 'catchUp' | 'states'>, total: number): Promise<void> {
  await app.catchUp('totals');
  const totals: unknown[] = [];
  for await (const { state } of app.states('totals')) totals.push(state);
  assert.equal([totals.length, ...new Set(totals)], [METERS, total]);
}

t('a seek back warns, the command asks first, and a guest reprocesses a handler on a pool thread', async () => {
  const cwd = newProject({}, {}, 1);
  const { command } = await startWorker(cwd);
  const guest = await joinRuntime({ cwd, log, env: {} });
  ends.push(() => guest.close());
  const ids = new Set<string>();
  guest.events('sums').subscribe(({ id }) => ids.add(id));
  await guest.publish('readings', READINGS);
  await assertTotals(guest, 3);

  assert.is(
    (await command('seek totals readings --to end')).stderr.trim(),
    'nothing has changed: totals was already there',
  );
  assert.match((await command('seek totals readings --to start')).stderr, /keeps its state.*events reprocess totals/s);
  await assertTotals(guest, 6);

  const declined = await command('reprocess totals', 'n\n');
  assert.match(declined.stdout, /state of 8 keys.*topic readings.*topic sums.*an id that.*nothing was changed/s);
  assert.is(declined.exitCode, 1);
  await assertTotals(guest, 6);

  assert.is((await command('reprocess totals', 'y\n')).exitCode, 0);
  await assertTotals(guest, 3);
  await guest.reprocess('totals');
  await assertTotals(guest, 3);
  await eventually(() => ids.size === 3 * READINGS.length);
});

t('an app with ownThread reprocesses from a time', async () => {
  const cwd = newProject();
  const app = `export const app = (await import('${import.meta.resolve('threadkeeper')}')).defineApp({ ownThread: import.meta.url });`;
  const program = `import { app } from './app.mjs';
    await app.publish('readings', { type: 'reading', partitionkey: 'ada', data: 2 });
    for (const timeMs of [Date.now() + 3_600_000, 0]) {
      await app.reprocess('totals', { from: { timeMs } });
      await app.catchUp('totals');
      console.log('total', await app.stateOf('totals', 'ada'));
    }
    await app.stop();`;
  writeFileSync(join(cwd, 'app.mjs'), app);
  writeFileSync(join(cwd, 'main.mjs'), program);
  const { stdout, stderr } = await runThreadkeeper([], { cwd, main: 'main.mjs' });
  assert.equal(stdout.match(/^total .*/gm), ['total undefined', 'total 2'], stderr);
});

t('on kafka, another process completes the reprocess of a frozen one, which undoes nothing when it thaws', async () => {
  const site = await startTestEnsemble({ replicas: 1, kafka: true });
  ends.push(() => site.close());
  const shared = {
    ensemble: { connect: site.connectString },
    propagator: { use: 'kafka', options: { brokers: site.kafka.brokers, partitions: 2 } },
  };
  const generator = { use: 'merge', options: { inputs: [{ topic: 'readings' }] } };
  const cwd = newProject(shared, { topic: 'merged', generator });
  const { worker, command } = await startWorker(cwd, { SIGNAL: 'SIGSTOP', AT: 'deletion' });
  const other = await start({ cwd, log, env: {} });
  ends.push(() => other.close());
  const untilShared = () => eventually(() => other.pipelines.statusOf('totals').partitions?.own === 1, PATIENCE);
  const ids = new Set<string>();
  other.events('sums').subscribe(({ id }) => ids.add(id));
  await untilShared();
  await other.publish('readings', READINGS);
  await assertTotals(other, 3);

  const asking = command('reprocess totals --yes');
  await eventually(() => ids.size >= 2 * READINGS.length, PATIENCE);
  process.kill(worker.pid, 'SIGCONT');
  await asking;
  await untilShared();
  await assertTotals(other, 3);

  await other.reprocess('totals');
  await assertTotals(other, 3);
  await eventually(() => ids.size === 3 * READINGS.length, PATIENCE);
});

t.run();
