/**
 * The last stage of a pipeline: pulls deliveries, starts batches in key order, and passes the outcomes to the settlement.
 *
 * Credits bound it: at most `inFlightMax` deliveries are in progress, from the pull until they are settled, plus
 * `setAsideMax` that are parked or delayed. So a slow handler, or an unavailable ensemble, stops the pulling; the propagator
 * fills up, and the generator waits.
 *
 *     pull ─▶ order ─▶ runner ─▶ settlement: effects, events, offsets
 *               ▲                    │
 *               └──── retry, park ───┴──▶ dead letter, skip
 *
 * A lane of the runner is free as soon as its batch is handled; the batch's keys are free when it is settled. With operators
 * (`order: partition`) a partition is one line, and the lane is free only when the batch, or the tick, is settled.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { deliveryFor } from '../../../../core/events/results/redrive.ts';
import type { Attempt } from '../../../../core/events/scheduling/key-line.ts';
import { KeyedOrder } from '../../../../core/events/scheduling/ordering.ts';
import type { ParkedKey, ParkedSelection } from '../../../../core/events/scheduling/parked-lines.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { momentOf } from '../../shared/seams.ts';
import type { HandlerRunner } from '../handler/handler-runner.ts';
import { Settlement, type SettlementCounts, type SettlementOptions } from './settlement.ts';

export interface SinkOptions extends Omit<SettlementOptions, 'signal' | 'onCommitting'> {
  readonly inFlightMax: number;
  readonly runner: HandlerRunner;
}

/** An alarm set for later than this rings early and checks again: delayed events wait for wall time, and the clock may be set. */
const ALARM_MAX_MS = 60_000;
/** How often operators can act because time has passed. */
export const TICK_MS = 1000;
/** How often a drain checks for remaining events while none arrive. */
const LAG_MS = 20;
/** After so many pulls the event loop gets a turn, in case neither propagator nor handler ever waits. */
const PULLS_PER_TURN = 32;
/** After a tick that emits so many events, the next one follows at once. */
const TICK_EVENTS = 200;

/** How to release poison events: retry them, or give them up. */
export type ReleaseMode = (typeof RELEASE_MODES)[number];
export const RELEASE_MODES = ['retry', 'skip', 'dead-letter'] as const;

export class Sink {
  readonly #options: SinkOptions;
  readonly #order: KeyedOrder;
  readonly #settlement: Settlement;
  readonly #closing = sharedAbort();
  #busyLanes = 0;
  #alarm: AbortController | null = null;
  #pulling = false;
  #isTickDue = false;
  #paused = false;
  #isHandingOver = false;
  #running: Promise<void> = Promise.resolve();
  /** For each partition with events here: the number of the assignment by which they came. */
  readonly #assignments = new Map<number, number>();
  /** Resolvers of promises that wait for the next change. */
  #waiting: (() => void)[] = [];

  constructor(options: SinkOptions) {
    this.#options = options;
    this.#order = new KeyedOrder(options.handler.limits);
    const onCommitting = (): void => {
      this.#dispatch();
      this.#wake();
    };
    this.#settlement = new Settlement({ ...options, signal: this.#closing.signal, onCommitting }, this.#order);
  }

  get counts(): SettlementCounts {
    return this.#settlement.counts;
  }

  /**
   * Deliveries pulled and not settled, without parked and delayed ones. At most `inFlightMax`, except that delayed events
   * which fall due, and parked events which are released, may exceed it.
   */
  get inFlight(): number {
    return this.#order.held - this.#setAside + this.#settlement.committing;
  }

  get delayed(): number {
    return this.#order.delayed;
  }

  /** Poison events and the events behind them. */
  get parked(): number {
    return this.#order.parked;
  }

  get parkedKeys(): readonly ParkedKey[] {
    return this.#order.parkedKeys;
  }

  get stoppedPartitions(): readonly number[] {
    return this.#order.stoppedPartitions;
  }

  get threadRestarts(): number {
    return this.#options.runner.restarts;
  }

  /** Published events that are not settled; null if the propagator cannot tell, or fails. */
  async lag(): Promise<number | null> {
    try {
      return (await this.#options.subscription.lag?.()) ?? null;
    } catch {
      return null;
    }
  }

  /** Starts no batches and pulls nothing until `resume`; running handlers finish. Idempotent. */
  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#wake();
    this.#dispatch();
  }

  /**
   * Releases poison events, so that the events behind them continue. @returns how many matched
   * @param mode  `retry`: they get all their attempts again; otherwise they are given up, as with the policy of that name
   */
  async release(selection: ParkedSelection, mode: ReleaseMode): Promise<number> {
    this.dropReassigned();
    let count = 0;
    if (mode === 'retry') count = this.#order.release(selection);
    else {
      const taken = this.#order.takeParked(selection);
      count = taken.length;
      if (mode === 'dead-letter') await this.#settlement.giveUp(taken);
      else await this.#settlement.skip(taken.map(({ attempt }) => attempt));
    }
    this.#wake();
    this.#dispatch();
    return count;
  }

  /**
   * Drops the events of partitions that were taken away or assigned again (by a seek, for instance): they are delivered again.
   * Call it before reading counts; every pull does it too.
   */
  dropReassigned(): void {
    const assignments = this.#options.subscription.assignments?.();
    if (assignments === undefined) return;
    for (const [partition, assignment] of this.#assignments) {
      if (assignments.get(partition) === assignment) continue;
      this.#assignments.delete(partition);
      this.#order.dropPartition(partition);
    }
  }

  /** Drops deliveries whose partition was reassigned while they were on their way. */
  #stillAssigned(deliveries: readonly Delivery[]): readonly Delivery[] {
    const assignments = this.#options.subscription.assignments?.();
    if (assignments === undefined) return deliveries;
    let accepted: Delivery | null = null;
    return deliveries.filter((delivery) => {
      const { partition, assignment } = delivery;
      if (assignment === undefined || (assignment === accepted?.assignment && partition === accepted.partition))
        return true;
      if (assignments.get(partition) !== assignment) return false;
      accepted = delivery;
      const before = this.#assignments.get(partition);
      if (before === assignment) return true;
      this.#assignments.set(partition, assignment);
      if (before !== undefined) this.#order.dropPartition(partition);
      return true;
    });
  }

  /**
   * Resolves once nothing is in progress here and nothing waits in the propagator, or on closing. Ignores parked and delayed
   * events.
   */
  async untilIdle(): Promise<void> {
    while (!this.#closing.signal.aborted) {
      // One turn of the event loop lets a pull resolve if a propagator in memory has events.
      await nextTurn();
      const isAtRest = this.inFlight === 0 && (this.#pulling || this.#room === 0);
      // A durable propagator may have events that it has not fetched or handed out yet. Its lag includes them.
      if (isAtRest && ((await this.lag()) ?? 0) <= this.#setAside) return;
      if (this.inFlight > 0) await this.#change();
      else if (isAtRest) await this.#options.seams.clock.wait(LAG_MS, this.#closing.signal).catch(() => {}); // closed
    }
  }

  /** Resolves once no batch is running or being settled, or on closing. Waiting events stay. */
  async untilHandlersFinish(): Promise<void> {
    while (!this.#isQuiet && !this.#closing.signal.aborted) await this.#change();
  }

  get #isQuiet(): boolean {
    return this.#order.isQuiet && this.#busyLanes === 0 && this.#settlement.committing === 0;
  }

  /** Pulls until the subscription closes. Rejects with what the propagator throws. */
  run(): Promise<void> {
    if (this.#options.runner.tick !== undefined) void this.#keepTicking();
    const running = this.#pull();
    this.#running = running.catch(() => {}); // the caller gets the error
    return running;
  }

  /**
   * Stops for good once no batch is running or being settled; another sink takes over. The caller has paused this one, and
   * closes it afterwards.
   * @param release  resolves the open pull
   * @returns all unsettled deliveries, whatever they were waiting for, by partition and offset
   */
  async handOver(release: () => void): Promise<readonly Delivery[]> {
    this.#isHandingOver = true;
    release();
    this.#wake();
    await this.#running;
    return this.#order.takeUnsettled();
  }

  async #pull(): Promise<void> {
    const { subscription, seams, runner } = this.#options;
    let pulls = 0;
    while (!this.#closing.signal.aborted && !this.#isHandingOver) {
      if (this.#room === 0 || this.#paused) {
        await this.#change();
        continue;
      }
      this.#pulling = true;
      const deliveries = await subscription.pull(this.#room);
      this.#pulling = false;
      if (deliveries === null) return;
      const ours = this.#forThisPipeline(this.#stillAssigned(deliveries));
      this.#order.offer(runner.order === 'partition' ? ours.map(inPartition) : ours, momentOf(seams.clock));
      this.#dispatch();
      pulls += 1;
      if (pulls % PULLS_PER_TURN === 0) await nextTurn();
    }
  }

  /** Settles deliveries that were redriven for other pipelines, and returns the rest. */
  #forThisPipeline(deliveries: readonly Delivery[]): readonly Delivery[] {
    if (deliveries.every(({ event }) => event.redrivefor === undefined)) return deliveries;
    const { pipeline, subscription, seams } = this.#options;
    const others = deliveries.filter((delivery) => deliveryFor(pipeline, delivery) === null);
    if (others.length > 0) {
      subscription.settle(others).catch((error: unknown) => {
        seams.log.warn(new PluginError(pipeline, 'propagator settle', error).message);
      });
    }
    return deliveries.flatMap((delivery) => deliveryFor(pipeline, delivery) ?? []);
  }

  /** Stops pulling and retrying; running batches end with their thread. Idempotent. */
  async close(): Promise<void> {
    const { subscription, runner, writer } = this.#options;
    this.#closing.abort(new Error('the pipeline was closed'));
    this.#alarm?.abort();
    this.#wake();
    await subscription.close();
    writer.close();
    await runner.close();
  }

  /**
   * How many deliveries may be pulled. Parked and delayed ones need no credit, up to `setAsideMax`; nor do as many others as have
   * credits, once only their offsets are to be committed: handlers need not wait for that.
   */
  get #room(): number {
    const { inFlightMax, handler } = this.#options;
    const free = Math.min(this.#setAside, handler.setAsideMax);
    const committing = Math.max(0, this.#settlement.committing - inFlightMax);
    return Math.max(0, inFlightMax - this.#order.held + free - committing);
  }

  get #setAside(): number {
    return this.#order.parked + this.#order.delayed;
  }

  #dispatch(): void {
    const { runner, handler, seams } = this.#options;
    if (this.#isTickDue && this.#busyLanes === 0 && !this.#paused && !this.#closing.signal.aborted) void this.#tick();
    while (this.#busyLanes < runner.lanes && !this.#paused && !this.#closing.signal.aborted) {
      const batch = this.#order.take(handler.batchMax, momentOf(seams.clock));
      if (batch.length === 0) break;
      this.#busyLanes += 1;
      void this.#handle(batch);
    }
    const expired = this.#order.takeExpired();
    if (expired.length > 0) void this.#settlement.expire(expired).then(() => this.#wake());
    this.#setAlarm();
  }

  async #handle(batch: readonly Attempt[]): Promise<void> {
    const { runner } = this.#options;
    const isHeld = runner.order === 'partition';
    const deliveries = batch.map(({ delivery }) => delivery);
    this.#reportHandling(deliveries);
    const outcomes = await runner.run(deliveries);
    if (!isHeld) this.#freeLane();
    if (this.#closing.signal.aborted) return;
    await Promise.all(outcomes.map((outcome) => this.#settlement.settle(outcome, pick(batch, outcome.indexes))));
    this.#wake();
    if (isHeld) this.#freeLane();
    else this.#dispatch();
  }

  #reportHandling(deliveries: readonly Delivery[]): void {
    const { hooks, pipeline, topic } = this.#options;
    if (!hooks.handling.isUsed()) return;
    const events = deliveries.map(({ event }) => event);
    hooks.handling.call(events, { pipeline, topic });
  }

  /** Runs like a batch without events, but alone: later batches build on the state that it changes. */
  async #tick(): Promise<void> {
    this.#isTickDue = false;
    this.#busyLanes += 1;
    const outcome = (await this.#options.runner.tick?.()) ?? null;
    if (outcome !== null && !this.#closing.signal.aborted) {
      const isApplied = await this.#settlement.settle(outcome, []);
      // Much was due, so there may be more.
      this.#isTickDue ||= isApplied && (outcome.result.events?.length ?? 0) >= TICK_EVENTS;
    }
    this.#freeLane();
  }

  async #keepTicking(): Promise<void> {
    const { clock } = this.#options.seams;
    const { signal } = this.#closing;
    while (!signal.aborted) {
      await clock.wait(TICK_MS, signal).catch(() => {}); // closed
      this.#isTickDue = true;
      this.#dispatch();
    }
  }

  #freeLane(): void {
    this.#busyLanes -= 1;
    this.#dispatch();
    this.#wake();
  }

  /** One timer, for the event that can start next. */
  #setAlarm(): void {
    this.#alarm?.abort();
    this.#alarm = null;
    const { clock } = this.#options.seams;
    const waitMs = this.#order.waitMs(momentOf(clock));
    if (waitMs === null || this.#paused || this.#closing.signal.aborted) return;
    const alarm = new AbortController();
    this.#alarm = alarm;
    clock.wait(Math.min(ALARM_MAX_MS, waitMs), alarm.signal).then(
      () => {
        this.#dispatch();
        this.#wake();
      },
      () => {}, // replaced by an earlier alarm, or closed
    );
  }

  /** Resolves at the next change. */
  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}

/** With the partition as its key, so that the whole partition is one line. */
function inPartition(delivery: Delivery): Delivery {
  return { ...delivery, key: `partition ${delivery.partition}` };
}

function pick(batch: readonly Attempt[], indexes: readonly number[]): readonly Attempt[] {
  if (indexes.length === batch.length && indexes.every((index, place) => index === place)) return batch;
  const picked: Attempt[] = [];
  for (const index of indexes) {
    const attempt = batch[index];
    if (attempt !== undefined) picked.push(attempt);
  }
  return picked;
}
