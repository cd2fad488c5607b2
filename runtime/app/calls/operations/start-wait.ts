/** Makes a request's `timeoutMs` and signal count before it is sent. Its app may take forever to start, behind a frozen owner. */

import { checkTimeout, RequestError, type RequestOptions } from '../../../../core/events/results/reply.ts';
import { monotonicMs } from '../../../kit/clock.ts';

/** A shorter wait leaves the timeout as it is, so that errors name the caller's own number. */
const NEGLIGIBLE_MS = 50;

/**
 * @param delay  begins the message of a timeout, as in `the app did not start`
 * @param send  calls `started` once the wait is over. That returns the options with the time that is left, or throws if the caller has left
 */
export function requestAfterWait<Reply>(
  options: RequestOptions,
  delay: string,
  send: (started: () => RequestOptions) => Promise<Reply>,
): Promise<Reply> {
  return new Promise((resolve, reject) => {
    const { timeoutMs, signal } = options;
    if (timeoutMs !== undefined) checkTimeout(timeoutMs);
    signal?.throwIfAborted();
    const calledMs = monotonicMs();
    let hasLeft = false;
    const endWait = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', onAbort);
    };
    const leave = (reason: unknown): void => {
      hasLeft = true;
      endWait();
      reject(reason);
    };
    const onAbort = (): void => leave(signal?.reason);
    const onTimeout = (): void =>
      leave(new RequestError('timeout', `${delay} within ${timeoutMs} ms; the request was not sent`));
    const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs);
    signal?.addEventListener('abort', onAbort);
    send(() => {
      if (hasLeft) throw new Error('the caller has left');
      endWait();
      const waitedMs = monotonicMs() - calledMs;
      if (timeoutMs === undefined || waitedMs < NEGLIGIBLE_MS) return options;
      return { ...options, timeoutMs: Math.max(1, timeoutMs - waitedMs) };
    }).then(resolve, leave);
  });
}
