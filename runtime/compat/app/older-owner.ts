/**
 * During the first deploy that uses coordination, the owner or the worker may still run a version without it. Calls then wait for the
 * next owner, just as they do while there is no owner.
 */

import { hasCode } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { RetryPolicy } from '../../../core/kit/retry.ts';
import { RuntimeConnectionError } from '../../app/calls/link/http-link.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { retry } from '../../kit/retry.ts';
import { NEVER } from '../../kit/shared-abort.ts';

export const OLDER_OWNER = 'the process with the data still runs a version of Threadkeeper without coordination';

/** About 30 seconds, like the default of `connectTimeoutMs`. */
const POLICY: RetryPolicy = { attempts: 60, delayMs: 500, maxDelayMs: 500, jitter: 0 };

export function isOfOlderOwner(error: unknown): boolean {
  return hasCode(propertiesOf(error).cause, 'UNKNOWN_REQUEST');
}

/** @throws RuntimeConnectionError UNREACHABLE if the older owner stays */
export async function afterOlderOwner<Result>(
  call: () => Promise<Result>,
  time: Seams,
  signal = NEVER,
): Promise<Result> {
  try {
    return await retry(call, { time, signal, policy: POLICY, passes: isOfOlderOwner });
  } catch (error) {
    throw isOfOlderOwner(error) ? new RuntimeConnectionError('UNREACHABLE', `${OLDER_OWNER}: upgrade it`) : error;
  }
}
