/** When the other calls show that a value, and not its service, is the cause of a failure. */

import { OtherCalls } from '../../../../../core/events/scheduling/quick-retry.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('scheduling/quick-retry');

/** A value's first attempt begins at 10 ms, and fails. @returns whether its second attempt fails alone */
function failsAlone(steps: Partial<Record<'before' | 'between' | 'during', (calls: OtherCalls) => void>>): boolean {
  const [calls, value] = [new OtherCalls(), {}];
  steps.before?.(calls);
  calls.onFailed(value, 10);
  steps.between?.(calls);
  calls.onStarted(value);
  steps.during?.(calls);
  return calls.onFailed(value, 500);
}

t('a value fails alone if a later call succeeds between its attempts', () => {
  assert.is(failsAlone({ between: (calls) => calls.onSucceeded(10) }), true);
});

t('a call that began earlier, or ended before the first failure, may have just missed the outage', () => {
  assert.is(failsAlone({ between: (calls) => calls.onSucceeded(9) }), false);
  assert.is(failsAlone({ before: (calls) => calls.onSucceeded(11) }), false);
});

t('a success during the attempt may only mean that the outage has just ended', () => {
  assert.is(failsAlone({ during: (calls) => calls.onSucceeded(600) }), false);
});

t('three new values that fail after a success are an outage', () => {
  const between = (calls: OtherCalls) => {
    calls.onSucceeded(11);
    for (const startMs of [12, 13, 14]) calls.onFailed({}, startMs);
  };
  assert.is(failsAlone({ between }), false);
});

t.run();
