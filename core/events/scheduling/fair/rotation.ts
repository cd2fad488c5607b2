/**
 * Decides whose work starts next: the first priority, and within it the tenant that has waited longest since its last start, among
 * those within their limits (E230). Events and tasks have one each.
 *
 *     open ──▶ listed ──▶ close          A lane keeps its place in the round while it is throttled or held.
 *               ▲ ▼
 *         throttled, held
 */

import { type Lane, PRIORITIES } from '../../tenants/lane.ts';
import { TenantCounts } from '../../tenants/tenant-counts.ts';
import { type DueItem, DueQueue } from '../due-queue.ts';
import { AttemptLimiter, type Limits, NO_LIMITS } from '../handling-limits.ts';

export interface OpenLane<Work> extends Lane, DueItem {
  readonly work: Work;
  /** The lowest goes first. */
  place: number;
  /** Null while it is held. */
  list: DueQueue<OpenLane<Work>> | null;
}

export type TenantLimit = 'perTenant.concurrent' | 'perTenant.perSecond' | 'outage';

export class Rotation<Work> {
  readonly running = new TenantCounts();
  #concurrent: number;
  readonly #rates: AttemptLimiter;
  readonly #newWork: (limiter: Lane['limiter']) => Work;
  readonly #byTenant = new Map<string, OpenLane<Work>[]>();
  /** By limiter, and then by priority. */
  readonly #listed = new Map<Lane['limiter'], readonly DueQueue<OpenLane<Work>>[]>();
  readonly #throttled = new DueQueue<OpenLane<Work>>();
  /** By tenant: the elapsed time at which its pause ends, or has ended. */
  readonly #pauses = new Map<string, number>();
  #sweepAt = 0;
  #lastPlace = 0;

  constructor({ concurrent, rate }: Limits, newWork: (limiter: Lane['limiter']) => Work) {
    this.#concurrent = concurrent ?? Infinity;
    this.#rates = new AttemptLimiter({ ...NO_LIMITS, perKey: { concurrent: null, rate } });
    this.#newWork = newWork;
  }

  get isEmpty(): boolean {
    return this.#byTenant.size === 0;
  }

  /** How many lanes are not known to be at a limit. */
  get listed(): number {
    let count = 0;
    for (const lists of this.#listed.values()) for (const { size } of lists) count += size;
    return count;
  }

  /** The elapsed time at which `wake` has something to do. */
  get nextMs(): number {
    return this.#throttled.first?.dueMs ?? Infinity;
  }

  setLimits({ concurrent, rate }: Limits, elapsedMs: number): void {
    this.#concurrent = concurrent ?? Infinity;
    this.#rates.setLimits({ ...NO_LIMITS, perKey: { concurrent: null, rate } }, elapsedMs);
    for (const tenant of this.#byTenant.keys()) this.release(tenant);
  }

  lanesOf(tenant: string): readonly OpenLane<Work>[] {
    return this.#byTenant.get(tenant) ?? [];
  }

  lanes(): OpenLane<Work>[] {
    return [...this.#byTenant.values()].flat();
  }

  /** The lane may have work. A new one comes last in the round. */
  open({ tenant, priority, limiter }: Lane): OpenLane<Work> {
    const lanes = this.lanesOf(tenant);
    let lane = lanes.find((one) => one.priority === priority && one.limiter === limiter);
    if (lane === undefined) {
      const [work, place] = [this.#newWork(limiter), ++this.#lastPlace];
      lane = { tenant, priority, limiter, work, place, list: null, dueMs: 0, order: 0, heapPosition: -1 };
      this.#byTenant.set(tenant, lanes.concat(lane));
      if (!this.#listed.has(limiter))
        this.#listed.set(
          limiter,
          PRIORITIES.map(() => new DueQueue()),
        );
    }
    if (lane.list === null) this.move(lane, lane.place);
    return lane;
  }

  close(lane: OpenLane<Work>): void {
    const others = this.lanesOf(lane.tenant).filter((one) => one !== lane);
    this.hold(lane);
    if (others.length === 0) this.#byTenant.delete(lane.tenant);
    else this.#byTenant.set(lane.tenant, others);
  }

  /** Passes over the lane until that time, or until it is opened or its tenant is released. */
  hold(lane: OpenLane<Work>, untilMs = Infinity): void {
    lane.list?.remove(lane);
    lane.list = untilMs === Infinity ? null : this.#throttled;
    lane.list?.add(untilMs, lane);
  }

  /** Starts nothing of the tenant for so long (E321). */
  pause(tenant: string, forMs: number, elapsedMs: number): void {
    if (this.#pauses.size > this.#sweepAt) {
      for (const [one, untilMs] of this.#pauses) if (untilMs <= elapsedMs) this.#pauses.delete(one);
      this.#sweepAt = 2 * this.#pauses.size;
    }
    this.#pauses.set(tenant, Math.max(elapsedMs + forMs, this.#pauses.get(tenant) ?? 0));
  }

  release(tenant: string): void {
    for (const lane of this.lanesOf(tenant)) this.move(lane, lane.place);
  }

  /** Lists the lane at a place. Default: the end of the round. */
  move(lane: OpenLane<Work>, place = ++this.#lastPlace): void {
    lane.list?.remove(lane);
    lane.place = place;
    lane.list = this.#listed.get(lane.limiter)?.[lane.priority - 1] ?? null;
    lane.list?.add(place, lane);
  }

  wake(elapsedMs: number): void {
    for (let lane = this.#throttled.first; lane !== undefined && lane.dueMs <= elapsedMs; lane = this.#throttled.first)
      this.release(lane.tenant);
  }

  /** The lane that is next. It may turn out to be empty. @param full  limiters without room, whose lanes keep their places */
  first(elapsedMs: number, full: readonly Lane['limiter'][] = []): OpenLane<Work> | null {
    let best: OpenLane<Work> | null = null;
    for (const limiter of this.#listed.keys()) {
      const lane = full.includes(limiter) ? null : this.#firstIn(this.#listed.get(limiter) ?? [], elapsedMs);
      if (best === null || (lane !== null && (lane.priority - best.priority || lane.place - best.place) < 0))
        best = lane;
    }
    return best;
  }

  #firstIn(lists: readonly DueQueue<OpenLane<Work>>[], elapsedMs: number): OpenLane<Work> | null {
    for (const list of lists) {
      for (let lane = list.first; lane !== undefined; lane = list.first) if (this.admit(lane, elapsedMs)) return lane;
    }
    return null;
  }

  /** Whether its tenant is within its limits. If not, it holds the lane. */
  admit(lane: OpenLane<Work>, elapsedMs: number): boolean {
    const limit = this.limitOf(lane.tenant, elapsedMs);
    if (limit === 'outage') this.hold(lane, this.#pauses.get(lane.tenant));
    else if (limit !== null)
      this.hold(lane, limit === 'perTenant.perSecond' ? this.#rates.nextMsOf(lane.tenant, elapsedMs) : Infinity);
    return limit === null;
  }

  /** The limit that the tenant has reached, or null. */
  limitOf(tenant: string, elapsedMs: number): TenantLimit | null {
    if (this.#pauses.size > 0 && elapsedMs < (this.#pauses.get(tenant) ?? 0)) return 'outage';
    if (this.running.of(tenant) >= this.#concurrent) return 'perTenant.concurrent';
    return this.#rates.roomOf(tenant, elapsedMs) > 0 ? null : 'perTenant.perSecond';
  }

  roomOf(tenant: string, elapsedMs: number): number {
    return Math.min(this.#concurrent - this.running.of(tenant), this.#rates.roomOf(tenant, elapsedMs));
  }

  spend(tenant: string, count: number, elapsedMs: number): void {
    this.#rates.spend(tenant, count, elapsedMs);
  }

  addRunning(tenant: string, more: number): void {
    this.running.add(tenant, more);
    if (more < 0) this.release(tenant);
  }
}
