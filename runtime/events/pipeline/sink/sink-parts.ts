/** What the parts of a sink share. */

import type { Reply } from '../../../../core/events/results/reply.ts';
import type { KeyedOrder } from '../../../../core/events/scheduling/ordering.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { Subscription } from '../../../../core/hooks/steps.ts';
import type { Seams } from '../../shared/seams.ts';
import type { HandlingConfig } from '../config/pipeline-config.ts';
import type { DeadLetters } from '../dead-letters/dead-letters.ts';
import type { EffectWriter } from '../effects/effect-writer.ts';
import type { HandlerRunner } from '../handler/handler-runner.ts';
import type { StepName } from '../handler/outcome.ts';
import type { PipelineStore } from '../state/pipeline-store.ts';
import type { Topic } from '../topic.ts';
import type { Topics } from '../topics.ts';

export interface SinkReplies {
  /** The name by which requests address this pipeline. */
  readonly topic: string;
  /** Returns null if replies stay in this process. Never rejects. */
  open(): Promise<Topic | null>;
  /** Hands a committed reply to its caller, if that is in this process. */
  deliver(reply: Reply): void;
}

export interface SinkOptions {
  readonly pipeline: string;
  readonly storedName: string;
  readonly topic: string;
  /** The step to blame for failures that name no plugin. */
  readonly step: StepName;
  readonly handler: HandlingConfig;
  /** Whether the handler has state and timers. */
  readonly hasState: boolean;
  readonly inFlightMax: number;
  readonly subscription: Subscription;
  readonly runner: HandlerRunner;
  readonly store: PipelineStore;
  readonly writer: EffectWriter;
  readonly topics: Topics;
  readonly letters: DeadLetters;
  readonly replies: SinkReplies;
  readonly hooks: HookTable;
  readonly seams: Seams;
}

export interface SinkParts extends SinkOptions {
  readonly order: KeyedOrder;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
  /** Something has ended or become free: the sink looks for more to do. */
  readonly onChange: () => void;
  /** The commit queue has nothing more to do. */
  readonly onIdle: () => void;
  /** Drops what belongs to partitions that have moved. */
  readonly dropReassigned: () => void;
}
