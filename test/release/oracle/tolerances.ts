/** Where two plays of one seed may differ. Those of this file depend on timing, so they hold for any two builds. */

import type { Observation } from './observations.ts';
import type { Definition } from './plan.ts';

export interface Seen {
  readonly release: readonly Observation[];
  readonly change: readonly Observation[];
}

export interface Tolerance {
  where(definition: Definition, observation: Observation): boolean;
  /** The move in which the builds have parted for the intended reason. Infinity if they have not. It gets the definition's observations. */
  since?(definition: Definition, seen: Seen): number;
  /** The fields that may differ there. With `all`, such observations are not compared, and with `order`, only that may differ. */
  readonly fields: readonly string[] | 'all' | 'order';
}

/** It names a commit, which depends on the batches. */
export const EMIT_ID: Tolerance = { where: () => true, fields: ['emitid'] };

/** With a large entry in the state, the end of a batch decides which events run again. */
const CALLS_OF_LARGE: Tolerance = { where: ({ size }, { kind }) => size > 1 && kind === 'call count', fields: 'all' };

export const BY_TIMING = [EMIT_ID, CALLS_OF_LARGE];
