/** Replies and requests beyond what the other side takes: lists come all the same, and whatever cannot succeed fails once. */

import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import {
  connect,
  DistributedQueue,
  EnsembleError,
  InterProcessMutex,
  type ObservableClient,
} from '../../runtime/client/index.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/large replies');

/** A replica that is busy on a busy machine is no frozen one: in memory, it would lose everything. */
const ONE = { replicas: 1, heartbeatTimeoutMs: 60_000 } as const;
const CHILDREN = 80_000;
/** A reader whose limit is reached by hundreds of names, not by tens of thousands. */
const SMALL = { frameBytesMax: 4096 } as const;
/** Only an endless retry loop times out, never a slow client. */
const WAITS_FOR_EVER_MS = 120_000;
const FOREVER = { retry: { type: 'forever', firstDelayMs: 1 } } as const;

let ensemble: TestEnsemble;
const clients: ObservableClient[] = [];

t.before(async () => {
  ensemble = await startTestEnsemble({ ...ONE, maxFrameBytes: 4 << 20 });
});

t.after.each(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
});

t.after(() => ensemble.close());

function open(options: Parameters<typeof connect>[1] = {}): ObservableClient {
  const client = connect(ensemble.servers[0] ?? '', options);
  clients.push(client);
  return client;
}

async function createChildren(path: string, count: number, name = 'child-'): Promise<void> {
  const client = open();
  await client.create(path);
  const op = { type: 'create', path: `${path}/${name}`, mode: 'persistentSequential' } as const;
  await Promise.all(Array.from({ length: count / 500 }, () => client.multi(new Array(500).fill(op))));
}

async function refusal(promise: Promise<unknown>, code: string): Promise<EnsembleError> {
  const error = await assert.rejects(promise, EnsembleError);
  if (!(error instanceof EnsembleError)) throw error;
  assert.is(error.code, code, error.message);
  return error;
}

t('a list of 80,000 children is read whole, by a client that takes a megabyte at a time', async () => {
  await createChildren('/many', CHILDREN);
  const client = open();
  const { children, stat } = await client.getChildren('/many', { signal: AbortSignal.timeout(WAITS_FOR_EVER_MS) });
  assert.is(new Set(children).size, CHILDREN);
  assert.is(stat.numChildren, CHILDREN);
  assert.is(client.state, 'connected');
});

t('results of many writes and paths of many ephemerals come whole too', async () => {
  const client = open(SMALL);
  const paths = Array.from({ length: 60 }, (_, index) => `/ephemeral-${String(index).padStart(80, '0')}`);
  const signal = AbortSignal.timeout(WAITS_FOR_EVER_MS);
  await client.create('/changed');
  await Promise.all(paths.map((path) => client.create(path, null, { mode: 'ephemeral' })));
  assert.equal((await client.getEphemerals('/', { signal })).toSorted(), paths);
  const changes = Array.from({ length: 100 }, () => ({ type: 'setData', path: '/changed', data: '' }) as const);
  const results = await client.multi(changes, { signal });
  assert.is(results.length, 100);
  assert.is((await client.exists('/changed'))?.version, 100);
});

t(
  'a znode larger than the client takes is refused to it by name of the setting, once, and nobody else notices',
  async () => {
    const data = Buffer.alloc(2 << 20, 'x');
    await open({ frameBytesMax: 4 << 20 }).create('/big', data);
    const client = open(FOREVER);
    const states: string[] = [];
    await client.connected();
    client.onState((state) => states.push(state));
    const signal = AbortSignal.timeout(WAITS_FOR_EVER_MS);
    const [refused, other] = await Promise.all([
      refusal(client.getData('/big', { signal }), 'REPLY_TOO_LARGE'),
      client.exists('/big'),
    ]);
    assert.match(refused.message, /at \/big: it has 2097\d{3} bytes.*frameBytesMax/);
    assert.is(refused.retryable, false);
    assert.is(other?.dataLength, data.length);
    assert.equal(states, []);
    assert.is((await open({ frameBytesMax: 3 << 20 }).getData('/big')).data?.length, data.length);
  },
);

t('a queue and the line of a lock longer than a reply are worked on as short ones are', async () => {
  const signal = AbortSignal.timeout(WAITS_FOR_EVER_MS);
  await createChildren('/queue', 1000, 'qn-');
  const queue = new DistributedQueue(open(SMALL), '/queue');
  assert.is(await queue.size({ signal }), 1000);
  assert.is((await queue.take({ signal })).name, 'qn-0000000000');

  await createChildren('/lock', 1000, 'a-lock-');
  const mutex = new InterProcessMutex(open(SMALL), '/lock');
  assert.is(await mutex.tryAcquire({ signal }), null);
  assert.is((await mutex.participants({ signal })).length, 1000);
});

t('a request larger than the server takes is refused before it is sent, whatever the policy', async () => {
  const small = await startTestEnsemble({ ...ONE, maxFrameBytes: 4096 });
  try {
    const client = connect(small.servers[0] ?? '', FOREVER);
    clients.push(client);
    const options = { idempotent: true, signal: AbortSignal.timeout(WAITS_FOR_EVER_MS) };
    // The first is asked for before the client knows what this server takes.
    for (const moment of ['before', 'behind'] as const) {
      const refused = await refusal(client.create('/large', Buffer.alloc(5000), options), 'BAD_ARGUMENTS');
      assert.match(refused.message, /has 50\d\d bytes, the server takes 4096/, moment);
      assert.is(refused.applied, 'no');
    }
    assert.is(await client.exists('/large'), null);
    assert.is(client.state, 'connected');
  } finally {
    await small.close();
  }
});

t.run();
