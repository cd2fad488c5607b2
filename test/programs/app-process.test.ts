/** An app as a process of its own: importing it, signals, and commands in its folder. */

import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('programs/app-process');
const directory = makeTemporaryDirectory('app-process');
/** Commands then see only this file's processes. */
const env: Record<string, string> = { TMPDIR: directory.path };
let runs = 0;
let cwd: string;
let running: ThreadkeeperProcess | undefined;

const PRELUDE = `import { defineApp } from '${import.meta.resolve('threadkeeper')}';
import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
const job = { type: 'job', partitionkey: 'ada' };
const counter = (name, work = () => {}) =>
  defineHandler({ name, state: true, create: () => ({ handle: async (_, { state = 0 }) => (await work(), { state: state + 1 }) }) });
`;

/** Its handler gets the signal, and finishes only during the stop. */
const SIGNALLED = `setInterval(() => {}, 1000);
const app = defineApp({ handlers: [counter('jobs', async () => {
  process.kill(process.pid, 'SIGTERM');
  while ((await app.statusOf('jobs')).state !== 'draining');
})] });
console.log(await app.stateOf('jobs', 'ada'));
await app.request('jobs', job);
console.log('replied');`;

function run(code: string): ThreadkeeperProcess {
  writeFileSync(join(cwd, 'main.mjs'), PRELUDE + code);
  running = new ThreadkeeperProcess([], { cwd, env, main: 'main.mjs' });
  return running;
}

async function command(...args: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await runThreadkeeper(args, { cwd, env });
  assert.is(exitCode, 0, stdout + stderr);
  return stdout;
}

t.before.each(() => {
  cwd = join(directory.path, String(runs++));
  mkdirSync(cwd);
});
t.after.each(() => running?.kill9());
t.after(() => directory.remove());

t('a process that only defines an app and its page ends by itself, and leaves no file', async () => {
  assert.is(
    await run("defineApp({ handlers: [counter('jobs')] }).page({ base: '/', authorize: () => false });").ended,
    0,
  );
  assert.equal(readdirSync(cwd), ['main.mjs']);
});

t('SIGTERM finishes the handler, and then ends the process unless it has a listener of its own', async () => {
  const alone = run(SIGNALLED);
  assert.equal([await alone.ended, alone.stdout], [null, 'undefined\nreplied\n']);
  const own = run(`process.once('SIGTERM', () => app.stop().then(() => setImmediate(process.exit, 7)));${SIGNALLED}`);
  assert.equal([await own.ended, own.stdout], [7, '1\nreplied\n']);
  const again = run(`process.once('SIGTERM', () => process.kill(process.pid, 'SIGTERM'));${SIGNALLED}`);
  assert.equal([await again.ended, again.stdout], [null, '2\nreplied\n']);
});

t('SIGINT does the same, whether or not the host listens to SIGTERM', async () => {
  const interrupted = SIGNALLED.replace('SIGTERM', 'SIGINT');
  const alone = run(`process.on('SIGTERM', () => {});${interrupted}`);
  assert.equal([await alone.ended, alone.stdout], [null, 'undefined\nreplied\n']);
  const own = run(`process.once('SIGINT', () => app.stop().then(() => setImmediate(process.exit, 7)));${interrupted}`);
  assert.equal([await own.ended, own.stdout], [7, '1\nreplied\n']);
});

/** It gets Ctrl-C during its first job, and then waits for the others. */
const finishing = (isDone: string): string => `import { once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { defineJob, runsOf } from '${import.meta.resolve('threadkeeper/workflow')}';
const interrupted = once(process, 'SIGINT');
let ran = 0;
const resize = defineJob({ name: 'resize', concurrency: 1, run: () => interrupted.then(() => pause(20)).then(() => ++ran) });
const app = defineApp({ handlers: [resize] });
const jobs = runsOf(app, resize);
for (let count = 0; count < 5; count++) await jobs.start();
process.kill(process.pid, 'SIGINT');
await interrupted;
while (!(${isDone})) await pause(50);
console.log(ran, await app.stop());`;

t('work continues after SIGINT if the host listens to it and not to SIGTERM', async () => {
  const script = run(finishing('ran === 5'));
  assert.equal([await script.ended, script.stdout], [0, '5 true\n'], script.stderr);
});

/** At Ctrl-C, which comes during the first of three slow calls, it only closes its server. */
const closing = (startWork: string): string => `import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { defineJob, runsOf } from '${import.meta.resolve('threadkeeper/workflow')}';
const server = createServer().listen(0, '127.0.0.1');
const interrupted = once(process, 'SIGINT').then(() => server.close());
async function work() {
  if (server.listening) process.kill(process.pid, 'SIGINT');
  await interrupted;
  await pause(1000);
  console.log('done');
}
const resize = defineJob({ name: 'resize', concurrency: 1, run: work });
const app = defineApp({ handlers: [resize], config: { topics: { orders: {} } } });
await runsOf(app, resize).start(null, { delayMs: 3_600_000 });
${startWork}`;

for (const [kind, startWork] of [
  ['jobs', 'for (const count of [1, 2, 3]) await runsOf(app, resize).start(count);'],
  ['events', "await app.publish('orders', [job, job, job]); app.consume('orders', { group: 'g' }, work).subscribe();"],
] as const) {
  t(`a host that listens only to SIGINT and closes its server ends after its ${kind}, without a stop`, async () => {
    const host = run(closing(startWork));
    assert.equal([await host.ended, host.stdout], [0, 'done\ndone\ndone\n'], host.stderr);
    assert.match(host.stderr, 'SIGINT: your program handles it, so the app keeps running');
  });
}

/** At Ctrl-C, it only clears its timer. Its schedule, its delayed job and its subscriptions could go on forever. */
const clearing = (atSignal = '', config = ''): string => `
import { defineJob, runsOf } from '${import.meta.resolve('threadkeeper/workflow')}';
import { threaded } from './threaded.mjs';
const timer = setInterval(() => {}, 1000);
const clear = defineJob({ name: 'clear', schedule: '0 0 29 2 *', run: () => (clearInterval(timer), console.log('cleared')) });
const closing = defineHandler({ name: 'closing', create: () => ({ handle() {}, close: () => console.log('closed') }) });
const app = defineApp({ handlers: [clear, threaded, closing], config: { topics: { orders: {} }, ${config} } });
app.consume('orders', { group: 'g' }, () => {}).subscribe();
app.watch('/flag').subscribe();
await runsOf(app, clear).start(null, { delayMs: 3_600_000 });
await app.request('threaded', job);
await app.lock('/lock', () => {});
process.on('SIGINT', async () => { ${atSignal || 'clearInterval(timer)'} });
console.log('listening');`;

async function runWorker(code: string): Promise<ThreadkeeperProcess> {
  writeFileSync(
    join(cwd, 'threaded.mjs'),
    `import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
    export const threaded = defineHandler({ name: 'threaded', file: import.meta.url, create: (_, { watch }) => {
      watch('/flag').subscribe();
      return { handle() {} };
    } });`,
  );
  const worker = run(code);
  await Promise.race([worker.ended, eventually(() => worker.stdout.includes('listening'), { withinMs: 120_000 })]);
  return worker;
}

const DELAYED = "await runsOf(app, clear).start(null, { key: 'k', delayMs: 3000 });";
const GENERATORS = `pipelines: [
  { name: 'posted', topic: 'posted', generator: { use: 'http', options: { port: 0 } }, handler: 'log' },
  { name: 'followed', topic: 'followed', generator: { use: 'file-tail', options: { path: 'app.log' } }, handler: 'log' },
]`;
const OWN_SERVER = `import { createServer as serve } from 'node:net';
import { markAsOwn } from '${import.meta.resolve('threadkeeper/plugin')}';
const serving = defineHandler({ name: 'serving', create() {
  const server = markAsOwn(serve().listen(0, '127.0.0.1'));
  return { handle() {}, close: () => void server.close() };
} });
${clearing('', "pipelines: [{ name: 'serving', topic: 'serving', handler: serving }]")}`;
for (const [situation, code, output] of [
  ['has a plugin that marks its server', OWN_SERVER, ''],
  ['only clears its timer', clearing(), ''],
  ['has a backup and a web page', clearing('', "ensemble: { backup: { to: './backup' }, ui: { port: 0 } }"), ''],
  ['has an http generator and a followed file', clearing('', GENERATORS), ''],
  ['keeps its timer until a delayed job runs', clearing(DELAYED), 'cleared\n'],
  [
    'waits for a lock',
    clearing(`clearInterval(timer);
      await app.lock('/lock', () => app.lock('/lock', () => {}, { timeoutMs: 3000 })).catch(({ name }) => console.log(name));`),
    'TimeoutError\n',
  ],
  [
    'awaits a delayed job',
    clearing(`clearInterval(timer); ${DELAYED} await runsOf(app, clear).result('k');`),
    'cleared\n',
  ],
] as const) {
  t(`after Ctrl-C, the app stops in order once its host is done, if that ${situation}`, async () => {
    const worker = await runWorker(code);
    const exitCode = await worker.signal('SIGINT');
    const printed = worker.stdout.replace(/^http: .*\n/m, '');
    assert.equal([exitCode, printed], [0, `listening\n${output}closed\n`], worker.stderr);
  });
}

// The timer has the delay of Kafka's heartbeats, but is not the app's.
for (const [held, hold, release] of [
  ['a timer', 'setInterval(() => {}, 2000)', 'clearInterval(held)'],
  ['its own ZooKeeper client', 'new ObservableClient(servers)', 'held.close()'],
] as const) {
  t(`after Ctrl-C, an app on Kafka and ZooKeeper runs as long as its host has ${held}`, async () => {
    const [kafkaPort = 0] = await findFreePorts(1);
    const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort };
    const server = await start({ config: { ensemble }, log() {} });
    try {
      const kafka = `{ use: 'kafka', options: { brokers: '127.0.0.1:${kafkaPort}', partitions: 1 } }`;
      const worker = await runWorker(`import { ObservableClient } from '${import.meta.resolve('threadkeeper/client')}';
        const servers = '${server.connectString}';
        const held = ${hold};
        process.on('SIGUSR2', () => ${release});
        ${clearing(`clearInterval(timer); ${DELAYED}`, `ensemble: { connect: servers }, propagator: ${kafka}`)}`);
      void worker.signal('SIGINT');
      await eventually(() => /cleared|closed/.test(worker.stdout), { withinMs: 60_000 });
      assert.equal([await worker.signal('SIGUSR2'), worker.stdout], [0, 'listening\ncleared\nclosed\n'], worker.stderr);
    } finally {
      await server.close();
    }
  });
}

t('after Ctrl-C, a guest ends too, and an app that its host keeps alive says with what', async () => {
  const owner = await runWorker(clearing(';'));
  try {
    void owner.signal('SIGINT');
    const guest = await runWorker(clearing());
    assert.is(await guest.signal('SIGINT'), 0, guest.stderr);
    await eventually(() => /your program or a plugin still has a timer/.test(owner.stderr));
  } finally {
    await owner.kill9();
  }
});

for (const poll of ['jobs.counts()', 'jobs.list().next()', 'app.status()']) {
  t(`a host that listens to both signals winds down at SIGINT, but work continues while it polls ${poll}`, async () => {
    const host = run(`process.on('SIGTERM', () => {});${finishing(`await ${poll}, ran === 5`)}`);
    assert.equal([await host.ended, host.stdout], [0, '5 true\n'], host.stderr);
    assert.match(host.stderr, 'SIGINT: calls are served');
  });
}

t("a second SIGINT ends a stop at once, unless it is npm's echo or the host listens", async () => {
  // The clock stands still between the signals, however slow the machine is. An end at once comes before `emit` returns.
  const twice = (apartMs: number) => `const app = defineApp({ handlers: [counter('jobs', () => {
  const firstMs = performance.now();
  for (const nowMs of [firstMs, firstMs + ${apartMs}]) {
    performance.now = () => nowMs;
    process.emit('SIGINT');
  }
  delete performance.now;
})] });
await app.request('jobs', job);
console.log('replied');`;
  const later = twice(600);
  const outputs = [];
  for (const code of [twice(0), `process.on('SIGINT', () => {}).on('SIGTERM', () => {});${later}`, later]) {
    const one = run(code);
    outputs.push([await one.ended, one.stdout]);
  }
  assert.equal(outputs, [
    [null, 'replied\n'],
    [0, 'replied\n'],
    [null, ''],
  ]);
});

t('memory is limited by a small machine, and by the setting on all threads', async () => {
  const hog = `export default { name: 'hog', create: (_, { cache }) => ({ handle() {
  let evicted = 0;
  for (let item = 0; item < 100; item++) cache.hold(String(item), 1 << 20, () => evicted++);
  return { reply: 100 - evicted };
} }) };`;
  writeFileSync(
    join(cwd, 'hog.mjs'),
    hog.replace(
      /default (.*);/s,
      `default (await import('${import.meta.resolve('threadkeeper/plugin')}')).defineHandler($1);`,
    ),
  );
  const keptMiB = async (ensemble: object): Promise<string> => {
    const pipelines = [0, 1].map((threads) => ({
      name: `hog${threads}`,
      topic: `hog${threads}`,
      handler: { use: './hog.mjs', threads, memoryMiB: threads ? 1024 : undefined },
    }));
    const one = run(`const app = defineApp({ config: ${JSON.stringify({ ensemble, pipelines })} });
console.log(await app.request('hog0', job), await app.request('hog1', job));
await app.stop();`);
    assert.is(await one.ended, 0, one.stderr);
    return one.stdout;
  };
  // Caches get a quarter of a thread's half.
  assert.is(await keptMiB({ memoryLimitMiB: 640 }), '80 80\n');
  const small =
    "import os from 'node:os'; os.totalmem = () => 800 << 20; (await import('node:module')).syncBuiltinESMExports();";
  writeFileSync(join(cwd, 'small.mjs'), small);
  env.NODE_OPTIONS = '--import ./small.mjs';
  assert.match(await keptMiB({}).finally(() => delete env.NODE_OPTIONS), /^90 /);
});

t(
  'beside a listener of the host, the backlog waits, calls are served, and the process ends without a stop',
  async () => {
    const host = run(`import { once } from 'node:events';
    import { createServer } from 'node:http';
    import { defineWorkflow } from '${import.meta.resolve('threadkeeper/workflow')}';
    const signalled = once(process, 'SIGTERM');
    const child = defineWorkflow({ name: 'child', startOn: 'job', run: (_, { step }) => step('work', () => 'done') });
    const parent = defineWorkflow({ name: 'parent', startOn: 'job', run: (_, { call }) => call('child', 'child', job) });
    const app = defineApp({ handlers: [counter('backlog', () => signalled), counter('jobs'), parent, child] });
    await app.publish('backlog', [job, job, job]);
    while ((await app.statusOf('backlog')).running === 0);
    const server = createServer(async (_, response) => {
      process.kill(process.pid, 'SIGTERM');
      await signalled;
      server.close();
      while ((await app.statusOf('backlog')).handled === 0);
      const { handled, running } = await app.statusOf('backlog');
      const reply = await app.request('parent', job);
      await app.publish('jobs', job);
      await new Promise((resolve) => {
        const states = app.stateOf$('jobs', 'ada').subscribe((state) => state && resolve(states.unsubscribe()));
      });
      response.setHeader('connection', 'close').end(JSON.stringify([handled, running, reply]));
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    console.log(await (await fetch('http://127.0.0.1:' + server.address().port)).text());`);
    assert.equal([await host.ended, host.stdout], [0, '[1,0,"done"]\n'], host.stderr);
  },
);

t("a shutdown says so while a job's result holds it up, and so does a guest's stop", async () => {
  const host = run(`import { joinRuntime } from '${import.meta.resolve('../support/join-runtime.js')}';
    import { defineJob, runsOf } from '${import.meta.resolve('threadkeeper/workflow')}';
    const later = defineJob({ name: 'later', run() {} });
    let caller;
    const log = (_, text) => text.includes('pending call') && caller.abort(text);
    const wait = (runtime) => runsOf(runtime, later).result(key, { signal: (caller = new AbortController()).signal }).catch(console.log);
    const app = defineApp({ handlers: [later], log });
    const { key } = await runsOf(app, later).start(0, { delayMs: 3_600_000 });
    const guest = await joinRuntime({ pipelines: false, flags: { replicas: 1, clientPort: 0 }, log });
    await Promise.all([wait(guest), guest.stop()]);
    wait(app);
    process.on('SIGTERM', () => {}).kill(process.pid, 'SIGTERM');`);
  assert.is(await host.ended, 0, host.stderr);
  assert.match(host.stdout, /the stop waits for 1 pending call.*\nthe shutdown waits for 1 pending call/);
});

t('a call that comes after the idle runtime has stopped is served too', async () => {
  const host = run(`const app = defineApp({ handlers: [counter('jobs')] });
    await app.request('jobs', job);
    app.events('jobs').subscribe();
    process.on('SIGTERM', () => {}).once('beforeExit', async () => {
      await app.request('jobs', job);
      console.log(await app.stateOf('jobs', 'ada'), await app.stop());
    });
    process.kill(process.pid, 'SIGTERM');`);
  assert.equal([await host.ended, host.stdout], [0, '2 true\n'], host.stderr);
});

t('a thread that has ended holds no lock, for the next thread or for another process', async () => {
  const host = run(`import { execFileSync } from 'node:child_process';
    import { once } from 'node:events';
    import { isMainThread, parentPort, Worker } from 'node:worker_threads';
    import { start } from '${import.meta.resolve('threadkeeper')}';
    if (isMainThread && process.argv[2] === undefined) {
      for (const _ of [1, 2]) {
        const worker = new Worker(import.meta.filename);
        await once(worker, 'message');
        await start({ flags: { replicas: 1, clientPort: 0 } }).catch(({ name }) => console.log(name));
        await worker.terminate();
      }
      execFileSync(process.execPath, [import.meta.filename, 'last'], { stdio: 'inherit' });
    } else {
      const app = defineApp({ handlers: [counter('jobs')] });
      await app.request('jobs', job);
      if (isMainThread) console.log(await app.stateOf('jobs', 'ada'), await app.stop());
      else parentPort.postMessage('up');
    }`);
  assert.equal([await host.ended, host.stdout], [0, `${'DirectoryInUseError\n'.repeat(2)}3 true\n`], host.stderr);
});

t('commands find the app from its folder, and a reload of the rc file keeps its handlers', async () => {
  const rc = (concurrency: number) => JSON.stringify({ pipelines: [{ name: 'jobs', handler: { concurrency } }] });
  writeFileSync(join(cwd, '.threadkeeperrc.json'), rc(2));
  const app = run(
    "await defineApp({ handlers: [counter('jobs')], flags: { dataDir: 'elsewhere' } }).request('jobs', job); console.log('up');",
  );
  await eventually(() => app.stdout === 'up\n');
  writeFileSync(join(cwd, '.threadkeeperrc.json'), rc(7));
  await command('config', 'apply');
  assert.is(JSON.parse(await command('status', '--json')).pipelines.pipelines[0].slots, 7);
});

t('with strict, a removed handler is refused until you run the command that the error names', async () => {
  writeFileSync(
    join(cwd, '.threadkeeperrc.json'),
    '{ "strict": true, "pipelines": [{ "name": "kept", "handler": { "concurrency": 2 } }] }',
  );
  const program = (names: readonly string[]) =>
    run(`const app = defineApp({ handlers: ${JSON.stringify(names)}.map((name) => counter(name)) });
      await app.request('${names[0]}', job); await app.stop();`);
  assert.is(await program(['old', 'kept']).ended, 0);
  assert.match(await command('config', 'lint'), 'ok: no problems');
  const refused = program(['kept']);
  assert.is(await refused.ended, 1);
  assert.match(refused.stderr, 'events forget old');
  await command('events', 'forget', 'old', '--yes');
  assert.is(await program(['kept']).ended, 0);
});

t.run();
