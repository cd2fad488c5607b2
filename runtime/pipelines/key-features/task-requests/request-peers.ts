/** What the two sides of a request between keys know of the other pipelines in this process. */

import type { Reply } from '../../../../core/events/results/reply.ts';
import type { TaskAddress } from '../../../../core/events/task-requests/task-reply.ts';
import type { WatchZnode } from '../../../../core/hooks/tree-access.ts';
import type { Intake } from '../../event-path/intake/intake.ts';

export interface RequestPeer {
  readonly intake: Pick<Intake, 'store' | 'pipeline'>;
  /** The name by which requests address it. A handler that was split from its operators shares it with them. */
  readonly replyTopic: string;
  readonly replies: { replyTo(address: TaskAddress): Reply | null; sweep(): void; follow(): void };
  /** Null unless its handler declares tasks. */
  readonly requests: { lookFor(taskId: string): void; untilLooked(): Promise<void>; follow(): void } | null;
}

/** A pipeline that a request passes on its way to a handler. */
export type Stage = Pick<Intake, 'store' | 'topic' | 'subscription' | 'partitionOf' | 'stillOwns'>;

export interface RequestPeers {
  /** The pipeline of this stored name, and then its handler if that was split from it. Empty unless all of them run. */
  stagesOf(pipeline: string): readonly Stage[];
  all(): readonly RequestPeer[];
  /** The stored name of the pipeline that replies for a topic. @throws RangeError unless exactly one does */
  replierOf(topic: string, wanted: string | undefined): string;
  /** Whether a pipeline of this stored name has committed something, and was not forgotten. */
  isKnown(pipeline: string): Promise<boolean>;
  /** Redrives or discards the dead letters of these requests. @throws Error while the pipeline cannot take a redrive */
  redrive(pipeline: string, replyIds: ReadonlySet<unknown>, discards: boolean): Promise<void>;
  /** Null without an ensemble. */
  readonly watch: WatchZnode | null;
}
