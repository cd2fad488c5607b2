/**
 * Applies the hold to the `window` and `join` operators of a pipeline. streams/feeders/hold.ts looks at the feeders, and adds the marks.
 *
 * Limits change only between batches, by the first offset of the next one. So a batch that is undone in part runs again under the
 * same limits (E600).
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import { type SeenOutput, seenOutputsIn } from '../../../core/events/groups/merge-position.ts';
import { eventTimeMs } from '../../../core/events/operators/event-clock.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { FEEDERS_ENTRY } from '../../../core/events/operators/state-log.ts';
import type { StateStore } from '../../../core/events/operators/state-table.ts';
import type { TimedOperator } from '../../../core/events/operators/timed-operator.ts';
import { nextOf } from '../../../core/events/records/event-range.ts';
import {
  FREE,
  HeldPartition,
  type Outlooks,
  type StoredTimes,
  UNKNOWN_TIMES,
} from '../../../core/events/time/held-partition.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { invariant } from '../../../core/kit/assert.ts';
import type { HeldTime } from '../../pipelines/base/pipeline-status.ts';

/** A planned tick also serves a key that is due so little before it. */
const ALARM_SLACK_MS = 5;

/** How pipelines feed the topic. If they keep the order, only silence has to wait for them. */
export type Feeding = 'none' | 'in order' | 'in any order';

export interface Hold {
  /** It may have to ask other pools first. */
  feeding(before: 'batch' | 'tick'): Promise<Feeding>;
  /** The clocks have got events, or are new. */
  onNews(): void;
  /** The hold has given way, because the partition's state is full. */
  onFull(partition: number): void;
  /** A batch or a tick is over. */
  onProgress(): void;
  /** @param silentUntilMs  set if `idleMs` would close something at this time */
  onTick(silentUntilMs: number | null): void;
  /** Resolves once nothing is left open that the feeders allow to close now. */
  untilReleased(leavesOut?: 'postponed'): Promise<void>;
  heldTimes(): readonly HeldTime[];
}

export interface Timers {
  readonly clock: Clock;
  /** It ends them. */
  readonly signal: AbortSignal;
}

interface TimedLink {
  /** The index of its table. */
  readonly at: number;
  /** See `OperatorLink`. */
  readonly position: number;
  readonly timed: TimedOperator;
}

interface Timed {
  readonly event: { readonly time?: string | undefined };
}

interface Loaded {
  readonly state: PartitionState;
  readonly held: HeldPartition;
  /** A tick has not changed what is due, so it has failed. The next regular tick tries again. */
  isTried: boolean;
  /** A limit of its state would fail an event. */
  hasGivenWay: boolean;
  /** An event has made more due than fits into its transaction, and has asked for ticks. */
  hasLeftWork: boolean;
  /** The elapsed time of the earliest tick that `tickAfter` has planned. */
  alarmMs: number;
}

export class HeldClocks {
  /** Asks for a tick of the held operators. */
  onDue: () => void = () => {};
  seen: readonly SeenOutput[] = [];
  /** Batches and ticks that wait for their commit. */
  uncommitted = 0;
  /** Whether the handler has given an event an earlier time than the results that it got, such as the start of a window. */
  hasBackdated = false;
  readonly canHold: boolean;
  readonly hold: Hold;
  /** The positions of the operators that emit when the hold releases them. */
  readonly #released: readonly number[];
  readonly #links: readonly TimedLink[];
  readonly #timers: Timers;
  readonly #loaded = new Map<number, Loaded>();
  #isActive = false;
  /** Those that run, or wait for their commit. */
  #ticks = 0;
  #hasEverLeftWork = false;
  /** Null until an event has shown it. */
  #keepsTime: boolean | null;

  /** @param retimes  whether the first clock's operator, or one before it, declares that it takes the time from the data */
  constructor(links: readonly TimedLink[], retimes: boolean, holdOf: (clocks: HeldClocks) => Hold, timers: Timers) {
    this.#timers = timers;
    this.#links = links;
    this.canHold = links.some(({ timed }) => timed.holds !== 'nothing');
    this.#released = links.flatMap(({ at, timed }) => (timed.holds === 'watermark' ? at : []));
    this.#keepsTime = retimes ? false : links[0]?.position === 0 ? true : null;
    this.hold = holdOf(this);
  }

  /** How many clocks each partition has. */
  get count(): number {
    return this.#links.length;
  }

  get firstPosition(): number {
    return this.#links[0]?.position ?? 0;
  }

  /** It has the list of feeders. */
  #firstTableIn({ tables }: PartitionState): StateStore | undefined {
    return tables[this.#links[0]?.at ?? 0];
  }

  /** If so, only a loaded state tells whether the results of committed events are out. */
  get hasLoneWaits(): boolean {
    return this.#links.some(({ timed }) => timed.hasLoneWaits);
  }

  /** Whether the first clock goes by the times that the events have in the topic. */
  get keepsTime(): boolean {
    return this.#keepsTime === true;
  }

  /** Empty while nothing feeds the topic. */
  get partitions(): ReadonlyMap<number, HeldPartition> {
    return new Map(this.#isActive ? Array.from(this.#loaded, ([partition, { held }]) => [partition, held]) : []);
  }

  /** Of all loaded partitions. */
  get outlooks(): ReadonlyMap<number, Outlooks> {
    return new Map(Array.from(this.#loaded, ([partition, { held }]) => [partition, held.outlooks]));
  }

  /** Whether the hold has nothing to do. */
  get isAtEase(): boolean {
    for (const { held, hasLeftWork } of this.#loaded.values())
      if (this.#isActive && (hasLeftWork || !held.isAtEase)) return false;
    return true;
  }

  /** Whether silence would emit a result sooner or later. That may be so without the option `idleMs`. */
  get isIdling(): boolean {
    return [...this.outlooks.values()].flat().some((one) => one?.idleMs != null && one.pending.timeMs < Infinity);
  }

  /** Whether a result is due in a partition that has no batch under way, which would emit it. */
  get needsTick(): boolean {
    return [...this.#loaded.values()].some(({ state, held }) => held.passed >= held.read && this.isDue(state));
  }

  get isTicking(): boolean {
    return this.#ticks > 0;
  }

  get isReleasing(): boolean {
    return this.isTicking || [...this.#loaded.values()].some(({ state }) => this.isDue(state));
  }

  /** Whether a watermark has passed something that is still in the state, even if a tick has tried it. */
  get isOverdue(): boolean {
    return this.readings().some(({ outlook, watermarkMs }) => outlook !== null && outlook.dueMs <= watermarkMs);
  }

  isDue({ partition }: PartitionState): boolean {
    const loaded = this.#loaded.get(partition);
    if (loaded === undefined) return false;
    return loaded.hasLeftWork || (this.#isActive && !loaded.isTried && loaded.held.isDue);
  }

  /** Which operators the partition's extra tick is for. What an event has left needs no idle time, and a backlog may follow it. */
  extraTickOf({ partition }: PartitionState): { readonly only: readonly number[]; readonly countsIdle: boolean } {
    if (this.#loaded.get(partition)?.hasLeftWork !== true) return { only: this.#released, countsIdle: true };
    return { only: this.#links.map(({ at }) => at), countsIdle: false };
  }

  /** Whether ticks still have to do, or to commit, what an event has left. */
  get isFinishing(): boolean {
    return this.#hasEverLeftWork && this.isReleasing;
  }

  /** @param hasMoreDue  whether the event or tick has succeeded, and asks for a tick */
  onApplied({ partition }: PartitionState, by: 'event' | 'tick', hasMoreDue: boolean): void {
    const loaded = this.#loaded.get(partition);
    if (loaded === undefined) return;
    // A later event may not reach the operator that has asked.
    loaded.hasLeftWork = by === 'event' ? hasMoreDue || loaded.hasLeftWork : hasMoreDue && loaded.hasLeftWork;
    this.#hasEverLeftWork ||= loaded.hasLeftWork;
  }

  /** Plans an extra tick, for a key whose value waits for its target. */
  tickAfter({ partition }: PartitionState, ms: number): void {
    const [loaded, { clock, signal }] = [this.#loaded.get(partition), this.#timers];
    const atMs = clock.elapsedMs() + ms;
    if (loaded === undefined || atMs > loaded.alarmMs - ALARM_SLACK_MS) return;
    loaded.alarmMs = atMs;
    this.#hasEverLeftWork = true;
    const ring = (): void => {
      if (loaded.alarmMs !== atMs) return;
      loaded.alarmMs = Infinity;
      loaded.hasLeftWork = true;
      this.onDue();
    };
    clock.wait(Math.ceil(ms), signal).then(ring, () => {}); // closed
  }

  heldTimes(): readonly HeldTime[] {
    return this.hold.heldTimes();
  }

  /** Each clock of each loaded partition, as of the last batch or tick. `at` is its operator's position. */
  readings() {
    return [...this.#loaded].flatMap(([partition, { held }]) =>
      this.#links.map(({ at, timed: { holds } }, index) => {
        const outlook = held.outlooks[index] ?? null;
        const watermarkMs = this.#isActive ? held.watermarkOf(index) : (outlook?.freeMs ?? -Infinity);
        return { partition, at, holds, outlook, watermarkMs };
      }),
    );
  }

  untilReleased(leavesOut?: 'postponed'): Promise<void> {
    return this.hold.untilReleased(leavesOut);
  }

  has(partition: number): boolean {
    return this.#loaded.has(partition);
  }

  storedTimesIn(partition: number): StoredTimes {
    const loaded = this.#loaded.get(partition);
    if (loaded === undefined) {
      // A tick loads it.
      this.onDue();
      return UNKNOWN_TIMES;
    }
    const ordered = loaded.state.tables.map(({ limits }) => (limits.isPinned ? Infinity : limits.advancedMs));
    return loaded.held.storedTimes(Math.max(...ordered));
  }

  /** Call it with all loaded states, before each batch and tick. */
  async load(states: ReadonlyMap<number, PartitionState>, before: 'batch' | 'tick'): Promise<void> {
    for (const partition of this.#loaded.keys()) if (!states.has(partition)) this.#loaded.delete(partition);
    const added = [...states.values()].filter((state) => this.#loaded.get(state.partition)?.state !== state);
    for (const state of added) unlessFailed(state, () => this.#add(state));
    const wasActive = this.#isActive;
    const feeding = this.canHold ? await this.hold.feeding(before) : 'none';
    this.#isActive = feeding !== 'none';
    for (const { held } of this.#loaded.values()) held.isInOrder = feeding === 'in order';
    if (this.#isActive && (added.length > 0 || !wasActive)) this.hold.onNews();
  }

  beforeBatch(batch: readonly Delivery[]): void {
    const first = new Map<number, number>();
    for (const delivery of this.#isActive ? batch : []) {
      const held = this.#loaded.get(delivery.partition)?.held;
      if (held === undefined) continue;
      if (!first.has(delivery.partition)) first.set(delivery.partition, delivery.offset);
      held.read = Math.max(held.read, nextOf(delivery));
    }
    for (const [partition, offset] of first) this.#loaded.get(partition)?.held.pass(offset);
    for (const loaded of this.#loaded.values()) this.#setLimits(loaded);
  }

  /** It is part of the event's changes. */
  beforeEvent(state: PartitionState): void {
    noteFeeders(this.#firstTableIn(state), this.seen);
  }

  async duringTick<Result>(tick: () => Promise<Result>): Promise<Result> {
    this.#ticks += 1;
    try {
      return await tick();
    } finally {
      this.#ticks -= 1;
      this.hold.onProgress();
    }
  }

  /** @returns what to call if the tick is put off */
  beforeTick({ partition }: PartitionState): () => void {
    const loaded = this.#loaded.get(partition);
    if (loaded === undefined) return () => {};
    this.#setLimits(loaded);
    loaded.held.onTicked();
    loaded.isTried = loaded.held.isDue;
    return () => {
      loaded.isTried = false;
    };
  }

  /** For regular ticks. @param runningMs  how much of a silence counts at most */
  afterTick(nowMs: number, runningMs: number): void {
    if (!this.#isActive) return;
    const isIdle = [...this.#loaded.values()].some(({ held }) => held.isIdle(nowMs, runningMs));
    this.hold.onTick(isIdle ? nowMs : null);
  }

  mayGiveWay(partition: number): boolean {
    return this.#isActive && this.#loaded.get(partition)?.hasGivenWay === false;
  }

  /** Frees the partition's clocks until its next batch. @returns false if that cannot make room in its state */
  giveWay({ partition }: PartitionState): boolean {
    const loaded = this.#loaded.get(partition);
    if (loaded === undefined || !this.mayGiveWay(partition)) return false;
    for (const { at } of this.#links) Object.assign(loaded.state.tables[at]?.limits ?? {}, FREE);
    loaded.hasGivenWay = true;
    this.hold.onFull(partition);
    return true;
  }

  onHandled(results: readonly Timed[], emitted: readonly Timed[]): void {
    this.hasBackdated ||= emitted.length > 0 && earliestMs(emitted) < earliestMs(results);
  }

  /** Call it before the states are sealed. @param events  those that have changed them */
  stage(
    states: readonly PartitionState[],
    events: readonly Delivery[],
  ): { committed(): void; aborted(runsAgain: boolean): void } {
    const changed = states.flatMap(({ partition }) => this.#loaded.get(partition) ?? []);
    for (const loaded of changed) {
      const outlooks = unlessFailed(loaded.state, () => this.#outlooksOf(loaded.state)) ?? loaded.held.outlooks;
      this.#observeTime(loaded.held.outlooks, outlooks, events);
      loaded.held.onSealed(outlooks);
      loaded.isTried = false;
      loaded.hasLeftWork &&= outlooks.some((one) => one !== null && one.dueMs <= one.freeMs);
    }
    this.uncommitted += 1;
    const ticks = events.length === 0 ? 1 : 0;
    this.#ticks += ticks;
    if (this.#isActive) this.hold.onNews();
    const end = (): void => {
      invariant(this.uncommitted > 0, 'E600: the hold hears once of the end of each batch');
      this.uncommitted -= 1;
      this.#ticks -= ticks;
      this.hold.onProgress();
    };
    return {
      committed: () => {
        for (const { held } of changed) held.onCommitted();
        if (changed.some(({ hasLeftWork }) => hasLeftWork)) this.onDue();
        end();
      },
      aborted: (runsAgain) => {
        for (const { held } of this.#loaded.values()) held.onReturned();
        for (const { held } of changed) held.onAborted();
        for (const loaded of changed) loaded.hasLeftWork = runsAgain;
        this.#hasEverLeftWork ||= runsAgain;
        if (runsAgain) this.onDue();
        end();
      },
    };
  }

  #add(state: PartitionState): void {
    const held = new HeldPartition(
      this.#links.map(({ timed }) => timed.holds),
      this.#outlooksOf(state),
    );
    // Values may have waited for their target when the last run ended.
    const hasLeftWork = this.hasLoneWaits && held.outlooks.some((one) => one !== null && one.dueMs <= one.finalMs);
    this.#hasEverLeftWork ||= hasLeftWork;
    this.#loaded.set(state.partition, {
      state,
      held,
      isTried: false,
      hasGivenWay: false,
      hasLeftWork,
      alarmMs: Infinity,
    });
    if (hasLeftWork) this.onDue();
    this.remember(seenOutputsIn(this.#firstTableIn(state)?.get(FEEDERS_ENTRY)));
  }

  /** @returns those that are new */
  remember(outputs: readonly SeenOutput[]): readonly SeenOutput[] {
    const added = outputs.filter((one) => !this.seen.some((known) => known.join() === one.join()));
    if (added.length > 0) this.seen = [...this.seen, ...added];
    return added;
  }

  #outlooksOf({ tables }: PartitionState): Outlooks {
    return this.#links.map(({ at, timed }) => (tables[at] === undefined ? null : timed.outlook(tables[at])));
  }

  #setLimits(loaded: Loaded): void {
    const limits = this.#isActive ? loaded.held.limits() : [];
    for (const [index, { at }] of this.#links.entries())
      Object.assign(loaded.state.tables[at]?.limits ?? {}, limits[index] ?? FREE);
    loaded.hasGivenWay = false;
  }

  /** A user's operator may change the time without declaring it. */
  #observeTime([before]: Outlooks, [after]: Outlooks, events: readonly Delivery[]): void {
    if (this.#keepsTime === false || this.firstPosition === 0 || after == null) return;
    if (after.newestMs !== before?.newestMs)
      this.#keepsTime = events.findLastIndex(({ event }) => eventTimeMs(event, Number.NaN) === after.newestMs) >= 0;
  }
}

export function noteFeeders(table: StateStore | undefined, seen: readonly SeenOutput[]): void {
  if (seen.length > 0 && table !== undefined && seenOutputsIn(table.get(FEEDERS_ENTRY)).length < seen.length)
    table.put(FEEDERS_ENTRY, seen);
}

function earliestMs(all: readonly Timed[]): number {
  return all.reduce(
    (least, { event: { time } }) => (time == null ? least : Math.min(least, Date.parse(time))),
    Infinity,
  );
}

/** An error of the copy on disk is an outage, which the runner deals with. */
export function unlessFailed<Result>(state: PartitionState, read: () => Result): Result | null {
  try {
    return read();
  } catch (error) {
    if (state.failure === null) throw error;
    return null;
  }
}
