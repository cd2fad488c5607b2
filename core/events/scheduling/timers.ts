/**
 * Puts the timers of keys into one order of time with their events (E86). Owned by `Scheduler`.
 *
 * A producer's timestamps can be anything, so the order goes by offsets. When a timer comes due, the caller notes where its
 * partition ends (`markEnd`). Once the partition is read up to there, the partition's clock moves to the time of that mark, and the
 * timers that were due by then join the queues of their keys.
 *
 * After the topic has grown or changed, a key's events arrive in another partition than the one that set its timer. While such a timer
 * is overdue, the timers of its partition wait for both clocks.
 *
 * A key has one pending timer, for the earliest time in its committed record, and only once that is due: the others are in the store,
 * unless an event would overtake them (`takeFurther`). Which of its timers fires, if any, is decided only when
 * it is next in the key's queue (E84). The outcome of a task is a pending timer of its own, which is due when the task ended.
 */

import { Fifo } from '../../kit/fifo.ts';
import { TransientMap } from '../../kit/transient-map.ts';
import type { Delivery } from '../contracts.ts';
import { firingMsOf, isFiring } from '../state/key-record.ts';
import { taskOfEvent } from '../tasks/task-record.ts';
import { DueQueue } from './due-queue.ts';
import { PendingEvent, type StatusCounts } from './pending-event.ts';
import { WORK_KINDS } from './work-kinds.ts';

/** Dropping old marks only delays timers. */
const MARKS_MAX = 4096;

export interface KeyAddress {
  readonly partition: number;
  readonly key: string;
}

export class PendingTimer extends PendingEvent {
  readonly key: string;
  /** When the earliest timer in the key's committed record is due; null if it has none. */
  nextMs: number | null = null;
  /** The partition that has that record now. */
  nextPartition: number;
  /** While it is in its key's queue: each of the key's timers that was due by this time has a firing there. */
  coveredMs = Number.NEGATIVE_INFINITY;
  /** For an outcome: identifies its task. */
  taskName = '';

  constructor({ partition, key }: KeyAddress, kind = WORK_KINDS.timer) {
    super(partition, null, kind);
    this.key = key;
    this.nextPartition = partition;
  }
}

/** What the store knows of a key's timers. Neither method throws. */
export interface StoredTimers {
  /** When the timers in its committed record are due, the earliest first. */
  timesOf(key: string): readonly number[];
  /** The times of its firings in the backlog. */
  firingsOf(key: string): readonly number[];
}

/** Timers that are due, and have not joined their queues. */
export interface OverdueTimers {
  readonly count: number;
  /** Of the earliest one. */
  readonly dueMs: number;
  readonly partition: number;
  /** How many offsets it waits for; null if the end of its partition is not known yet. */
  readonly unread: number | null;
}

class PartitionTimers {
  readonly partition: number;
  /** The other partitions that its overdue timers wait for, and those whose timers wait for this one. */
  readonly awaited = new Set<PartitionTimers>();
  readonly waiters = new Set<PartitionTimers>();
  readonly overdue = new DueQueue<PendingTimer>();
  /** How many of those are outcomes. */
  overdueOutcomes = 0;
  /** Where the partition ended at what time, oldest first. */
  readonly marks = new Fifo<{ atMs: number; end: number }>();
  /** The scheduler has all events before this offset. */
  next = 0;
  /** So it has all that were stored by this time. */
  clockMs = Number.NEGATIVE_INFINITY;
  /** The time of the last mark, and the latest time at which a timer has come due. */
  markedMs = Number.NEGATIVE_INFINITY;
  latestDueMs = Number.NEGATIVE_INFINITY;
  /** The latest time that `awaitClock` has asked for. */
  awaitedMs = Number.NEGATIVE_INFINITY;

  constructor(partition: number) {
    this.partition = partition;
  }

  /** The partition whose clock releases its timers. */
  get slowest(): PartitionTimers {
    let slowest: PartitionTimers = this;
    for (const other of this.awaited) if (other.clockMs < slowest.clockMs) slowest = other;
    return slowest;
  }
}

export class Timers {
  /** Where the default partitioner puts the key now; null if that partition is not read here. */
  partitionOfKey: (key: string) => number | null = () => null;
  stored: StoredTimers = { timesOf: () => [], firingsOf: () => [] };
  readonly #counts: StatusCounts;
  readonly #due: DueQueue<PendingEvent>;
  readonly #byKey = new Map<string, PendingTimer>();
  /** Unfinished outcomes by their tasks. Those that have not joined their queues also by key, the earliest first. */
  readonly #outcomes = new TransientMap<string, PendingTimer>();
  readonly #outcomesByKey = new Map<string, Set<PendingTimer>>();
  readonly #partitions = new Map<number, PartitionTimers>();
  /** Partitions with overdue timers that wait for a mark, or for the events before it. */
  readonly #behind = new Set<number>();
  /** Partitions with overdue timers that may join their queues. They alternate. */
  readonly #released = new Set<PartitionTimers>();

  constructor(counts: StatusCounts, due: DueQueue<PendingEvent>) {
    this.#counts = counts;
    this.#due = due;
  }

  /** The partitions for which the caller has to call `markEnd` and `readTo`. */
  get behind(): ReadonlySet<number> {
    return this.#behind;
  }

  /** The outcomes of tasks that the scheduler has. */
  get outcomes(): number {
    return this.#outcomes.size;
  }

  get hasReleased(): boolean {
    return this.#released.size > 0;
  }

  /** Null if no timer is overdue. */
  get overdue(): OverdueTimers | null {
    let earliest: OverdueTimers | null = null;
    for (const { overdue, slowest } of this.#partitions.values()) {
      const { partition, marks, next, clockMs } = slowest;
      const dueMs = overdue.first?.dueMs ?? Infinity;
      if (dueMs >= (earliest?.dueMs ?? Infinity)) continue;
      const end = dueMs <= clockMs ? next : [...marks.items()].find(({ atMs }) => atMs >= dueMs)?.end;
      earliest = {
        count: this.#counts.events.overdue,
        dueMs,
        partition,
        unread: end === undefined ? null : end - next,
      };
    }
    return earliest;
  }

  /** Whether a timer has come due since the partition's last mark. */
  needsMark(partition: number): boolean {
    const { latestDueMs, markedMs } = this.#of(partition);
    return latestDueMs > markedMs;
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  overdueIn(partition: number): number {
    return this.#partitions.get(partition)?.overdue.size ?? 0;
  }

  /**
   * Like `overdueIn`, but does not count the outcomes of tasks. A task adds its outcome without checking for room, so counting
   * outcomes could leave no room for timers.
   */
  overdueTimersIn(partition: number): number {
    return this.overdueIn(partition) - (this.#partitions.get(partition)?.overdueOutcomes ?? 0);
  }

  /** A key's record was committed or loaded. @param nextMs  when its earliest timer is due; null if it has none */
  set(address: KeyAddress, nextMs: number | null): void {
    const known = this.#byKey.get(address.key);
    if (known !== undefined) {
      if (known.nextMs === nextMs && known.nextPartition === address.partition) return;
      known.nextMs = nextMs;
      known.nextPartition = address.partition;
      // One that is in its key's queue stays there, and is armed again when it has finished.
      if (known.queue !== null) return;
      this.#remove(known);
    }
    if (nextMs === null) return;
    const timer = this.add(address);
    timer.nextMs = nextMs;
    this.#counts.move(timer, 'arm');
    this.#due.add(nextMs, timer);
  }

  /** Creates the key's timer, with the status `new`. */
  add(address: KeyAddress): PendingTimer {
    const timer = new PendingTimer(address);
    this.#byKey.set(address.key, timer);
    return timer;
  }

  /** Creates an outcome, with the status `new`. */
  addOutcome(delivery: Delivery): PendingTimer {
    const outcome = new PendingTimer({ partition: delivery.partition, key: delivery.key ?? '' }, WORK_KINDS.outcome);
    outcome.delivery = delivery;
    outcome.taskName = taskNameOf(delivery);
    this.#outcomes.set(outcome.taskName, outcome);
    return outcome;
  }

  /** @returns null if the task's outcome is here already */
  armOutcome(delivery: Delivery, endedMs: number): PendingTimer | null {
    if (this.#outcomes.has(taskNameOf(delivery))) return null;
    const outcome = this.addOutcome(delivery);
    this.#outcomesByKey.set(outcome.key, (this.#outcomesByKey.get(outcome.key) ?? new Set()).add(outcome));
    this.#counts.move(outcome, 'arm');
    this.#due.add(endedMs, outcome);
    return outcome;
  }

  /** It no longer stands for its task, so another can. */
  forgetOutcome(outcome: PendingEvent): void {
    if (outcome instanceof PendingTimer && this.#outcomes.get(outcome.taskName) === outcome)
      this.#outcomes.delete(outcome.taskName);
  }

  /** Drops those that match, except the ones in the queues of their keys, which the scheduler drops. */
  dropOutcomes(matches: (outcome: PendingTimer) => boolean): void {
    for (const [name, outcome] of this.#outcomes.entries()) {
      if (!matches(outcome)) continue;
      this.#outcomes.delete(name);
      if (outcome.status === 'armed' || outcome.status === 'overdue') this.#remove(outcome);
    }
  }

  /** The timer has left the scheduler's due queue. */
  onDue(timer: PendingTimer): void {
    const timers = this.#of(timer.partition);
    this.#counts.move(timer, 'wake');
    timers.overdue.add(timer.dueMs, timer);
    if (timer.kind === WORK_KINDS.outcome) timers.overdueOutcomes += 1;
    timers.latestDueMs = Math.max(timers.latestDueMs, timer.dueMs);
    const present = this.#of(this.partitionOfKey(timer.key) ?? timer.partition);
    if (present !== timers) timers.awaited.add(present);
    for (const other of timers.awaited) {
      other.waiters.add(timers);
      other.latestDueMs = Math.max(other.latestDueMs, timers.latestDueMs);
      this.#reschedule(other);
    }
    this.#reschedule(timers);
  }

  /** The timer waits in the store now, which lists the key's next one after it. */
  onUnloaded(timer: PendingTimer): void {
    timer.nextMs = null;
    this.onFinished(timer);
  }

  onFinished(timer: PendingTimer): void {
    if (timer.kind === WORK_KINDS.outcome) return this.forgetOutcome(timer);
    const { key, nextPartition: partition, nextMs } = timer;
    if (this.#byKey.get(key) !== timer) return;
    this.#byKey.delete(key);
    this.set({ partition, key }, nextMs);
  }

  /** All events that were stored in the partition by `atMs` are before the offset `end`. */
  markEnd(partition: number, mark: { readonly atMs: number; readonly end: number }): void {
    const timers = this.#of(partition);
    const last = timers.marks.size === 0 ? undefined : timers.marks.peek(timers.marks.size - 1);
    // The mark of the start may lie behind a transaction that is still open.
    if (last !== undefined && last.end >= mark.end) Object.assign(last, mark);
    else timers.marks.push({ ...mark });
    if (timers.marks.size > MARKS_MAX) timers.marks.shift();
    timers.markedMs = mark.atMs;
    this.readTo(partition, 0);
  }

  /** Like `markEnd`, for the time at which the process started. Call it before the partition's first delivery. */
  markStart(partition: number, mark: { readonly atMs: number; readonly end: number }): void {
    const { marks, markedMs } = this.#of(partition);
    // It would set the partition's clock back.
    if (markedMs < mark.atMs) marks.push({ ...mark });
  }

  /** The scheduler has all events of the partition before the offset `next`. */
  readTo(partition: number, next: number): void {
    const timers = this.#of(partition);
    const { marks } = timers;
    timers.next = Math.max(timers.next, next);
    for (let mark = marks.peek(); mark !== undefined && mark.end <= timers.next; mark = marks.peek()) {
      timers.clockMs = mark.atMs;
      marks.shift();
      for (const one of [timers, ...timers.waiters]) this.#reschedule(one);
    }
  }

  /** All of the partition's events before this offset have reached the scheduler. It is 0 until the first one has. */
  nextOf(partition: number): number {
    return this.#partitions.get(partition)?.next ?? 0;
  }

  /** The partition's clock: a timer that was due by then may fire. */
  clockOf(partition: number): number {
    return this.#of(partition).slowest.clockMs;
  }

  /**
   * Keeps the place of a due timer that stays in the store: its key's partitions are marked as if it were here.
   * @returns whether the key's events from before that time have all reached the scheduler
   */
  awaitClock({ partition, key }: KeyAddress, dueMs: number): boolean {
    const both = [this.#of(partition), this.#of(this.partitionOfKey(key) ?? partition)];
    const behind = both.filter(({ clockMs }) => clockMs < dueMs);
    for (const timers of behind) {
      timers.awaitedMs = Math.max(timers.awaitedMs, dueMs);
      timers.latestDueMs = Math.max(timers.latestDueMs, dueMs);
      this.#reschedule(timers);
    }
    return behind.length === 0;
  }

  /** Removes and returns the next timer that is ready to be queued, or null. */
  takeReleased(): PendingTimer | null {
    const timers: PartitionTimers | undefined = this.#released.values().next().value;
    const timer = timers?.overdue.first;
    if (timers === undefined || timer === undefined) return null;
    if (this.#released.size > 1) this.#released.delete(timers);
    return this.#take(timer, timers);
  }

  /** Takes the key's earliest timer or outcome if it goes before the key's next delivery from this partition. */
  takeDueBefore({ partition, key }: KeyAddress): PendingTimer | null {
    const own = this.#byKey.get(key);
    const [outcome] = this.#outcomesByKey.get(key) ?? [];
    const timer = own?.status === 'overdue' && own.dueMs <= (outcome?.dueMs ?? Infinity) ? own : outcome;
    if (timer?.status !== 'overdue') return null;
    const clockMs = Math.max(this.#of(partition).clockMs, this.clockOf(timer.partition));
    return timer.dueMs <= clockMs ? this.#take(timer, this.#of(timer.partition)) : null;
  }

  /** Whether a firing of the key waits, in its queue or in the backlog. The key's next timer is armed only after that. */
  hasFiring(key: string): boolean {
    return this.#byKey.get(key)?.queue != null || this.stored.firingsOf(key).length > 0;
  }

  /**
   * A firing stands for one timer. So a delivery that joins the queue behind it would overtake the key's other overdue timers.
   * @param queued  lists the key's queue
   * @returns a firing for each of those, with the status `new`
   */
  takeFurther(address: KeyAddress, queued: () => readonly PendingEvent[]): PendingTimer[] {
    const { partition, key } = address;
    const own = this.#byKey.get(key);
    const { clockMs } = this.#of(partition);
    const coveredMs = own?.coveredMs ?? Number.NEGATIVE_INFINITY;
    if (clockMs === coveredMs) return [];
    if (own !== undefined) own.coveredMs = clockMs;
    const due = this.stored.timesOf(key).filter((atMs) => atMs <= clockMs);
    // The queue may be long.
    if (due.every((atMs) => atMs <= coveredMs)) return [];
    const outsideBacklog = queued()
      .filter(({ kind, stored }) => kind === WORK_KINDS.timer && stored?.rank === undefined)
      .filter(({ status, delivery }) => status !== 'revoked' && delivery.key === key && isFiring(delivery));
    const firings = [...this.stored.firingsOf(key), ...outsideBacklog.map(({ delivery }) => firingMsOf(delivery))];
    return withoutFiring(due, firings).map((dueMs) => Object.assign(new PendingTimer(address), { dueMs }));
  }

  /** Takes a key's due timer without waiting for its partition's clock. Null if an outcome of the key may go first. */
  takeEarly(address: KeyAddress, dueMs: number): PendingTimer | null {
    if (this.#outcomesByKey.has(address.key)) return null;
    this.set(address, dueMs);
    const timer = this.#byKey.get(address.key);
    if (timer?.status === 'armed') {
      this.#due.remove(timer);
      this.onDue(timer);
    }
    return timer?.status === 'overdue' ? this.#take(timer, this.#of(timer.partition)) : null;
  }

  /** About how many offsets it waits for. Null if the end of its partition is not known yet. */
  unreadBefore({ status, partition, dueMs }: PendingTimer): number | null {
    if (status === 'armed') return null;
    if (status !== 'overdue') return 0;
    const { marks, next, clockMs } = this.#of(partition).slowest;
    if (dueMs <= clockMs) return 0;
    const last = marks.size === 0 ? undefined : marks.peek(marks.size - 1);
    return last === undefined ? null : last.end - next;
  }

  /** Takes an outcome without waiting for its partition's clock. Null if it has left, or an earlier outcome of its key goes first. */
  takeOutcome(outcome: PendingTimer): PendingTimer | null {
    const [first] = this.#outcomesByKey.get(outcome.key) ?? [];
    if (first !== outcome || outcome.status !== 'overdue') return null;
    return this.#take(outcome, this.#of(outcome.partition));
  }

  /** After the wall clock was set back, the marks lie in the future, and would cover events that are still to come. */
  forgetMarks(): void {
    for (const timers of this.#partitions.values()) {
      timers.marks.drain();
      timers.overdueOutcomes = 0;
      timers.clockMs = timers.markedMs = timers.latestDueMs = timers.awaitedMs = Number.NEGATIVE_INFINITY;
      for (const timer of [...timers.overdue.items]) {
        timers.overdue.remove(timer);
        this.#counts.move(timer, 'arm');
        this.#due.add(timer.dueMs, timer);
      }
      this.#reschedule(timers);
    }
  }

  /** Drops its timers, except those in the queues of their keys, which the scheduler drops. */
  dropPartition(partition: number): void {
    const timers = this.#of(partition);
    this.dropOutcomes((outcome) => outcome.partition === partition);
    for (const timer of this.#byKey.values()) {
      if (timer.nextPartition === partition) timer.nextMs = null;
      if (timer.partition !== partition) continue;
      if (timer.queue === null) this.#remove(timer);
      else this.#byKey.delete(timer.key);
    }
    for (const waiter of timers.waiters) {
      waiter.awaited.delete(timers);
      this.#reschedule(waiter);
    }
    this.#partitions.delete(partition);
    this.#behind.delete(partition);
    this.#released.delete(timers);
  }

  #remove(timer: PendingTimer): void {
    if (timer.status === 'overdue') this.#take(timer, this.#of(timer.partition));
    else this.#due.remove(timer);
    this.#counts.move(timer, 'drop');
    if (timer.kind === WORK_KINDS.outcome) this.#unlist(timer);
    else this.#byKey.delete(timer.key);
  }

  #unlist(outcome: PendingTimer): void {
    const ofKey = this.#outcomesByKey.get(outcome.key);
    if (ofKey?.delete(outcome) && ofKey.size === 0) this.#outcomesByKey.delete(outcome.key);
  }

  #take(timer: PendingTimer, timers: PartitionTimers): PendingTimer {
    if (timer.kind === WORK_KINDS.outcome) {
      this.#unlist(timer);
      timers.overdueOutcomes -= 1;
    }
    timers.overdue.remove(timer);
    this.#reschedule(timers);
    return timer;
  }

  #reschedule(timers: PartitionTimers): void {
    const { partition, overdue, awaited, waiters, clockMs, latestDueMs, awaitedMs } = timers;
    const neededMs = overdue.size + waiters.size > 0 ? latestDueMs : awaitedMs;
    if (neededMs > clockMs) this.#behind.add(partition);
    else this.#behind.delete(partition);
    if ((overdue.first?.dueMs ?? Infinity) <= timers.slowest.clockMs) this.#released.add(timers);
    else this.#released.delete(timers);
    if (overdue.size > 0) return;
    for (const other of awaited) {
      awaited.delete(other);
      other.waiters.delete(timers);
      this.#reschedule(other);
    }
  }

  #of(partition: number): PartitionTimers {
    let timers = this.#partitions.get(partition);
    if (timers === undefined) {
      timers = new PartitionTimers(partition);
      this.#partitions.set(partition, timers);
    }
    return timers;
  }
}

/** Each firing takes the earliest timer that is left, if that was due by its time. @returns the times of the others */
function withoutFiring(timers: readonly number[], firings: readonly number[]): readonly number[] {
  let taken = 0;
  for (const atMs of firings.toSorted((a, b) => a - b)) if ((timers[taken] ?? Infinity) <= atMs) taken += 1;
  return timers.slice(taken);
}

/** A later task may have the same ref, and after a seek the same id. */
function taskNameOf({ event }: Delivery): string {
  return `${event.id} ${taskOfEvent(event)?.ref}`;
}
