/** What the event log offers beyond the contract of all propagators, so that a commit to the state topic alone is one batch (E390). */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { InputEnds } from '../../../core/events/groups/input-ends.ts';
import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import type { GroupPosition } from '../../../core/events/groups/offset-tracker.ts';
import type { SeeksBack } from '../../../core/events/groups/seeks-back.ts';
import type { RemovedRange } from '../../../core/events/progress/removed-offsets.ts';
import type { OwnRecords } from '../../../core/events/records/own-records.ts';
import type { PartitionOffsets, Propagator, Subscription, TransactionPart } from '../../../core/hooks/steps.ts';

export interface AppendingPropagator extends Propagator {
  /** @internal Writes one batch, all or nothing. Resolves once it is durable. Returns null, and writes nothing, if that cannot be one batch. */
  append?(lists: readonly OwnRecords[]): Promise<void> | null;
  /** `joined` belongs to the function, so that no event bypasses a plugin that wraps `publish`. */
  publish: Propagator['publish'] & { readonly joined?: PublishJoined };
  /** The same goes for `own`. */
  prepare?: NonNullable<Propagator['prepare']> & { readonly own?: PrepareOwn };
}

/** Prepares the records as one batch. Returns null, and writes nothing, if they cannot be one. */
type PrepareOwn = (lists: readonly OwnRecords[], signal: AbortSignal) => Promise<TransactionPart> | null;

/** Publishes the events of several callers, one of each. Returns false, and writes nothing, if each needs a publish of its own. */
type PublishJoined = (events: readonly CloudEvent[], signal: AbortSignal, outcomes: JoinedOutcomes) => boolean;

/** Gets each event once, as soon as its own partition has responded. */
export interface JoinedOutcomes {
  readonly onStored: (events: readonly CloudEvent[]) => void;
  /** @param error  what a publish of this event alone would throw */
  readonly onFailed: (event: CloudEvent, error: unknown) => void;
}

/** The topics behind a subscription that reads several as one partition. */
export interface OrderedInputs {
  ends(of: 'all' | 'at brokers'): Promise<InputEnds>;
  /** Null unless this process reads them. */
  settled(): readonly InputPosition[] | null;
  /** Null unless this process should read them, and cannot tell where to begin. */
  readonly heldBecause: string | null;
}

export interface NotingSubscription extends Subscription {
  /** See `CommittedOffset.keptBelow`. */
  keptBelowOf?(partition: number): number;
  seeksBackOf?(partition: number): SeeksBack | undefined;
  /** What the group has settled, also in another member's partition. Null if that is not known yet. */
  positionOf?(partition: number): Promise<GroupPosition | null>;
  /** Like `offsetsOf`, for inputs that are read as one partition. Its end includes the events that have no offset there yet. */
  leftoversOf?(): Promise<PartitionOffsets>;
  readonly inputs?: OrderedInputs;
  /** False only if no event that is still to be pulled has a `priority`, apart from those before each partition's `from`. */
  mayHavePriority?(from: (partition: number) => number): boolean;
  /** From now on, exactly these partitions deliver nothing. */
  pausePartitions?(partitions: ReadonlySet<number>): void;
  /** The first offset that it has not fetched. Null for a partition of another member. */
  readTo?(partition: number): number | null;
  /** The offsets that it has found removed since the last call. */
  takeRemoved?(): readonly RemovedRange[];
  /** The last of those in each partition, also if they are taken. */
  latestRemoved?(): readonly RemovedRange[];
  /** A partition with a new gap delivers nothing and keeps its position until `note` has resolved. That rejects only on closing. */
  beforePassingGaps?(note: (() => Promise<void>) | null): void;
  /** Commits the offsets without an event that it has passed since its last commit, such as those of an aborted transaction. */
  savePassed?(): Promise<void>;
  /** See `GroupMember`. */
  stopAt?(ends: readonly number[] | null): void;
  /** See `GroupMember`. */
  letGo?(deliveries: readonly Delivery[]): void;
  /**
   * A `pull` that leaves stored events undecoded: a `StoredRange` then stands for several deliveries, also in `settle` and `progress`.
   * Null if a plugin has wrapped one of those three, because it has to see each event.
   * @param given  the subscription as its propagator has returned it
   */
  pullRangesFor?(given: Subscription): Subscription['pull'] | null;
  readonly positions?: Positions;
}

/** A member's positions, as commits to its group's state topic move them. */
export interface Positions {
  readonly stateTopic: string;
  /** Like `Subscription.progress`. */
  hold(deliveries: readonly Delivery[], guarded: readonly number[]): Promise<HeldOffsets>;
  /** Resolves once the offsets' znodes have all that batches have committed. */
  save(): Promise<void>;
}

export interface HeldOffsets extends TransactionPart {
  /** @internal The position notes, which belong into the same commit to the state topic. */
  notes(): OwnRecords;
  /**
   * Commits by a batch instead of the `ops`, unless `append` returns null. The partitions cannot move until the batch is answered,
   * and `aborted` no longer has an effect.
   * @throws FencedError if the member has left
   */
  commitBy(append: () => Promise<void> | null): Promise<void> | null;
}
