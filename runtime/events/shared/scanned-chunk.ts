/** What the event log tells the store of keys about a scan, beyond the contract of all propagators. */

import type { ScannedEvents } from '../../../core/hooks/steps.ts';

export interface ScannedChunk extends ScannedEvents {
  /** True if no record has been removed from the offsets of this chunk. Absent if the propagator cannot tell. */
  readonly isGapless?: boolean;
}
