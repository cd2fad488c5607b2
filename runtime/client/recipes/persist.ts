/**
 * Repeats a call after lost connections. This is only for calls that are safe to repeat: reads, deletions of a znode that
 * is never created again, creations of a znode with a unique name. Calls wait for a connection, so this is not a busy
 * loop. It ends with the session at the latest, because then every call fails with SESSION_EXPIRED.
 */

import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { CONTENTION } from '../../../core/kit/retry.ts';
import { pauseAfter, retry } from '../../kit/retry.ts';
import { NEVER } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import { retryTimeOf } from '../session/clock.ts';

export async function persist<Value>(
  client: Client,
  call: () => Promise<Value>,
  signal: AbortSignal = NEVER,
): Promise<Value> {
  for (let refusals = 0; ;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof EnsembleError) || !error.retryable) throw error;
      signal.throwIfAborted();
      // The other errors mean "not now" (THROTTLED_OP, NOT_READ_ONLY, SESSION_MOVED), and do not wait for a connection.
      if (error.code !== 'CONNECTION_LOSS') await pauseAfter(++refusals, retryTimeOf(client.clock), signal);
    }
  }
}

/**
 * Repeats a change that reads before it writes, until no other client is faster.
 * @throws the last refusal, after as many attempts as `CONTENTION` allows
 */
export function contend<Value>(client: Client, change: () => Promise<Value>, signal = NEVER): Promise<Value> {
  const wasOvertaken = (error: unknown): boolean => isOutcome(error, 'BAD_VERSION', 'NODE_EXISTS', 'NO_NODE');
  return retry(change, { time: retryTimeOf(client.clock), signal, policy: CONTENTION, passes: wasOvertaken });
}
