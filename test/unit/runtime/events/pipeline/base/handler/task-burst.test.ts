/** Which ends of tasks share a report. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { TaskBurst } from '../../../../../../../runtime/events/pipeline/base/handler/task-burst.ts';
import { assert, suite } from '../../../../../../support/suite.ts';

const t = suite('pipeline/task burst');

t('a task that has done real work is reported before the next one starts', async () => {
  const [burst, seen] = [new TaskBurst(), [] as string[]];
  for (const name of ['a', 'b']) {
    burst.add(() => {
      seen.push(`start ${name}`);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
      queueMicrotask(() => burst.report(() => queueMicrotask(() => seen.push(`report ${name}`))));
    });
  }
  await nextTurn();
  assert.equal(seen, ['start a', 'report a', 'start b', 'report b']);
});

t('a task that has not started when the handler closes never starts', async () => {
  const [burst, seen] = [new TaskBurst(), [] as string[]];
  burst.add(() => seen.push('a') && burst.close());
  burst.add(() => seen.push('b'));
  await nextTurn();
  assert.equal(seen, ['a']);
});

t.run();
