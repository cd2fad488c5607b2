/** All that a seed can choose from. */

import { Prng } from '../simulation/prng.ts';
import type { SiteKind, StepKinds } from './contracts.ts';
import { FAULTS } from './faults.ts';
import { DATA_OPERATIONS } from './operations/data.ts';
import { RELEASES } from './operations/releases.ts';
import { KAFKA_SITE } from './sites/kafka.ts';
import { OUTAGES_OF_BACKENDS } from './sites/outages.ts';
import { WORK } from './work/index.ts';

export { createAuditor } from './work/index.ts';

export const STEP_KINDS: StepKinds = { ...WORK, ...RELEASES, ...DATA_OPERATIONS, ...FAULTS, ...OUTAGES_OF_BACKENDS };

export const SITES: Readonly<Record<string, SiteKind>> = {
  /** An app with its defaults: one process, and the event log in its data directory. */
  log: {
    weight: 3,
    async prepare({ computer, mix }) {
      const host = computer('host');
      // A small disk has smaller segments, and other thresholds.
      host.disk.capacityBytes = new Prng(mix.settings).pick([2 ** 28, 2 ** 36]);
      return { computers: [host], config: {} };
    },
  },
  kafka: KAFKA_SITE,
};
