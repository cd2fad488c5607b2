/** What the batches, ticks and outcomes of one operator runner share. */

import type { PartitionState } from '../../../../core/events/operators/partition-state.ts';
import type { Ranges } from '../../../../core/events/scheduling/ranges.ts';
import type { ChainLink, OperatorChain } from '../../../../core/hooks/operator-chain.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { EntryKeyFinders } from '../../base/handler/handler-runner.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import type { OperatorStates } from '../../base/state/operator-states.ts';
import type { BadResults } from './bad-results.ts';
import type { Discards } from './discards.ts';
import type { FailedEvents } from './failed-events.ts';
import type { Gathering } from './gathering.ts';
import type { HandlerStage } from './handler-stage.ts';
import type { HeldClocks } from './held-clocks.ts';
import type { RefusedResults } from './refused-results.ts';
import type { ReplayClock } from './replay-clock.ts';
import type { TimeOrders } from './time-orders.ts';
import type { WaitingResults } from './waiting-results.ts';

export interface RunnerParts {
  readonly pipeline: string;
  readonly storedName: string;
  readonly round: string | undefined;
  readonly topic: string;
  readonly links: readonly ChainLink[];
  readonly chain: OperatorChain;
  readonly badResults: BadResults;
  readonly waitingResults: WaitingResults;
  readonly failedEvents: FailedEvents;
  /** Null unless there can be results, and they may fail alone. */
  readonly refused: RefusedResults | null;
  /** @returns whether the error was a broken invariant, and has halted the pipeline */
  readonly haltIfBug: (error: unknown) => boolean;
  readonly entryKeyFinders: EntryKeyFinders;
  readonly subscription: CompleteSubscription;
  readonly ranges: Ranges;
  readonly gathering: Gathering;
  readonly states: OperatorStates;
  readonly discards: Discards;
  /** How often `lookup` has found no row for the event that is being applied. */
  readonly misses: { count: number };
  readonly hasTimeline: () => boolean;
  /** See `roomCheckOf`. */
  readonly newRoomCheck: () => (key: string, text: string | null) => void;
  readonly isSourceDown: () => Promise<boolean>;
  /** Null without `window` and `join`. */
  readonly clocks: HeldClocks | null;
  readonly orders: TimeOrders;
  readonly replayClock: ReplayClock | null;
  /** Handles what passes the last operator; null: it goes to the topic `to`. */
  readonly stage: HandlerStage | null;
  /** Null: output without a topic is an error, unless there is a handler. */
  readonly to: string | null;
  /** The maximum outputs and changed keys per transaction. A single event may exceed it if the topics accept that. */
  readonly changesMax: number;
  readonly batchMax: number;
  readonly seams: Seams;
  /** Aborted by `close`: ends all waiting for the handler. */
  readonly closing: AbortController;
}

/** Null once the pipeline closes. */
export async function statesOf(
  { states }: RunnerParts,
  partitions: readonly number[] | 'all',
): Promise<ReadonlyMap<number, PartitionState> | null> {
  try {
    return await (partitions === 'all' ? states.all() : states.of(partitions));
  } catch (error) {
    if (states.isClosed) return null;
    throw error;
  }
}

/** Call it before each batch and tick. */
export function prepareTime({ orders, replayClock }: RunnerParts, states: ReadonlyMap<number, PartitionState>): void {
  orders.prepare(states.values());
  replayClock?.prepare();
}
