/** A joined process without pipelines, beside workers that come, fail and go. */

import { join } from 'node:path';
import { start } from 'threadkeeper';
import { defineHandler, definePropagator } from 'threadkeeper/plugin';
import { formatStatus } from '../../runtime/cli/status.ts';
import { eventually } from '../support/eventually.ts';
import { type JoinedRuntime, joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/stand-in');
const directory = makeTemporaryDirectory('stand-in');
const JOB = { type: 'job', partitionkey: 'ada' };
const opened: { close(): Promise<void> }[] = [];
let runs = 0;
let lines: string[];

function optionsOf({ pipelines = true, onCreate = (): void => {}, hasBackup = false }) {
  const handler = defineHandler<undefined, number>({
    name: 'jobs',
    state: true,
    keepHandledMs: 123_000,
    create() {
      onCreate();
      return { handle: (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 }) };
    },
  });
  const backup = hasBackup ? { backup: { to: join(directory.path, `backup-${runs}`) } } : {};
  const ensemble = { dataDir: join(directory.path, String(runs)), replicas: 1, clientPort: null, ...backup };
  const config = { ensemble, propagator: 'log', pipelines: [{ name: 'jobs', topic: 'jobs', handler }] };
  return { config, pipelines, log: (_: string, text: string) => void lines.push(text) };
}

async function enter(options: Parameters<typeof optionsOf>[0]): Promise<JoinedRuntime> {
  const joined = await joinRuntime(optionsOf(options));
  opened.push(joined);
  return joined;
}

t.before.each(() => {
  [runs, lines] = [runs + 1, []];
});
t.after.each(async () => {
  for (const one of opened.splice(0)) await one.close();
});
t.after(() => directory.remove());

t("it creates a topic with its handler's defaults, and passes the backup on in both directions", async () => {
  const web = await enter({ pipelines: false, hasBackup: true });
  await web.publish('jobs', JOB);
  assert.is((await (await web.owned?.eventLog())?.openTopic('jobs'))?.settings.keepHandledMs, 123_000);
  const worker = await enter({ hasBackup: true });
  assert.is(await web.request('jobs', JOB), 2);
  assert.is(await worker.stop(), true);
  assert.match(formatStatus(await web.status()), 'no process runs the pipelines');
  // Without the worker, it would miss the key's state.
  const erasing = web.erase(['ada']);
  await enter({ hasBackup: true });
  await erasing;
  assert.is(await web.request('jobs', JOB), 1);
  assert.is((await web.status()).awaitsWorker, undefined);
});

t('a worker whose takeover has failed gets the directory from it later', async () => {
  let isBroken = true;
  const onCreate = (): void => assert.not.ok(isBroken, 'no database');
  const web = await enter({ pipelines: false });
  await assert.rejects(enter({ onCreate }), /no database/);
  await web.publish('jobs', JOB);
  const first = await enter({});
  await enter({ onCreate });
  await first.stop();
  await eventually(() => lines.some((line) => line.startsWith('no process runs the pipelines')));
  isBroken = false;
  assert.is(await web.request('jobs', JOB, { timeoutMs: 100_000 }), 2);
});

t('a worker warns of an owner without pipelines that has not joined', async () => {
  opened.push(await start(optionsOf({ pipelines: false })));
  await enter({});
  assert.match(lines.join('\n'), 'has no pipelines: none runs until you stop it');
});

t('it takes no event for a topic whose propagator declares inMemory', async () => {
  const own = definePropagator({ name: 'own', inMemory: true, create: () => Promise.reject(new Error('opened')) });
  const options = optionsOf({ pipelines: false });
  const topics = { 'in-own': { propagator: own }, 'in-memory': { propagator: 'memory' } };
  const web = await joinRuntime({ ...options, config: { ...options.config, topics } });
  opened.push(web);
  assert.equal(Object.keys(web.owned?.pipelines.config.topics ?? {}), ['jobs']);
});

t.run();
