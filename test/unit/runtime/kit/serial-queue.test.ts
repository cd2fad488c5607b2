import { setImmediate } from 'node:timers/promises';
import { SerialQueue } from '../../../../runtime/kit/serial-queue.ts';
import { assert, suite } from '../../../support/suite.ts';

const serial = suite('kit/serial-queue');

serial('a task starts after the one before it has ended, also if that one failed', async () => {
  const queue = new SerialQueue();
  const steps: string[] = [];
  const failed = queue.run(async () => {
    await setImmediate();
    steps.push('first');
    throw new Error('broken');
  });
  const second = queue.run(() => steps.push('second'));
  assert.is(queue.size, 2);
  await queue.settled();
  assert.equal([steps, queue.size], [['first', 'second'], 0]);
  assert.equal([await failed.catch(String), await second], ['Error: broken', 2]);
});

serial.run();
