/**
 * A member of a consumer group in this process, which reads from the partitions' owners. `prefetchBytes` and the memory budget bound
 * what is fetched and not pulled. Compressed batches are unpacked as their events are pulled, a few at a time.
 */

import { clearImmediate, setImmediate } from 'node:timers';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { GroupPosition } from '../../../../core/events/groups/offset-tracker.ts';
import type { PartitionOffsets, Subscription } from '../../../../core/hooks/steps.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import type { NotingSubscription, Positions } from '../../shared/batch-commits.ts';
import { systemTimer } from '../../shared/seams.ts';
import type { Partition } from '../partition.ts';
import { FetchMemory, FetchTurns } from './fetch-memory.ts';
import { GroupMember, type Wanted } from './group-member.ts';
import type { OffsetCommits } from './offset-commits.ts';
import { type CursorEvents, PartitionCursor } from './partition-cursor.ts';
import type { PositionNotes } from './position-notes.ts';

/** What a member needs from its group. */
interface MembersGroup {
  readonly notes: PositionNotes;
  readonly problem: string | null;
  settled(): Promise<void>;
  afterSeeks(): Promise<void>;
  lag(): number;
  hasOneMember(): boolean;
  lags(): readonly { readonly partition: number; readonly lag: number }[];
  leave(member: LogMember): Promise<void>;
}

/** Partitions share the room for fetched events: otherwise a few would take all of it, and the others would wait. No share is smaller. */
const SHARE_MIN_BYTES = 16 << 10;
/**
 * New events mostly mean that their producers have just been answered, and publish again within a turn or two of the event loop. At this
 * many bytes or more, handlers let them go first: then owners write and sync while handlers run, and neither waits for the other.
 */
const BULK_BYTES = 32 << 10;
const PRODUCER_TURNS = 3;
/** With this many bytes in batches that are unpacked and partly pulled, those are finished before another is unpacked. */
const UNPACKED_BYTES_MAX = 8 << 20;
const JOIN_LOOK_MS = 200;

const turns = new FetchTurns(threadBudget, systemTimer);

interface MemberOptions {
  readonly name: string;
  readonly topic: string;
  readonly topicId: () => string | undefined;
  readonly prefetchBytes: number;
  readonly commits: OffsetCommits;
  readonly group: MembersGroup;
  readonly onProblem: (text: string) => void;
  /** Rejects when the event log closes. */
  readonly pause: (ms: number) => Promise<void>;
}

export class LogMember extends GroupMember<PartitionCursor> implements NotingSubscription {
  /** If set, a rebalance awaits it before it takes a partition. It must settle when the partition is revoked, and never reject. */
  beforeMove: ((partition: number) => Promise<void>) | null = null;
  readonly #options: MemberOptions;
  #closing: Promise<void> | null = null;
  #isServing = false;
  #waiting: NodeJS.Immediate | null = null;
  /** The bytes that all of this member's cursors hold. */
  #bytes = 0;
  #unpackedBytes = 0;
  readonly #memory = new FetchMemory(turns, {
    isWaiting: () => this.isWaiting,
    fetch: () => this.#fetch(),
    drop: () => {
      this.serve(); // each turn delivers something
      for (const cursor of this.cursors.values()) cursor.drop();
      this.#onChange();
    },
  });
  /** The partition that has fetched last. */
  #fetched = -1;

  constructor(options: MemberOptions) {
    super(options);
    this.#options = options;
  }

  get positions(): Positions {
    const { notes } = this.#options.group;
    return {
      stateTopic: notes.stateTopic,
      hold: (...held) => notes.ready()?.then(() => this.progress(...held)) ?? this.progress(...held),
      save: () => notes.save(),
    };
  }

  /** Assigns a partition to the member, starting at this position. */
  grant(partition: Partition, place: GroupPosition): PartitionCursor {
    const events: CursorEvents = {
      room: () => (this.isPaused(partition.index) ? 0 : this.#options.prefetchBytes - this.#bytes),
      share: () => this.#share(),
      reserve: (bytes) => {
        const onFetched = this.#memory.reserve(bytes);
        if (onFetched !== null) this.#fetched = partition.index;
        return onFetched;
      },
      fits: (bytes) => !this.#memory.isShort && bytes <= this.#memory.room,
      onChange: () => this.#onChange(),
      onBytes: (more) => {
        this.#bytes += more;
        this.#memory.count(more);
      },
      mayUnpack: () => this.#mayUnpack,
      onUnpacked: (more) => {
        const wasFull = !this.#mayUnpack;
        this.#unpackedBytes += more;
        this.#memory.count(more);
        if (wasFull) this.#onChange();
      },
      onProblem: this.#options.onProblem,
      onRemoved: (range) => this.onRemoved({ partition: partition.index, ...range }),
      pause: this.#options.pause,
    };
    const cursor = new PartitionCursor(partition, place, events);
    this.hold(partition.index, cursor);
    // Fetches once per turn, so that all partitions that are granted together get a share.
    this.#onChange();
    return cursor;
  }

  protected override pullWanted(wanted: Wanted): Promise<readonly Delivery[] | null> {
    if (this.#memory.isShort) this.#onChange();
    return this.#closing === null ? super.pullWanted(wanted) : Promise.resolve(null);
  }

  pullRangesFor({ pull, settle, progress }: Subscription): Subscription['pull'] | null {
    const own = LogMember.prototype;
    if (pull !== own.pull || settle !== own.settle || progress !== own.progress) return null;
    return (max) => this.pullWanted({ max, takesRanges: true });
  }

  override revoke(partition: number): void {
    super.revoke(partition);
    if (this.#memory.isShort) this.#onChange();
  }

  protected override onRoom(): void {
    this.serve();
    if (this.#memory.isShort) this.#fetch();
  }

  /** What a paused partition has fetched would take the room of the others. */
  override pausePartitions(partitions: ReadonlySet<number>): void {
    super.pausePartitions(partitions);
    for (const partition of partitions) this.cursor(partition)?.drop();
  }

  protected override onResumed(): void {
    this.#onChange();
  }

  async joined(): Promise<void> {
    const { group, pause } = this.#options;
    for (await group.settled(); group.problem !== null && this.#closing === null; await group.settled())
      await pause(JOIN_LOOK_MS);
  }

  problem(): string | null {
    return this.#options.group.problem;
  }

  lag(): number {
    return this.#options.group.lag();
  }

  /** @internal */
  isAlone(): boolean {
    return this.#options.group.hasOneMember();
  }

  lags(): readonly { readonly partition: number; readonly lag: number }[] {
    return this.#options.group.lags();
  }

  mayHavePriority(from: (partition: number) => number): boolean {
    for (const { partition, tracker } of this.cursors.values())
      if (partition.mayHavePriority(tracker.position) && partition.mayHavePriority(from(partition.index))) return true;
    return false;
  }

  /** Waits for a seek, because a reader takes null to mean that nothing is unread. */
  override async positionOf(partition: number): Promise<GroupPosition | null> {
    if (this.cursor(partition) === null) await this.#options.group.afterSeeks();
    return await super.positionOf(partition);
  }

  async offsetsOf(partition: number): Promise<PartitionOffsets> {
    if (this.cursor(partition) === null) await this.#options.group.afterSeeks();
    const cursor = this.cursor(partition);
    const end = (await cursor?.partition.visibleEnd()) ?? null;
    if (cursor === null || end === null) throw new Error(`it does not read partition ${partition}`);
    return { ...cursor.tracker.offsets, end, topicId: this.#options.topicId() };
  }

  /** Stops delivering, but does not leave the group. */
  end(): void {
    this.#closing ??= Promise.resolve();
    this.endPull(null);
    for (const partition of this.partitions) this.revoke(partition);
  }

  /** Leaves the group; its partitions go to the others. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.endPull(null);
    await this.#options.group.leave(this);
  }

  /** Runs once for all partitions with new events in this turn. Others may use the room that one of them leaves. */
  #onChange(): void {
    if (this.#isServing) return;
    this.#isServing = true;
    queueMicrotask(() => {
      this.#isServing = false;
      if (!this.#mayWait) this.#serveNow();
      else if (this.#waiting === null) this.#serveAfter(PRODUCER_TURNS);
    });
  }

  get #mayUnpack(): boolean {
    return this.#unpackedBytes === 0 || (this.#unpackedBytes < UNPACKED_BYTES_MAX && this.#memory.room > 0);
  }

  get #mayWait(): boolean {
    // With little room left, the next batches would have to be fetched and decoded.
    if (this.#bytes < BULK_BYTES || this.#bytes > this.#options.prefetchBytes / 2) return false;
    // Handlers that are still busy are the slower side already.
    for (const { tracker } of this.cursors.values()) if (tracker.hasUnsettled) return false;
    return true;
  }

  #serveAfter(turns: number): void {
    if (turns === 0) this.#serveNow();
    else this.#waiting = setImmediate(() => this.#serveAfter(turns - 1));
  }

  #serveNow(): void {
    if (this.#waiting !== null) clearImmediate(this.#waiting);
    this.#waiting = null;
    this.serve();
    for (const [partition, cursor] of this.cursors) if (this.isStopped(partition)) cursor.drop();
    this.#fetch();
  }

  #fetch(): void {
    // With room for only one fetch, the first partition must not always get it.
    const last = this.#fetched;
    if (this.#memory.isShort)
      for (const partition of [...this.partitions].sort((a, b) => Number(a <= last) - Number(b <= last)))
        this.cursor(partition)?.fetch();
    else for (const cursor of this.cursors.values()) if (cursor.isBehind) cursor.fetch();
  }

  /** Partitions that fetch, or have something to fetch, share the room. One that lags alone has all of it. */
  #share(): number {
    let count = 0;
    for (const cursor of this.cursors.values()) if (cursor.isFetching || cursor.isBehind) count += 1;
    return Math.max(SHARE_MIN_BYTES, Math.floor(this.#options.prefetchBytes / Math.max(1, count)));
  }
}
