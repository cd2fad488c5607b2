/** Replicas that hang when the others need them: together, and while the ensemble starts. */
import { Worker } from 'node:worker_threads';
import type { Runtime } from '../../runtime/app/assembly/runtime.ts';
import { openOn } from '../../runtime/app/start/start-runtime.ts';
import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { StandbyThreads } from '../../runtime/ensemble/replica/standby-threads.ts';
import type { StandbyThreadData } from '../../runtime/ensemble/replica/thread-messages.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/hanging-replicas');
const REPLICA_THREAD = new URL('../ensemble/replica/replica-thread.js', import.meta.resolve('threadkeeper')).href;
let ensemble: TestEnsemble | null = null;
let runtime: Runtime | null = null;

t.after.each(async () => {
  await ensemble?.close();
  ensemble = null;
  await runtime?.close();
  runtime = null;
});

t('two of three in memory hang at once: they are not both ended, and nothing is lost', async () => {
  const lines: string[] = [];
  const trio = await startTestEnsemble({ heartbeatTimeoutMs: 500, log: (_level, line) => lines.push(line) });
  ensemble = trio;
  const client = trio.client({ sessionTimeoutMs: 20_000 });
  await client.create('/kept', 'as it was');
  await Promise.all([trio.freeze(1, 3000), trio.freeze(2, 3000)]);
  await trio.settled();
  const reader = trio.client();
  assert.is(String((await reader.getData('/kept')).data), 'as it was');
  await eventually(() => lines.some((line) => /replica [12] hangs; it is not restarted/.test(line)));
  // The second to wake up may be ended in the moment before it does: the others serve again by then.
  assert.ok(lines.filter((line) => line.includes(' is down ')).length <= 1, lines.join('\n'));
});

t('a replica that stood still while the others wrote more than waits for anybody catches up afterwards', async () => {
  const trio = await startTestEnsemble({ heartbeatTimeoutMs: 60_000 });
  ensemble = trio;
  const { leader } = trio;
  assert.ok(leader);
  const follower = (leader % 3) + 1;
  const client = trio.client({ replica: leader });
  await client.create('/large');
  const frozen = trio.freeze(follower, 8000);
  // A link holds 64 MiB for a peer that takes nothing.
  const data = Buffer.alloc(1_000_000, 'x');
  for (let count = 0; count < 80; count++) await client.setData('/large', data);
  await frozen;
  const reader = trio.client({ replica: follower });
  await reader.sync('/');
  assert.is((await reader.getData('/large')).stat.version, 80);
});

/** Three replicas in memory, the first of whose threads does this before it loads the replica's code. */
async function startWith(first: string, lines: string[]): Promise<Runtime> {
  let count = 0;
  const start = (workerData: StandbyThreadData): Worker => {
    count += 1;
    const source = `
      const { parentPort } = require('node:worker_threads');
      const load = () => import(${JSON.stringify(REPLICA_THREAD)});
      ${count === 1 ? first : 'load();'}`;
    return new Worker(source, { eval: true, workerData });
  };
  const { runtime, begun } = await openOn(new StandbyThreads({ count: 3, storage: 'memory', start }), {
    config: { ensemble: { inMemory: true, clientPort: 0, heartbeatTimeoutMs: 500 } },
    log: (_level, line) => lines.push(line),
  });
  await begun;
  return runtime;
}

t('a start waits for a replica that takes long, and says what that is at', async () => {
  const lines: string[] = [];
  runtime = await startWith('setTimeout(load, 5500);', lines);
  assert.match(lines.join('\n'), /still starting: replica 1 is loading its code/);
  assert.ok(runtime.state.replicas.every(({ role }) => role.active));
});

t('a replica that hangs before all serve is replaced, and the start goes on', async () => {
  const lines: string[] = [];
  const hangOnceItListens = `
    const post = parentPort.postMessage.bind(parentPort);
    parentPort.postMessage = (message, ...rest) => {
      post(message, ...rest);
      if (message.type === 'listening') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    };
    load();`;
  runtime = await startWith(hangOnceItListens, lines);
  assert.match(lines.join('\n'), /replica 1 is down \(.*its thread made no progress for 500 ms/);
  assert.ok(runtime.state.replicas.every(({ role }) => role.active));
});

t.run();
