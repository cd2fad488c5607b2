/** Requests to a real runtime: from the program and over HTTP, with a handler on the pool. */

import { defineHandler, NonRetryableError } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow } from '../../plugins/workflow/index.ts';
import { RequestError, type Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/requests');
let runtime: Runtime;
let url = '';
const logged: string[] = [];

const reasonOf = (error: unknown): unknown => (error instanceof RequestError ? error.reason : error);

t.before(async () => {
  const [port] = await findFreePorts(1);
  url = `http://127.0.0.1:${port}/`;
  const pipeline = {
    name: 'visits',
    topic: 'in',
    generator: { use: 'http', options: { port, reply: true, key: 'data.user', id: 'data.id' } },
    propagator: { use: 'log', options: { partitions: 2, dedupeMs: 600_000 } },
    handler: { use: testPlugin('counting-handler'), threads: 1 },
  };
  const config = { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines: [pipeline] };
  runtime = await start({ config, log: (_, line) => void logged.push(line) });
});
t.after(() => runtime.close());

t('requests at once get their own replies in order, and the state is committed by then', async () => {
  const counts = Array.from({ length: 50 }, (_, index) => index + 1);
  const replies = await Promise.all(counts.map(() => runtime.request('in', { type: 'visit', partitionkey: 'ada' })));
  assert.equal([replies, await runtime.stateOf('visits', 'ada')], [counts, 50]);
});

t('the sender over HTTP gets the reply, or why there is none', async () => {
  const post = async (body: unknown): Promise<string> => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
    return `${response.status} ${(await response.text()).trim()}`;
  };
  assert.is(await post({ user: 'bob', id: 'a' }), '200 1');
  assert.match(await post({ user: 'bob', id: 'a' }), /^409 .*is a duplicate/);
  assert.match(await post({ id: 'b' }), /^422 .*event b failed/);
  assert.match(logged.join('\n'), /event b: .*each event needs a key/);
  assert.match(await post([{ user: 'bob' }, { user: 'bob' }]), /^400 .*expected one event/);
});

t('the sender gets the error of a later reply, and only the id of an event whose code has thrown', async () => {
  const fail = (): never => {
    throw new NonRetryableError('password hunter2 is wrong');
  };
  const throwing = defineHandler({ name: 'throwing', create: () => ({ handle: fail }) });
  const refusing = defineHandler({
    name: 'refusing',
    create: () => ({ handle: (_, { replyLater }) => ({ replies: [{ to: replyLater(), error: 'sold out' }] }) }),
  });
  const job = defineJob({ name: 'job', run: fail });
  const flow = defineWorkflow({ name: 'flow', run: (_, { step }) => step('save', fail) });
  const handlers = [
    { use: refusing },
    { use: throwing },
    { use: throwing, onPoison: 'skip' },
    { use: job },
    { use: flow },
  ];
  const ports = await findFreePorts(handlers.length);
  const pipelines = handlers.map((handler, at) => {
    const options = { port: ports[at], reply: true, type: 'start', key: 'data' };
    return { name: `p${at}`, topic: `t${at}`, generator: { use: 'http', options }, handler };
  });
  const config = { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines };
  const lines: string[] = [];
  const own = await start({ config, log: (_, line) => void lines.push(line) });
  try {
    for (const [at, port] of ports.entries()) {
      const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '"ada"' };
      const response = await fetch(`http://127.0.0.1:${port}/`, request);
      const text = await response.text();
      assert.is(response.status, 422);
      assert.not.match(text, 'hunter2');
      const [, id] = /event (\S+) failed/.exec(text) ?? [];
      if (at === 0) assert.match(text, 'sold out');
      else assert.match(lines.join('\n'), new RegExp(`event ${id}: .*hunter2`));
    }
  } finally {
    await own.close();
  }
});

t('a sender that repeats an Idempotency-Key gets the first response', async () => {
  const post = async (key: string): Promise<string> => {
    const headers = { 'content-type': 'application/json', 'Idempotency-Key': key };
    const response = await fetch(url, { method: 'POST', headers, body: '{"user":"dee"}' });
    return `${response.status} ${(await response.text()).trim()}`;
  };
  assert.equal(await Promise.all(['k1', 'k1', '"k1"'].map(post)), ['200 1', '200 1', '200 1']);
  assert.equal([await post('k2'), await post('k1')], ['200 2', '200 1']);
  assert.match(await post('k'.repeat(256)), /^400 .*up to 255/);
});

t('an Idempotency-Key with other data gets 422, while the first one waits and after it', async () => {
  const post = async (body: string): Promise<number> => {
    const headers = { 'content-type': 'application/json', 'Idempotency-Key': 'reused' };
    const response = await fetch(url, { method: 'POST', headers, body });
    await response.text();
    return response.status;
  };
  const atOnce = await Promise.all([1, 2, 3].map((n) => post(`{"user":"eve","n":${n}}`)));
  assert.equal(atOnce.toSorted(), [200, 422, 422]);
  const n = atOnce.indexOf(200) + 1;
  assert.equal([await post(`{ "n": ${n}, "user": "eve" }`), await post(`{"user":"fay","n":${n}}`)], [200, 422]);
  assert.equal([await runtime.stateOf('visits', 'eve'), await runtime.stateOf('visits', 'fay')], [1, undefined]);
});

t('a form that is sent again has another boundary, and is still the same data', async () => {
  const post = async (item: string): Promise<number> => {
    const body = new FormData();
    body.set('item', item);
    const headers = {
      'ce-specversion': '1.0',
      'ce-type': 'visit',
      'ce-source': '/f',
      'ce-id': 'f',
      'ce-partitionkey': 'hal',
    };
    const response = await fetch(url, { method: 'POST', headers: { ...headers, 'Idempotency-Key': 'f' }, body });
    await response.text();
    return response.status;
  };
  assert.equal([await post('tea'), await post('tea'), await post('jam')], [200, 200, 422]);
});

t('a reply that was stored without a hash of the data matches any data', async () => {
  const event = { specversion: '1.0', type: 'visit', source: '/shop', id: 'old', partitionkey: 'gil' } as const;
  await runtime.request('in', event, { onDuplicate: 'reply' });
  const headers = { 'content-type': 'application/cloudevents+json', 'Idempotency-Key': 'old' };
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify({ ...event, data: 2 }) });
  assert.equal([response.status, await response.json()], [200, 1]);
});

t('a key that is too long to list gets no state', async () => {
  const partitionkey = 'k'.repeat(65_537);
  await assert.rejects(runtime.setState('visits', partitionkey, { state: 1 }), /key is too long/);
  await assert.rejects(runtime.request('in', { type: 'visit', partitionkey }), /key is too long/);
  await runtime.setState('visits', partitionkey, { state: null });
});

t('a request that waits ends with its signal, and when the runtime closes', async () => {
  await runtime.pipelines.pause('visits');
  const stop = new AbortController();
  const event = { type: 'visit', partitionkey: 'cy' };
  const aborted = runtime.request('in', event, { signal: stop.signal }).catch(reasonOf);
  const closed = runtime.request('in', event).catch(reasonOf);
  await eventually(async () => (await runtime.pipelines.lag('visits')) === 2);
  stop.abort('enough');
  await runtime.close();
  assert.equal([await aborted, await closed], ['enough', 'closed']);
});

t.run();
