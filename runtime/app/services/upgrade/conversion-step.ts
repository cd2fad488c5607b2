/** One step in the conversion of what release 0.1.2 has stored for a stream. converter.ts has the list, and runs it. */

import type { ZnodeEffect } from '../../../../core/events/contracts.ts';
import type { CatalogEntry } from '../../../../core/events/plan/catalog.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { CheckedPipeline } from '../../../pipelines/base/config/check-pipelines.ts';
import type { TopicEvents } from '../../../pipelines/base/effects/transaction.ts';
import type { PipelineStore } from '../../../pipelines/base/state/pipeline-store.ts';
import type { PipelineServices } from '../../../pipelines/lifecycle/make-pipeline.ts';
import type { StoredTopics } from '../catalog/stored-topics.ts';

/** A definition of the running configuration, and the way to its data. */
export interface StoredStream {
  readonly checked: CheckedPipeline;
  readonly config: CheckedPipeline['config'];
  /** Its log names the pipeline. A stop aborts `draining`. */
  readonly services: PipelineServices;
  readonly znodes: EventZnodes;
  /** For topics that no pipeline has open. */
  readonly topics: StoredTopics;
  /** The catalog. */
  readonly entries: readonly CatalogEntry[];
  /** Whether a conversion has begun, and has not cleaned up yet. */
  readonly hasBegun: boolean;
}

export interface StepWrites {
  readonly publishes?: readonly TopicEvents[];
  readonly effects?: readonly ZnodeEffect[];
  /** Where the step continues after a crash, as JSON. */
  readonly reached: unknown;
}

export interface Conversion extends StoredStream {
  /** What this step's last commit has noted. Undefined before its first. */
  readonly reached: unknown;
  /** The store of the pipeline `<name>.handler`. Null if there is none to convert. */
  readonly oldKeep: PipelineStore | null;
  /** Fails once another process has taken the conversion over. Add it to each write that does not go through `commit`. */
  readonly fence: ZnodeOp & { readonly version: number };
  /** One transaction. @throws FencedError */
  commit(writes: StepWrites): Promise<void>;
}

export interface ConversionStep {
  /** It is stored once the step is done. */
  readonly name: string;
  /** For `status`. */
  readonly doing: string;
  /** Each start asks, so look only at znodes. It must be false after `cleanUp`, and for data that this release has written. */
  isNeeded(stored: StoredStream): boolean | Promise<boolean>;
  /** No process runs the stream meanwhile. After a crash or an error, it is called again. */
  run(conversion: Conversion): Promise<void>;
  /** Deletes what is no longer needed, while the stream runs. It may be called again, and by several processes. */
  cleanUp?(stored: StoredStream): Promise<void>;
}
