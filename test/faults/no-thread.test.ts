/** A process that can make no thread for a while, when a replica needs a new one. */
import { Worker } from 'node:worker_threads';
import { openOn } from '../../runtime/app/start/start-runtime.ts';
import { StandbyThreads } from '../../runtime/ensemble/replica/standby-threads.ts';
import type { StandbyThreadData } from '../../runtime/ensemble/replica/thread-messages.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/no thread');
const REPLICA_THREAD = new URL('../ensemble/replica/replica-thread.js', import.meta.resolve('threadkeeper'));

t('the others serve, and the replica comes back once there is a thread for it', async () => {
  let count = 0;
  const start = (workerData: StandbyThreadData): Worker => {
    count += 1;
    if (count === 4 || count === 5) throw new Error('Worker initialization failure: EMFILE');
    return new Worker(REPLICA_THREAD, { workerData });
  };
  const lines: string[] = [];
  const { runtime, begun } = await openOn(new StandbyThreads({ count: 3, storage: 'memory', start }), {
    config: { ensemble: { inMemory: true, clientPort: 0 } },
    log: (_level, line) => lines.push(line),
  });
  try {
    await begun;
    await runtime.killReplica('leader');
    await eventually(() => count === 6 && runtime.state.replicas.every(({ role }) => role.active));
    assert.is(lines.filter((line) => /cannot start a thread for replica .*EMFILE/.test(line)).length, 2);
  } finally {
    await runtime.close();
  }
});

t.run();
