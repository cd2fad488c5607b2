/** What the two sides of a request between keys know of the other pipelines, in this process and in other pools. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { Replier } from '../../../../core/events/plan/pools.ts';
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
  /** Null unless this is an app's worker on an external ensemble. */
  readonly otherPools: PoolPeers | null;
}

/** A pipeline whose store this process can read, wherever it runs. */
export type ReadablePeer = Omit<RequestPeer, 'replyTopic'>;

/** The pipelines on Kafka that the app has, and that this process does not run. Each `pipeline` is a stored name. */
export interface PoolPeers extends Pick<RequestPeers, 'redrive'> {
  /** The topics that are open for their sake. */
  readonly topics: ReadonlySet<string>;
  /** Whether sending an event or a request to this topic needs `lookUp` first. */
  isToLookUp(topic: string, request?: { readonly pipeline?: string | undefined }): boolean;
  /** Opens the topic if the app has a pipeline for it. @param child  the pipeline to wait for if it has none yet */
  lookUp(topic: string, child?: string): Promise<void>;
  /** Undefined unless `lookUp` has found one. Throws like `RequestPeers.replierOf`. */
  replierOf(topic: string, wanted: string | undefined): string | undefined;
  /** Mirrors its store from now on. Undefined if it runs here. */
  peerOf(pipeline: string): ReadablePeer | undefined;
  /** The same for the pipeline, and then for a handler that may be split from it. */
  repliersOf(pipeline: string): readonly ReadablePeer[];
  isSplit(pipeline: string): Promise<boolean>;
  /** Visits the events that were committed before the call, and that the pipeline has not settled. */
  readUnsettled(replier: Replier, visit: (delivery: Delivery) => void): Promise<void>;
  /** The keys of the children that a run still needs. Undefined if its store cannot be read here. */
  childrenNeededBy(pipeline: string, key: string): Promise<readonly string[] | undefined>;
  /** Removes the bytes of erased keys from the open mirrors. */
  purge(): Promise<void>;
  /** All of them, whether a process runs them or not. */
  list(): Promise<readonly Replier[]>;
}
