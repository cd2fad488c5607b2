import { EnsembleError, OUTCOME_CODES } from '../../../../../core/kit/errors.ts';
import { nextDelayMs } from '../../../../../core/kit/retry.ts';
import {
  elapsedMsMax,
  mayRetry,
  pausesOf,
  type RetrySafety,
  retryProblems,
} from '../../../../../runtime/client/requests/retry-policy.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('client/retry-policy');

t(
  'of all outcomes only those that a retry can help are retried, and in doubt only what cannot be applied twice',
  () => {
    for (const code of OUTCOME_CODES) {
      const error = new EnsembleError(code);
      for (const repetition of ['read', 'repeatable', 'once'] satisfies RetrySafety[]) {
        const expected = error.retryable && (error.applied === 'no' || repetition !== 'once');
        assert.is(mayRetry(error, repetition), expected, `${code} ${repetition}`);
      }
    }
    assert.not(mayRetry(new EnsembleError('CONNECTION_LOSS'), 'once'));
    assert.ok(mayRetry(new EnsembleError('CONNECTION_LOSS'), 'repeatable'));
    assert.ok(mayRetry(new EnsembleError('THROTTLED_OP'), 'once'));
    assert.not(mayRetry(new EnsembleError('SESSION_EXPIRED'), 'read'));
  },
);

t('a write that was never sent is repeated, although others of its kind would not be', () => {
  assert.ok(mayRetry(new EnsembleError('CONNECTION_LOSS', null, null, 'no'), 'once'));
});

t('errors that are not outcomes, such as an abort’s reason, are not retried', () => {
  for (const thrown of [new Error('enough'), 'enough', undefined]) assert.not(mayRetry(thrown, 'read'));
});

t('pauses double from the first to the longest, and chance shortens each by half at most', () => {
  const policy = { type: 'forever', firstDelayMs: 10, delayMsMax: 50 } as const;
  assert.equal(
    [1, 2, 3, 4, 5, 2000].map((attempt) => nextDelayMs(pausesOf(policy), attempt, 0)),
    [10, 20, 40, 50, 50, 50],
  );
  assert.is(nextDelayMs(pausesOf(policy), 2, 0.5), 15);
  assert.is(nextDelayMs(pausesOf(policy), 2, 0.999_999), 10);
  assert.equal([pausesOf({ type: 'forever' }).delayMs, pausesOf({ type: 'forever' }).maxDelayMs], [100, 10_000]);
});

t('each policy ends where it says', () => {
  assert.is(pausesOf({ type: 'boundedExponential', attemptsMax: 3 }).attempts, 3);
  assert.is(pausesOf({ type: 'boundedExponential' }).attempts, 5);
  assert.is(elapsedMsMax({ type: 'boundedExponential' }), Number.POSITIVE_INFINITY);
  assert.is(pausesOf({ type: 'untilElapsed', elapsedMsMax: 7 }).attempts, Number.POSITIVE_INFINITY);
  assert.is(elapsedMsMax({ type: 'untilElapsed', elapsedMsMax: 7 }), 7);
  assert.is(elapsedMsMax({ type: 'forever' }), Number.POSITIVE_INFINITY);
});

t('values that cannot be used are named, all at once', () => {
  const bad = { type: 'boundedExponential', attemptsMax: 0, firstDelayMs: -1, delayMsMax: Number.NaN } as const;
  assert.equal(
    retryProblems(bad).map(({ key }) => key),
    ['retry.firstDelayMs', 'retry.delayMsMax', 'retry.attemptsMax'],
  );
  assert.equal(
    retryProblems({ type: 'untilElapsed', elapsedMsMax: 0 }).map(({ key }) => key),
    ['retry.elapsedMsMax'],
  );
  assert.equal(retryProblems({ type: 'forever', firstDelayMs: 0 }), []);
  for (const [policy, key] of [
    [{ type: 'exponential' }, 'retry.type'],
    [{}, 'retry.type'],
    [{ type: 'untilElapsed' }, 'retry.elapsedMsMax'],
  ]) {
    const problems: ReturnType<typeof retryProblems> = Reflect.apply(retryProblems, null, [policy]);
    assert.equal(
      problems.map((problem) => problem.key),
      [key],
      'as a program without types would write it',
    );
  }
});

t.run();
