/**
 * Commits what members of a group have consumed: in transactions of its own, for many partitions at once, or as part of a handler's.
 *
 *     settle    one transaction for everything that was settled since the last one
 *     progress  operations for a larger transaction, or notes for a batch, which holds these offsets until it is over
 *
 * A commit names its member, and the version of the offset's znode. If the znode names another member, the partition was taken from this
 * one: it is revoked, and the commit is refused.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CommittedOffset } from '../../../../core/events/groups/group-state.ts';
import {
  joinRanges,
  type OffsetRange,
  type OffsetTracker,
  sizeOf,
} from '../../../../core/events/groups/offset-tracker.ts';
import type { PositionNote } from '../../../../core/events/groups/position-note.ts';
import type { SeeksBack } from '../../../../core/events/groups/seeks-back.ts';
import { countOf } from '../../../../core/events/records/event-range.ts';
import { eventRecords } from '../../../../core/events/records/own-records.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { HeldOffsets } from '../../shared/batch-commits.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import { CommitPace } from './commit-pace.ts';
import type { GroupOffsets } from './group-offsets.ts';
import type { PositionNotes } from './position-notes.ts';

/** A member as its commits see it. */
export interface OffsetHolder {
  readonly name: string;
  /** Null for a partition that is not this member's. */
  cursor(partition: number): Cursor | null;
  revoke(partition: number): void;
}

interface Cursor {
  readonly tracker: OffsetTracker;
}

/** By partition, as `joinRanges` gives them. */
export type SettledOffsets = ReadonlyMap<number, readonly OffsetRange[]>;

export interface OffsetCommitsOptions {
  readonly group: string;
  readonly offsets: GroupOffsets;
  /** Absent for a topic on another broker. */
  readonly notes?: PositionNotes;
  readonly znodes: EventZnodes;
  readonly generation: () => number;
  /** The member that reads the partition at the moment. */
  readonly holderOf: (partition: number) => OffsetHolder | null;
  /** Another process has taken a partition from its member. */
  readonly onTaken: () => void;
}

interface Move {
  readonly partition: number;
  readonly committed: CommittedOffset;
  readonly settled: readonly OffsetRange[];
  readonly cursor: Cursor;
}

export class OffsetCommits {
  readonly #options: OffsetCommitsOptions;
  /** Gives up transactions that hold an offset, by member: for when it leaves. */
  readonly #parts = new Map<OffsetHolder, Set<() => void>>();
  readonly #unsaved = new Set<number>();
  /** The offset of each cursor's last commit. Its znode may lag behind a note. */
  readonly #committedAt = new WeakMap<Cursor, number>();
  readonly #pace = new CommitPace();
  /** The round that will commit what is settled now; null: none is planned. */
  #nextRound: Promise<void> | null = null;
  /** Rounds, and the pauses between them. */
  readonly #rounds = new SerialQueue();

  constructor(options: OffsetCommitsOptions) {
    this.#options = options;
  }

  /** Abandons the member's open transactions. Their outcome becomes known when the offsets are read again. */
  giveUp(member: OffsetHolder): void {
    for (const giveUp of this.#parts.get(member) ?? []) giveUp();
    this.#parts.delete(member);
  }

  settle(member: OffsetHolder, offsets: SettledOffsets): Promise<void> {
    for (const [partition, settled] of offsets) {
      const cursor = member.cursor(partition);
      if (cursor === null) continue;
      cursor.tracker.settle(settled);
      this.#unsaved.add(partition);
      this.#pace.settled(sizeOf(settled));
    }
    if (this.#unsaved.size === 0) return Promise.resolve();
    if (this.#nextRound === null) {
      this.#nextRound = this.#rounds.run(() => this.#save());
      void this.#rounds.run(() => this.#pace.pause());
    }
    return this.#nextRound;
  }

  /** See `NotingSubscription.savePassed`. */
  savePassed(member: OffsetHolder, partitions: readonly number[]): Promise<void> {
    const hasPassed = (partition: number): boolean => {
      const cursor = member.cursor(partition);
      if (cursor === null || cursor.tracker.hasUnsettled) return false;
      const offset = this.#committedAt.get(cursor) ?? this.#options.offsets.known(partition)?.committed.offset;
      return cursor.tracker.position > (offset ?? 0);
    };
    const passed = partitions.filter(hasPassed);
    return passed.length === 0 ? Promise.resolve() : this.settle(member, new Map(passed.map((one) => [one, []])));
  }

  /** See `Subscription.seekOf`. */
  seekOf(partition: number): number {
    return this.#options.offsets.seekOf(partition);
  }

  seeksBackOf(partition: number): SeeksBack | undefined {
    return this.#options.offsets.seeksBackOf(partition);
  }

  keptBelowOf(partition: number): number {
    return this.#options.offsets.keptBelowOf(partition);
  }

  /** See `CommitPace`. */
  hurry(): void {
    this.#pace.hurry();
  }

  /** @throws FencedError if one of the deliveries no longer belongs to the member */
  async progress(member: OffsetHolder, settles: SettledOffsets, isVoid: () => boolean): Promise<HeldOffsets> {
    const { offsets, group } = this.#options;
    const end = await offsets.acquire(settles.keys());
    try {
      if (isVoid())
        throw new FencedError(
          `a partition has moved, so its earlier deliveries no longer belong to this member of group ${group}`,
        );
      const moves = await Promise.all(
        [...settles].map(([partition, settled]) => this.#moveOf(member, partition, settled)),
      );
      return this.#partOf(member, moves, end);
    } catch (error) {
      end();
      throw error;
    }
  }

  async #moveOf(member: OffsetHolder, partition: number, settled: readonly OffsetRange[]): Promise<Move> {
    await this.#requireHis(member, partition);
    const cursor = member.cursor(partition);
    if (cursor === null) throw fenced(this.#options.group, partition);
    // Settled before, or delivered before a seek: their effects would be applied twice.
    if (!cursor.tracker.areOut(settled)) throw fenced(this.#options.group, partition);
    return { partition, committed: this.#committedBy(member, cursor, settled), settled, cursor };
  }

  /** @param end  releases the partitions' offsets */
  #partOf(member: OffsetHolder, moves: readonly Move[], end: () => void): HeldOffsets {
    const { offsets, notes } = this.#options;
    const parts = this.#parts.getOrInsertComputed(member, () => new Set());
    let noted: readonly PositionNote[] = [];
    const settle = (unsaved: readonly PositionNote[]): void => {
      for (const { settled, cursor } of moves) cursor.tracker.settle(settled);
      if (noted.length > 0) notes?.onCommitted(unsaved);
    };
    const giveUp = (): void => {
      if (!parts.delete(giveUp)) return;
      for (const { partition } of moves) offsets.forget(partition);
      end();
    };
    parts.add(giveUp);
    return {
      ops: moves.map(({ partition, committed }) => offsets.opOf(partition, committed)),
      committed() {
        if (!parts.delete(giveUp)) return;
        for (const { partition, committed } of moves) offsets.applied(partition, committed);
        settle([]);
        end();
      },
      aborted: giveUp,
      notes: () => {
        noted = moves.filter(({ settled }) => settled.length > 0 || notes?.areDue).map((move) => this.#noteOf(move));
        return eventRecords(noted.flatMap((note) => notes?.eventOf(note) ?? []));
      },
      commitBy(append) {
        if (!parts.has(giveUp)) throw new FencedError('the member has left its group');
        const appending = append();
        if (appending === null) return null;
        // No version can fence a batch, so a member that leaves keeps the offsets until the answer.
        parts.delete(giveUp);
        return appending.then(() => settle(noted)).finally(end);
      },
    };
  }

  #noteOf({ partition, committed: { offset, ahead } }: Move): PositionNote {
    const { offsets } = this.#options;
    return {
      partition,
      offset,
      ahead,
      version: offsets.known(partition)?.version ?? -1,
      seek: offsets.seekOf(partition),
    };
  }

  /** One round: repeated until everything is committed, or turns out to belong to another member. */
  async #save(): Promise<void> {
    this.#nextRound = null;
    this.#pace.begin();
    let partitions: readonly number[] = [...this.#unsaved];
    this.#unsaved.clear();
    while (partitions.length > 0) {
      const end = await this.#options.offsets.acquire(partitions);
      try {
        partitions = await this.#saveLocked(partitions);
      } finally {
        end();
      }
    }
  }

  /** @returns partitions to try again, because another process has changed their offsets */
  async #saveLocked(partitions: readonly number[]): Promise<readonly number[]> {
    const { offsets, znodes } = this.#options;
    const moves: { readonly partition: number; readonly committed: CommittedOffset }[] = [];
    for (const partition of partitions) {
      const committed = await this.#settledOf(partition);
      if (committed !== null) moves.push({ partition, committed });
    }
    if (moves.length === 0) return [];
    const outcome = await znodes.commit(moves.map(({ partition, committed }) => offsets.opOf(partition, committed)));
    for (const { partition, committed } of moves) {
      if (outcome === 'committed') offsets.applied(partition, committed);
      // The next turn reads the znode, and sees which member has the partition.
      else offsets.forget(partition);
    }
    return outcome === 'committed' ? [] : moves.map(({ partition }) => partition);
  }

  /** What the partition's member has settled; null if it has no member any more. */
  async #settledOf(partition: number): Promise<CommittedOffset | null> {
    const member = this.#options.holderOf(partition);
    if (member === null) return null;
    try {
      await this.#requireHis(member, partition);
    } catch (error) {
      if (error instanceof FencedError) return null;
      throw error;
    }
    const cursor = member.cursor(partition);
    return cursor === null ? null : this.#committedBy(member, cursor, []);
  }

  /** Reads the offset if it is unknown. @throws FencedError if another member has the partition, which is then revoked */
  async #requireHis(member: OffsetHolder, partition: number): Promise<void> {
    const known = this.#options.offsets.known(partition) ?? (await this.#options.offsets.read(partition));
    if (member.cursor(partition) === null) throw fenced(this.#options.group, partition);
    if (known === null || known.committed.member === member.name) return;
    member.revoke(partition);
    this.#options.onTaken();
    throw fenced(this.#options.group, partition);
  }

  #committedBy(member: OffsetHolder, cursor: Cursor, settled: readonly OffsetRange[]): CommittedOffset {
    const { generation, notes } = this.#options;
    const { offset, ahead } = cursor.tracker.placeWith(settled);
    this.#committedAt.set(cursor, offset);
    return { offset, ahead, member: member.name, generation: generation(), notesFrom: notes?.notesFrom };
  }
}

/** @param guarded  partitions that must not have moved, even if nothing of them is settled. Default: none */
export function offsetsOf(deliveries: readonly Delivery[], guarded: readonly number[] = []): SettledOffsets {
  // Writing an unchanged offset proves that no other process has moved it, or taken the partition.
  const found = new Map<number, [number, number][]>(guarded.map((partition) => [partition, []]));
  // Deliveries mostly come partition by partition, and in order.
  let [last, ofLast] = [-1, [] as [number, number][]];
  for (const delivery of deliveries) {
    const { partition, offset } = delivery;
    if (partition !== last) {
      last = partition;
      ofLast = found.getOrInsert(partition, []);
    }
    // A stored range has no gap.
    const next = offset + countOf(delivery);
    const before = ofLast.at(-1);
    if (before?.[1] === offset) before[1] = next;
    else ofLast.push([offset, next]);
  }
  const offsets = new Map<number, readonly OffsetRange[]>();
  for (const [partition, ranges] of found) offsets.set(partition, joinRanges(ranges));
  return offsets;
}

function fenced(group: string, partition: number): FencedError {
  return new FencedError(`partition ${partition} is no longer assigned to this member of group ${group}`);
}
