/**
 * The last stage of a pipeline: pulls deliveries, and keeps the scheduler, the runner and the commits going.
 *
 *     pull ─▶ order ─▶ dispatcher ─▶ runner ─▶ settlement ─▶ commit queue: effects, events, state, offsets
 *              ▲  ▲                               │
 *              │  └───────── retry, park ─────────┘
 *              └──▶ index of waiting events: delayed ones, and those behind a key that waits
 *
 * Credits bound it: at most `inFlightMax` deliveries have uncommitted offsets, plus `setAsideMax` that are parked or delayed.
 * So a slow handler, or an unavailable ensemble, stops the pulling; the propagator fills up, and the generator waits.
 */

import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { Moment } from '../../../../core/events/envelope/event-times.ts';
import { deliveryFor } from '../../../../core/events/results/redrive.ts';
import { takeRequest } from '../../../../core/events/results/reply.ts';
import { KeyedOrder } from '../../../../core/events/scheduling/ordering.ts';
import type { ParkedKey, ParkedSelection } from '../../../../core/events/scheduling/parked-lines.ts';
import { type Stall, stallOf } from '../../../../core/events/scheduling/stall.ts';
import { STUCK_MS } from '../../../../core/events/scheduling/store-plan.ts';
import type { UnfinishedEvent, UnfinishedSelection } from '../../../../core/events/scheduling/unfinished.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { momentOf } from '../../shared/seams.ts';
import type { SinkCounts, SinkStatus } from '../pipeline-status.ts';
import type { PipelineStore } from '../state/pipeline-store.ts';
import { Dispatcher } from './dispatcher.ts';
import { FlowMonitor } from './flow-monitor.ts';
import { OwnedPartitions } from './owned-partitions.ts';
import { Settlement } from './settlement.ts';
import type { SinkOptions, SinkParts } from './sink-parts.ts';

/** An alarm set for later than this rings early and checks again: delayed events wait for wall time, and the clock may be set. */
const ALARM_MAX_MS = 60_000;
/** How often operators can act because time has passed. */
export const TICK_MS = 1000;
/** How often a drain checks for remaining events while none arrive. */
const LAG_MS = 20;
/** After this many pulls the event loop gets a turn, in case neither propagator nor handler ever waits. */
const PULLS_PER_TURN = 32;
/** The lag includes stored events, so it waits this long for them to be loaded. */
const LOAD_WAIT_MS = 1000;
/** After a pull has failed. */
const PULL_AGAIN_MS = 5000;

/** How to release poison events: retry them, or give up on them. */
export type ReleaseMode = (typeof RELEASE_MODES)[number];
export const RELEASE_MODES = ['retry', 'skip', 'dead-letter'] as const;

export class Sink {
  readonly #parts: SinkParts;
  readonly #order: KeyedOrder;
  readonly #settlement: Settlement;
  readonly #dispatcher: Dispatcher;
  readonly #partitions: OwnedPartitions;
  readonly #monitor: FlowMonitor;
  readonly #closing = sharedAbort();
  /** Aborted when it closes or hands over. */
  readonly #pulls = sharedAbort();
  #alarm: { readonly atMs: number; readonly abort: AbortController } | null = null;
  #isStarted = false;
  #isPulling = false;
  /** Deliveries that wait for their partition to be loaded. */
  #arriving = 0;
  #isPaused = false;
  #readProblem: string | null = null;
  /** Elapsed time at which an outcome last came. */
  #outcomeMs = 0;
  #running: Promise<void> = Promise.resolve();
  #stopListening: (() => void) | undefined;
  /** Resolvers of promises that wait for the next change. */
  #waiting: (() => void)[] = [];

  constructor(options: SinkOptions) {
    const { handler, runner } = options;
    this.#order = new KeyedOrder({ limits: handler.limits, by: runner.order, setAsideMax: handler.setAsideMax });
    this.#parts = {
      ...options,
      order: this.#order,
      signal: this.#closing.signal,
      onChange: () => this.#step(),
      onIdle: () => this.#wake(),
      dropReassigned: () => this.#partitions.dropReassigned(),
    };
    this.#settlement = new Settlement(this.#parts);
    this.#dispatcher = new Dispatcher(this.#parts, this.#settlement);
    this.#partitions = new OwnedPartitions(this.#parts);
    this.#monitor = new FlowMonitor(this.#parts, this);
    runner.listen((outcomes) => {
      if (this.#closing.signal.aborted) return;
      const { away } = this.#settlement;
      this.#outcomeMs = options.seams.clock.elapsedMs();
      for (const outcome of outcomes) this.#settlement.settle(outcome);
      if (away === null && this.#settlement.away !== null) this.#monitor.look();
      this.#step();
    });
  }

  get store(): PipelineStore {
    return this.#parts.store;
  }

  /** Whether it is started and not closed. It may be paused. */
  get isRunning(): boolean {
    return this.#isStarted && !this.#closing.signal.aborted;
  }

  get hasMovingPartitions(): boolean {
    return this.#parts.subscription.assignments !== undefined;
  }

  get counts(): SinkCounts {
    const { counts } = this.#settlement;
    const { restarts, calls, totalMs, inner } = this.#parts.runner.load;
    return {
      ...counts,
      retried: counts.retried + (inner?.retried ?? 0),
      threadRestarts: restarts,
      calls,
      callsMs: totalMs,
    };
  }

  /** Events in flight, excluding parked and delayed ones. */
  get inFlight(): number {
    return this.#order.held - this.setAside + this.#settlement.committing + this.#arriving;
  }

  /** Parked and delayed events. */
  get setAside(): number {
    return this.#order.parked + this.#order.delayed;
  }

  /** Events that are being handled, or whose results are not committed yet. */
  get unfinished(): number {
    return this.#order.out + this.#order.ended;
  }

  get parkedKeys(): readonly ParkedKey[] {
    this.#partitions.dropReassigned();
    return this.#order.parkedKeys;
  }

  list(selection: UnfinishedSelection): readonly UnfinishedEvent[] {
    this.#partitions.dropReassigned();
    return this.#order.unfinished(selection, momentOf(this.#parts.seams.clock));
  }

  status(): SinkStatus {
    this.#partitions.dropReassigned();
    const { runner, store, seams } = this.#parts;
    const order = this.#order;
    const { slots, running, meanMs, inner } = runner.load;
    return {
      inFlight: this.inFlight,
      slots,
      running,
      retrying: order.retrying + (inner?.retrying ?? 0),
      delayed: order.delayed,
      parked: order.parked,
      parkedKeys: order.poisons,
      stoppedPartitions: order.stoppedPartitions,
      stored: order.stored,
      keys: store.keys.keys,
      timers: store.keys.keysWithTimers,
      storeBytes: order.storedBytes + store.keys.bytes,
      oldestMs: order.oldestMs(seams.clock.elapsedMs()),
      handlerMs: meanMs,
      stall: this.stall(),
    };
  }

  /** Why it is stalled. Null if it is making progress, paused or idle. */
  stall(): Stall | null {
    const { runner, seams, subscription } = this.#parts;
    const { commits, away } = this.#settlement;
    const { slots, running, inner } = runner.load;
    const order = this.#order;
    const nowMs = seams.clock.elapsedMs();
    if (this.#isPaused) return null;
    return stallOf({
      readProblem: this.#readProblem ?? subscription.problem?.() ?? null,
      loadingMs: nowMs - (this.#partitions.loadingSinceMs ?? nowMs),
      loadProblem: this.#partitions.problem,
      committingMs: nowMs - (commits.busySinceMs ?? this.#settlement.committingSinceMs ?? nowMs),
      commitProblem: commits.problem,
      away: inner?.away ?? (order.retrying + order.out + order.ready > 0 ? away : null),
      quietMs: nowMs - Math.max(this.#outcomeMs, this.#dispatcher.startedMs),
      unmovedMs: nowMs - commits.index.movedMs,
      slots,
      running,
      ready: order.ready,
      hasRoom: this.#hasRoom,
      counts: order,
      indexProblem: commits.index.problem,
    });
  }

  /** Events that are due and not finished; null if the propagator cannot tell, or fails. */
  async lag(): Promise<number | null> {
    if (this.#partitions.loadingSinceMs !== null) {
      await Promise.race([this.loaded(), pause(LOAD_WAIT_MS, undefined, { ref: false })]);
      if (this.#partitions.loadingSinceMs !== null) return null;
    }
    try {
      const lag = (await this.#parts.subscription.lag?.()) ?? null;
      return lag === null ? null : lag + this.#order.storedDue;
    } catch {
      return null;
    }
  }

  /** Resolves once the state of all its partitions is loaded. */
  async loaded(): Promise<void> {
    for (let load = this.#partitions.load(); load !== null; load = this.#partitions.load()) await load;
  }

  /** Starts nothing and pulls nothing until `resume`; running handlers finish. Idempotent. */
  pause(): void {
    this.#isPaused = true;
    this.#parts.runner.recall();
  }

  resume(): void {
    this.#isPaused = false;
    this.#step();
  }

  /**
   * Aborts the signals of running events when the stop timeout expires. Failures after that don't count as attempts.
   */
  abortRunning(): void {
    this.#settlement.isGivingUp = true;
    this.#parts.runner.abort(() => true, 'the pipeline is stopping, and stopTimeoutMs has passed');
  }

  /**
   * Releases poison events, so that the events behind them continue. @returns how many matched
   * @param mode  `retry` resets their attempts. The other modes act like the poison policy of the same name.
   */
  async release(selection: ParkedSelection, mode: ReleaseMode): Promise<number> {
    this.#partitions.dropReassigned();
    const taken = mode === 'retry' ? [] : this.#order.takeParked(selection);
    const count = mode === 'retry' ? this.#order.release(selection) : taken.length;
    let left = taken.length;
    for (const { attempt, letter } of taken) {
      void this.#settlement
        .giveUp(attempt, mode === 'skip' ? null : letter, { message: letter.cause.message })
        .then(() => {
          left -= 1;
          this.#wake();
        });
    }
    this.#step();
    await this.#until(() => left === 0);
    return count;
  }

  /**
   * Resolves once nothing is in progress here and nothing waits in the propagator, or on closing. Ignores parked and delayed
   * events.
   */
  async untilIdle(): Promise<void> {
    const { seams, signal } = this.#parts;
    const isBusy = (): boolean => this.inFlight > 0 || !this.#isQuiet || this.#partitions.loadingSinceMs !== null;
    while (!signal.aborted) {
      // One turn of the event loop lets a pull resolve if a propagator in memory has events.
      await nextTurn();
      const isAtRest = !isBusy() && (this.#isPulling || this.#room === 0 || this.#readProblem !== null);
      // A durable propagator may have events that it has not fetched or handed out yet. Its lag includes them.
      const lag = isAtRest ? ((await this.lag()) ?? 0) : Infinity;
      if (lag <= this.#order.creditsAside + this.#order.storedDue && !isBusy()) return;
      if (isBusy()) await this.#change();
      else if (isAtRest) await seams.clock.wait(LAG_MS, signal).catch(() => {}); // closed
    }
  }

  /** Resolves once no event is running or being committed, or on closing. Waiting events stay. */
  async untilHandlersFinish(): Promise<void> {
    await this.#until(() => this.#isQuiet);
  }

  /** Pulls until the subscription closes. */
  run(): void {
    const { store, subscription, runner, seams } = this.#parts;
    this.#isStarted = true;
    this.#outcomeMs = seams.clock.elapsedMs();
    // What waited between two sinks may belong to a partition that has moved meanwhile: the first step drops it.
    this.#order.restore(store.handedOver, momentOf(seams.clock));
    store.handedOver = [];
    this.#stopListening = subscription.onAssigned?.(() => {
      // The caller may be in the middle of its own change.
      void Promise.resolve().then(() => this.#partitions.load() ?? this.#step());
    });
    void this.#partitions.load();
    if (runner.tick !== undefined) void this.#keepTicking();
    this.#running = this.#pull();
    this.#step();
  }

  /**
   * Stops permanently so that another sink can take over. The caller pauses this one first, and closes it afterwards.
   * @param release  resolves the pending pull
   * @returns all unsettled deliveries, whatever they were waiting for, by partition and offset. Stored ones stay in the store
   */
  async handOver(release: () => void): Promise<readonly Delivery[]> {
    const { store } = this.#parts;
    this.#pulls.abort(new Error('another sink takes over'));
    release();
    this.#wake();
    await this.#running;
    while (!this.#isQuiet && !this.#closing.signal.aborted) await this.#change();
    if (!this.#isStarted || this.#closing.signal.aborted) return [];
    this.#closing.abort(new Error('another sink takes over'));
    const { deliveries, stored } = this.#order.takeUnsettled();
    store.handedOver = stored;
    store.keys.endAllFirings();
    return deliveries;
  }

  /** Stops pulling and retrying; running events end with their thread. Idempotent. */
  async close(): Promise<void> {
    const { subscription, runner, writer } = this.#parts;
    this.#closing.abort(new Error('the pipeline was closed'));
    this.#pulls.abort(new Error('the pipeline was closed'));
    this.#alarm?.abort.abort();
    this.#monitor.close();
    this.#stopListening?.();
    this.#wake();
    await subscription.close();
    writer.close();
    await runner.close();
  }

  get #isQuiet(): boolean {
    const { commits, committing } = this.#settlement;
    return this.unfinished === 0 && committing === 0 && commits.isIdle && !this.#dispatcher.isTicking;
  }

  /**
   * How many deliveries may be pulled. Parked and delayed ones need no credit, up to `setAsideMax`; nor do as many others as have
   * credits, once only their offsets are to be committed: handlers need not wait for that.
   */
  get #room(): number {
    const { inFlightMax, handler } = this.#parts;
    const free = Math.min(this.#order.creditsAside, handler.setAsideMax);
    const committing = Math.max(0, this.#settlement.committing - inFlightMax);
    return Math.max(0, inFlightMax - this.#order.credits + free - committing);
  }

  get #hasRoom(): boolean {
    return this.#room > 0 && this.#parts.subscription.isFull?.() !== true;
  }

  async #pull(): Promise<void> {
    for (let pulls = 1; !this.#pulls.signal.aborted; ) {
      if (this.#room === 0 || this.#isPaused || this.#isOverdue()) {
        await this.#change();
        continue;
      }
      if (!(await this.#takeDeliveries())) return;
      pulls += 1;
      if (pulls % PULLS_PER_TURN === 0) await nextTurn();
    }
  }

  /** Apart from the loop, which would keep the deliveries in memory until the next ones have come. @returns false at the end */
  async #takeDeliveries(): Promise<boolean> {
    const deliveries = await this.#pullOnce();
    if (deliveries === null) return false;
    this.#arriving = deliveries.length;
    // Nothing may come between the last look and the offer.
    for (let load = this.#partitions.load(); load !== null; load = this.#partitions.load()) await load;
    this.#arriving = 0;
    const now = momentOf(this.#parts.seams.clock);
    this.#dispatcher.offerTimers(now);
    this.#order.offer(this.#forThisPipeline(this.#partitions.stillAssigned(deliveries)), now);
    this.#step();
    return true;
  }

  /** A failure is reported, and the pull is tried again: a right may be restored, or a topic created. */
  async #pullOnce(): Promise<readonly Delivery[] | null> {
    const { subscription, seams, pipeline } = this.#parts;
    const problem = this.#readProblem;
    try {
      this.#isPulling = true;
      this.#readProblem = null;
      return await subscription.pull(this.#room);
    } catch (error) {
      this.#readProblem = new PluginError(pipeline, 'propagator', error).message;
      if (this.#readProblem !== problem) seams.log.warn(this.#readProblem);
    } finally {
      this.#isPulling = false;
    }
    await seams.clock.wait(PULL_AGAIN_MS, this.#pulls.signal).catch(() => {}); // closed
    return [];
  }

  /** Whether delayed events or timers are due, and wait for room in the lines. New deliveries would overtake them. */
  #isOverdue(): boolean {
    const { store, hasState, seams } = this.#parts;
    const timerMs = hasState ? store.keys.nextMs : null;
    if (timerMs === null && this.#order.delayed === 0) return false;
    const wallMs = seams.clock.now();
    return this.#order.isOverdue(wallMs) || (timerMs ?? Infinity) <= wallMs;
  }

  /** Settles deliveries that were redriven for other pipelines, and returns the rest, with their requests noted. */
  #forThisPipeline(deliveries: readonly Delivery[]): readonly Delivery[] {
    if (deliveries.every(({ event }) => event.redrivefor === undefined && event.replytopic === undefined))
      return deliveries;
    const { pipeline, storedName, subscription, seams, replies } = this.#parts;
    const others = deliveries.filter((delivery) => deliveryFor(storedName, delivery) === null);
    if (others.length > 0) {
      subscription.settle(others).catch((error: unknown) => {
        seams.log.warn(new PluginError(pipeline, 'propagator settle', error).message);
      });
    }
    return deliveries.flatMap((delivery) => deliveryFor(storedName, takeRequest(delivery, replies.topic)) ?? []);
  }

  /** Does everything that can be done now. Every change ends here. */
  #step(): void {
    if (this.#closing.signal.aborted) return;
    const now = momentOf(this.#parts.seams.clock);
    const isRunning = this.#isStarted && !this.#isPaused;
    if (isRunning) this.#dispatcher.dispatch(now);
    const expired = this.#order.takeExpired();
    if (expired.length > 0) this.#settlement.expire(expired);
    const isBlocked = isRunning && this.#isBlocked;
    if (isBlocked) {
      const meanMs = this.#parts.runner.load.meanMs ?? 0;
      this.#order.plan.relieve(now.elapsedMs, { meanMs, isOutage: this.#settlement.away !== null });
    }
    this.#settlement.commits.run();
    this.#setAlarm(isRunning ? this.#waitMs(now, isBlocked) : null, now);
    if (!this.#isQuiet || this.#partitions.loadingSinceMs !== null || this.#monitor.isStalled) this.#monitor.watch();
    else if (isRunning && !this.#hasRoom) this.#monitor.watch();
    this.#wake();
  }

  /** Whether slots are idle because a few keys hold all the credits. */
  get #isBlocked(): boolean {
    if (!this.#order.plan.hasLongLines || this.#order.ready > 0 || this.#hasRoom) return false;
    const { running, slots } = this.#parts.runner.load;
    return running < slots;
  }

  #waitMs(now: Moment, isBlocked: boolean): number | null {
    const waitMs = Math.min(
      this.#order.waitMs(now) ?? Infinity,
      this.#dispatcher.timerWaitMs(now) ?? Infinity,
      // At 0, the commit queue is already working on it.
      this.#settlement.commits.index.waitMs() || Infinity,
      isBlocked ? STUCK_MS : Infinity,
    );
    return waitMs === Infinity ? null : waitMs;
  }

  /** One timer, for whatever comes next. One that rings too early does no harm. */
  #setAlarm(waitMs: number | null, { elapsedMs }: Moment): void {
    if (waitMs !== null && this.#alarm !== null && this.#alarm.atMs <= elapsedMs + waitMs + 0.5) return;
    this.#alarm?.abort.abort(null);
    this.#alarm = null;
    if (waitMs === null) return;
    const alarm = { atMs: elapsedMs + waitMs, abort: new AbortController() };
    this.#alarm = alarm;
    this.#parts.seams.clock.wait(Math.min(ALARM_MAX_MS, waitMs), alarm.abort.signal, waitMs).then(
      () => {
        if (this.#alarm === alarm) this.#alarm = null;
        this.#step();
      },
      () => {}, // replaced, or closed
    );
  }

  async #keepTicking(): Promise<void> {
    const { seams, signal } = this.#parts;
    while (!signal.aborted) {
      await seams.clock.wait(TICK_MS, signal).catch(() => {}); // closed
      this.#dispatcher.isTickDue = true;
      this.#step();
    }
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds() && !this.#closing.signal.aborted) await this.#change();
  }

  /** Resolves at the next change. */
  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}
