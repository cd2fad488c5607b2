/** All that a seed can choose from. */

import { Prng } from '../simulation/prng.ts';
import type { SiteKind, StepKinds } from './contracts.ts';
import { FAULTS } from './faults.ts';
import { WORK } from './work/index.ts';

export { createAuditor } from './work/index.ts';

export const STEP_KINDS: StepKinds = { ...WORK, ...FAULTS };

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
};
