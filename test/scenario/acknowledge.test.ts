/** `backup.acknowledge` and outages of the bucket, with a mocked store. interop/acknowledge kills processes on a real one. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type App, type AppOptions, defineApp } from 'threadkeeper';
import { defineGenerator, defineHandler, defineZnode } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { failure, MOCK_ENV, MockBucket, type MockRequest } from '../support/mock-bucket.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/acknowledge');
const ADD = { type: 'add', partitionkey: 'ada' };
const HOUR_MS = 3_600_000;
const apps: Pick<App, 'stop'>[] = [];
let directory: TemporaryDirectory;
let store: MockBucket;
let logged = '';
let fails: (request: MockRequest) => boolean;

const wholeNumber = {
  '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value: Number(value) }) },
} as const;
const count = defineHandler<undefined, number>({
  name: 'count',
  state: true,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 }) }),
});
const limit = defineZnode('/limit', wholeNumber, { default: 0 });
const mail = defineJob({
  name: 'mail',
  retry: { attempts: 1 },
  run: () => Promise.reject(new Error('no such address')),
});

interface Machine extends AppOptions {
  readonly backup?: object;
  readonly ensemble?: object;
  readonly more?: object;
}

/** Without a call that waits, it would take no moment after its first. */
function appOn(machine: string, { backup, ensemble, more, ...options }: Machine = {}): App {
  const settings = { to: 's3://bucket/shop', endpoint: store.endpoint, everyMs: HOUR_MS, acknowledge: true, ...backup };
  const app = defineApp({
    handlers: [count, mail],
    cwd: join(directory.path, machine),
    config: { ensemble: { backup: settings, ...ensemble }, ...more },
    env: { ...MOCK_ENV, AWS_ACCESS_KEY_ID: `id-of-${machine}` },
    signals: false,
    log: (_, text) => {
      logged += `${machine}: ${text}\n`;
    },
    ...options,
  });
  apps.push(app);
  return app;
}

const isMoment = ({ method, key }: MockRequest): boolean => method === 'PUT' && key.includes('moments/');
const moments = (): number => [...store.objects.keys()].filter((key) => key.includes('moments/')).length;
const waitingCalls = async (app: App) => (await app.status()).backup?.waitingCalls;

/** Whether the moment that the head names, or one before it, has this string. */
function isBackedUp(text: string): boolean {
  const { newest } = JSON.parse(String(store.objects.get('shop/head')?.body));
  return [...store.objects].some(([key, { body }]) => key <= `shop/${newest}` && body.includes(text));
}

/** Fails unless the call waits for as long as the store takes no moment. */
async function heldBack<Result>(app: App, name: string, call: () => Promise<Result>): Promise<Result> {
  fails = isMoment;
  let hasEnded = false;
  const result = call().finally(() => {
    hasEnded = true;
  });
  await eventually(async () => hasEnded || (await waitingCalls(app)) === 1);
  assert.not.ok(hasEnded, `${name} has not waited`);
  fails = () => false;
  return await result;
}

t.before.each(async () => {
  directory = makeTemporaryDirectory('acknowledge');
  store = await MockBucket.start();
  store.intercept = (request, serve) => (fails(request) ? failure(503, 'SlowDown') : serve());
  [logged, fails] = ['', () => false];
});

t.after.each(async () => {
  fails = () => false;
  for (const app of apps.splice(0).reverse()) await app.stop();
  await store.close();
  directory.remove();
});

t('each call that changes data waits for the backup, also from another machine', async () => {
  const [port = 0] = await findFreePorts(1);
  const worker = appOn('worker', { ensemble: { ui: { port, password: 'secret' } } });
  await worker.start();
  const web = appOn('web', { remote: { url: `http://127.0.0.1:${port}`, password: 'secret' } });
  for (const [role, app] of Object.entries({ worker, web })) {
    const mails = runsOf(app, mail);
    await mails.result((await mails.start(null, { key: `failed-${role}` })).key).catch(() => {});
    const calls = {
      publish: () => app.publish('count', ADD),
      request: () => app.request('count', ADD),
      setState: () => app.setState('count', role, { state: 1 }),
      set: () => app.set(limit, 5),
      'set with a function': () => app.set(limit, (now) => now + 1),
      start: () => mails.start(null, { key: role, delayMs: HOUR_MS }),
      cancel: () => mails.cancel(role),
      retry: () => mails.retry(`failed-${role}`),
    };
    for (const [name, call] of Object.entries(calls)) await heldBack<unknown>(worker, `${name} of ${role}`, call);
  }
});

for (const role of ['owner', 'guest', 'remote'] as const) {
  t(
    `in an outage, the calls of the ${role} app take effect in order, while earlier ones wait for their responses`,
    async () => {
      const [port = 0] = await findFreePorts(1);
      const owner = appOn('worker', { ensemble: { ui: { port, password: 'secret' } } });
      await owner.start();
      const dataDir = join(directory.path, 'worker/data');
      const caller = await {
        owner: () => owner,
        guest: () => joinRuntime({ config: { ensemble: { dataDir, replicas: 1, clientPort: null } }, log() {} }),
        remote: () => appOn('web', { remote: { url: `http://127.0.0.1:${port}`, password: 'secret' } }),
      }[role]();
      apps.push(caller);
      const mails = runsOf(caller, mail);
      const calls: Promise<unknown>[] = [];
      let responses = 0;
      const untilStored = async (...more: Promise<unknown>[]): Promise<void> => {
        calls.push(...more.map((call) => call.finally(() => responses++)));
        await eventually(async () => (await waitingCalls(owner)) === calls.length);
      };
      fails = isMoment;
      await untilStored(mails.start(null, { key: 'first', delayMs: HOUR_MS }));
      await untilStored(mails.start(null, { key: 'second', delayMs: HOUR_MS }), mails.cancel('second'));
      await untilStored(caller.publish('count', [ADD, ADD]), caller.publish('count', ADD));
      // These are more than a client has connections for short calls.
      await untilStored(...Array.from({ length: 70 }, (_, state) => caller.setState('count', `k${state}`, { state })));
      await untilStored(caller.cancel('count', { key: 'bob' }));
      await untilStored(
        caller.set(limit, 5),
        caller.set(limit, (now) => now + 1),
        caller.set(limit, (now) => 2 * now),
      );
      assert.is(await caller.get(limit), 12);
      await caller.catchUp('count');
      assert.equal([(await mails.get('second'))?.status, await caller.stateOf('count', 'ada')], ['cancelled', 3]);
      assert.is(responses, 0);
      fails = () => false;
      await Promise.all(calls);
    },
  );
}

t('in an outage, the cancel of a selection reaches all its runs, and only its response waits', async () => {
  const [port = 0] = await findFreePorts(1);
  const worker = appOn('worker', { ensemble: { ui: { port, password: 'secret' } } });
  await worker.start();
  const web = appOn('web', { remote: { url: `http://127.0.0.1:${port}`, password: 'secret' } });
  for (const app of [worker, web]) {
    const mails = runsOf(app, mail);
    await Promise.all(Array.from({ length: 250 }, () => mails.start(null, { delayMs: HOUR_MS })));
    fails = isMoment;
    const cancelled = mails.cancel({});
    await eventually(async () => (await waitingCalls(worker)) === 1);
    assert.is((await mails.counts()).delayed, 0);
    fails = () => false;
    assert.is(await cancelled, 250);
  }
});

t('the backup has each event when its publish resolves, and calls share moments', async () => {
  const app = appOn('worker');
  await app.start();
  const startedMs = performance.now();
  const publishing = Array.from({ length: 20 }, async (_, caller) => {
    for (let call = 0; call < 5; call++) {
      const data = `<${caller} ${call}>`;
      await (caller % 2 === 0 ? app.publish('count', { ...ADD, data }) : app.request('count', { ...ADD, data }));
      assert.ok(isBackedUp(data), data);
    }
  });
  await Promise.all(publishing);
  // A slow machine takes fewer moments for its time, never more.
  assert.ok(moments() <= Math.min(40, 2 + (performance.now() - startedMs) / 200), `${moments()} moments`);
});

t(
  'in an outage, handlers, reads and topics in memory continue, and a call that times out says that its outcome is unknown',
  async () => {
    const app = appOn('worker', { more: { topics: { hints: { propagator: 'memory' } } } });
    await app.request('count', ADD);
    fails = () => true;
    await Promise.all([app.publish('hints', ADD), app.catchUp('count')]);
    const published = app.publish('count', ADD);
    await eventually(async () => (await app.stateOf('count', 'ada')) === 2);
    await eventually(() => /the backup is failing, and calls that change data wait for it.*503/.test(logged));
    let error = propertiesOf(null);
    // On a busy machine, the time may end before the handler has replied.
    while (error.code !== 'NOT_BACKED_UP')
      error = propertiesOf(
        await app.request('count', ADD, { timeoutMs: 1000 }).then(
          () => assert.unreachable(),
          (one: unknown) => one,
        ),
      );
    assert.equal([error.name, error.reason, error.applied], ['RequestError', 'timeout', 'unknown']);
    assert.match(String(error.message), /outcome is unknown.*503/);
    fails = () => false;
    await published;
  },
);

t(
  'the http generator responds once the backup has the event, with a reply too, and any generator can wait',
  async () => {
    const ports = await findFreePorts(2);
    let untilBackedUp: ((timeoutMs: number) => Promise<void>) | undefined;
    const own = defineGenerator({
      name: 'own',
      async *generate(_, context) {
        untilBackedUp = context.untilBackedUp;
        yield* [];
      },
    });
    const pipelines = [
      ...ports.map((port, at) => ({
        name: `in${at}`,
        topic: 'count',
        generator: { use: 'http', options: { port, reply: at === 1 } },
      })),
      { name: 'own', topic: 'count', generator: own },
    ];
    const app = appOn('worker', { more: { pipelines } });
    await app.start();
    const statuses = [];
    for (const port of ports) {
      const init = {
        method: 'POST',
        body: '{}',
        headers: {
          'content-type': 'application/json',
          'ce-partitionkey': 'ada',
          'ce-specversion': '1.0',
          'ce-type': 'add',
          'ce-source': 'test',
          'ce-id': String(port),
        },
      };
      statuses.push((await heldBack(app, 'http', () => fetch(`http://127.0.0.1:${port}`, init))).status);
    }
    assert.equal(statuses, [204, 200]);
    const late = propertiesOf(await untilBackedUp?.(0).catch((error: unknown) => error));
    assert.equal([late.code, late.applied], ['NOT_BACKED_UP', 'unknown']);
  },
);

t('a stop gives the calls that wait their responses', async () => {
  const app = appOn('worker');
  await app.request('count', ADD);
  fails = isMoment;
  const changed = app.setState('count', 'ada', { state: 7 });
  await eventually(async () => (await waitingCalls(app)) === 1);
  const stopped = app.stop();
  fails = () => false;
  await changed;
  assert.is(await stopped, true);
  assert.is(await appOn('next', { backup: { leaseMs: 1000 } }).request('count', ADD), 8);
});

t('a standby does not replace a worker whose writes the bucket has failed for longer than a lease', async () => {
  const backup = { leaseMs: 6000 };
  const worker = appOn('worker', { backup });
  await worker.request('count', ADD);
  await appOn('standby', { backup }).start({ standby: true });
  let standbysReads = 0;
  const isOfStandby = ({ headers }: MockRequest): boolean => String(headers.authorization).includes('id-of-standby');
  // It serves reads all the time, and the standby's writes again first.
  fails = ({ method }) => method === 'PUT';
  await eventually(() => /standby: .*the start waits for its backup/.test(logged));
  fails = (request) => {
    if (isOfStandby(request) && request.key === 'shop/head') standbysReads += 1;
    return request.method === 'PUT' && !isOfStandby(request);
  };
  // Together with those before the outage, these looks would make up a whole lease.
  await eventually(() => standbysReads >= 13 || logged.includes('restoring'));
  fails = () => false;
  assert.is(await worker.request('count', ADD), 2);
  assert.not.ok(existsSync(join(directory.path, 'standby/data/events')));
});

t(
  'in every role, a start and an event that the backup has missed can be repeated, wait for it, and count once',
  async () => {
    const charged: unknown[] = [];
    const charge = defineJob({ name: 'charge', run: ({ data }) => void charged.push(data) });
    const loan = defineWorkflow({ name: 'loan', version: 1, run: (_, { waitFor }) => waitFor('closed') });
    const handlers = [charge, loan];
    const [port = 0] = await findFreePorts(1);
    const ensemble = { ui: { port, password: 'secret' } };
    const worker = appOn('worker', { handlers, ensemble });
    await runsOf(worker, loan).start(null, { key: 'ada' });
    const guest = appOn('worker', { handlers, ensemble, pipelines: false });
    const remote = appOn('web', { handlers, remote: { url: `http://127.0.0.1:${port}`, password: 'secret' } });
    const roles = Object.entries({ worker, guest, remote });
    for (const [role, app] of roles) {
      const data = { [role]: { worker: new Map(), guest: new Set(), remote: /a/ }[role] };
      await assert.rejects(runsOf(app, loan).send('ada', 'noted', data), new RegExp(`data.${role}: JSON cannot hold`));
    }

    fails = isMoment;
    const failedCalls = roles.map(async ([role, app]) => {
      const calls = [runsOf(app, charge).start(role), runsOf(app, loan).send('ada', 'paid', role)];
      const [start, send] = await Promise.all(calls.map((call) => call.catch((error) => error)));
      return { role, start, send };
    });
    // One process repeats the calls of all three.
    for (const { role, start, send } of await Promise.all(failedCalls)) {
      assert.equal([start.code, send.code], ['NOT_BACKED_UP', 'NOT_BACKED_UP']);
      await heldBack(worker, 'start', () => runsOf(guest, charge).start(role, { key: start.key, id: start.id }));
      await heldBack(worker, 'send', () => runsOf(guest, loan).send(send.key, 'paid', role, { id: send.id }));
      await runsOf(remote, charge).result(start.key, { id: start.id });
      await runsOf(remote, charge).result(start.key);
    }
    await worker.catchUp('loan');
    const { early = [] } = (await runsOf(worker, loan).get('ada')) ?? {};
    const paid = early.filter(({ event }) => event.type === 'paid').map(({ event }) => event.data);
    for (const effects of [charged, paid]) assert.equal(effects.sort(), ['guest', 'remote', 'worker']);
  },
);

t.run();
