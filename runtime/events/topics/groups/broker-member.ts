/**
 * A member of a consumer group on an external broker, which stores and assigns the partitions (`BrokerGroups`). As for
 * groups of the event log, offsets are stored in znodes that name their member, and are committed alone or in a
 * handler's transaction.
 *
 *     assign ─▶ wait for the previous owner ─▶ take over the offset's znode ─▶ wanted ─▶ offer ─▶ pull ─▶ settle, progress
 *     unassign ─▶ deliver no more ─▶ the subscriber finishes ─▶ release the znode
 *
 * Bound: a partition wants no more while `QUEUE_MIN` events wait to be pulled, and no partition does while all have
 * `QUEUED_BYTES_MAX`, or their part of the memory budget. So the member holds that much and one read.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import { type CommittedOffset, parseOffset } from '../../../../core/events/groups/group-state.ts';
import { combinePlaces, type GroupPosition, OffsetTracker } from '../../../../core/events/groups/offset-tracker.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { checkName } from '../../../../core/events/topics/names.ts';
import type {
  BrokerGroups,
  BrokerMember,
  BrokerMembership,
  PartitionOffsets,
  ReadEvents,
} from '../../../../core/hooks/steps.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import { EventZnodes, type ZnodesWithChildren } from '../../shared/event-znodes.ts';
import type { Seams } from '../../shared/seams.ts';
import { decompressForeign } from '../../storage/records/batch-compression.ts';
import { GroupMember } from './group-member.ts';
import { GroupOffsets } from './group-offsets.ts';
import { OffsetCommits } from './offset-commits.ts';
import type { PulledEvent } from './partition-cursor.ts';
import { type GroupProcesses, memberName, PreviousOwners, RELEASED, SIGN_OF_LIFE_MS } from './previous-owners.ts';

export const BROKERS_PATH = '/threadkeeper/brokers';
/** Events of a partition that wait to be pulled, below which it wants more. */
const QUEUE_MIN = 512;
const QUEUED_BYTES_MAX = 8 << 20;
/**
 * How long the member waits before it takes back a partition that another one has taken. By then a heartbeat has told it whether the
 * partition is still assigned to it.
 */
const TAKE_AGAIN_MS = 5000;
/** How often it looks whether a previous owner has finished. */
const LOOK_MS = 100;

interface BrokerMemberOptions extends BrokerMembership {
  /** Unique among all members of all processes. */
  readonly name: string;
  /** Path of the group's offsets. Called once a partition is assigned. */
  readonly pathOf: () => string;
  readonly znodes: EventZnodes;
  /** Undefined if this process has the ensemble to itself. */
  readonly processes: GroupProcesses | undefined;
  /** Whether that member is in this process, and still has the partition. */
  readonly isHeldHere: (member: string, partition: number) => boolean;
  /** Whether no group has given this process a partition. */
  readonly isProcessIdle: () => boolean;
  readonly seams: Seams;
}

/** A partition that this member has, and what was read of it. */
class Share {
  readonly tracker: OffsetTracker;
  /** The size of the events waiting to be pulled. */
  bytes = 0;
  /** The number of the last read that brought it something. */
  lastRead = 0;
  /** Null unless it is being handed over. Never rejects. */
  leaving: Promise<void> | null = null;
  readonly #queue = new Fifo<ReadEvents['events'][number]>();
  /** The offset to read from. */
  #readAt: number;

  constructor(place: CommittedOffset) {
    this.tracker = new OffsetTracker(place);
    this.#readAt = place.offset;
  }

  get readTo(): number {
    return this.#readAt;
  }

  /** Null: it has enough. */
  get wanted(): number | null {
    return this.#queue.size < QUEUE_MIN && this.leaving === null ? this.#readAt : null;
  }

  lagTo(end: number): number {
    return this.tracker.lagTo(Math.max(end, this.#readAt), 0);
  }

  /** @param mayPass  false if only a pull may move its position */
  offer({ from, events, next }: ReadEvents, mayPass: boolean): void {
    if (from !== this.#readAt) return;
    for (const one of events) {
      this.#queue.push(one);
      this.bytes += one.bytes ?? 0;
    }
    this.#readAt = Math.max(from, next);
    if (mayPass) this.#passEmpty();
  }

  next(): PulledEvent | null {
    if (this.leaving !== null) return null;
    for (let read = this.#queue.shift(); read !== undefined; read = this.#queue.shift()) {
      const { offset, event, timeMs, bytes = 0 } = read;
      this.bytes -= bytes;
      // Events that were settled ahead of an unsettled one before a restart are not redelivered.
      const isNew = offset >= this.tracker.position && this.tracker.deliver(offset);
      this.#passEmpty();
      if (isNew) return { offset, key: keyOf(event), event, timeMs, bytes };
    }
    this.#passEmpty();
    return null;
  }

  revoke(): void {}

  /** Frees what is read and not pulled. It is read again. */
  drop(): void {
    while (this.#queue.size > 0) this.#queue.shift();
    this.bytes = 0;
    this.#readAt = this.tracker.position;
  }

  #passEmpty(): void {
    if (this.#queue.size === 0) this.tracker.passTo(this.#readAt);
  }
}

/** Below it `<group>/<topic>/<partition>` has an offset. @param broker  see `BrokerMembership` */
export function brokerGroupsPath(broker: string): string {
  return `${BROKERS_PATH}/${broker}/groups`;
}

/** The groups of external brokers, for propagators. */
export function openBrokerGroups(
  store: ZnodesWithChildren,
  seams: Seams,
  signal: AbortSignal,
  processes?: GroupProcesses,
): BrokerGroups {
  const znodes = new EventZnodes(store, seams, signal);
  const run = Math.floor(seams.random() * 2 ** 48).toString(36);
  let members = 0;
  const open = new Map<string, GroupBrokerMember>();
  const isHeldHere = (name: string, partition: number): boolean => open.get(name)?.cursor(partition) != null;
  return {
    znodes,
    decompress: decompressForeign,
    list: (broker) => znodes.children(brokerGroupsPath(broker)),
    offsetsOf: async (broker, topic, group) => {
      const path = `${brokerGroupsPath(broker)}/${group}/${topic}`;
      const count = Math.max(-1, ...(await znodes.children(path)).map(Number).filter(Number.isInteger)) + 1;
      const found = await znodes.readMany(Array.from({ length: count }, (_, partition) => `${path}/${partition}`));
      return found.map((one, partition) => (one == null ? 0 : parseOffset(`${path}/${partition}`, one.data).offset));
    },
    move: async (broker, topic, { group, offsets, fence }) => {
      const path = `${brokerGroupsPath(broker)}/${group}/${topic}`;
      await znodes.ensure(path);
      const known = new GroupOffsets(znodes, (partition) => `${path}/${partition}`);
      return await znodes.commit([fence, ...(await seekOps(known, new Map(offsets.entries())))]);
    },
    join: (membership) => {
      members += 1;
      const { broker, group, topic } = membership;
      const place = `${checkName('group', group)}/${checkName('topic', topic)}`;
      const pathOf = (): string => `${brokerGroupsPath(broker())}/${place}`;
      const name = memberName(`${run}-${members}`, processes);
      const onClose = (): Promise<void> => {
        open.delete(name);
        return membership.onClose();
      };
      const member = new GroupBrokerMember({
        ...membership,
        onClose,
        name,
        pathOf,
        znodes,
        processes,
        isHeldHere,
        isProcessIdle: () => open.values().every(({ isSpare }) => isSpare),
        seams,
      });
      open.set(name, member);
      return member;
    },
  };
}

class GroupBrokerMember extends GroupMember<Share> implements BrokerMember {
  readonly handovers: NonNullable<BrokerMember['handovers']> = {
    onLeaving: (finish) => {
      this.#finish = finish;
      this.#logNotice();
    },
    restart: (partition) => void this.#handOver(partition),
    holdBack: (until) => this.#options.holdBack?.(until),
    giveWay: () => this.#giveWay(),
    notice: () => this.#notice,
  };
  readonly #options: BrokerMemberOptions;
  readonly #previous: PreviousOwners;
  /** The subscriber learns of new partitions with an assignment, also if they go to others. */
  readonly #onRebalance = new Set<() => void>();
  #finish: ((partition: number) => Promise<void>) | null = null;
  #isLooking = false;
  #givesWay = false;
  #loggedNotice: string | null = null;
  readonly #offsets: GroupOffsets;
  readonly #commits: OffsetCommits;
  readonly #closing = sharedAbort();
  #assigned: ReadonlySet<number> = new Set();
  /** As of the last `lags`. */
  #ends: ReadonlyMap<number, number> = new Map();
  /** The partitions whose ends the next request asks for. */
  #asking: { readonly partitions: Set<number>; readonly ends: Promise<ReadonlyMap<number, number>> } | null = null;
  #assignments = 0;
  #reads = 0;
  #wasAssigned = false;
  readonly #assigns = new SerialQueue();
  /** The last assignment. */
  #assigning: Promise<void> = Promise.resolve();
  #failure: { readonly error: unknown } | null = null;
  #closed: Promise<void> | null = null;
  readonly #memory = threadBudget.workAccount(QUEUED_BYTES_MAX, this.#closing.signal);
  #waiting: (() => void)[] = [];

  constructor(options: BrokerMemberOptions) {
    const { name, topic, pathOf, znodes, group, onCommitted } = options;
    const offsets = new GroupOffsets(
      znodes,
      (partition) => `${pathOf()}/${partition}`,
      (partition, { offset }) => onCommitted(new Map([[partition, offset]])),
    );
    const commits: OffsetCommits = new OffsetCommits({
      group,
      offsets,
      znodes,
      generation: () => this.#assignments,
      holderOf: (partition) => (this.cursor(partition) === null ? null : this),
      onTaken: () => this.#takeAgainLater(),
    });
    const onProblem = (text: string): void => options.seams.log.warn(`group ${group}: ${text}`);
    super({ name, topic, topicId: options.broker, commits, onProblem });
    this.#options = options;
    this.#offsets = offsets;
    this.#commits = commits;
    this.#previous = new PreviousOwners(options);
  }

  async assign(partitions: readonly number[]): Promise<void> {
    this.#assigned = new Set(partitions);
    const handovers = this.partitions.filter((one) => !this.#assigned.has(one)).map((one) => this.#handOver(one));
    this.#assigning = this.#takeAssigned(() => this.#revokeMoved());
    this.#wasAssigned = true;
    this.#tellChange();
    for (const listener of this.#onRebalance) listener();
    await Promise.all([this.#assigning, ...handovers]);
  }

  #takeAssigned(first?: () => Promise<void>): Promise<void> {
    const { awaited } = this.#previous;
    return this.#assigns.run(async () => {
      // A member that has failed must not fence a working one.
      if (this.#failure !== null) throw this.#failure.error;
      for (const partition of awaited.keys()) if (!this.#assigned.has(partition)) awaited.delete(partition);
      await first?.();
      await this.#takeOver();
      this.#logNotice();
    });
  }

  override onAssigned(listener: () => void): () => void {
    const stop = super.onAssigned(listener);
    this.#onRebalance.add(listener);
    return () => {
      stop();
      this.#onRebalance.delete(listener);
    };
  }

  async joined(): Promise<void> {
    while (!this.#wasAssigned && this.#failure === null && !this.#closing.signal.aborted) await this.change();
    if (this.#failure !== null) throw this.#failure.error;
    await this.#assigning;
  }

  wanted(): ReadonlyMap<number, number> {
    const wanted = new Map<number, number>();
    for (const [partition, share] of this.cursors) if (this.isStopped(partition)) share.drop();
    const shares = [...this.cursors].filter(([one, { leaving }]) => leaving === null && !this.isPaused(one));
    this.#memory.bytes = shares.reduce((sum, [, { bytes }]) => sum + bytes, 0);
    if (this.#memory.room <= 0) return wanted;
    // The first partitions of a read may use up its budget, so those that have waited longest come first.
    shares.sort(([, one], [, other]) => one.lastRead - other.lastRead);
    for (const [partition, { wanted: from }] of shares) if (from !== null) wanted.set(partition, from);
    return wanted;
  }

  change(): Promise<void> {
    if (this.#closing.signal.aborted) return Promise.resolve();
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  offer(read: ReadEvents): void {
    const share = this.cursor(read.partition);
    const { partition, from, next: end, isRemoved, hasGaps } = read;
    if ((isRemoved || hasGaps) && share?.readTo === from)
      this.onRemoved({ partition, from, end, ...(hasGaps && { isThinned: true }) });
    share?.offer(read, !this.waitsForNote(partition));
    this.#reads += 1;
    if (share !== null && read.next > read.from) share.lastRead = this.#reads;
    this.serve();
  }

  protected override onResumed(): void {
    this.serve();
    this.#tellChange();
  }

  override serve(): boolean {
    const isServed = super.serve();
    if (isServed) this.#tellChange();
    return isServed;
  }

  override async pull(max: number): Promise<readonly Delivery[] | null> {
    if (this.#closing.signal.aborted) return null;
    if (this.#failure !== null) throw this.#failure.error;
    const pulled = super.pull(max);
    this.#tellChange();
    return await pulled;
  }

  fail(error: unknown): void {
    this.#failure = { error };
    this.endPull(this.#failure);
    this.#tellChange();
  }

  /** Counts partitions that it is about to take over too: a drain waits for their events. */
  async lag(): Promise<number> {
    return (await this.#measure()).reduce((sum, { lag }) => sum + lag, 0);
  }

  /** A partition that cannot be reached may have a backlog, so operators must not take it for silent. */
  async lags(): Promise<readonly { readonly partition: number; readonly lag: number }[]> {
    const lags = await this.#measure();
    return lags.map(({ partition, lag, isReached }) => ({ partition, lag: isReached ? lag : Math.max(1, lag) }));
  }

  /** Calls that come together share a request to the broker. */
  async offsetsOf(partition: number): Promise<PartitionOffsets> {
    if (this.#asking === null) {
      const partitions = new Set<number>();
      const ends = Promise.resolve().then(() => {
        this.#asking = null;
        return this.#options.ends([...partitions]);
      });
      this.#asking = { partitions, ends };
    }
    this.#asking.partitions.add(partition);
    const end = (await this.#asking.ends).get(partition);
    const share = this.cursor(partition);
    if (share === null || end === undefined) throw new Error(`partition ${partition} cannot be reached`);
    return { ...share.tracker.offsets, end, topicId: this.#options.broker() };
  }

  override async positionOf(partition: number): Promise<GroupPosition | null> {
    if (this.cursor(partition) !== null || !this.#wasAssigned) return await super.positionOf(partition);
    const path = `${this.#options.pathOf()}/${partition}`;
    const znode = await this.#options.znodes.read(path);
    if (znode !== null) return parseOffset(path, znode.data);
    // No member has taken the partition yet. The first one will begin here.
    const { setElsewhere, begin } = this.#options;
    const offset = (await setElsewhere([partition])).get(partition) ?? (await begin([partition])).get(partition);
    return { offset: offset ?? 0, ahead: [] };
  }

  /** A partition that cannot be reached counts with its last known end. */
  async #measure() {
    const ends = await this.#options.ends([...this.#assigned]);
    this.#ends = new Map([...this.#ends, ...ends]);
    return [...this.#assigned].map((partition) => {
      const known = this.#offsets.known(partition)?.committed ?? { offset: 0, ahead: [] };
      const tracker = this.cursor(partition)?.tracker ?? new OffsetTracker(known);
      return { partition, lag: tracker.lagTo(this.#ends.get(partition) ?? 0, 0), isReached: ends.has(partition) };
    });
  }

  knownLag(): number {
    return [...this.cursors].reduce((sum, [partition, share]) => sum + share.lagTo(this.#ends.get(partition) ?? 0), 0);
  }

  async moveTo(offsets: ReadonlyMap<number, number>): Promise<void> {
    const { znodes, pathOf } = this.#options;
    const partitions = [...offsets.keys()];
    await znodes.ensure(pathOf());
    const end = await this.#offsets.acquire(partitions);
    try {
      for (const partition of partitions) this.revoke(partition);
      while ((await znodes.commit(await seekOps(this.#offsets, offsets))) === 'conflict');
    } finally {
      for (const partition of partitions) this.#offsets.forget(partition);
      end();
      await this.assign([...this.#assigned]);
    }
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#closing.abort(new Error('the member has left its group'));
    this.endPull(null);
    const held = this.partitions;
    for (const partition of held) this.revoke(partition);
    this.#commits.giveUp(this);
    // An ensemble that is away must not hold up a stop.
    void this.#release(held);
    this.#tellChange();
    await this.#options.onClose();
  }

  /** Gives up the partitions whose offsets another member has set, so that they are taken over again. */
  async #revokeMoved(): Promise<void> {
    const held = this.partitions;
    const end = await this.#offsets.acquire(held);
    await this.#offsets.readAll(held).finally(end);
    for (const partition of held) if (this.#offsets.known(partition)?.committed.member === '') this.revoke(partition);
  }

  /** E17: writes this member's name to the offsets' znodes before it reads an event, which fences the member before it. */
  async #takeOver(): Promise<void> {
    const { znodes, pathOf } = this.#options;
    const isNew = (partition: number): boolean =>
      this.#assigned.has(partition) && this.cursor(partition) === null && !this.#closing.signal.aborted;
    let missing = [...this.#assigned].filter(isNew);
    if (missing.length === 0) return;
    await znodes.ensure(pathOf());
    while (missing.length > 0) {
      const end = await this.#offsets.acquire(missing);
      try {
        await this.#takeLocked(missing);
      } finally {
        end();
      }
      missing = missing.filter((partition) => isNew(partition) && !this.#previous.awaited.has(partition));
    }
    if (this.#previous.awaited.size > 0) void this.#lookAgain();
    this.#tellChange();
  }

  async #takeLocked(missing: readonly number[]): Promise<void> {
    const { znodes, setElsewhere, confirm, begin } = this.#options;
    await this.#offsets.readAll(missing);
    const partitions = await this.#previous.freeOf(missing, (partition) => this.#offsets.known(partition));
    if (partitions.length === 0) return;
    const elsewhere = await setElsewhere(partitions);
    const isNew = (partition: number): boolean => !elsewhere.has(partition) && this.#offsets.known(partition) === null;
    const unknown = partitions.filter(isNew);
    const first = unknown.length === 0 ? new Map<number, number>() : await begin(unknown);
    this.#assignments += 1;
    const taken = { member: this.name, generation: this.#assignments };
    const places = partitions.map((partition) => {
      const known = this.#offsets.known(partition)?.committed;
      // `events move` sets both offsets, and only the znode has what was handled out of order.
      const isMoved = known?.member === '' && known.offset === elsewhere.get(partition);
      const offset = isMoved ? undefined : (elsewhere.get(partition) ?? first.get(partition));
      const place = offset === undefined && known !== undefined ? known : { offset: offset ?? 0, ahead: [] };
      const sought = elsewhere.has(partition) && !isMoved ? { seek: this.#offsets.nextSeek(partition) } : {};
      return { partition, place: { offset: place.offset, ahead: place.ahead, ...taken, ...sought } };
    });
    const outcome = await znodes.commit(places.map(({ partition, place }) => this.#offsets.opOf(partition, place)));
    if (outcome === 'conflict') {
      for (const partition of partitions) this.#offsets.forget(partition);
      return;
    }
    // Before any event: what is handled from here on would be handled again otherwise.
    if (elsewhere.size > 0) await confirm(elsewhere);
    for (const { partition, place } of places) this.#grant(partition, place);
  }

  #grant(partition: number, place: CommittedOffset): void {
    this.#offsets.applied(partition, place);
    if (this.#assigned.has(partition) && !this.#closing.signal.aborted) this.hold(partition, new Share(place));
    else void this.#release([partition]);
  }

  async #lookAgain(): Promise<void> {
    if (this.#isLooking) return;
    this.#isLooking = true;
    await this.#options.seams.clock.wait(LOOK_MS, this.#closing.signal).catch(() => {}); // closed
    this.#isLooking = false;
    await this.#takeAssigned().catch((error: unknown) => this.fail(error));
  }

  #giveWay(): void {
    const { seams, group } = this.#options;
    if (this.#givesWay || this.#options.giveWay === undefined) return;
    this.#givesWay = true;
    seams.log.info(`group ${group}: this process is shutting down, and hands its partitions to any member that stays`);
    this.#options.giveWay();
  }

  /** Idempotent. Never rejects. */
  #handOver(partition: number): Promise<void> | undefined {
    const share = this.cursor(partition);
    if (share === null) return undefined;
    share.leaving ??= this.#leave(partition, share);
    return share.leaving;
  }

  async #leave(partition: number, share: Share): Promise<void> {
    if (this.#finish !== null) {
      const over = new AbortController();
      this.#showLife(partition, over.signal).catch(() => {}); // it has finished
      await this.#finish(partition).catch(() => {}); // the subscriber has closed
      over.abort();
    }
    // It may have been fenced or moved meanwhile.
    if (this.cursor(partition) !== share) return;
    this.revoke(partition);
    await this.#release([partition], share);
    if (this.#assigned.has(partition)) this.#takeAssigned().catch((error: unknown) => this.fail(error));
  }

  async #showLife(partition: number, signal: AbortSignal): Promise<never> {
    for (;;) {
      await this.#options.seams.clock.wait(SIGN_OF_LIFE_MS, signal);
      await this.#commits.settle(this, new Map([[partition, []]]));
    }
  }

  /** Lets the next owner start. Never rejects. @param share  has what is settled and not committed yet */
  async #release(partitions: readonly number[], share?: Share): Promise<void> {
    if (this.#options.processes === undefined) return;
    const end = await this.#offsets.acquire(partitions);
    try {
      await this.#offsets.readAll(partitions);
      const ops = partitions.flatMap((partition) => {
        const known = this.#offsets.known(partition)?.committed;
        if (known?.member !== this.name || this.cursor(partition) !== null) return [];
        const place = combinePlaces(known, share?.tracker.placeWith() ?? known);
        return this.#offsets.opOf(partition, { ...known, ...place, member: RELEASED });
      });
      if (ops.length > 0) await this.#options.znodes.commit(ops);
    } catch {
      // The next owner stops waiting when this process has ended, or has been silent.
    } finally {
      for (const partition of partitions) this.#offsets.forget(partition);
      end();
    }
  }

  /** Whether the group has given all its partitions to other members. */
  get isSpare(): boolean {
    return this.#wasAssigned && this.#assigned.size === 0 && !this.#givesWay;
  }

  /** Pipelines with few partitions spread over the processes, so a spare member is a problem only if all in its process are. */
  get #notice(): string | null {
    if (this.isSpare)
      return this.#options.isProcessIdle() ? this.#spareText('it gets no work. Each process needs one') : null;
    const awaited = [...this.#previous.awaited];
    const processes = [...new Set(awaited.map(([, { process }]) => process))].join(', ');
    return awaited.length === 0
      ? null
      : `partitions ${awaited.map(([one]) => one).join(', ')} wait until ${processes} has finished their running work`;
  }

  #spareText(consequence: string): string {
    const { topic } = this.#options;
    return `this process has no partition of topic ${topic}, so ${consequence}: run "threadkeeper events grow ${topic} --partitions N"`;
  }

  /** Only for pipelines: a program's spare consumers are its own choice. */
  #logNotice(): void {
    if (this.#finish === null) return;
    const { seams, group, isProcessIdle } = this.#options;
    const worksElsewhere = this.isSpare && !isProcessIdle();
    const notice = worksElsewhere ? this.#spareText('others do that work. If they need help') : this.#notice;
    if (notice !== null && notice !== this.#loggedNotice)
      seams.log[this.isSpare && !worksElsewhere ? 'warn' : 'info'](`group ${group}: ${notice}`);
    this.#loggedNotice = notice;
  }

  #takeAgainLater(): void {
    const { seams, group, topic } = this.#options;
    const { signal } = this.#closing;
    seams.log.warn(`group ${group}: another member has taken a partition of ${topic}`);
    seams.clock.wait(TAKE_AGAIN_MS, signal).then(
      () => this.assign([...this.#assigned]),
      () => undefined, // closed
    );
  }

  #tellChange(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}

/** Without a member's name, the offsets fence all members. Those may commit until then, which makes these operations conflict. */
async function seekOps(known: GroupOffsets, offsets: ReadonlyMap<number, number>): Promise<readonly ZnodeOp[]> {
  await known.readAll([...offsets.keys()]);
  return Array.from(offsets, ([partition, offset]) =>
    known.opOf(partition, { offset, ahead: [], member: '', generation: 0, seek: known.nextSeek(partition) }),
  );
}
