/** Handlers with `idleMs` have threads only while they have work. */

import { rejects } from 'node:assert/strict';
import type { Worker } from 'node:worker_threads';
import { eventually } from '../../../../../support/eventually.ts';
import { type PipelinesUnderTest, startTestPipelines, testPlugin } from '../../../../../support/pipelines.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/base/handler/idle threads');

let run: PipelinesUnderTest;
let workers: Worker[] = [];
const onWorker = (worker: Worker): void => void workers.push(worker);
t.before.each(() => void process.on('worker', onWorker));
t.after.each(async () => {
  process.off('worker', onWorker);
  workers = [];
  await run.pipelines.close();
});

async function open(names: readonly string[], idleMs: number): Promise<void> {
  const handler = { use: testPlugin('thread-noting-handler'), idleMs, retry: { attempts: 1 } };
  run = await startTestPipelines({ pipelines: names.map((name) => ({ name, topic: name, handler })) });
}

const alive = (): number => workers.filter(({ threadId }) => threadId >= 0).length;
const count = (text: string): number => run.lines.filter((line) => line.includes(text)).length;

t('a start creates all handlers on two threads, and keeps one', async () => {
  await open(['a', 'b', 'c', 'd'], 600_000);
  await eventually(() => count('created') === 4 && count('closed') === 3);
  assert.equal([workers.length, alive()], [2, 1]);
});

t('handlers that were created on one thread handle their events on different ones', async () => {
  const names = ['a', 'b', 'c'];
  await open(names, 600_000);
  for (const name of names) await run.pipelines.publish(name, [{ type: 'job' }]);
  await eventually(() => count('called') === 3);
  assert.is(new Set(run.lines.flatMap((line) => /called \w on (\d+)/.exec(line)?.[1] ?? [])).size, 3);
});

t('idle threads end, also after a crash, and new work costs no attempt', async () => {
  await open(['a', 'b'], 1);
  await run.pipelines.publish('a', [{ type: 'exit' }]);
  for (const calls of [1, 2, 3]) {
    await run.pipelines.publish('b', [{ type: 'job' }]);
    await eventually(() => count('called b') === calls && count('closed b') === calls + 1, { everyMs: 1 });
  }
  await eventually(() => alive() === 0 && run.pipelines.deadLetters().length > 0);
  assert.equal(
    run.pipelines.status().pipelines.map(({ handled, deadLetters }) => [handled, deadLetters]),
    [
      [0, 1],
      [3, 0],
    ],
  );
});

t('a handler that cannot load fails the start, unless the shared thread was the cause', async () => {
  await open(['a', 'b', 'loner'], 1);
  await rejects(open(['a', 'broken'], 1), /broken cannot load/);
});

t.run();
