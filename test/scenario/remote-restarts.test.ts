/** `connectRuntime` while its process restarts, is frozen, or has many requests that wait. */

import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type Configuration, type Runtime, start } from 'threadkeeper';
import { connectRuntime, type RemoteRuntime, RequestError, RuntimeConnectionError } from 'threadkeeper/client';
import type { CloudEvent } from 'threadkeeper/plugin';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper, type ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('scenario/remote-restarts');
const directory = makeTemporaryDirectory('remote-restarts');
const NEVER_MS = 3_600_000;
let runs = 0;
let port: number;
let cwd: string;
let child: ThreadkeeperProcess | undefined;
let runtime: Runtime | undefined;
let remote: RemoteRuntime;

const ensemble = () => ({ clientPort: 0, replicas: 1, dataDir: join(cwd, 'data'), ui: { port } });
const failureOf = (promise: Promise<unknown>) => promise.catch((error: unknown) => error);

async function connect(connectTimeoutMs = NEVER_MS, to = port): Promise<void> {
  remote = await connectRuntime(`http://127.0.0.1:${to}`, { connectTimeoutMs, log: () => {} });
}

async function runProcess(): Promise<ThreadkeeperProcess> {
  const handler = { use: testPlugin('counting-handler'), stopTimeoutMs: NEVER_MS };
  const pipelines = [{ name: 'visits', topic: 'visits', propagator: { use: 'log' }, handler }];
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify({ ensemble: ensemble(), pipelines }));
  child = await startThreadkeeper([], { cwd });
  return child;
}

async function runHere(use: (event: CloudEvent) => unknown): Promise<Runtime> {
  const handler = { use, concurrency: 2, timeoutMs: NEVER_MS, stopTimeoutMs: NEVER_MS };
  const pipelines = [{ name: 'visits', topic: 'visits', propagator: { use: 'log' }, handler }];
  runtime = await start({ config: { ensemble: ensemble(), pipelines } as Configuration, log: () => {} });
  return runtime;
}

t.before.each(async () => {
  port = await findFreePortRun(1);
  cwd = join(directory.path, String(runs++));
  mkdirSync(cwd);
});

t.after.each(async () => {
  await child?.kill9();
  await runtime?.close();
  await remote.close();
});

t.after(() => directory.remove());

t('three orderly restarts under load fail no request or publish, and repeat none', async () => {
  let running = await runProcess();
  await connect();
  let [sent, isOver] = [0, false];
  const failures: unknown[] = [];
  const call = async (caller: number): Promise<void> => {
    const event = { type: 'visit', partitionkey: `caller-${caller}` };
    for (let count = 1; !isOver; count += 1, sent += 1) {
      // A quarter of the callers only publish, and their later request counts these events.
      if (caller % 4 === 0 && count % 10 !== 0) await remote.publish('visits', event);
      else assert.is(await remote.request('visits', event), count);
    }
  };
  const callers = Array.from({ length: 24 }, (_, at) => call(at).catch((error) => void failures.push(String(error))));
  for (let restarts = 0; restarts <= 3; restarts += 1) {
    const before = sent;
    await eventually(() => sent > before + 200 || failures.length > 0);
    if (restarts === 3) break;
    assert.is(await running.signal('SIGTERM'), 0);
    running = await runProcess();
  }
  isOver = true;
  await Promise.all(callers);
  assert.equal(failures, []);
});

t('in a stop, an erase and a pause wait for the next process, and a read does not', async () => {
  let later: Promise<unknown> | undefined;
  const first = await runHere(async () => {
    await eventually(() => first.isStopping);
    later = Promise.all([remote.erase('ada'), remote.pause('visits')]);
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"keys":["ada"]}' };
    const response = await fetch(`http://127.0.0.1:${port}/api/runtime.erase`, init);
    return { reply: [await response.json(), (await remote.statusOf('visits')).running] };
  });
  await connect();
  const reply = remote.request('visits', { type: 'visit', partitionkey: 'ada' });
  await eventually(() => first.pipelines.status().pipelines[0]?.running === 1);
  await first.stop();
  assert.equal(await reply, [{ isStarting: true, isStopping: true }, 1]);
  const second = await runHere(() => {});
  await later;
  assert.is((await second.statusOf('visits')).state, 'paused');
});

t('an erase that a stop interrupts is repeated for the next process', async () => {
  const first = await runHere(() => {});
  const erase = first.pipelines.erase.bind(first.pipelines);
  first.pipelines.erase = async (...args) => {
    await first.stop();
    return await erase(...args);
  };
  await connect();
  const erasing = remote.erase('ada');
  await eventually(() => first.isStopping);
  await first.stop();
  await runHere(() => {});
  assert.equal((await erasing).pipelines, ['visits']);
});

t('a pause that cannot be stored fails, on both of its routes', async () => {
  const { pipelines } = await runHere(() => {});
  pipelines.pause = () => Promise.reject(new Error('not stored'));
  await connect();
  assert.match(String(await failureOf(remote.pause('visits'))), 'not stored');
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"pipeline":"visits"}' };
  assert.match(await (await fetch(`http://127.0.0.1:${port}/api/pipelines.pause`, init)).text(), 'not stored');
});

t('in a stop, an accepted request is answered or closed, a later one waits, and a handler can publish', async () => {
  const seen: string[] = [];
  let later: Promise<unknown> | undefined;
  const first = await runHere(async ({ type }) => {
    await eventually(() => first.isStopping);
    later = remote.request('visits', { type: 'later' });
    await remote.publish('visits', { type: 'published' });
    seen.push(type);
    return { reply: 'first' };
  });
  await connect();
  const delayed = failureOf(remote.request('visits', { type: 'delayed', notbefore: '2999-01-01T00:00:00Z' }));
  await eventually(() => first.pipelines.status().pipelines[0]?.delayed === 1);
  const accepted = remote.request('visits', { type: 'accepted' });
  await eventually(() => first.pipelines.status().pipelines[0]?.running === 1);
  await first.pipelines.pause('visits');
  assert.equal(await Promise.all([accepted, first.stop()]), ['first', true]);
  assert.is(propertiesOf(await delayed).reason, 'closed');
  const second = await runHere(({ type }) => ({ reply: seen.push(type) && 'second' }));
  await second.pipelines.resume('visits');
  assert.is(await later, 'second');
  await second.close();
  assert.equal(seen.sort(), ['accepted', 'later', 'published']);
});

t('a request with an id and onDuplicate gets its reply from the next process', async () => {
  const first = await runHere(() => ({ reply: 'first' }));
  await connect();
  await first.pipelines.pause('visits');
  const reply = remote.request('visits', { type: 'visit', id: 'once' }, { onDuplicate: 'reply' });
  await eventually(async () => (await first.pipelines.lag('visits')) === 1);
  await first.stop();
  let calls = 0;
  const second = await runHere(() => ({ reply: ++calls }));
  await second.pipelines.resume('visits');
  assert.is(await reply, 1);
  await second.close();
  assert.is(calls, 1);
});

t('calls to a frozen process end: a request at its timeoutMs, the others at connectTimeoutMs', async () => {
  const running = await runProcess();
  await connect(2000);
  const impatient = remote;
  await connect();
  const event = { type: 'visit', partitionkey: 'ada' };
  await remote.request('visits', event);
  running.freeze();
  // The request does not wait longer for a subscription that cannot begin.
  remote.events('visits').subscribe();
  const [timedOut, ...others] = await Promise.all(
    [
      remote.request('visits', event, { timeoutMs: 200 }),
      impatient.publish('visits', event),
      impatient.stateOf('visits', 'ada'),
    ].map(failureOf),
  );
  await impatient.close();
  assert.instance(timedOut, RequestError);
  assert.is(propertiesOf(timedOut).reason, 'timeout');
  for (const error of others)
    assert.ok(error instanceof RuntimeConnectionError && error.applied === 'no', String(error));
});

t('a request to a process that is down ends at its timeoutMs, and says that it was not applied', async () => {
  await runHere(() => {});
  await connect();
  await runtime?.close();
  const error = await failureOf(remote.request('visits', { type: 'visit' }, { timeoutMs: 1000 }));
  assert.equal([propertiesOf(error).code, propertiesOf(error).applied], ['UNREACHABLE', 'no']);
  await assert.rejects(remote.request('visits', { type: 'visit' }, { timeoutMs: 0 }), RangeError);
});

t('1,100 waiting requests hold up no other request or call', async () => {
  let isHeld = true;
  const here = await runHere(async ({ partitionkey, data }) => {
    if (partitionkey === 'held') await eventually(() => !isHeld);
    return { reply: data };
  });
  await connect();
  const numbers = Array.from({ length: 1100 }, (_, at) => at);
  const ask = (partitionkey: string, data: number) =>
    remote.request('visits', { type: 'visit', partitionkey, data }, { timeoutMs: NEVER_MS });
  const held = Promise.all(numbers.map((data) => ask('held', data)));
  try {
    await eventually(() => here.pipelines.status().topics[0]?.published === numbers.length);
    await remote.publish('visits', { type: 'visit', partitionkey: 'free' });
    assert.is(await ask('free', -1), -1);
  } finally {
    isHeld = false;
  }
  assert.equal(await held, numbers);
});

for (const manner of ['ignores', 'refuses']) {
  t(`calls work through a proxy that ${manner} expect: 100-continue`, async () => {
    await runHere(({ data }) => ({ reply: data }));
    const proxy = createServer((from, to) => {
      const { expect, ...headers } = from.headers;
      if (expect !== undefined && manner === 'refuses') return void to.writeHead(417).end();
      const options = { host: '127.0.0.1', port, path: from.url, method: from.method, headers, agent: false };
      from.pipe(request(options, (response) => response.pipe(to.writeHead(response.statusCode ?? 502))));
    });
    proxy.on('checkContinue', (from, to) => proxy.emit('request', from, to));
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    try {
      await connect(NEVER_MS, (proxy.address() as AddressInfo).port);
      assert.is(await remote.request('visits', { type: 'visit', data: 'ü' }), 'ü');
    } finally {
      proxy.close().closeAllConnections();
    }
  });
}

t.run();
