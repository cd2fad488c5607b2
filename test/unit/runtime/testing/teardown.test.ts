import { startTestEnsemble } from '../../../../runtime/app/testing.ts';
import { SpareThreads } from '../../../../runtime/testing/start.ts';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('testing/teardown');

/** Everything except timers, because the test itself has some. Timers of an ensemble would fail this file at its end. */
function heldOpen(): string {
  const resources = process.getActiveResourcesInfo().filter((name) => name !== 'Timeout');
  return resources.sort().join();
}

t('a closed ensemble leaves no handle that keeps the process alive', async () => {
  const before = heldOpen();
  const ensembles = await Promise.all([startTestEnsemble({ replicas: 1 }), startTestEnsemble({ inMemory: false })]);
  for (const ensemble of ensembles) await ensemble.client().create('/somewhere');
  assert.is.not(heldOpen(), before);
  await ensembles[1].kill('leader');
  await Promise.all(ensembles.map((ensemble) => ensemble.close()));
  await eventually(() => heldOpen() === before);
});

t('threads of a closed ensemble serve the next one, and close ends them', async () => {
  const spare = new SpareThreads();
  const first = spare.take(2, 'memory');
  const threads = [first.take(), first.take()];
  for (const thread of threads) first.giveBack(thread);
  assert.is(spare.count, 2);
  const second = spare.take(1, 'memory');
  assert.is(second.take(), threads[0]);
  assert.is(spare.count, 1);
  await spare.close();
  assert.is(spare.count, 0);
  assert.is(threads[1]?.threadId, -1);
  await threads[0]?.terminate();
});

t('at most six spare threads are kept', async () => {
  const spare = new SpareThreads();
  const taken = spare.take(8, 'memory');
  const threads = Array.from({ length: 8 }, () => taken.take());
  for (const thread of threads) taken.giveBack(thread);
  assert.is(spare.count, 6);
  await spare.close();
  await eventually(() => threads.every(({ threadId }) => threadId === -1));
});

t.run();
