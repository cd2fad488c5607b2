/**
 * The services that most parts of a pipeline need, and what is made from them: a log, a step's context, a writer, an own topic.
 * Those for keys, requests and streams are in the `make-*.ts` file that uses them. `PipelineServices` joins them all.
 */

import type { BrokerGroups, EventLogAccess, StepContext } from '../../../core/hooks/steps.ts';
import type { TreeAccess, WatchZnode } from '../../../core/hooks/tree-access.ts';
import type { ZnodeSource } from '../../../core/hooks/znode-definition.ts';
import { pipelineLog } from '../../events/shared/pipeline-log.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { throttling } from '../../events/shared/seams.ts';
import type { Znodes } from '../../events/shared/znodes.ts';
import { LogThrottle } from '../../kit/log-throttle.ts';
import { threadBudget } from '../../kit/thread-memory.ts';
import type { CheckedPipeline } from '../base/config/check-pipelines.ts';
import { fenceOf, type GeneratorLease, type Sharing } from '../base/config/sharing.ts';
import { TransactionWriter } from '../base/effects/transaction-writer.ts';
import type { CompleteSubscription } from '../base/plugins/complete-propagator.ts';
import { OwnTopic } from '../base/topics/own-topic.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { Topics } from '../base/topics/topics.ts';

export interface BaseServices {
  readonly topics: Topics;
  /** Opens one more topic with a pipeline's propagator, or finds it open. */
  readonly openTopic: (
    pipeline: CheckedPipeline,
    name: string,
    purpose: 'letters' | 'state' | 'replies',
  ) => Promise<Topic>;
  readonly znodes: Znodes;
  /** Null without an ensemble. */
  readonly watch: WatchZnode | null;
  readonly seams: Seams;
  /** Null: no other process runs these pipelines. */
  readonly sharing: Sharing | null;
  /** Aborted to stop the generators. */
  readonly draining: AbortSignal;
  /** Aborted to end all waiting. */
  readonly closing: AbortSignal;
}

/** What a plugin's step gets in its context. */
export interface StepServices extends BaseServices {
  readonly directory: string;
  /** For propagators that use the durable event log; null without an ensemble. */
  readonly eventLog: EventLogAccess | null;
  /** For propagators that use an external broker. Null without an ensemble. */
  readonly brokerGroups: (() => Promise<BrokerGroups>) | null;
  /** For generators that watch znodes; null without an ensemble. */
  readonly tree: TreeAccess | null;
  readonly znodeSource: ZnodeSource | undefined;
}

/** What a writer of transactions needs. */
export interface WriterServices extends BaseServices {
  /** Distinguishes this run of the process from earlier ones, and new stages from those that they replaced. */
  readonly run: string;
  readonly frameBytesMax: number;
}

/** The services with a log that names the pipeline. */
export function logsFor<Services extends BaseServices>(pipeline: string, services: Services): Services {
  const { seams, closing } = services;
  const log = pipelineLog(seams.log, pipeline, new LogThrottle(throttling(seams, closing)));
  return { ...services, seams: { ...seams, log } };
}

/** The context of a step, without the checkpoint of a generator. */
export function contextOf(
  pipeline: string,
  topic: string,
  { directory, seams, draining, eventLog, brokerGroups, tree, watch, znodeSource, sharing }: StepServices,
): StepContext {
  const { log, clock } = seams;
  return {
    pipeline,
    topic,
    directory,
    log,
    clock,
    signal: draining,
    checkpoint: null,
    ...(eventLog === null ? {} : { eventLog }),
    workAccount: () => threadBudget.workAccount(),
    ...(brokerGroups === null ? {} : { brokerGroups }),
    ...(tree === null ? {} : { tree }),
    ...(watch === null ? {} : { watch, znodeSource }),
    ...(sharing === null ? {} : { neighbours: sharing.neighbours }),
  };
}

/** A writer of transactions. Each has its own marker below the pipeline's. */
export function writerOf(
  pipeline: string,
  services: WriterServices,
  { part, subscription = null, lease = null }: WriterParts,
): TransactionWriter {
  const { znodes, run, frameBytesMax, seams, sharing } = services;
  // Writers in several processes would wait for each other at one marker.
  const own = part ?? (sharing === null ? null : `effects@${sharing.process}`);
  const marker = own === null ? {} : { marker: `/threadkeeper/pipelines/${pipeline}/${own}` };
  const fence = lease === null ? null : () => fenceOf(lease);
  return new TransactionWriter({ znodes, pipeline, run, frameBytesMax, seams, subscription, fence, ...marker });
}

interface WriterParts {
  readonly part: string | null;
  readonly subscription?: CompleteSubscription | null;
  /** Only its holder may write. Default null: every process may. */
  readonly lease?: GeneratorLease | null;
}

/** A topic that the pipeline opens for itself, once it needs it. */
export function ownTopic(
  checked: CheckedPipeline,
  { name, purpose }: { readonly name: string; readonly purpose: 'letters' | 'state' },
  { openTopic, topics, znodes, seams, closing }: BaseServices,
): OwnTopic {
  const isOnBroker = async (): Promise<boolean> =>
    (await topics.get(checked.config.topic)?.broker?.hasTopic?.(name, closing)) === true;
  return new OwnTopic({
    name,
    open: () => openTopic(checked, name, purpose),
    isOnBroker,
    znodes,
    seams,
    signal: closing,
  });
}
