/** What a start checks and converts in the data of an earlier release. upgrade.ts runs these steps. */

import { FORMER_TOPICS_STEP } from './former-topics.ts';
import { replayedFiles } from './replayed-files.ts';
import type { UpgradeStep } from './step.ts';
import { unnotedErases } from './unnoted-erases.ts';
import { checkWorkflowVersions } from './workflow-versions.ts';

/** In their order. The steps of a format get only the pipelines whose data has an earlier one. */
export const UPGRADE_STEPS: readonly { readonly format: number; readonly steps: readonly UpgradeStep[] }[] = [
  { format: 18, steps: [{ check: checkWorkflowVersions }, FORMER_TOPICS_STEP, replayedFiles, unnotedErases] },
];
