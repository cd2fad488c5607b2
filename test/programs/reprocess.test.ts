// timeout: 600s
/** A reprocess in real processes: the command, a guest, an app's own thread, and processes that share a pipeline on Kafka. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Runtime, start } from 'threadkeeper';
import { plainRecord } from 'threadkeeper/plugin';
import { startTestEnsemble } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from '../support/eventually.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { readingsOf, writeMeters } from '../support/meters.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('programs/reprocess', { timeoutMs: 300_000 });
const METERS = 8;
const READINGS = readingsOf(METERS);
const KEYS = READINGS.slice(0, METERS).map(({ partitionkey }) => partitionkey);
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

async function kafkaSettings() {
  const site = await startTestEnsemble({ replicas: 1, kafka: true });
  ends.push(() => site.close());
  return {
    ensemble: { connect: site.connectString },
    propagator: { use: 'kafka', options: { brokers: site.kafka.brokers, partitions: 2 } },
  };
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
  assert.match((await command('seek totals readings --to start')).stderr, /totals was not moved.*--keep-state/s);
  await assertTotals(guest, 3);
  const { stderr: ofSeek } = await command('seek totals readings --to start --keep-state');
  assert.match(ofSeek, /keeps its state.*events reprocess totals/s);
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

t('an app with ownThread reprocesses from a time, and takes an advance', async () => {
  const cwd = newProject();
  const app = `export const app = (await import('${import.meta.resolve('threadkeeper')}')).defineApp({ ownThread: import.meta.url });`;
  const program = `import { app } from './app.mjs';
    await app.publish('readings', { type: 'reading', partitionkey: 'ada', data: 2 });
    for (const timeMs of [Date.now() + 3_600_000, 0]) {
      await app.reprocess('totals', { from: { timeMs }, downstream: true, countLate: true });
      await app.catchUp('totals');
      console.log('total', await app.stateOf('totals', 'ada'));
    }
    await app.advanceTime('totals', new Date()).catch((error) => console.log(error.message));
    await app.stop();`;
  writeFileSync(join(cwd, 'app.mjs'), app);
  writeFileSync(join(cwd, 'main.mjs'), program);
  const { stdout, stderr } = await runThreadkeeper([], { cwd, main: 'main.mjs' });
  assert.equal(stdout.match(/^total .*/gm), ['total undefined', 'total 2'], stderr);
  assert.match(stdout, 'pipeline totals has no operator that acts on time');
});

t('on kafka, another process completes the reprocess of a frozen one, which undoes nothing when it thaws', async () => {
  const shared = await kafkaSettings();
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

const HOURLY = { use: 'window', options: { tumbling: { sizeMs: 3_600_000 } } };
const atHour = (hour: number, partitionkey = 'ada') => ({
  type: 'reading',
  partitionkey,
  time: new Date(hour * 3_600_000).toISOString(),
});

function sumsOf(app: Pick<Runtime, 'events'>): () => number {
  const counts = new Map<string, number>();
  app.events('counts').subscribe(({ data }) => {
    const { key, start, count } = propertiesOf(data);
    counts.set(`${key} ${start}`, Number(count));
  });
  return () => [...counts.values()].reduce((sum, count) => sum + count, 0);
}

t('--count-late lasts through a kill in the middle, and advance asks first', async () => {
  const operators = ['./kills.mjs', HOURLY];
  const cwd = newProject({ pipelines: [{ name: 'hourly', topic: 'readings', operators, to: 'counts' }] });
  const kills = `export default (await import('${import.meta.resolve('threadkeeper/plugin')}')).defineOperator({ name: 'kills', stateless: true,
    create: (_, { round }) => ({ apply(event) {
      if (round && process.env.KILL && event.type === 'middle') process.kill(process.pid, 'SIGKILL');
      return [{ event, topic: null }];
    } }) });`;
  writeFileSync(join(cwd, 'kills.mjs'), kills);
  const first = await start({ cwd, log, env: {} });
  const late = Array.from({ length: 3000 }, (_, at) => atHour(at % 50));
  await first.publish('readings', [atHour(100), ...late, { ...atHour(100), type: 'middle' }, ...late]);
  await first.stop();
  const killed = await startWorker(cwd, { KILL: '1' });
  await killed.command('reprocess hourly --count-late --yes');
  assert.is(await killed.worker.ended, null);

  const { command } = await startWorker(cwd);
  const guest = await joinRuntime({ cwd, log, env: {} });
  ends.push(() => guest.close());
  await guest.catchUp('hourly');
  const declined = await command('advance hourly --to 1970-01-06', 'n\n');
  assert.match(declined.stdout, /closes: 1 open window of window.*nothing was changed/s);
  await guest.advanceTime('hourly', '1970-01-06');
  const { stdout } = await command('tail counts --from start --json');
  const counts = [...stdout.matchAll(/"count": ?(\d+)/g)].map(([, count]) => Number(count));
  assert.equal(counts, [...Array(50).fill(120), 2]);
});

t('on kafka, two processes count late events together, and advance all partitions', async () => {
  const pipelines = [{ name: 'hourly', topic: 'readings', operators: [HOURLY], to: 'counts' }];
  const cwd = newProject({ ...(await kafkaSettings()), pipelines, plugins: [] });
  const { command } = await startWorker(cwd);
  const other = await start({ cwd, log, env: {} });
  ends.push(() => other.close());
  const untilShared = () => eventually(() => other.pipelines.statusOf('hourly').partitions?.own === 1, PATIENCE);
  const sum = sumsOf(other);
  await untilShared();
  await other.publish(
    'readings',
    [5, 1, 2].flatMap((hour) => KEYS.map((key) => atHour(hour, key))),
  );
  assert.is((await command('reprocess hourly --count-late --downstream --yes')).exitCode, 0);
  await other.catchUp('hourly');
  await eventually(() => sum() === 2 * METERS, PATIENCE);
  await untilShared();
  assert.match((await command('advance hourly --to 1970-01-02 --yes')).stdout, /hourly is advanced/);
  await eventually(() => sum() === 3 * METERS, PATIENCE);
});

const IN_ORDER = `export default (await import('${import.meta.resolve('threadkeeper/plugin')}')).defineHandler({ name: 'order', state: true,
  create: () => ({ handle: ({ data }, { state = 0 }) => ({ state: data === state ? state + 1 : -1 }) }) });`;

for (const site of ['log', 'kafka']) {
  t(`after two growths, each key's older events come first (${site})`, async () => {
    const small = { propagator: { use: 'log', options: { partitions: 2, prefetchBytes: 65_536 } } };
    const cwd = newProject(site === 'kafka' ? await kafkaSettings() : small, {
      handler: { use: './order.mjs', threads: 0 },
    });
    writeFileSync(join(cwd, 'order.mjs'), IN_ORDER);
    const { command } = await startWorker(cwd);
    const app = await (site === 'kafka' ? start : joinRuntime)({ cwd, log, env: {} });
    ends.push(() => app.close());
    // `catchUp` does not wait for the events that one process forwards to another.
    const untilTotals = async (total: number): Promise<void> => {
      const totals = () => Promise.all(KEYS.map((key) => app.stateOf('totals', key)));
      await eventually(async () => (await totals()).every((one) => one === total || one === -1), PATIENCE);
      assert.equal([...new Set(await totals())], [total]);
    };
    for (const [step, partitions] of [3, 5, null].entries()) {
      const numbers = Array.from({ length: 100 }, (_, at) => step * 100 + at);
      await app.publish(
        'readings',
        numbers.flatMap((data) => KEYS.map((partitionkey) => ({ type: 'reading', partitionkey, data }))),
      );
      await untilTotals((step + 1) * 100);
      if (partitions === null) break;
      assert.is((await command(`grow readings --partitions ${partitions}`)).exitCode, 0);
      await eventually(
        async () => ((await app.statusOf('totals')).partitions?.all ?? partitions) === partitions,
        PATIENCE,
      );
    }
    const { warnings } = await app.reprocess('totals');
    assert.match(warnings.join(), /topic readings has grown/);
    // On Kafka, a producer may learn of new partitions late.
    if (site === 'log') assert.not.match(warnings.join(), /outside their partitions/);
    await app.catchUp('totals');
    await untilTotals(300);
  });
}

t('it warns of keys outside their partitions', async () => {
  const app = await start({ cwd: newProject(), log, env: {} });
  ends.push(() => app.close());
  await app.publish(
    'readings',
    KEYS.map((key) => plainRecord({ key, value: '1', partition: 0 })),
  );
  assert.match((await app.reprocess('totals', { dryRun: true })).warnings.join(), /outside their partitions/);
});

t.run();
