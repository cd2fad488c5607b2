/**
 * Decides which event may start: events of one key run one after another, events of different keys side by side.
 *
 * A state machine without a clock. Deliveries come in (`offer`) and batches go out (`take`). Each attempt of a batch comes
 * back as done (`finish`), to be retried at a given time (`retry`), or as poison (`park`, `stop`). The states of a key's
 * line:
 *
 *     ready ──take──▶ busy ──finish──▶ ready (or forgotten when nothing waits)
 *       ▲              ├──retry──▶ waiting ──its time has come──▶ ready
 *       │              └──park, stop──▶ set aside ──release──▶ busy
 *       └── its rate allows none now: waiting
 *
 * While a line is not ready its later events wait, so none overtakes another; other keys continue. A delayed event
 * (`notbefore`) joins its line when it is due. So a key's order is the order in which its events fall due; without delays,
 * that of their offsets. Expired events (`expiresat`) leave by `takeExpired`. These two attributes use wall time; retries and
 * rates use elapsed time. The caller's credits bound the number of events here.
 */

import { invariant } from '../../kit/assert.ts';
import { Fifo } from '../../kit/fifo.ts';
import { TransientMap } from '../../kit/transient-map.ts';
import type { DeadLetter, Delivery } from '../contracts.ts';
import { isExpired, type Moment, timesOf } from '../envelope/event-times.ts';
import { DueQueue } from './due-queue.ts';
import { AttemptLimiter, type HandlingLimits, NO_LIMITS } from './handling-limits.ts';
import { type Attempt, KeyLine } from './key-line.ts';
import { type ParkedKey, ParkedLines, type ParkedSelection } from './parked-lines.ts';

export class KeyedOrder {
  readonly #byKey = new TransientMap<string, KeyLine>();
  /** Lines that may start, first come, first served. */
  readonly #ready = new Fifo<KeyLine>();
  readonly #waiting = new DueQueue<KeyLine>();
  readonly #delayed = new DueQueue<Delivery>();
  readonly #parkedLines = new ParkedLines();
  readonly #limiter: AttemptLimiter;
  #expired: Attempt[] = [];
  /** Expired attempts that are not finished. Their keys do not wait for them. */
  readonly #expiredOut = new Set<Attempt>();
  #held = 0;
  #turn = 0;
  /** When the common rate allows the next attempt; null unless events wait for that. */
  #rateWakeMs: number | null = null;
  /** By partition: attempts up to this turn are void, because the partition was forgotten. */
  readonly #voidUpTo = new Map<number, number>();

  constructor(limits: HandlingLimits = NO_LIMITS) {
    this.#limiter = new AttemptLimiter(limits);
  }

  /** Deliveries offered and not finished. */
  get held(): number {
    return this.#held;
  }

  /** Running attempts. */
  get out(): number {
    return this.#limiter.out;
  }

  /** Whether nothing runs, not even the handling of expired attempts: `takeUnsettled` may be called. */
  get isQuiet(): boolean {
    return this.out === 0 && this.#expiredOut.size === this.#expired.length;
  }

  /** Held deliveries that are not due yet. */
  get delayed(): number {
    return this.#delayed.size;
  }

  /** Held deliveries that wait behind a poison event, including that event. */
  get parked(): number {
    return this.#parkedLines.count;
  }

  /** The poison events that block others, in the order in which they were parked. */
  get parkedKeys(): readonly ParkedKey[] {
    return this.#parkedLines.list();
  }

  /** Partitions that a poison event has stopped, ascending. */
  get stoppedPartitions(): readonly number[] {
    return this.#parkedLines.stoppedPartitions;
  }

  /** Milliseconds until another event may start; null if nothing waits for a time. */
  waitMs({ elapsedMs, wallMs }: Moment): number | null {
    const waits = [
      (this.#waiting.nextMs ?? Infinity) - elapsedMs,
      (this.#rateWakeMs ?? Infinity) - elapsedMs,
      (this.#delayed.nextMs ?? Infinity) - wallMs,
    ];
    const waitMs = Math.min(...waits);
    return waitMs === Infinity ? null : Math.max(0, waitMs);
  }

  offer(deliveries: readonly Delivery[], { wallMs }: Moment): void {
    this.#held += deliveries.length;
    for (const delivery of deliveries) {
      const times = timesOf(delivery.event);
      if (isExpired(times, wallMs)) this.#expire(this.#firstAttempt(delivery));
      else if (times.notBeforeMs !== null && times.notBeforeMs > wallMs) this.#delayed.add(times.notBeforeMs, delivery);
      else this.#join(delivery);
    }
  }

  /**
   * The next batch, at most `max` attempts; empty if nothing may start. Its keys are busy until every attempt has come back.
   * An event that failed before comes alone, so that it cannot make its neighbours fail again.
   */
  take(max: number, now: Moment): readonly Attempt[] {
    this.#wake(now);
    const batch: Attempt[] = [];
    const room = Math.min(max, this.#limiter.room(now.elapsedMs));
    for (let line = this.#ready.peek(); line !== undefined && batch.length < room; line = this.#ready.peek()) {
      if (line.isAlone && batch.length > 0) break;
      this.#ready.shift();
      const taken = this.#takeFrom(line, room - batch.length, now);
      for (const attempt of taken) batch.push(attempt);
      if (taken[0]?.alone === true) break;
    }
    this.#rateWakeMs = this.#ready.size === 0 ? null : this.#limiter.nextMs(now.elapsedMs);
    return batch;
  }

  /** Attempts whose events expired before they started. Each is returned once, and has to be finished. */
  takeExpired(): readonly Attempt[] {
    const expired = this.#expired;
    this.#expired = [];
    return expired;
  }

  /** Ends an attempt for good: it was handled, or given up. */
  finish(attempt: Attempt): void {
    this.#held -= 1;
    if (this.#expiredOut.size > 0 && this.#expiredOut.delete(attempt)) return;
    // An event without a key was alone in its line.
    if (attempt.delivery.key === null) return this.#limiter.ended();
    const line = this.#returning(attempt);
    this.#settle(line);
  }

  /**
   * Puts an attempt that failed, or was not made, back in front of those that came after it.
   * @param atMs     elapsed time before which the key does not start again
   * @param attempt  number of the next attempt: unchanged if this one was not made
   * @param alone    whether it runs in a batch of its own. Default: if it has failed before
   */
  retry(
    failed: Attempt,
    { atMs, attempt, alone }: { readonly atMs: number; readonly attempt: number; readonly alone?: boolean },
  ): void {
    if (this.#isVoid(failed)) return this.finish(failed);
    const line = this.#returning(failed);
    line.putBack({ ...failed, attempt, alone: alone ?? (failed.alone || attempt > 1) });
    line.waitUntil(atMs);
    this.#settle(line);
  }

  /** Blocks the key of a poison event until it is released. The dead letter holds the cause. */
  park(poison: Attempt, letter: DeadLetter): void {
    this.#setAside(poison, { letter, scope: 'key' });
  }

  /** Blocks the whole partition of a poison event until it is released. */
  stop(poison: Attempt, letter: DeadLetter): void {
    this.#setAside(poison, { letter, scope: 'partition' });
  }

  /** Releases poison events: they start again with their first attempt, and the events behind them follow. @returns how many */
  release(selection: ParkedSelection): number {
    const { poisons, restarted } = this.#parkedLines.take(selection);
    for (const { line, turn } of poisons) {
      const attempt = line.remove(turn);
      if (attempt !== undefined) line.putBack({ ...attempt, attempt: 1 });
    }
    for (const line of [...poisons.map(({ line }) => line), ...restarted]) this.#settle(line);
    return poisons.length;
  }

  /** Removes poison events, to be given up (`finish`); the events behind them then continue. */
  takeParked(selection: ParkedSelection): readonly { readonly attempt: Attempt; readonly letter: DeadLetter }[] {
    const { poisons, restarted } = this.#parkedLines.take(selection);
    for (const line of restarted) this.#settle(line);
    return poisons.flatMap(({ line, turn, letter }) => {
      const attempt = line.remove(turn);
      if (attempt === undefined) return [];
      this.#start(line, [attempt]);
      return [{ attempt, letter }];
    });
  }

  /**
   * Removes everything, so that another sink can start with it. All events count as new, whatever they were waiting for here.
   * Sorted by partition and offset. Nothing may be running.
   */
  takeUnsettled(): readonly Delivery[] {
    invariant(this.isQuiet, 'E38: nothing is taken over while it is out', { out: this.out, held: this.#held });
    this.release({});
    for (const line of this.#waiting.takeDue(Number.POSITIVE_INFINITY)) this.#ready.push(line);
    const attempts = [...this.takeExpired(), ...this.#ready.drain().flatMap((line) => line.takeAll())];
    const held = [...this.#delayed.takeDue(Number.POSITIVE_INFINITY), ...attempts.map(({ delivery }) => delivery)];
    this.#expiredOut.clear();
    this.#byKey.clear();
    this.#held = 0;
    return held.sort((a, b) => a.partition - b.partition || a.offset - b.offset);
  }

  /**
   * Drops the events of a partition that was taken away or assigned again: they are delivered again. Running attempts are
   * finished when they come back, whatever their outcome.
   */
  dropPartition(partition: number): void {
    this.#voidUpTo.set(partition, this.#turn);
    const lines = [...this.#parkedLines.dropPartition(partition)];
    for (const line of this.#ready.drain()) {
      if (line.partition === partition) lines.push(line);
      else this.#ready.push(line);
    }
    for (const line of this.#waiting.takeDue(Number.POSITIVE_INFINITY)) {
      if (line.partition === partition) lines.push(line);
      else this.#waiting.add(line.waitsUntilMs ?? 0, line);
    }
    for (const line of this.#byKey.values()) if (line.partition === partition && line.out > 0) lines.push(line);
    for (const line of lines) {
      this.#held -= line.takeAll().length;
      this.#settle(line);
    }
    for (const delivery of this.#delayed.takeDue(Number.POSITIVE_INFINITY)) {
      if (delivery.partition === partition) this.#held -= 1;
      else this.#delayed.add(timesOf(delivery.event).notBeforeMs ?? 0, delivery);
    }
  }

  #isVoid({ turn, delivery }: Attempt): boolean {
    return turn <= (this.#voidUpTo.get(delivery.partition) ?? 0);
  }

  #join(delivery: Delivery): void {
    const line = this.#lineOf(delivery);
    const { isIdle } = line;
    line.add(this.#firstAttempt(delivery));
    if (line.isParked) this.#parkedLines.grew();
    else if (isIdle) this.#settle(line);
  }

  #firstAttempt(delivery: Delivery): Attempt {
    this.#turn += 1;
    return { delivery, attempt: 1, turn: this.#turn, alone: false };
  }

  #lineOf({ key, partition }: Delivery): KeyLine {
    if (key === null) return new KeyLine(key, partition);
    const known = this.#byKey.get(key);
    if (known !== undefined) return known;
    const fresh = new KeyLine(key, partition);
    this.#byKey.add(key, fresh);
    return fresh;
  }

  /** Takes what may start from a line, and files the line by its new state. */
  #takeFrom(line: KeyLine, max: number, { elapsedMs, wallMs }: Moment): readonly Attempt[] {
    if (this.#parkedLines.isStopped(line.partition)) {
      this.#settle(line);
      return [];
    }
    for (const attempt of line.takeExpired(wallMs)) this.#expire(attempt);
    if (line.isEmpty) {
      this.#settle(line);
      return [];
    }
    const allowed = Math.min(max, this.#limiter.roomOf(line.key, elapsedMs));
    if (allowed === 0) {
      line.waitUntil(this.#limiter.nextMsOf(line.key, elapsedMs));
      this.#settle(line);
      return [];
    }
    const taken = line.take(allowed);
    this.#start(line, taken);
    this.#limiter.spend(line.key, taken.length, elapsedMs);
    return taken;
  }

  #start(line: KeyLine, attempts: readonly Attempt[]): void {
    line.out += attempts.length;
    this.#limiter.started(attempts.length);
  }

  #expire(attempt: Attempt): void {
    this.#expired.push(attempt);
    this.#expiredOut.add(attempt);
  }

  #setAside(poison: Attempt, why: { readonly letter: DeadLetter; readonly scope: 'key' | 'partition' }): void {
    if (this.#isVoid(poison)) return this.finish(poison);
    const line = this.#returning(poison);
    line.putBack({ ...poison, alone: true });
    this.#parkedLines.addPoison({ line, turn: poison.turn, ...why });
    this.#settle(line);
  }

  /** The line of an attempt that comes back. An event without a key gets a new one. */
  #returning({ delivery }: Attempt): KeyLine {
    this.#limiter.ended();
    if (delivery.key === null) return new KeyLine(null, delivery.partition);
    const line = this.#byKey.get(delivery.key);
    invariant(line !== undefined && line.out > 0, 'E1: only an attempt that is out comes back', {
      key: delivery.key,
      offset: delivery.offset,
    });
    line.out -= 1;
    return line;
  }

  /** Files a line by its state, once none of its attempts is running. */
  #settle(line: KeyLine): void {
    if (line.out > 0) return;
    if (line.isEmpty) {
      if (line.key !== null) this.#byKey.delete(line.key);
    } else if (this.#parkedLines.takes(line)) return;
    else if (line.waitsUntilMs === null) this.#ready.push(line);
    else this.#waiting.add(line.waitsUntilMs, line);
  }

  #wake({ elapsedMs, wallMs }: Moment): void {
    for (const delivery of this.#delayed.takeDue(wallMs)) this.#join(delivery);
    for (const line of this.#waiting.takeDue(elapsedMs)) {
      line.waitUntil(null);
      this.#settle(line);
    }
  }
}
