import { setImmediate } from 'node:timers/promises';
import { PipelineLock } from '../../../../../runtime/pipelines/lifecycle/pipeline-lock.ts';
import { assert, suite } from '../../../../support/suite.ts';

const locks = suite('pipeline/pipeline-lock');
const work = () => setImmediate();

locks('an operation waits for the holder and names it, also if the holder fails', async () => {
  const steps: string[] = [];
  const lock = new PipelineLock((text) => steps.push(text));
  const erase = lock.run('an erase', async () => {
    await work();
    steps.push('erase');
    throw new Error('disk full');
  });
  void lock.run('a reload', async () => steps.push(await setImmediate('reload')));
  await assert.rejects(lock.run('a reload', work), /another reload/);
  await assert.rejects(erase, /disk full/);
  await lock.untilReleased('a reload');
  assert.equal(steps, ['a reload waits for an erase', 'erase', 'reload']);
  await lock.run('a reload', work);
});

locks('an erase and a redrive refuse each other, and a dry run refuses nothing', async () => {
  const lock = new PipelineLock(() => {});
  await lock.redrive('a', async () => {
    await assert.rejects(lock.run('an erase', work), /pipeline a has a redrive in progress/);
    await assert.rejects(lock.redrive('a', work), /pipeline a already has a redrive/);
    await lock.run('a dry run', () => lock.redrive('b', work));
  });
  await lock.run('an erase', () => assert.rejects(lock.redrive('a', work), /an erase is in progress/));
  await lock.redrive('a', work);
});

locks.run();
