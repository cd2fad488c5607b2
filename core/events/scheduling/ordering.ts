/**
 * The scheduler: decides which event may start. Events of one key run one after another, those of different keys side by side.
 *
 * A state machine without a clock. Deliveries come in (`offer`), and runs go out (`takeRun`): the next events of one
 * key. Each comes back with a result (`end`, and `finish` after its commit), for a retry, unstarted (`putBack`), or as
 * poison (`park`). A key's next event starts when the one before has its result, without waiting for the commit. If
 * that is refused, the later results are void (`voidAfter`), and their events run again. The positions in a key's line:
 *
 *     ready ──takeRun──▶ running ──end──▶ ready, or forgotten once everything is finished
 *       ▲                   ├──retry──▶ paused ──its time has come──▶ ready
 *       │                   └──park──▶ parked ──release──▶ ready
 *       └── its rate allows none now: paused
 *
 * A delayed event (`notbefore`) joins its line when it is due. Expired events (`expiresat`) leave by `takeExpired`. These two
 * use wall time; retries and rates use elapsed time. The rules are E1, E23 to E27 and E80 to E84 in core/SPEC.md.
 */

import { InvariantViolation, invariant } from '../../kit/assert.ts';
import { Fifo } from '../../kit/fifo.ts';
import type { DeadLetter, Delivery } from '../contracts.ts';
import { isExpired, type Moment, timesOf } from '../envelope/event-times.ts';
import { AS_DELAYED, Attempt, type StoredEvent } from './attempt.ts';
import { DueQueue } from './due-queue.ts';
import { AttemptLimiter, type HandlingLimits, NO_LIMITS } from './handling-limits.ts';
import { type KeyLine, NO_PAUSE, type Poison } from './key-line.ts';
import { KeyLines } from './key-lines.ts';
import { type ParkedKey, ParkedLines, type ParkedSelection } from './parked-lines.ts';
import type { Outage, Retry } from './poison.ts';
import { LONG_WAIT_MS, StorePlan, type ToStore } from './store-plan.ts';
import { describeAttempt, type UnfinishedEvent, type UnfinishedSelection, unfinishedIn } from './unfinished.ts';

/** When more lines than this are ready, overdue events wait in their queue, where they are smaller. */
export const READY_MAX = 4096;

export interface OrderOptions {
  readonly limits?: HandlingLimits;
  /** `partition`: all events of a partition are one line. Default `key`. */
  readonly by?: 'key' | 'partition';
  /** With so many delayed events outside the index, further ones are stored even if they are due soon. Default 1000. */
  readonly setAsideMax?: number;
  /** Whether `notbefore` and `expiresat` count. Default true. */
  readonly hasTimes?: boolean;
}

/** An event from the index, with the earliest wall time at which it can start. */
export interface RestoredEvent {
  readonly attempt: Attempt;
  readonly dueMs: number;
}

export class KeyedOrder {
  readonly plan = new StorePlan();
  readonly #options: Required<OrderOptions>;
  readonly #lines = new KeyLines();
  /** Lines that may start, first come, first served. */
  readonly #ready = new Fifo<KeyLine>();
  readonly #paused = new DueQueue<KeyLine>();
  readonly #delayed = new DueQueue<Attempt>();
  readonly #parked = new ParkedLines();
  readonly #limiter: AttemptLimiter;
  #expired: Attempt[] = [];
  #turn = 0;
  #held = 0;
  #credits = 0;
  #delayedCredits = 0;
  #ended = 0;
  #retrying = 0;
  #stored = 0;
  #storedBytes = 0;

  constructor({ limits = NO_LIMITS, by = 'key', setAsideMax = 1000, hasTimes = true }: OrderOptions = {}) {
    this.#options = { limits, by, setAsideMax, hasTimes };
    this.#limiter = new AttemptLimiter(limits);
  }

  /** Events and timers that are not finished. */
  get held(): number {
    return this.#held;
  }

  /** Events whose offsets are not committed. */
  get credits(): number {
    return this.#credits;
  }

  /** How many of `credits` are parked or delayed. */
  get creditsAside(): number {
    return this.#parked.credits + this.#delayedCredits;
  }

  /** Events that were handed to the handler and have not come back. */
  get out(): number {
    return this.#limiter.out;
  }

  /** Events whose results wait for their commit. */
  get ended(): number {
    return this.#ended;
  }

  /** Events that pause after a failure. */
  get retrying(): number {
    return this.#retrying;
  }

  /** Events that are not due yet. */
  get delayed(): number {
    return this.#delayed.size;
  }

  /** Poison events and the events behind them. */
  get parked(): number {
    return this.#parked.count;
  }

  get poisons(): number {
    return this.#parked.poisons;
  }

  /** Events in the index, and their size. */
  get stored(): number {
    return this.#stored;
  }

  get storedBytes(): number {
    return this.#storedBytes;
  }

  /** Stored events that are due. Their offsets are committed, but they are still part of the backlog. */
  get storedDue(): number {
    return this.#stored - (this.#delayed.size - this.#delayedCredits);
  }

  /** The poison events that block others, in the order in which they were parked. */
  get parkedKeys(): readonly ParkedKey[] {
    return this.#parked.list();
  }

  /** Partitions that a poison event has stopped, ascending. */
  get stoppedPartitions(): readonly number[] {
    return this.#parked.stoppedPartitions;
  }

  /** Lines that wait for nothing but a slot, or for the common limits. */
  get ready(): number {
    return this.#ready.size;
  }

  /** Whether delayed events are due and not in their lines yet. New deliveries would overtake them. */
  isOverdue(wallMs: number): boolean {
    return (this.#delayed.first?.dueMs ?? Infinity) <= wallMs;
  }

  /** Milliseconds until another event may start; null if nothing waits for a time. */
  waitMs({ elapsedMs, wallMs }: Moment): number | null {
    const delayed = this.#delayed.first;
    const isHeldUp = delayed === undefined || delayed.isStoring || this.#ready.size >= READY_MAX;
    const waitMs = Math.min(
      (this.#paused.first?.dueMs ?? Infinity) - elapsedMs,
      ((this.#ready.size === 0 ? null : this.#limiter.nextMs(elapsedMs)) ?? Infinity) - elapsedMs,
      isHeldUp ? Infinity : delayed.dueMs - wallMs,
    );
    return waitMs === Infinity ? null : Math.max(0, waitMs);
  }

  /** How long the oldest event that is due has been here; null if no event is due. Visits every line. */
  oldestMs(elapsedMs: number): number | null {
    let sinceMs = Infinity;
    for (let line = this.#lines.newest; line !== null; line = line.older) {
      sinceMs = Math.min(sinceMs, line.first?.dueMs ?? Infinity);
    }
    return sinceMs === Infinity ? null : Math.max(0, elapsedMs - sinceMs);
  }

  /** The earliest events of a kind. Visits every line, unless the kind is `delayed`. */
  unfinished({ kind, limit }: UnfinishedSelection, now: Moment): readonly UnfinishedEvent[] {
    if (kind !== 'delayed') return unfinishedIn(this.#lines.all(), { kind, limit }, now);
    return this.#delayed.earliest(limit).map((attempt) => describeAttempt(attempt, attempt.dueMs));
  }

  /** The outage that the event's key has met since it last had a result; null if none. */
  outageOf(attempt: Attempt): Outage | null {
    return lineOf(attempt).outage;
  }

  offer(deliveries: readonly Delivery[], now: Moment): void {
    this.wake(now);
    for (const delivery of deliveries) {
      const attempt = new Attempt(delivery.partition, delivery);
      this.#count(attempt, 1);
      const times = timesOf(delivery.event);
      attempt.mayExpire = times.expiresAtMs !== null;
      if (delivery.schemaFault !== undefined) this.#expire(attempt, now);
      else if (!this.#options.hasTimes) this.#join(attempt, now);
      else if (isExpired(times, now.wallMs)) this.#expire(attempt, now);
      else if (times.notBeforeMs === null || times.notBeforeMs <= now.wallMs) this.#join(attempt, now);
      else this.#delay(attempt, times.notBeforeMs, now);
    }
  }

  /** Takes events from the index, by ascending id, before any delivery of their partitions. */
  restore(events: Iterable<RestoredEvent>, now: Moment): void {
    for (const { attempt, dueMs } of events) {
      this.#count(attempt, 1);
      if (attempt.storedAs === AS_DELAYED) this.#delayed.add(dueMs, attempt);
      else {
        const line = this.#join(attempt, now);
        line.lastStored = attempt;
        if (line.length === 1 && dueMs > now.wallMs) this.#pause(line, now.elapsedMs + dueMs - now.wallMs);
      }
    }
  }

  /** A timer of the delivery's key is due. It takes its turn like an event. */
  offerTimer(delivery: Delivery, now: Moment): void {
    const attempt = new Attempt(delivery.partition, delivery);
    attempt.isTimer = true;
    this.#count(attempt, 1);
    this.#join(attempt, now);
  }

  /** Moves everything whose time has come. Call it before `takeRun`. */
  wake(now: Moment): void {
    while (this.#ready.size < READY_MAX && this.#delayed.first?.isStoring === false) {
      const attempt = this.#delayed.takeDue(now.wallMs);
      if (attempt === undefined) break;
      if (attempt.hasCredit) this.#delayedCredits -= 1;
      this.#join(attempt, now);
    }
    for (let line = this.#paused.takeDue(now.elapsedMs); line; line = this.#paused.takeDue(now.elapsedMs)) {
      line.place = 'none';
      line.pausedUntilMs = NO_PAUSE;
      this.#endRetry(line);
      this.#file(line);
    }
  }

  /** The event that `takeRun` would start with; null if none may start. */
  peek(now: Moment): Attempt | null {
    if (this.#ready.size === 0 || this.#limiter.room(now.elapsedMs) <= 0) return null;
    for (let line = this.#ready.peek(); line !== undefined; line = this.#ready.peek()) {
      if (this.#mayStart(line, now)) return line.cursor;
      this.#ready.shift();
      if (line.place === 'ready') line.place = 'none';
      this.#file(line);
    }
    return null;
  }

  /**
   * The next events of one key, at most `max`; empty if nothing may start. The key is busy until each has come back. A timer,
   * and an event that has failed before, comes by itself.
   */
  takeRun(max: number, now: Moment): readonly Attempt[] {
    const first = this.peek(now);
    if (first === null) return [];
    const run = [first];
    this.#start(first, max, now, run);
    return run;
  }

  /** Runs of several keys as one batch. An event that has failed before comes alone, so that it cannot fail its neighbors again. */
  takeBatch(max: number, now: Moment): readonly Attempt[] {
    const batch: Attempt[] = [];
    while (batch.length < max) {
      const first = this.peek(now);
      if (first === null || (isSolitary(first) && batch.length > 0)) break;
      const room = max - batch.length;
      batch.push(first);
      this.#start(first, room, now, batch);
      if (isSolitary(first)) break;
    }
    return batch;
  }

  /** Events that expired before they started, or that the topic's schema refuses. Each is returned once, has ended, and has to be finished. */
  takeExpired(): readonly Attempt[] {
    const expired = this.#expired;
    if (expired.length > 0) this.#expired = [];
    return expired.length > 0 ? expired : NONE;
  }

  /** The event has its result, or is given up. The key's next event may start. */
  end(attempt: Attempt): void {
    if (attempt.phase === 'ended') return;
    const { isVoid } = attempt;
    const line = this.#comeBack(attempt);
    if (isVoid) this.#void(attempt, line);
    attempt.phase = 'ended';
    this.#ended += 1;
    line.outage = null;
    this.#file(line);
  }

  /** Whether the event can be finished without a transaction: nothing of its key is ahead of it, and the index has no part in it. */
  isPlain(attempt: Attempt): boolean {
    return attempt.hasCredit && !attempt.isStoring && !attempt.isVoid && lineOf(attempt).first === attempt;
  }

  /** The event is committed, or it is another member's now. */
  finish(attempt: Attempt): void {
    const line = this.#comeBack(attempt);
    line.outage = null;
    this.#parked.tally(line, -1);
    line.remove(attempt);
    this.#parked.tally(line, 1);
    this.#forget(attempt);
    this.#file(line);
  }

  /** The event starts again as the same attempt: it was not started, or its result is void. */
  putBack(attempt: Attempt): void {
    if (attempt.isDropped) return this.finish(attempt);
    const line = this.#comeBack(attempt);
    line.putBack(attempt);
    this.#file(line);
  }

  /** The event has failed, and its key pauses. */
  retry(
    attempt: Attempt,
    { atMs, attempt: number, isAlone, outage }: Omit<Retry, 'type' | 'isCounted'>,
    now: Moment,
    failure: string | null = null,
  ): void {
    if (attempt.isDropped) return this.finish(attempt);
    const line = this.#comeBack(attempt);
    attempt.number = number;
    attempt.isAlone ||= isAlone;
    attempt.isAnnounced = false;
    line.putBack(attempt);
    line.outage = outage;
    line.failure = failure;
    this.#pause(line, atMs);
    if (outage === null && atMs - now.elapsedMs > LONG_WAIT_MS) this.plan.want(line);
  }

  /** Stores the event's line, although it only waits for an unavailable target. */
  storeLineOf(attempt: Attempt): void {
    if (attempt.line !== null) this.plan.want(lineOf(attempt));
  }

  /** The results of these events were refused. Later results of their keys may build on them, so those are void. */
  voidAfter(refused: readonly Attempt[]): void {
    const own = new Set(refused);
    for (const line of new Set(refused.map(lineOf))) {
      let isAfter = false;
      for (let at = line.first; at !== null && at !== line.cursor; at = at.next) {
        if (own.has(at)) isAfter = true;
        else if (isAfter && !at.isVoid) this.#void(at, line);
      }
      // A later event is no longer the next one, and will fail again if it has to.
      if (line.poison !== null) for (const cured of this.#parked.cure(line)) this.#file(cured);
    }
  }

  /** Keeps the event's key from starting anything. @returns a function that ends this; call it once */
  hold(attempt: Attempt): () => void {
    const line = lineOf(attempt);
    line.holds += 1;
    return () => {
      line.holds -= 1;
      this.#file(line);
    };
  }

  /** Blocks the key of a poison event, or its partition, until it is released. */
  park(attempt: Attempt, poison: Poison): void {
    if (attempt.isDropped) return this.finish(attempt);
    const line = this.#comeBack(attempt);
    line.putBack(attempt);
    this.#parked.poison(line, attempt.partition, poison);
    this.#file(line);
  }

  /** Releases poison events: they start again with their first attempt, and the events behind them follow. @returns how many */
  release(selection: ParkedSelection): number {
    const lines = this.#parked.select(selection);
    for (const line of lines) {
      if (line.cursor !== null) Object.assign(line.cursor, { number: 1, isAnnounced: false });
      for (const cured of this.#parked.cure(line)) this.#file(cured);
    }
    return lines.length;
  }

  /** Takes poison events out to be given up, as if they were running. The events behind them then continue. */
  takeParked(selection: ParkedSelection): readonly { readonly attempt: Attempt; readonly letter: DeadLetter }[] {
    return this.#parked.select(selection).flatMap((line) => {
      const { cursor: attempt, poison } = line;
      if (attempt === null || poison === null || line.place !== 'parked') return [];
      attempt.phase = 'running';
      line.cursor = attempt.next;
      line.running += 1;
      this.#limiter.started(1);
      for (const cured of this.#parked.cure(line)) this.#file(cured);
      return { attempt, letter: poison.letter };
    });
  }

  /** The index has the event now. */
  markStored({ attempt }: ToStore, stored: StoredEvent): void {
    attempt.isStoring = false;
    if (attempt.phase === 'finished') return;
    const line = attempt.line === null ? null : lineOf(attempt);
    const isNew = !attempt.isStored || attempt.storedAs === AS_DELAYED;
    if (line !== null) this.#parked.tally(line, -1);
    if (attempt.hasCredit && line !== null) line.credits -= 1;
    if (attempt.hasCredit && line === null) this.#delayedCredits -= 1;
    this.#count(attempt, -1);
    attempt.markStored(stored);
    this.#count(attempt, 1);
    if (line === null) return;
    this.#parked.tally(line, 1);
    if (isNew) line.lastStored = attempt;
  }

  /** The index did not take the event. @param again  whether to offer it again later */
  markNotStored({ attempt }: ToStore, again: 'later' | 'never'): void {
    attempt.isStoring = false;
    if (attempt.phase === 'finished' || again === 'never') return;
    if (attempt.line === null) this.plan.wantDelayed(attempt);
    else this.plan.want(lineOf(attempt));
  }

  /**
   * Removes everything, so that another scheduler can start with it. Nothing may be running or being committed. Events that
   * pause or are parked start again with their first attempt, because the next handler may be another.
   */
  takeUnsettled(): { readonly deliveries: readonly Delivery[]; readonly stored: readonly RestoredEvent[] } {
    const isQuiet = this.out === 0 && this.#ended === this.#expired.length;
    invariant(isQuiet, 'E38: nothing is taken over while it is out', { out: this.out, ended: this.#ended });
    for (const attempt of this.takeExpired()) this.putBack(attempt);
    this.release({});
    const events = this.#delayed.takeWhere(() => true).map((attempt) => ({ attempt, dueMs: attempt.dueMs }));
    for (const line of this.#lines.all()) {
      for (const attempt of line.removeWhere(() => true)) events.push({ attempt, dueMs: 0 });
      this.#file(line);
    }
    for (const { attempt } of events) {
      this.#count(attempt, -1);
      attempt.number = 1;
    }
    this.#delayedCredits = 0;
    const deliveries = events.flatMap(({ attempt }) => (attempt.hasCredit ? attempt.delivery : []));
    return {
      deliveries: deliveries.sort((a, b) => a.partition - b.partition || a.offset - b.offset),
      stored: events.filter(({ attempt }) => attempt.isStored).sort((a, b) => a.attempt.storeId - b.attempt.storeId),
    };
  }

  /**
   * Drops the events of a partition that was taken away or assigned again. Those that are out are marked, and are finished when
   * they come back.
   */
  dropPartition(partition: number): void {
    for (const attempt of this.#delayed.takeWhere((one) => one.partition === partition)) {
      if (attempt.hasCredit) this.#delayedCredits -= 1;
      this.#forget(attempt);
    }
    const cured = this.#parked.select({ partition }).flatMap((line) => this.#parked.cure(line));
    for (const line of this.#lines.all()) {
      const next = line.cursor;
      this.#parked.tally(line, -1);
      const waiting = line.removeWhere((attempt) => {
        attempt.isDropped ||= attempt.partition === partition;
        return attempt.isDropped && attempt.phase === 'waiting';
      });
      this.#parked.tally(line, 1);
      for (const attempt of waiting) this.#forget(attempt);
      if (line.cursor !== next) this.#unpause(line);
      this.#file(line);
    }
    for (const line of cured) this.#file(line);
  }

  /** Starts the event that `peek` has found, and those after it, which it adds to `taken`: at most `max` in all. */
  #start(first: Attempt, max: number, now: Moment, taken: Attempt[]): void {
    const line = lineOf(first);
    const { elapsedMs } = now;
    let count = 1;
    let { next } = first;
    first.phase = 'running';
    if (next !== null && !isSolitary(first)) {
      const room = Math.min(max, this.#limiter.room(elapsedMs), this.#limiter.roomOf(line.key, elapsedMs));
      for (; next !== null && count < room; next = next.next) {
        if (isSolitary(next) || next.partition !== first.partition || this.#isExpired(next, now)) break;
        next.phase = 'running';
        taken.push(next);
        count += 1;
      }
    }
    this.#ready.shift();
    line.place = 'none';
    line.movedMs = elapsedMs;
    line.cursor = next;
    line.running = count;
    this.#limiter.started(count);
    this.#limiter.spend(line.key, count, elapsedMs);
  }

  #count(attempt: Attempt, sign: 1 | -1): void {
    this.#held += sign;
    if (attempt.hasCredit) this.#credits += sign;
    else if (attempt.isStored) {
      this.#stored += sign;
      this.#storedBytes += sign * attempt.storedBytes;
    }
  }

  #forget(attempt: Attempt): void {
    attempt.phase = 'finished';
    this.#count(attempt, -1);
  }

  #delay(attempt: Attempt, dueMs: number, { wallMs }: Moment): void {
    this.#delayed.add(dueMs, attempt);
    this.#delayedCredits += 1;
    const isCrowded = this.#delayedCredits > this.#options.setAsideMax;
    if (isCrowded || dueMs - wallMs > LONG_WAIT_MS) this.plan.wantDelayed(attempt);
  }

  #join(attempt: Attempt, now: Moment): KeyLine {
    const key = this.#options.by === 'key' ? attempt.delivery.key : `partition ${attempt.partition}`;
    const line = this.#lines.open(key, now.elapsedMs);
    this.#append(line, attempt, now);
    if (attempt.isStored) attempt.shrink();
    this.plan.grew(line);
    const isSetAside = line.place === 'parked' || (line.place === 'paused' && line.lastStored !== null);
    if (isSetAside && attempt.hasCredit) this.plan.want(line);
    this.#file(line);
    return line;
  }

  #append(line: KeyLine, attempt: Attempt, { elapsedMs }: Moment): void {
    this.#turn += 1;
    attempt.turn = this.#turn;
    attempt.dueMs = elapsedMs;
    this.#parked.tally(line, -1);
    line.add(attempt);
    this.#parked.tally(line, 1);
  }

  #removeLine(line: KeyLine): void {
    if (!this.#lines.close(line)) return;
    this.#unpause(line);
    this.#parked.leave(line);
    this.plan.forget(line);
  }

  /** Its key does not wait for it, so it gets a line of its own. */
  #expire(attempt: Attempt, now: Moment): void {
    const line = this.#lines.open(null, now.elapsedMs);
    this.#append(line, attempt, now);
    line.cursor = null;
    attempt.phase = 'ended';
    this.#ended += 1;
    this.#expired.push(attempt);
  }

  #isExpired(attempt: Attempt, { wallMs }: Moment): boolean {
    return attempt.mayExpire && this.#options.hasTimes && isExpired(timesOf(attempt.delivery.event), wallMs);
  }

  /** A line may have changed since it was filed as ready. */
  #mayStart(line: KeyLine, now: Moment): boolean {
    if (line.place !== 'ready' || line.running > 0 || line.holds > 0) return false;
    for (let next = line.cursor; next !== null && !next.isStoring && this.#isExpired(next, now); next = line.cursor) {
      line.remove(next);
      this.#expire(next, now);
    }
    if (line.cursor === null || this.#parked.blocks(line, line.cursor.partition)) return false;
    if (this.#isExpired(line.cursor, now)) line.pausedUntilMs = now.elapsedMs + 1;
    else if (this.#limiter.roomOf(line.key, now.elapsedMs) > 0) return true;
    else line.pausedUntilMs = this.#limiter.nextMsOf(line.key, now.elapsedMs);
    return false;
  }

  #void(attempt: Attempt, line: KeyLine): void {
    attempt.isVoid = true;
    line.holds += 1;
  }

  #comeBack(attempt: Attempt): KeyLine {
    const { phase } = attempt;
    if (phase !== 'running' && phase !== 'ended')
      throw new InvariantViolation('E1: only an attempt that is out comes back', { phase });
    const line = lineOf(attempt);
    if (phase === 'ended') this.#ended -= 1;
    else {
      line.running -= 1;
      this.#limiter.ended();
    }
    if (attempt.isVoid) line.holds -= 1;
    attempt.isVoid = false;
    return line;
  }

  #pause(line: KeyLine, untilMs: number): void {
    if (!line.isRetrying) this.#retrying += 1;
    line.isRetrying = true;
    line.pausedUntilMs = Math.max(line.pausedUntilMs, untilMs);
    this.#parked.leave(line);
    line.place = 'none';
    this.#file(line);
  }

  #unpause(line: KeyLine): void {
    this.#paused.remove(line);
    if (line.place === 'paused') line.place = 'none';
    line.pausedUntilMs = NO_PAUSE;
    this.#endRetry(line);
  }

  #endRetry(line: KeyLine): void {
    if (line.isRetrying) this.#retrying -= 1;
    line.isRetrying = false;
  }

  /** Puts a line where its state says. */
  #file(line: KeyLine): void {
    const { cursor } = line;
    if (line.isStoreDeferred) this.plan.want(line);
    if (line.running > 0) return;
    if (line.first === null && line.holds === 0) return this.#removeLine(line);
    if (cursor === null || line.place !== 'none') return;
    if (line.pausedUntilMs !== NO_PAUSE) {
      line.place = 'paused';
      this.#paused.add(line.pausedUntilMs, line);
    } else if (this.#parked.takes(line, cursor.partition)) this.plan.want(line);
    else if (line.holds === 0) {
      line.place = 'ready';
      this.#ready.push(line);
    }
  }
}

/** Never changed. Not frozen, because V8 would take it for another kind of list, and loop over both more slowly. */
const NONE: Attempt[] = [];

function isSolitary({ isAlone, isTimer, number }: Attempt): boolean {
  return isAlone || isTimer || number > 1;
}

function lineOf({ line }: Attempt): KeyLine {
  invariant(line !== null, 'E1: an attempt that is not finished is in a line');
  // Only `KeyLine.add` sets it, and `instanceof` would run several times for each event.
  return line as KeyLine;
}
