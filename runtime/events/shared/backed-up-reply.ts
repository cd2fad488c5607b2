/** Under `backup.acknowledge`, holds back a request's reply until the backup has the commit that gave it. */

import { REQUEST_TIMEOUT_MS, RequestError } from '../../../core/events/results/reply.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { monotonicMs } from '../../kit/clock.ts';
import { raceAbort } from '../../kit/race-abort.ts';

interface Limits {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** @param untilBackedUp  undefined: nothing waits @throws RequestError `timeout` if the request's time ends first */
export function backedUpReply<Reply>(
  reply: Promise<Reply>,
  limits: Limits,
  untilBackedUp: StepContext['untilBackedUp'],
): Promise<Reply> {
  if (untilBackedUp === undefined) return reply;
  const { timeoutMs = REQUEST_TIMEOUT_MS, signal } = limits;
  const endMs = monotonicMs() + timeoutMs;
  const wait = (): Promise<void> =>
    raceAbort(untilBackedUp(Math.max(0, endMs - monotonicMs())).catch(asTimeout), signal);
  return reply.then(
    (value) => wait().then(() => value),
    async (error: unknown) => {
      // Some errors must wait for the backup too. For example, `duplicate` tells the caller that the first event is stored.
      if (error instanceof RequestError && error.reason !== 'timeout' && error.reason !== 'closed') await wait();
      throw error;
    },
  );
}

function asTimeout(error: unknown): never {
  throw Object.assign(new RequestError('timeout', messageOf(error)), error);
}
