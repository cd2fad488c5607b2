/** The kinds of commits, and the interface through which a feature adds its records to them. */

import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import { EventRange } from '../../../../core/events/records/event-range.ts';
import type { RefusalReason, RepliedResult } from '../../../../core/events/results/reply.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { GivenUp } from '../../../../core/events/scheduling/poison.ts';
import type { StoreRecord } from '../../../../core/events/state/record-format.ts';
import type { StoredTask } from '../../../../core/events/tasks/task-record.ts';
import type { OperatorBatch } from '../../base/handler/outcome.ts';
import type { Draft } from './draft.ts';

export type Commit = HandledCommit | GivenUpCommit | DroppedCommit | RecordsCommit;

interface CommitBase {
  /** The events that this commit finishes, all or none. */
  readonly events: readonly PendingEvent[];
  readonly result: RepliedResult;
  /** The dead letters of the result's `unread` events. */
  readonly unread?: readonly DeadLetter[];
  /** Only some kinds have these. */
  readonly record?: string | null | undefined;
  readonly endedTrip?: StoredTask;
  readonly batch?: OperatorBatch | undefined;
  /** Called once, however the commit ends. */
  readonly onSettled?: ((isCommitted: boolean) => void) | undefined;
}

/** What a handler has returned. If it is refused, its events fail. */
interface HandledCommit extends CommitBase {
  readonly type: 'handled';
  /** The record of the one event's key. Undefined: unchanged, or the result's trip is not handed over yet. */
  record: string | null | undefined;
  /** The task of the trip that this commit ends. The record includes its outcome. */
  readonly endedTrip?: StoredTask;
  /** Set if `onFailure` has dealt with the failure. */
  readonly givenUp?: GivenUp;
}

/** An event is skipped, or becomes a dead letter. */
interface GivenUpCommit extends CommitBase {
  readonly type: 'given-up';
  readonly record: string | null | undefined;
  readonly givenUp: GivenUp;
  /** Whether it has the result of `onFailure`. If that is refused, the event is given up without it. */
  readonly hasResult: boolean;
  /** What the caller of a request receives. */
  readonly reason?: RefusalReason;
}

/** Work ends without changing its key. */
export interface DroppedCommit extends CommitBase {
  readonly type: 'dropped';
  /** `obsolete`: a timer was moved or removed, or an outcome's task is gone. `rejected`: the caller of `setState` gets an error. */
  readonly reason: 'expired' | 'cancelled' | 'duplicate' | 'obsolete' | 'rejected';
}

/** Records that belong to no event, such as those of a cancel or an erase. */
export interface RecordsCommit extends CommitBase {
  readonly type: 'records';
  readonly writer: RecordWriter;
  /** The key whose earlier commits it has to follow. */
  readonly key?: string;
  /** The partition for the notes of its result's events. */
  readonly partition?: number;
  /** What they are, for the log. */
  readonly what: string;
  /** Whether it is tried again after a refusal, unless its partition has moved. */
  readonly isRetried: boolean;
}

export interface RecordWriter {
  /**
   * At most how many records `addRecords` adds to those of the transaction's earlier commits.
   * @param keys  those whose records are counted already. It may add to them
   */
  countOf(commit: Commit, keys: Set<string>): number;
  /**
   * Called for each commit of a transaction, in order, once all earlier transactions are committed. It may be called again with a new
   * draft, so it changes nothing else. If it throws, the commit is refused.
   */
  addRecords(commit: Commit, draft: Draft): void;
}

/** How many records a value of this length counts as. It overestimates, so the limit on records also bounds a transaction's size. */
export function valueRecordsOf(chars: number): number {
  return chars >>> 13;
}

/** Writes these records as they are. @param guard  a partition that must still be ours at the commit */
export function writerFor(records: readonly StoreRecord[], guard?: number): RecordWriter {
  return {
    countOf: () => records.reduce((sum, { text }) => sum + 1 + valueRecordsOf(text?.length ?? 0), 0),
    addRecords(_, draft) {
      if (guard !== undefined) draft.guards.add(guard);
      for (const record of records) draft.add(record);
    },
  };
}

/** A feature that sees every commit. After `onAdded`, it gets one of the other two calls, unless the sink closes first. */
export interface CommitPart extends RecordWriter {
  /** The key's next event may start now, and has to see the result. */
  onAdded?(commit: Commit): void;
  /** The store has its records. */
  onCommitted?(commit: Commit): void;
  /** It was refused or discarded, and so are the later results of its keys (E83). */
  onUndone?(commit: Commit): void;
}

export interface Commits {
  /** Commits take effect in the order in which they are added. One that is held, or repeats a publish, keeps only the order of its key. */
  add(commit: Commit): void;
  /** Commits only the offsets of finished events. */
  settle(deliveries: readonly Delivery[]): void;
}

export interface HeldCommits {
  /** Queues a commit that was held when it was added. */
  release(commit: Commit): void;
}

/** Each commit gets one of these calls, unless the sink closes first. */
export interface CommitListener {
  onCommitted(commits: readonly Commit[]): void;
  onRefused(commit: Commit, error: unknown): void;
  /** One of its events is stale or revoked, or the disk has no room for it. */
  onDiscarded(commit: Commit): void;
}

/** The key of a commit with a record. */
export function addressOf(events: readonly PendingEvent[]): { readonly partition: number; readonly key: string } {
  const event = events[0];
  return { partition: event?.partition ?? 0, key: event?.delivery.key ?? '' };
}

export function lettersOf(commit: Commit): readonly DeadLetter[] {
  if (commit.type === 'given-up' && commit.givenUp.fate === 'dead-letter')
    return [commit.givenUp.letter, ...(commit.unread ?? [])];
  return commit.unread ?? commit.batch?.letters ?? [];
}

/** Adds what the subscription needs to settle the event, or the range. */
export function addSettles({ delivery }: PendingEvent, settles: Delivery[]): void {
  if (!(delivery instanceof EventRange)) settles.push(delivery);
  else for (const one of delivery.toSettle()) settles.push(one);
}

export function isDiscarded({ events }: Commit): boolean {
  for (const event of events) if (event.isDiscarded) return true;
  return false;
}
