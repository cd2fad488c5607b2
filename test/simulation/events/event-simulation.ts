/**
 * The event log in a world of its own: owners, links, a tree and time are simulated, all chance comes from the seed. A client
 * publishes numbers to topic `in` and repeats what was not answered; relays pass them on to topic `out`, in transactions with
 * their offsets. Meanwhile owners are killed and frozen, relays come and go, transactions are lost or aborted, and the whole
 * process dies between any two steps. In the end each topic must hold each number once, in the order of each key.
 */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import { TOPIC_DEFAULTS } from '../../../core/events/topics/topic-settings.ts';
import type { TransactionPart } from '../../../core/hooks/steps.ts';
import { OwnerService } from '../../../runtime/events/broker/owner-service.ts';
import { EventZnodes } from '../../../runtime/events/shared/event-znodes.ts';
import { memoryFileSystem } from '../../../runtime/events/storage/segments/memory-file-system.ts';
import { EventLog } from '../../../runtime/events/topics/event-log.ts';
import type { LogMember } from '../../../runtime/events/topics/groups/member.ts';
import type { OwnerHosts } from '../../../runtime/events/topics/owners/owner-hosts.ts';
import type { TopicLog } from '../../../runtime/events/topics/topic-log.ts';
import { Prng } from '../prng.ts';
import { Scheduler } from '../scheduler.ts';
import { makeSimLinks, type SimLink } from './sim-link.ts';
import { SimTree } from './sim-tree.ts';

const EVENTS = 60;
const KEYS = 5;
const REPLICAS = [1, 2, 3];
const STEP_US = 200;
/** Virtual time within which everything must be done after the last fault. */
const PATIENCE_US = 120_000_000;
const FAULTS_UNTIL_US = 3_000_000;
const SETTINGS = { ...TOPIC_DEFAULTS, partitions: 3, dedupeMs: 3_600_000 };

export interface EventRun {
  /** Why the run is wrong; null when it is right. */
  readonly failure: Error | null;
  /** What happened, by name: rare paths that a run has taken. */
  readonly marks: ReadonlyMap<string, number>;
  readonly transcript: readonly string[];
}

interface Owner {
  readonly service: OwnerService;
  readonly link: SimLink;
}

/** One life of the process. */
interface Life {
  readonly number: number;
  readonly log: EventLog;
  readonly znodes: EventZnodes;
  readonly owners: Map<number, Owner>;
  readonly listeners: Set<() => void>;
  /** Replicas whose threads are up. */
  readonly alive: Set<number>;
  readonly relays: LogMember[];
  readonly end: AbortController;
  die(): void;
}

export async function simulateEvents(seed: number): Promise<EventRun> {
  const world = new EventWorld(seed);
  try {
    await world.run();
    return { failure: null, ...world.report };
  } catch (error) {
    return { failure: error instanceof Error ? error : new Error(String(error)), ...world.report };
  }
}

class EventWorld {
  readonly #scheduler = new Scheduler();
  readonly #prng: Prng;
  readonly #tree: SimTree;
  readonly #files = memoryFileSystem();
  readonly #marks = new Map<string, number>();
  readonly #transcript: string[] = [];
  /** In a state topic, markers wait for the next batch. */
  readonly #out: string;
  #life: Life;
  #lives = 0;
  #answered = 0;
  /** Failures of code that runs by itself. */
  #journals = 0;
  #broken: Error | null = null;

  constructor(seed: number) {
    this.#out = seed % 2 === 0 ? 'out' : 'out.state';
    this.#prng = new Prng(seed);
    this.#tree = new SimTree(this.#scheduler, this.#prng.fork());
    this.#life = this.#begin();
  }

  get report(): Pick<EventRun, 'marks' | 'transcript'> {
    return { marks: this.#marks, transcript: this.#transcript };
  }

  async run(): Promise<void> {
    this.#tree.faults.loss = 0.05;
    while (this.#scheduler.nowUs < FAULTS_UNTIL_US) {
      await this.#step();
      if (this.#prng.chance(0.002)) this.#fault();
    }
    this.#tree.faults.loss = 0;
    const endUs = this.#scheduler.nowUs + PATIENCE_US;
    await this.#until(() => this.#answered === EVENTS, endUs, 'not everything was published');
    for (const topic of ['in', this.#out]) this.#check(topic, await this.#readAll(topic, endUs));
    this.#life.die();
  }

  async #step(): Promise<void> {
    this.#scheduler.runUntil(this.#scheduler.nowUs + STEP_US);
    // All that the step made possible comes to rest, in one order.
    await new Promise((resolve) => setImmediate(resolve));
    if (this.#broken !== null) throw this.#broken;
  }

  async #until(condition: () => boolean, endUs: number, problem: string): Promise<void> {
    while (!condition()) {
      if (this.#scheduler.nowUs > endUs) throw new Error(`${problem}: ${this.#answered} of ${EVENTS} were answered`);
      await this.#step();
    }
  }

  // ---- faults

  #fault(): void {
    const { number, alive } = this.#life;
    const replica = this.#prng.pick(REPLICAS);
    switch (this.#prng.below(5)) {
      case 0:
        this.#note('the process dies');
        this.#life.die();
        this.#life = this.#begin();
        return;
      case 1:
      case 2:
        if (!alive.has(replica)) return;
        this.#note('an owner dies');
        return this.#kill(replica);
      case 3:
        this.#note('an owner freezes');
        return this.#freeze(replica, number);
      default: {
        const { relays } = this.#life;
        const leaving = relays.length > 1 || (relays.length > 0 && this.#prng.chance(0.3)) ? relays.pop() : undefined;
        this.#note(leaving === undefined ? 'a relay joins' : 'a relay leaves');
        if (leaving === undefined) this.#startRelay(this.#life);
        else void leaving.close();
      }
    }
  }

  #kill(replica: number): void {
    const life = this.#life;
    life.alive.delete(replica);
    life.owners.get(replica)?.service.abandon();
    life.owners.delete(replica);
    for (const listener of life.listeners) listener();
    this.#scheduler.after(this.#prng.between(1000, 200_000), () => {
      life.alive.add(replica);
      for (const listener of life.listeners) listener();
    });
  }

  /** What is sent to it waits, and is carried out when it moves again: its partitions are others' by then. */
  #freeze(replica: number, number: number): void {
    const life = this.#life;
    const frozen = life.owners.get(replica)?.link;
    if (frozen === undefined) return;
    frozen.pause();
    this.#scheduler.after(this.#prng.between(0, 20_000), () => {
      if (life.number !== number) return;
      void life.log.evacuate(replica);
    });
    this.#scheduler.after(this.#prng.between(20_000, 300_000), () => {
      frozen.resume();
      void life.log.readmit(replica);
    });
  }

  // ---- a life

  #begin(): Life {
    this.#lives += 1;
    const session = this.#tree.session();
    const end = new AbortController();
    const owners = new Map<number, Owner>();
    const listeners = new Set<() => void>();
    const alive = new Set(REPLICAS);
    const clock = {
      now: () => this.#scheduler.nowMs,
      elapsedMs: () => this.#scheduler.nowMs,
      wait: (ms: number, signal: AbortSignal) =>
        new Promise<void>((resolve) => {
          this.#scheduler.after(ms * 1000, () => {
            if (!signal.aborted && !end.signal.aborted) resolve();
          });
        }),
    };
    const seams = {
      clock,
      random: () => this.#prng.unit(),
      log: { info: () => undefined, warn: (text: string) => this.#say(text) },
    };
    const log = new EventLog({
      znodes: session,
      hosts: this.#hosts({ owners, listeners, alive }),
      seams,
      run: `r${this.#lives}`,
    });
    const life: Life = {
      number: this.#lives,
      log,
      znodes: new EventZnodes(session, seams, end.signal),
      owners,
      listeners,
      alive,
      relays: [],
      end,
      die: () => {
        session.die();
        end.abort(new Error('the process has died'));
        listeners.clear();
        for (const { service, link } of owners.values()) {
          service.abandon();
          link.peer?.onDown(() => undefined);
        }
        owners.clear();
      },
    };
    this.#run(life, async () => {
      const topics = await Promise.all([log.openTopic('in', SETTINGS), log.openTopic(this.#out, SETTINGS)]);
      this.#startRelay(life);
      await this.#publishAll(life, topics[0]);
    });
    return life;
  }

  #hosts({ owners, listeners, alive }: Pick<Life, 'owners' | 'listeners' | 'alive'>): OwnerHosts {
    return {
      live: () => [...alive],
      onChange: (listener) => {
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
      connect: (replica) => {
        const [near, far] = makeSimLinks(this.#scheduler, this.#prng);
        const options = { link: far, directory: '/events', files: this.#files, nowMs: () => this.#scheduler.nowMs };
        this.#journals += 1;
        const journal = `${replica}.${this.#journals}`;
        const service = new OwnerService({ ...options, journal, warn: (text) => this.#say(text) });
        owners.set(replica, { service, link: far });
        return near;
      },
      openListener: () => null,
    };
  }

  /** Runs something of a life; what fails after its end fails for that reason. */
  #run(life: Life, act: () => Promise<void>): void {
    act().catch((error: unknown) => {
      if (life.end.signal.aborted) return;
      this.#broken = error instanceof Error ? error : new Error(String(error));
    });
  }

  async #publishAll(life: Life, topic: TopicLog): Promise<void> {
    while (this.#answered < EVENTS && !life.end.signal.aborted) {
      const count = Math.min(EVENTS - this.#answered, this.#prng.between(1, 4));
      const events = Array.from({ length: count }, (_, index) => eventOf(this.#answered + index));
      // Twice at once, now and then: an impatient client.
      const calls = this.#prng.chance(0.1) ? 2 : 1;
      if (calls === 2) this.#note('a client repeats itself');
      const answers = Array.from({ length: calls }, () => topic.publish(events, life.end.signal));
      const outcomes = await Promise.allSettled(answers);
      if (life.end.signal.aborted) return;
      if (outcomes.some(({ status }) => status === 'fulfilled')) this.#answered += count;
      else this.#note('a publish fails');
      await this.#pause(this.#prng.between(0, 30_000));
    }
  }

  #startRelay(life: Life): void {
    this.#run(life, async () => {
      const member = await life.log.join('in', 'relays');
      const out = await life.log.openTopic(this.#out);
      life.relays.push(member);
      for (let pulled = await member.pull(8); pulled !== null; pulled = await member.pull(8)) {
        for (const batch of this.#splitByKeys(pulled)) await this.#relay(life, member, out, batch);
      }
    });
  }

  /** Keys may overtake each other, events of one key may not. */
  #splitByKeys(deliveries: readonly Delivery[]): readonly (readonly Delivery[])[] {
    if (this.#prng.chance(0.5)) return [deliveries];
    const later = new Set(deliveries.map(({ key }) => key).filter(() => this.#prng.chance(0.5)));
    const batches = [deliveries.filter(({ key }) => !later.has(key)), deliveries.filter(({ key }) => later.has(key))];
    return batches.filter((batch) => batch.length > 0);
  }

  async #relay(life: Life, member: LogMember, out: TopicLog, batch: readonly Delivery[]): Promise<void> {
    const { signal } = life.end;
    while (!signal.aborted) {
      const parts: TransactionPart[] = [];
      try {
        parts.push(
          await out.prepare(
            batch.map(({ event }) => event),
            signal,
          ),
        );
        parts.push(await member.progress(batch));
        const isWanted = !this.#prng.chance(0.15);
        const outcome = isWanted ? await life.znodes.commit(parts.flatMap(({ ops }) => ops)) : 'given up';
        if (signal.aborted) return;
        for (const part of parts) outcome === 'committed' ? part.committed() : part.aborted();
        if (outcome === 'committed') return;
        this.#note(`a transaction ends in ${outcome}`);
      } catch (error) {
        for (const part of parts) part.aborted();
        if (error instanceof FencedError) {
          this.#note('a relay is fenced');
          // Some may be ours still: each for itself.
          if (batch.length > 1) for (const delivery of batch) await this.#relay(life, member, out, [delivery]);
          return;
        }
        if (signal.aborted) return;
        this.#note('a prepare fails');
        await this.#pause(10_000);
      }
    }
  }

  #pause(us: number): Promise<void> {
    return new Promise((resolve) => this.#scheduler.after(us, resolve));
  }

  // ---- the end

  async #readAll(topic: string, endUs: number): Promise<readonly Delivery[]> {
    const deliveries: Delivery[] = [];
    this.#run(this.#life, async () => {
      const member = await this.#life.log.join(topic, 'check');
      for (let pulled = await member.pull(100); pulled !== null; pulled = await member.pull(100))
        deliveries.push(...pulled);
    });
    if (this.#life.relays.length === 0) this.#startRelay(this.#life);
    await this.#until(() => deliveries.length >= EVENTS, endUs, `${topic} has ${deliveries.length} events`);
    // One too many would come now.
    for (let step = 0; step < 500; step += 1) await this.#step();
    return deliveries;
  }

  #check(topic: string, deliveries: readonly Delivery[]): void {
    const numbers = deliveries.map(({ event }) => Number(event.data));
    const sorted = [...numbers].sort((a, b) => a - b);
    for (let number = 0; number < EVENTS; number += 1) {
      if (sorted[number] !== number) throw new Error(`topic ${topic} holds ${sorted} instead of 0 to ${EVENTS - 1}`);
    }
    if (sorted.length > EVENTS) throw new Error(`topic ${topic} holds ${sorted.length} events`);
    const last = new Map<string | null, number>();
    for (const [index, { key }] of deliveries.entries()) {
      const number = numbers[index] ?? -1;
      if (number < (last.get(key) ?? -1))
        throw new Error(`topic ${topic}: ${number} came after ${last.get(key)} of key ${key}`);
      last.set(key, number);
    }
  }

  #note(mark: string): void {
    this.#marks.set(mark, (this.#marks.get(mark) ?? 0) + 1);
    this.#say(mark);
  }

  #say(text: string): void {
    this.#transcript.push(`${(this.#scheduler.nowUs / 1000).toFixed(1)} life ${this.#lives}: ${text}`);
  }
}

function eventOf(number: number): CloudEvent {
  return {
    specversion: '1.0',
    id: String(number),
    source: '/client',
    type: 'number',
    partitionkey: `k${number % KEYS}`,
    data: number,
  };
}
