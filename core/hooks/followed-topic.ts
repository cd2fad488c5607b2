/**
 * Types for following a topic without a consumer group, and for resuming later.
 */

import type { Delivery } from '../events/contracts.ts';

/** A position in a followed topic: one offset for each partition. */
export interface FollowPosition {
  readonly topicId: string;
  /** The next offset to read in each partition. */
  readonly offsets: readonly number[];
}

/** The next events of a followed topic, the gaps before them, and the position after them. */
export interface FollowedPiece {
  readonly deliveries: readonly Delivery[];
  /** Why events are missing between the previous piece and this one. */
  readonly gaps: readonly string[];
  /** Where to resume after it. */
  readonly place: FollowPosition;
}
