/** What comes back from a handler: plain facts about events, never a throw. The outcomes of one key come in order. */

import type { DeadLetter } from '../../../../core/events/contracts.ts';
import type { EventTooLargeError } from '../../../../core/events/envelope/event-size.ts';
import type { ChangedTable, JoinedChanges } from '../../../../core/events/operators/joined-changes.ts';
import type { Failure } from '../../../../core/events/results/failure.ts';
import type { KeptChanges } from '../../../../core/events/results/kept-changes.ts';
import type { RepliedResult } from '../../../../core/events/results/reply.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { GivenUp } from '../../../../core/events/scheduling/poison.ts';
import type { PlacedDiscard } from '../../../../core/hooks/operator-host.ts';
import type { OwnWrite } from '../topics/topics.ts';

export type Outcome =
  /** These succeeded without effects. Settling costs more than most handlers, so they are reported together. */
  | { readonly status: 'plain'; readonly events: readonly PendingEvent[] }
  | DoneOutcome
  | FailedOutcome
  /** These were not attempted, or were interrupted from outside. They run again without using up an attempt. */
  | { readonly status: 'returned'; readonly events: readonly PendingEvent[] };

/** The result of one event, or of a whole batch. */
export interface DoneOutcome {
  readonly status: 'done';
  readonly events: readonly PendingEvent[];
  readonly result: RepliedResult;
  /** The key's state and timers after the event (see key-record.ts), or undefined if unchanged. */
  readonly record?: string | null | undefined;
  /** Only for a result of `onFailure`: whether it has dealt with the failure. */
  readonly isHandled?: boolean | undefined;
  readonly batch?: OperatorBatch;
}

/** What operators add to the result of a batch. */
export interface OperatorBatch {
  /** If the handler after the operators has emitted: when it was called, and with what. */
  readonly call?: HandlerCall | undefined;
  /** Their state, which is committed or rolled back with the result. */
  readonly staged?: StagedState;
  readonly changes?: BatchChanges;
  /** If the operators have emitted: the times of their inputs, so that nothing decodes those again. NaN stands for none. */
  readonly inputTimes?: Float64Array | undefined;
  /** The values of `keep`. */
  readonly kept?: KeptChanges | undefined;
  /** Those of its events that an operator has thrown on. `letters` and `skipped` include them. */
  readonly failed?: ReadonlyMap<PendingEvent, GivenUp>;
  /** Dead letters of events that operators derived from these; written in the same transaction. */
  readonly letters?: readonly DeadLetter[];
  /** The number of derived events that were dropped without a dead letter. */
  readonly skipped?: number;
  /** How many of the events were discarded by an operator, or given up by the handler after it. They do not count as handled. */
  readonly unhandled?: number;
  /** For the timeline: why an operator has discarded an event. */
  readonly discarded?: ReadonlyMap<PendingEvent, PlacedDiscard>;
  /** For a tick: the next one should follow its commit at once. */
  readonly hasMoreDue?: boolean;
  /** Call it if the commit is refused. True: a result or a failed event may be at fault, and will fail by itself in the next run. Never rejects. */
  readonly blameResult?: () => Promise<boolean>;
  /** Puts the step and the key into the error's message. */
  readonly describe?: (error: EventTooLargeError) => void;
  /** Whether `blameResult` has returned true. */
  readonly isBlamed?: () => boolean;
}

/** What a batch has changed in the state of its operators. */
export interface BatchChanges {
  /** Only those with changes. */
  readonly tables: readonly ChangedTable[];
  /** Null without a change log. It turns the batches of one transaction into records. */
  readonly log: { recordsOf(batches: readonly BatchChanges[], joined?: JoinedChanges): OwnWrite } | null;
}

/** Several events share a failure when their batch threw or their thread died. */
export interface FailedOutcome {
  readonly status: 'failed';
  readonly events: readonly PendingEvent[];
  readonly failure: Failure;
  /** The plugin that failed. Default: the handler. */
  readonly by?: StepName;
  /** The call timed out and is still running. Resolves when it finishes or is abandoned; its key waits until then. */
  readonly lingering?: Promise<void>;
}

export interface StepName {
  readonly plugin: string;
  readonly hook: string;
}

/** Exactly one callback is called, once, in outcome order. Neither is called if the pipeline closes first. */
interface StagedState {
  /** Partitions that must still be assigned to this member, even if none of their deliveries is settled. */
  readonly partitions: readonly number[];
  committed(): void;
  /** @param why  `fenced`: another member may have changed the state of these partitions */
  aborted(why: 'refused' | 'fenced'): void;
}

/** One result with the effects of all. */
export function joined(results: readonly RepliedResult[]): RepliedResult {
  const [only] = results;
  if (only !== undefined && results.length === 1) return only;
  return {
    znodes: results.flatMap(({ znodes }) => znodes ?? []),
    events: results.flatMap(({ events }) => events ?? []),
    replies: results.flatMap(({ replies }) => replies ?? []),
  };
}

export interface HandlerCall {
  readonly startedMs: number;
  readonly endedMs: number;
  readonly inputs: readonly { readonly event: { readonly time?: string | undefined } }[];
}
