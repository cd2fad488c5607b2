/**
 * Tenants, priorities and a limiter under a seeded world on a virtual clock, with bursts, kills, and reloads that change the limits. Odd seeds run
 * their jobs as events, and even ones as tasks. A model that sees only the handler's calls checks E230 and E231 of core/SPEC.md.
 */

import type { Clock, TaskHandler } from '../../core/hooks/steps.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { PathRig } from '../support/path-rig.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('simulation/tenants');
t.after.each(() => PathRig.closeAll());

const TENANTS = ['a', 'b', 'c', 'd'];
const SLOTS = 4;
const STEPS = 40;
const BURST = 2;
/** Alarms are rounded up to a millisecond, so a token may lie unused for that long. */
const TOKEN_SLACK = 0.03;

interface Job {
  readonly id: string;
  readonly tenant: string;
  readonly key: string;
  readonly priority: number;
  readonly atMs: number;
}

const reached = new Set<string>();

class World {
  readonly #seed: number;
  readonly #chance: () => number;
  readonly #hasTasks: boolean;
  readonly #rig: PathRig;
  readonly #problems: string[] = [];
  /** Jobs that have not finished, oldest first. */
  readonly #open = new Map<string, Job>();
  readonly #running = new Set<Job>();
  readonly #buckets = new Map<string, { readonly tokens: number; readonly atMs: number }>();
  /** By lane: the tenants that have started a job of its priority while it could have started one. */
  readonly #passedBy = new Map<string, Set<string>>();
  #limits: { concurrent: number | null; perSecond: number | null } = { concurrent: null, perSecond: null };
  /** How many calls the slots and the limiter allow. */
  #places = SLOTS;
  #startedMs = 0;
  #count = 0;
  #restarts = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#chance = seededChance(seed);
    this.#hasTasks = seed % 2 === 0;
    this.#rig = new PathRig({ handler: (clock) => this.#handler(clock), hasRecords: true });
  }

  async play(): Promise<void> {
    const rig = this.#rig;
    await this.#change(() => rig.restart());
    for (let step = 0; step < STEPS; step += 1) {
      await this.#send(this.#chance() < 0.15 ? 30 : 2);
      await rig.clock.advance(this.#chance() * 400);
      const [idle] = this.#running.size < this.#places ? this.#startable() : [];
      this.#check(idle === undefined, `a slot is idle while job ${idle?.id} may start`);
      if (rig.status.stored > rig.status.inFlight) reached.add('backlog');
      for (const { heldBy } of rig.status.tenants ?? []) reached.add(heldBy);
      const waiting = rig.status.tenants?.reduce((sum, tenant) => sum + tenant.waiting, 0);
      this.#check(waiting === this.#open.size - this.#running.size, `status counts ${waiting} waiting jobs`);
      const luck = this.#chance();
      if (luck < 0.12) await this.#change(() => (luck < 0.06 ? this.#restart() : this.#reload()));
    }
    await rig.clock.advance(120_000);
    this.#check(this.#open.size + rig.status.stored === 0, `${this.#open.size} jobs are left`);
    assert.equal([...this.#problems.slice(0, 3), ...rig.lines], []);
  }

  /** Every other end is orderly, because after two kills in a row jobs may run one at a time. */
  async #restart(): Promise<void> {
    if (++this.#restarts % 2 === 0) await this.#rig.during(this.#rig.pipelines.stop());
    await this.#rig.restart(10);
  }

  async #reload(): Promise<void> {
    const rig = this.#rig;
    await rig.pipelines.pause('p');
    await rig.clock.advance(300);
    await rig.reload();
    await rig.during(rig.pipelines.resume('p'));
  }

  /** Starts a handler with new limits. */
  async #change(start: () => Promise<void>): Promise<void> {
    this.#limits = { concurrent: this.#pick([null, 1, 2, 3]), perSecond: this.#pick([null, null, 4, 10]) };
    const shared = this.#pick([null, null, 2, 3]);
    this.#places = shared ?? SLOTS;
    this.#rig.options = {
      ...this.#rig.options,
      ...(this.#hasTasks && { declares: { tasks: true } }),
      config: { limiters: { api: { concurrent: shared } } },
      settings: {
        concurrency: SLOTS,
        limiter: shared && 'api',
        priorities: true,
        limits: { perTenant: { ...this.#limits, burst: BURST } },
      },
      pipeline: { inFlightMax: 16 },
      topic: { partitions: 3 },
    };
    await start();
  }

  #handler(clock: Clock): TaskHandler {
    for (const state of [this.#running, this.#buckets, this.#passedBy]) state.clear();
    this.#startedMs = clock.now();
    const work = async (id: string, signal: AbortSignal): Promise<undefined> => {
      const job = this.#open.get(id);
      if (job === undefined) return void this.#check(false, `job ${id} runs twice`);
      this.#onStart(job);
      await clock.wait(20 + this.#chance() * 250, signal);
      this.#running.delete(job);
      this.#open.delete(id);
    };
    if (!this.#hasTasks) return { handle: ({ id }, { signal }) => work(id, signal) };
    return {
      handle: ({ id }) => ({ tasks: { [id]: {} } }),
      runTask: ({ name }, { signal }) => work(name, signal),
      onTask: () => {},
    };
  }

  #onStart(job: Job): void {
    const { id, tenant, key } = job;
    const tokens = this.#tokensOf(tenant);
    this.#check(
      this.#running.size < this.#places && this.#hasPlace(tenant) && tokens > 1 - 1e-4,
      `job ${id} exceeds a limit`,
    );
    this.#check([...this.#open.values()].find((one) => one.key === key) === job, `job ${id} overtakes one of its key`);
    // A new process starts what is stored before it has read its topic again.
    if (this.#rig.clock.now() > this.#startedMs) this.#checkOrder(job);
    this.#buckets.set(tenant, { tokens: tokens - 1, atMs: this.#rig.clock.now() });
    this.#running.add(job);
  }

  #checkOrder({ id, tenant, priority }: Job): void {
    const others = this.#startable().filter(({ atMs }) => atMs < this.#rig.clock.now());
    this.#check(!others.some((one) => one.priority < priority), `job ${id} overtakes a higher priority`);
    this.#passedBy.delete(`${tenant} ${priority}`);
    for (const other of TENANTS) {
      if (other === tenant || !others.some((one) => one.tenant === other && one.priority === priority)) continue;
      const passedBy = this.#passedBy.get(`${other} ${priority}`) ?? new Set();
      this.#check(!passedBy.has(tenant), `with job ${id}, tenant ${tenant} passes ${other} twice`);
      this.#passedBy.set(`${other} ${priority}`, passedBy.add(tenant));
    }
  }

  /** Jobs that need only a slot. */
  #startable(): Job[] {
    const firsts = new Map([...this.#open.values()].reverse().map((job) => [job.key, job]));
    const tenants = TENANTS.filter((one) => this.#hasPlace(one) && this.#tokensOf(one) >= 1 + TOKEN_SLACK);
    return [...firsts.values()].filter((job) => !this.#running.has(job) && tenants.includes(job.tenant));
  }

  #hasPlace(tenant: string): boolean {
    return [...this.#running].filter((job) => job.tenant === tenant).length < (this.#limits.concurrent ?? Infinity);
  }

  #tokensOf(tenant: string): number {
    const [bucket, { perSecond }] = [this.#buckets.get(tenant), this.#limits];
    if (bucket === undefined || perSecond === null) return BURST;
    return Math.min(BURST, bucket.tokens + ((this.#rig.clock.now() - bucket.atMs) * perSecond) / 1000);
  }

  async #send(count: number): Promise<void> {
    const [tenant, priority] = [this.#pick(TENANTS), this.#pick([1, 3, 3, 3, 5])];
    const jobs = Array.from({ length: count }, (): Job => {
      const id = String(this.#count++);
      // The tasks of one key run side by side.
      const key = `${tenant}/${this.#hasTasks ? id : this.#pick([id, id, 'x', 'y'])}`;
      return { id, tenant, key, priority, atMs: this.#rig.clock.now() };
    });
    for (const job of jobs) this.#open.set(job.id, job);
    await this.#rig.publish(
      jobs.map(({ id, key }) => `${id}:${key}`),
      { priority },
    );
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.#chance() * items.length)] as Item;
  }

  #check(holds: boolean, problem: string): void {
    if (!holds) this.#problems.push(`SEED=${this.#seed}, at ${this.#rig.clock.elapsedMs()} ms: ${problem}`);
  }
}

t(
  'no limit is exceeded, no slot idles, priorities go first, no tenant is passed twice, and each key keeps its order',
  async () => {
    const seeds = seedsToPlay(4);
    for (const seed of seeds) {
      await new World(seed).play();
      await PathRig.closeAll();
    }
    const missed = ['backlog', 'concurrency', 'limiter', 'perTenant.concurrent', 'perTenant.perSecond'].filter(
      (one) => !reached.has(one),
    );
    if (seeds.length >= 4) assert.equal(missed, []);
  },
);

t.run();
