/** A promise that a plugin leaves rejected on the main thread is logged. Those of a host program are still the host's. */

import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('faults/stray rejections');
const directory = makeTemporaryDirectory('stray-rejections');
t.after(() => directory.remove());

const ENSEMBLE = { replicas: 1, clientPort: 0, inMemory: true };
const HANDLER = { use: './job.mjs', threads: 0 };
const write = (name: string, text: string): void => writeFileSync(join(directory.path, name), text);

function writePlugin(body: string): void {
  write('chat.mjs', 'export async function notify(text) { await null; throw new Error(text); }');
  write(
    'job.mjs',
    `import { defineHandler } from ${JSON.stringify(import.meta.resolve('threadkeeper/plugin'))};
    import { notify } from './chat.mjs';
    export default defineHandler({ name: 'job', create: () => ({ handle() { ${body} } }) });`,
  );
}

t(
  'under threadkeeper start, strays are logged, with the plugin if the stack names it, and the process lives',
  async () => {
    writePlugin(`notify('the chat is away'); Promise.reject('no stack');`);
    const pipeline = {
      name: 'jobs',
      topic: 'jobs',
      generator: { use: 'interval', options: { everyMs: 50 } },
      handler: HANDLER,
    };
    write('rc.json', JSON.stringify({ ensemble: ENSEMBLE, pipelines: [pipeline] }));
    const run = await startThreadkeeper(['rc.json'], { cwd: directory.path });
    try {
      await eventually(() => ['no stack', 'chat is away'].every((text) => run.stderr.includes(text)));
      assert.match(run.stderr, 'plugin job: a promise was rejected, and nothing awaited it: the chat is away');
      assert.match(run.stderr, /a plugin: a promise was rejected, and nothing awaited it: .*no stack/);
      assert.is(await run.signal('SIGTERM'), 0, run.stderr);
    } finally {
      await run.kill9();
    }
  },
);

/** The host's own stray comes from a module that the plugin uses too. */
function runHost(prelude: string) {
  writePlugin(`(async () => { throw new Error('of the plugin'); })();`);
  const config = { ensemble: ENSEMBLE, pipelines: [{ name: 'jobs', topic: 'jobs', handler: HANDLER }] };
  write(
    'host.mjs',
    `import { setTimeout as delay } from 'node:timers/promises';
    import { start } from ${JSON.stringify(import.meta.resolve('threadkeeper'))};
    import { notify } from './chat.mjs';
    ${prelude}
    const runtime = await start({ config: ${JSON.stringify(config)} });
    await runtime.publish('jobs', [{ type: 'job' }]);
    while (runtime.pipelines.status().pipelines[0].handled === 0) await delay(5);
    await delay(0);
    console.log('alive');
    notify('of the host');
    await delay(0);
    await runtime.close();`,
  );
  return spawnSync(process.execPath, ['host.mjs'], { cwd: directory.path, encoding: 'utf8', timeout: 50_000 });
}

t("a plugin's stray is logged, and the host's own still ends the host", () => {
  const { status, stdout, stderr } = runHost('');
  assert.match(stderr, 'plugin job: a promise was rejected, and nothing awaited it: of the plugin');
  assert.match(stderr, '\nError: of the host');
  assert.equal([status, stdout], [1, 'alive\n']);
});

t("a host's listener gets the host's strays, and not a plugin's", () => {
  const { status, stdout } = runHost(`process.on('unhandledRejection', ({ message }) => console.log(message));`);
  assert.equal([status, stdout], [0, 'alive\nof the host\n']);
});

t('a step that fails before an inline workflow awaits it does not end the host', () => {
  write(
    'booking.mjs',
    `import { start } from ${JSON.stringify(import.meta.resolve('threadkeeper'))};
    import { defineWorkflow } from ${JSON.stringify(import.meta.resolve('threadkeeper/workflow'))};
    process.on('unhandledRejection', () => process.exit(9));
    async function run(_event, { step }) {
      const book = async () => await step('hotel', () => Promise.reject(new Error('full')), { attempts: 1, onExhausted: 'throw' });
      const booking = book();
      for (const name of ['flight', 'car']) await step(name, () => {});
      return await booking.catch(({ message }) => message);
    }
    const handler = defineWorkflow({ name: 'trip', startOn: 'start', run });
    const pipelines = [{ name: 'trips', topic: 'trips', handler }];
    const runtime = await start({ config: { ensemble: ${JSON.stringify(ENSEMBLE)}, pipelines } });
    console.log(await runtime.request('trips', { type: 'start', partitionkey: 'ada' }));
    await runtime.close();`,
  );
  const options = { cwd: directory.path, encoding: 'utf8', timeout: 50_000 } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, ['booking.mjs'], options);
  assert.equal([status, stdout], [0, 'step "hotel" failed: full\n'], stderr);
});

t('a stray of a lazy query that a job returns does not end the host', () => {
  write(
    'query.mjs',
    `import { defineApp } from ${JSON.stringify(import.meta.resolve('threadkeeper'))};
    import { defineJob, runsOf } from ${JSON.stringify(import.meta.resolve('threadkeeper/workflow'))};
    const query = { then(resolve) { Promise.reject('no connection'); resolve('rows'); } };
    const report = defineJob({ name: 'report', run: () => query });
    const app = defineApp({ handlers: [report], config: { ensemble: ${JSON.stringify(ENSEMBLE)} } });
    const reports = runsOf(app, report);
    console.log(await reports.result((await reports.start()).key));
    await app.stop();`,
  );
  const options = { cwd: directory.path, encoding: 'utf8', timeout: 50_000 } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, ['query.mjs'], options);
  assert.equal([status, stdout], [0, 'rows\n'], stderr);
  assert.match(stderr, /rejected in the job.*no connection/);
});

/** The host's timer stands for a connection: it keeps the async context of its first user. */
function runWithSharedTimer(firstUse: string, listener: string | null) {
  write(
    'shared.mjs',
    `import { setTimeout as delay } from 'node:timers/promises';
    import { start } from ${JSON.stringify(import.meta.resolve('threadkeeper'))};
    import { defineWorkflow } from ${JSON.stringify(import.meta.resolve('threadkeeper/workflow'))};
    ${listener === null ? '' : `process.on('${listener}', ({ message }) => console.log(message));`}
    const jobs = [];
    const connect = () => void setInterval(() => jobs.pop()?.(), 1).unref();
    const handler = defineWorkflow({ name: 'trip', startOn: 'start', run: async (_, { step }) => ${firstUse} });
    const pipelines = [{ name: 'trips', topic: 'trips', handler }];
    const runtime = await start({ config: { ensemble: ${JSON.stringify(ENSEMBLE)}, pipelines } });
    await runtime.request('trips', { type: 'start', partitionkey: 'ada' });
    await new Promise(setImmediate);
    jobs.push(async () => { throw new Error('of the host'); });
    while (jobs.length > 0) await delay(1);
    await runtime.close();`,
  );
  return spawnSync(process.execPath, ['shared.mjs'], { cwd: directory.path, encoding: 'utf8', timeout: 50_000 });
}

for (const [firstUse, listener] of [
  ["step('notify', connect)", 'unhandledRejection'],
  ["step('notify', connect)", 'uncaughtException'],
  ['connect()', 'unhandledRejection'],
] as const) {
  t(`the host's ${listener} listener gets an error on a connection that ${firstUse} has opened`, () => {
    const { status, stdout, stderr } = runWithSharedTimer(firstUse, listener);
    assert.equal([status, stdout, stderr.includes('of the host')], [0, 'of the host\n', false], stderr);
  });
}

t('without a listener, such an error is logged, and the process lives', () => {
  const { status, stderr } = runWithSharedTimer("step('notify', connect)", null);
  assert.match(stderr, /in step "notify", or on a connection .*: of the host/);
  assert.is(status, 0);
});

t.run();
