import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { StandbyThreads } from '../../../../../runtime/ensemble/replica/standby-threads.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('replica/standby-threads');

/** Threads that exit at the first message. */
function startThreads(count: number): { readonly threads: StandbyThreads; readonly started: Worker[] } {
  const started: Worker[] = [];
  const start = (): Worker => {
    const worker = new Worker("require('node:worker_threads').parentPort.on('message', () => process.exit(1))", {
      eval: true,
    });
    started.push(worker);
    return worker;
  };
  return { threads: new StandbyThreads({ count, storage: 'memory', start }), started };
}

t('take hands out the waiting threads, and then starts new ones', async () => {
  const { threads, started } = startThreads(1);
  assert.is(started.length, 1);
  const taken = [threads.take(), threads.take()];
  assert.equal(taken, started);
  await threads.close();
  assert.ok(taken.every(({ threadId }) => threadId > 0));
  await Promise.all(taken.map((thread) => thread.terminate()));
});

t('close ends the threads that nobody took', async () => {
  const { threads, started } = startThreads(2);
  await threads.close();
  assert.equal(
    started.map(({ threadId }) => threadId),
    [-1, -1],
  );
});

t('a thread that has died is never handed out', async () => {
  const { threads, started } = startThreads(2);
  const [dead, alive] = started;
  const died = once(dead ?? threads.take(), 'exit');
  dead?.postMessage('die');
  await died;
  assert.is(threads.count, 1);
  assert.is(threads.take(), alive);
  await alive?.terminate();
});

t.run();
