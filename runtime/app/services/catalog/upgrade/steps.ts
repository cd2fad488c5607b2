/** What a start checks and converts in the data of an earlier release. upgrade.ts runs these steps. */

import type { CatalogEntry, NameProblem } from '../../../../../core/events/plan/catalog.ts';
import type { HookTable } from '../../../../../core/hooks/plugin-hooks.ts';
import type { PluginLog } from '../../../../../core/hooks/steps.ts';
import type { EventZnodes } from '../../../../events/shared/event-znodes.ts';
import type { CheckedConfig, CheckedPipeline } from '../../../../pipelines/base/config/check-pipelines.ts';
import type { Config } from '../../../../pipelines/base/config/pipeline-config.ts';
import type { StoredTopics } from '../stored-topics.ts';
import { FORMER_TOPICS_STEP } from './former-topics.ts';
import { checkWorkflowVersions } from './workflow-versions.ts';

export interface Upgrade {
  /** With the stored names. */
  readonly config: Config;
  readonly checked: CheckedConfig;
  readonly hooks: HookTable;
  /** Those of `checked` that an earlier release has run last. Another pool's pipelines follow when that pool starts. */
  readonly pipelines: readonly CheckedPipeline[];
  /** The catalog, before this configuration is in it. */
  readonly entries: readonly CatalogEntry[];
  readonly znodes: EventZnodes;
  /** The start has opened no topic yet. */
  readonly topics: StoredTopics;
  readonly log: PluginLog;
}

export interface UpgradeStep {
  /** Writes nothing, so the earlier release can still open the data after a refusal. @returns why the start refuses */
  check?(upgrade: Upgrade): readonly NameProblem[] | Promise<readonly NameProblem[]>;
  /** Runs once all checks have passed, and earlier releases are locked out. One process runs it at a time, again after a crash, and for each pool. */
  convert?(upgrade: Upgrade): Promise<void>;
}

/** In their order. */
export const UPGRADE_STEPS: readonly UpgradeStep[] = [{ check: checkWorkflowVersions }, FORMER_TOPICS_STEP];
