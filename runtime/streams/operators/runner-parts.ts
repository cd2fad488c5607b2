/** What the batches, ticks and outcomes of one operator runner share. */

import type { RoomCheck } from '../../../core/events/operators/kept-batch.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { Ranges } from '../../../core/events/scheduling/ranges.ts';
import type { Operator } from '../../../core/hooks/operator.ts';
import type { CompleteSubscription } from '../../pipelines/base/plugins/complete-propagator.ts';
import type { CallsAhead } from '../calls/calls-ahead.ts';
import type { OperatorStates } from '../tables/operator-states.ts';
import type { TableHost } from '../tables/table-host.ts';
import type { BadResults } from './bad-results.ts';
import type { Discards } from './discards.ts';
import type { FailedEvents } from './failed-events.ts';
import type { Gathering } from './gathering.ts';
import type { HeldClocks } from './held-clocks.ts';
import type { InputGaps } from './input-gaps.ts';
import type { EntryKeyFinders } from './inspection.ts';
import type { RefusedResults } from './refused-results.ts';
import type { ReplayClock } from './replay-clock.ts';
import type { StepParts } from './step-parts.ts';
import type { StepReports } from './step-reports.ts';
import type { StepSite } from './step-site.ts';
import type { TimeOrders } from './time-orders.ts';

export interface RunnerParts extends StepParts {
  readonly pipeline: string;
  readonly site: StepSite;
  readonly badResults: BadResults;
  readonly failedEvents: FailedEvents;
  readonly refused: RefusedResults | null;
  readonly entryKeyFinders: EntryKeyFinders;
  readonly subscription: CompleteSubscription;
  readonly ranges: Ranges;
  readonly gathering: Gathering;
  /** Null without `mapAsync`. */
  readonly calls: CallsAhead | null;
  /** Null unless it runs a stream. */
  readonly reports: StepReports | null;
  readonly states: OperatorStates;
  /** Null unless it is a stream with a table. */
  readonly gaps: InputGaps | null;
  readonly discards: Discards;
  /** See `roomCheckOf`. */
  readonly newRoomCheck: () => RoomCheck | null;
  readonly isSourceDown: (isIdling: boolean) => Promise<boolean>;
  readonly clocks: HeldClocks | null;
  readonly orders: TimeOrders;
  readonly replayClock: ReplayClock | null;
  readonly batchMax: number;
}

/** What a site on worker threads needs of its runner. */
export type SiteParts = StepParts &
  Pick<RunnerParts, 'refused' | 'states' | 'clocks' | 'replayClock' | 'calls' | 'newRoomCheck'>;

/** Moves a stream's steps to worker threads. See streams/threads. One that cannot move has only a site. */
export interface StepThreads {
  readonly host?: TableHost;
  /** The stream as this thread sees it. */
  standIn?(operator: Operator): Operator;
  siteOf(parts: SiteParts): StepSite;
  /** Call it after `siteOf`. Never rejects. @returns what to create the runner with instead, if its threads would give other results */
  fallback?(): Promise<StepThreads | null>;
}

/** Null once the pipeline closes. */
export async function statesOf(
  { states, gaps }: RunnerParts,
  partitions: readonly number[] | 'all',
): Promise<ReadonlyMap<number, PartitionState> | null> {
  try {
    const loaded = await (partitions === 'all' ? states.all() : states.of(partitions));
    if (gaps?.hasAny) await gaps.tell(loaded.values());
    return loaded;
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
