/**
 * The first stage of a pipeline: runs a generator, completes and checks its events, and publishes them.
 *
 * With the overflow policy `wait` the generator continues only after its last batch was accepted, so a full topic stops it;
 * one that allows it is read ahead by a batch.
 * With the other policies it continues, and a bounded buffer holds the events that wait. Events whose sender waits for an
 * answer bypass the buffer, which might drop them. Invalid events, data that violates the topic's schema, and events that the
 * topic can never accept become dead letters; if a `generated` hook throws, the whole batch does. Dead letters are written
 * before the checkpoint moves on: after a crash they may exist twice, but are never lost. A generator that throws has failed;
 * the log names it.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { DeadLetter } from '../../../../core/events/contracts.ts';
import { type CloudEvent, completeEvent, UndecodedEvent } from '../../../../core/events/envelope/envelope.ts';
import { readYielded, type Yielded } from '../../../../core/events/envelope/yielded.ts';
import { failureOf } from '../../../../core/events/results/failure.ts';
import {
  type GeneratedBatch,
  OverflowBuffer,
  type OverflowPolicy,
} from '../../../../core/events/scheduling/overflow.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { Generator, HealthReport, PluginLog } from '../../../../core/hooks/steps.ts';
import { CountedIds } from '../../../../core/kit/counted-ids.ts';
import { messageOf, PluginError } from '../../../../core/kit/errors.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { isRetryable } from '../../../kit/retry.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { PipelineStatus } from '../../base/pipeline-status.ts';
import type { RemoveUnacceptable, Topic } from '../../base/topics/topic.ts';
import type { Checkpoint } from './checkpoint.ts';
import { ReadAhead } from './read-ahead.ts';

/** After this many batches the event loop gets a turn, in case the generator never waits. */
const BATCHES_PER_TURN = 32;
/**
 * The maximum number of events read ahead. A durable topic syncs each batch, which costs as much as a thousand events.
 */
const READ_AHEAD_MAX = 1024;

type SourceState = 'running' | 'ended' | 'failed';

interface SourceOptions {
  readonly pipeline: string;
  /** The default source of its events. A rename must not change it, because duplicates are found by source and id. */
  readonly storedName: string;
  readonly topic: Topic;
  readonly plugin: string;
  readonly generator: Generator;
  /** The health that the generator reports. */
  readonly health: GeneratorHealth;
  readonly checkpoint: Checkpoint;
  readonly overflow: OverflowPolicy;
  readonly overflowMax: number;
  readonly overflowBytesMax: number;
  readonly hooks: HookTable;
  readonly seams: Seams;
  /** Part of generated event ids; unique for each start of the process. */
  readonly run: string;
  /** Aborted to stop the generator. Events that it has already yielded are still published. */
  readonly signal: AbortSignal;
  /** Aborted to stop waiting for room. */
  readonly closing: AbortSignal;
  /** Writes dead letters. Resolves once that is done. */
  readonly writeDeadLetters: (letters: readonly DeadLetter[]) => Promise<void>;
}

export class Source {
  readonly #options: SourceOptions;
  readonly #gate = new PauseGate();
  /** Aborted during a pause. */
  #pause = new AbortController();
  #hasRefusedInPause = false;
  readonly #buffer: OverflowBuffer | null;
  readonly #readAhead: ReadAhead | null;
  #state: SourceState = 'running';
  /** The generator's error. */
  #fault: string | null = null;
  #generated = 0;
  #batches = 0;
  readonly #ids: CountedIds;
  /** Publishes the buffer while it holds events. Never rejects. */
  #pumping: Promise<void> | null = null;
  #failure: { readonly cause: unknown } | null = null;
  /** Dead letters that are not written yet. */
  #unwrittenLetters: DeadLetter[] = [];

  constructor(options: SourceOptions) {
    this.#options = options;
    this.#ids = new CountedIds(`${options.run}-`);
    const { overflow, overflowMax, overflowBytesMax, generator, topic } = options;
    const aheadMax = Math.min(READ_AHEAD_MAX, topic.batchMax, overflow === 'wait' ? READ_AHEAD_MAX : overflowMax);
    this.#readAhead = 'readAhead' in generator && generator.readAhead === true ? new ReadAhead(aheadMax) : null;
    const room = { capacity: overflowMax, capacityBytes: overflowBytesMax };
    this.#buffer = overflow === 'wait' ? null : new OverflowBuffer({ ...room, policy: overflow });
  }

  get state(): SourceState {
    return this.#state;
  }

  /** The state, for `status`. */
  get condition(): Pick<PipelineStatus, 'generator' | 'generatorProblem'> {
    if (this.#state === 'running') return this.#options.health.condition;
    return { generator: this.#state, generatorProblem: this.#fault };
  }

  /** Events published to the topic. */
  get generated(): number {
    return this.#generated;
  }

  /** Events dropped by the overflow policy. */
  get dropped(): number {
    return this.#buffer?.dropped ?? 0;
  }

  /** Events that wait for room in the topic. */
  get waiting(): number {
    return (this.#buffer?.size ?? 0) + (this.#readAhead?.size ?? 0);
  }

  /**
   * Pauses the generator before its next batch. Events already yielded wait, except those with a waiting sender, which
   * are rejected. Idempotent.
   */
  pause(): void {
    this.#gate.close();
    this.#pause.abort();
  }

  resume(): void {
    this.#gate.open();
    if (this.#pause.signal.aborted) this.#pause = new AbortController();
    this.#hasRefusedInPause = false;
  }

  /** Resolves when the generator has ended, for any reason, and its events are published. Never rejects. */
  async run(): Promise<void> {
    const failure = await this.#generate().then(
      () => null,
      (cause: unknown) => ({ cause }),
    );
    // Reported at once, because the remaining events may wait for long.
    if (failure !== null) this.#end(failure);
    while (this.#pumping !== null) await this.#pumping;
    if (failure === null) this.#end(this.#failure);
    await this.#options.checkpoint.flush();
  }

  #end(failure: { readonly cause: unknown } | null): void {
    const { signal, plugin, seams } = this.#options;
    this.#state = failure === null || signal.aborted ? 'ended' : 'failed';
    if (failure === null || this.#state === 'ended') return;
    const { message } = new PluginError(plugin, 'generate', failure.cause);
    this.#fault = message;
    const { stack } = failureOf(failure.cause);
    seams.log.warn(`${message}; its pipeline continues without it`, stack);
  }

  async #generate(): Promise<void> {
    const { generator, signal } = this.#options;
    if (this.#readAhead !== null) return await this.#generateAhead(this.#readAhead);
    for await (const yielded of generator) {
      if (signal.aborted) break;
      await this.#take(readYielded(yielded));
    }
  }

  /** A stop still stores what was read: the generator has moved past it. */
  async #generateAhead(readAhead: ReadAhead): Promise<void> {
    const { generator, signal, seams } = this.#options;
    for await (const batch of readAhead.batchesOf(generator, signal)) {
      try {
        await this.#take(batch);
      } catch (error) {
        seams.log.warn(`up to ${batch.values.length + readAhead.size} events that were read ahead are not stored`);
        throw error;
      }
    }
  }

  async #take({ values, checkpoint, refused }: Yielded): Promise<void> {
    if (refused !== null && this.#pause.signal.aborted) this.#refuseInPause(refused);
    else {
      await this.#gate.pass(this.#options.closing);
      const events = await this.#validate(this.#complete(values));
      await this.#writeDeadLetters();
      if (refused === null) await this.#send({ events, checkpoint });
      else await this.#publishForSender(events, refused);
    }
    this.#batches += 1;
    if (this.#batches % BATCHES_PER_TURN === 0) await nextTurn();
  }

  async #send(batch: GeneratedBatch): Promise<void> {
    if (this.#buffer === null) return await this.#publish(batch);
    if (this.#failure !== null) throw this.#failure.cause;
    // Only what has to wait can overflow.
    if (this.#pumping === null) this.#pumping = this.#pump(batch, this.#buffer);
    else if (!this.#buffer.offer(batch))
      throw new Error(
        `its topic is full, and ${this.#buffer.size} events are waiting: ${batch.events.length} more would exceed overflowMax or overflowBytesMax`,
      );
  }

  async #pump(first: GeneratedBatch, buffer: OverflowBuffer): Promise<void> {
    const { closing } = this.#options;
    try {
      for (let batch: GeneratedBatch | null = first; batch !== null; batch = buffer.take()) {
        await this.#gate.pass(closing);
        await this.#publish(batch);
      }
    } catch (cause) {
      this.#failure = { cause };
    }
    this.#pumping = null;
  }

  /** Publishes events whose sender waits for an answer. */
  async #publishForSender(events: readonly CloudEvent[], refused: (reason: string) => void): Promise<void> {
    const { topic, closing, seams } = this.#options;
    // Earlier events go first.
    while (this.#pumping !== null) await this.#pumping;
    if (this.#failure !== null) throw this.#failure.cause;
    const pause = this.#pause.signal;
    try {
      // A paused pipeline makes no room in its topic.
      await withAnySignal([closing, pause], (signal) => topic.publish(events, signal));
      this.#generated += events.length;
    } catch (error) {
      if (pause.aborted) return this.#refuseInPause(refused);
      if (!isRetryable(error)) {
        const acceptable = await this.#removeUnacceptable(events);
        if (acceptable.length === events.length) throw error;
        return await this.#publishForSender(acceptable, refused);
      }
      const reason = messageOf(error);
      seams.log.warn(`${events.length} events were refused: ${reason}`);
      refused(reason);
    }
  }

  #refuseInPause(refused: (reason: string) => void): void {
    if (!this.#hasRefusedInPause) this.#options.seams.log.warn('it is paused, so it refuses senders until it resumes');
    this.#hasRefusedInPause = true;
    refused('the pipeline is paused');
  }

  async #publish(batch: GeneratedBatch): Promise<void> {
    const { checkpoint, closing: signal } = this.#options;
    let count = batch.events.length;
    const removeUnacceptable: RemoveUnacceptable = async (events) => {
      const acceptable = await this.#removeUnacceptable(events);
      count -= events.length - acceptable.length;
      return acceptable;
    };
    await checkpoint.publish(batch, { removeUnacceptable, signal });
    this.#generated += count;
  }

  /** Removes events that the topic will never accept; they become dead letters. */
  async #removeUnacceptable(events: readonly CloudEvent[]): Promise<readonly CloudEvent[]> {
    const { topic, plugin } = this.#options;
    const acceptable = events.filter((event) => {
      const fault = topic.faultOf(event);
      if (fault !== null) this.#deadLetter(event, new PluginError(plugin, 'generate', new Error(fault)));
      return fault === null;
    });
    await this.#writeDeadLetters();
    return acceptable;
  }

  #complete(yielded: readonly unknown[]): readonly CloudEvent[] {
    const { pipeline, storedName, plugin, topic, hooks, seams } = this.#options;
    const events: CloudEvent[] = [];
    const time = new Date(seams.clock.now()).toISOString();
    for (const value of yielded) {
      try {
        events.push(completeEvent(value, { id: this.#ids.next(), source: `/pipelines/${storedName}`, time }));
      } catch (cause) {
        this.#deadLetter(
          value instanceof UndecodedEvent ? value.value : value,
          new PluginError(plugin, 'generate', cause),
        );
      }
    }
    try {
      return hooks.generated.call(events, { pipeline, topic: topic.name });
    } catch (cause) {
      const error = cause instanceof PluginError ? cause : new PluginError(plugin, 'generated', cause);
      const { stack } = failureOf(error.cause);
      for (const event of events) this.#deadLetter(event, error, stack);
      return [];
    }
  }

  /** Removes events whose data violates the topic's schema; they become dead letters. */
  async #validate(events: readonly CloudEvent[]): Promise<readonly CloudEvent[]> {
    const { topic, plugin } = this.#options;
    const faults = await topic.faultsOf(events);
    if (faults === null) return events;
    return events.filter((event, index) => {
      const fault = faults[index] ?? null;
      if (fault !== null) this.#deadLetter(event, new PluginError(plugin, 'schema', new Error(fault)));
      return fault === null;
    });
  }

  /** @param stack  of the plugin's error */
  #deadLetter(event: unknown, error: PluginError, stack?: string): void {
    const { pipeline, topic, seams } = this.#options;
    const time = new Date(seams.clock.now()).toISOString();
    const { plugin, hook, message } = error;
    const cause = { plugin, hook, message, ...(stack === undefined ? {} : { stack }) };
    this.#unwrittenLetters.push({
      pipeline,
      topic: topic.name,
      partition: null,
      offset: null,
      event,
      attempts: 0,
      time,
      cause,
    });
  }

  async #writeDeadLetters(): Promise<void> {
    if (this.#unwrittenLetters.length === 0) return;
    const letters = this.#unwrittenLetters;
    this.#unwrittenLetters = [];
    await this.#options.writeDeadLetters(letters);
  }
}

/** Pauses a flow: callers of `pass` wait while it is closed. */
class PauseGate {
  readonly #waiting = new Set<() => void>();
  #isOpen = true;

  close(): void {
    this.#isOpen = false;
  }

  open(): void {
    this.#isOpen = true;
    for (const pass of this.#waiting) pass();
    this.#waiting.clear();
  }

  /** Resolves once it is open. Rejects with the signal's reason if that is aborted first. */
  pass(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.reject(signal.reason);
    if (this.#isOpen) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        this.#waiting.delete(pass);
        reject(signal.reason);
      };
      const pass = (): void => {
        signal.removeEventListener('abort', onAbort);
        resolve();
      };
      this.#waiting.add(pass);
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }
}

interface GeneratorHealthOptions {
  readonly pipeline: string;
  /** Its name in the configuration (`use`). */
  readonly generator: string;
  readonly log: PluginLog;
}

/** The health that a generator reports (`StepContext.report`): shown by `status`, and logged when a problem begins. */
export class GeneratorHealth {
  readonly #options: GeneratorHealthOptions;
  #last: HealthReport = { state: 'ok' };

  constructor(options: GeneratorHealthOptions) {
    this.#options = options;
  }

  /** An arrow function, so that plugins can destructure their context. */
  readonly report = (health: HealthReport): void => {
    const isNews = health.state !== this.#last.state && health.state !== 'ok';
    this.#last = health;
    if (!isNews) return;
    const { pipeline, generator, log } = this.#options;
    log.warn(`${pipeline}: generator ${generator} is ${health.state}: ${detailOf(health)}`);
  };

  get condition(): Pick<PipelineStatus, 'generator' | 'generatorProblem'> {
    const { state } = this.#last;
    if (state === 'ok') return { generator: 'running', generatorProblem: null };
    return { generator: state, generatorProblem: detailOf(this.#last) };
  }
}

function detailOf({ detail = 'no details given' }: HealthReport): string {
  return detail;
}
