/**
 * When the failed `publish` of an emitted event is repeated: five attempts in 1.5 seconds, and then for as long and as often as the
 * handler's `retry` says. There is no jitter, so an outage that `retry` could have outlasted never costs an event.
 */

import { backoffMs, type RetryPolicy } from '../../kit/retry.ts';

const FIRST_PAUSES_MS = [100, 200, 400, 800];

/** Every event gets these, however urgent a reload is. */
export const LEAST_REPEATS = FIRST_PAUSES_MS.length;

/** Yields the pause before each further attempt. */
export function* publishPausesMs(retry: RetryPolicy | undefined): Generator<number, void> {
  yield* FIRST_PAUSES_MS;
  let waitedMs = FIRST_PAUSES_MS.reduce((sum, ms) => sum + ms);
  let dueMs = 0;
  for (let failures = 1; retry !== undefined && failures < retry.attempts; failures += 1) {
    dueMs += backoffMs(retry, failures);
    const isCovered = failures <= FIRST_PAUSES_MS.length && dueMs <= waitedMs;
    if (isCovered) continue;
    yield Math.max(0, dueMs - waitedMs);
    waitedMs = Math.max(waitedMs, dueMs);
  }
}
