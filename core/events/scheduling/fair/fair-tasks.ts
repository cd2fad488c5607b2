/** Lets the tasks of tenants take turns (E230). Each lane has a line of its own, with one range. Owned by `TaskQueue`. */

import { laneOf, type ReadyEntry, type TaskIndex } from '../../tasks/task-index.ts';
import { PRIORITIES, tenantOf } from '../../tenants/lane.ts';
import { TenantCounts } from '../../tenants/tenant-counts.ts';
import type { Limits } from '../handling-limits.ts';
import { TaskLine, type TaskSearch } from '../task-line.ts';
import { type OpenLane, Rotation, type TenantLimit } from './rotation.ts';

export interface TaskLanes {
  /** It may throw, like the store. */
  readonly read: <Result>(use: (index: TaskIndex) => Result) => Result;
  readonly isOwn: (home: number) => boolean;
}

/** When the key's own limits allow its next call, in elapsed time. */
type StartMsOf = (key: string) => number;

export class FairTasks {
  /** Ready tasks, including those that run. */
  byTenant = new TenantCounts();
  readonly #lanes: TaskLanes;
  readonly #rotation: Rotation<TaskLine>;
  /** Where `first` has found its task. */
  #found: OpenLane<TaskLine> | null = null;

  constructor(limits: Limits, lanes: TaskLanes) {
    this.#lanes = lanes;
    this.#rotation = new Rotation(limits, (limiter) => new TaskLine(limiter));
  }

  get isEmpty(): boolean {
    return this.#rotation.isEmpty;
  }

  get nextMs(): number {
    return this.#rotation.nextMs;
  }

  get running(): TenantCounts {
    return this.#rotation.running;
  }

  setLimits(perTenant: Limits, elapsedMs: number): void {
    this.#rotation.setLimits(perTenant, elapsedMs);
  }

  pause(tenant: string, forMs: number, elapsedMs: number): void {
    this.#rotation.pause(tenant, forMs, elapsedMs);
  }

  limitOf(tenant: string, elapsedMs: number): TenantLimit | null {
    return this.#rotation.limitOf(tenant, elapsedMs);
  }

  /** Whether a tenant without a slot has a task that may start. */
  needsSlot(elapsedMs: number): boolean {
    for (const tenant of this.byTenant.keys())
      if (!this.running.has(tenant) && this.limitOf(tenant, elapsedMs) === null) return true;
    return false;
  }

  reset(busyKeys: Iterable<string>): void {
    const { read, isOwn } = this.#lanes;
    const found = read(({ lanes }) => {
      lanes.onCounted = ({ tenant }, home, more) => isOwn(home) && this.byTenant.add(tenant, more);
      return [...lanes.counts(isOwn)];
    });
    this.byTenant = new TenantCounts();
    for (const lane of this.#rotation.lanes()) this.#rotation.close(lane);
    for (const lane of found) {
      this.byTenant.add(lane.tenant, lane.count);
      this.#rotation.open(lane).work.follow(0);
    }
    for (const key of busyKeys) this.open(key);
  }

  open(key: string): void {
    for (const { work } of this.lanesOf(tenantOf(key))) work.open(key);
  }

  lanesOf(tenant: string): readonly OpenLane<TaskLine>[] {
    return this.#rotation.lanesOf(tenant);
  }

  /** The line of a task that may have become ready. */
  lineFor(task: ReadyEntry): TaskLine {
    const lane = this.#rotation.open(laneOf(task));
    this.#rotation.release(lane.tenant);
    return lane.work;
  }

  onChanged(key: string): void {
    for (const { work } of this.#rotation.lanesOf(tenantOf(key))) work.onChanged(key);
  }

  first(search: TaskSearch, startMsOf: StartMsOf, elapsedMs: number): ReadyEntry | 'later' | null {
    const rotation = this.#rotation;
    rotation.wake(elapsedMs);
    if (!search.hasSlot) return this.#firstOfBusyKeys(search, elapsedMs);
    const full: (string | undefined)[] = [];
    for (let lane = rotation.first(elapsedMs); lane !== null; lane = rotation.first(elapsedMs, full)) {
      let untilMs = Infinity;
      const mayStart = (key: string): boolean => {
        const startMs = startMsOf(key);
        untilMs = Math.min(untilMs, startMs);
        return startMs <= elapsedMs;
      };
      const next = this.#firstIn(lane, { ...search, mayStart });
      if (next === 'later' || (next !== null && search.hasRoom(next))) return next;
      if (next !== null) full.push(lane.limiter);
      else if (lane.work.hasOpenKeys) rotation.hold(lane, untilMs);
      else rotation.close(lane);
    }
    this.#found = null;
    return null;
  }

  onStarted(key: string, elapsedMs: number): void {
    this.#rotation.addRunning(tenantOf(key), 1);
    this.#rotation.spend(tenantOf(key), 1, elapsedMs);
    if (this.#found !== null) this.#rotation.move(this.#found);
  }

  onEnded(key: string): void {
    this.#rotation.addRunning(tenantOf(key), -1);
  }

  /** Their further tasks need no slot. The other lanes keep their places. */
  #firstOfBusyKeys(search: TaskSearch, elapsedMs: number): ReadyEntry | 'later' | null {
    const rotation = this.#rotation;
    const tenants = [...this.running.keys()];
    for (const priority of PRIORITIES) {
      const lanes = tenants.flatMap((tenant) =>
        rotation.lanesOf(tenant).filter((lane) => lane.priority === priority && lane.work.hasOpenKeys),
      );
      for (const lane of lanes.sort((a, b) => a.place - b.place)) {
        const next = rotation.admit(lane, elapsedMs) ? this.#firstIn(lane, search) : null;
        if (next === 'later' || (next !== null && search.hasRoom(next))) return next;
      }
    }
    return null;
  }

  #firstIn(lane: OpenLane<TaskLine>, search: TaskSearch): ReadyEntry | 'later' | null {
    const { read, isOwn } = this.#lanes;
    this.#found = lane;
    return lane.work.first({
      ...search,
      firstIn: (_, from) => read((index) => index.firstInLane(lane, from, ({ home }) => isOwn(home))),
      firstOf: (key) => {
        const next = search.firstOf(key, lane.limiter);
        if (next === null || laneOf(next).priority <= lane.priority) return next;
        this.lineFor(next).open(key);
        return null;
      },
    });
  }
}
