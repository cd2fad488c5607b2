/** What this folder needs to know of the running pipelines. */

import type { CatalogEntry } from '../../../core/events/plan/catalog.ts';
import type { Replier } from '../../../core/events/plan/pools.ts';
import type { PoolFeeder } from '../../../core/events/plan/upstream.ts';
import type { NoticeBoard } from '../../events/shared/notice-board.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { Znodes } from '../../events/shared/znodes.ts';
import type { CheckedConfig } from '../../pipelines/base/config/check-pipelines.ts';
import type { FlowState } from '../../pipelines/base/pipeline-status.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import type { Intake } from '../../pipelines/event-path/intake/intake.ts';
import type { Source } from '../../pipelines/event-path/source/source.ts';
import type { GeneratorSupervisor } from '../../pipelines/event-path/source/supervisor.ts';
import type { Sink } from '../../pipelines/sink/sink.ts';
import type { StreamLoop } from '../loop/stream-loop.ts';
import type { DiscardsByPipeline } from '../operators/discards.ts';

export interface FeedersHost {
  readonly checked: CheckedConfig;
  readonly catalog: { readonly pools?: PoolFeederAccess | undefined };
  readonly byName: ReadonlyMap<string, HostedPipeline>;
  readonly services: {
    readonly topics: Topics;
    readonly seams: Seams;
    readonly znodes: Znodes;
    readonly notices: NoticeBoard;
    readonly closing: AbortSignal;
    readonly discards: DiscardsByPipeline;
  };
}

/** See `Pipeline`. */
export interface HostedPipeline {
  readonly name: string;
  readonly state: FlowState;
  readonly topic: { readonly isStored: boolean };
  readonly intake: Intake | null;
  readonly reprocess: object | null;
  readonly stages: {
    readonly source: { readonly source: Source; readonly supervisor: GeneratorSupervisor } | null;
    readonly sink: HostedSink | null;
  };
  readonly onResume: Set<() => void>;
  warn(text: string): void;
}

export interface HostedSink {
  readonly sink: Sink;
  readonly loop: StreamLoop | null;
}

export interface PoolFeederAccess {
  entries(): Promise<readonly CatalogEntry[]>;
  hasUnsettled(replier: Replier): Promise<boolean>;
  /** What the other processes run. Empty if they run only these pipelines. */
  liveFeeders(own: readonly string[]): Promise<LiveFeeders>;
}

export interface DescribedFeeders {
  readonly feeders: readonly PoolFeeder[];
  /** The pipelines of the processes that have replied. */
  readonly described: readonly string[];
}

export interface LiveFeeders extends DescribedFeeders {
  /** The pipelines that have processes, none of which has replied. */
  readonly silent: readonly string[];
}
