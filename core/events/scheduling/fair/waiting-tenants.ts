/** Describes which tenants are waiting, and which limit holds each. */

import { STAMPS_PER_MS, tenantOf } from '../../tenants/lane.ts';
import { TenantCounts } from '../../tenants/tenant-counts.ts';
import type { KeyQueue } from '../key-queue.ts';

/** A tenant that has waiting work. */
export interface TenantStatus {
  /** The empty string stands for keys without a `/`, and events without a key. */
  readonly tenant: string;
  /** Events, timers and tasks that are due and have not started, as far as the pipeline has read them. */
  readonly waiting: number;
  readonly running: number;
  /** How long ago the pipeline got the oldest of them. */
  readonly oldestMs: number;
  /**
   * The setting that holds them, or:
   * - `paused`: the pipeline is paused.
   * - `keys`: they wait for their own keys, or for `limits.perKey`.
   * - `outage`: `retryAfterMs` has paused it, or 1000 of its keys wait for a service that is unavailable.
   */
  readonly heldBy:
    | 'perTenant.concurrent'
    | 'perTenant.perSecond'
    | 'limits'
    | 'limiter'
    | 'concurrency'
    | 'stateMiB'
    | 'paused'
    | 'keys'
    | 'outage';
  /** The same in words. */
  readonly reason: string;
}

export const REASONS: Readonly<Record<TenantStatus['heldBy'], string>> = {
  'perTenant.concurrent': 'it has reached limits.perTenant.concurrent',
  'perTenant.perSecond': 'it has reached limits.perTenant.perSecond',
  limiter: 'its calls wait for a limiter',
  limits: 'the handler has reached its limits',
  concurrency: 'all slots are taken (handler.concurrency), and it waits for its turn',
  stateMiB: 'events that wait for their retries, or are parked, have used up stateMiB',
  paused: 'the pipeline is paused',
  keys: 'its keys are busy, retrying, parked, or at limits.perKey',
  outage: 'a service that it calls is unavailable',
};

export function describeTenant({ tenant, waiting, running, oldestMs, reason }: TenantStatus): string {
  const name = tenant === '' ? 'the tenant of keys without a "/"' : `tenant ${JSON.stringify(tenant)}`;
  return `${name} has ${running} running and ${waiting} waiting, for up to ${Math.round(oldestMs / 1000)} s: ${reason}`;
}

/**
 * Visits every event in memory.
 * @param stored  the events in the backlog, of which some are in these queues
 * @returns the events that wait, and the wall time at which the first of those in memory arrived
 */
export function waitingEventsOf(queues: Iterable<KeyQueue>, stored: TenantCounts) {
  const [waiting, sinceMs] = [new TenantCounts(stored), new Map<string, number>()];
  for (const { key, first, mayHaveGap } of queues) {
    for (let event = first; event !== null; event = event.next) {
      // An expired event has a queue of its own.
      const tenant = tenantOf(key ?? event.delivery.key);
      waiting.add(tenant, Number(!event.isInProgress) - Number(event.stored?.rank !== undefined));
      // What runs stands for the events in the gap, which came right after it.
      if ((event.isInProgress && !mayHaveGap) || event.rank === null) continue;
      sinceMs.set(tenant, Math.min(sinceMs.get(tenant) ?? Infinity, event.rank.stamp / STAMPS_PER_MS));
    }
  }
  return { waiting, sinceMs };
}
