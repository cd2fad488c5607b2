/** A record on its way to Kafka, once it has its partition. */

import type { MessageRecord } from '@platformatic/kafka';
import type { CloudEvent } from 'threadkeeper/plugin';

export type PartitionedRecord = MessageRecord & {
  readonly partition: number;
  readonly event?: CloudEvent;
  /** Whether its timestamp only says when it was written. Another program's record keeps its own. */
  readonly hasWriteTime?: boolean;
};
