/** What a growth needs of a pipeline whose operators have state. */

import type { OperatorLink } from '../../../core/hooks/operator-host.ts';
import type { WatchZnode } from '../../../core/hooks/tree-access.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { Znodes } from '../../events/shared/znodes.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Sharing } from '../../pipelines/base/config/sharing.ts';
import type { TransactionWriter } from '../../pipelines/base/effects/transaction-writer.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import type { Sink } from '../../pipelines/sink/sink.ts';
import type { StreamLoop } from '../loop/stream-loop.ts';
import type { OperatorStates } from '../tables/operator-states.ts';

export interface GrowthParts {
  readonly config: PipelineConfig;
  readonly sink: Sink;
  readonly loop: StreamLoop;
  readonly links: readonly OperatorLink[];
  readonly states: OperatorStates;
  readonly writer: TransactionWriter;
  /** Null until the pipeline's first reprocess. */
  readonly round: string | null;
  /** Whether a reprocess has earlier growths left to pass. */
  readonly isReplaying: () => boolean;
  readonly services: {
    readonly znodes: Znodes;
    readonly watch: WatchZnode | null;
    readonly topics: Topics;
    readonly sharing: Sharing | null;
    readonly seams: Seams;
    readonly draining: AbortSignal;
  };
}
