/** What running the operators takes, on any thread. */

import type { BusyThread } from '../../../core/events/notices/busy-thread.ts';
import type { OperatorHost, OperatorLink } from '../../../core/hooks/operator-host.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { OperatorStates } from '../tables/operator-states.ts';
import type { ResultRules } from './bad-results.ts';
import type { HandlerStage } from './handler-stage.ts';
import type { HeldClocks } from './held-clocks.ts';
import type { RefusedResults } from './refused-results.ts';
import type { ReplayClock } from './replay-clock.ts';
import type { WaitingResults } from './waiting-results.ts';

export interface StepParts {
  readonly storedName: string;
  readonly round: string | undefined;
  readonly topic: string;
  readonly links: readonly OperatorLink[];
  readonly chain: OperatorHost;
  readonly badResults: ResultRules;
  readonly waitingResults: WaitingResults;
  /** Null unless there can be results, and they may fail alone. */
  readonly refused: Pick<RefusedResults, 'begin'> | null;
  /** @returns whether the error was a broken invariant, and has halted the pipeline */
  readonly haltIfBug: (error: unknown) => boolean;
  readonly states: Pick<OperatorStates, 'hold' | 'heldBecause'>;
  /** How often `lookup` has found no row for the event that is being applied. */
  readonly misses: { count: number };
  readonly hasTimeline: () => boolean;
  /** Null without `window` and `join`. */
  readonly clocks: Pick<HeldClocks, 'beforeEvent' | 'onApplied' | 'tickAfter' | 'giveWay'> | null;
  readonly replayClock: Pick<ReplayClock, 'beforeEvent' | 'beforeRecord'> | null;
  /** A worker thread notes each event, in case that ends it. See `suspectOf`. */
  readonly onEvent?: (suspect: number) => void;
  /** Only for a stream that could move to worker threads. */
  readonly busy?: BusyThread | undefined;
  /** Handles what passes the last operator; null: it goes to the topic `to`. */
  readonly stage: HandlerStage | null;
  /** Null: output without a topic is an error, unless there is a handler. */
  readonly to: string | null;
  /** The maximum outputs and changed keys per transaction. A single event may exceed it if the topics accept that. */
  readonly changesMax: number;
  readonly seams: Seams;
  /** Aborted by `close`: ends all waiting for the handler. */
  readonly closing: AbortController;
}
