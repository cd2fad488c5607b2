// timeout: 900s
/** `send` with `start` takes data to format 14, and a hopping window to 15, once no process that lacks this format needs it (E122). */

import { renameSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type AppOptions, defineApp, start } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { builtRelease, builtUnnumbered, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('release/data-format', { timeoutMs: 400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtUnnumbered() };
const START = { start: { data: null } };
const log = (): void => {};
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

function newFolder(): string {
  const { path, remove } = makeTemporaryDirectory('data-format');
  cleanUps.push(remove);
  return path;
}

async function started(age: keyof typeof ROOTS, options: AppOptions) {
  const load = (entry: string) => import(pathToFileURL(entryFile(ROOTS[age], entry)).href);
  const { defineApp }: typeof import('threadkeeper') = await load('.');
  const { defineWorkflow, runsOf }: typeof import('threadkeeper/workflow') = await load('./workflow');
  const echo = defineWorkflow({ name: 'echo', version: 1, run: async (_, { waitFor }) => (await waitFor('say')).data });
  const app = defineApp({ handlers: [echo], env: {}, signals: false, connectTimeoutMs: 120_000, log, ...options });
  cleanUps.push(() => app.stop());
  await app.start();
  return { app, runs: runsOf(app, echo) };
}

t('a web process raises the format only after its worker is upgraded, and the old build then refuses', async () => {
  let folder = newFolder();
  // In one process, all apps of a folder share the code of the first. So the data moves before each start.
  const moved = (): string => {
    const next = join(newFolder(), 'app');
    renameSync(folder, next);
    folder = next;
    return next;
  };
  const old = await started('old', { cwd: moved() });
  await old.runs.start(null, { key: 'open' });
  await eventually(async () => (await old.runs.get('open'))?.phase === 'suspended');
  await old.app.stop();

  const early = await started('new', { cwd: moved(), pipelines: false });
  await assert.rejects(early.runs.send('open', 'say', 'early', START), /the last worker has a release.*upgrade it/);
  await early.app.stop();
  await (await started('new', { cwd: moved() })).app.stop();

  const web = await started('new', { cwd: moved(), pipelines: false });
  for (const key of ['open', 'new']) await web.runs.send(key, 'say', key, START);
  await web.app.stop();
  await assert.rejects(started('old', { cwd: moved() }), /format.14.*needs.a.newer/);

  const { runs } = await started('new', { cwd: moved() });
  assert.equal([await runs.result('open'), await runs.result('new')], ['open', 'new']);
});

t('on an external ensemble, it rejects beside an old process, which cannot return afterwards', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { dataDir: newFolder(), clientPort: 0, replicas: 1, kafkaPort };
  const server = await start({ config: { ensemble }, log });
  cleanUps.push(() => server.close());
  await server.client().create('/app', '');
  const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } };
  const optionsOf = (name: string): AppOptions => ({
    cwd: join(newFolder(), name),
    config: { ensemble: { connect: `${server.connectString}/app`, name }, propagator },
  });
  const old = await started('old', optionsOf('old'));
  const { runs } = await started('new', optionsOf('new'));
  await assert.rejects(runs.send('ada', 'say', 'early', START), /process old.* has a release.*upgrade it/);
  await old.app.stop();
  await runs.send('ada', 'say', 'hello', START);
  assert.is(await runs.result('ada'), 'hello');
  await assert.rejects(started('old', optionsOf('back')), /format-14-needs-a-newer-threadkeeper/);
});

t('a hopping window continues what 0.1.1 has opened, and raises the format only once that has left', async () => {
  const [cwd, root] = [newFolder(), await builtRelease(RELEASES['0.1.1'])];
  const operators = [{ use: 'window', options: { hopping: { sizeMs: 120_000, everyMs: 60_000 } } }];
  const pipelines = [{ name: 'counts', topic: 'in', operators, to: 'out' }];
  const options = { cwd, env: {}, signals: false, config: { topics: { in: { partitions: 1 }, out: {} }, pipelines } };
  const startOld = async (more: object = {}, build = root): Promise<ThreadkeeperProcess> => {
    const main = join(import.meta.dirname, 'mixed-pool.js');
    const old = new ThreadkeeperProcess([build, JSON.stringify({ ...options, ...more })], { cwd, main });
    cleanUps.push(() => old.kill9());
    await eventually(() => old.stdout.includes('working') || old.stderr.includes('Error'), { withinMs: 60_000 });
    return old;
  };
  const lines: string[] = [];
  const app = defineApp({ ...options, log: (_, text) => void lines.push(text) });
  cleanUps.push(() => app.stop());
  let sent = 0;
  const send = async (minute: number): Promise<void> => {
    sent += minute === 1 ? 1 : 0;
    await app.publish('in', { type: 't', partitionkey: 'a', time: new Date(60_000 * minute).toISOString() });
    await app.catchUp('counts');
  };
  const worker = await startOld();
  await send(1);
  const web = await startOld({ pipelines: false });
  await worker.kill9();
  await send(1);
  assert.match(lines.join('\n'), /earlier format for now, because another process of data directory/);
  await web.kill9();
  const isRaised = () => lines.some((line) => line.includes('has raised the data format to 15'));
  assert.is(isRaised(), false);
  await eventually(() => send(1).then(isRaised), { everyMs: 500 });
  const counts: unknown[] = [];
  app.events('out').subscribe(({ data }) => counts.push(unchecked<{ count: number }>(data).count));
  await send(1);
  await send(9);
  await eventually(() => counts.length === 2);
  assert.equal(counts, [sent, sent]);
  await app.stop();
  assert.match((await startOld()).stderr, /format.15.*needs.a.newer/);
  const later = await startOld({}, await builtRelease(RELEASES['0.1.2']));
  assert.match(later.stdout, 'working', `release 0.1.2 does not take the data back: ${later.stderr}`);
});

t.run();
