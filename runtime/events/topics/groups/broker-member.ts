/**
 * A member of a consumer group on an external broker, which stores and assigns the partitions (`BrokerGroups`). As for
 * groups of the event log, offsets are stored in znodes that name their member, and are committed alone or in a
 * handler's transaction.
 *
 *     assign ─▶ take over the offset's znode ─▶ wanted ─▶ offer ─▶ pull ─▶ settle, progress
 *
 * Bound: a partition wants no more while `QUEUE_MIN` events wait to be pulled, and no partition does while all have
 * `QUEUED_BYTES_MAX`. So the member holds that much and one read.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { CommittedOffset } from '../../../../core/events/groups/group-state.ts';
import { OffsetTracker } from '../../../../core/events/groups/offset-tracker.ts';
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
import { EventZnodes, type ZnodesWithChildren } from '../../shared/event-znodes.ts';
import type { Seams } from '../../shared/seams.ts';
import { decompressForeign } from '../../storage/records/batch-compression.ts';
import { GroupMember } from './group-member.ts';
import { GroupOffsets } from './group-offsets.ts';
import { OffsetCommits } from './offset-commits.ts';
import type { PulledEvent } from './partition-cursor.ts';

export const BROKERS_PATH = '/threadkeeper/brokers';
/** Events of a partition that wait to be pulled, below which it wants more. */
const QUEUE_MIN = 512;
const QUEUED_BYTES_MAX = 8 << 20;
/**
 * How long the member waits before it takes back a partition that another one has taken. By then a heartbeat has told it whether the
 * partition is still assigned to it.
 */
const TAKE_AGAIN_MS = 5000;

interface BrokerMemberOptions extends BrokerMembership {
  /** Unique among all members of all processes. */
  readonly name: string;
  /** Path of the group's offsets. Called once a partition is assigned. */
  readonly pathOf: () => string;
  readonly znodes: EventZnodes;
  readonly seams: Seams;
}

/** A partition that this member has, and what was read of it. */
class Share {
  readonly tracker: OffsetTracker;
  /** The size of the events waiting to be pulled. */
  bytes = 0;
  /** The number of the last read that brought it something. */
  lastRead = 0;
  readonly #queue = new Fifo<ReadEvents['events'][number]>();
  /** The offset to read from. */
  #readAt: number;

  constructor(place: CommittedOffset) {
    this.tracker = new OffsetTracker(place);
    this.#readAt = place.offset;
  }

  /** Null: it has enough. */
  get wanted(): number | null {
    return this.#queue.size < QUEUE_MIN ? this.#readAt : null;
  }

  lagTo(end: number): number {
    return this.tracker.lagTo(Math.max(end, this.#readAt), 0);
  }

  offer({ from, events, next }: ReadEvents): void {
    if (from !== this.#readAt) return;
    for (const one of events) {
      this.#queue.push(one);
      this.bytes += one.bytes ?? 0;
    }
    this.#readAt = Math.max(from, next);
    this.#passEmpty();
  }

  next(): PulledEvent | null {
    for (let read = this.#queue.shift(); read !== undefined; read = this.#queue.shift()) {
      const { offset, event, timeMs, bytes = 0 } = read;
      this.bytes -= bytes;
      // Events that were settled ahead of an unsettled one before a restart are not redelivered.
      const isNew = offset >= this.tracker.position && this.tracker.deliver(offset);
      this.#passEmpty();
      if (isNew) return { offset, key: keyOf(event), event, timeMs, bytes };
    }
    return null;
  }

  revoke(): void {}

  #passEmpty(): void {
    if (this.#queue.size === 0) this.tracker.passTo(this.#readAt);
  }
}

/** Below it `<group>/<topic>/<partition>` has an offset. @param broker  see `BrokerMembership` */
export function brokerGroupsPath(broker: string): string {
  return `${BROKERS_PATH}/${broker}/groups`;
}

/** The groups of external brokers, for propagators. */
export function openBrokerGroups(store: ZnodesWithChildren, seams: Seams, signal: AbortSignal): BrokerGroups {
  const znodes = new EventZnodes(store, seams, signal);
  const run = Math.floor(seams.random() * 2 ** 48).toString(36);
  let members = 0;
  return {
    znodes,
    decompress: decompressForeign,
    join: (membership) => {
      members += 1;
      const { broker, group, topic } = membership;
      const place = `${checkName('group', group)}/${checkName('topic', topic)}`;
      const pathOf = (): string => `${brokerGroupsPath(broker())}/${place}`;
      return new GroupBrokerMember({ ...membership, name: `${run}-${members}`, pathOf, znodes, seams });
    },
  };
}

class GroupBrokerMember extends GroupMember<Share> implements BrokerMember {
  readonly #options: BrokerMemberOptions;
  readonly #offsets: GroupOffsets;
  readonly #commits: OffsetCommits;
  readonly #closing = new AbortController();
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
  }

  assign(partitions: readonly number[]): Promise<void> {
    this.#assigned = new Set(partitions);
    for (const partition of this.partitions) if (!this.#assigned.has(partition)) this.revoke(partition);
    this.#assigning = this.#assigns.run(async () => {
      // A member that has failed must not fence a working one.
      if (this.#failure !== null) throw this.#failure.error;
      await this.#revokeMoved();
      await this.#takeOver();
    });
    this.#wasAssigned = true;
    this.#tellChange();
    return this.#assigning;
  }

  async joined(): Promise<void> {
    while (!this.#wasAssigned && this.#failure === null && !this.#closing.signal.aborted) await this.change();
    if (this.#failure !== null) throw this.#failure.error;
    await this.#assigning;
  }

  wanted(): ReadonlyMap<number, number> {
    const wanted = new Map<number, number>();
    const shares = [...this.cursors];
    if (shares.reduce((sum, [, { bytes }]) => sum + bytes, 0) >= QUEUED_BYTES_MAX) return wanted;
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
    share?.offer(read);
    this.#reads += 1;
    if (share !== null && read.next > read.from) share.lastRead = this.#reads;
    this.serve();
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
      // Without a member's name, the offsets fence all members. Those may commit until then.
      const opOf = ([partition, offset]: readonly [number, number]) =>
        this.#offsets.opOf(partition, {
          offset,
          ahead: [],
          member: '',
          generation: 0,
          seek: this.#offsets.nextSeek(partition),
        });
      do await this.#offsets.readAll(partitions);
      while ((await znodes.commit([...offsets].map(opOf))) === 'conflict');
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
    for (const partition of this.partitions) this.revoke(partition);
    this.#commits.giveUp(this);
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
      missing = missing.filter(isNew);
    }
    this.#tellChange();
  }

  async #takeLocked(partitions: readonly number[]): Promise<void> {
    const { znodes, setElsewhere, confirm, begin } = this.#options;
    await this.#offsets.readAll(partitions);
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
