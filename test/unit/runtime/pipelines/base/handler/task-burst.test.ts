/** Which tasks share a report and a turn of the event loop. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { TaskBurst } from '../../../../../../runtime/pipelines/base/handler/task-burst.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { withThreadTime } from '../../../../../support/thread-time.ts';

const t = suite('pipeline/task burst');

function work(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

t('a task that has done real work is reported before the next one starts', async () => {
  const [burst, seen] = [new TaskBurst(), [] as string[]];
  for (const name of ['a', 'b']) {
    burst.add(() => {
      seen.push(`start ${name}`);
      work(5);
      queueMicrotask(() => burst.report(() => queueMicrotask(() => seen.push(`report ${name}`))));
    });
  }
  await eventually(() => seen.length === 4);
  assert.equal(seen, ['start a', 'report a', 'start b', 'report b']);
});

t('a timer that comes due during a task runs before the next task', async () => {
  const [burst, seen] = [new TaskBurst(), [] as string[]];
  for (const name of ['a', 'b', 'c']) {
    burst.add(() => {
      seen.push(name);
      setTimeout(() => seen.push('timer'), 1);
      work(5);
    });
  }
  await eventually(() => seen.length === 6);
  assert.equal(seen, ['a', 'timer', 'b', 'timer', 'c', 'timer']);
});

t('more tasks than fit into a turn all start, in order, and are all reported', async () => {
  const [burst, reported] = [new TaskBurst(), [] as number[]];
  const all = Array.from({ length: 500 }, (_, n) => n);
  for (const n of all) burst.add(() => burst.report(() => reported.push(n)));
  await eventually(() => reported.length === all.length);
  assert.equal(reported, all);
});

t('instant tasks get 1 ms of a turn, or half of the time that they have waited behind other work', async () => {
  for (const [otherMs, expected] of [
    [0, 4],
    [10, 20],
  ] as const) {
    await withThreadTime(async (work) => {
      const burst = new TaskBurst();
      let started = 0;
      const start = (): void => {
        started += 1;
        work(0.25);
      };
      for (let task = 0; task < 30; task += 1) burst.add(start);
      work(otherMs);
      await nextTurn();
      assert.is(started, expected);
      while (started < 30) await nextTurn();
    });
  }
});

t.run();
