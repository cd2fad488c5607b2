/** What it costs to wait for a job: the commit tells the result, and a guest's waits share their connections. */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ClientRequest } from 'node:http';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { defineApp } from '../../runtime/app/index.ts';
import { testTopology } from '../../runtime/app/testing.ts';
import { UnhandledEvents } from '../../runtime/pipelines/keys/unhandled/unhandled-events.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/awaited jobs', { timeoutMs: 120_000 });
const echo = defineJob({ name: 'echo', run: ({ data }) => data });

const closers: (() => unknown)[] = [];
t.after.each(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function opened<One extends { close(): unknown }>(one: One): One {
  closers.push(() => one.close());
  return one;
}

/** Lets a job run while its caller waits. @returns its result, and how often its key was previewed after the first time */
async function awaitJob(data: string) {
  const topology = opened(await testTopology({ handlers: [echo] }));
  const jobs = runsOf(topology, echo);
  const { key } = await jobs.start(data, { delayMs: 1 });
  await topology.catchUp('echo');
  const { prototype } = UnhandledEvents;
  const { read } = prototype;
  let previews = 0;
  closers.push(() => Object.assign(prototype, { read }));
  prototype.read = new Proxy(read, {
    apply(original, self, args) {
      previews += 1;
      return Reflect.apply(original, self, args);
    },
  });
  return { result: await jobs.result(key), previews };
}

t('the commit tells a result without a preview, unless the result is in an entry', async () => {
  const page = '.'.repeat(10_000);
  const [small, large] = [await awaitJob('tea'), await awaitJob(page)];
  assert.equal([small.result, large.result], ['tea', page]);
  assert.equal([small.previews, large.previews], [0, 1]);
});

t("a guest's waits travel together, and each ends by itself", async () => {
  const directory = makeTemporaryDirectory('awaited-jobs');
  closers.push(directory.remove);
  const options = {
    config: { ensemble: { dataDir: directory.path, replicas: 1, clientPort: null } },
    env: {},
    log() {},
  };
  await opened(defineApp({ handlers: [echo], signals: false, ...options })).start();
  const jobs = runsOf(opened(await joinRuntime({ ...options, pipelines: false })), echo);
  const keys = Array.from({ length: 200 }, (_, number) => `job ${number}`);
  await jobs.start(null, { key: 'late', delayMs: 3_600_000 });
  await Promise.all(keys.map((key) => jobs.start(key, { key })));

  const leaving = new AbortController();
  const late = jobs.result('late', { signal: leaving.signal }).catch(String);
  const missing = jobs.result('missing').catch(String);
  assert.equal(await Promise.all(keys.map((key) => jobs.result(key))), keys);
  leaving.abort('the caller has left');
  assert.is(await late, 'the caller has left');
  assert.match(String(await missing), 'has no run');

  const paths: string[] = [];
  const onRequest = (message: unknown) => void paths.push((message as { request: ClientRequest }).request.path);
  subscribe('http.client.request.start', onRequest);
  closers.push(() => unsubscribe('http.client.request.start', onRequest));
  await Promise.all(keys.map((key) => jobs.result(key)));
  assert.is(paths.filter((path) => path.includes('peek')).length, 2);
});

t.run();
