import {
  failureOf,
  NonRetryableError,
  RetryLaterError,
  UnavailableError,
} from '../../../../../core/events/results/failure.ts';
import { decideAfterFailure, type FailedAttempt } from '../../../../../core/events/scheduling/poison.ts';
import { pauseMsOf } from '../../../../../core/events/scheduling/shared-limiter.ts';
import { assert, suite } from '../../../../support/suite.ts';

const poison = suite('core/events/scheduling/poison');

const retry = { attempts: 3, delayMs: 100, maxDelayMs: 1000, jitter: 0 };
const failure = failureOf(new Error('no'));

function decide(failed: Partial<FailedAttempt>, attempts = 3) {
  return decideAfterFailure(
    { kind: 'event', attempt: 1, together: 1, failure, chance: 0, nowMs: 0, outage: null, ...failed },
    { retry: { ...retry, attempts, unavailableMs: 60_000 }, onPoison: 'park' },
  );
}

function decision(failed: Partial<FailedAttempt>, attempts = 3): unknown {
  const made = decide(failed, attempts);
  return made.type === 'retry'
    ? { type: 'retry', delayMs: made.atMs - (failed.nowMs ?? 0), attempt: made.attempt }
    : made;
}

poison('while the target is away no attempt is used and the pauses grow, until unavailableMs is over', () => {
  const away = { failure: failureOf(new UnavailableError('the database restarts')), attempt: 3 };
  assert.equal(decision(away), { type: 'retry', delayMs: 100, attempt: 3 });
  const outage = { sinceMs: 0, tries: 2 };
  assert.equal(decision({ ...away, outage, nowMs: 59_999 }), { type: 'retry', delayMs: 400, attempt: 3 });
  assert.equal(decision({ ...away, outage, nowMs: 60_000 }), { type: 'park' });
});

poison('a wait that uses no attempt is exact, also in the last attempt and in a batch, up to a year', () => {
  const YEAR_MS = 365 * 86_400_000;
  const waitOf = (ms: number) => failureOf(new RetryLaterError('not yet', ms, { usesAttempt: false }));
  for (const delayMs of [0, 7, YEAR_MS])
    for (const together of [1, 2])
      assert.equal(decision({ failure: waitOf(delayMs), attempt: 3, together }), {
        type: 'retry',
        delayMs,
        attempt: 3,
      });
  for (const ms of [2 * YEAR_MS, Number.NaN]) assert.throws(() => waitOf(ms), /expected a wait of up to a year/);
});

poison('a thrown object that is no Error shows its content', () => {
  const thrown: Record<string, unknown> = { code: 'E42', message: 'not allowed', size: 5n };
  thrown.self = thrown;
  assert.is(failureOf(thrown).message, '{"code":"E42","message":"not allowed","size":"5","self":"…"}');
  assert.is(failureOf(Object.create(null)).message, '{}');
  assert.is(failureOf({ body: 'x'.repeat(5000) }).message.length, 1002);
});

poison('a failed event is retried with growing delays until its attempts are used up', () => {
  assert.equal(decision({ attempt: 1 }), { type: 'retry', delayMs: 100, attempt: 2 });
  assert.equal(decision({ attempt: 2 }), { type: 'retry', delayMs: 200, attempt: 3 });
  assert.equal(decision({ attempt: 3 }), { type: 'park' });
});

poison('a failure may ask for a longer delay, up to an hour', () => {
  const fateAfter = (ms: number, together = 1) =>
    decision({ failure: failureOf(new RetryLaterError('busy', ms)), together });
  assert.equal(fateAfter(5000), { type: 'retry', delayMs: 5000, attempt: 2 });
  assert.equal(fateAfter(5000, 2), { type: 'retry', delayMs: 5000, attempt: 1 });
  assert.equal(fateAfter(5), { type: 'retry', delayMs: 100, attempt: 2 });
  assert.equal(fateAfter(1e12), { type: 'retry', delayMs: 3_600_000, attempt: 2 });
});

poison('a task may ask for a year, unless that pauses other calls, and a delay that is cut says so', () => {
  const [HOUR, YEAR] = [3_600_000, 366 * 86_400_000];
  for (const [kind, error, atMs, cutToMs] of [
    ['task', new RetryLaterError('busy', 12 * HOUR), 12 * HOUR, undefined],
    ['task', new RetryLaterError('busy', Infinity), YEAR, YEAR],
    ['task', new UnavailableError('down', { retryAfterMs: 12 * HOUR }), HOUR, HOUR],
    ['event', new RetryLaterError('busy', HOUR), HOUR, undefined],
    ['event', new RetryLaterError('busy', 12 * HOUR), HOUR, HOUR],
  ] as const) {
    const made = decide({ kind, failure: failureOf(error) });
    assert.equal(made.type === 'retry' && [made.atMs, made.cutToMs], [atMs, cutToMs]);
  }
  assert.is(pauseMsOf(failureOf(new UnavailableError('down', { retryAfterMs: 12 * HOUR }))), HOUR);
});

poison('a failure that is not retryable is not retried', () => {
  assert.equal(decision({ failure: failureOf(new NonRetryableError('never')) }), { type: 'park' });
  assert.equal(decision({ failure: failureOf({ retryable: false }) }), { type: 'park' });
});

poison('a failure shared by several events uses up an attempt of none', () => {
  assert.equal(decision({ together: 5 }), { type: 'retry', delayMs: 100, attempt: 1 });
  const never = failureOf(new NonRetryableError('one of us'));
  assert.equal(decision({ together: 5, failure: never }), { type: 'retry', delayMs: 100, attempt: 1 });
});

poison('with a single attempt allowed no event is handled twice, even after a shared failure', () => {
  assert.equal(decision({ together: 5 }, 1), { type: 'park' });
});

poison('a failure keeps the name and message of its error', () => {
  assert.is(failureOf(new NonRetryableError('bad address')).message, 'NonRetryableError: bad address');
  assert.is(failureOf(new Error('plain')).message, 'plain');
  assert.equal(failureOf('text'), { message: 'text', retryable: true });
  assert.equal(failureOf(Object.assign(new Error('flagged'), { retryable: false })).retryable, false);
});

poison('a failure includes the stacks of its error and the causes', () => {
  const disk = new TypeError('no disk');
  const error = new NonRetryableError('not billed', { cause: new AggregateError([disk, 'no network'], 'no way out') });
  const { stack = '' } = failureOf(error);
  const heads = stack.split('\n').filter((line) => !line.startsWith('    at '));
  assert.equal(heads, [
    'NonRetryableError: not billed',
    'Caused by: AggregateError: no way out',
    'Caused by: TypeError: no disk',
    'Caused by: no network',
  ]);
  assert.is(stack.match(/^ {4}at .*poison\.test\.[jt]s/gm)?.length, 3);
});

poison('a wrapper that has taken the stack of its cause keeps its name, and still names the cause', () => {
  for (const Wrapper of [NonRetryableError, Error]) {
    const cause = new TypeError('no disk');
    const { stack = '' } = failureOf(Object.assign(new Wrapper('not billed', { cause }), { stack: cause.stack }));
    const heads = stack.split('\n').filter((line) => !line.startsWith('    at '));
    assert.equal(heads, [`${Wrapper.name}: no disk`, 'Caused by: TypeError: no disk']);
  }
});

poison('a stack is bounded, however many causes there are and however long they are', () => {
  const circle = new Error('x'.repeat(100_000));
  circle.cause = new Error('other', { cause: circle });
  assert.is(failureOf(circle).stack?.match(/Caused by/g)?.length, 1);
  let chain = new Error('first');
  for (let depth = 0; depth < 1000; depth += 1) chain = new Error('y'.repeat(10_000), { cause: chain });
  const { stack = '' } = failureOf(chain);
  assert.ok(stack.length < 13_000, `${stack.length} characters`);
  assert.match(stack, /^Error: yyy/);
  assert.match(stack, 'poison.test');
});

poison.run();
