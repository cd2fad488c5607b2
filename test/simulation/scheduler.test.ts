/**
 * The scheduler under a seeded world: handlers that finish, fail and return events, commits that are refused, an index that takes
 * events late, partitions that move, and restarts. A model of the disk checks E23, E27 and E80 to E83 of core/SPEC.md.
 * event-path.test.ts adds timers, redrives, pauses and crashes, with the parts around the scheduler.
 */

import type { DeadLetter, Delivery } from '../../core/events/contracts.ts';
import type { Instant } from '../../core/events/envelope/event-times.ts';
import type { ToStore } from '../../core/events/scheduling/index-plan.ts';
import type { PendingEvent } from '../../core/events/scheduling/pending-event.ts';
import { Scheduler } from '../../core/events/scheduling/scheduler.ts';
import { headOf, waitingText } from '../../core/events/state/record-format.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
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
  /** The disk: committed offsets, the index, and the events whose results are committed, in scheduler. */
  readonly #settled = new Set<number>();
  readonly #index = new Map<number, { readonly partition: number; readonly text: string }>();
  readonly #committed: Delivery[] = [];
  /** The process. */
  #scheduler = new Scheduler();
  #undelivered: Delivery[] = [];
  #runs: PendingEvent[][] = [];
  #commits: PendingEvent[] = [];
  #storing: readonly ToStore[] = [];
  /** For each result: how many results of its key came before it, as state would count them. */
  readonly #seen = new Map<PendingEvent, number>();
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
      if (this.#is(0.3)) this.#scheduler.offer(this.#undelivered.splice(0, 1 + this.#below(12)), this.#now);
      this.#start();
      for (const run of this.#runs) if (this.#is(0.6)) this.#handle(run);
      this.#runs = this.#runs.filter((run) => run.length > 0);
      if (this.#is(0.5)) this.#commit();
      this.#disturb();
      this.#scheduler.checkAll();
    }
    const { unfinished, credits, out, stored, storedBytes } = this.#scheduler.totals;
    const { counts } = this.#scheduler;
    const dropped = this.#runs.flat().length + this.#commits.length;
    this.#check(unfinished === dropped && this.#index.size === 0, 'something is left');
    if (dropped === 0)
      assert.equal([credits, out, stored, storedBytes, counts.blocked, counts.retrying], [0, 0, 0, 0, 0, 0]);
  }

  #delivery(offset: number): Delivery {
    const number = this.#below(6);
    const notbefore = this.#is(0.15) ? { notbefore: new Date(this.#below(8000)).toISOString() } : {};
    const event = { specversion: '1.0', id: String(offset), source: '/t', type: 't', ...notbefore } as const;
    return { topic: 't', partition: number % 2, offset, key: number === 5 ? null : `k${number}`, event };
  }

  #start(): void {
    this.#scheduler.wake(this.#now);
    while (this.#runs.length < 3 && this.#scheduler.peek(this.#now) !== null) {
      const run = [...this.#scheduler.takeRun(1 + this.#below(4), this.#now)];
      assert.ok(run[0]);
      const { key, event } = run[0].delivery;
      this.#check(key === null || !this.#runs.some(([one]) => one?.delivery.key === key), `E23: ${key} runs twice`);
      this.#check(Date.parse(event.notbefore ?? '1970') <= this.#nowMs, 'E27: an event starts early');
      this.#runs.push(run);
    }
  }

  #handle(run: PendingEvent[]): void {
    const pending = run.shift();
    if (pending === undefined) return;
    if (this.#is(0.75)) return this.#succeed(pending);
    if (pending.status === 'stale' || this.#is(0.3)) this.#scheduler.putBack(pending);
    else this.#fail(pending);
    for (const rest of run.splice(0)) this.#scheduler.putBack(rest);
  }

  #succeed(pending: PendingEvent): void {
    const { key } = pending.delivery;
    const seen = this.#staged.get(key) ?? this.#countOf(key);
    this.#seen.set(pending, seen);
    if (pending.status !== 'stale' && pending.status !== 'revoked') this.#staged.set(key, seen + 1);
    if (pending.status !== 'revoked' && this.#scheduler.isPlain(pending) && this.#is(0.5)) return this.#finish(pending);
    this.#scheduler.end(pending);
    this.#commits.push(pending);
  }

  #fail(pending: PendingEvent): void {
    if (this.#is(0.2)) return this.#scheduler.park(pending, { scope: this.#is(0.7) ? 'key' : 'partition', letter });
    const atMs = this.#nowMs + this.#below(this.#is(0.3) ? 3000 : 100);
    this.#scheduler.retry(
      pending,
      { atMs, attempt: pending.attempt + 1, isAlone: this.#is(0.2), outage: null },
      this.#now,
    );
  }

  /** As the commit queue: results and moves to the index take turns. */
  #commit(): void {
    for (const one of this.#storing) this.#store(one);
    for (const pending of this.#commits.splice(0, this.#below(6))) {
      const isLost = pending.status === 'stale' || pending.status === 'revoked';
      if (!isLost && this.#is(0.9)) {
        this.#finish(pending);
        continue;
      }
      if (pending.status !== 'revoked') this.#staged.delete(pending.delivery.key);
      this.#scheduler.invalidateAfter([pending]);
      if (isLost) this.#scheduler.putBack(pending);
      else this.#fail(pending);
    }
    this.#storing = this.#scheduler.index.take(1 + this.#below(8));
  }

  #store(one: ToStore): void {
    const { event: pending, as, dueMs } = one;
    if (pending.status === 'revoked' || pending.status === 'done')
      return this.#scheduler.index.onNotStored(pending, 'later');
    const id = pending.stored !== null && pending.stored.as > 0 ? pending.stored.id : this.#nextId++;
    const text = waitingText({ dueMs, as, seek: 0 }, pending.delivery);
    this.#release(pending);
    this.#index.set(id, { partition: pending.partition, text });
    this.#scheduler.onStored(pending, { id, home: 0, as, dueMs, text, bytes: text.length });
  }

  #finish(pending: PendingEvent): void {
    const { delivery } = pending;
    const { key, offset } = delivery;
    this.#check(!this.#committed.some((one) => one.offset === offset), `E80: event ${offset} is committed twice`);
    this.#check(
      key === null || this.#seen.get(pending) === this.#countOf(key),
      `E83: event ${offset} built on a lost result`,
    );
    const isOvertaken = (one: Delivery): boolean => one.key === key && one.offset > offset && !one.event.notbefore;
    const hasPlace = key !== null && delivery.event.notbefore === undefined;
    this.#check(!hasPlace || !this.#committed.some(isOvertaken), `E81: event ${offset} was overtaken`);
    this.#release(pending);
    this.#committed.push(delivery);
    this.#scheduler.finish(pending);
  }

  /** Removes an event from where the disk has it. */
  #release(pending: PendingEvent): void {
    const { offset } = pending.delivery;
    const wasThere = pending.stored !== null ? this.#index.delete(pending.stored.id) : !this.#settled.has(offset);
    this.#check(wasThere, `E80: event ${offset} is not where the scheduler has it`);
    this.#settled.add(offset);
  }

  #disturb(): void {
    if (this.#is(0.05)) this.#scheduler.unpark(this.#is(0.5) ? {} : { partition: this.#below(2) });
    if (this.#is(0.1)) this.#scheduler.index.relieve(this.#nowMs, { meanMs: 300 });
    if (this.#is(0.004)) this.#restart();
    if (!this.#is(0.01)) return;
    const partition = this.#below(2);
    this.#scheduler.dropPartition(partition);
    this.#load([partition]);
  }

  #restart(): void {
    this.#scheduler = new Scheduler({ setAsideMax: 3, index: 'all' });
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
      return { partition, stored: { id, home: 0, as, dueMs, text, bytes: text.length } };
    });
    this.#scheduler.restore(restored, this.#now);
    const again = this.#all.filter((one) => isOurs(one) && !this.#settled.has(one.offset));
    this.#undelivered = [...this.#undelivered.filter((one) => !isOurs(one)), ...again];
  }

  #countOf(key: string | null): number {
    return this.#committed.filter((one) => one.key === key).length;
  }

  get #now(): Instant {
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
