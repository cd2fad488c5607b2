/** What the executor hands to a committer, and how it hears of the outcome. */

import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import type { RepliedResult } from '../../../../core/events/results/reply.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { GivenUp } from '../../../../core/events/scheduling/poison.ts';
import type { KeyAddress } from '../../../../core/events/scheduling/timers.ts';
import type { NoteChange, StoreRecord } from '../../../../core/events/state/record-format.ts';
import type { DoneOutcome } from '../handler/outcome.ts';

/** Events that end together, and what is committed for them. */
export interface Commit {
  readonly events: readonly PendingEvent[];
  /** `cancelled`: by `cancel`, or a timer that the events before it have moved or cancelled. `duplicate`: see duplicates.ts. */
  readonly fate: 'handled' | 'skipped' | 'expired' | 'dead-letter' | 'cancelled' | 'duplicate';
  readonly result: RepliedResult;
  /** The record of the one event's key. Undefined: unchanged. */
  readonly record?: string | null | undefined;
  readonly notes?: readonly NoteChange[];
  readonly staged?: DoneOutcome['staged'];
  readonly letters?: readonly DeadLetter[] | undefined;
  readonly skipped?: number | undefined;
  readonly unhandled?: number | undefined;
  /** Set if the result comes from `onFailure`. If it is refused, the event is given up without it. */
  readonly givenUp?: GivenUp | undefined;
  readonly erased?: Erased | undefined;
  /** Called once, however the commit ends. */
  readonly onSettled?: ((isCommitted: boolean) => void) | undefined;
}

/** What an erase commits, in a commit without events. */
export interface Erased {
  /** The one that runs them. */
  readonly partition: number;
  /** Of the events that the scheduler has dropped. */
  readonly settles: readonly Delivery[];
  readonly tombstones: readonly StoreRecord[];
}

export interface Commits {
  /** Commits take effect in the order in which they are added. */
  add(commit: Commit): void;
  /** Commits only the offsets of finished events. */
  settle(deliveries: readonly Delivery[]): void;
}

/** Each commit gets one of these calls, unless the sink closes first. */
export interface CommitListener {
  onCommitted(commits: readonly Commit[]): void;
  /** Only for a handler's result, or with a `FencedError`. Anything else is tried until it is committed. */
  onRefused(commit: Commit, error: unknown): void;
  /** One of its events is stale or revoked. */
  onDiscarded(commit: Commit): void;
}

/** The key of a run, or of a commit with a record. */
export function addressOf([event]: readonly PendingEvent[]): KeyAddress {
  return { partition: event?.partition ?? 0, key: event?.delivery.key ?? '' };
}
