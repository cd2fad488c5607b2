/**
 * Gives the runner what may start: events in the order of their keys, the timers that are due, and the ticks of operators.
 *
 * A timer takes its turn in its key's line. Which timer it is, if any, is decided only when it is next: the events before it
 * may have moved or cancelled it (E84).
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { Moment } from '../../../../core/events/envelope/event-times.ts';
import type { Attempt } from '../../../../core/events/scheduling/attempt.ts';
import { READY_MAX } from '../../../../core/events/scheduling/ordering.ts';
import { parseKeyRecord, timerDelivery } from '../../../../core/events/state/key-record.ts';
import type { Run, RunSource } from '../handler/handler-runner.ts';
import { addressOf } from './commit-queue.ts';
import type { Settlement } from './settlement.ts';
import type { SinkParts } from './sink-parts.ts';

/** After a tick that emits this many events, the next one follows immediately. */
const TICK_EVENTS = 200;
const NO_EVENT: CloudEvent = { specversion: '1.0', id: '', source: '', type: '' };

export class Dispatcher implements RunSource {
  isTickDue = false;
  isTicking = false;
  /** Elapsed time at which an event last started. */
  startedMs = 0;
  readonly #parts: SinkParts;
  readonly #settlement: Settlement;
  #now: Moment = { elapsedMs: 0, wallMs: 0 };
  /** Events that the hook `handling` has to see; null if it has no taps. */
  #starting: CloudEvent[] | null = null;

  constructor(parts: SinkParts, settlement: Settlement) {
    this.#parts = parts;
    this.#settlement = settlement;
  }

  /** Milliseconds until a timer is due; null if none is set, or if there is enough to do. */
  timerWaitMs({ wallMs }: Moment): number | null {
    const { nextMs } = this.#parts.store.keys;
    return nextMs === null || !this.#takesTimers ? null : Math.max(0, nextMs - wallMs);
  }

  dispatch(now: Moment): void {
    const { order, runner, hooks } = this.#parts;
    this.#now = now;
    order.wake(now);
    this.offerTimers(now);
    // A tick runs alone: it builds on what is committed, and later batches build on it.
    if (this.isTickDue || this.isTicking) return this.#tickWhenQuiet();
    this.#starting = hooks.handling.isUsed() ? [] : null;
    runner.feed(this);
    this.announce();
  }

  announce(): void {
    const { hooks, pipeline, topic } = this.#parts;
    if (this.#starting?.length) hooks.handling.call(this.#starting.splice(0), { pipeline, topic });
  }

  /** Call it before new deliveries are offered, too: a timer that is due comes before them. */
  offerTimers(now: Moment): void {
    const { store, order, topic } = this.#parts;
    while (this.#takesTimers) {
      const due = store.keys.takeDue(now.wallMs);
      if (due === undefined) return;
      order.offerTimer({ topic, partition: due.partition, offset: -1, key: due.key, event: NO_EVENT }, now);
    }
  }

  peek(): Attempt | null {
    const { order } = this.#parts;
    for (;;) {
      const next = order.peek(this.#now);
      if (next === null || !next.isTimer || this.#resolveTimer(next)) return next;
      order.takeRun(1, this.#now);
      this.#settlement.skipFiring(next);
    }
  }

  take(max: number): Run {
    const { order, store, hasState } = this.#parts;
    const attempts = order.takeRun(max, this.#now);
    this.#noteStart(attempts);
    const hasKey = hasState && attempts[0]?.delivery.key !== null;
    return { attempts, record: hasKey ? store.keys.latest(addressOf({ attempts })) : null };
  }

  takeBatch(max: number): readonly Attempt[] {
    const attempts = this.#parts.order.takeBatch(max, this.#now);
    if (attempts.length > 0) this.#noteStart(attempts);
    return attempts;
  }

  #noteStart(attempts: readonly Attempt[]): void {
    this.startedMs = this.#now.elapsedMs;
    if (this.#starting === null) return;
    for (const attempt of attempts) {
      if (!attempt.isAnnounced) this.#starting.push(attempt.delivery.event);
      attempt.isAnnounced = true;
    }
  }

  get #takesTimers(): boolean {
    const { hasState, order } = this.#parts;
    return hasState && order.ready + order.ended < READY_MAX;
  }

  /** @returns whether one of the key's timers is still due */
  #resolveTimer(attempt: Attempt): boolean {
    const { store, pipeline } = this.#parts;
    const [timer] = parseKeyRecord(store.keys.latest(addressOf({ attempts: [attempt] }))).timers;
    if (timer === undefined || timer.atMs > this.#now.wallMs) return false;
    attempt.delivery = timerDelivery(attempt.delivery, pipeline, timer);
    return true;
  }

  #tickWhenQuiet(): void {
    const { order, runner, signal, onChange } = this.#parts;
    if (this.isTicking || order.out + order.ended > 0) return;
    [this.isTickDue, this.isTicking] = [false, true];
    void runner.tick?.().then((outcome) => {
      if (outcome === null || signal.aborted) this.isTicking = false;
      else {
        this.#settlement.commit(outcome, (isCommitted) => {
          this.isTicking = false;
          // Much was due, so there may be more.
          this.isTickDue ||= isCommitted && (outcome.result.events?.length ?? 0) >= TICK_EVENTS;
        });
      }
      onChange();
    });
  }
}
