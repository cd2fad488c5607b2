/** What `OperatorStates` needs to keep its tables on worker threads. streams/threads provides it. */

import type { LargeState } from '../../pipelines/base/pipeline-status.ts';
import type { LoadedCopy, LogPlace } from './partition-copy.ts';

/** Where a partition's store is, and what it needs before it is used. Opening it fills in the last two. See `Restore`. */
export interface CopyPlan {
  readonly partition: number;
  readonly repair: 'none' | 'reopen' | 'clear' | 'avoid';
  reason: string | null;
  removed: readonly string[];
}

export interface TableHost {
  /** Never rejects: the copy has a `failure` instead. */
  open(plan: CopyPlan, place: LogPlace): Promise<LoadedCopy>;
  /** For steps that store nothing. */
  empty(partition: number): LoadedCopy;
  readonly largeState: LargeState | null;
  /** From now on, a blocked thread would hold up a stop. */
  onClosing(): void;
}

/** The tables have ended with their thread. Their copy on disk is sound, because it has only committed changes. */
export class ThreadLostError extends Error {
  override readonly name = 'ThreadLostError';
}
