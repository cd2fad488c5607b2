import { getEventListeners } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { untilAborted } from '../../../../runtime/kit/race-abort.ts';
import { sharedAbort, sharedSignal, withAnySignal } from '../../../../runtime/kit/shared-abort.ts';
import { eventually } from '../../../support/eventually.ts';
import { collectGarbage } from '../../../support/garbage.ts';
import { assert, suite } from '../../../support/suite.ts';

const signals = suite('kit/shared-abort');

signals('a timeout aborts what is made of it, although nothing else holds it', async () => {
  const closing = sharedAbort().signal;
  let aborted = 0;
  const listen = (signal: AbortSignal): void => signal.addEventListener('abort', () => aborted++);
  for (let index = 0; index < 20; index += 1) {
    listen(AbortSignal.any([AbortSignal.timeout(200), closing]));
    listen(sharedSignal(AbortSignal.any([closing, AbortSignal.timeout(200)]), closing));
  }
  for (let index = 0; index < 3; index += 1) {
    await pause(20);
    collectGarbage();
  }
  await eventually(() => aborted === 40);
  assert.not(closing.aborted);
});

signals('calls share one listener on a signal, get its reason, and leave none behind', async () => {
  const source = new AbortController();
  const listeners = (): number => getEventListeners(source.signal, 'abort').length;
  const wait = () =>
    withAnySignal([undefined, source.signal], async (signal) => {
      await untilAborted(signal);
      return signal.reason;
    });
  await assert.rejects(
    withAnySignal([source.signal], () => Promise.reject(new Error('failed'))),
    /failed/,
  );
  assert.is(listeners(), 0);
  const waits = Array.from({ length: 20 }, wait);
  await withAnySignal([source.signal], async (_, abort) => abort('only this one'));
  assert.is(listeners(), 1);
  source.abort('why');
  assert.equal(new Set(await Promise.all([...waits, wait()])), new Set(['why']));
  assert.is(listeners(), 0);
});

signals.run();
