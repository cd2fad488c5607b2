/**
 * Decides which task may start: the first in rank among those whose key has a slot, or can get one, within the limits (E193).
 *
 * Ready tasks stay in the store, and task-line.ts searches them. Where tenants take turns, fair/fair-tasks.ts has a line for each lane.
 */

import { TransientMap } from '../../kit/transient-map.ts';
import type { Failure } from '../results/failure.ts';
import type { ReadyEntry } from '../tasks/task-index.ts';
import { tenantOf } from '../tenants/lane.ts';
import { FairTasks, type TaskLanes } from './fair/fair-tasks.ts';
import { AttemptLimiter, type HandlingLimits } from './handling-limits.ts';
import { type LimiterMember, pauseMsOf } from './shared-limiter.ts';
import { LimiterLines, type TaskSearch } from './task-line.ts';

/** Calls of one key at once. */
const KEY_CALLS_MAX = 100;

interface TaskQueueOptions extends TaskLanes {
  /** How many keys may have calls running. */
  readonly slots: number;
  readonly limits: HandlingLimits;
  readonly firstIn: TaskSearch['firstIn'];
  /** Skips the tasks that have started. */
  readonly firstOf: TaskSearch['firstOf'];
  /** False if the store has no task at all, as while every job ends with a single commit. We then need no search. */
  readonly hasStored?: () => boolean;
  /** Without a name: the handler's limiter, if it has one. */
  readonly limiterOf: (name: string | undefined) => LimiterMember | null;
}

type LimitedTask = Pick<ReadyEntry, 'key' | 'limiter'>;

/** A key that has a slot. */
interface BusyKey {
  calls: number;
  /** Counts the tasks that the key has started since it got the slot. */
  starts: number;
}

export class TaskQueue {
  /** After `peek` has found nothing: the elapsed time at which it may, even if no call ends, and what stopped it. */
  nextMs = Infinity;
  heldBy: 'slots' | 'limits' | 'limiter' | 'key' | 'tenant' | null = null;
  /** Orders the tasks by tenant. It is null unless tenants take turns. */
  fair: FairTasks | null;
  #options: TaskQueueOptions;
  readonly #limiter: AttemptLimiter;
  readonly #busy = new TransientMap<string, BusyKey>();
  #lines = new LimiterLines();
  #calls = 0;

  constructor(options: TaskQueueOptions) {
    const { perTenant } = options.limits;
    this.#options = options;
    this.#limiter = new AttemptLimiter(options.limits);
    this.fair = perTenant === undefined ? null : new FairTasks(perTenant, options);
  }

  get freeSlots(): number {
    return this.#options.slots - this.#busy.size;
  }

  hasSlot(key: string): boolean {
    return this.#busy.has(key);
  }

  /** Applies new limits while tasks run (E322). Call `reset` afterwards. */
  setLimits(changed: Pick<TaskQueueOptions, 'slots' | 'limits'>, elapsedMs: number): void {
    const { perTenant } = changed.limits;
    this.#options = { ...this.#options, ...changed };
    this.#limiter.setLimits(changed.limits, elapsedMs);
    if (perTenant === undefined) this.fair = null;
    else if (this.fair !== null) this.fair.setLimits(perTenant, elapsedMs);
    else {
      this.fair = new FairTasks(perTenant, this.#options);
      for (const [key, { calls }] of this.#busy.entries()) this.fair.running.add(tenantOf(key), calls);
    }
  }

  /** Whether `perKey` limits how many calls of a key run at once. */
  get limitsKeys(): boolean {
    return (this.#options.limits.perKey.concurrent ?? Infinity) < Infinity;
  }

  /** Follows these partitions, each from its start. */
  reset(homes: readonly number[]): void {
    if (this.fair !== null) return this.fair.reset(this.#busy.keys());
    this.#lines = new LimiterLines();
    for (const home of homes) {
      const named = this.#options.read((index) => index.limitersIn(home));
      for (const limiter of [undefined, ...named]) this.#lines.lineFor({ limiter }).follow(home);
    }
    for (const key of this.#busy.keys()) this.#lines.open(key);
  }

  /** None of the stored tasks may start, until `onReady` names it or you call `reset`. Tenants' lanes find that out by searching. */
  skipStored(): void {
    this.#lines.skipAll();
  }

  /** The task may have become ready. */
  onReady(task: ReadyEntry): void {
    const line = (this.fair ?? this.#lines).lineFor(task);
    if (this.#busy.has(task.key)) line.open(task.key);
    else line.onReady(this.fair === null ? task.home : 0, task);
  }

  /** One of the key's tasks may no longer be ready. */
  onChanged(key: string): void {
    (this.fair ?? this.#lines).onChanged(key);
  }

  peek(elapsedMs: number): ReadyEntry | null {
    this.nextMs = this.#limiter.nextMs(elapsedMs) ?? Infinity;
    this.heldBy = 'limits';
    if (this.#limiter.room(this.#calls, elapsedMs) <= 0) return null;
    const free = this.#options.slots - this.#busy.size;
    this.heldBy = free > 0 ? null : 'slots';
    return this.#needsSearch ? this.#search(free, elapsedMs) : null;
  }

  get #needsSearch(): boolean {
    return this.fair !== null || this.#options.hasStored?.() !== false;
  }

  /** A task that has missed its limiter's turn keeps a free slot from later tasks. Otherwise it might never have both (E242). */
  #search(free: number, elapsedMs: number): ReadyEntry | null {
    const { firstIn, firstOf, limiterOf } = this.#options;
    const hasSlot = free > 0;
    let kept = 0;
    const startMsOf = (key: string): number => {
      const startMs = hasSlot || this.#busy.has(key) ? this.#startMsOf(key, elapsedMs) : Infinity;
      if (startMs > elapsedMs) this.nextMs = Math.min(this.nextMs, startMs);
      return startMs;
    };
    const mayStart = (key: string): boolean => startMsOf(key) <= elapsedMs;
    const hasRoom = ({ key, limiter }: ReadyEntry): boolean => {
      const shared = limiterOf(limiter);
      if (shared?.room(elapsedMs) !== 0) return true;
      if (shared.hasMissedTurn() && !this.#busy.has(key)) kept += 1;
      this.heldBy = 'limiter';
      return false;
    };
    const search: TaskSearch = { firstIn, firstOf, mayStart, hasRoom, hasSlot, busyKeys: this.#busy.size };
    const next = this.fair === null ? this.#lines.first(search) : this.fair.first(search, startMsOf, elapsedMs);
    if (this.fair?.isEmpty === false) this.heldBy ??= 'tenant';
    this.nextMs = next === 'later' ? elapsedMs : Math.min(this.nextMs, this.fair?.nextMs ?? Infinity);
    if (next === 'later' || next === null) return null;
    return hasSlot && kept >= free && !this.#busy.has(next.key) ? this.#search(0, elapsedMs) : next;
  }

  /**
   * Returns what an eager task, which is not stored yet, would have to wait for. Null means that it may start. Call `peek` first,
   * because that finds out what the stored tasks wait for.
   */
  holdOf({ key, limiter }: LimitedTask, elapsedMs: number): 'slots' | 'limits' | null {
    if (this.heldBy === 'slots') return 'slots';
    // A stored task waits for a limit, or the search goes on after a turn.
    if (this.heldBy !== null || this.nextMs <= elapsedMs) return 'limits';
    const isLimited =
      this.#startMsOf(key, elapsedMs) > elapsedMs ||
      this.fair?.limitOf(tenantOf(key), elapsedMs) ||
      this.#options.limiterOf(limiter)?.room(elapsedMs) === 0;
    return isLimited ? 'limits' : null;
  }

  /** Call this when a task starts: either the last one that `peek` returned, or one for which `holdOf` returned null. */
  onStarted({ key, limiter }: LimitedTask, elapsedMs: number): void {
    const { calls = 0, starts = 0 } = this.#busy.get(key) ?? {};
    this.#calls += 1;
    this.#busy.set(key, { calls: calls + 1, starts: starts + 1 });
    this.#limiter.spend(key, 1, elapsedMs);
    this.#options.limiterOf(limiter)?.onStarted(1, elapsedMs);
    this.fair?.onStarted(key, elapsedMs);
    // Its tasks in other lines need no slot now.
    if (calls === 0 && this.#needsSearch) (this.fair ?? this.#lines).open(key);
    this.onChanged(key);
  }

  onFailed({ key, limiter }: LimitedTask, failure: Failure, elapsedMs: number): void {
    const shared = this.#options.limiterOf(limiter);
    if (shared !== null) shared.onFailed(failure, elapsedMs);
    else if (pauseMsOf(failure) > 0) this.fair?.pause(tenantOf(key), pauseMsOf(failure), elapsedMs);
  }

  onEnded({ key, limiter }: LimitedTask): void {
    const shared = this.#options.limiterOf(limiter);
    shared?.setRunning(shared.running - 1);
    const busy = this.#busy.get(key);
    this.#calls -= 1;
    if (busy === undefined || --busy.calls === 0) this.#busy.delete(key);
    this.fair?.onEnded(key);
  }

  /** When the key's own limits allow its next call. Infinity: once a call has ended. */
  #startMsOf(key: string, elapsedMs: number): number {
    const { limits, slots } = this.#options;
    const { calls = 0, starts = 0 } = this.#busy.get(key) ?? {};
    // A key that always has another task would keep its slot forever.
    if (starts >= KEY_CALLS_MAX && this.#busy.size >= slots && this.fair?.needsSlot(elapsedMs)) return Infinity;
    const isFull = calls >= Math.min(KEY_CALLS_MAX, limits.perKey.concurrent ?? Infinity);
    if (!isFull && this.#limiter.roomOf(key, elapsedMs) > 0) return elapsedMs;
    this.heldBy = 'key';
    return isFull ? Infinity : this.#limiter.nextMsOf(key, elapsedMs);
  }
}
