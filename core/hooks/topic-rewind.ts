/** The internal interface between a reprocess and a propagator. */

import type { ZnodeOp } from '../events/results/znode-op.ts';
import type { TopicPlace } from './topic-access.ts';

export interface GroupMove {
  readonly group: string;
  /** By partition. */
  readonly offsets: readonly number[];
  /** Where several processes may move the group, the move takes effect only together with this check. */
  readonly fence: ZnodeOp;
}

export interface TopicRewind {
  /** By partition. */
  offsetsAt(place: TopicPlace, signal: AbortSignal): Promise<readonly number[]>;
  /** Sets a group's offsets without joining it. Its members can no longer commit what they have read. */
  moveGroup(move: GroupMove, signal: AbortSignal): Promise<'committed' | 'conflict'>;
  /** The groups whose offsets the ensemble has. */
  groups(signal: AbortSignal): Promise<readonly string[]>;
}
