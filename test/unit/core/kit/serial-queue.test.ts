import { setImmediate } from 'node:timers/promises';
import { SerialQueue, SerialQueues } from '../../../../core/kit/serial-queue.ts';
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

serial('a reservation holds up later tasks until it is released', async () => {
  const queue = new SerialQueue();
  const { ready, release } = queue.reserve();
  const later = queue.run(() => 'ran');
  await ready;
  assert.is(await Promise.race([later, setImmediate('waits')]), 'waits');
  release();
  assert.equal([await later, queue.size], ['ran', 0]);
});

serial('keys do not wait for each other, and a key is gone when its last caller continues', async () => {
  const queues = new SerialQueues<string>();
  const steps: string[] = [];
  void queues.run('a', async () => steps.push(await setImmediate('a1')));
  const last = queues.run('a', async () => steps.push('a2'));
  await queues.run('b', async () => steps.push('b'));
  assert.equal([queues.has('a'), queues.has('b')], [true, false]);
  await last;
  assert.equal([steps, queues.size], [['b', 'a1', 'a2'], 0]);
});

serial.run();
