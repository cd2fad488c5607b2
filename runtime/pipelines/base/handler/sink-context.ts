/** What nearly every part of a sink gets from it. */

import type { Seams } from '../../../events/shared/seams.ts';

export interface SinkContext {
  readonly seams: Seams;
  /** This signal is aborted when the sink closes. */
  readonly signal: AbortSignal;
  /** Lets the sink do everything that can be done now. */
  readonly onChange: () => void;
}
