/**
 * One limiter and three pipelines under a seeded world on a virtual clock, with bursts, refusals, kills, and reloads that change the
 * limit. A model that sees only the handlers' calls checks E240 to E242 of core/SPEC.md.
 */

import { UnavailableError } from '../../core/events/results/failure.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { PathRig } from '../support/path-rig.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('simulation/limiters');
t.after.each(() => PathRig.closeAll());

const PIPELINES = ['events', 'tasks', 'fair'];
const STEPS = 50;
const BURST = 2;

interface Job {
  readonly id: string;
  readonly pipeline: string;
  readonly isLimited: boolean;
  /** From then on, it waits for nothing but the limiter. */
  readyMs: number;
}

const reached = new Set<string | null>();

class World {
  readonly #seed: number;
  readonly #chance: () => number;
  readonly #perSecond: number | null;
  readonly #rig = new PathRig({ handler: () => ({}) });
  readonly #problems: string[] = [];
  readonly #open = new Map<string, Job>();
  /** Only those that the limiter counts. */
  readonly #running = new Set<Job>();
  readonly #started = new Set<Job>();
  /** By waiting pipeline without a call: the others that have had a turn since, and when. */
  readonly #passedBy = new Map<string, Map<string, number>>();
  /** A pipeline that is passed twice has to start at that same time. */
  readonly #overdue = new Set<string>();
  #bucket = { tokens: BURST, atMs: -Infinity };
  #pausedUntilMs = 0;
  /** During a reload, either limit may hold. */
  #concurrent = 3;
  #count = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#chance = seededChance(seed);
    this.#perSecond = seed % 2 === 0 ? 10 : null;
  }

  async play(): Promise<void> {
    const rig = this.#rig;
    const pipelines = this.#pipelines();
    const limitTo = async (concurrent: number, apply: () => Promise<void>): Promise<void> => {
      const limiters = { api: { concurrent, perSecond: this.#perSecond, burst: BURST } };
      rig.options = { ...rig.options, config: { pipelines, limiters } };
      this.#concurrent = Math.max(concurrent, this.#concurrent);
      await apply();
      this.#concurrent = concurrent;
    };
    await limitTo(3, () => rig.restart());
    for (let step = 0; step < STEPS; step += 1) {
      await this.#send(this.#chance() < 0.15 ? 15 : 2);
      await rig.clock.advance(1 + this.#chance() * 400);
      this.#checkIdle();
      const luck = this.#chance();
      if (luck < 0.15)
        await limitTo(1 + Math.floor(this.#chance() * 6), () => (luck < 0.06 ? this.#kill() : rig.reload()));
    }
    await rig.clock.advance(120_000);
    this.#check(this.#open.size === 0, `${this.#open.size} jobs are left`);
    this.#check(this.#overdue.size === 0, `passed twice: ${[...this.#overdue]}`);
    assert.equal(this.#problems.slice(0, 3), []);
  }

  async #kill(): Promise<void> {
    await this.#rig.close();
    for (const state of [this.#running, this.#started, this.#passedBy]) state.clear();
    this.#bucket = { tokens: BURST, atMs: -Infinity };
    this.#pausedUntilMs = 0;
    for (const job of this.#open.values()) job.readyMs = Math.max(job.readyMs, this.#rig.clock.now());
    await this.#rig.restart();
    // Otherwise the next kill could look like a crash loop.
    await this.#rig.clock.advance(2000);
  }

  #pipelines(): object[] {
    const events = defineHandler({
      name: 'events',
      create: () => ({ handle: ({ id }, call) => this.#work(id, call) }),
    });
    const tasks = defineHandler({
      name: 'tasks',
      tasks: true,
      create: () => ({
        handle: ({ id }) => ({ tasks: { [id]: { limiter: this.#open.get(id)?.isLimited ? 'api' : undefined } } }),
        runTask: ({ name }, call) => this.#work(name, call),
      }),
    });
    const handlers = [{ use: events, limiter: 'api' }, { use: tasks }, { use: tasks, limits: { perTenant: {} } }];
    const common = { concurrency: 100, retry: { attempts: 1, delayMs: 10, maxDelayMs: 100 } };
    return PIPELINES.map((name, at) => ({ name, topic: name, handler: { ...common, ...handlers[at] } }));
  }

  async #work(id: string, { signal }: { readonly signal: AbortSignal }): Promise<undefined> {
    const [{ clock }, job] = [this.#rig, this.#open.get(id)];
    if (job === undefined) return void this.#check(false, `job ${id} runs twice`);
    if (job.isLimited) this.#onStart(job);
    this.#started.add(job);
    await clock.wait(20 + this.#chance() * 250, signal);
    this.#running.delete(job);
    this.#started.delete(job);
    if (!job.isLimited || this.#chance() > 0.04) return void this.#open.delete(id);
    this.#pausedUntilMs = clock.now() + 500;
    job.readyMs = this.#pausedUntilMs + 2;
    throw new UnavailableError('429', { retryAfterMs: 500 });
  }

  #onStart(job: Job): void {
    const nowMs = this.#rig.clock.now();
    const gained = this.#perSecond === null ? BURST : ((nowMs - this.#bucket.atMs) * this.#perSecond) / 1000;
    const tokens = Math.min(BURST, this.#bucket.tokens + gained);
    this.#check(this.#running.size < this.#concurrent && tokens > 1 - 1e-4, `job ${job.id} exceeds the limiter`);
    this.#check(nowMs >= this.#pausedUntilMs - 0.01, `job ${job.id} starts during a pause`);
    this.#bucket = { tokens: tokens - 1, atMs: nowMs };
    this.#running.add(job);
    this.#passedBy.delete(job.pipeline);
    this.#overdue.delete(`${job.pipeline} at ${nowMs}`);
    for (const other of new Set(this.#waiting().map(({ pipeline }) => pipeline))) {
      if ([...this.#running].some(({ pipeline }) => pipeline === other)) continue;
      const turns = this.#passedBy.get(other) ?? new Map();
      if ((turns.get(job.pipeline) ?? nowMs) < nowMs) this.#overdue.add(`${other} at ${nowMs}`);
      this.#passedBy.set(other, turns.set(job.pipeline, nowMs));
    }
  }

  #waiting(): Job[] {
    return [...this.#open.values()].filter((job) => !this.#started.has(job) && job.readyMs < this.#rig.clock.now());
  }

  #checkIdle(): void {
    // After a pause the rate is lower, and alarms are rounded up.
    const tokenMs = this.#perSecond === null ? 0 : this.#bucket.atMs + 1100 / this.#perSecond;
    const hasRoom =
      this.#running.size < this.#concurrent && this.#rig.clock.now() > Math.max(tokenMs, this.#pausedUntilMs + 2);
    const { pipelines } = this.#rig.pipelines.status();
    for (const { id, pipeline, isLimited } of this.#waiting()) {
      const heldBy = pipelines.find(({ name }) => name === pipeline)?.limiters?.[0]?.heldBy ?? null;
      this.#check(isLimited && !hasRoom, `job ${id} of ${pipeline} waits, and may start`);
      this.#check(heldBy !== null, `status does not say why job ${id} of ${pipeline} waits`);
      reached.add(heldBy);
    }
  }

  async #send(count: number): Promise<void> {
    const pipeline = PIPELINES[Math.floor(this.#chance() * PIPELINES.length)] ?? '';
    const events = Array.from({ length: count }, () => {
      const [id, isLimited] = [String(this.#count++), pipeline === 'events' || this.#chance() < 0.7];
      this.#open.set(id, { id, pipeline, isLimited, readyMs: this.#rig.clock.now() });
      // A key's tasks differ in their limiters.
      return { type: 'job', id, partitionkey: `${this.#count % 3}/${pipeline === 'events' ? id : this.#count % 4}` };
    });
    await this.#rig.pipelines.publish(pipeline, events);
    await this.#rig.clock.advance(0);
  }

  #check(holds: boolean, problem: string): void {
    if (!holds) this.#problems.push(`SEED=${this.#seed}, at ${this.#rig.clock.elapsedMs()} ms: ${problem}`);
  }
}

t('no limit is exceeded, a pause stops all, nothing waits needlessly, and no pipeline is passed twice', async () => {
  const seeds = seedsToPlay(2);
  for (const seed of seeds) {
    await new World(seed).play();
    await PathRig.closeAll();
  }
  if (seeds.length >= 2) assert.equal([...reached].sort(), ['concurrent', 'paused', 'perSecond']);
});

t.run();
