/**
 * The scheduler under a seeded world: handlers that finish, fail and return events, commits that are refused, an index that takes
 * events late, partitions that move, and restarts. A model of the disk checks E23, E27 and E80 to E83 of core/SPEC.md.
 */

import type { DeadLetter, Delivery } from '../../core/events/contracts.ts';
import type { Moment } from '../../core/events/envelope/event-times.ts';
import { Attempt } from '../../core/events/scheduling/attempt.ts';
import { KeyedOrder } from '../../core/events/scheduling/ordering.ts';
import type { ToStore } from '../../core/events/scheduling/store-plan.ts';
import { headOf, waitingText } from '../../core/events/state/store-records.ts';
import { seededChance } from '../../runtime/app/testing/seeded-chance.ts';
import { seedsToPlay } from '../support/seeds.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('simulation/scheduler');

const EVENTS = 120;
const PARTITIONS = [0, 1];
const letter = { cause: { message: 'poison' } } as DeadLetter;

class World {
  readonly #seed: number;
  readonly #chance: () => number;
  readonly #all: readonly Delivery[];
  /** The disk: committed offsets, the index, and the events whose results are committed, in order. */
  readonly #settled = new Set<number>();
  readonly #index = new Map<number, { readonly partition: number; readonly text: string }>();
  readonly #committed: Delivery[] = [];
  /** The process. */
  #order = new KeyedOrder();
  #undelivered: Delivery[] = [];
  #runs: Attempt[][] = [];
  #commits: Attempt[] = [];
  #storing: readonly ToStore[] = [];
  /** For each result: how many results of its key came before it, as state would count them. */
  readonly #seen = new Map<Attempt, number>();
  readonly #staged = new Map<string | null, number>();
  #nextId = 0;
  #nowMs = 0;

  constructor(seed: number) {
    this.#seed = seed;
    this.#chance = seededChance(seed);
    this.#all = Array.from({ length: EVENTS }, (_, offset) => this.#delivery(offset));
    this.#restart();
  }

  play(): void {
    while (this.#committed.length < EVENTS) {
      this.#nowMs += this.#below(40);
      this.#check(this.#nowMs < 3_000_000, 'it stands still');
      if (this.#is(0.3)) this.#order.offer(this.#undelivered.splice(0, 1 + this.#below(12)), this.#now);
      this.#start();
      for (const run of this.#runs) if (this.#is(0.6)) this.#handle(run);
      this.#runs = this.#runs.filter((run) => run.length > 0);
      if (this.#is(0.5)) this.#commit();
      this.#disturb();
      const { parked, delayed, held, credits, creditsAside } = this.#order;
      this.#check(parked + delayed <= held && creditsAside >= 0 && creditsAside <= credits, 'its counters disagree');
    }
    const { held, credits, out, stored, storedBytes, parked, retrying } = this.#order;
    const dropped = this.#runs.flat().length + this.#commits.length;
    this.#check(held === dropped && this.#index.size === 0, 'something is left');
    if (dropped === 0) assert.equal([credits, out, stored, storedBytes, parked, retrying], [0, 0, 0, 0, 0, 0]);
  }

  #delivery(offset: number): Delivery {
    const number = this.#below(6);
    const notbefore = this.#is(0.15) ? { notbefore: new Date(this.#below(8000)).toISOString() } : {};
    const event = { specversion: '1.0', id: String(offset), source: '/t', type: 't', ...notbefore } as const;
    return { topic: 't', partition: number % 2, offset, key: number === 5 ? null : `k${number}`, event };
  }

  #start(): void {
    this.#order.wake(this.#now);
    while (this.#runs.length < 3 && this.#order.peek(this.#now) !== null) {
      const run = [...this.#order.takeRun(1 + this.#below(4), this.#now)];
      assert.ok(run[0]);
      const { key, event } = run[0].delivery;
      this.#check(key === null || !this.#runs.some(([one]) => one?.delivery.key === key), `E23: ${key} runs twice`);
      this.#check(Date.parse(event.notbefore ?? '1970') <= this.#nowMs, 'E27: an event starts early');
      this.#runs.push(run);
    }
  }

  #handle(run: Attempt[]): void {
    const attempt = run.shift();
    if (attempt === undefined) return;
    if (this.#is(0.75)) return this.#succeed(attempt);
    if (attempt.isVoid || this.#is(0.3)) this.#order.putBack(attempt);
    else this.#fail(attempt);
    for (const rest of run.splice(0)) this.#order.putBack(rest);
  }

  #succeed(attempt: Attempt): void {
    const { key } = attempt.delivery;
    const seen = this.#staged.get(key) ?? this.#countOf(key);
    this.#seen.set(attempt, seen);
    if (!attempt.isVoid && !attempt.isDropped) this.#staged.set(key, seen + 1);
    if (!attempt.isDropped && this.#order.isPlain(attempt) && this.#is(0.5)) return this.#finish(attempt);
    this.#order.end(attempt);
    this.#commits.push(attempt);
  }

  #fail(attempt: Attempt): void {
    if (this.#is(0.2)) return this.#order.park(attempt, { scope: this.#is(0.7) ? 'key' : 'partition', letter });
    const atMs = this.#nowMs + this.#below(this.#is(0.3) ? 3000 : 100);
    this.#order.retry(attempt, { atMs, attempt: attempt.number + 1, isAlone: this.#is(0.2), outage: null }, this.#now);
  }

  /** As the commit queue: results and moves to the index take turns. */
  #commit(): void {
    for (const one of this.#storing) this.#store(one);
    for (const attempt of this.#commits.splice(0, this.#below(6))) {
      const isLost = attempt.isVoid || attempt.isDropped;
      if (!isLost && this.#is(0.9)) {
        this.#finish(attempt);
        continue;
      }
      if (!attempt.isDropped) this.#staged.delete(attempt.delivery.key);
      this.#order.voidAfter([attempt]);
      if (isLost) this.#order.putBack(attempt);
      else this.#fail(attempt);
    }
    this.#storing = this.#order.plan.take(1 + this.#below(8), this.#now);
  }

  #store(one: ToStore): void {
    const { attempt, as, dueMs } = one;
    if (attempt.isDropped || attempt.phase === 'finished') return this.#order.markNotStored(one, 'later');
    const id = attempt.isStored && attempt.storedAs > 0 ? attempt.storeId : this.#nextId++;
    const text = waitingText({ dueMs, as, seek: 0 }, attempt.delivery);
    this.#release(attempt);
    this.#index.set(id, { partition: attempt.partition, text });
    this.#order.markStored(one, { id, as, text, bytes: text.length });
  }

  #finish(attempt: Attempt): void {
    const { delivery } = attempt;
    const { key, offset } = delivery;
    this.#check(!this.#committed.some((one) => one.offset === offset), `E80: event ${offset} is committed twice`);
    this.#check(
      key === null || this.#seen.get(attempt) === this.#countOf(key),
      `E83: event ${offset} built on a lost result`,
    );
    const isOvertaken = (one: Delivery): boolean => one.key === key && one.offset > offset && !one.event.notbefore;
    const hasPlace = key !== null && delivery.event.notbefore === undefined;
    this.#check(!hasPlace || !this.#committed.some(isOvertaken), `E81: event ${offset} was overtaken`);
    this.#release(attempt);
    this.#committed.push(delivery);
    this.#order.finish(attempt);
  }

  /** Removes an event from where the disk has it. */
  #release(attempt: Attempt): void {
    const { offset } = attempt.delivery;
    const wasThere = attempt.isStored ? this.#index.delete(attempt.storeId) : !this.#settled.has(offset);
    this.#check(wasThere, `E80: event ${offset} is not where the scheduler has it`);
    this.#settled.add(offset);
  }

  #disturb(): void {
    if (this.#is(0.05)) this.#order.release(this.#is(0.5) ? {} : { partition: this.#below(2) });
    if (this.#is(0.1)) this.#order.plan.relieve(this.#nowMs, { meanMs: 300, isOutage: false });
    if (this.#is(0.004)) this.#restart();
    if (!this.#is(0.01)) return;
    const partition = this.#below(2);
    this.#order.dropPartition(partition);
    this.#load([partition]);
  }

  #restart(): void {
    this.#order = new KeyedOrder({ setAsideMax: 3 });
    this.#order.plan.policy = 'all';
    [this.#runs, this.#commits, this.#storing] = [[], [], []];
    this.#load(PARTITIONS);
  }

  /** E82: the index first, then what the topic delivers again. */
  #load(partitions: readonly number[]): void {
    const isOurs = ({ partition }: { readonly partition: number }): boolean => partitions.includes(partition);
    for (const { key } of this.#all.filter(isOurs)) this.#staged.delete(key);
    const stored = [...this.#index].filter(([, entry]) => isOurs(entry)).sort(([a], [b]) => a - b);
    const restored = stored.map(([id, { partition, text }]) => {
      const { as, dueMs } = headOf(text);
      const attempt = new Attempt(partition, null);
      attempt.number = Math.max(1, as);
      attempt.markStored({ id, as, text, bytes: text.length });
      return { attempt, dueMs };
    });
    this.#order.restore(restored, this.#now);
    const again = this.#all.filter((one) => isOurs(one) && !this.#settled.has(one.offset));
    this.#undelivered = [...this.#undelivered.filter((one) => !isOurs(one)), ...again];
  }

  #countOf(key: string | null): number {
    return this.#committed.filter((one) => one.key === key).length;
  }

  get #now(): Moment {
    return { elapsedMs: this.#nowMs, wallMs: this.#nowMs };
  }

  #is(chance: number): boolean {
    return this.#chance() < chance;
  }

  #below(max: number): number {
    return Math.floor(this.#chance() * max);
  }

  #check(holds: boolean, problem: string): void {
    if (!holds) assert.unreachable(`SEED=${this.#seed}, at ${this.#nowMs} ms: ${problem}`);
  }
}

t('every event is committed once, in the order of its key, on the results that were committed before it', () => {
  for (const seed of seedsToPlay(200)) new World(seed).play();
});

t.run();
