import { HeldCalls } from '../../../../runtime/testing/held-calls.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('testing/held-calls');

/** The real time that a call gets if it never ends. */
function timeFor(held: HeldCalls, owner: string, { ms = 60_000, isInMove = false } = {}): number {
  const call = { owner, quietPauses: 0, quietMs: 0 };
  while (!held.seemsHeld(call, { ms, isInMove })) held.onQuietPause([call], 1);
  return call.quietMs;
}

t('a test that holds calls back pays the whole wait once for each pipeline', () => {
  const held = new HeldCalls(1000);
  assert.is(timeFor(held, 'a'), 1000);
  held.onChange();
  assert.equal([timeFor(held, 'a'), timeFor(held, 'b')], [10, 1000]);
});

t('after a change, a call gets the whole wait before it times out, and its retry does not', () => {
  const held = new HeldCalls(1000);
  timeFor(held, 'a');
  held.onChange();
  assert.equal(
    [1, 2].map(() => timeFor(held, 'a', { isInMove: true })),
    [1000, 10],
  );
});

t('short timeouts in a row share one wait, until a call ends', () => {
  const held = new HeldCalls(1000);
  const attempt = () => timeFor(held, 'a', { ms: 400, isInMove: true });
  assert.equal([1, 2, 3, 4].map(attempt), [400, 400, 200, 10]);
  held.onEnded({ owner: 'a', quietPauses: 5, quietMs: 5 });
  assert.is(attempt(), 400);
});

t.run();
