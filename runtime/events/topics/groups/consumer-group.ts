/**
 * A consumer group of one topic: its members in this process, their partitions, and the offsets that they commit.
 *
 *     join, leave ─▶ the coordinator's decision, for Kafka clients too (core/events/kafka/groups/modern-group.ts) ─▶ one transaction: the
 *     group's znode with the next generation, and the offset of each partition that moves, under its new member ─▶ partitions granted
 *
 * Only partitions that move pause. Each is revoked first, after the running work of a `consume`; then the group waits for open commits and transactions of its offset. It is
 * granted once the transaction is applied, which also commits what the old member had settled. Unsettled events are delivered again, to
 * the new member. Later commits of the old one are refused, because the offset's znode has another version and another member.
 */

import { type Assignment, movedPartitions } from '../../../../core/events/groups/assignment.ts';
import {
  assignmentOf,
  type CommittedOffset,
  EMPTY_GROUP,
  encodeGroup,
  membersOf,
  parseGroup,
} from '../../../../core/events/groups/group-state.ts';
import {
  combinePlaces,
  type GroupPosition,
  type OffsetTracker,
} from '../../../../core/events/groups/offset-tracker.ts';
import { afterSeekBack } from '../../../../core/events/groups/seeks-back.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { GROUPS_PATH, groupPath } from '../../../../core/events/topics/names.ts';
import { parentOf } from '../../../../core/kit/path.ts';
import type { EventLogReport } from '../../../ensemble/admin/metrics/runtime-report.ts';
import { throttled } from '../../../kit/log-throttle.ts';
import { creationsOf } from '../../shared/event-znodes.ts';
import { throttling } from '../../shared/seams.ts';
import { readPiece } from '../consume/topic-reader.ts';
import { countGaps, type ReadBudget } from '../event-count.ts';
import type { Partition } from '../partition.ts';
import { exactLags, type PartitionLag } from './exact-lag.ts';
import type { GroupCoordinator } from './group-coordinator.ts';
import type { GroupOffsets } from './group-offsets.ts';
import { LogMember } from './member.ts';
import { OffsetCommits } from './offset-commits.ts';
import { offsetAtPlace, type StartPosition } from './place.ts';
import { PositionNotes, type PositionNotesOptions } from './position-notes.ts';

const ASSIGN_AGAIN_MS = 1000;

export interface GroupOptions extends PositionNotesOptions {
  /** Assigns the partitions. */
  readonly coordinator: GroupCoordinator;
  /** Offsets of a group that an open transaction of a Kafka client may still change. */
  readonly pendingOffsets: (
    group: string,
  ) => Promise<readonly { readonly topic: string; readonly partition: number }[]>;
  /** A name that no other member has ever had. */
  readonly newMemberName: () => string;
}

export interface MembershipOptions {
  /** Where the group starts if it has never committed an offset. */
  readonly from: StartPosition;
  readonly prefetchBytes: number;
}

/** Statistics of one rebalance. */
export interface Rebalance {
  readonly generation: number;
  readonly members: number;
  /** The number of partitions that were reassigned. */
  readonly moved: number;
  /** How long they had no member, in milliseconds. */
  readonly pauseMs: number;
}

export class ConsumerGroup {
  readonly name: string;
  readonly notes: PositionNotes;
  readonly #seeks = new Set<Promise<void>>();
  readonly #options: GroupOptions;
  readonly #offsets: GroupOffsets;
  readonly #commits: OffsetCommits;
  readonly #members = new Map<string, LogMember>();
  /** Partitions between two members, with what the old one has settled. */
  readonly #released = new Map<number, { readonly member: string; readonly tracker: OffsetTracker }>();
  readonly #unfollow: () => void;
  /** Where partitions without an offset begin. */
  #from: readonly Promise<StartPosition>[] = [];
  #assigning: Promise<void> | null = null;
  #isStale = false;
  /** Why the last change of the assignment failed, which is logged once. */
  problem: string | null = null;
  #generation = 0;
  #lastRebalance: Rebalance | null = null;
  #rebalances = 0;
  #movedPartitions = 0;
  #pauseMs = 0;

  constructor(options: GroupOptions) {
    this.name = options.group;
    this.#options = options;
    const { group, znodes, offsets, coordinator } = options;
    this.#offsets = offsets;
    this.notes = new PositionNotes(options);
    offsets.saveNoted = () => this.notes.save();
    this.#unfollow = coordinator.follow(group, () => {
      if (this.#isNeeded()) void this.#reassign();
    });
    this.#commits = new OffsetCommits({
      group,
      offsets: this.#offsets,
      notes: this.notes,
      znodes,
      generation: () => this.#generation,
      holderOf: (partition) => {
        for (const member of this.#members.values()) if (member.cursor(partition) !== null) return member;
        return null;
      },
      onTaken: () => void this.#reassign(),
    });
  }

  get topic(): string {
    return this.#options.topic;
  }

  get generation(): number {
    return this.#generation;
  }

  get lastRebalance(): Rebalance | null {
    return this.#lastRebalance;
  }

  get memberCount(): number {
    return this.#members.size;
  }

  /** Returns the group's metrics. */
  report(): EventLogReport['groups'][number] {
    return {
      group: this.name,
      topic: this.#options.topic,
      members: this.#members.size,
      lag: this.lag(),
      rebalances: this.#rebalances,
      movedPartitions: this.#movedPartitions,
      pauseMs: this.#pauseMs,
    };
  }

  /** Adds a member, which gets its share of the partitions. */
  join({ from, prefetchBytes }: MembershipOptions): LogMember {
    const { topic, partitions, coordinator, newMemberName, seams, signal } = this.#options;
    const name = newMemberName();
    const onProblem = throttled((text) => seams.log.warn(`group ${this.name}: ${text}`), throttling(seams, signal));
    const pause = (ms: number): Promise<void> => seams.clock.wait(ms, signal);
    const topicId = (): string | undefined => partitions[0]?.topicId;
    const commits = this.#commits;
    const member = new LogMember({ name, topic, topicId, prefetchBytes, commits, group: this, onProblem, pause });
    // `end` means the end at this moment: the group gets everything that is published from now on.
    if (this.#members.size === 0)
      this.#from = this.#options.partitions.map((partition) => beginningOf(partition, from));
    this.#members.set(name, member);
    try {
      coordinator.actModern(this.name, (group) => group.joinProcess({ name, topic, partitions: partitions.length }));
    } catch (error) {
      this.#members.delete(name);
      throw error;
    }
    return member;
  }

  /** Whether no other member, here or as a Kafka client, could take a member's partitions. */
  hasOneMember(): boolean {
    return this.#members.size === 1 && !this.#options.coordinator.hasClients(this.name);
  }

  /** The topic has more partitions: the members get their share of them. */
  onGrown(): void {
    const { coordinator, topic, partitions } = this.#options;
    if (this.#members.size > 0) coordinator.actModern(this.name, (group) => group.growTopic(topic, partitions.length));
  }

  /** Resolves once the other members have its partitions. */
  async leave(member: LogMember): Promise<void> {
    if (!this.#members.delete(member.name)) return;
    for (const partition of member.partitions) this.#release(partition, member);
    this.#commits.giveUp(member);
    const { coordinator, signal } = this.#options;
    if (signal.aborted) return;
    coordinator.actModern(this.name, (group) => group.leaveProcess(member.name));
    await this.#reassign();
  }

  /** The process ends: members get no more events, and the assignment stays for the next process. */
  end(): void {
    for (const member of this.#members.values()) {
      member.end();
      this.#commits.giveUp(member);
    }
  }

  /** Resolves once the assignment fits the current members. */
  settled(): Promise<void> {
    return this.#assigning ?? Promise.resolve();
  }

  /** A seek takes its partitions from the members. Resolves once they are assigned again. */
  async afterSeeks(): Promise<void> {
    while (this.#seeks.size > 0) await Promise.allSettled(this.#seeks);
  }

  /** Closes a group that has no members. Resolves once assignments and commits that had begun are over. */
  async close(): Promise<void> {
    this.#unfollow();
    await this.settled();
    await this.#withLocks(
      this.#options.partitions.map(({ index }) => index),
      async () => undefined,
    );
  }

  /** Events that are visible and not settled. */
  lag(): number {
    const lags = this.lags();
    return this.#options.partitions.reduce((sum, { index, committedEnd, start, jumps }) => {
      // Its reader knows which of the offsets that it has passed are events.
      return sum + (this.#readerOf(index)?.tracker.lagTo(committedEnd, start, jumps) ?? lags[index]?.lag ?? 0);
    }, 0);
  }

  /** Returns each partition's lag, in ascending order, as far as the offsets are known here. */
  lags(): readonly PartitionLag[] {
    return this.#options.partitions.map(({ index, committedEnd, start, jumps }) => {
      // Its reader knows best: after the committed offset, there may be only ends of transactions.
      const { offset = start, ahead = [] } =
        this.#readerOf(index)?.tracker.placeWith() ?? this.#offsets.known(index)?.committed ?? {};
      const done = ahead.reduce((sum, [first, next]) => sum + jumps.count(first, next), 0);
      return { partition: index, offset, lag: Math.max(0, jumps.count(Math.max(offset, start), committedEnd) - done) };
    });
  }

  #readerOf(partition: number): ReturnType<LogMember['cursor']> {
    for (const member of this.#members.values()) {
      const cursor = member.cursor(partition);
      if (cursor !== null) return cursor;
    }
    return null;
  }

  /** Like `lags`, but counts only events, and works for a group without members too. */
  async exactLags(): Promise<readonly PartitionLag[]> {
    await this.load();
    return await exactLags(this.#options.partitions, this.lags());
  }

  /** How much `lag` is too high: the offsets without an event that its members have not passed yet. */
  async unreadGaps(budget: ReadBudget): Promise<number> {
    let gaps = 0;
    for (const partition of this.#options.partitions) {
      const position = this.#readerOf(partition.index)?.tracker.position ?? Infinity;
      if (position < partition.highWater) gaps += await countGaps(partition, position, budget);
    }
    return gaps;
  }

  /** Reads the committed offsets, so that `lags` is right without members too. */
  async load(): Promise<void> {
    const unknown = this.#options.partitions.filter(({ index }) => this.#offsets.known(index) === null);
    const partitions = unknown.map(({ index }) => index);
    await this.#withLocks(partitions, () => this.#offsets.readAll(partitions));
  }

  /** Resolves once the znodes have every committed position, also after a crash. @throws Error if the state topic is unreadable */
  async saveOffsets(): Promise<void> {
    await this.notes.recover();
    await this.notes.save();
  }

  /** Moves to another position, in all partitions or in one. Unsettled deliveries are discarded. */
  async seek(place: StartPosition, partition?: number): Promise<void> {
    const chosen = this.#options.partitions.filter(({ index }) => partition === undefined || index === partition);
    await this.#setOffsets(chosen, async (one) => {
      const committed = await this.#committedAt(one, place);
      // No later seek could bring back a waiting event that has left the topic.
      const keptBelow = place === 'end' ? 0 : await one.latestStart();
      this.#warnOfRemoved(one, keptBelow);
      const sought = { ...committed, seek: this.#offsets.nextSeek(one.index), ...(keptBelow > 0 ? { keptBelow } : {}) };
      if (place === 'end' || (await this.#skipsUnread(one, sought.offset))) return sought;
      const before = this.#offsets.known(one.index)?.committed ?? {};
      return { ...sought, seeksBack: afterSeekBack(before, { ...sought, topicId: one.topicId }) };
    });
  }

  /** A member may have had these events in memory. After the seek, no read meets their gap, so nothing else would report it. */
  #warnOfRemoved({ topic, index }: Partition, start: number): void {
    const from = this.notes.positionOf(index)?.offset ?? start;
    if (from >= start) return;
    const removed = `retention removed offsets ${from} to ${start - 1} before all of them were handled`;
    this.#options.seams.log.warn(
      `group ${this.name}: ${topic}/${index}: ${removed}, and a seek cannot bring them back`,
    );
  }

  /** Whether an event lies between the last settled one and the offset. Markers of transactions have offsets too. */
  async #skipsUnread(partition: Partition, offset: number): Promise<boolean> {
    const position = this.notes.positionOf(partition.index);
    let from = Math.max(partition.start, position?.ahead.at(-1)?.[1] ?? position?.offset ?? 0);
    while (from < offset) {
      const { events, next } = await readPiece(partition, { from, bytesMax: 4096 }, (logged) => logged.offset);
      if (events.some((found) => found < offset)) return true;
      if (next <= from) throw new Error(`topic ${partition.topic} was closed`);
      from = next;
    }
    return false;
  }

  /**
   * Continues where the group was in another log. This is no seek: the waiting events that come along stay valid, whichever
   * seek of that log they name.
   * @param positions  by partition; null keeps the position
   */
  async continueAt(positions: readonly (GroupPosition | null)[]): Promise<void> {
    await this.#setOffsets(this.#options.partitions, async (one) => {
      const position = positions[one.index] ?? null;
      await this.#offsets.read(one.index);
      const known = this.notes.positionOf(one.index);
      if (position === null) return known === null ? null : { ...known, seek: 0 };
      return { ...(await this.#committedAt(one, { offset: position.offset })), ahead: position.ahead, seek: 0 };
    });
  }

  /** Members get these partitions again, at the new offsets, with the next assignment. */
  async #setOffsets(
    chosen: readonly Partition[],
    committedOf: (partition: Partition) => Promise<CommittedOffset | null>,
  ): Promise<void> {
    const { coordinator } = this.#options;
    // They would continue where they are, and commit that.
    if (coordinator.hasClients(this.name)) throw new Error(`group ${this.name} has Kafka clients: stop them first`);
    await this.notes.recover();
    await this.#options.znodes.ensure(groupPath(this.name, this.#options.topic), encodeGroup(EMPTY_GROUP));
    const moving = this.#withLocks(
      chosen.map(({ index }) => index),
      async () => {
        for (const { index } of chosen) {
          for (const member of this.#members.values()) member.revoke(index);
          this.#released.delete(index);
        }
        const places = await Promise.all(chosen.map(committedOf));
        const { notesFrom } = this.notes;
        const moves = chosen.flatMap(({ index }, at) =>
          places[at] ? [{ index, committed: { ...places[at], notesFrom } }] : [],
        );
        const ops = moves.map(({ index, committed }) => this.#offsets.opOf(index, committed));
        const outcome = ops.length === 0 ? 'committed' : await this.#options.znodes.commit(ops);
        for (const { index, committed } of moves) {
          if (outcome === 'committed') this.#onSaved(index, committed);
          else this.#offsets.forget(index);
        }
        if (outcome === 'conflict')
          throw new Error(`group ${this.name}: another client is moving its offsets; try again`);
      },
    ).finally(() => this.#reassign());
    this.#seeks.add(moving);
    await moving.finally(() => this.#seeks.delete(moving));
  }

  async #committedAt(partition: Partition, place: StartPosition): Promise<CommittedOffset> {
    const known = await this.#offsets.read(partition.index);
    const { member = '', generation = this.#generation } = known?.committed ?? {};
    return { offset: await offsetAtPlace(partition, place), ahead: [], member, generation };
  }

  #onSaved(partition: number, committed: CommittedOffset): void {
    this.#offsets.applied(partition, committed);
    this.notes.onSaved(partition);
  }

  #release(partition: number, member: LogMember): void {
    const cursor = member.cursor(partition);
    if (cursor !== null) this.#released.set(partition, { member: member.name, tracker: cursor.tracker });
    member.revoke(partition);
  }

  /** Whether there are members in this process, or partitions of former ones that others wait for. */
  #isNeeded(): boolean {
    return this.#members.size > 0 || this.#share().size > 0;
  }

  #share(): ReadonlyMap<number, string> {
    const { coordinator, topic } = this.#options;
    return coordinator.modern(this.name)?.processShare(topic) ?? new Map();
  }

  #reassign(): Promise<void> {
    this.#isStale = true;
    this.#assigning ??= this.#assignUntilFresh().finally(() => {
      this.#assigning = null;
    });
    return this.#assigning;
  }

  async #assignUntilFresh(): Promise<void> {
    try {
      while (this.#isStale) {
        this.#isStale = false;
        // Members that come in the same turn share one change.
        await Promise.resolve();
        if (!(await this.#assign())) this.#isStale = true;
      }
      this.problem = null;
    } catch (error) {
      this.#tryAgainLater(error);
    }
  }

  /** Repeats a failed change later. Until then, the partitions that it has revoked have no member. */
  #tryAgainLater(error: unknown): void {
    const { seams, topic, signal } = this.#options;
    if (signal.aborted) return;
    const problem = `group ${this.name} of ${topic} waits for its partitions: ${String(error)}`;
    if (this.problem === null) seams.log.warn(problem);
    this.problem = problem;
    this.#assignLater();
  }

  #assignLater(): void {
    const { seams, signal } = this.#options;
    seams.clock.wait(ASSIGN_AGAIN_MS, signal).then(
      () => (this.#isNeeded() ? this.#reassign() : undefined),
      () => undefined, // the event log closes
    );
  }

  /** @returns false if another process has changed the znodes meanwhile */
  async #assign(): Promise<boolean> {
    const { clock } = this.#options.seams;
    const { topic, znodes, coordinator } = this.#options;
    const path = groupPath(this.name, topic);
    const paths = [parentOf(path), path];
    await this.notes.recover();
    const found = await znodes.readMany(paths);
    const znode = found[1] ?? null;
    if (znode === null) await znodes.ensure(GROUPS_PATH);
    const state = znode === null ? EMPTY_GROUP : parseGroup(path, znode.data);
    const names = [...this.#members.keys()];
    const before = assignmentOf(state);
    const share = this.#share();
    // Only now, because clients may commit until they have revoked these partitions.
    const [pending] = await Promise.all([this.#options.pendingOffsets(this.name), this.#offsets.accepted]);
    // An open transaction may still change the partition's offset, which says where to continue.
    const open = new Set(pending.filter((one) => one.topic === topic).map(({ partition }) => partition));
    // Where a stopped partition begins and ends is not known, and the others must not wait for it.
    for (const { index, stoppedFor } of this.#options.partitions) if (stoppedFor !== null) open.add(index);
    const after = new Map([...share].filter(([partition]) => !open.has(partition)));
    if (after.size < share.size) this.#assignLater();
    const moved = this.#toGrant(before, after);
    this.#generation = state.generation;
    if (moved.length === 0 && Object.keys(state.members).sort().join() === [...names].sort().join()) return true;
    const finishing = [...this.#members.values()].flatMap((member) =>
      moved.flatMap((index) => (member.cursor(index) === null ? [] : (member.beforeMove?.(index) ?? []))),
    );
    if (finishing.length > 0) await Promise.all(finishing);
    const startedMs = clock.elapsedMs();
    for (const index of moved) for (const member of this.#members.values()) this.#release(index, member);
    return await this.#withLocks(moved, async () => {
      const generation = state.generation + 1;
      // Without the group's znode there are no offsets below it.
      if (znode === null) for (const index of moved) this.#offsets.forget(index);
      else await this.#offsets.readAll(moved);
      const granted = await Promise.all(
        moved.map((index) => this.#newPlace(index, after.get(index) ?? '', generation)),
      );
      const next = encodeGroup({ generation, members: membersOf(names, after) });
      const own: readonly ZnodeOp[] =
        znode === null
          ? creationsOf(paths, found, (missing) => (missing === path ? next : new Uint8Array(0)))
          : [{ type: 'set', path, data: next, version: znode.version }];
      const ops = granted.map(({ partition, committed }) => this.#offsets.opOf(partition.index, committed));
      const outcome = await znodes.commit([...own, ...ops]);
      if (outcome === 'conflict') return false;
      this.#generation = generation;
      for (const { partition, committed } of granted) {
        this.#onSaved(partition.index, committed);
        this.#released.delete(partition.index);
        this.#members.get(committed.member)?.grant(partition, committed);
      }
      coordinator.act(this.name, ({ modern }) => modern?.applyProcessShare(topic, after));
      const pauseMs = clock.elapsedMs() - startedMs;
      this.#lastRebalance = { generation, members: names.length, moved: moved.length, pauseMs };
      this.#rebalances += 1;
      this.#movedPartitions += moved.length;
      this.#pauseMs += pauseMs;
      return true;
    });
  }

  /**
   * Partitions that move, and those that were revoked from their member, after a seek or because another process has changed the offset.
   * Kafka clients have the others.
   */
  #toGrant(before: Assignment, after: Assignment): readonly number[] {
    const moved = new Set(movedPartitions(before, after).filter((partition) => after.has(partition)));
    for (const [partition, name] of after)
      if (this.#members.get(name)?.cursor(partition) === null) moved.add(partition);
    return [...moved].sort((a, b) => a - b);
  }

  async #newPlace(index: number, member: string, generation: number) {
    const partition = this.#options.partitions[index];
    if (partition === undefined) throw new RangeError(`there is no partition ${index}`);
    const known = this.#offsets.known(index);
    const place: GroupPosition & Pick<CommittedOffset, 'client'> = this.notes.positionOf(index) ?? {
      offset: await offsetAtPlace(partition, (await this.#from[index]) ?? 'start'),
      ahead: [],
    };
    const released = this.#released.get(index);
    // Not if another member has had it since.
    const isLast = released !== undefined && released.member === known?.committed.member;
    const settled = isLast ? combinePlaces(place, released.tracker.placeWith()) : {};
    const { offset, ahead } = await this.#withinLog(partition, { ...place, ...settled });
    return { partition, committed: { ...place, offset, ahead, member, generation, notesFrom: this.notes.notesFrom } };
  }

  /** Without fsync, a machine that went down may have lost events that were already read. New events get their offsets. */
  async #withinLog(partition: Partition, place: GroupPosition): Promise<GroupPosition> {
    const reached = place.ahead.at(-1)?.[1] ?? place.offset;
    if (partition.servedBy === null || reached <= partition.highWater) return place;
    const end = await partition.latestEnd();
    if (end === null || reached <= end) return place;
    const { seams, topic } = this.#options;
    const lost = `offsets ${end} to ${reached - 1} of ${topic}/${partition.index} were read, and are lost`;
    const offset = Math.min(place.offset, end);
    seams.log.warn(`group ${this.name}: ${lost}; it resumes at offset ${offset}`);
    const ahead = place.ahead.filter(([first]) => first < end);
    return { offset, ahead: ahead.map(([first, next]) => [first, Math.min(next, end)]) };
  }

  async #withLocks<Result>(partitions: readonly number[], act: () => Promise<Result>): Promise<Result> {
    const end = await this.#offsets.acquire(partitions);
    try {
      return await act();
    } finally {
      end();
    }
  }
}

/** Never rejects: a closed partition has no end. */
async function beginningOf(partition: Partition, from: StartPosition): Promise<StartPosition> {
  return from === 'end' ? { offset: (await partition.visibleEnd()) ?? 0 } : from;
}
