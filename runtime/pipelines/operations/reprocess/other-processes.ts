/** What a reprocess, an advance or a growth asks of the other processes that share its pipelines. */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import type { DueCount } from '../../../../core/events/reprocess/advance.ts';
import type { Progress, ProgressRequest } from '../../../../core/events/scheduling/progress.ts';
import type { Closing } from '../../../streams/operators/time-orders.ts';
import type { LetterCounts } from '../../event-path/dead-letters/dead-letters.ts';

export interface StopRequest {
  readonly pipeline: string;
  readonly storedName: string;
  /** With `FIRST_ROUND`, it only asks whether they can take part. */
  readonly round: string;
}

export interface ClosingRequest {
  readonly pipeline: string;
  /** A process in another round ignores the request. */
  readonly round: string;
  /** Null moves no watermark, and only ends the pin of `countLate`. */
  readonly toMs: number | null;
}

export interface DueRequest {
  readonly pipeline: string;
  readonly toMs: number;
}

/** Its name for `requireOfOthers`. */
export const MOVING_STATE = 'a growth with the state of operators';

export interface WritePause {
  readonly topic: string;
  /** The pause ends once the topic has this many. 0 ends it now. */
  readonly partitions: number;
}

export interface OtherProcesses {
  /** The open dead letters of all processes. */
  readonly letters?: {
    count(pipeline: string): Promise<LetterCounts>;
    list(pipeline: string): Promise<readonly DeadLetter[]>;
  };
  /** They learn of the reprocess from its znode. @returns what keeps them from having stopped; empty once all have */
  stopOthers(request: StopRequest): Promise<string>;
  /** @throws Error that names the feature, if one that runs the pipeline does not respond */
  requireOfOthers(pipeline: string, feature: string): Promise<void>;
  /** Whether none of those that respond has a running call of the paused pipeline. */
  areOthersAtRest(pipeline: string): Promise<boolean>;
  /** How far each has come in its partitions. */
  reachedByOthers(request: ProgressRequest): Promise<readonly Progress[]>;
  closeInOthers(request: ClosingRequest): Promise<readonly Closing[]>;
  dueInOthers(request: DueRequest): Promise<readonly (readonly DueCount[])[]>;
  /** @returns what keeps them from having ended their writes; empty once all have */
  pauseOthers(request: WritePause): Promise<string>;
}

export const NO_OTHERS: OtherProcesses = {
  stopOthers: async () => '',
  requireOfOthers: async () => {},
  areOthersAtRest: async () => true,
  reachedByOthers: async () => [],
  closeInOthers: async () => [],
  dueInOthers: async () => [],
  pauseOthers: async () => '',
};
