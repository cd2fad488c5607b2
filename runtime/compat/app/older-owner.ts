/** What a guest or a remote caller does while the owner or the worker has an earlier release. It may lack any request `join.…`. */

import type { RetryPolicy } from '../../../core/kit/retry.ts';
import { RuntimeConnectionError } from '../../app/calls/link/http-link.ts';
import type { DeliveriesPiece } from '../../app/calls/link/messages.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { DataDirectoryError } from '../../kit/files/storage-errors.ts';
import { retry } from '../../kit/retry.ts';
import { NEVER } from '../../kit/shared-abort.ts';
import { isOfOlderOwner, lacksRoute } from './lacked-routes.ts';

export const OLDER_OWNER = 'the process with the data still runs a version of Threadkeeper without coordination';

/** About 30 seconds, like the default of `connectTimeoutMs`. */
const POLICY: RetryPolicy = { attempts: 60, delayMs: 500, maxDelayMs: 500, jitter: 0 };

/**
 * During the first deploy that uses coordination, the owner may lack it. Calls then wait for the next owner, as if there were none.
 * @throws RuntimeConnectionError UNREACHABLE if the older owner stays
 */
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

/** @throws DataDirectoryError if the holder of a directory has refused `join.open`, because it does not know that request */
export function checkTakesGuests(refusal: unknown, pid: number, dataDir: string): void {
  const problem = `incompatible versions: process ${pid} runs a Threadkeeper that takes no guests. Stop it first`;
  if (lacksRoute(refusal)) throw new DataDirectoryError(dataDir, problem);
}

/** How a check fails once the owner's stop has begun. Earlier releases send no code with it. */
export const OWNER_STOPS = 'the runtime closes';

/** An owner of an earlier version sends only the first 64 KiB of a znode. The check is then left to the takeover. */
export class ZnodeTooLarge extends Error {}

export function skipIfTooLarge(error: unknown): void {
  if (!(error instanceof ZnodeTooLarge)) throw error;
}

type Added = 'leaving' | 'lost' | 'handsOver' | 'sessionTimeoutMs';
export type SentDeliveries = Omit<DeliveriesPiece, Added> & Partial<Pick<DeliveriesPiece, Added>>;

/** Also says which routes the process lacks, so that we don't call them. It may respond to `runtime.ack` without a value, too. */
export function currentDeliveries(sent: SentDeliveries): readonly [DeliveriesPiece, lackedRoutes: readonly string[]] {
  const lacked = sent.leaving === undefined ? ['runtime.handOver'] : [];
  if (sent.sessionTimeoutMs === undefined) lacked.push('runtime.heartbeat', 'runtime.holdUp');
  return [{ leaving: [], lost: [], handsOver: true, sessionTimeoutMs: Infinity, ...sent }, lacked];
}
