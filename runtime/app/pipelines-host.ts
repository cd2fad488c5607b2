/** What the parts that a `Runtime` owns may use of it. They cannot import it, because it imports them. */

import type { Pipelines } from '../events/pipeline/pipelines.ts';
import type { EventLog } from '../events/topics/event-log.ts';
import type { LiveConfig } from './live-config/live-config.ts';

export interface PipelinesHost {
  /** @throws RangeError until they have started */
  readonly pipelines: Pipelines;
  readonly liveConfig: Pick<LiveConfig, 'condition'>;
  readonly isStopping: boolean;
  isInEventLog(topic: string): boolean;
  eventLog(): Promise<EventLog>;
}
