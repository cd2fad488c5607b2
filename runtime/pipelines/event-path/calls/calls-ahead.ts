/**
 * Makes the calls of `mapAsync` for events that still wait in their partition's queue (E650). An event starts once its calls have ended,
 * so a batch never waits, and neither does a tick, an erase or a commit.
 *
 *     committing … ─▶ running … ─▶ prepared … ─▶ calling or prepared … ─▶ frontier ─▶ not begun …
 *
 * The executor begins a queue's next event, after all its checks. From there, this follows the queue while there are free slots.
 * Bound: the events that have begun and are not committed take `BYTES_MAX`, plus the results of the open calls.
 */

import { clearImmediate, setImmediate } from 'node:timers';
import { bytesOf } from '../../../../core/events/operators/state-values.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import type { Prepared, StepCalls } from '../../../../core/hooks/step-calls.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { EventProgress } from '../../base/handler/event-progress.ts';
import type { InspectedRow, RunnerCalls, RunnerLoad } from '../../base/handler/handler-runner.ts';
import type { Outcome } from '../../base/handler/outcome.ts';
import type { CallOptions } from './call-slots.ts';
import { type CallingEvent, EventCalls } from './event-calls.ts';

const BYTES_MAX = 16 << 20;

interface Begun {
  readonly calling: CallingEvent;
  bytes: number;
}

interface AheadOptions extends CallOptions {
  readonly scheduler: Pick<Scheduler, 'hold' | 'isLeaving' | 'totals'>;
}

export class CallsAhead implements RunnerCalls {
  isOrdinary: RunnerCalls['isOrdinary'] = () => false;
  onChange = (): void => {};
  readonly events: EventCalls;
  readonly #options: AheadOptions;
  readonly #begun = new Map<PendingEvent, Begun>();
  /** By partition: the last event that has begun. They take turns in the order of this map. */
  readonly #frontiers = new Map<number, PendingEvent>();
  /** The next events of their queues, each with the function that lets its queue continue. */
  readonly #awaited = new Map<PendingEvent, () => void>();
  /** Each call has a timeout, so none hangs. */
  readonly #progress = new EventProgress();
  #bytes = 0;
  #mayBegin = false;
  /** How many events the scheduler had finished when we last looked for ours. */
  #finished = 0;
  #change: NodeJS.Immediate | null = null;
  #turn: Promise<void> | null = null;

  constructor(steps: StepCalls, options: AheadOptions) {
    this.#options = options;
    this.events = new EventCalls(steps, options, () => this.#changeSoon());
  }

  get isBusy(): boolean {
    return this.#change !== null || this.events.isBusy;
  }

  get outage(): string | null {
    return this.events.outage;
  }

  get awaitedStep(): string | null {
    return this.#awaited.size === 0 ? null : this.events.slowestStep;
  }

  /** The runner's load, in which the calls take the place of its one batch. */
  loadWith(batches: RunnerLoad): RunnerLoad {
    const counts = [...this.events.counts.values()];
    const sum = (name: keyof (typeof counts)[number]): number => counts.reduce((all, one) => all + one[name], 0);
    const { outage, streaks } = this.events;
    const inner = { retried: sum('retried'), retrying: sum('retrying'), outage, streaks, progress: this.#progress };
    return { ...batches, slots: sum('slots'), running: Math.max(batches.running, sum('running')), inner };
  }

  /** Whether events of the partition have begun their calls, and not their batch. A propagator may not count those in its lag. */
  waitsIn(partition: number): boolean {
    for (const event of this.#begun.keys()) if (event.partition === partition && event.status === 'queued') return true;
    return false;
  }

  inspect(key: string): readonly Omit<InspectedRow, 'operator'>[] {
    return [...this.#begun].flatMap(([{ partition }, { calling }]) =>
      calling.inspect(key).map((item) => ({ ...item, partition })),
    );
  }

  step(mayBegin: boolean): void {
    this.#mayBegin = mayBegin;
    this.#forgetFinished();
    for (const [event, release] of this.#awaited) {
      const begun = this.#begun.get(event);
      const waits = begun === undefined ? !mayBegin : begun.calling.prepared === null;
      if (waits && event.status === 'queued') continue;
      this.#awaited.delete(event);
      release();
    }
    if (mayBegin) this.events.startRetries();
    this.#fill();
  }

  /** Nothing begins until the next step. */
  recall(): void {
    this.#mayBegin = false;
  }

  holds(next: PendingEvent): boolean {
    if (this.#mayBegin && !this.#begun.has(next)) {
      this.#begin(next);
      this.#fill();
    }
    if (this.#begun.get(next)?.calling.prepared != null) return false;
    this.#awaited.set(next, this.#options.scheduler.hold(next));
    return true;
  }

  countPrepared(first: PendingEvent, max: number): number {
    let count = 0;
    for (let at: PendingEvent | null = first; at !== null && count < max; at = at.next) {
      if (this.#begun.get(at)?.calling.prepared == null) break;
      count += 1;
    }
    return count;
  }

  /** For an event of a batch. */
  preparedFor(event: PendingEvent): readonly Prepared[] {
    const prepared = this.#begun.get(event)?.calling.prepared;
    invariant(prepared != null, 'E650: an event starts once its calls have ended');
    return [prepared];
  }

  hasFailedCall(event: PendingEvent): boolean {
    return this.#begun.get(event)?.calling.callError != null;
  }

  /** An event that has failed for good is called again if someone releases it. */
  onOutcomes(outcomes: readonly Outcome[]): void {
    const failed = outcomes.flatMap((one) => (one.status === 'failed' && !one.failure.isUnavailable ? one.events : []));
    if (failed.length > 0) this.#forget(failed, 'its event has failed');
  }

  /** Those that are not prepared yet begin again later, without having used an attempt. */
  abort(matches: (event: PendingEvent) => boolean, reason: string): void {
    const open = [...this.#begun].filter(([, { calling }]) => calling.prepared === null).map(([event]) => event);
    this.#forget(
      open.filter((event) => event.status === 'done' || matches(event)),
      reason,
    );
  }

  /** The results of these partitions have ended with their thread. Their events begin again. */
  onLost(partitions: readonly number[]): void {
    this.#forget(
      [...this.#begun.keys()].filter(({ partition }) => partitions.includes(partition)),
      'its thread has ended',
    );
    this.#changeSoon();
  }

  close(reason: Error): void {
    this.#mayBegin = false;
    this.events.close(reason);
    if (this.#change !== null) clearImmediate(this.#change);
    this.#change = null;
  }

  /** Gives the partitions one event each, in turn. */
  #fill(): void {
    const { clock } = this.#options.seams;
    for (const last of this.#frontiers.values()) {
      if (!this.#mayBegin || this.#bytes >= BYTES_MAX || !this.events.hasRoom) return;
      let { next } = last;
      while (next !== null && this.#begun.has(next)) next = next.next;
      if (next === null || !this.#mayBeginAhead(next)) continue;
      if (isTurnOver(clock)) return this.#fillLater();
      this.#begin(next);
    }
  }

  #fillLater(): void {
    this.#turn ??= takeTurn().then(() => {
      this.#turn = null;
      this.#fill();
    });
  }

  #mayBeginAhead(event: PendingEvent): boolean {
    const { scheduler, seams } = this.#options;
    const { status, expiresAtMs, partition } = event;
    const mayBeExpired = expiresAtMs === undefined || (expiresAtMs ?? Infinity) <= seams.clock.now();
    return status === 'queued' && !mayBeExpired && !scheduler.isLeaving(partition) && this.isOrdinary(event);
  }

  #begin(event: PendingEvent): void {
    const { delivery, partition } = event;
    const calling = this.events.begin(delivery, ({ bytes }) => {
      begun.bytes += bytes;
      this.#bytes += bytes;
      // Its dead letter counts the attempts of the call.
      event.attempt = Math.max(event.attempt, calling.callError?.attempts ?? 1);
      this.#fill();
      this.#changeSoon();
    });
    const begun = { calling, bytes: bytesOf(delivery.event) };
    // It is judged once, when its first step starts.
    event.expiresAtMs = null;
    this.#begun.set(event, begun);
    this.#bytes += begun.bytes;
    this.#frontiers.delete(partition);
    this.#frontiers.set(partition, event);
    // The sink has to know that it is busy.
    this.#changeSoon();
  }

  /** They are committed, erased or cancelled, or their partition has moved. */
  #forgetFinished(): void {
    const { finished } = this.#options.scheduler.totals;
    if (finished === this.#finished) return;
    this.#finished = finished;
    const gone: PendingEvent[] = [];
    for (const event of this.#begun.keys()) if (event.status === 'done') gone.push(event);
    this.#forget(gone, 'its event is no longer wanted');
  }

  #forget(events: readonly PendingEvent[], reason: string): void {
    const open: CallingEvent[] = [];
    for (const event of events) {
      const begun = this.#begun.get(event);
      if (begun === undefined) continue;
      this.#begun.delete(event);
      this.#bytes -= begun.bytes;
      if (this.#frontiers.get(event.partition) === event) this.#frontiers.delete(event.partition);
      if (begun.calling.prepared === null) open.push(begun.calling);
      else begun.calling.prepared.release?.();
    }
    if (open.length > 0) this.events.abort(open, new Error(reason));
  }

  /** The calls that end in one turn share a batch. */
  #changeSoon(): void {
    this.#change ??= setImmediate(() => {
      this.#change = null;
      this.onChange();
    });
  }
}
