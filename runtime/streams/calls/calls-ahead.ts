/**
 * Makes the calls of `mapAsync` for events that still wait in their partition's queue (E650). An event starts once its calls have ended,
 * so a batch never waits, and neither does a tick, an erase or a commit.
 *
 *     committing … ─▶ running … ─▶ prepared … ─▶ calling or prepared … ─▶ frontier ─▶ not begun …
 *
 * The loop begins a queue's next event, after all its checks. From there, this follows the queue while there are free slots.
 * A batch takes the first events of a range, as far as they are prepared.
 * Bound: the events that have begun and are not committed take `BYTES_MAX`, plus the results of the open calls.
 */

import { clearImmediate, setImmediate } from 'node:timers';
import type { Delivery } from '../../../core/events/contracts.ts';
import { DeliveredRange, eventsIn } from '../../../core/events/records/event-range.ts';
import { queueOf } from '../../../core/events/scheduling/key-queue.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import type { Prepared, StepCalls } from '../../../core/hooks/step-calls.ts';
import { invariant } from '../../../core/kit/assert.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { EventProgress } from '../../pipelines/base/handler/event-progress.ts';
import type { RunnerLoad } from '../../pipelines/base/handler/handler-runner.ts';
import type { Outcome } from '../../pipelines/base/handler/outcome.ts';
import { BegunEvents } from './begun-events.ts';
import type { CallOptions } from './call-slots.ts';
import { type CallingEvent, EventCalls } from './event-calls.ts';

const BYTES_MAX = 16 << 20;

interface AheadOptions extends CallOptions {
  readonly scheduler: Pick<Scheduler, 'hold' | 'isLeaving' | 'totals' | 'ranges'>;
}

export class CallsAhead {
  /** The loop sets it: whether an event needs no check before its first step. */
  isOrdinary = (_event: PendingEvent): boolean => false;
  onChange = (): void => {};
  readonly events: EventCalls;
  readonly #options: AheadOptions;
  readonly #isRemote: boolean;
  readonly #stopWatching: () => void;
  readonly #begun = new Map<PendingEvent, BegunEvents>();
  /** By partition: the event or range with the last event that has begun. They take turns in the order of this map. */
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
    this.#isRemote = steps.remoteContexts !== undefined;
    this.#stopWatching = options.scheduler.ranges.watchCuts((range, parts) => this.#onCut(range, parts));
  }

  /** Whether a call is running, or the sink has yet to hear of its end. */
  get isBusy(): boolean {
    return this.#change !== null || this.events.isBusy;
  }

  /** Why a call waits for its service; null if none does. */
  get outage(): string | null {
    return this.events.outage;
  }

  /** The step whose call a partition waits for; null if none waits. */
  get awaitedStep(): string | null {
    return this.#awaited.size === 0 ? null : this.events.slowestStep;
  }

  /** Those whose first unfinished event waits for a call with `usesAttempt: false`. */
  get postponedPartitions(): readonly number[] {
    const isPostponed = (event: PendingEvent): boolean => {
      const calling = this.#firstOf(event);
      const isFirst = event.status === 'queued' && queueOf(event).first === event;
      return isFirst && calling !== undefined && this.events.isPostponed(calling);
    };
    return [...this.#awaited.keys()].filter(isPostponed).map(({ partition }) => partition);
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
    for (const [event, { begun }] of this.#begun)
      if (event.partition === partition && event.status === 'queued' && begun.length > 0) return true;
    return false;
  }

  inspect(key: string): readonly (InspectedItem & { readonly partition: number })[] {
    const all = [...this.#begun].sort(([a], [b]) => a.sequence - b.sequence);
    return all.flatMap(([{ partition }, { begun }]) =>
      begun.flatMap((calling) => calling.inspect(key)).map((item) => ({ ...item, partition })),
    );
  }

  /** Call it after each change. @param mayBegin  if not, events that have begun continue, but without retries */
  step(mayBegin: boolean, retriesAnyway = false): void {
    this.#mayBegin = mayBegin;
    this.#forgetFinished();
    for (const [event, release] of this.#awaited) {
      const first = this.#firstOf(event);
      const waits = first === undefined ? !mayBegin : first.prepared === null;
      if (waits && event.status === 'queued') continue;
      this.#awaited.delete(event);
      release();
    }
    if (mayBegin || retriesAnyway) this.events.startRetries();
    this.#fill();
  }

  /** Nothing begins until the next step. */
  recall(): void {
    this.#mayBegin = false;
  }

  /** Begins the calls of its queue's next event. @returns whether the queue has to wait for them, and is held until then */
  holds(next: PendingEvent): boolean {
    if (this.#mayBegin && this.#firstOf(next) === undefined) {
      this.#beginNextOf(next);
      this.#fill();
    }
    if (this.#firstOf(next)?.prepared != null) return false;
    this.#awaited.set(next, this.#options.scheduler.hold(next));
    return true;
  }

  /** How many events in a row may start, from this one. */
  readonly countPrepared = (first: PendingEvent, max: number): number => {
    let count = 0;
    for (let at: PendingEvent | null = first; at !== null && count < max; at = at.next) {
      const prepared = this.#begun.get(at)?.prepared ?? 0;
      count += prepared;
      if (prepared < at.count) break;
    }
    return Math.min(count, max);
  };

  /** For an event or a range of a batch. A worker thread gets a range quicker as bytes, and this thread has decoded it already. */
  inputOf(pending: PendingEvent): { readonly events: Delivery; readonly prepared: readonly Prepared[] } {
    const own = this.#begun.get(pending);
    invariant(own?.prepared === pending.count, 'E650: an event starts once its calls have ended');
    const events = pending.isRange && !this.#isRemote ? new DeliveredRange(own.deliveries) : pending.delivery;
    return { events, prepared: own.begun.map(({ prepared }) => prepared as Prepared) };
  }

  hasFailedCall(event: PendingEvent): boolean {
    return this.#firstOf(event)?.callError != null;
  }

  /** An event that has failed for good is called again if someone releases it. */
  onOutcomes(outcomes: readonly Outcome[]): void {
    const failed = outcomes.flatMap((one) => (one.status === 'failed' && !one.failure.isUnavailable ? one.events : []));
    if (failed.length > 0) this.#forget(failed, 'its event has failed');
  }

  /** Those that are not prepared yet begin again later, without having used an attempt. */
  abort(matches: (event: PendingEvent) => boolean, reason: string): void {
    const isOpen = (event: PendingEvent): boolean => this.#begun.get(event)?.hasOpenCalls === true;
    const { ranges } = this.#options.scheduler;
    const matching = [...this.#begun.keys()].filter((one) => isOpen(one) && (one.status === 'done' || matches(one)));
    // The other events of a range keep their results.
    const events = matching.flatMap((one) => (one.status === 'done' ? one : ranges.unpack(one)));
    const open = events.filter(isOpen).sort((a, b) => a.sequence - b.sequence);
    this.#forget(open, reason);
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
    this.#stopWatching();
    this.events.close(reason);
    if (this.#change !== null) clearImmediate(this.#change);
    this.#change = null;
  }

  /** Gives the partitions one event each, in turn. */
  #fill(): void {
    const { clock } = this.#options.seams;
    for (const last of this.#frontiers.values()) {
      if (!this.#mayBegin || this.#bytes >= BYTES_MAX || !this.events.hasRoom) return;
      let next: PendingEvent | null = last;
      while (next !== null && this.#begun.get(next)?.begun.length === next.count) next = next.next;
      if (next === null || !this.#mayBeginAhead(next)) continue;
      if (isTurnOver(clock)) return this.#fillLater();
      this.#beginNextOf(next);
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

  #firstOf(pending: PendingEvent): CallingEvent | undefined {
    return this.#begun.get(pending)?.begun[0];
  }

  #beginNextOf(pending: PendingEvent): void {
    const { partition } = pending;
    const own = this.#begun.get(pending) ?? new BegunEvents(eventsIn(pending.delivery));
    if (own.begun.length === 0) this.#begun.set(pending, own);
    const calling = this.events.begin(own.next as Delivery, this.#onPrepared);
    own.begun.push(calling);
    // It is judged once, when its first step starts.
    pending.expiresAtMs = null;
    this.#bytes += calling.bytes;
    this.#frontiers.delete(partition);
    this.#frontiers.set(partition, pending);
    // The sink has to know that it is busy.
    this.#changeSoon();
  }

  readonly #onPrepared = (calling: CallingEvent, { bytes }: Prepared): void => {
    calling.bytes += bytes;
    this.#bytes += bytes;
    const attempts = calling.callError?.attempts ?? 1;
    if (attempts > 1) {
      // Its dead letter counts the attempts of the call.
      const event = this.#cutOut(calling);
      event.attempt = Math.max(event.attempt, attempts);
    }
    this.#fill();
    this.#changeSoon();
  };

  /** Takes an event out of its range, if it is in one. */
  #cutOut(calling: CallingEvent): PendingEvent {
    const found = [...this.#begun].find(([, { begun }]) => begun.includes(calling));
    invariant(found !== undefined, 'E650: the calls of an event that is forgotten are aborted');
    const [pending, { begun, deliveries }] = found;
    // It is dropped, and not forgotten yet.
    if (!pending.isRange || pending.status === 'done') return pending;
    const { ranges } = this.#options.scheduler;
    const at = begun.indexOf(calling);
    const event = at === 0 ? pending : ranges.split(pending, at);
    if (event.count > 1) ranges.split(event, 1);
    ranges.replace(event, deliveries[at] as Delivery);
    return event;
  }

  /** Each part of a range takes the calls of its events along. */
  #onCut(range: PendingEvent, parts: readonly PendingEvent[]): void {
    const whole = this.#begun.get(range);
    if (whole === undefined) return;
    const isFrontier = this.#frontiers.get(range.partition) === range;
    let from = 0;
    for (const part of parts) {
      const hasBegun = from < whole.begun.length;
      if (hasBegun || part.isRange) this.#begun.set(part, whole.slice(from, from + part.count));
      else this.#begun.delete(part);
      if (hasBegun && isFrontier) this.#frontiers.set(part.partition, part);
      from += part.count;
    }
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
      for (const calling of this.#begun.get(event)?.begun ?? []) {
        this.#bytes -= calling.bytes;
        if (calling.prepared === null) open.push(calling);
        else calling.prepared.release?.();
      }
      this.#begun.delete(event);
      if (this.#frontiers.get(event.partition) === event) this.#frontiers.delete(event.partition);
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
