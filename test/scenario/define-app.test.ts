/** `defineApp` in one process: its defaults, its life, and a module that is evaluated again. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import fs, { existsSync, mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type App, type AppOptions, type Configuration, defineApp, NonRetryableError, start } from 'threadkeeper';
import { defineHandler, defineTopic, fields, number } from 'threadkeeper/plugin';
import { isolateApps, testTopology } from 'threadkeeper/testing';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { propertiesOf } from '../../core/kit/properties.ts';
import { untilAborted } from '../../runtime/kit/race-abort.ts';
import { eventually } from '../support/eventually.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/define-app');
const directory = makeTemporaryDirectory('define-app');
const VISIT = { type: 'visit', partitionkey: 'ada' };
let runs = 0;
let cwd: string;
let lines: string[];
const opened: { close(): Promise<void> }[] = [];

function define(options: AppOptions): App {
  const app = defineApp({ cwd, env: {}, log: (_, text) => void lines.push(text), ...options });
  opened.push(app);
  return app;
}

/** Counts a key's visits, and replies with its version. An event `slow` waits for `wait`. */
function visits(version: string, wait: (signal: AbortSignal) => unknown = () => {}) {
  return defineHandler<undefined, number>({
    name: 'visits',
    state: true,
    concurrency: 2,
    create: () => ({
      async handle({ type }, { state = 0, signal }) {
        if (type === 'bad') throw new NonRetryableError('bad');
        if (type === 'slow') await wait(signal);
        return { state: state + 1, reply: `${version} ${state + 1}` };
      },
    }),
  });
}

const writeRc = (content: object): void => writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(content));
const untilRunning = (app: App) => eventually(async () => (await app.statusOf('visits')).running === 1);

function editSource(): void {
  const later = new Date(Date.now() + 60_000);
  writeFileSync(join(cwd, 'prices.ts'), '');
  utimesSync(join(cwd, 'prices.ts'), later, later);
}

async function withVariable(name: string, value: string, act: () => Promise<void>): Promise<void> {
  const before = process.env[name];
  process.env[name] = value;
  await act().finally(() => {
    if (before === undefined) delete process.env[name];
    else process.env[name] = before;
  });
}

t.before.each(() => {
  [cwd, lines] = [join(directory.path, String(runs++)), []];
  mkdirSync(cwd);
});
t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});
t.after(() => directory.remove());

t('the first call starts one replica without a port, and state and dead letters outlast a stop', async () => {
  const listeners = process.listenerCount('SIGTERM');
  const app = define({ handlers: [visits('one')] });
  await app.publish('visits', { ...VISIT, type: 'bad' });
  assert.is(await app.request('visits', VISIT), 'one 1');
  assert.equal(
    (await app.status()).replicas.map(({ clientPort }) => clientPort),
    [null],
  );
  assert.is(await app.stop(), true);
  assert.is(process.listenerCount('SIGTERM'), listeners);
  await assert.rejects(app.request('visits', VISIT), /the app has stopped/);
  await app.start();
  assert.is((await app.deadLetters('visits')).length, 1);
  assert.is(await app.request('visits', VISIT), 'one 2');
  await Promise.allSettled([app.stop(), app.start(), app.stop()]);
  await assert.rejects(app.status(), /the app has stopped/);
});

t('calls before the start keep their order, and the owner sends no HTTP request', async () => {
  let requests = 0;
  const count = (): void => void requests++;
  subscribe('http.client.request.start', count);
  const app = define({ handlers: [visits('one')] });
  const seen: unknown[] = [];
  app.events('visits').subscribe(({ data }) => seen.push(data));
  await Promise.all([1, 2, 3].map((data) => app.publish('visits', { ...VISIT, data })));
  await app.request('visits', { ...VISIT, data: 4 });
  await eventually(() => seen.length === 4);
  assert.equal([seen, await app.stateOf('visits', 'ada'), requests], [[1, 2, 3, 4], 4, 0]);
  unsubscribe('http.client.request.start', count);
});

t("a workflow reads its topic, and the rc file sets its pipeline's options and adds others", async () => {
  writeRc({
    pipelines: [
      { name: 'order', handler: { options: { fee: 5 } } },
      { name: 'other', topic: 'others' },
    ],
  });
  const orders = defineTopic('orders', fields({ cents: number() }));
  const order = defineWorkflow({
    name: 'order',
    topic: orders,
    startOn: 'placed',
    options: fields({ fee: number() }),
    run: async ({ data }, { step, options }) => await step('charge', () => data.cents + options.fee),
  });
  const app = define({ handlers: [order] });
  assert.is(await app.request(orders, { type: 'placed', partitionkey: 'tea', data: { cents: 500 } }), 505);
  assert.is((await app.statusOf('other')).topic, 'others');
});

t('a file runs on a worker thread, where it can call its app without becoming a guest', async () => {
  const code = `import { isMainThread } from 'node:worker_threads';
    import { defineApp } from '${import.meta.resolve('threadkeeper')}';
    import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
    const ask = () => defineApp({ cwd: import.meta.dirname, env: {} }).request('visits', ${JSON.stringify(VISIT)});
    export default defineHandler({ name: 'far', topic: 'trips', create: () => ({ handle: async () => ({ reply: [isMainThread, await ask()] }) }) });`;
  writeFileSync(join(cwd, 'far.mjs'), code);
  const app = define({ handlers: [visits('one'), pathToFileURL(join(cwd, 'far.mjs'))] });
  assert.equal(await app.request('trips', VISIT), [false, 'one 1']);
  assert.not.match(readdirSync(join(cwd, 'data/.join')).join(), 'guest');
});

t('it is a guest of another owner, and takes over its three replicas with the latest handlers', async () => {
  const pipelines = [{ name: 'visits', topic: 'visits', handler: visits('owner') }];
  const owner = await start({ cwd, config: { ensemble: { clientPort: 0 }, propagator: 'log', pipelines }, log() {} });
  opened.push(owner);
  assert.is(await define({ handlers: [visits('one')] }).request('visits', VISIT), 'owner 1');
  editSource();
  const app = define({ handlers: [visits('two')] });
  await app.start();
  assert.match(lines.join('\n'), 'stop it to run the edited ones');
  await owner.stop();
  assert.is(await app.request('visits', VISIT), 'two 2');
  assert.is((await app.status()).replicas.length, 3);
});

t('a new evaluation takes over without a call, also for the old object, and keeps what is in memory', async () => {
  const config = { strict: false, ensemble: { inMemory: true } };
  const old = define({ config, handlers: [visits('one')] });
  await old.request('visits', VISIT);
  define({ config, handlers: [visits('two')] });
  await eventually(async () =>
    String(await old.request('visits', { ...VISIT, partitionkey: 'bob' })).startsWith('two'),
  );
  assert.is(await old.request('visits', VISIT), 'two 2');
});

t(
  'after an edit, a handler that outlasts stopTimeoutMs is aborted, and the new code replies to its caller',
  async () => {
    writeRc({ pipelines: [{ name: 'visits', handler: { stopTimeoutMs: 50 } }] });
    const old = define({ handlers: [visits('one', untilAborted)] });
    const states: unknown[] = [];
    old.stateOf$('visits', 'ada').subscribe((state) => states.push(state));
    const slow = old.request('visits', { ...VISIT, type: 'slow' });
    await untilRunning(old);
    editSource();
    assert.is(await define({ handlers: [visits('two')] }).request('visits', VISIT), 'two 2');
    assert.is(await slow, 'two 1');
    await eventually(() => states.at(-1) === 2);
  },
);

t('a second bundle interrupts nothing, and in production replaces nothing', async () => {
  writeRc({ pipelines: [{ name: 'visits', handler: { stopTimeoutMs: 1 } }] });
  const release = new AbortController();
  const first = define({ handlers: [visits('one', () => untilAborted(release.signal))] });
  const slow = first.request('visits', { ...VISIT, type: 'slow' });
  await untilRunning(first);
  const second = define({ handlers: [visits('two')] });
  assert.is(await second.request('visits', { ...VISIT, partitionkey: 'bob' }), 'one 1');
  release.abort();
  assert.is(await slow, 'one 1');
  await eventually(async () => String(await second.request('visits', VISIT)).startsWith('two'));
  await withVariable('NODE_ENV', 'production', async () => {
    assert.match(String(await define({ handlers: [visits('three')] }).request('visits', VISIT)), 'two');
  });
});

t('a running task outlasts a second bundle, and runs again with the new code after an edit', async () => {
  writeRc({ pipelines: [{ name: 'chat', handler: { stopTimeoutMs: 1 } }] });
  const signals: AbortSignal[] = [];
  const chat = (version: string) =>
    defineHandler({
      name: 'chat',
      tasks: true,
      create: () => ({
        handle: () => ({ tasks: { answer: {} } }),
        async runTask(_, { signal }) {
          if (signals.push(signal) === 1) await untilAborted(signal);
          return version;
        },
        onTask: ({ result }) => ({ state: result }),
      }),
    });
  const app = define({ handlers: [chat('one')] });
  await app.publish('chat', VISIT);
  await eventually(() => signals.length === 1);
  await define({ handlers: [chat('one')] }).start();
  assert.is(signals[0]?.aborted, false);
  editSource();
  define({ handlers: [chat('two')] });
  await eventually(async () => (await app.stateOf('chat', 'ada')) === 'two');
});

t('a failed start or reload says why, and a later call or evaluation recovers', async () => {
  writeRc({ pipelines: [{ name: 'visits', handler: { concurrency: 'many' } }] });
  const app = define({ handlers: [visits('one')] });
  await assert.rejects(app.start(), /pipelines\[0\]\.handler\.concurrency/);
  writeRc({});
  await app.request('visits', VISIT);
  const broken = defineHandler({ name: 'visits', state: true, create: () => Promise.reject(new Error('no database')) });
  await assert.rejects(define({ handlers: [broken] }).request('visits', VISIT), /no database/);
  assert.match(lines.join('\n'), /cannot take the new handlers: .*no database/);
  await assert.rejects(define({ handlers: [named('views')] }).start(), /"formerly": "visits"/);
  await assert.rejects(define({ handlers: [visits('a'), visits('b')] }).start(), /unique name/);
  assert.is(await define({ handlers: [visits('two')] }).request('visits', VISIT), 'two 2');
  assert.throws(() => define({ handlers: [propertiesOf({}).missing as string] }), /handlers\[0\].*undefined/);
});

t("during a framework's build, start does nothing and a call says what to change", async () => {
  await withVariable('NEXT_PHASE', 'phase-production-build', async () => {
    const app = define({ handlers: [visits('one')] });
    await app.start();
    await assert.rejects(app.stateOf('visits', 'ada'), /does not run during a build/);
  });
  assert.not.ok(existsSync(join(cwd, 'data')));
});

const named = (name: string) => defineHandler({ name, create: () => ({ handle: () => ({ reply: name }) }) });

t('in production, the second app of a directory is refused, whichever was defined first', async () => {
  await withVariable('NODE_ENV', 'production', async () => {
    const older = define({ handlers: [named('reports')] });
    const app = define({ handlers: [named('mails')] });
    await app.start();
    for (const other of [older, define({ handlers: [named('reports')] })]) {
      await assert.rejects(other.publish('reports', VISIT), /called twice.*pass all handlers to one defineApp/);
      await other.stop();
    }
    assert.is(await app.request('mails', VISIT), 'mails');
    await app.stop();
    await app.start();
    assert.is(await define({}).request('mails', VISIT), 'mails');
  });
});

t('a reload names each pipeline that it removes, and an app without handlers removes none', async () => {
  const config = { strict: false };
  await define({ config, handlers: ['mails', 'reports', 'kept'].map(named) }).start();
  assert.is(await define({ config }).request('mails', VISIT), 'mails');
  await define({ config, handlers: [named('kept')] }).start();
  assert.equal(lines.join('\n').match(/\w+(?= is removed, because a later defineApp)/g), ['mails', 'reports']);
});

t("an app without handlers accepts the worker's schedule in their rc file", async () => {
  const generator = { use: 'cron', options: { schedule: '0 3 29 2 *', key: 'leap' } };
  writeRc({ pipelines: [{ name: 'visits', generator }] });
  const worker = define({ handlers: [visits('one')] });
  await worker.start();
  await worker.stop();
  await define({}).publish('visits', VISIT);
  assert.is(await worker.request('visits', VISIT), 'one 2');
});

t('without pipelines it stores events, and its reads wait until handlers come', async () => {
  writeRc({ pipelines: [{ name: 'visits', handler: { concurrency: 3 } }] });
  const early = define({ handlers: [visits('never')], pipelines: false });
  await early.publish('visits', VISIT);
  const worker = define({ handlers: [visits('one')] });
  assert.is(await worker.request('visits', VISIT), 'one 2');
  await worker.stop();
  const web = define({});
  await web.publish('visits', VISIT);
  await assert.rejects(web.publish('visist', VISIT), /no topic visist, and no worker runs/);
  const reply = web.request('visits', VISIT);
  assert.is((await web.status()).leftBehind, undefined);
  await worker.start();
  assert.is(await reply, 'one 4');
  assert.not.match(lines.join('\n'), 'forget');
});

t("a request's timeout and signal count during the start, and it is then never sent", async () => {
  const [release, caller] = [new AbortController(), new AbortController()];
  const listeners = process.listenerCount('SIGTERM');
  const app = define({ handlers: [visits('one')], signals: false, onReady: () => untilAborted(release.signal) });
  const aborted = app.request('visits', VISIT, { signal: caller.signal });
  await assert.rejects(app.request('visits', VISIT, { timeoutMs: 20 }), /did not start within 20 ms/);
  caller.abort(new Error('left'));
  await assert.rejects(aborted, /left/);
  release.abort();
  assert.is(await app.request('visits', VISIT), 'one 1');
  assert.is(process.listenerCount('SIGTERM'), listeners);
});

t('a step can call its app during a stop', async () => {
  let isRunning = false;
  let reply: unknown;
  const visit = async (): Promise<void> => {
    isRunning = true;
    await eventually(async () => (await app.statusOf('order')).state === 'draining');
    await app.publish('visits', VISIT);
    reply = await app.request('visits', VISIT);
  };
  const order = defineWorkflow({ name: 'order', startOn: 'visit', run: (_, { step }) => step('visit', visit) });
  const app = define({ handlers: [visits('one'), order] });
  await app.publish('order', VISIT);
  await eventually(() => isRunning);
  assert.equal([await app.stop(), reply], [true, 'one 2']);
});

t('a test that joins another owner is warned, and isolateApps gives it empty apps of its own', async () => {
  const pipelines = [{ name: 'visits', topic: 'visits', handler: visits('owner') }];
  const ensemble = { clientPort: 0, replicas: 1 };
  opened.push(await start({ cwd, config: { ensemble, propagator: 'log', pipelines }, log() {} }));
  const app = define({ handlers: [visits('test')] });
  await withVariable('VITEST', 'true', () => app.start());
  assert.match(lines.join('\n'), /this test has joined .*isolateApps/);
  // Both are incomplete, so a start that used them would fail.
  writeRc({ ensemble: { backup: {} }, propagator: { use: 'kafka', options: { brokers: 7 } } });
  for (let file = 0; file < 2; file++) {
    const cleanUp = isolateApps();
    assert.is(await app.request('visits', VISIT).finally(cleanUp), 'test 1');
    await assert.rejects(app.request('visits', VISIT), /the app has stopped/);
  }
});

t('testTopology takes the handlers of an app, with durable topics and the options of their entries', async () => {
  const pipelines = [{ name: 'visits', handler: { concurrency: 7 } }];
  const topology = await testTopology({ handlers: [visits('one')], pipelines });
  opened.push(topology);
  assert.is(await topology.request('visits', VISIT), 'one 1');
  assert.equal([topology.status().pipelines[0]?.slots, topology.status().topics[0]?.guarantee], [7, 'at-least-once']);
});

t('a stream that cannot be read ends with an error event, and the page works behind a body parser', async () => {
  const app = define({ handlers: [visits('one')] });
  assert.match(await app.streamResponse('typo', 'ada', new Request('http://localhost/')).text(), 'event: error\n');
  assert.match(lines.join('\n'), 'cannot read its stream: there is no pipeline typo');
  const body = '{"pipeline":"visits","key":"ada"}';
  const headers = { 'content-type': 'application/json', 'content-length': String(body.length) };
  const consumed = () => new Request('http://localhost/api/runtime.stateOf', { method: 'POST', headers });
  const page = app.page({ base: '/', authorize: () => true });
  assert.is((await page(Object.assign(consumed(), { text: async () => body }))).status, 200);
  assert.match(await (await page(consumed())).text(), 'body parser');
});

t('with config, it follows THREADKEEPER_DATA_DIR, unless config names a folder', async () => {
  const run = async (config: Configuration) => {
    const app = defineApp({ cwd, config, log: (_, text) => void lines.push(text) });
    await app.start().finally(() => app.stop());
  };
  await withVariable('THREADKEEPER_DATA_DIR', 'volume', async () => {
    await run({});
    assert.equal([readdirSync(cwd), lines.filter((line) => line.includes('is ignored'))], [['volume'], []]);
    await run({ ensemble: { dataDir: 'own' } });
    assert.equal(readdirSync(cwd).sort(), ['own', 'volume']);
    assert.match(lines.join(), 'THREADKEEPER_DATA_DIR is ignored');
  });
});

t('with config, an empty THREADKEEPER_DATA_DIR is refused until the data has moved there', async () => {
  const options = { cwd, config: { ensemble: { replicas: 1, clientPort: null } }, log() {} };
  const first = await start(options);
  await first.set('/kept', 'yes').finally(() => first.close());
  await withVariable('THREADKEEPER_DATA_DIR', 'volume', async () => {
    await assert.rejects(start(options), /THREADKEEPER_DATA_DIR.*move what is in .*data there/s);
    await assert.rejects(defineApp(options).start(), /move what is in/);
    fs.renameSync(join(cwd, 'data'), join(cwd, 'volume'));
    const second = await start(options);
    assert.is(await second.get('/kept').finally(() => second.close()), 'yes');
  });
});

t("with config, the rc file's dataDir and backup refuse the start, unless config names a place", async () => {
  const run = async (config: Configuration) => {
    const app = defineApp({ cwd, config, log() {} });
    await app.start().finally(() => app.stop());
  };
  writeRc({ ensemble: { dataDir: './volume', backup: { to: './nightly' } } });
  await assert.rejects(run({}), /ensemble\.dataDir: expected the same in config.*ensemble\.backup: expected/s);
  await run({ ensemble: { inMemory: true } });
  await run({ ensemble: { dataDir: 'own' } });
  writeRc({ ensemble: { dataDir: './data' } });
  await withVariable('THREADKEEPER_BACKUP', '{"to":"nightly"}', async () => {
    await assert.rejects(run({}), /THREADKEEPER_BACKUP.*expected the same in config/s);
  });
  await run({});
  assert.equal(readdirSync(cwd).sort(), ['.threadkeeperrc.json', 'data', 'own']);
});

t('with config, it warns that the rc file is not read, if there is one and the data is on disk', async () => {
  const warningsWith = async (options: AppOptions): Promise<readonly string[]> => {
    const app = define(options);
    await app.start().finally(() => app.stop());
    return lines.splice(0).filter((line) => line.includes('is ignored'));
  };
  const config = { topics: {} };
  assert.equal(await warningsWith({ config }), []);
  writeRc(config);
  assert.equal(await warningsWith({ config: { ensemble: { inMemory: true } } }), []);
  assert.equal(await warningsWith({}), []);
  assert.match((await warningsWith({ config })).join(), /^\.threadkeeperrc\.json is ignored because you pass config/);
});

t('start and joinRuntime warn of an ignored THREADKEEPER_DATA_DIR too, once', async () => {
  const config = { ensemble: { replicas: 1, clientPort: 0, dataDir: 'own' } };
  for (const open of [start, joinRuntime])
    await withVariable('THREADKEEPER_DATA_DIR', 'volume', async () => {
      await (await open({ cwd, config, log: (_, text) => void lines.push(text) })).close();
      assert.is(lines.splice(0).filter((line) => line.includes('THREADKEEPER_DATA_DIR is ignored')).length, 1);
    });
});

t('a start without room for its lock names the way out', async () => {
  const { writeFileSync: write } = fs;
  const namesFix = (error: unknown): boolean => String(error).includes(`delete ${join(cwd, 'data', 'stores')}`);
  fs.writeFileSync = (path, ...rest) => {
    if (String(path).startsWith(cwd)) throw Object.assign(new Error('ENOSPC'), { code: 'ENOSPC', syscall: 'write' });
    write(path, ...rest);
  };
  try {
    await assert.rejects(define({ handlers: [visits('a')] }).start(), namesFix);
    await assert.rejects(start({ cwd, config: { ensemble: { clientPort: 0, replicas: 1 } } }), namesFix);
  } finally {
    fs.writeFileSync = write;
  }
});

t('a waiting job whose data the deployed schema refuses runs, with a warning', async () => {
  const old = defineJob({ name: 'job', run: () => 'old' });
  const before = define({ handlers: [old] });
  const jobs = runsOf(before, old);
  await jobs.pause();
  for (const [key, n] of Object.entries({ fits: 1, unfit: 'two' })) {
    await jobs.start({ n }, { key });
    await eventually(async () => (await jobs.get(key)) !== undefined);
  }
  await before.stop();
  const job = defineJob({ name: 'job', input: fields({ n: number() }), run: ({ data }) => data.n });
  const after = runsOf(define({ handlers: [job] }), job);
  await after.resume();
  assert.equal([await after.result('fits'), await after.result('unfit')], [1, 'two']);
  assert.match(
    lines.filter((line) => line.includes('accepted earlier')).join(),
    /^\[job handler job\] run "unfit": .*its schema: n: /,
  );
});

t('a replay into a durable topic emits each row once, through a restart with a longer file', async () => {
  const generator = { use: 'replay', options: { file: 'rows.csv', type: 'visit', id: 'id', key: 'who' } };
  writeRc({ pipelines: [{ name: 'visits', generator }] });
  let rows = 'time,id,who\n';
  for (const id of ['a', 'b']) {
    rows += `2024-01-01,${id},ada\n2024-01-01,${id}2,${id}\n`;
    writeFileSync(join(cwd, 'rows.csv'), rows);
    const app = define({ handlers: [visits('v1')] });
    await eventually(async () => (await app.stateOf('visits', id)) === 1);
    if (id === 'b') assert.is(await app.request('visits', VISIT), 'v1 3');
    await app.stop();
  }
});

t('an unknown option is refused, with its right place', () => {
  const refusals = [
    [{ dataDir: 'var' }, /defineApp has no option "dataDir": .* or pass config: \{ ensemble: \{ dataDir/],
    [{ jobs: [] }, /List your jobs in handlers$/],
    [{ logger: console }, /Pass your logger as log$/],
    [{ handler: [] }, /Did you mean handlers\?$/],
  ] as const;
  for (const [options, message] of refusals) assert.throws(() => define({ ...options, signals: false }), message);
});

t('with config, the start names each variable that has no effect, and not its value', async () => {
  const { env } = process;
  process.env = {
    ...env,
    THREADKEEPER_BACKUP: '{"to":"secret"}',
    THREADKEEPER_CONFIG: 'other.json',
    THREADKEEPER_IN_MEMORY: 'true',
    THREADKEEPER_CLI_HISTORY: 'history',
    THREADKEEPER_SERVICE_PORT: '1',
  };
  try {
    const app = defineApp({ cwd, config: { ensemble: { inMemory: true } }, log: (_, text) => void lines.push(text) });
    await app.start().finally(() => app.stop());
  } finally {
    process.env = env;
  }
  assert.equal(lines.join().match(/\w+(?= is ignored)/g), ['THREADKEEPER_BACKUP', 'THREADKEEPER_CONFIG']);
  assert.not.match(lines.join(), 'secret');
});

t.run();
