/**
 * Decides which event may start. Events and timers of one key run one after another, those of different keys side by side.
 *
 * A state machine without a clock: pending-event.ts has the statuses and their transitions. Deliveries come in (`offer`), and runs go
 * out (`takeRun`): the next events of one key. Each comes back with a result (`end`, and `finish` after its commit), for a `retry`,
 * unstarted (`putBack`), or as poison (`park`). A key's next event starts when the one before has its result, without waiting for the
 * commit. If that is refused, the later results are stale (`invalidateAfter`), and their events run again.
 *
 * Whatever waits for a time in memory is in one due queue: delayed events, timers, retries and throttled keys.
 * Ready queues start first come, first served, unless tenants or priorities decide: see fair/fair-queues.ts.
 * For operators, a run of ordinary events is one entry of its queue, and counts as all of them: see ranges.ts.
 * The rules are E1, E23 to E27, E80 to E86, E640 and E641 in core/SPEC.md.
 *
 * A *credit* is room for one event whose offset is not committed. The intake pulls no more events than there are free credits.
 */

import { type InvariantViolation, invariant } from '../../kit/assert.ts';
import { Fifo } from '../../kit/fifo.ts';
import type { DeadLetter, Delivery } from '../contracts.ts';
import { type Instant, isExpired, timesOf } from '../envelope/event-times.ts';
import type { KeyMatcher } from '../envelope/key-selection.ts';
import { firingOf, isFiring } from '../state/key-record.ts';
import { AS_DELAYED, deliveryIn, isBackoffIn, type StoredEvent, type WaitingEvent } from '../state/record-format.ts';
import { STAMPS_PER_MS } from '../tenants/lane.ts';
import { CancelMarks } from './cancel-marks.ts';
import { DueQueue } from './due-queue.ts';
import type { Backlog } from './fair/backlog.ts';
import { FairQueues } from './fair/fair-queues.ts';
import { isAtGap, isBehindGap, isOnlyNew } from './fair/gap.ts';
import type { Fairness } from './fair/ranks.ts';
import { AttemptLimiter, type HandlingLimits, NO_LIMITS } from './handling-limits.ts';
import { IndexPlan, type IndexPolicy, LONG_WAIT_MS } from './index-plan.ts';
import { type KeyQueue, KeyQueues, queueOf } from './key-queue.ts';
import { ParkedEvents, type ParkedSelection, type Poison } from './parked-events.ts';
import { PendingEvent, type Status, StatusCounts, type Totals } from './pending-event.ts';
import type { Retry } from './poison.ts';
import { Ranges } from './ranges.ts';
import { checkScheduler } from './scheduler-invariants.ts';
import type { LimiterMember } from './shared-limiter.ts';
import { type KeyAddress, PendingTimer, Timers } from './timers.ts';
import { UnfinishedEvents } from './unfinished.ts';
import { kindOfStored, WORK_KINDS } from './work-kinds.ts';

/** While more queues than this are ready, delayed events that are due wait in the due queue, where they are smaller. */
const READY_MAX = 4096;
/** Due timers fill the ready list up to this length, so a new event never waits behind more of them. */
const READY_TIMERS_MAX = 256;
/** Timers and events from the index hold no credits. While this many of their results wait for a commit, nothing starts. */
const COMMITTING_MAX = 4096;
/** The part of `storedBytesMax` that events may fill while nothing succeeds. */
const OUTAGE_BYTES_SHARE = 0.25;
/** A larger step between the two clocks means that the wall clock was set. */
const CLOCK_STEP_MS = 100;
/** A shorter backoff counts as this long, so that retries without a delay add up too. */
const BACKOFF_MS_MIN = 100;

export interface SchedulerSettings {
  readonly topic: string;
  readonly limits: HandlingLimits;
  /** The named limiter that the handler's calls count against. */
  readonly shared: LimiterMember | null;
  /** With `partition`, all events of a partition share one queue. */
  readonly by: 'key' | 'partition';
  /** With so many delayed events outside the index, further ones are stored even if they are due soon. */
  readonly setAsideMax: number;
  /** Whether `notbefore` and `expiresat` count. */
  readonly hasTimes: boolean;
  /** Whether timers fire. */
  readonly hasTimers: boolean;
  /** The type of the events that start a run: see `HandlerRunner.startOn`. */
  readonly startOn?: string | undefined;
  readonly index: IndexPolicy;
  /** Orders the ready queues by tenant and priority, and needs `backlog`. If null, they start first come, first served. */
  readonly fairness: Fairness | null;
  readonly backlog: Backlog | null;
  /** With more bytes of stored events in memory, those in the backlog stay there. */
  readonly storedBytesMax: number;
}

const DEFAULTS: SchedulerSettings = Object.freeze({
  topic: '',
  limits: NO_LIMITS,
  shared: null,
  by: 'key',
  setAsideMax: 1000,
  hasTimes: true,
  hasTimers: false,
  index: 'nothing',
  fairness: null,
  backlog: null,
  storedBytesMax: Infinity,
});

/** Orders the backlog that an earlier handler with tenants or priorities has left, if the current one has neither. */
const BY_AGE: Fairness = { perTenant: null, priorities: false, runMax: 16, warn: () => {} };

/** An event as it was when `dropKeys` dropped it. Its offset and its record in the index are still to be committed. */
export type DroppedEvent = Pick<PendingEvent, 'delivery' | 'partition' | 'stored' | 'hasCredit'>;

export class Scheduler {
  /** How far the clock was set back, during downtime, since the event was stored. */
  gapOf = (_stored: StoredEvent): number => 0;
  readonly index = new IndexPlan();
  readonly parked = new ParkedEvents();
  /** Events that these cover are cancelled when they arrive. */
  readonly marks = new CancelMarks();
  /** Cancelled events that are not finished. */
  readonly cancelled = new Set<PendingEvent>();
  /** While this is true, nothing starts except the timers of `letTimerPass`. */
  areStartsBlocked = false;
  /** How many requests have joined their key's queue since the start. */
  requestsJoined = 0;
  /** Called at the end of `finish`. */
  onFinished: ((event: PendingEvent) => void) | null = null;
  /** Called before `offer` takes a delivery, so that a command can go first. */
  onOffering: ((delivery: Delivery) => void) | null = null;
  readonly #counts = new StatusCounts();
  readonly #queues = new KeyQueues();
  /** Queues that may start, first come, first served. */
  readonly #ready = new Fifo<KeyQueue>();
  /** Queues whose timers go first. A queue that was in `#ready` before stays there too. */
  readonly #passing = new Set<KeyQueue>();
  readonly #due = new DueQueue<PendingEvent>();
  /** Counts the events in each status. */
  readonly counts: Readonly<Record<Exclude<Status, 'new' | 'done'>, number>> = this.#counts.events;
  readonly totals: Totals = this.#counts;
  readonly timers = new Timers(this.#counts, this.#due);
  readonly unfinished = new UnfinishedEvents(this.#counts, this.#queues, this.#due);
  readonly ranges = new Ranges(this.#queues, this.cancelled);
  /** Has, for each partition that is about to move, the functions that end the holds of its queues. */
  readonly #leaving = new Map<number, (() => void)[]>();
  #fair: FairQueues | null = null;
  #settings = DEFAULTS;
  #limiter = new AttemptLimiter(NO_LIMITS);
  #expired: PendingEvent[] = [];
  #sequence = 0;
  /** Wall time minus elapsed time, as last seen. */
  #clockOffsetMs: number | null = null;

  /** @param onViolation  see `StatusCounts` */
  constructor(settings: Partial<SchedulerSettings> = {}, onViolation?: (violation: InvariantViolation) => void) {
    if (onViolation !== undefined) this.#counts.onViolation = onViolation;
    this.configure(settings);
  }

  /** Counts the queues that wait for nothing but a slot, or for the common limits. */
  get ready(): number {
    return this.#fair?.ready ?? this.#ready.size;
  }

  /** False only if `peek` would find nothing. */
  get mayHaveNext(): boolean {
    return this.#ready.size + this.#passing.size > 0 || this.#fair !== null || this.timers.hasReleased;
  }

  /** Counts the timers of `letTimerPass` that have not started. */
  get passing(): number {
    return this.#passing.size;
  }

  /** Whether delayed events that are due should stay where they are. */
  get isCrowded(): boolean {
    return (this.#fair === null ? this.#ready.size : this.#fair.waiting + this.index.wanted) >= READY_MAX;
  }

  /** Orders the ready queues by tenant and priority. It is null while they start first come, first served. */
  get fair(): FairQueues | null {
    return this.#fair;
  }

  get shared(): LimiterMember | null {
    return this.#settings.shared;
  }

  /** Whether delayed events are due and wait for room in the ready list. New deliveries would overtake them. */
  isOverdue(wallMs: number): boolean {
    return this.#isDueHeldUp && (this.#due.first?.dueMs ?? Infinity) <= wallMs;
  }

  /** Counts the events that wait for their `notbefore` or a backoff, without those that are due and wait for room in the ready list. */
  delayedAfter(wallMs: number): number {
    if (!this.isOverdue(wallMs)) return this.counts.delayed + this.counts.retrying;
    return this.#due.items.filter(
      ({ status, dueMs }) => dueMs > wallMs && (status === 'delayed' || status === 'retrying'),
    ).length;
  }

  /** Milliseconds until `wake` has something to do, or the rate allows a start; null if nothing waits for a time. */
  waitMs({ elapsedMs, wallMs }: Instant): number | null {
    const waitMs = Math.min(
      this.#isDueHeldUp ? Infinity : (this.#due.first?.dueMs ?? Infinity) - wallMs,
      (this.#fair?.nextMs ?? Infinity) - elapsedMs,
      ((this.ready === 0 ? null : this.#limiter.nextMs(elapsedMs)) ?? Infinity) - elapsedMs,
    );
    return waitMs === Infinity ? null : Math.max(0, waitMs);
  }

  /**
   * Applies the settings of a new handler. Nothing may be running. Retries keep their time and their attempt; parked events start
   * again, because the new handler may cope with them.
   */
  configure(settings: Partial<SchedulerSettings>): void {
    invariant(this.#counts.out === this.#expired.length, 'E38: nothing is out when the handler changes', {
      out: this.#counts.out,
    });
    const { by } = this.#settings;
    this.ranges.isOn = false;
    this.#settings = { ...DEFAULTS, ...settings };
    this.#limiter = new AttemptLimiter(this.#settings.limits);
    this.unfinished.by = this.#settings.by;
    this.index.policy = this.#settings.index;
    this.unpark({});
    this.#endThrottling();
    for (const holds of this.#leaving.values()) holds.length = 0;
    for (const queue of this.#queues.all()) {
      // The calls that outlasted their timeout have ended with their runner.
      queue.holds = 0;
      this.#reschedule(queue);
    }
    if (by !== this.#settings.by) this.#regroup();
    this.#chooseOrder();
  }

  /** Applies new limits while events run (E322). Running calls, spent tokens and the pauses of tenants still count. */
  setLimits({ limits, fairness }: Pick<SchedulerSettings, 'limits' | 'fairness'>, elapsedMs: number): void {
    const [before, after] = [this.#settings.fairness?.perTenant, fairness?.perTenant];
    this.#settings = { ...this.#settings, limits, fairness };
    this.#limiter.setLimits(limits, elapsedMs);
    this.#endThrottling();
    if (before && after) this.#fair?.setLimits(after, elapsedMs);
    else if (before || after) this.#chooseOrder();
  }

  /** Without ranges, each event waits and starts by itself. Only queues of partitions, in their plain order, can have them. */
  allowRanges(areAllowed: boolean): void {
    this.ranges.isOn = areAllowed && this.#settings.by === 'partition' && this.#fair === null;
  }

  #endThrottling(): void {
    for (const event of this.#due.items.filter(({ status }) => status === 'throttled')) this.#resume(event);
  }

  #chooseOrder(): void {
    const { fairness, backlog } = this.#settings;
    if (fairness !== null || this.#fair !== null) this.#useOrder(fairness ?? (backlog?.bytes ? BY_AGE : null));
  }

  /** Looks for stored events that wait. Call it when partitions have arrived, or the store was loaded or swept. */
  findBacklog(): void {
    if (!this.#settings.backlog?.bytes) return this.#fair?.restart();
    if (this.#fair === null) return this.#useOrder(BY_AGE);
    this.#fair.restart();
    for (const queue of this.#queues.all()) {
      queue.mayHaveGap = queue.key !== null;
      this.#reschedule(queue);
    }
  }

  /** Takes deliveries, in the order of their offsets. */
  offer(deliveries: readonly Delivery[], now: Instant): void {
    const { hasTimes, hasTimers } = this.#settings;
    this.wake(now);
    for (const delivery of deliveries) {
      this.onOffering?.(delivery);
      if (hasTimers) this.#admitTimersBefore(delivery, now);
      const event = new PendingEvent(delivery.partition, delivery);
      if (event.isRange) {
        this.#joinRange(event, now);
        continue;
      }
      const times = timesOf(delivery.event);
      event.expiresAtMs = times.expiresAtMs;
      if (this.#cancelIfMarked(event, now)) continue;
      if (delivery.schemaFault !== undefined) this.#refuse(event, now);
      else if (hasTimes && isExpired(times, now.wallMs)) this.#expire(event, now);
      else if (hasTimes && (times.notBeforeMs ?? 0) > now.wallMs) this.#delay(event, times.notBeforeMs ?? 0, now);
      else this.#join(event, now);
    }
  }

  #joinRange(range: PendingEvent, now: Instant): void {
    invariant(this.ranges.isOn, 'E641: a range joins only while no event needs its own fate');
    range.expiresAtMs = null;
    this.#join(range, now);
  }

  /** Takes events from the index, by ascending id, before any delivery or timer of their partitions. */
  restore(waiting: Iterable<WaitingEvent>, now: Instant): void {
    this.#followClock(now);
    for (const { partition, stored, delivery = null } of waiting) {
      const isDelayed = stored.as === AS_DELAYED;
      const event = isDelayed
        ? new PendingEvent(partition, delivery, kindOfStored(delivery ?? stored.text ?? ''))
        : this.#revive(stored, partition);
      this.#store(event, stored);
      if (this.#cancelIfMarked(event, now)) continue;
      if (isDelayed) {
        this.#delay(event, stored.dueMs, now);
        continue;
      }
      event.attempt = stored.as;
      if (stored.as > 1 || stored.dueMs !== 0) event.backoffsMs = Infinity;
      const queue = this.#join(event, now);
      queue.lastStored = event;
      const dueMs = stored.dueMs - this.gapOf(stored);
      if (dueMs < stored.dueMs && stored.dueMs > now.wallMs) this.#storeAgain(event);
      if (dueMs <= now.wallMs || event.status !== 'queued') continue;
      event.isPostponed = !isBackoffIn(stored.text);
      this.#counts.move(event, 'retry');
      this.#due.add(dueMs, event);
    }
  }

  /** Moves everything whose time has come. Call it before `peek`. */
  wake(now: Instant): void {
    this.#followClock(now);
    this.#fair?.wake(now.elapsedMs);
    while (this.#due.items.length > 0 && !this.#isDueHeldUp) {
      const event = this.#due.takeDue(now.wallMs);
      if (event === undefined) break;
      if (event.status === 'delayed' && event.delivery.schemaFault !== undefined) this.#expire(event, now);
      else if (event.status === 'delayed') this.#join(event, now);
      else if (event.status === 'armed' && event instanceof PendingTimer) this.timers.onDue(event);
      else this.#resume(event);
    }
  }

  /** The event that `takeRun` would start with; null if none may start. */
  peek(now: Instant): PendingEvent | null {
    for (;;) {
      if (this.counts.committing - this.#counts.withCredit.committing >= COMMITTING_MAX) return null;
      const timer = this.#passing.size > 0 ? this.#peekPassing(now) : null;
      if (timer !== null || this.areStartsBlocked) return timer;
      while (this.timers.hasReleased && this.#hasRoomForTimer && this.#admitTimer(now));
      const queue = this.#fair === null ? this.#ready.peek() : this.#fair.peek(now);
      if (queue === 'again') continue;
      if (queue === undefined || this.#limiter.room(this.#counts.active, now.elapsedMs) <= 0) return null;
      if (this.#mayStart(queue, now))
        return this.#sharedFor(queue.cursor)?.room(now.elapsedMs) === 0 ? null : queue.cursor;
      this.#ready.shift();
      queue.isReady = false;
      this.#reschedule(queue);
    }
  }

  /**
   * Starts a due timer before all other keys (E384). Its key must have no earlier event in the topic or in the store.
   * @returns false if the key has other work first
   */
  letTimerPass(address: KeyAddress, dueMs: number, now: Instant): boolean {
    const { key } = address;
    this.wake(now);
    // Delayed events that are due may still be in the due queue.
    if (this.isOverdue(now.wallMs) && this.unfinished.pendingOf(key, 1)[0]?.status === 'delayed') return false;
    const known = this.#queues.find(key);
    if (known !== undefined) return this.#letPass(known);
    const timer = this.timers.takeEarly(address, dueMs);
    if (timer === null) return false;
    this.#passing.add(this.#queues.open(key, now.elapsedMs));
    this.#joinTimer(timer, now);
    return true;
  }

  /** Works like `letTimerPass`, for a key whose timer has moved to the backlog. It reads the store. */
  letStoredTimerPass(key: string, now: Instant): boolean {
    const known = this.#queues.find(key);
    if (known !== undefined) return known.first?.stored != null && this.#letPass(known);
    const [first] = this.#settings.backlog?.eventsOf(key, 1) ?? [];
    if (first === undefined || !isFiring(deliveryIn(first.stored.text ?? ''))) return false;
    this.#passing.add(this.#queues.open(key, now.elapsedMs));
    this.restore([first], now);
    return true;
  }

  #letPass(queue: KeyQueue): boolean {
    if (beginsWithTimer(queue)) this.#passing.add(queue);
    return this.#passing.has(queue);
  }

  #peekPassing(now: Instant): PendingEvent | null {
    const { elapsedMs } = now;
    if (this.#limiter.room(this.#counts.active, elapsedMs) <= 0 || this.shared?.room(elapsedMs) === 0) return null;
    for (const queue of this.#passing) {
      if (!beginsWithTimer(queue) || !this.#mayStart(queue, now)) {
        this.#passing.delete(queue);
        this.#reschedule(queue);
      } else if (this.#fair?.hasRoomFor(queue, elapsedMs) !== false) return queue.cursor;
    }
    return null;
  }

  /**
   * The next events of one key, at most `max`; empty if nothing may start. The key is busy until each has come back. A timer,
   * and an event that has failed before, comes by itself.
   * @param taken  the list to add them to
   */
  takeRun(max: number, now: Instant, taken: PendingEvent[] = []): readonly PendingEvent[] {
    const first = this.peek(now);
    return first === null ? taken : this.takeFrom(first, max, now, taken);
  }

  /** Like `takeRun`. @param first  what `peek` has just returned */
  takeFrom(first: PendingEvent, max: number, now: Instant, taken: PendingEvent[]): readonly PendingEvent[] {
    taken.push(first);
    this.#start(first, this.#fair?.runOf(queueOf(first), max, now.elapsedMs) ?? max, now, taken);
    return taken;
  }

  /** Events that expired or were cancelled before they started, or that the topic's schema refuses. Each is returned once, and has to be finished. */
  takeExpired(): readonly PendingEvent[] {
    const expired = this.#expired;
    if (expired.length > 0) this.#expired = [];
    return expired.length > 0 ? expired : NONE;
  }

  /** The event has its result, or is given up. The key's next event may start. */
  end(event: PendingEvent): void {
    const queue = queueOf(event);
    if (event.status === 'running') queue.active -= event.count;
    this.#counts.move(event, 'end');
    event.failure = null;
    this.#reschedule(queue);
  }

  /** Whether the event can be finished without a transaction: nothing of its key is ahead of it, and the index has no part in it. */
  isPlain(event: PendingEvent): boolean {
    return event.status === 'running' && event.hasCredit && !event.isStoring && queueOf(event).first === event;
  }

  /** Whether this is the only event of its key that has been read and is due, in memory or in the stored backlog. */
  isAlone(event: PendingEvent): boolean {
    const { key, length, mayHaveGap } = queueOf(event);
    return length === 1 && !(mayHaveGap && key !== null && this.#settings.backlog?.countOf(key, 1));
  }

  /** Whether the event's result still stands, and further work of its key would be next, with nothing to hold it up. */
  isClearAfter(event: PendingEvent): boolean {
    if (event.status !== 'committing' || event.isCancelled || queueOf(event).holds > 0) return false;
    if (this.areStartsBlocked || this.isLeaving(event.partition) || this.parked.stops(event)) return false;
    return this.isAlone(event);
  }

  /** Queues the outcome of a task whose start is not committed yet. It does not wait for unread events (E195). */
  joinOutcome(delivery: Delivery, now: Instant): PendingEvent {
    const outcome = this.timers.addOutcome(delivery);
    this.#joinTimer(outcome, now);
    return outcome;
  }

  /** Queues a decision's command after the events that its key has now (E470). */
  joinCommand(delivery: Delivery, now: Instant): void {
    this.#join(new PendingEvent(delivery.partition, delivery, WORK_KINDS.command), now);
  }

  /** Queues an overdue outcome ahead of the unread events. Its key must have none of them, and no earlier timer (E191). */
  advanceOutcome(outcome: PendingTimer, now: Instant): void {
    if (this.timers.takeOutcome(outcome) !== null) this.#joinTimer(outcome, now);
  }

  /** The event is committed, or it is another member's now. */
  finish(event: PendingEvent): void {
    const queue = this.#comeBack(event, 'finish');
    queue.remove(event);
    if (event.isCancelled) this.cancelled.delete(event);
    if (event instanceof PendingTimer) this.timers.onFinished(event);
    this.#reschedule(queue);
    this.onFinished?.(event);
  }

  /** The event starts again as the same attempt: it was not started, or its result was discarded. */
  putBack(event: PendingEvent): void {
    if (event.status === 'revoked') return this.finish(event);
    const queue = this.#requeue(event, 'putBack');
    if (event.isRange) this.ranges.onBack(event);
    this.#reschedule(queue);
  }

  /** The event has failed, and its key waits for the next attempt. */
  retry(event: PendingEvent, retry: Omit<Retry, 'type' | 'isCounted'>, now: Instant, message = ''): void {
    if (event.isDiscarded) return this.putBack(event);
    const { atMs, attempt, isAlone, outage } = retry;
    const queue = this.#requeue(event, 'retry');
    event.attempt = attempt;
    event.isAlone ||= isAlone;
    event.failure = { message, outage };
    this.#followClock(now);
    this.#due.add(now.wallMs + atMs - now.elapsedMs, event);
    const isLong = atMs - (outage?.sinceMs ?? now.elapsedMs) > LONG_WAIT_MS;
    event.backoffsMs += isLong ? Infinity : Math.max(BACKOFF_MS_MIN, atMs - now.elapsedMs);
    if (isLong && (outage === null || outage.sinceMs < this.index.succeededMs)) this.index.want(queue);
    this.#reschedule(queue);
  }

  /** Slots are idle, because waiting events hold all the credits. Moves some of them to the index. */
  relieve(elapsedMs: number, meanMs: number): void {
    this.index.relieve(elapsedMs, { meanMs });
    if (this.#counts.storedBytes < this.#settings.storedBytesMax * OUTAGE_BYTES_SHARE)
      this.index.relieveOutage(this.#queues, elapsedMs);
  }

  /** The results of these events were refused. Later results of their keys may build on them, so those are stale. */
  invalidateAfter(refused: readonly PendingEvent[]): void {
    const own = new Set(refused);
    for (const queue of new Set(refused.map(queueOf))) {
      let isAfter = false;
      for (let at = queue.first; at !== null && at !== queue.cursor; at = at.next) {
        if (own.has(at)) isAfter = true;
        else if (isAfter) this.#discard(at, 'invalidate');
      }
      // A later event is no longer the next one, and will fail again if it has to.
      const { cursor } = queue;
      if (cursor?.status === 'parked' && refused.some((one) => one.queue === queue && one.sequence < cursor.sequence))
        this.#unpark(cursor);
    }
  }

  /** Keeps the event's key from starting anything. @returns a function that ends this; call it once */
  hold(event: PendingEvent): () => void {
    return this.#hold(queueOf(event));
  }

  /** Works like `hold`, for a key that may have no event. */
  holdKey(key: string, elapsedMs: number): () => void {
    return this.#hold(this.#queues.open(key, elapsedMs));
  }

  #hold(queue: KeyQueue): () => void {
    queue.holds += 1;
    return () => {
      queue.holds -= 1;
      this.#reschedule(queue);
    };
  }

  /** Blocks the key of a poison event, or its partition, until it is unparked. */
  park(event: PendingEvent, poison: Poison): void {
    // Events of one key can fail together, in a batch. Only the first is parked.
    if (event.isDiscarded || queueOf(event).cursor?.status === 'parked') return this.putBack(event);
    const queue = this.#requeue(event, 'park');
    this.parked.add(event, poison);
    this.#reschedule(queue);
  }

  /** Poison events start again with their first attempt, and the events behind them follow. @returns how many */
  unpark(selection: ParkedSelection): number {
    const selected = this.parked.select(selection);
    for (const { event } of selected) {
      event.attempt = 1;
      event.backoffsMs = 0;
      event.failure = null;
      this.#unpark(event);
    }
    return selected.length;
  }

  /** Takes poison events out to be given up, as if they were running. The events behind them then continue. */
  takeParked(
    selection: ParkedSelection,
    matches = (_letter: DeadLetter) => true,
  ): readonly { readonly event: PendingEvent; readonly letter: DeadLetter }[] {
    return this.parked.select(selection).filter(({ event, letter }) => {
      const queue = queueOf(event);
      if (!matches(letter) || queue.active > 0 || queue.cursor !== event) return false;
      queue.active = 1;
      queue.cursor = event.next;
      this.#unpark(event);
      this.#counts.move(event, 'start');
      return true;
    });
  }

  /**
   * Cancels the events that match. Those that wait go to `takeExpired` now, and the others if they come back.
   * @param running  whether the results of running events are discarded
   * @returns them, without those that have their result already
   */
  cancel(
    matches: (event: PendingEvent) => boolean,
    running: 'discard' | 'finish',
    now: Instant,
  ): readonly PendingEvent[] {
    const stopped: PendingEvent[] = [];
    this.ranges.onCancel(matches);
    for (const event of this.unfinished.all()) {
      const isMatch = event.kind.isCancellable && !event.isCancelled && !event.isRange && matches(event);
      event.shrink();
      if (!isMatch) continue;
      event.isCancelled = true;
      this.cancelled.add(event);
      if (event.status === 'committing' || (event.status === 'running' && running === 'finish')) continue;
      stopped.push(event);
      if (!event.isInProgress) this.#withdraw(event, now);
      else if (event.status === 'running') {
        this.#discard(event, 'invalidate');
        this.invalidateAfter([event]);
      }
    }
    return stopped;
  }

  /**
   * A shortcut for `onStored` and `FairQueues.unload`, in the usual case of a backlog: the store is about to tell the event's lane.
   * Only an event that is alone in its queue leaves memory here, so the order of the calls does not matter.
   */
  leaveToStore(event: PendingEvent, { rank }: StoredEvent): void {
    const queue = event.status === 'done' || event.queue === null ? null : queueOf(event);
    if (queue === null || rank === undefined || this.#fair === null || !isOnlyNew(queue, event)) return;
    queue.remove(event);
    queue.mayHaveGap = queue.key !== null;
    this.#counts.move(event, 'drop');
    this.#reschedule(queue);
  }

  /** The index has the event now, and its offset is committed. */
  onStored(event: PendingEvent, stored: StoredEvent): void {
    event.isStoring = false;
    if (event.status === 'done') return;
    const queue = event.queue === null ? null : queueOf(event);
    const wasQueued = (event.stored?.as ?? AS_DELAYED) !== AS_DELAYED;
    if (queue !== null && event.hasCredit) queue.credits -= 1;
    if (queue !== null && !wasQueued && stored.as !== AS_DELAYED) queue.lastStored = event;
    this.#store(event, stored);
    event.shrink();
  }

  /** Leaves a stored event to the store until it is due. @returns false if it is due already */
  unload(event: PendingEvent): boolean {
    if (event.status !== 'delayed') return false;
    this.#due.remove(event);
    this.#counts.move(event, 'drop');
    return true;
  }

  /** Nothing more of the partition starts, until it is dropped. */
  leavePartition(partition: number): void {
    if (!this.isLeaving(partition)) this.#leaving.set(partition, []);
  }

  isLeaving(partition: number): boolean {
    return this.#leaving.has(partition);
  }

  /** Drops the events of a partition that was taken away or assigned again. Those that are out are finished when they come back. */
  dropPartition(partition: number): void {
    const isWaiting = (event: PendingEvent): boolean => event.partition === partition && !event.isInProgress;
    this.timers.dropPartition(partition);
    this.#fair?.restart();
    for (const event of this.cancelled) if (isWaiting(event)) this.cancelled.delete(event);
    for (const { event } of this.parked.select({ partition })) this.#unpark(event);
    for (const event of this.#due.items.filter(isWaiting)) {
      this.#due.remove(event);
      if (event.status === 'delayed') this.#counts.move(event, 'drop');
    }
    for (const queue of this.#queues.all()) {
      for (const event of queue.removeWhere(isWaiting)) this.#counts.move(event, 'drop');
      for (const event of queue.events()) if (event.partition === partition) this.#discard(event, 'drop');
      this.#reschedule(queue);
    }
    for (const release of this.#leaving.get(partition) ?? []) release();
    this.#leaving.delete(partition);
  }

  /**
   * Drops the events and firings of keys, for an erase. Running ones are revoked. Visits every queue.
   * @returns what it has dropped, and whether others have to come back from the runner or the committer first
   */
  dropKeys(keys: KeyMatcher): { readonly dropped: readonly DroppedEvent[]; readonly isBusy: boolean } {
    const hasRanges = this.ranges.unpackWaiting().some(({ status }) => status !== 'revoked');
    const theirs = this.unfinished.all().filter((event) => {
      const { key } = event.delivery;
      event.shrink();
      return event.status !== 'revoked' && !event.isRange && keys.has(key);
    });
    const mayDrop = (event: PendingEvent): boolean => !event.isStoring && event.status !== 'committing';
    const events = new Set(theirs.filter(mayDrop));
    const dropped = [...events].map(({ delivery, partition, stored, hasCredit }) => ({
      delivery,
      partition,
      stored,
      hasCredit,
    }));
    for (const event of events) {
      if (event.status === 'parked') this.#unpark(event);
      else if (['delayed', 'retrying', 'throttled'].includes(event.status)) this.#due.remove(event);
    }
    const queues = new Set([...events].filter(({ status }) => status !== 'delayed').map(queueOf));
    for (const queue of queues) queue.removeWhere((event) => events.has(event) && !event.isInProgress);
    for (const event of events) {
      this.#counts.move(event, 'drop');
      this.cancelled.delete(event);
      if (event instanceof PendingTimer && event.status === 'done') this.timers.onFinished(event);
    }
    for (const queue of queues) this.#reschedule(queue);
    this.timers.dropOutcomes(({ key }) => keys.has(key));
    for (const mark of this.marks.all()) if (keys.has(mark.key)) this.marks.remove(mark);
    return { dropped, isBusy: hasRanges || events.size < theirs.length };
  }

  /** Checks the whole state, in tests: see scheduler-invariants.ts. @returns how many events it has visited */
  checkAll(): number {
    const ready = new Set(this.#ready.items());
    const isListed = (queue: KeyQueue): boolean =>
      this.#passing.has(queue) || (this.#fair === null ? ready.has(queue) : queue.isReady);
    const due = this.#due.items;
    return checkScheduler({ counts: this.#counts, queues: this.#queues, due, parked: this.parked.poisons, isListed });
  }

  get #isDueHeldUp(): boolean {
    return this.#due.items.length > 0 && this.isCrowded && this.#due.first?.status === 'delayed';
  }

  get #hasRoomForTimer(): boolean {
    return this.#fair === null ? this.#ready.size < READY_TIMERS_MAX : !this.isCrowded;
  }

  #useOrder(fairness: Fairness | null): void {
    const { backlog, by, storedBytesMax } = this.#settings;
    if (fairness !== null) this.ranges.isOn = false;
    this.#ready.drain();
    this.#fair =
      fairness &&
      backlog &&
      new FairQueues(fairness, backlog, {
        by,
        queues: () => this.#queues.all(),
        open: (key, partition, now) => this.#queues.open(by === 'key' ? key : `partition ${partition}`, now.elapsedMs),
        load: (queue, events, now) => this.#load(queue, events, now),
        unload: (queue, events) => this.#unload(queue, new Set(events)),
        store: (queue) => this.index.want(queue),
        isStopped: (partition) => this.parked.stopped.has(partition) || this.isLeaving(partition),
        willDrop: (delivery, { wallMs }) =>
          isExpired(timesOf(delivery.event), wallMs) || (this.marks.size > 0 && this.marks.cover(delivery)),
        isFull: () => this.#counts.storedBytes >= storedBytesMax,
      });
    const queues = this.#queues.all();
    for (const event of queues.flatMap((queue) => queue.events()).sort((a, b) => a.sequence - b.sequence)) {
      this.#rank(event, event.joinedMs + (this.#clockOffsetMs ?? 0));
      event.shrink();
    }
    for (const queue of queues)
      this.#reschedule(Object.assign(queue, { isReady: false, mayHaveGap: false, member: null }));
  }

  #rank(event: PendingEvent, sinceMs: number): void {
    event.rank = event.stored?.rank ?? this.#fair?.ranks.of(event, sinceMs) ?? null;
  }

  #store(event: PendingEvent, stored: StoredEvent): void {
    this.#counts.store(event, stored);
    if (stored.rank !== undefined && event.status !== 'revoked') this.#settings.backlog?.take(stored);
  }

  #load(queue: KeyQueue, events: readonly WaitingEvent[], now: Instant): void {
    const { cursor } = queue;
    const later = cursor === null ? [] : queue.removeWhere(({ sequence }) => sequence >= cursor.sequence);
    this.restore(events, now);
    for (const event of later) {
      event.sequence = ++this.#sequence;
      queue.add(event);
      if (queue.isBlocked && event.status === 'queued') this.#counts.move(event, 'block');
    }
    this.#reschedule(queue);
  }

  #unload(queue: KeyQueue, events: ReadonlySet<PendingEvent>): void {
    for (const event of queue.removeWhere((one) => events.has(one))) {
      this.#counts.move(event, 'drop');
      if (event instanceof PendingTimer) this.timers.onUnloaded(event);
    }
    if (queue.isBlocked && queue.cursor === null) this.#unblock(queue);
    this.#reschedule(queue);
  }

  /** The due queue is in wall time. Retries and rates are durations, so they move along when the wall clock is set. */
  #followClock({ wallMs, elapsedMs }: Instant): void {
    const stepMs = wallMs - elapsedMs - (this.#clockOffsetMs ?? wallMs - elapsedMs);
    this.#clockOffsetMs = wallMs - elapsedMs;
    if (Math.abs(stepMs) <= CLOCK_STEP_MS) return;
    const durations = this.#due.items.filter(({ status }) => status === 'retrying' || status === 'throttled');
    for (const event of durations) this.#due.add(event.dueMs + stepMs, event);
    if (stepMs > 0) return;
    for (const event of durations) if (event.status === 'retrying') this.#storeAgain(event);
    this.timers.forgetMarks();
    // Their tasks have ended, whatever the clock says now.
    const outcomes = this.#due.items.filter(({ kind, status }) => kind === WORK_KINDS.outcome && status === 'armed');
    outcomes.sort((a, b) => a.dueMs - b.dueMs || a.order - b.order);
    for (const outcome of outcomes) if (outcome.dueMs > wallMs) this.#due.add(Math.floor(wallMs), outcome);
  }

  /** Stores a retry's time again after the clock was set back. Otherwise a restart would wait for the old date. */
  #storeAgain(event: PendingEvent): void {
    if (event.stored === null) return;
    // The index takes only a time that is later than the one that it has.
    event.stored = { ...event.stored, dueMs: -1 };
    this.index.want(queueOf(event));
  }

  #delay(event: PendingEvent, dueMs: number, { wallMs }: Instant): void {
    this.#counts.move(event, 'delay');
    this.#due.add(dueMs, event);
    const isCrowded = this.#counts.withCredit.delayed > this.#settings.setAsideMax;
    if (event.hasCredit && (isCrowded || dueMs - wallMs > LONG_WAIT_MS)) this.index.wantDelayed(event);
  }

  /** A start that the schema refuses keeps its place, so that its key can note that. In another partition, that would split the key. */
  #refuse(pending: PendingEvent, now: Instant): void {
    const { key, partition, event } = pending.delivery;
    if (event.type === this.#settings.startOn && key !== null && this.timers.partitionOfKey(key) === partition)
      this.#join(pending, now);
    else this.#expire(pending, now);
  }

  /** Recreates an event or timer that waited in its key's queue when it was stored. */
  #revive({ text }: StoredEvent, partition: number): PendingEvent {
    const delivery = deliveryIn(text ?? '');
    const kind = kindOfStored(delivery);
    if (kind === WORK_KINDS.outcome) return this.timers.addOutcome({ ...delivery, partition });
    const { key } = delivery;
    if (key === null || !isFiring(delivery)) return new PendingEvent(partition, delivery, kind);
    const timer = this.timers.has(key) ? new PendingTimer({ partition, key }) : this.timers.add({ partition, key });
    return Object.assign(timer, { delivery });
  }

  /**
   * The delivery's own key's timer goes first if it came due before the delivery was stored. One other timer joins too, so
   * that a backlog of events cannot starve the timers.
   */
  #admitTimersBefore({ partition, key, offset }: Delivery, now: Instant): void {
    this.timers.readTo(partition, offset);
    let hasOwn = false;
    while (key !== null && this.counts.overdue > 0) {
      const own = this.timers.takeDueBefore({ partition, key });
      if (own === null) break;
      this.#joinTimer(own, now);
      hasOwn = true;
    }
    if (key !== null && this.timers.hasFiring(key)) this.#admitFurtherTimers({ partition, key }, now);
    if (!hasOwn && this.timers.hasReleased) this.#admitTimer(now);
    this.timers.readTo(partition, offset + 1);
  }

  #admitFurtherTimers(address: KeyAddress, now: Instant): void {
    const queue = this.#queues.find(this.#settings.by === 'key' ? address.key : `partition ${address.partition}`);
    for (const timer of this.timers.takeFurther(address, () => queue?.events() ?? [])) this.#joinTimer(timer, now);
  }

  /** @returns whether a timer has joined its queue */
  #admitTimer(now: Instant): boolean {
    const timer = this.#settings.hasTimers ? this.timers.takeReleased() : null;
    if (timer !== null) this.#joinTimer(timer, now);
    return timer !== null;
  }

  #joinTimer(timer: PendingTimer, now: Instant): void {
    const { partition, key } = timer;
    if (timer.kind.followsRecord)
      timer.delivery = firingOf(
        { topic: this.#settings.topic, partition, key },
        Math.max(timer.dueMs, this.timers.clockOf(partition)),
      );
    timer.expiresAtMs = null;
    this.#join(timer, now);
  }

  #join(event: PendingEvent, now: Instant): KeyQueue {
    const queue = this.#queues.open(this.#keyOf(event), now.elapsedMs);
    this.#counts.move(event, 'join');
    this.#append(queue, event, now);
    if (event.delivery.replyId !== undefined) this.requestsJoined += 1;
    if (this.#fair !== null) this.#rank(event, now.wallMs);
    if (this.#settings.hasTimers) this.#fair?.ranks.lend(queue, event);
    if (event.stored?.rank !== undefined) event.joinedMs -= now.wallMs - event.stored.rank.stamp / STAMPS_PER_MS;
    if (queue.isBlocked) this.#counts.move(event, 'block');
    if (event.stored !== null) event.shrink();
    this.index.onJoined(queue, event);
    this.#reschedule(queue);
    return queue;
  }

  #keyOf(event: PendingEvent): string | null {
    return this.#settings.by === 'key' ? event.delivery.key : `partition ${event.partition}`;
  }

  #append(queue: KeyQueue, event: PendingEvent, { elapsedMs }: Instant): void {
    // The parts of a range get the numbers in between.
    event.sequence = this.#sequence + 1;
    this.#sequence += event.count;
    event.joinedMs = elapsedMs;
    queue.add(event);
  }

  /** Moves the waiting events into the queues that they have under a new `by`. */
  #regroup(): void {
    const old = this.#queues.all();
    const events = old.flatMap((queue) => queue.removeWhere(({ isInProgress }) => !isInProgress));
    for (const queue of old) this.#reschedule(queue);
    const sideOf = (event: PendingEvent): number => Number(this.#fair !== null && isBehindGap(event));
    for (const event of events.sort((a, b) => sideOf(a) - sideOf(b) || a.sequence - b.sequence)) {
      event.sequence = ++this.#sequence;
      const queue = this.#queues.open(this.#keyOf(event), event.joinedMs);
      queue.add(event);
      if ((event.stored?.as ?? AS_DELAYED) !== AS_DELAYED) queue.lastStored = event;
      event.shrink();
      this.#reschedule(queue);
    }
  }

  /** Ends an event without a call. Its key does not wait for it, so it gets a queue of its own. */
  #expire(event: PendingEvent, now: Instant): void {
    const queue = this.#queues.open(null, now.elapsedMs);
    if (event.status !== 'queued') this.#counts.move(event, 'join');
    this.#counts.move(event, 'end');
    this.#append(queue, event, now);
    queue.cursor = null;
    this.#expired.push(event);
  }

  /** Ends the event's wait, whatever it waits for. */
  #withdraw(event: PendingEvent, now: Instant): void {
    if (event.status === 'delayed') {
      this.#due.remove(event);
      return this.#expire(event, now);
    }
    const queue = queueOf(event);
    if (event.status === 'parked') this.#unpark(event);
    if (event.status === 'retrying' || event.status === 'throttled') this.#resume(event);
    if (event.status === 'blocked') this.#counts.move(event, 'unpark');
    queue.remove(event);
    this.#expire(event, now);
    if (queue.isBlocked && queue.cursor === null) this.#unblock(queue);
    this.#reschedule(queue);
  }

  #cancelIfMarked(event: PendingEvent, now: Instant): boolean {
    if (this.marks.size === 0 || !event.kind.isCancellable) return false;
    if (!this.marks.cover(event.delivery, event.stored)) return false;
    event.isCancelled = true;
    this.cancelled.add(event);
    this.#expire(event, now);
    return true;
  }

  #isExpired(event: PendingEvent, { wallMs }: Instant): boolean {
    if (event.isCancelled) return true;
    // It has failed for good, and only `onFailure` and its dead letter are left.
    if (event.givenUp !== null) return false;
    if (event.expiresAtMs === undefined) event.expiresAtMs = timesOf(event.delivery.event).expiresAtMs;
    return event.expiresAtMs !== null && event.expiresAtMs <= wallMs && this.#settings.hasTimes;
  }

  /** Whether the queue's next event may start. The queue may have changed since it became ready. */
  #mayStart(queue: KeyQueue, now: Instant): boolean {
    if (queue.active > 0 || queue.holds > 0) return false;
    let next = queue.cursor;
    for (; next?.status === 'queued' && this.#isExpired(next, now); next = queue.cursor) {
      queue.remove(next);
      this.#expire(next, now);
      // The key's next event has another rank.
      if (this.#fair !== null) return false;
    }
    if (next?.status !== 'queued' || this.parked.stops(next)) return false;
    if (this.#leaving.size > 0) this.#leaving.get(next.partition)?.push(this.hold(next));
    if (queue.holds > 0) return false;
    if (this.#limiter.roomOf(queue.key, now.elapsedMs) > 0) return true;
    this.#counts.move(next, 'throttle');
    this.#due.add(now.wallMs + this.#limiter.nextMsOf(queue.key, now.elapsedMs) - now.elapsedMs, next);
    return false;
  }

  #sharedFor(event: PendingEvent | null): LimiterMember | null {
    return event?.kind.callsHandler === false ? null : this.#settings.shared;
  }

  #isPassing(queue: KeyQueue): boolean {
    return this.#passing.size > 0 && this.#passing.has(queue);
  }

  /** Starts the event that `peek` has found, and those after it, which it adds to `taken`: at most `max` in all. */
  #start(first: PendingEvent, max: number, now: Instant, taken: PendingEvent[]): void {
    const queue = queueOf(first);
    invariant(queue.active === 0, 'E23: a key starts nothing while one of its events runs');
    invariant(queue.cursor === first, "E23: a key's events start in their order");
    const { elapsedMs } = now;
    if (first.count > max) this.ranges.split(first, max);
    let { count, next } = first;
    if (next !== null && !first.isSolitary) {
      const limiter = this.#limiter;
      const room = Math.min(
        max,
        limiter.room(this.#counts.active, elapsedMs),
        limiter.roomOf(queue.key, elapsedMs),
        this.shared?.room(elapsedMs) ?? max,
      );
      for (; next?.status === 'queued' && count < room; next = next.next) {
        if (next.isSolitary || next.partition !== first.partition || this.#isExpired(next, now)) break;
        if (next.count > room - count) this.ranges.split(next, room - count);
        this.#counts.move(next, 'start');
        taken.push(next);
        count += next.count;
      }
    }
    this.#counts.move(first, 'start');
    if (!this.#isPassing(queue)) {
      this.#ready.shift();
      queue.isReady = false;
    } else this.#passing.delete(queue);
    queue.movedMs = elapsedMs;
    queue.cursor = next;
    queue.active = count;
    this.#fair?.onStarted(queue, elapsedMs);
    this.#limiter.spend(queue.key, count, elapsedMs);
    this.#sharedFor(first)?.onStarted(count, elapsedMs);
  }

  /** Marks an event's result as unwanted. Its key waits until the runner or the committer has returned the event. */
  #discard(event: PendingEvent, input: 'invalidate' | 'drop'): void {
    if (event.status === 'committing') queueOf(event).active += event.count;
    this.#counts.move(event, input);
  }

  #comeBack(event: PendingEvent, input: 'finish' | 'putBack' | 'retry' | 'park'): KeyQueue {
    const wasActive = event.status !== 'committing';
    this.#counts.move(event, input);
    const queue = queueOf(event);
    if (wasActive) queue.active -= event.count;
    invariant(queue.active >= 0, 'E1: an attempt ends once');
    return queue;
  }

  #requeue(event: PendingEvent, input: 'putBack' | 'retry' | 'park'): KeyQueue {
    invariant(input === 'putBack' || !event.isRange, 'E641: an event leaves its range before it fails');
    const queue = this.#comeBack(event, input);
    queue.rewindTo(event);
    event.shrink();
    // The status of its new first event decides again.
    if (queue.isBlocked) this.#unblock(queue);
    return queue;
  }

  /** Ends the wait of a retry or of a throttled key. */
  #resume(event: PendingEvent): void {
    const queue = queueOf(event);
    this.#due.remove(event);
    this.#counts.move(event, 'wake');
    if (queue.isBlocked) this.#counts.move(event, 'block');
    this.#reschedule(queue);
  }

  #unpark(event: PendingEvent): void {
    const freed = this.parked.remove(event);
    this.#counts.move(event, 'unpark');
    if (freed !== null) this.#fair?.restart();
    for (const queue of [queueOf(event), ...(freed ?? [])]) {
      this.#unblock(queue);
      this.#reschedule(queue);
    }
  }

  #block(queue: KeyQueue, next: PendingEvent): void {
    queue.isBlocked = true;
    this.parked.stopped.get(next.partition)?.queues.add(queue);
    for (const event of queue.events()) if (event.status === 'queued') this.#counts.move(event, 'block');
    this.index.want(queue);
  }

  #unblock(queue: KeyQueue): void {
    queue.isBlocked = false;
    for (const event of queue.events()) if (event.status === 'blocked') this.#counts.move(event, 'unpark');
  }

  #letOvertake(queue: KeyQueue): void {
    const { first } = queue;
    if (first === null || first !== queue.cursor || queue.active > 0) return;
    const isStuck = first.status === 'parked' || first.status === 'retrying' || this.parked.stops(first);
    const isNext = first.kind.overtakes || (isStuck && queue.promoteOvertaker());
    if (isNext && queue.isBlocked) this.#unblock(queue);
  }

  /** Makes a queue ready, blocks it or forgets it, as its next event says. Every change of a queue ends here. */
  #reschedule(queue: KeyQueue): void {
    this.shared?.setRunning(this.#counts.active);
    if (queue.mayHaveOvertaker) this.#letOvertake(queue);
    const { cursor: next } = queue;
    if (queue.isStoreDeferred) this.index.want(queue);
    this.#fair?.onChanged(queue);
    if (queue.active > 0) return;
    if (queue.first === null && queue.holds === 0) {
      if (this.#queues.close(queue)) this.index.forget(queue);
      return this.#fair?.onClosed(queue);
    }
    if (queue.isBlocked || this.#isPassing(queue)) return;
    if (next?.status === 'parked' || (next?.status === 'queued' && this.parked.stops(next))) this.#block(queue, next);
    else if ((next?.status === 'queued' || isAtGap(queue)) && queue.holds === 0 && !queue.isReady) {
      queue.isReady = true;
      (this.#fair ?? this.#ready).push(queue);
    }
  }
}

function beginsWithTimer({ first }: KeyQueue): boolean {
  return first?.kind === WORK_KINDS.timer && first.status === 'queued';
}

/** Never changed. Not frozen, because V8 would take it for another kind of list, and loop over both more slowly. */
const NONE: PendingEvent[] = [];
