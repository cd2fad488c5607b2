/** All that a seed can choose from. */

import type { SiteKind, StepKinds } from './contracts.ts';
import { FAULTS } from './faults.ts';
import { BACKUPS } from './operations/backups.ts';
import { DATA_OPERATIONS } from './operations/data.ts';
import { RELEASES } from './operations/releases.ts';
import { WEB_OPERATIONS } from './operations/web.ts';
import { KAFKA_SITE, POOLS_SITE } from './sites/kafka.ts';
import { LOG_SITE } from './sites/log.ts';
import { OUTAGES_OF_BACKENDS } from './sites/outages.ts';
import { CLEANUP_STEPS } from './work/cleanup-steps.ts';
import { DIGEST_STEPS } from './work/digest-steps.ts';
import { WORK } from './work/index.ts';
import { SPLITS } from './work/splits.ts';

export { createAuditor } from './work/index.ts';

/** They are woven into the finished stories of odd seeds. So a new last group shifts no other step, and leaves even seeds as they are. */
export const WOVEN_GROUPS: readonly StepKinds[] = [CLEANUP_STEPS, DIGEST_STEPS];
export const WOVEN_KINDS: StepKinds = Object.assign({}, ...WOVEN_GROUPS);

export const STEP_KINDS: StepKinds = {
  ...WORK,
  ...SPLITS,
  ...RELEASES,
  ...DATA_OPERATIONS,
  ...BACKUPS,
  ...WEB_OPERATIONS,
  ...FAULTS,
  ...OUTAGES_OF_BACKENDS,
  ...WOVEN_KINDS,
};

export const SITES: Readonly<Record<string, SiteKind>> = { log: LOG_SITE, kafka: KAFKA_SITE, pools: POOLS_SITE };
