/** One thing that a start checks or converts in the data of an earlier release. steps.ts lists them. */

import type { CatalogEntry, NameProblem } from '../../../../core/events/plan/catalog.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import type { CheckedConfig, CheckedPipeline } from '../../../pipelines/base/config/check-pipelines.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import type { StoredTopics } from '../catalog/stored-topics.ts';

export interface Upgrade {
  /** With the stored names. */
  readonly config: Config;
  readonly checked: CheckedConfig;
  readonly hooks: HookTable;
  /** Those of `checked` whose data is older than the step's format. Another pool's pipelines follow when that pool starts. */
  readonly pipelines: readonly CheckedPipeline[];
  /** The catalog, before this configuration is in it. */
  readonly entries: readonly CatalogEntry[];
  readonly znodes: EventZnodes;
  /** The start has opened no topic yet. */
  readonly topics: StoredTopics;
  readonly log: PluginLog;
  /** When this start has begun its upgrade, in wall time. */
  readonly nowMs: number;
}

export interface UpgradeStep {
  /** Writes nothing, so the earlier release can still open the data after a refusal. @returns why the start refuses */
  check?(upgrade: Upgrade): readonly NameProblem[] | Promise<readonly NameProblem[]>;
  /** Runs once all checks have passed, and earlier releases are locked out. One process runs it at a time, again after a crash, and for each pool. */
  convert?(upgrade: Upgrade): Promise<void>;
}
