/**
 * Replaces the scheduler's list of ready queues when tenants or priorities decide the order (E230, E231).
 *
 * Each lane has ready queues in memory, and a position in the store's lane of first events. The older of the two goes first. An event
 * from the store opens its key's queue, which then finds its own events. A queue that waits moves to the store and leaves memory.
 *
 * Only `peek` and `survey` read the store, and a failed read can interrupt them at any point.
 */

import { Fifo } from '../../../kit/fifo.ts';
import { TransientSet } from '../../../kit/transient-map.ts';
import type { Delivery } from '../../contracts.ts';
import type { Instant } from '../../envelope/event-times.ts';
import { laneEntryOf, placeAt, stampAt } from '../../state/backlog-lanes.ts';
import { deliveryIn, type WaitingEvent } from '../../state/record-format.ts';
import { DEFAULT_PRIORITY, type Lane, type Rank, tenantOf } from '../../tenants/lane.ts';
import { type LaneEntry, positionAfter } from '../../tenants/lane-index.ts';
import { TenantCounts } from '../../tenants/tenant-counts.ts';
import { type DueItem, DueQueue } from '../due-queue.ts';
import { type Limits, NO_LIMITS } from '../handling-limits.ts';
import { LONG_WAIT_MS } from '../index-plan.ts';
import type { KeyQueue } from '../key-queue.ts';
import type { PendingEvent } from '../pending-event.ts';
import type { Backlog } from './backlog.ts';
import { isAtGap, isBehindGap, unloadableOf } from './gap.ts';
import { type Fairness, Ranks } from './ranks.ts';
import { type OpenLane, Rotation, type TenantLimit } from './rotation.ts';
import { waitingEventsOf } from './waiting-tenants.ts';

/** With so many waiting queues in memory, they move to the store at once. */
const WAITING_MAX = 1024;
/** A busy key reads up to this many of its events at a time. */
const PAGE_MAX = 64;
/** While so many keys of a tenant wait for a service that is unavailable, its other events stay in the store. */
const OUTAGES_MAX = 1000;
/** Above every stamp. */
const HEAD_START = 2 ** 52;
const NO_RANK: Rank = { priority: DEFAULT_PRIORITY, stamp: 0 };

/** What it needs of the scheduler. */
export interface QueueHost {
  readonly by: 'key' | 'partition';
  queues(): readonly KeyQueue[];
  open(key: string | null, partition: number, now: Instant): KeyQueue;
  /** Puts stored events before the queue's cursor. */
  load(queue: KeyQueue, events: readonly WaitingEvent[], now: Instant): void;
  unload(queue: KeyQueue, events: readonly PendingEvent[]): void;
  store(queue: KeyQueue): void;
  isStopped(partition: number): boolean;
  /** Whether the event has expired or is cancelled. */
  willDrop(delivery: Delivery, now: Instant): boolean;
  /** Whether waiting events have used up their memory. */
  isFull(): boolean;
}

interface LaneWork {
  readonly ready: DueQueue<OpenQueue>;
  /** The stored events before this position are taken, or their queues are open. Null: all are. */
  from: string | null;
  /** The first from there on, if it has been read. */
  first: LaneEntry | null;
}

/** What the fair order knows of a key's queue in memory. */
interface OpenQueue extends DueItem {
  readonly queue: KeyQueue;
  readonly tenant: string;
  /** The lane in which the queue waits for a slot; null if it is not ready. */
  lane: OpenLane<LaneWork> | null;
  /** What it adds to its tenant's counts. */
  running: number;
  outages: number;
  /** Its events that their lanes have passed, and that it has not taken. */
  passed: readonly LaneEntry[];
  /** Whether it has looked for its stored events. From then on its lane is not guessed, or a wrong guess would repeat at every step. */
  hasRead: boolean;
  /** Its first stored event will never start. The next ones probably won't either, and one by one each would take a commit. */
  isDropping: boolean;
}

export class FairQueues {
  readonly ranks: Ranks;
  readonly #fairness: Fairness;
  readonly #backlog: Backlog;
  readonly #host: QueueHost;
  readonly #rotation: Rotation<LaneWork>;
  /** Queues that became ready, and have no lane yet. */
  readonly #arrived = new Fifo<OpenQueue>();
  /** Ready queues that begin with work that overtakes. They wait for no tenant. */
  readonly #overtaking = new Set<KeyQueue>();
  /** Queues with waiting events that could leave memory: since the last `shelve`, and since before it. */
  #waiting = new TransientSet<KeyQueue>();
  #longWaiting = new TransientSet<KeyQueue>();
  #shelveAtMs = 0;
  readonly #outages = new TenantCounts();
  #next: KeyQueue | null = null;
  #mustLoad = true;
  #wasFull = false;

  constructor(fairness: Fairness, backlog: Backlog, host: QueueHost) {
    this.ranks = new Ranks(fairness, backlog);
    this.#fairness = fairness;
    this.#backlog = backlog;
    this.#host = host;
    this.#rotation = new Rotation<LaneWork>(fairness.perTenant ?? NO_LIMITS, () => {
      return { ready: new DueQueue(), from: null, first: null };
    });
    backlog.onFirst = (entry) => this.#rewind(entry);
  }

  /** Roughly how many lanes wait for nothing but a slot. */
  get ready(): number {
    return this.#rotation.listed + this.#arrived.size + this.#overtaking.size;
  }

  /** Queues that are about to leave memory. */
  get waiting(): number {
    return this.#waiting.size + this.#longWaiting.size;
  }

  /** Whether the store has events that will start without an operator's help. */
  get hasBacklog(): boolean {
    return (this.#mustLoad || !this.#rotation.isEmpty) && this.#backlog.size > 0;
  }

  /** The elapsed time at which `wake` or `shelve` has something to do. */
  get nextMs(): number {
    return Math.min(this.#rotation.nextMs, this.waiting > 0 ? this.#shelveAtMs : Infinity);
  }

  get running(): TenantCounts {
    return this.#rotation.running;
  }

  setLimits(perTenant: Limits, elapsedMs: number): void {
    this.#rotation.setLimits(perTenant, elapsedMs);
  }

  pause(tenant: string, forMs: number, elapsedMs: number): void {
    this.#rotation.pause(tenant, forMs, elapsedMs);
  }

  limitOf(tenant: string, elapsedMs: number): TenantLimit | 'stateMiB' | null {
    return this.#rotation.limitOf(tenant, elapsedMs) ?? this.#loadLimitOf(tenant);
  }

  /** Whether some of the tenant's events wait for nothing of their own keys. */
  hasReady(tenant: string): boolean {
    return this.#rotation.lanesOf(tenant).some(({ work }) => work.ready.size > 0 || work.from !== null);
  }

  /** Counts each tenant's waiting events. It may read the store. */
  survey(): ReturnType<typeof waitingEventsOf> {
    if (this.#mustLoad) this.#loadLanes();
    return waitingEventsOf(this.#host.queues(), this.#backlog.byTenant);
  }

  wake(elapsedMs: number): void {
    this.#rotation.wake(elapsedMs);
  }

  /** Reads all lanes from their start again, because other stored events may start now. */
  restart(): void {
    this.#mustLoad = true;
  }

  // Queues

  /** Call it after every change of an open queue. The queue is then not ready until `push`. */
  onChanged(queue: KeyQueue): void {
    const member = this.#memberOf(queue);
    const { active, first, cursor } = queue;
    const outages = first?.failure?.outage ? 1 : 0;
    if (active !== member.running) this.#rotation.addRunning(member.tenant, active - member.running);
    if (outages !== member.outages) this.#outages.add(member.tenant, outages - member.outages);
    if (outages < member.outages) this.#rotation.release(member.tenant);
    member.lane?.work.ready.remove(member);
    member.lane = null;
    member.running = active;
    member.outages = outages;
    queue.isReady = false;
    if (this.#overtaking.size > 0) this.#overtaking.delete(queue);
    if (cursor === null) this.#endWait(queue);
    else if (!this.#longWaiting.has(queue)) this.#waiting.add(queue);
  }

  push(queue: KeyQueue): void {
    // A queue is stored between its commits. If it always had one, it would keep all the credits.
    if (queue.isStoreDeferred && queue.first?.status === 'committing') {
      queue.isReady = false;
      return;
    }
    if (queue.cursor?.kind.overtakes) this.#overtaking.add(queue);
    else this.#arrived.push(this.#memberOf(queue));
  }

  onClosed(queue: KeyQueue): void {
    for (const entry of this.#memberOf(queue).passed) this.#rewind(entry);
    queue.member = null;
  }

  // Starting

  /** The queue that is next. @returns `again` if it has made a step towards finding it */
  peek(now: Instant): KeyQueue | 'again' | undefined {
    if (this.#mustLoad) this.#loadLanes();
    if (this.#wasFull && !this.#host.isFull()) this.#releaseAll();
    for (let member = this.#arrived.peek(); member !== undefined; member = this.#arrived.peek()) {
      if (member.queue.isReady && member.lane === null && !this.#overtaking.has(member.queue)) this.#assignLane(member);
      this.#arrived.shift();
    }
    const [overtaking] = this.#overtaking;
    const lane = overtaking === undefined ? this.#rotation.first(now.elapsedMs) : null;
    this.#next = lane === null ? null : this.#nextIn(lane, now);
    return lane === null ? overtaking : (this.#next ?? 'again');
  }

  /** Whether its tenant's limits allow a start. */
  hasRoomFor({ key }: KeyQueue, elapsedMs: number): boolean {
    return this.#rotation.roomOf(tenantOf(key), elapsedMs) > 0;
  }

  /** How many events of the queue that is next may start together. */
  runOf(queue: KeyQueue, max: number, elapsedMs: number): number {
    const { tenant, lane } = this.#memberOf(queue);
    const room = Math.min(max, this.#rotation.roomOf(tenant, elapsedMs));
    let count = 1;
    for (let next = queue.cursor?.next ?? null; next !== null && count < room; next = next.next) {
      if (next.rank?.priority !== lane?.priority || (queue.mayHaveGap && isBehindGap(next))) break;
      count += 1;
    }
    return count;
  }

  onStarted(queue: KeyQueue, elapsedMs: number): void {
    const member = this.#memberOf(queue);
    const { lane } = member;
    // A timer that passes a held backlog has no lane, and still counts.
    const isCounted = lane !== null || queue.first?.kind.followsRecord === true;
    member.isDropping = false;
    this.onChanged(queue);
    if (isCounted) this.#rotation.spend(member.tenant, queue.active, elapsedMs);
    if (lane === null) return;
    if (lane.work.ready.size === 0 && lane.work.from === null) this.#rotation.close(lane);
    else if (!this.#isByAge) this.#rotation.move(lane);
  }

  /** Returns the lane's next queue, or null if the lane has changed instead. */
  #nextIn(lane: OpenLane<LaneWork>, now: Instant): KeyQueue | null {
    const { work, tenant } = lane;
    if (work.from !== null && work.first === null) {
      work.first = this.#backlog.firstIn(lane, work.from, this.#host.isStopped);
      work.from = work.first?.at ?? null;
    }
    const limit = work.first === null ? null : this.#loadLimitOf(tenant);
    const [member, stored] = [work.ready.first, limit === null ? work.first : null];
    const stamp = Math.min(member?.dueMs ?? Infinity, stored === null ? Infinity : stampAt(stored));
    this.#wasFull ||= limit === 'stateMiB';
    if (stamp === Infinity) this.#rotation[limit === null ? 'close' : 'hold'](lane);
    else if (this.#isByAge && stamp > lane.place) this.#rotation.move(lane, stamp);
    else if (member?.dueMs === stamp && !isAtGap(member.queue)) return member.queue;
    else if (member?.dueMs === stamp) this.#fillGap(member, now);
    else if (stored !== null) this.#openQueueOf(stored, work, now);
    return null;
  }

  /** A key has the rank of its oldest waiting event. Within a lane, begun work goes first. */
  #assignLane(member: OpenQueue): void {
    const { queue, tenant } = member;
    // Behind a backlog, most new queues leave memory before their turn. Their keys' stored events are in their lanes anyway.
    const isNew = queue.first === queue.cursor && queue.first?.hasCredit === true && member.passed.length === 0;
    const mustRead = isAtGap(queue) && !(isNew && !member.hasRead && this.#backlog.byTenant.has(tenant));
    const stored = mustRead ? this.#gapOf(member, 1)[0] : undefined;
    if (stored === undefined && mustRead) queue.mayHaveGap = false;
    if (stored === undefined && queue.cursor === null) return;
    const { priority, stamp } = stored?.stored.rank ?? queue.cursor?.rank ?? NO_RANK;
    const place = stored === undefined && queue.cursor?.kind.hasHeadStart ? stamp - HEAD_START : stamp;
    member.lane = this.#openLane({ tenant, priority }, place);
    member.lane.work.ready.add(place, member);
  }

  // From the store

  #openQueueOf(entry: LaneEntry, work: LaneWork, now: Instant): void {
    const event = this.#backlog.eventAt(entry);
    work.from = positionAfter(entry);
    work.first = null;
    if (event === null) return;
    const delivery = deliveryIn(event.stored.text ?? '');
    const queue = this.#host.open(delivery.key, event.partition, now);
    if (queue.key === null) return this.#host.load(queue, [event], now);
    const member = this.#memberOf(queue);
    if (!member.passed.some(({ at }) => at === entry.at)) member.passed = [...member.passed, entry];
    member.isDropping = this.#host.willDrop(delivery, now);
    queue.mayHaveGap = true;
    if (isAtGap(queue) && queue.active === 0) this.#fillGap(member, now);
  }

  #fillGap(member: OpenQueue, now: Instant): void {
    const { queue } = member;
    const page = member.isDropping ? PAGE_MAX : Math.min(PAGE_MAX, queue.length - queue.credits);
    const size = Math.max(this.#fairness.runMax, page);
    const events = this.#gapOf(member, size + 1);
    member.hasRead = true;
    queue.mayHaveGap = events.splice(size).length > 0;
    member.passed = member.passed.filter((entry) => !events.some(({ stored }) => stored.id === placeAt(entry).id));
    this.#host.load(queue, events, now);
  }

  #gapOf({ queue: { key }, tenant }: OpenQueue, limit: number): WaitingEvent[] {
    // Operators have replaced a handler that left a backlog.
    if (this.#host.by === 'partition') return this.#backlog.eventsIn(Number(key?.split(' ')[1]), limit);
    return this.#backlog.byTenant.has(tenant) ? this.#backlog.eventsOf(key, limit) : [];
  }

  #loadLimitOf(tenant: string): 'outage' | 'stateMiB' | null {
    if (this.#outages.of(tenant) >= OUTAGES_MAX) return 'outage';
    return this.#host.isFull() ? 'stateMiB' : null;
  }

  #loadLanes(): void {
    for (const lane of this.#backlog.load()) Object.assign(this.#openLane(lane, 0).work, { from: '', first: null });
    this.#mustLoad = false;
  }

  #releaseAll(): void {
    for (const lane of this.#rotation.lanes()) this.#rotation.open(lane);
    this.#wasFull = false;
  }

  #rewind(entry: LaneEntry): void {
    const { work } = this.#openLane(entry, stampAt(entry));
    if (work.from === null || entry.at <= work.from) Object.assign(work, { from: entry.at, first: null });
  }

  // To the store

  /**
   * Moves the queues that wait to the store: after one or two `LONG_WAIT_MS`, or at once if they are in the way.
   * @param needsRoom  whether credits are short
   */
  shelve(elapsedMs: number, needsRoom: boolean): void {
    const isUrgent = needsRoom || this.waiting >= WAITING_MAX;
    if (this.waiting === 0 || (!isUrgent && elapsedMs < this.#shelveAtMs)) return;
    const queues = [...this.#longWaiting, ...(isUrgent ? this.#waiting : [])];
    // Without the settings, it only works off what an earlier handler has read ahead.
    const readsAhead = this.#fairness.priorities || !this.#isByAge;
    this.#longWaiting = isUrgent ? new TransientSet() : this.#waiting;
    this.#waiting = new TransientSet();
    this.#shelveAtMs = elapsedMs + LONG_WAIT_MS;
    for (const queue of queues) {
      const { first, cursor, last, lastStored } = queue;
      if (readsAhead && last !== lastStored && !hasOnlyHeadStarts(queue)) this.#host.store(queue);
      if (first === cursor && lastStored !== null && queue !== this.#next) this.unload(queue);
    }
  }

  /** Call it instead of `shelve`. Otherwise `nextMs` stays in the past, and the caller never sleeps. */
  postponeShelving(elapsedMs: number): void {
    if (elapsedMs >= this.#shelveAtMs) this.#shelveAtMs = elapsedMs + LONG_WAIT_MS;
  }

  /** Drops the queue's stored events from memory, as far as they can be read again. */
  unload(queue: KeyQueue): void {
    const events = this.#host.by === 'key' ? unloadableOf(queue) : [];
    const homes = new Set<number>();
    for (const { stored } of events) {
      if (stored?.rank === undefined) continue;
      const { home, id, rank } = stored;
      this.#backlog.release(stored);
      if (!homes.has(home)) this.#rewind(laneEntryOf({ tenant: tenantOf(queue.key), partition: home, id, ...rank }));
      homes.add(home);
    }
    if (events.length === 0) return;
    queue.mayHaveGap = queue.key !== null;
    this.#host.unload(queue, events);
  }

  #endWait(queue: KeyQueue): void {
    if (!this.#waiting.delete(queue)) this.#longWaiting.delete(queue);
  }

  get #isByAge(): boolean {
    return this.#fairness.perTenant === null;
  }

  /** By age, a lane's place is at most its oldest stamp, and `#nextIn` corrects it. */
  #openLane(lane: Lane, stamp: number): OpenLane<LaneWork> {
    const open = this.#rotation.open(lane);
    if (this.#isByAge && stamp < open.place) this.#rotation.move(open, stamp);
    return open;
  }

  #memberOf(queue: KeyQueue): OpenQueue {
    // Only this method sets it.
    if (queue.member !== null) return queue.member as OpenQueue;
    const tenant = tenantOf(queue.key);
    const member = {
      queue,
      tenant,
      lane: null,
      running: 0,
      outages: 0,
      passed: [],
      hasRead: false,
      isDropping: false,
      dueMs: 0,
      order: 0,
      heapPosition: -1,
    };
    queue.member = member;
    queue.mayHaveGap = queue.key !== null;
    return member;
  }
}

/** They go first in their lane and hold no credits, so storing them would only delay them. */
function hasOnlyHeadStarts({ cursor, mayHaveGap }: KeyQueue): boolean {
  let event = cursor;
  while (event?.kind.hasHeadStart) event = event.next;
  return event === null && !mayHaveGap;
}
