/** A member of a consumer group, as `consume`, `EventConsumer` and the relay to another process see it. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';

/** Why a reader does not settle a delivery. */
export interface HoldUp {
  /** The size of the batch that begins with the delivery, or 1. */
  readonly events: number;
  /** How long its work has hung. */
  readonly forMs: number;
  /** Set if its work has failed. */
  readonly error?: string | undefined;
}

/** A member of a group, in this process or in another. It has one reader. */
export interface DeliverySource {
  partitions(): readonly number[];
  /** True if the group is known to have no other member. */
  isAlone?(): boolean;
  lag(): number;
  /** Waits for at least one delivery. Returns null once closed. Calls must not overlap. */
  pull(max: number): Promise<readonly Delivery[] | null>;
  /**
   * Whether the delivery is outstanding. False once it is settled, its partition has moved, or the group has seeked.
   */
  isOut(delivery: Delivery): boolean;
  /** Resolves after the commit, with false if one of them was not outstanding. */
  settle(deliveries: readonly Delivery[]): Promise<boolean>;
  /** Lets `status` show that this outstanding delivery holds up the group. */
  reportHoldUp(delivery: Delivery, holdUp: HoldUp): void;
  seek(to: TopicPlace, partition?: number): Promise<void>;
  /** From now on, a rebalance waits this long for `release` before it takes a partition. */
  handOverWithin(ms: number): void;
  /** The partitions that wait for `release`. The reader starts no more of their events. */
  leaving(): readonly number[];
  /** The reader has settled all that it has started in these partitions. Idempotent. */
  release(partitions: readonly number[]): void;
  /** Sets the function that is called after `leaving` has changed, or deliveries have stopped being outstanding. */
  onChange(listener: () => void): void;
  close(): Promise<void>;
  /** Resolves once `pull` will only return null. */
  readonly ended: Promise<unknown>;
}
