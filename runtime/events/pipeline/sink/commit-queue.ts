/**
 * Commits results in the order in which they came, as many in one transaction as have gathered during the one before.
 *
 * A transaction holds znodes, events for topics that can prepare, state, timers, dead letters, replies, and the offsets if the
 * subscription has `progress`. What cannot join it follows: first events to other topics, then the offsets. So this is what a
 * crash can do, by propagator:
 *
 *   events come from, and go to   | a handler's znodes | what it emits            | its dead letters
 *   with progress, with prepare   | exactly once       | exactly once             | exactly once
 *   with progress, without        | exactly once       | at most once             | at most once
 *   without progress              | at least once where the propagator repeats, else at most once: as its guarantee says
 *
 * A group that is refused is halved until the step at fault is alone. Later results of its keys are then void (E83).
 */

import type { DeadLetter, Delivery, EmittedEvent, ZnodeEffect } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { type RepliedResult, replyEvent } from '../../../../core/events/results/reply.ts';
import type { Attempt } from '../../../../core/events/scheduling/attempt.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';
import { deadLetterEventFor, writeDeadLetters } from '../dead-letters/dead-letters.ts';
import type { TopicEvents } from '../effects/transaction.ts';
import type { DoneOutcome } from '../handler/outcome.ts';
import { NO_EMISSION, type TopicEvent } from '../topics.ts';
import { IndexWriter } from './index-writer.ts';
import type { SinkParts } from './sink-parts.ts';

/** The limit per transaction, unless a single step has more. All effects on one znode become one write. */
const GROUP_ZNODES_MAX = 500;
const GROUP_STEPS_MAX = 4096;
const MIB = 1024 * 1024;

/** Attempts that end together, and what is committed for them. */
export interface Step {
  readonly attempts: readonly Attempt[];
  readonly fate: 'handled' | 'skipped' | 'expired' | 'dead-letter' | 'nothing';
  readonly result: RepliedResult;
  /** The record of the one attempt's key. Undefined: unchanged. */
  readonly record?: string | null | undefined;
  readonly staged?: DoneOutcome['staged'];
  readonly letters?: readonly DeadLetter[] | undefined;
  readonly skipped?: number | undefined;
  readonly unhandled?: number | undefined;
  /** Called once, however the step ends. */
  readonly onOver?: ((isCommitted: boolean) => void) | undefined;
}

/** Each step gets one of these calls, unless the sink closes first. */
export interface StepListener {
  /** @param isSettled  whether the transaction has committed their offsets */
  onCommitted(steps: readonly Step[], isSettled: boolean): void;
  onRefused(step: Step, error: unknown): void;
  /** It builds on a refused step, or its partition has moved. */
  onVoid(step: Step): void;
}

interface Composed {
  readonly znodes: ZnodeEffect[];
  readonly publishes: TopicEvents[];
  /** Events for topics without transactions, in the order of the steps. */
  readonly later: readonly TopicEvent[];
}

export class CommitQueue {
  readonly index: IndexWriter;
  /** The elapsed time at which the current transaction began, or null while idle. */
  busySinceMs: number | null = null;
  readonly #parts: SinkParts;
  readonly #listener: StepListener;
  readonly #steps = new Fifo<Step>();
  /** What the present transaction publishes. */
  #publishes: readonly TopicEvents[] = [];
  /** By line: the end of what still follows a transaction. Later steps of the line wait for it; other keys do not. */
  readonly #tails = new Map<unknown, Promise<void>>();

  constructor(parts: SinkParts, listener: StepListener) {
    this.#parts = parts;
    this.#listener = listener;
    this.index = new IndexWriter(parts);
  }

  get isIdle(): boolean {
    return this.busySinceMs === null && this.#steps.size === 0 && this.#tails.size === 0;
  }

  /** Why a topic holds up the present transaction; null: none does. */
  get problem(): string | null {
    if (this.busySinceMs === null) return null;
    const { topics, store } = this.#parts;
    const written = [...this.#publishes.map(({ topic }) => topics.get(topic.name)), store.topic.current];
    const topic = written.find((one) => one?.writeProblem);
    return topic ? `topic ${topic.name} cannot be written: ${topic.writeProblem}` : null;
  }

  add(step: Step): void {
    this.#steps.push(step);
  }

  /** Starts a commit if there is work and none is in progress. */
  run(): void {
    if (this.busySinceMs === null && this.#hasWork) void this.#run();
  }

  get #hasWork(): boolean {
    return (this.#steps.size > 0 || this.index.waitMs() === 0) && !this.#parts.signal.aborted;
  }

  async #run(): Promise<void> {
    const { seams, onChange, dropReassigned } = this.#parts;
    while (this.#hasWork) {
      this.busySinceMs = seams.clock.elapsedMs();
      await this.#commit(this.#takeGroup());
      dropReassigned();
      onChange();
      if (this.index.waitMs() !== 0) continue;
      await this.index.write();
      onChange();
    }
    this.busySinceMs = null;
    this.#parts.onIdle();
  }

  /** As many steps as fit into one transaction. */
  #takeGroup(): readonly Step[] {
    const { topics, letters, store, replies } = this.#parts;
    const group: Step[] = [];
    const rooms = new Map<string, number>();
    const fits = (topic: string, count: number): boolean => {
      if (count === 0) return true;
      const room = (rooms.get(topic) ?? topics.get(topic)?.batchMax ?? Infinity) - count;
      rooms.set(topic, room);
      return room >= 0;
    };
    const paths = new Set<string>();
    for (
      let step = this.#steps.peek();
      step !== undefined && group.length < GROUP_STEPS_MAX;
      step = this.#steps.peek()
    ) {
      for (const { path } of step.result.znodes ?? []) paths.add(path);
      let isFitting = paths.size <= GROUP_ZNODES_MAX && fits(store.topic.name, storeChangesOf(step));
      for (const { topic } of step.result.events ?? []) isFitting &&= fits(topic, 1);
      if (step.letters !== undefined && letters.topic !== null)
        isFitting &&= fits(letters.topic.name, step.letters.length);
      if (step.result.replies !== undefined) isFitting &&= fits(replies.topic, step.result.replies.length);
      if (!isFitting && group.length > 0) break;
      group.push(step);
      this.#steps.shift();
      if (!isFitting) break;
    }
    return group;
  }

  /** Never rejects. */
  async #commit(group: readonly Step[]): Promise<void> {
    const { signal, dropReassigned } = this.#parts;
    if (group.length === 0 || signal.aborted) return;
    dropReassigned();
    // A void step rolls back what is uncommitted, so the steps before it have to be committed first.
    const firstVoid = group.findIndex(isVoid);
    if (firstVoid >= 0) return await this.#commitAround(group, firstVoid);
    try {
      await this.#apply(group);
    } catch (error) {
      // Once the sink has closed, the effects may be applied or not, and nothing here needs to know.
      if (signal.aborted) return;
      const [only] = group;
      if (only !== undefined && group.length === 1) return this.#listener.onRefused(only, error);
      await this.#commit(group.slice(0, group.length >>> 1));
      await this.#commit(group.slice(group.length >>> 1));
    }
  }

  async #commitAround(group: readonly Step[], firstVoid: number): Promise<void> {
    await this.#commit(group.slice(0, firstVoid));
    const rest: Step[] = [];
    for (const step of group.slice(firstVoid)) {
      if (this.#parts.signal.aborted) return;
      if (isVoid(step) && (step.staged === undefined || rest.length === 0)) this.#listener.onVoid(step);
      else rest.push(step);
    }
    await this.#commit(rest);
  }

  async #apply(group: readonly Step[]): Promise<void> {
    const { writer, subscription, dropReassigned } = this.#parts;
    const { znodes, publishes, later } = await this.#compose(group);
    // If there is nothing else to commit, the propagator may commit offsets in its own, cheaper way.
    const isSettled = (znodes.length > 0 || publishes.length > 0) && subscription.progress !== undefined;
    const [settles, guards] = [[] as Delivery[], new Set<number>()];
    for (const { attempts, staged } of isSettled ? group : []) {
      for (const partition of staged?.partitions ?? []) guards.add(partition);
      for (const attempt of attempts) {
        if (attempt.hasCredit) settles.push(attempt.delivery);
        else guards.add(attempt.partition);
      }
    }
    const isCurrent = (): boolean => {
      dropReassigned();
      return !group.some(isVoid);
    };
    this.#publishes = publishes;
    try {
      await writer.apply(znodes, { publishes, settles, guards: [...guards], isCurrent });
    } finally {
      this.#publishes = [];
    }
    this.#conclude(group, later, isSettled);
  }

  /** @throws Error if something can never be committed */
  async #compose(group: readonly Step[]): Promise<Composed> {
    const { topics, letters, pipeline, store } = this.#parts;
    const [znodes, emitted, lost, stored]: [ZnodeEffect[], EmittedEvent[], CloudEvent[], CloudEvent[]] = [
      [],
      [],
      [],
      [],
    ];
    this.#requireRoom(group);
    for (const step of group) {
      for (const effect of step.result.znodes ?? []) znodes.push(effect);
      for (const event of step.result.events ?? []) emitted.push(event);
      if (letters.topic?.canPrepare === true) {
        for (const letter of step.letters ?? []) lost.push(deadLetterEventFor(letter, this.#parts));
      }
    }
    if (store.kind === 'durable') this.#storeEventsOf(group, stored);
    const emission = emitted.length === 0 ? NO_EMISSION : await topics.emissionOf(emitted, pipeline);
    if (typeof emission === 'string') throw new Error(emission);
    const publishes = [...emission.publishes];
    if (lost.length > 0 && letters.topic !== null) publishes.push({ topic: letters.topic, events: lost });
    if (stored.length > 0) publishes.push({ topic: await store.topic.create(), events: stored });
    if (group.some(hasReplies)) publishes.push(...(await this.#repliesOf(group)));
    return { znodes, publishes, later: emission.later };
  }

  async #repliesOf(group: readonly Step[]): Promise<readonly TopicEvents[]> {
    const { replies, topics, pipeline } = this.#parts;
    const topic = await replies.open();
    if (topic === null) return [];
    const events = group.flatMap(({ result }) => result.replies ?? []).map(replyEvent);
    return [{ topic, events: topics.completeAll(events, `/pipelines/${pipeline}`) }];
  }

  /** If a key has several records, only the last is written. */
  #storeEventsOf(group: readonly Step[], events: CloudEvent[]): void {
    const { store } = this.#parts;
    const records = new Map<string, Step>();
    for (const step of group) {
      for (const attempt of step.attempts) if (attempt.isStored) events.push(store.removalOf(attempt));
      if (step.record === undefined) continue;
      const { partition, key } = addressOf(step);
      records.set(`${partition}/${key}`, step);
    }
    for (const step of records.values()) {
      events.push(store.eventOf({ type: 'key', ...addressOf(step), text: step.record ?? null }));
    }
  }

  #requireRoom(group: readonly Step[]): void {
    const { store, order, handler } = this.#parts;
    let growth = 0;
    for (const step of group) {
      if (step.record !== undefined && step.fate === 'handled')
        growth += store.keys.growth(addressOf(step), step.record);
    }
    if (growth > 0 && store.keys.bytes + order.storedBytes + growth > handler.stateMiB * MIB)
      throw new RangeError(
        `state and waiting events have reached stateMiB (${handler.stateMiB}): raise it, or delete state`,
      );
  }

  /** The transaction is committed. Steps that have nothing to follow it end now. */
  #conclude(group: readonly Step[], later: readonly TopicEvent[], isSettled: boolean): void {
    const { store, letters, topics, runner } = this.#parts;
    const areLettersIn = letters.topic?.canPrepare === true;
    const done: Step[] = [];
    let at = 0;
    for (const step of group) {
      step.staged?.committed();
      if (step.record !== undefined && !isVoid(step)) {
        const { partition, key } = addressOf(step);
        store.commitKey(partition, key, step.record);
      }
      if (areLettersIn) for (const letter of step.letters ?? []) letters.add(letter);
      const outside =
        later.length === 0 ? [] : step.result.events?.filter(({ topic }) => !topics.get(topic)?.canPrepare);
      const own = later.slice(at, at + (outside?.length ?? 0));
      const lost = areLettersIn ? [] : (step.letters ?? []);
      at += own.length;
      const line = runner.order === 'partition' ? this : step.attempts[0]?.line;
      if (own.length + lost.length === 0 && !this.#tails.has(line)) done.push(step);
      else
        this.#follow(
          line,
          () => this.#publish(own, lost),
          () => this.#listener.onCommitted([step], isSettled),
        );
    }
    this.#listener.onCommitted(done, isSettled);
  }

  #follow(line: unknown, publish: () => Promise<void>, conclude: () => void): void {
    const tail = (this.#tails.get(line) ?? Promise.resolve()).then(publish).then(() => {
      if (this.#tails.get(line) === tail) this.#tails.delete(line);
      if (this.#parts.signal.aborted) return;
      conclude();
      this.#parts.onChange();
    });
    this.#tails.set(line, tail);
  }

  /** An emitted event that finds no room becomes a dead letter of its own. The event that emitted it counts as handled. */
  async #publish(events: readonly TopicEvent[], letters: readonly DeadLetter[]): Promise<void> {
    const { topics, pipeline, seams, signal } = this.#parts;
    const undeliverable = (await topics.publishLater(events, signal)).map(({ lost: { topic, event }, message }) => {
      const [time, cause] = [new Date(seams.clock.now()).toISOString(), { plugin: pipeline, hook: 'emit', message }];
      return { pipeline, topic: topic.name, partition: null, offset: null, event, attempts: 1, time, cause };
    });
    const lost = [...letters, ...undeliverable];
    if (lost.length > 0) await writeDeadLetters(lost, this.#parts).catch(() => {}); // closed
  }
}

export function addressOf({ attempts: [attempt] }: Pick<Step, 'attempts'>): { partition: number; key: string } {
  return { partition: attempt?.partition ?? 0, key: attempt?.delivery.key ?? '' };
}

function hasReplies({ result }: Step): boolean {
  return result.replies !== undefined && result.replies.length > 0;
}

function isVoid({ attempts }: Step): boolean {
  for (const { isVoid, isDropped } of attempts) if (isVoid || isDropped) return true;
  return false;
}

function storeChangesOf({ attempts, record }: Step): number {
  let count = record === undefined ? 0 : 1;
  for (const { isStored } of attempts) if (isStored) count += 1;
  return count;
}
