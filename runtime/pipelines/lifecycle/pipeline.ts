/**
 * A running pipeline: its source, its sink, its dead letters, and its state.
 *
 *     running ──pause──▶ paused ──resume──▶ running
 *        └──drain──▶ draining ──nothing left──▶ drained ──resume──▶ running
 *
 * A reload removes stages (`removeSource`, `removeSink`) and installs new ones (`take`), each separately; state, counts and
 * dead letters stay. The caller's signal bounds everything that takes time; the log names what did not finish.
 */

import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { NO_WORK, sumWork } from '../../../core/events/scheduling/work.ts';
import type { Clock, PluginLog } from '../../../core/hooks/steps.ts';
import { pluginMessageOf } from '../../../core/kit/errors.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { StateGrowth } from '../../streams/growth/state-growth.ts';
import type { StreamLoop } from '../../streams/loop/stream-loop.ts';
import type { TimeOrders } from '../../streams/operators/time-orders.ts';
import type { OperatorStates } from '../../streams/tables/operator-states.ts';
import type { FlowState, HealthSigns, ParkedEvent, PipelineStatus, SinkStatus } from '../base/pipeline-status.ts';
import { generatorStall } from '../base/pipeline-status.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { DeadLetters } from '../event-path/dead-letters/dead-letters.ts';
import type { Intake } from '../event-path/intake/intake.ts';
import type { GeneratorCondition } from '../event-path/source/generator-health.ts';
import type { GeneratorWait } from '../event-path/source/generator-wait.ts';
import type { Source } from '../event-path/source/source.ts';
import type { GeneratorSupervisor } from '../event-path/source/supervisor.ts';
import type { Sink } from '../sink/sink.ts';
import { ProgressSigns } from './progress-signs.ts';
import type { SinkLimits } from './sink-limits.ts';

/** A source, and how to end its generator. */
export interface SourceStage {
  readonly source: Source;
  readonly supervisor: GeneratorSupervisor;
  readonly wait: GeneratorWait;
  /** After this time, `removeSource` abandons the generator. */
  readonly endWithinMs: number;
  end(): void;
  /** Frees its resources, once it has ended or if it never started. */
  release(): void;
}

export interface SinkStage {
  readonly sink: Sink;
  /** Null without operators. */
  readonly loop: StreamLoop | null;
  /** Null unless its operators have state that a growth would move. */
  readonly growth: StateGrowth | null;
  readonly limits: SinkLimits;
  /** State of its operators; null without operators. */
  readonly states: OperatorStates | null;
  /** Null unless one of its operators acts on time. */
  readonly orders: TimeOrders | null;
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
  readonly clock: Clock;
}

const NO_COUNTS = {
  generated: 0,
  dropped: 0,
  handled: 0,
  retried: 0,
  skipped: 0,
  expired: 0,
  cancelled: 0,
  duplicates: 0,
  fenced: 0,
  threadRestarts: 0,
  calls: 0,
  callsMs: 0,
} satisfies Partial<PipelineStatus>;
type Counts = Readonly<typeof NO_COUNTS>;

const NO_SINK: SinkStatus = Object.freeze({
  work: NO_WORK,
  inFlight: 0,
  slots: 0,
  running: 0,
  retrying: 0,
  delayed: 0,
  parked: 0,
  parkedKeys: 0,
  stoppedPartitions: [],
  stored: 0,
  keys: 0,
  timers: 0,
  lateTimers: null,
  storeBytes: 0,
  oldestMs: null,
  handlerMs: null,
  stall: null,
});

/** A reprocess that has stopped the pipeline for longer is a stall. */
const REPROCESS_MS = 5000;
const ERROR_CHARS_MAX = 300;
/** After their signals are aborted, handlers get this long to end, and what is done gets this long to be committed. */
const ABORTED_MS = 500;
/** How long a stop waits for its last commit at an external broker. */
const BROKER_COMMIT_MS = 5000;
/** A stop has to end, so it cannot wait for them as a handover does (E351). */
const STILL_RUNNING =
  'On the main thread they keep running, and the next process may start their keys meanwhile. End this process, and let your handler follow its signal';
/** The time to store the buffer and the checkpoint of a generator that is abandoned. */
const LAST_EVENTS_MS = 2000;
const TIMER_MS_MAX = 2 ** 31 - 1;
const MAY_OVERLAP =
  'An earlier generator of this pipeline has not ended. If it holds what this one needs, such as a port, restart the process';

export class Pipeline {
  readonly name: string;
  readonly letters: DeadLetters;
  /** The intake of the last sink. It stays set while a reload replaces the sink. */
  intake: Intake | null = null;
  /** Since when a pause or a drain has stopped its generator, in wall time. */
  pausedAtMs: number | null = null;
  /** Set from the decision to reprocess it until it has the stages of its new round. No stage starts meanwhile. */
  reprocess: { readonly sinceMs: number; readonly step: string } | null = null;
  /** Where the last reprocess that this process has seen pending reads its topics from. */
  rereads: { readonly round: string; readonly from: readonly InputPosition[] } | null = null;
  /** Why its generator could not be created again. */
  sourceFault: string | null = null;
  /** The abandoned generators that were still running at the last removal. */
  #abandoned: readonly GeneratorWait[] = [];
  readonly progress = new ProgressSigns();
  readonly onResume = new Set<() => void>();
  readonly #log: PluginLog;
  readonly #clock: Clock;
  #topic: Topic;
  /** Only this class sets it. */
  stages: Stages = { source: null, sink: null };
  /** Stages that have been started. */
  readonly #started = new Set<Source | Sink>();
  #generating: Promise<void> = Promise.resolve();
  #state: FlowState = 'running';
  /** Counts of stages that were replaced. */
  #past: Counts = NO_COUNTS;
  /** Stands in while a reload replaces the sink. */
  #lastWork = NO_WORK;

  constructor({ name, topic, letters, log, clock }: PipelineParts) {
    this.name = name;
    this.#topic = topic;
    this.letters = letters;
    this.#log = log;
    this.#clock = clock;
  }

  get topic(): Topic {
    return this.#topic;
  }

  get #source(): Source | null {
    return this.stages.source?.source ?? null;
  }

  get #supervisor(): GeneratorSupervisor | null {
    return this.stages.source?.supervisor ?? null;
  }

  get #sink(): Sink | null {
    return this.stages.sink?.sink ?? null;
  }

  get state(): FlowState {
    return this.#state;
  }

  /** Installs stages. Null leaves the current stage in place. */
  take({ source, sink }: Stages, topic = this.#topic): void {
    this.stages = { source: source ?? this.stages.source, sink: sink ?? this.stages.sink };
    if (this.#sink !== null || this.reprocess === null) this.intake = this.#sink?.intake ?? null;
    this.#lastWork = NO_WORK;
    this.#topic = topic;
  }

  /** Starts the stages that do not run yet; in a paused pipeline they start paused. */
  start(): void {
    if (this.reprocess !== null) return;
    const sink = this.#sink;
    if (sink !== null && !this.#started.has(sink)) {
      this.#started.add(sink);
      if (this.#state === 'paused') sink.pause();
      sink.run();
    }
    if (this.stages.source === null) return;
    const { source, supervisor } = this.stages.source;
    if (this.#started.has(source)) return;
    this.#started.add(source);
    if (this.#state !== 'running') source.pause();
    this.#generating = supervisor.run();
  }

  /** How long `removeSource` needs for a generator that does not end. */
  get removeSourceMs(): number {
    return Math.min((this.stages.source?.endWithinMs ?? 0) + LAST_EVENTS_MS, TIMER_MS_MAX);
  }

  /**
   * Ends the generator, publishes what it has yielded, and writes its checkpoint. Does nothing without a source.
   * A generator that does not end in time is abandoned.
   * @returns false if that takes longer than `late` allows: the source then stays, and generates nothing more
   */
  async removeSource(late: AbortSignal): Promise<boolean> {
    const stage = this.stages.source;
    this.sourceFault = null;
    if (stage === null) return true;
    stage.end();
    // Its last events are published even if it is paused.
    stage.source.resume();
    stage.wait.limit(stage.endWithinMs);
    const hasEnded = !this.#started.has(stage.source) || (await isBefore(late, this.#generating));
    stage.wait.endLimit();
    if (!hasEnded) return false;
    this.#abandoned = [...this.#abandoned, stage.wait].filter(({ isLeftRunning }) => isLeftRunning);
    stage.release();
    this.#past = sum(this.#past, sourceCounts(stage));
    this.#started.delete(stage.source);
    this.stages = { ...this.stages, source: null };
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
   * Removes the sink once its running handlers have finished. Its intake keeps the waiting events for the next sink. Does
   * nothing without a sink.
   * @param tasksLate  running tasks are interrupted then
   * @returns false if that takes longer than `late` allows: the sink then continues
   */
  async removeSink(late: AbortSignal, tasksLate = late): Promise<boolean> {
    const stage = this.stages.sink;
    if (stage === null) return true;
    const { sink } = stage;
    sink.pause();
    await endTasks(sink, tasksLate, 'reload');
    if (!(await isBefore(late, sink.untilHandlersFinish()))) {
      if (this.#state !== 'paused') sink.resume();
      return false;
    }
    this.#lastWork = sink.work.read();
    await sink.handOver();
    await this.#closeSink(sink);
    return true;
  }

  holdForReprocess(step = 'its running handlers are finishing'): void {
    this.reprocess = { sinceMs: this.reprocess?.sinceMs ?? this.#clock.elapsedMs(), step };
  }

  /**
   * For a reprocess: ends the sink, and leaves its group. Its store stays open. Does nothing without a sink.
   * @param late  running handlers are aborted then. Until then they may finish, so that no old result overwrites a corrected one
   */
  async discardSink(late: AbortSignal): Promise<void> {
    const sink = this.#sink;
    if (sink === null) return;
    if (this.#started.has(sink)) {
      sink.pause();
      await endTasks(sink, late, 'reload');
      if (!(await isBefore(late, sink.untilHandlersFinish()))) {
        this.#log.warn(`a reprocess aborts ${sink.unfinished} events that did not finish within stopTimeoutMs`);
        sink.abortRunning();
        await isBefore(AbortSignal.timeout(ABORTED_MS), sink.untilHandlersFinish());
      }
      // Otherwise the next intake would take this for a crash.
      await isBefore(AbortSignal.timeout(BROKER_COMMIT_MS), sink.intake.guard?.onCleanStop() ?? Promise.resolve());
    }
    sink.detach();
    await Promise.all([sink.intake.leave(), this.#closeSink(sink)]);
  }

  #closeSink(sink: Sink): Promise<void> {
    this.#past = sum(this.#past, sink.counts);
    this.#started.delete(sink);
    this.stages = { ...this.stages, sink: null };
    return sink.close();
  }

  /** Whether it is paused, and no call is running or waits for its commit. */
  get isAtRest(): boolean {
    return this.#state === 'paused' && this.#sink?.isQuiet !== false;
  }

  /** For a paused pipeline: resolves once nothing runs any more. @param late  running tasks are interrupted then */
  async untilStill(late: AbortSignal): Promise<void> {
    if (this.#sink !== null) await endTasks(this.#sink, late, 'move');
    await this.#sink?.untilHandlersFinish();
  }

  /** Takes no new events; running handlers finish. Idempotent. */
  pause(): void {
    if (this.#state === 'closed') return;
    this.#state = 'paused';
    this.pausedAtMs ??= this.#clock.now();
    this.#source?.pause();
    this.#sink?.pause();
  }

  resume(): void {
    if (this.#state === 'closed') return;
    this.#state = 'running';
    this.pausedAtMs = null;
    this.#source?.resume();
    this.#sink?.resume();
    for (const listener of this.onResume) listener();
  }

  /**
   * Pauses the generator and waits until all published events are handled, except parked and delayed ones.
   * @param merging  resolves once its merge has handed over the last events
   * @returns whether that took no longer than `late` allows; the pipeline then stays drained until it is resumed
   */
  async drain(late: AbortSignal, merging: Promise<void> | null = null): Promise<boolean> {
    if (this.#state === 'closed') return true;
    this.resume();
    this.#source?.pause();
    this.#state = 'draining';
    this.pausedAtMs = this.#clock.now();
    const inTime = (await isBefore(late, this.#untilDrained(merging))) && !this.intake?.halted;
    // The pipeline may have been paused, resumed or closed meanwhile.
    if (inTime && this.state === 'draining') this.#state = 'drained';
    return inTime;
  }

  /** Until its group has assigned the partitions, it knows of no backlog. */
  async #untilDrained(feeding: Promise<unknown> | null): Promise<void> {
    if (feeding !== null) await feeding;
    const sink = this.#sink;
    await sink?.intake.subscription.joined().catch(() => {}); // `status` has the problem
    await sink?.untilIdle();
  }

  /**
   * Handles the backlog for the last time, and waits for the generator, which has been signalled to stop. A paused
   * pipeline stays paused.
   * @returns whether that took no longer than `late` allows
   */
  async drainForGood(late: AbortSignal, boundMs: number): Promise<boolean> {
    if (this.#state === 'paused') return await this.#stopInPause(late, boundMs);
    this.resume();
    this.#state = 'draining';
    const handledBefore = this.handled;
    if (await isBefore(late, this.#untilDrained(this.#generating))) return true;
    const sink = this.#sink;
    if (sink?.tasks && this.#supervisor?.state !== 'running') {
      // Tasks alone don't make a stop unclean.
      await endTasks(sink, late, 'stop');
      if (await isBefore(AbortSignal.timeout(ABORTED_MS), sink.untilIdle())) return true;
    }
    const what = this.#supervisor?.state === 'running' ? 'generator' : 'handler';
    const handled = this.handled - handledBefore;
    if (what === 'handler' && handled > 0)
      this.#log.warn(`it handled ${handled} events in ${boundMs} ms, but more are left`);
    else this.#log.warn(`its ${what} did not finish within ${boundMs} ms`);
    return false;
  }

  get handled(): number {
    return this.#counts().handled;
  }

  /** Whether its topic keeps the events that a stop leaves. */
  get keepsBacklog(): boolean {
    return this.#topic.propagator.guarantee === 'at-least-once';
  }

  /** Holds its backlog back, or serves it for a caller. A paused pipeline stays paused. */
  windDown(mode: 'hold' | 'serve'): void {
    const sink = this.#sink;
    if (sink === null || this.#state === 'paused' || this.#state === 'closed') return;
    this.#state = 'draining';
    if (mode === 'hold' && !sink.isPaused) sink.pause();
    if (mode === 'serve' && sink.isPaused) sink.resume();
  }

  /** Starts nothing new, and waits for the generator's last events. @returns whether that took no longer than `late` allows */
  async stopStarting(late: AbortSignal, boundMs: number): Promise<boolean> {
    if (this.#state === 'paused') return await this.#stopInPause(late, boundMs);
    this.#state = 'draining';
    this.#source?.resume();
    this.#sink?.pause();
    return await this.#untilGeneratorEnds(late, boundMs);
  }

  async #stopInPause(late: AbortSignal, boundMs: number): Promise<boolean> {
    if (this.#source === null) return true;
    // A topic in memory would lose the last events too, and its paused reader makes no room for them. The log counts them.
    if (!this.keepsBacklog && this.#sink !== null) return true;
    this.#source.letLastEventsPass();
    // A paused generator that ignores its signal gets a warning, but does not make the stop unclean.
    await this.#untilGeneratorEnds(late, boundMs);
    return true;
  }

  async #untilGeneratorEnds(late: AbortSignal, boundMs: number): Promise<boolean> {
    if (await isBefore(late, this.#generating)) return true;
    this.#log.warn(`its generator did not finish within ${boundMs} ms`);
    return false;
  }

  /**
   * Starts nothing new, lets the running events finish, and commits what is done. After `late`, their signals are aborted.
   * @returns whether all of them finished
   */
  async finishRunning(late: AbortSignal, boundMs: number): Promise<boolean> {
    const sink = this.#sink;
    if (sink === null) return true;
    if (sink.intake.halted !== null) return false;
    sink.pause();
    const isInTime = await isBefore(late, sink.untilHandlersFinish());
    const { unfinished } = sink;
    if (!isInTime) {
      sink.abortRunning();
      await isBefore(AbortSignal.timeout(ABORTED_MS), sink.untilHandlersFinish());
      const fate = this.keepsBacklog ? 'they run again after the next start' : 'they are lost';
      if (unfinished > 0)
        this.#log.warn(`${unfinished} events did not finish within ${boundMs} ms (stopTimeoutMs): ${fate}`);
      if (sink.calls > 0)
        this.#log.warn(`${sink.calls} calls have not ended on their aborted signal. ${STILL_RUNNING}`);
    }
    // Without these commits, the next process would take this stop for a crash.
    sink.tasks?.onCleanStop();
    const recorded = Promise.all([sink.intake.guard?.onCleanStop(), sink.untilTasksAreStored()]);
    await isBefore(AbortSignal.timeout(this.#topic.broker ? BROKER_COMMIT_MS : ABORTED_MS), recorded);
    this.#reportLeft(sink);
    return isInTime || unfinished === 0;
  }

  /** Null unless tasks have ended whose outcomes are only in memory. */
  get unstoredOutcomes(): string | null {
    const count = this.#sink?.tasks?.outcomes.held ?? 0;
    if (count === 0) return null;
    const cause = this.#topic.propagator.diskGate?.problemAt('low');
    return `the outcomes of ${count} tasks are not stored${cause ? `, and ${cause}` : ''}`;
  }

  #reportLeft(sink: Sink): void {
    const unstored = this.keepsBacklog && this.unstoredOutcomes;
    if (unstored) this.#log.warn(`tasks that have ended may run again after the next start: ${unstored}`);
    const { inFlight, setAside } = sink;
    const { parked, timers, tasks } = sink.report.status();
    const lost = tasks === undefined || this.keepsBacklog ? 0 : tasks.running + tasks.waiting + tasks.ended;
    if (lost > 0) this.#log.warn(`${lost} tasks are lost, because its topic is in memory`);
    if (this.#state === 'paused' && inFlight > 0)
      this.#log.warn(`it is paused, so ${inFlight} events were not handled`);
    if (this.keepsBacklog ? parked > 0 : setAside > 0)
      this.#log.warn(`${setAside} events are parked or not due yet, and were not handled`);
    if (!this.keepsBacklog && timers > 0)
      this.#log.warn(`the timers of ${timers} keys are lost, because its topic is in memory`);
  }

  warn(text: string): void {
    this.#log.warn(text);
  }

  parked(): readonly ParkedEvent[] {
    return (this.#sink?.report.parkedKeys ?? []).map((parked) => ({
      pipeline: this.name,
      topic: this.topic.name,
      ...parked,
    }));
  }

  async lag(): Promise<number | null> {
    return (await this.#sink?.lag()) ?? null;
  }

  /** Of the processes that share a topic of dead letters, one counts them, so that their counts add up. */
  get countsLetters(): boolean {
    const { intake, topic } = this;
    return !intake?.store.isShared || topic.broker === undefined || intake.partitionOf(0) !== null;
  }

  status(scheduleSigns: HealthSigns = {}): PipelineStatus {
    const condition = this.#generatorCondition();
    const sink = this.#sink?.report.status() ?? NO_SINK;
    const failed = generatorStall(condition.generatorProblem);
    const problem = this.#source === null || this.#state !== 'running' ? null : this.topic.writeProblem;
    const held = this.stages.sink?.orders?.heldTimes(this.name) ?? this.stages.sink?.loop?.clocks?.heldTimes() ?? [];
    const unwritten =
      problem === null ? null : ({ cause: 'commit-waits', detail: `its topic cannot be written: ${problem}` } as const);
    const letter = this.letters.list().at(-1);
    return {
      name: this.name,
      topic: this.topic.name,
      state: this.#state,
      ...condition,
      waiting: this.#supervisor?.waiting ?? 0,
      deadLetters: this.letters.count,
      ...sink,
      signs: {
        ...sink.signs,
        ...scheduleSigns,
        ...(letter && { letterError: pluginMessageOf(letter.cause).slice(0, ERROR_CHARS_MAX) }),
        ...(this.countsLetters && this.letters.setAside > 0 && { setAside: this.letters.setAside }),
      },
      work: sumWork([
        this.#sink === null ? this.#lastWork : sink.work,
        { failed: this.countsLetters ? this.letters.open : 0 },
      ]),
      stall: this.#reprocessStall() ?? sink.stall ?? (condition.generator === 'failed' ? failed : unwritten),
      ...this.#counts(),
      ...this.#partitionCounts(),
      ...(held.length > 0 && { held }),
    };
  }

  #reprocessStall(): PipelineStatus['stall'] {
    if (this.reprocess === null || this.#clock.elapsedMs() - this.reprocess.sinceMs < REPROCESS_MS) return null;
    return { cause: 'commit-waits', detail: `it is being reprocessed: ${this.reprocess.step}` };
  }

  #generatorCondition(): GeneratorCondition {
    const condition: GeneratorCondition = this.#supervisor?.condition ?? {
      generator: this.sourceFault === null ? 'no generator' : 'failed',
      generatorProblem: this.sourceFault,
    };
    if (condition.generatorProblem === null || !this.#abandoned.some(({ isLeftRunning }) => isLeftRunning))
      return condition;
    return { ...condition, generatorProblem: `${condition.generatorProblem}. ${MAY_OVERLAP}` };
  }

  #partitionCounts(): Pick<PipelineStatus, 'partitions'> {
    const { intake, topic } = this;
    if (this.#state === 'closed' || !intake?.store.isShared || !intake.subscription.hasAssignments) return {};
    const all = topic.propagator.partitionCount() ?? 1;
    const loading = intake.loadedShare !== null && { loadedShare: intake.loadedShare };
    return { partitions: { own: intake.partitions.length, all, ...loading } };
  }

  /** The counts of the current stages plus all earlier ones. */
  #counts(): Counts {
    const source = this.stages.source === null ? NO_COUNTS : sourceCounts(this.stages.source);
    return sum(sum(this.#past, source), this.#sink?.counts ?? NO_COUNTS);
  }

  /** Ends the sink and its threads. Idempotent. */
  async close(): Promise<void> {
    this.#state = 'closed';
    this.#source?.resume();
    await this.#sink?.close();
    if (this.reprocess !== null) await this.intake?.close();
  }
}

/** Lets running tasks finish until `late`, and then interrupts them. A task may take a day, so nothing waits for it. */
async function endTasks(sink: Sink, late: AbortSignal, why: 'stop' | 'reload' | 'move'): Promise<void> {
  const { tasks } = sink;
  if (tasks === null) return;
  await isBefore(late, sink.untilTasksFinish());
  if (why === 'stop') tasks.stop();
  else tasks.interrupt(why === 'move' ? 'a topic is being moved' : 'its handler is being replaced');
  await isBefore(AbortSignal.timeout(ABORTED_MS), sink.untilTasksFinish());
  // After a move that fails, the same handler continues.
  if (why !== 'move') tasks.abandon(why);
}

function sourceCounts({ source: { generated }, supervisor: { dropped } }: SourceStage): Counts {
  return { ...NO_COUNTS, generated, dropped };
}

function sum(a: Counts, b: Partial<Counts>): Counts {
  const total = { ...a };
  for (const name of Object.keys(b) as (keyof Counts)[]) total[name] += b[name] ?? 0;
  return total;
}

/** Whether the work finished before the signal was aborted. */
async function isBefore(signal: AbortSignal, work: Promise<unknown>): Promise<boolean> {
  try {
    await raceAbort(work, signal);
    return true;
  } catch (error) {
    if (signal.aborted && error === signal.reason) return false;
    throw error;
  }
}
