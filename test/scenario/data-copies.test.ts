/** Each call copies its data before it returns (E376): a loop that reuses one object sends what the object held at each call. */

import { defineHandler, defineTopic, defineZnode } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { connectRuntime } from '../../runtime/app/calls/remote/remote-runtime.ts';
import { type App, defineApp, type RuntimeOperations } from '../../runtime/app/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { threadBudget } from '../../runtime/kit/thread-memory.ts';
import { collect } from '../support/collect.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/data copies', { timeoutMs: 120_000 });
const NAMES = ['ada', 'bob', 'eve'];

class Address {
  name = '';
}

const slowSchema = {
  '~standard': { version: 1, vendor: 'test', validate: async (value: unknown) => ({ value }) },
} as const;
const job = defineJob({ name: 'job', run: ({ data }) => data });
const unknownJob = defineJob({ name: 'unknown', run: () => {} });
const flow = defineWorkflow({ name: 'flow', version: 1, run: async (_, { waitFor }) => (await waitFor('mail')).data });
const echo = defineHandler({
  name: 'echo',
  state: true,
  view: { show: (state) => state, store: (state) => ({ state }), read: (_, query) => ({ value: query }) },
  create: () => ({ handle: ({ data }) => ({ state: data, reply: data }) }),
});
const handlers = [job, flow, echo];
const typed = defineTopic('echo', slowSchema);

type Caller = RuntimeOperations & Pick<App, 'set' | 'peek'>;
/** Makes its call at once. @returns the data as it has arrived */
type Call = (caller: Caller, key: string, data: object) => Promise<unknown>;

const mail = (partitionkey: string, data: object) => ({ type: 'mail', partitionkey, data });

async function stateAfter(call: Promise<unknown>, caller: Caller, key: string): Promise<unknown> {
  await call;
  await caller.catchUp('echo');
  return await caller.stateOf('echo', key);
}

const CALLS: Record<string, Call> = {
  publish: (to, key, data) => stateAfter(to.publish('echo', mail(key, data)), to, key),
  publishTypedList: (to, key, data) => stateAfter(to.publish(typed, [mail(key, {}), mail(key, data)]), to, key),
  request: (to, key, data) => to.request('echo', mail(key, data)),
  requestTyped: (to, key, data) => to.request(typed, mail(key, data), { pipeline: 'echo' }),
  setState: (to, key, state) => stateAfter(to.setState('echo', key, { state }), to, key),
  peek: (to, key, query) => to.peek('echo', key, query),
  set: (to, key, value) => to.set(defineZnode(`/${key}`, slowSchema), value),
  async start(to, key, data) {
    await runsOf(to, job).start(data, { key });
    return await runsOf(to, job).result(key);
  },
  async send(to, key, data) {
    await runsOf(to, flow).send(key, 'mail', data);
    await runsOf(to, flow).start(null, { key });
    return await runsOf(to, flow).result(key);
  },
};

const APP_CALLS: Record<string, Call> = {
  ...CALLS,
  async startUnknownJob(to, key, data) {
    await runsOf(to, unknownJob).start(data, { key });
    const [listed] = await collect(runsOf(to, unknownJob).list({ prefix: key }));
    return listed?.run.event?.data;
  },
};

/** All calls are made in one turn, so they find the caller in the same state. */
async function assertCopies(role: string, caller: Caller, calls: Record<string, Call>): Promise<void> {
  const loops = Object.entries(calls).map(async ([call, make]) => {
    // A view in this process gets the instances in a query as they are, and a state takes none.
    const address = call === 'peek' || call === 'setState' ? { name: '' } : new Address();
    const data = { to: [address] };
    const arrivals = NAMES.map((name) => {
      address.name = name;
      return make(caller, `${role}-${call}-${name}`, data);
    });
    address.name = 'nobody';
    return `${role} ${call}: ${JSON.stringify(await Promise.all(arrivals))}`;
  });
  const expected = JSON.stringify(NAMES.map((name) => ({ to: [{ name }] })));
  assert.equal(
    await Promise.all(loops),
    Object.keys(calls).map((call) => `${role} ${call}: ${expected}`),
  );
}

const closers: (() => unknown)[] = [];
t.after.each(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function opened<One extends { close(): unknown }>(one: One): One {
  closers.push(() => one.close());
  return one;
}

async function newEnsemble() {
  const directory = makeTemporaryDirectory('data-copies');
  closers.push(directory.remove);
  const [port = 0] = await findFreePorts(1);
  return { dataDir: directory.path, replicas: 1, clientPort: null, ui: { port, password: 'a long secret' } };
}

t('an app copies the data of each call in each role, before its start and after it', async () => {
  const ensemble = await newEnsemble();
  const remote = { url: `http://127.0.0.1:${ensemble.ui.port}`, password: ensemble.ui.password };
  for (const [role, options] of Object.entries({ owner: { config: { ensemble } }, remote: { remote } })) {
    const app = opened(defineApp({ handlers, env: {}, signals: false, log() {}, ...options }));
    await assertCopies(`unstarted-${role}`, app, APP_CALLS);
    await assertCopies(role, app, APP_CALLS);
    // With so small a share of the memory budget, a topic's later publishes wait for its first one.
    const otherWork = Array.from({ length: Math.ceil(threadBudget.workBytesMax / 8192) }, () =>
      threadBudget.workAccount(),
    );
    for (const account of otherWork) account.bytes = 8192;
    const crowded = assertCopies(`crowded-${role}`, app, APP_CALLS);
    for (const account of otherWork) account.bytes = 0;
    await crowded;
  }
  const guest = await joinRuntime({ config: { ensemble }, env: {}, pipelines: false, log() {} });
  await assertCopies('guest', opened(guest), APP_CALLS);
  await assertCopies('client', opened(await connectRuntime(remote.url, { password: remote.password })), APP_CALLS);
});

t('bytes in a request, a reply and a state are refused, also from another process', async () => {
  const photo = Buffer.from('ada');
  const handle = ({ data }: { readonly data?: unknown }) => ({ [String(data)]: { photo } });
  const photos = defineHandler({ name: 'photos', state: true, create: () => ({ handle }) });
  const ensemble = await newEnsemble();
  const remote = { url: `http://127.0.0.1:${ensemble.ui.port}`, password: ensemble.ui.password };
  for (const options of [{ config: { ensemble } }, { remote }]) {
    const app = opened(defineApp({ handlers: [photos], env: {}, signals: false, log() {}, ...options }));
    await assert.rejects(app.request('photos', mail('ada', { photo })), /data.photo: JSON cannot hold/);
    for (const data of ['state', 'reply'])
      await assert.rejects(app.request('photos', { type: 'mail', partitionkey: 'ada', data }), /photo is bytes/);
  }
});

t('the runtime of start copies the data of each call, and so do its parts', async () => {
  const pipelines = handlers.map((use) => ({ name: use.name, topic: use.name, handler: { use } }));
  const config = { ensemble: await newEnsemble(), propagator: 'log', pipelines };
  const runtime = opened(await start({ config, env: {}, log() {} }));
  const eventLog = await runtime.eventLog();
  const client = runtime.client();
  const bytes = Buffer.alloc(50, ' ');
  await assertCopies('runtime', runtime, {
    ...CALLS,
    pipelinesPublish: (to, key, data) => stateAfter(runtime.pipelines.publish('echo', [mail(key, data)]), to, key),
    pipelinesRequest: (_, key, data) => runtime.pipelines.request('echo', mail(key, data)),
    eventLogPublish: (to, key, data) => stateAfter(eventLog.publish('echo', [mail(key, data)]), to, key),
    async clientCreate(_, key, data) {
      bytes.write(JSON.stringify(data));
      await client.create(`/${key}`, bytes);
      return JSON.parse(String(await runtime.get(`/${key}`)));
    },
  });
});

t('a test topology copies the data of each call', async () => {
  await assertCopies('topology', opened(await testTopology({ handlers })), CALLS);
});

t("a task's write and checkpoint copy their data", async () => {
  const writer = defineJob({
    name: 'writer',
    async run(_, { write, checkpoint, resumed }) {
      if (resumed !== undefined) return resumed;
      const data = { name: 'ada' };
      write(data);
      const stored = checkpoint(data);
      data.name = 'eve';
      await stored;
      throw new Error('once more');
    },
  });
  const jobs = runsOf(opened(await testTopology({ handlers: [writer] })), writer);
  const chunks: unknown[] = [];
  await jobs.start(null, { key: 'k', delayMs: 1 });
  jobs.stream('k').subscribe((chunk) => chunks.push(chunk));
  assert.equal(await jobs.result('k'), { name: 'ada' });
  assert.match(JSON.stringify(chunks), '{"name":"ada"}');
});

t.run();
