import { COORDINATOR_MS_MAX, CoordinatorWait } from '../../../../../runtime/events/move/coordinator-wait.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/move/coordinator wait');
const LOADING = 'COORDINATOR_LOAD_IN_PROGRESS';

t('a long wait is logged once, and after its limit no request waits again', async () => {
  const lines: string[] = [];
  const wait = new CoordinatorWait('topic t', {
    signal: new AbortController().signal,
    warn: (text) => lines.push(text),
  });
  assert.is(await wait.shouldRepeat('TOPIC_AUTHORIZATION_FAILED', 0), false);
  assert.equal([await wait.shouldRepeat(LOADING, 0), lines], [true, []]);
  assert.equal(await Promise.all([wait.shouldRepeat(LOADING, 1000), wait.shouldRepeat(LOADING, 1000)]), [true, true]);
  assert.equal(lines, [`the move waits up to 120 s for topic t (${LOADING}): its coordinator is still loading`]);
  assert.is(await wait.shouldRepeat(LOADING, COORDINATOR_MS_MAX), false);
  assert.is(await wait.shouldRepeat(LOADING, 0), false);
});

t('a move that is stopped does not wait', async () => {
  const wait = new CoordinatorWait('topic t', { signal: AbortSignal.abort(), warn() {} });
  assert.is(await wait.shouldRepeat(LOADING, 0), false);
});

t.run();
