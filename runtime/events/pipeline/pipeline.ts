/**
 * A running pipeline: its source, its sink, its dead letters, and its state.
 *
 *     running ──pause──▶ paused ──resume──▶ running
 *        └──drain──▶ draining ──nothing left──▶ drained ──resume──▶ running
 *
 * A reload removes stages (`removeSource`, `removeSink`) and installs new ones (`take`), each separately; state, counts and
 * dead letters stay. The caller's signal bounds everything that takes time; the log names what did not finish.
 */

import type { ParkedSelection } from '../../../core/events/scheduling/parked-lines.ts';
import type { PluginLog } from '../../../core/hooks/steps.ts';
import { PluginError } from '../../../core/kit/errors.ts';
import type { DeadLetters } from './dead-letters/dead-letters.ts';
import type { FlowState, ParkedEvent, PipelineStatus } from './pipeline-status.ts';
import type { GroupMembership } from './sink/group-membership.ts';
import type { ReleaseMode, Sink } from './sink/sink.ts';
import type { Source } from './source/source.ts';
import type { OperatorStates } from './state/operator-states.ts';
import type { Topic } from './topic.ts';

/** A source, and how to end its generator. */
export interface SourceStage {
  readonly source: Source;
  end(): void;
  /** Frees its resources, once it has ended or if it never started. */
  release(): void;
}

export interface SinkStage {
  readonly sink: Sink;
  readonly membership: GroupMembership;
  /** State of its operators; null without operators. */
  readonly states: OperatorStates | null;
  /** Resolves once the handler is loaded wherever it runs; rejects if it cannot be. */
  ready(): Promise<void>;
}

export interface Stages {
  readonly source: SourceStage | null;
  readonly sink: SinkStage | null;
}

interface PipelineParts {
  readonly name: string;
  readonly topic: Topic;
  readonly letters: DeadLetters;
  readonly log: PluginLog;
}

const NO_COUNTS = {
  generated: 0,
  dropped: 0,
  handled: 0,
  retried: 0,
  skipped: 0,
  expired: 0,
  fenced: 0,
  threadRestarts: 0,
} satisfies Partial<PipelineStatus>;
type Counts = Readonly<typeof NO_COUNTS>;

export class Pipeline {
  readonly name: string;
  readonly letters: DeadLetters;
  readonly #log: PluginLog;
  #topic: Topic;
  #stages: Stages = { source: null, sink: null };
  /** Stages that have been started. */
  readonly #started = new Set<Source | Sink>();
  #generating: Promise<void> = Promise.resolve();
  #state: FlowState = 'running';
  /** Counts of stages that were replaced. */
  #past: Counts = NO_COUNTS;

  constructor({ name, topic, letters, log }: PipelineParts) {
    this.name = name;
    this.#topic = topic;
    this.letters = letters;
    this.#log = log;
  }

  get topic(): Topic {
    return this.#topic;
  }

  get #source(): Source | null {
    return this.#stages.source?.source ?? null;
  }

  get #sink(): Sink | null {
    return this.#stages.sink?.sink ?? null;
  }

  get stages(): Stages {
    return this.#stages;
  }

  /** Installs stages. Null leaves the present stage in place. */
  take({ source, sink }: Stages, topic = this.#topic): void {
    this.#stages = { source: source ?? this.#stages.source, sink: sink ?? this.#stages.sink };
    this.#topic = topic;
  }

  /** Starts the stages that do not run yet; in a paused pipeline they start paused. */
  start(): void {
    const [source, sink] = [this.#source, this.#sink];
    if (sink !== null && !this.#started.has(sink)) {
      this.#started.add(sink);
      if (this.#state === 'paused') sink.pause();
      sink.run().catch((error: unknown) => {
        this.#log.warn(new PluginError(this.name, 'propagator', error).message);
      });
    }
    if (source === null || this.#started.has(source)) return;
    this.#started.add(source);
    if (this.#state !== 'running') source.pause();
    this.#generating = source.run();
  }

  /**
   * Ends the generator, publishes what it has yielded, and writes its checkpoint. Does nothing without a source.
   * @returns false if that takes longer than `late` allows: the source then stays, and generates nothing more
   */
  async removeSource(late: AbortSignal): Promise<boolean> {
    const stage = this.#stages.source;
    if (stage === null) return true;
    stage.end();
    // Its last events are published even if it is paused.
    stage.source.resume();
    if (this.#started.has(stage.source) && !(await isBefore(late, this.#generating))) return false;
    stage.release();
    this.#past = sum(this.#past, sourceCounts(stage.source));
    this.#started.delete(stage.source);
    this.#stages = { ...this.#stages, source: null };
    return true;
  }

  /**
   * Waits until all its events in the topic are handled, except parked and delayed ones. Returns at once if it is paused.
   * @returns whether that took no longer than `late` allows
   */
  async untilTopicIsEmpty(late: AbortSignal): Promise<boolean> {
    if (this.#state === 'paused') return true;
    return await isBefore(late, this.#sink?.untilIdle() ?? Promise.resolve());
  }

  /**
   * Removes the sink once its running handlers have finished. Unsettled deliveries wait for the next sink. Does
   * nothing without a sink.
   * @returns false if that takes longer than `late` allows: the sink then continues
   */
  async removeSink(late: AbortSignal): Promise<boolean> {
    const stage = this.#stages.sink;
    if (stage === null) return true;
    const { sink, membership } = stage;
    sink.pause();
    if (!(await isBefore(late, sink.untilHandlersFinish()))) {
      if (this.#state !== 'paused') sink.resume();
      return false;
    }
    membership.returnDeliveries(await sink.handOver(() => membership.release()));
    this.#past = sum(this.#past, sinkCounts(sink));
    this.#started.delete(sink);
    this.#stages = { ...this.#stages, sink: null };
    await sink.close();
    return true;
  }

  /** Takes no new events; running handlers finish. Idempotent. */
  pause(): void {
    if (this.#state === 'closed') return;
    this.#state = 'paused';
    this.#source?.pause();
    this.#sink?.pause();
  }

  resume(): void {
    if (this.#state === 'closed') return;
    this.#state = 'running';
    this.#source?.resume();
    this.#sink?.resume();
  }

  /**
   * Pauses the generator and waits until all published events are handled, except parked and delayed ones.
   * @returns whether that took no longer than `late` allows; the pipeline then stays drained until it is resumed
   */
  async drain(late: AbortSignal): Promise<boolean> {
    if (this.#state === 'closed') return true;
    this.resume();
    this.#source?.pause();
    this.#state = 'draining';
    const inTime = await isBefore(late, this.#sink?.untilIdle() ?? Promise.resolve());
    // The pipeline may have been paused, resumed or closed meanwhile.
    if (inTime && this.#isDraining) this.#state = 'drained';
    return inTime;
  }

  /**
   * The last drain: the generator was told to end, and is waited for too. A paused pipeline stays paused, and only its
   * running handlers are waited for.
   */
  async end(late: AbortSignal, boundMs: number): Promise<boolean> {
    const isPaused = this.#state === 'paused';
    if (!isPaused) {
      this.resume();
      this.#state = 'draining';
    }
    const handledBefore = this.#sink?.counts.handled ?? 0;
    const ended = isPaused ? this.#sink?.untilHandlersFinish() : this.#generating.then(() => this.#sink?.untilIdle());
    if (await isBefore(late, ended ?? Promise.resolve())) {
      const waiting = this.#sink?.inFlight ?? 0;
      if (isPaused && waiting > 0) this.#log.warn(`it is paused, so ${waiting} events were not handled`);
      const left = (this.#sink?.parked ?? 0) + (this.#sink?.delayed ?? 0);
      if (left > 0) this.#log.warn(`${left} events are parked or not due yet, and were not handled`);
      return true;
    }
    const what = this.#source?.state === 'running' ? 'generator' : 'handler';
    const handled = (this.#sink?.counts.handled ?? 0) - handledBefore;
    if (what === 'handler' && handled > 0)
      this.#log.warn(`it handled ${handled} events in ${boundMs} ms, but more are left`);
    else this.#log.warn(`its ${what} did not finish within ${boundMs} ms`);
    return false;
  }

  warn(text: string): void {
    this.#log.warn(text);
  }

  async release(selection: ParkedSelection, mode: ReleaseMode): Promise<number> {
    return (await this.#sink?.release(selection, mode)) ?? 0;
  }

  parked(): readonly ParkedEvent[] {
    this.#sink?.dropReassigned();
    return (this.#sink?.parkedKeys ?? []).map((parked) => ({
      pipeline: this.name,
      topic: this.topic.name,
      ...parked,
    }));
  }

  async lag(): Promise<number | null> {
    return (await this.#sink?.lag()) ?? null;
  }

  status(): PipelineStatus {
    this.#sink?.dropReassigned();
    return {
      name: this.name,
      topic: this.topic.name,
      state: this.#state,
      ...(this.#source?.condition ?? { generator: 'no generator', generatorProblem: null }),
      waiting: this.#source?.waiting ?? 0,
      inFlight: this.#sink?.inFlight ?? 0,
      deadLetters: this.letters.count,
      delayed: this.#sink?.delayed ?? 0,
      parked: this.#sink?.parked ?? 0,
      parkedKeys: this.#sink?.parkedKeys.length ?? 0,
      stoppedPartitions: this.#sink?.stoppedPartitions ?? [],
      ...this.#counts(),
    };
  }

  /** Of the present stages and of those before them. */
  #counts(): Counts {
    const source = this.#source === null ? NO_COUNTS : sourceCounts(this.#source);
    return sum(sum(this.#past, source), this.#sink === null ? NO_COUNTS : sinkCounts(this.#sink));
  }

  /** Ends the sink and its threads. Idempotent. */
  async close(): Promise<void> {
    this.#state = 'closed';
    this.#source?.resume();
    await this.#sink?.close();
  }

  get #isDraining(): boolean {
    return this.#state === 'draining';
  }
}

function sourceCounts({ generated, dropped }: Source): Counts {
  return { ...NO_COUNTS, generated, dropped };
}

function sinkCounts({ counts, threadRestarts }: Sink): Counts {
  return { ...NO_COUNTS, ...counts, threadRestarts };
}

function sum(a: Counts, b: Counts): Counts {
  const total = { ...a };
  for (const name of Object.keys(b) as (keyof Counts)[]) total[name] += b[name];
  return total;
}

/** Whether the work finished before the signal was aborted. */
async function isBefore(signal: AbortSignal, work: Promise<unknown>): Promise<boolean> {
  let onAbort = (): void => {};
  const late = new Promise<false>((resolve) => {
    onAbort = () => resolve(false);
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
  });
  try {
    return await Promise.race([work.then(() => true), late]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}
