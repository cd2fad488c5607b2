/** Runtimes share a pipeline over `kafka`, while one of them winds down after a signal, or has calls that outlast a rebalance. */

import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import type { Handler } from '../../core/hooks/steps.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/moving partitions');

const stores = makeTemporaryDirectory('moving-partitions');
const workers: Runtime[] = [];
const lines: string[] = [];
/** The worker of each call that waits for `open`. */
const slowCalls: string[] = [];
let opened: Promise<void>;
let open: () => void;
let server: Runtime;
let brokers: string;

async function startWorker(name: string): Promise<Runtime> {
  const use: Handler['handle'] = async ({ type }) => {
    if (type !== 'slow') return { reply: name };
    slowCalls.push(name);
    await opened;
    return {};
  };
  const propagator = { use: 'kafka', options: { brokers, partitions: 2 } };
  const handler = { use, concurrency: 8, stopTimeoutMs: 100, timeoutMs: 120_000 };
  const worker = await start({
    config: {
      ensemble: { connect: server.connectString, name, storeDir: stores.path },
      pipelines: [{ name: 'p', topic: 'in', propagator, handler }],
    },
    log: (_, text) => void lines.push(`${name}: ${text}`),
  });
  workers.push(worker);
  return worker;
}

/** One for each partition. */
const eventsOf = (type: string) =>
  [0, 1].map((partition) => ({
    type,
    partitionkey: range(50, (n) => `${type}/${n}`).find((key) => partitionOfKey(key, 2) === partition) ?? '',
  }));
const statusOf = (worker: Runtime) => worker.pipelines.status().pipelines[0];

async function ownersFor(caller: Runtime): Promise<string> {
  const replies = eventsOf('who').map((event) => caller.request('in', event, { timeoutMs: 60_000 }));
  return (await Promise.all(replies)).sort().join();
}

t.before.each(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  server = await start({ config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort } }, log() {} });
  brokers = `127.0.0.1:${kafkaPort}`;
  opened = new Promise((resolve) => (open = resolve));
  lines.length = slowCalls.length = 0;
});

t.after.each(async () => {
  open();
  await Promise.all(workers.splice(0).map((worker) => worker.stop()));
  await server.close();
});

t.after(() => stores.remove());

t('a process that winds down hands its partitions over, and takes them back if the other one ends', async () => {
  const [a, b] = [await startWorker('a'), await startWorker('b')];
  await eventually(async () => (await ownersFor(b)) === 'a,b');
  lines.length = 0;
  a.windDown(() => false);
  await eventually(async () => (await ownersFor(b)) === 'b,b');
  assert.is(await ownersFor(a), 'b,b');
  assert.match(lines.join('\n'), /^a: .*shutting down/m);
  assert.not.match(lines.join('\n'), /events grow/);
  await b.stop();
  assert.is(await ownersFor(a), 'a,a');
});

t('the only process holds its backlog while it winds down, and serves requests', async () => {
  const a = await startWorker('a');
  await ownersFor(a);
  await a.publish('in', [...eventsOf('slow'), ...eventsOf('slow')]);
  await eventually(() => slowCalls.length === 2 && statusOf(a)?.inFlight === 4);
  a.windDown(() => false);
  open();
  await eventually(() => Number(statusOf(a)?.handled) >= 4);
  assert.is(slowCalls.length, 2);
  assert.is(await ownersFor(a), 'a,a');
});

t('a call that ignores its signal holds up only its own key at the new owner, which says so', async () => {
  const a = await startWorker('a');
  await a.publish('in', eventsOf('slow'));
  await eventually(() => slowCalls.length === 2);
  const b = await startWorker('b');
  await eventually(async () => (await ownersFor(b)) === 'a,b');
  assert.equal(slowCalls, ['a', 'a'], `b has not waited. The log:\n${lines.join('\n')}`);
  assert.match(String(statusOf(b)?.partitionProblem), /wait for 1 aborted call/);
  assert.match(lines.join('\n'), /^b: .*wait for 1 aborted call/m);
  open();
  await eventually(() => slowCalls.length === 3);
  assert.equal([slowCalls, statusOf(b)?.partitionProblem], [['a', 'a', 'b'], undefined]);
});

t.run();
