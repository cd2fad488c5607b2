/** What the parts that a `Runtime` owns may use of it. They cannot import it, because it imports them. */

import type { EventLog } from '../../../events/topics.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { LiveConfig } from '../../config/live/live-config.ts';

export interface PipelinesHost {
  /** @throws RangeError until they have started */
  readonly pipelines: Pipelines;
  readonly liveConfig: Pick<LiveConfig, 'condition'>;
  readonly isStopping: boolean;
  isInEventLog(topic: string): boolean;
  eventLog(): Promise<EventLog>;
}
