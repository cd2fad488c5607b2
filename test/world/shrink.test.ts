/** The shrinker, on a failure whose cause is known. */

import { assert, suite } from '../support/suite.ts';
import { shrink } from './shrink.ts';

const t = suite('world/shrink');

const needs = (cause: readonly number[]) => async (steps: readonly number[]) =>
  cause.every((one) => steps.includes(one));

t('it keeps exactly the steps that a failure needs', async () => {
  for (const cause of [[], [0], [99], [3, 40, 41, 98]]) assert.equal(await shrink(100, needs(cause), 100), cause);
});

t('when its plays run out, it returns a part that still fails', async () => {
  assert.equal(await shrink(8, needs([1]), 1), [0, 1, 2, 3]);
});

t.run();
