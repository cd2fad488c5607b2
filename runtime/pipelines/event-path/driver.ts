/** What starts a pipeline's events: the executor for a handler, and its own loop for a stream. Both leave the rest to fates.ts. */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { KeySelection } from '../../../core/events/envelope/key-selection.ts';
import type { RestoreStatus } from '../../../core/events/scheduling/stall.ts';
import type { DoneOutcome } from '../base/handler/outcome.ts';
import type { LargeState } from '../base/pipeline-status.ts';
import type { CommitListener } from './commit/commit.ts';

/** What may start now. */
export interface Leave {
  readonly isPaused: boolean;
  /** Less than everything while the disk or the store has no room. */
  readonly room: 'everything' | 'timers' | 'nothing';
}

/** Deletes some of the erased keys' entries in a driver's own state. Null if it has no more. */
export type EntryEraser = () => Promise<DoneOutcome | null>;

/** The optional members are for a driver that has state and work of its own. */
export interface Driver {
  /** Hears what becomes of each commit. */
  readonly listener: CommitListener;
  /** Starts what may start. The sink calls it after every change. */
  step(now: Instant, leave: Leave): void;
  /** The scheduler has its settings, and the first pull follows. */
  onConfigured?(): void;
  /** The sink runs. */
  begin?(): void;
  /** Whether it is busy with work other than the scheduler's events. */
  readonly isBusy?: boolean;
  /** Whether that work ends in this instant of a test's clock. */
  readonly isMomentary?: boolean;
  /** Whether that work waits for an unavailable service. */
  readonly hasOutage?: boolean;
  /** Whether it needs no step between the start of its events and the end of their commit. */
  readonly isPlain?: boolean;
  /** How many results a commit should wait for. It is above 1 only while the next one comes within moments, without any commit. */
  readonly resultsPerCommit?: number;
  /** How many events that wait for their commit need no credit. */
  readonly freeEvents?: number;
  holdUps?(): HoldUps;
  /** Resolves once it has done what the handled events have made due. */
  untilDone?(): Promise<void>;
  /** Starts nothing while the erase runs. */
  whileErasing?(keys: KeySelection, erase: (eraseEntries: EntryEraser) => Promise<void>): Promise<void>;
  /** Comes before the intake closes. */
  close?(): Promise<void>;
}

/** What a driver's own state and work add to the status. */
export interface HoldUps {
  readonly restore: RestoreStatus | null;
  /** Why it has stopped for a growth, and since which elapsed time. */
  readonly stopCause: string | null;
  readonly stoppedSinceMs: number | null;
  /** Why results wait for an unavailable target. */
  readonly outage: string | null;
  /** The step whose call a partition waits for. */
  readonly awaitedStep: string | null;
  /** See `HealthSigns`. */
  readonly heldBecause: string | null;
  readonly largeState: LargeState | null;
  readonly splitState: string | null;
}
