/**
 * Settles attempts that come back from the handler: applies effects, retries, writes dead letters, commits offsets.
 *
 * One transaction holds a batch's znodes, the events that it emits to topics that can prepare, and its offsets if the
 * subscription has `progress`; likewise a dead letter and the offset of its event. What cannot join the transaction follows
 * it: first events to other topics, then the offsets. So this is what a crash can do, by propagator:
 *
 *   events come from, and go to   | a handler's znodes | what it emits            | its dead letters
 *   with progress, with prepare   | exactly once       | exactly once             | exactly once
 *   with progress, without        | exactly once       | at most once             | at most once
 *   without progress              | at least once where the propagator repeats, else at most once: as its guarantee says
 *
 * An attempt is settled once: finished, or put back into the order. Nothing here outlives the pipeline.
 */

import type { DeadLetter, Delivery, EmittedEvent } from '../../../../core/events/contracts.ts';
import { type Failure, FencedError, failureOf } from '../../../../core/events/results/failure.ts';
import type { Attempt } from '../../../../core/events/scheduling/key-line.ts';
import type { KeyedOrder } from '../../../../core/events/scheduling/ordering.ts';
import { decideAfterFailure } from '../../../../core/events/scheduling/poison.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { Subscription } from '../../../../core/hooks/steps.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { isRetryable, pauseAfter } from '../../../kit/retry.ts';
import { CauseLog } from '../../shared/pipeline-log.ts';
import type { Seams } from '../../shared/seams.ts';
import type { HandlingConfig } from '../config/pipeline-config.ts';
import { type DeadLetters, deadLetterEventFor, writeDeadLetters } from '../dead-letters/dead-letters.ts';
import type { EffectWriter } from '../effects/effect-writer.ts';
import type { TopicEvents } from '../effects/transaction.ts';
import type { DoneOutcome, Outcome } from '../handler/handle-batch.ts';
import type { Topic } from '../topic.ts';
import { NO_EMISSION, type Topics } from '../topics.ts';

export interface SettlementOptions {
  readonly pipeline: string;
  readonly topic: string;
  /** Named in failures that have no plugin of their own: the plugin, and the step (`handler log`). */
  readonly plugin: string;
  readonly step: string;
  readonly handler: HandlingConfig;
  readonly subscription: Subscription;
  readonly writer: EffectWriter;
  readonly topics: Topics;
  readonly letters: DeadLetters;
  readonly hooks: HookTable;
  readonly seams: Seams;
  /** Aborted when the pipeline closes. */
  readonly signal: AbortSignal;
  /** `committing` has grown, and keys are free. */
  readonly onCommitting: () => void;
}

interface StepName {
  readonly plugin: string;
  readonly hook: string;
}

/** Attempts by outcome, since the start. */
export interface SettlementCounts {
  /** Events whose effects are applied. */
  readonly handled: number;
  /** Failed attempts that will be retried. */
  readonly retried: number;
  readonly skipped: number;
  readonly expired: number;
  /** Events whose partition had moved to another member by the time they were handled: their effects were discarded. */
  readonly fenced: number;
}

export class Settlement {
  readonly #options: SettlementOptions;
  readonly #order: KeyedOrder;
  readonly #offsets: Offsets;
  readonly #deadLetters: DeadLetterWriter;
  readonly #parkingLog: CauseLog;
  readonly #counts = { handled: 0, retried: 0, skipped: 0, expired: 0 };

  constructor(options: SettlementOptions, order: KeyedOrder) {
    this.#options = options;
    this.#order = order;
    this.#offsets = new Offsets(options, order);
    this.#deadLetters = new DeadLetterWriter(options, this.#offsets);
    this.#parkingLog = new CauseLog(options.seams.log);
  }

  get counts(): SettlementCounts {
    return { ...this.#counts, fenced: this.#offsets.fenced };
  }

  /** Events that are over but for their offsets, which are being committed. */
  get committing(): number {
    return this.#offsets.committing;
  }

  /**
   * Never rejects. Once the pipeline closes, attempts stay as they are.
   * @returns whether a result was applied
   */
  async settle(outcome: Outcome, attempts: readonly Attempt[]): Promise<boolean> {
    switch (outcome.status) {
      case 'done':
        return await this.#apply(outcome, attempts);
      case 'failed':
        await this.#fail(attempts, outcome.failure, outcome.by);
        return false;
      case 'skipped':
        // They follow the failed event of their key, whose delay holds for the whole key.
        for (const attempt of attempts) this.#order.retry(attempt, { atMs: 0, attempt: attempt.attempt });
        return false;
    }
  }

  /** Settles events that expired before they started. */
  async expire(attempts: readonly Attempt[]): Promise<void> {
    const { handler, seams } = this.#options;
    this.#counts.expired += attempts.length;
    if (handler.onExpired === 'drop') return await this.#offsets.settle(attempts);
    const now = new Date(seams.clock.now()).toISOString();
    await this.giveUp(
      attempts.map((attempt) => ({
        attempt,
        letter: this.#letterOf(attempt, {
          message: `it expired at ${attempt.delivery.event.expiresat}, before ${now}`,
        }),
      })),
    );
  }

  /** Gives events up for good, with a dead letter for each. */
  async giveUp(lost: readonly LostEvent[]): Promise<void> {
    await this.#deadLetters.write(lost);
  }

  /** Gives events up without a dead letter. */
  async skip(attempts: readonly Attempt[]): Promise<void> {
    this.#counts.skipped += attempts.length;
    await this.#offsets.settle(attempts);
  }

  /** Without attempts for the result of a tick: if it is refused, that is logged, and the next tick tries again. */
  async #apply(
    { result, staged, letters = [], skipped = 0 }: DoneOutcome,
    attempts: readonly Attempt[],
  ): Promise<boolean> {
    const { writer, topics, pipeline, signal } = this.#options;
    const { znodes = [] } = result;
    const events = [...(result.events ?? []), ...this.#asEvents(letters)];
    const emission = events.length === 0 ? NO_EMISSION : await topics.emissionOf(events, pipeline);
    if (typeof emission === 'string') {
      staged?.aborted('refused');
      await this.#fail(attempts, { message: emission, retryable: true });
      return false;
    }
    const { publishes, later } = emission;
    // If there is nothing else to commit, the propagator may commit offsets in its own, cheaper way.
    const settles = znodes.length > 0 || publishes.length > 0 ? this.#offsets.progressOf(attempts) : [];
    try {
      await writer.apply(znodes, { publishes, settles, guards: this.#offsets.guardsOf(staged?.partitions ?? []) });
    } catch (error) {
      // The pipeline closed meanwhile: the effects may be applied or not, and nothing here needs to know.
      if (signal.aborted) return false;
      const isFenced = error instanceof FencedError;
      staged?.aborted(isFenced ? 'fenced' : 'refused');
      if (isFenced) this.#offsets.fence(attempts);
      else await this.#fail(attempts, failureOf(error));
      return false;
    }
    staged?.committed();
    for (const letter of letters) this.#options.letters.add(letter);
    this.#counts.skipped += skipped;
    const undeliverable = await topics.publishLater(later, signal);
    if (undeliverable.length > 0) await this.#deadLetterEmitted(undeliverable);
    this.#counts.handled += attempts.length;
    if (settles.length > 0) this.#offsets.finish(attempts);
    else await this.#offsets.settle(attempts);
    this.#reportHandled(attempts);
    return true;
  }

  async #fail(attempts: readonly Attempt[], failure: Failure, by: StepName = this.#step): Promise<void> {
    const { handler, seams } = this.#options;
    const givenUp: Attempt[] = [];
    if (attempts.length === 0)
      seams.log.warn(`the result of a timed action was refused: ${failure.message}`, failure.stack);
    for (const attempt of attempts) {
      const chance = seams.random();
      const decision = decideAfterFailure(
        { attempt: attempt.attempt, together: attempts.length, failure, chance },
        handler,
      );
      switch (decision.type) {
        case 'retry': {
          this.#counts.retried += 1;
          const atMs = seams.clock.elapsedMs() + decision.delayMs;
          this.#order.retry(attempt, { atMs, attempt: decision.attempt, alone: true });
          break;
        }
        case 'park':
        case 'stop':
          this.#setAside(attempt, decision.type, this.#letterOf(attempt, failure, by));
          break;
        case 'skip':
        case 'dead-letter':
          givenUp.push(attempt);
      }
    }
    if (givenUp.length === 0) return;
    if (handler.onPoison === 'skip') return await this.skip(givenUp);
    await this.giveUp(givenUp.map((attempt) => ({ attempt, letter: this.#letterOf(attempt, failure, by) })));
  }

  #setAside(attempt: Attempt, how: 'park' | 'stop', letter: DeadLetter): void {
    if (how === 'park') this.#order.park(attempt, letter);
    else this.#order.stop(attempt, letter);
    const { key, partition, offset } = attempt.delivery;
    const what = how === 'stop' ? `partition ${partition} is stopped` : `key ${JSON.stringify(key)} is parked`;
    this.#parkingLog.warn(`${what} behind event ${partition}/${offset}, until it is released`, letter.cause);
  }

  /** An emitted event that found no room becomes a dead letter of its own. The event that emitted it counts as handled. */
  async #deadLetterEmitted(undeliverable: Awaited<ReturnType<Topics['publishLater']>>): Promise<void> {
    const { pipeline, seams } = this.#options;
    const time = new Date(seams.clock.now()).toISOString();
    const letters = undeliverable.map(({ lost: { topic, event }, message }) => {
      const cause = { plugin: pipeline, hook: 'emit', message };
      return { pipeline, topic: topic.name, partition: null, offset: null, event, attempts: 1, time, cause };
    });
    await writeDeadLetters(letters, this.#options).catch(() => {}); // closed
  }

  /** Dead letters that go to a topic, as emitted events. */
  #asEvents(letters: readonly DeadLetter[]): readonly EmittedEvent[] {
    const { topic } = this.#options.letters;
    if (topic === null) return [];
    return letters.map((letter) => ({ topic: topic.name, event: deadLetterEventFor(letter, this.#options) }));
  }

  get #step(): StepName {
    const { plugin, step } = this.#options;
    return { plugin, hook: step };
  }

  #letterOf(
    { delivery, attempt }: Attempt,
    { message, stack }: Pick<Failure, 'message' | 'stack'>,
    { plugin, hook } = this.#step,
  ): DeadLetter {
    const { pipeline, topic, seams } = this.#options;
    const cause = {
      plugin,
      hook,
      message: new PluginError(plugin, hook, message).message,
      ...(stack === undefined ? {} : { stack }),
    };
    const time = new Date(seams.clock.now()).toISOString();
    const { partition, offset, event } = delivery;
    return { pipeline, topic, partition, offset, event, attempts: attempt, time, cause };
  }

  #reportHandled(attempts: readonly Attempt[]): void {
    const { hooks, pipeline, topic } = this.#options;
    if (!hooks.handled.isUsed() || attempts.length === 0) return;
    const events = attempts.map(({ delivery }) => delivery.event);
    hooks.handled.call(events, { pipeline, topic });
  }
}

/** An attempt to give up, and its dead letter. */
interface LostEvent {
  readonly attempt: Attempt;
  readonly letter: DeadLetter;
}

/**
 * Gives events up: writes their dead letters, and then commits their offsets; in one transaction if the topic of the dead
 * letters supports it.
 *
 * A dead letter that its topic refuses is retried for as long as the pipeline lives, because the event would be lost without
 * it. Meanwhile its key waits, and its credit stays in use. A topic without transactions gets `ROOM_TIMEOUT_MS` to find room;
 * after that the dead letter is kept in memory only.
 */
class DeadLetterWriter {
  readonly #options: SettlementOptions;
  readonly #offsets: Offsets;

  constructor(options: SettlementOptions, offsets: Offsets) {
    this.#options = options;
    this.#offsets = offsets;
  }

  /** Resolves once all attempts have ended, or the pipeline closes. Never rejects. */
  async write(lost: readonly LostEvent[]): Promise<void> {
    const { letters, signal } = this.#options;
    const { topic } = letters;
    if (topic?.canPrepare === true) return await this.#writeWithOffsets(lost, topic);
    const posting = writeDeadLetters(
      lost.map(({ letter }) => letter),
      this.#options,
    );
    await posting.catch(() => {}); // closed
    if (signal.aborted) return;
    await this.#offsets.settle(lost.map(({ attempt }) => attempt));
  }

  /** Writes dead letters and offsets together, as many as the topic accepts at once. */
  async #writeWithOffsets(lost: readonly LostEvent[], topic: Topic): Promise<void> {
    const attempts = lost.map(({ attempt }) => attempt);
    const outcome =
      lost.length > topic.batchMax ? 'too much' : await this.#commit({ topic, events: this.#eventsOf(lost) }, attempts);
    if (outcome === 'not ours') return;
    if (outcome === 'too much') {
      const half = lost.length >>> 1;
      await this.#writeWithOffsets(lost.slice(0, half), topic);
      return await this.#writeWithOffsets(lost.slice(half), topic);
    }
    for (const { letter } of lost) this.#options.letters.add(letter);
    if (this.#offsets.areTransactional) this.#offsets.finish(attempts);
    else await this.#offsets.settle(attempts);
  }

  /**
   * @returns `not ours`: another member has the events now, or the pipeline closes, and nothing is to be settled;
   *   `too much`: a batch of several dead letters was refused for good, perhaps because it is too large
   */
  async #commit(letters: TopicEvents, attempts: readonly Attempt[]): Promise<'kept' | 'not ours' | 'too much'> {
    const { writer, signal, seams } = this.#options;
    for (let attempt = 1; !signal.aborted; attempt += 1) {
      try {
        await writer.apply([], { publishes: [letters], settles: this.#offsets.progressOf(attempts) });
        return 'kept';
      } catch (error) {
        if (signal.aborted) break;
        if (error instanceof FencedError) {
          this.#offsets.fence(attempts);
          break;
        }
        if (attempts.length > 1 && !isRetryable(error)) return 'too much';
        if (attempt === 1) {
          seams.log.warn(`topic ${letters.topic.name} refuses a dead letter, and is tried again: ${String(error)}`);
        }
        await pauseAfter(attempt, seams, signal).catch(() => {}); // closed
      }
    }
    return 'not ours';
  }

  #eventsOf(lost: readonly LostEvent[]): TopicEvents['events'] {
    return lost.map(({ letter }) => deadLetterEventFor(letter, this.#options));
  }
}

/** Ends attempts: commits their offsets, in a transaction or separately, and lets the next events of their keys start. */
class Offsets {
  readonly #options: SettlementOptions;
  readonly #order: KeyedOrder;
  #fenced = 0;
  #committing = 0;

  constructor(options: SettlementOptions, order: KeyedOrder) {
    this.#options = options;
    this.#order = order;
  }

  /** Events whose partition had moved to another member by the time they were handled. */
  get fenced(): number {
    return this.#fenced;
  }

  /** Events whose offsets are being committed outside a transaction. */
  get committing(): number {
    return this.#committing;
  }

  /** Whether offsets can be committed in a transaction. */
  get areTransactional(): boolean {
    return this.#options.subscription.progress !== undefined;
  }

  /** The deliveries that a transaction settles when it ends these attempts. */
  progressOf(attempts: readonly Attempt[]): readonly Delivery[] {
    return this.areTransactional ? attempts.map(({ delivery }) => delivery) : [];
  }

  /** Partitions that must not have moved for a transaction to change their state, even if it settles none of their events. */
  guardsOf(partitions: readonly number[]): readonly number[] {
    return this.areTransactional ? partitions : [];
  }

  /** Ends attempts whose offsets are committed. */
  finish(attempts: readonly Attempt[]): void {
    for (const attempt of attempts) this.#order.finish(attempt);
  }

  /** Ends attempts, and commits their offsets outside a transaction. Later events of their keys need not wait for that. */
  async settle(attempts: readonly Attempt[]): Promise<void> {
    if (attempts.length === 0) return;
    this.#committing += attempts.length;
    // First, because a commit with a later event of a key must have the earlier ones too.
    const committed = this.#commit(attempts);
    this.finish(attempts);
    this.#options.onCommitting();
    await committed;
    this.#committing -= attempts.length;
  }

  async #commit(attempts: readonly Attempt[]): Promise<void> {
    const { subscription, pipeline, seams } = this.#options;
    try {
      await subscription.settle(attempts.map(({ delivery }) => delivery));
    } catch (error) {
      // The effects are applied. If the propagator forgets the offsets it may deliver the events again, as its guarantee says.
      seams.log.warn(new PluginError(pipeline, 'propagator settle', error).message);
    }
  }

  /**
   * Another member has one of these events now. A single event is dropped here. Of several it is unknown which has moved, so
   * each is tried again by itself.
   */
  fence(attempts: readonly Attempt[]): void {
    if (attempts.length > 1) {
      for (const one of attempts) this.#order.retry(one, { atMs: 0, attempt: one.attempt, alone: true });
      return;
    }
    this.#fenced += attempts.length;
    this.finish(attempts);
  }
}
