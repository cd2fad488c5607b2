/**
 * The last stage of a pipeline: connects the parts of an event's path, and keeps them going.
 *
 *     intake ─▶ scheduler ─▶ executor ⇄ runner
 *                   ▲           │
 *                   │           ▼
 *                 store ◀── committer: effects, events, state, dead letters, waiting events, offsets
 *
 * executor.ts shows what happens to an event. The intake, with its scheduler and its store, outlives the sink in a reload.
 */

import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { DISK_HOLD_MS } from '../../../../core/events/disk/disk-level.ts';
import { type CloudEvent, keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import type { KeySelection } from '../../../../core/events/envelope/key-selection.ts';
import { type Reply, refusal } from '../../../../core/events/results/reply.ts';
import type { BatchWait } from '../../../../core/events/scheduling/batch-wait.ts';
import type { CancelSelection } from '../../../../core/events/scheduling/cancel-marks.ts';
import { STUCK_MS } from '../../../../core/events/scheduling/index-plan.ts';
import type { ParkedSelection, Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import type { LimiterMember } from '../../../../core/events/scheduling/shared-limiter.ts';
import type { TaskStage } from '../../../../core/hooks/key-access.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import { invariant } from '../../../../core/kit/assert.ts';
import { instantOf, type Seams } from '../../../events/shared/seams.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { Recounts } from '../../../kit/test-checks.ts';
import type { HandlingConfig } from '../../base/config/pipeline-config.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { EntryKeyFinders } from '../../base/handler/handler-runner.ts';
import { IS_IN_BACKOFF, TASK_STAGE } from '../../base/handler/key-reads.ts';
import type { Outcome, StepName } from '../../base/handler/outcome.ts';
import { StartGate, type StartGateOptions } from '../../base/memory/start-gate.ts';
import type { SinkCounts } from '../../base/pipeline-status.ts';
import type { Topics } from '../../base/topics/topics.ts';
import { Committer, type Replies } from '../../event-path/commit/committer.ts';
import { keyRecords } from '../../event-path/commit/key-records.ts';
import type { DeadLetters } from '../../event-path/dead-letters/dead-letters.ts';
import { WaitingLetters } from '../../event-path/dead-letters/waiting-letters.ts';
import { Duplicates } from '../../event-path/duplicates.ts';
import { Executor, type ReleaseMode } from '../../event-path/executor.ts';
import type { Intake, IntakeReader } from '../../event-path/intake/intake.ts';
import type { TimelineWriter } from '../../event-path/timeline-writer.ts';
import { Cancels } from '../../key-features/cancels.ts';
import { eraseInSink } from '../../key-features/erase-in-sink.ts';
import { ErasedUnread } from '../../key-features/erased-unread.ts';
import { KeyEntries } from '../../key-features/key-entries.ts';
import { problemLabels } from '../../key-features/problem-labels.ts';
import { RunEngine } from '../../key-features/run-engine.ts';
import { lookUpTopics } from '../../key-features/task-requests/look-up-topics.ts';
import type { RequestPeers } from '../../key-features/task-requests/request-peers.ts';
import { StoredReplies } from '../../key-features/task-requests/stored-replies.ts';
import { TaskRequests } from '../../key-features/task-requests/task-requests.ts';
import { WITHDRAWALS, withdrawalCheck } from '../../key-features/task-requests/withdrawals.ts';
import { hasBackoff, stageOf } from '../../key-features/tasks/task-stage.ts';
import { taskCountsOf, UNDECLARED } from '../../key-features/tasks/task-status.ts';
import { Tasks } from '../../key-features/tasks/tasks.ts';
import { fairnessOf } from '../../key-features/tenants/fairness.ts';
import { TaskBars } from '../../key-features/unhandled/task-bars.ts';
import { batchWaitOf } from './batch-settings.ts';
import { DiskHold } from './disk-hold.ts';
import { FlowMonitor } from './flow-monitor.ts';
import { LingeringEvents } from './lingering-events.ts';
import { type ReportOptions, SinkReport } from './sink-status.ts';
import { WorkMeter } from './work-meter.ts';

/** An alarm set for later than this fires early and checks again: delayed events wait for wall time, and the clock may be set. */
const ALARM_MAX_MS = 60_000;
/** How often operators can act because time has passed. */
export const TICK_MS = 1000;
/** After a tick that emits this many events, the next one follows immediately. */
const TICK_EVENTS = 200;
/** How often a drain checks for remaining events while none arrive. */
const LAG_MS = 20;
/** The lag includes stored events, so it waits this long for them to be loaded. */
const LOAD_WAIT_MS = 1000;

interface SinkOptions extends StartGateOptions, ReportOptions {
  /** The step to blame for failures that name no plugin. */
  readonly step: StepName;
  readonly handler: HandlingConfig;
  readonly timeoutMs: number;
  readonly inFlightMax: number;
  readonly intake: Intake;
  readonly writer: TransactionWriter;
  readonly topics: Topics;
  readonly letters: DeadLetters;
  readonly replies: Replies;
  readonly peers: RequestPeers;
  readonly hasStreamReader: (key: string) => boolean;
  readonly areTasksPaused: () => boolean;
  readonly timeline: TimelineWriter;
  readonly hooks: HookTable;
  readonly seams: Seams;
}

/** What most parts of a sink need. */
interface PartOptions extends SinkOptions {
  readonly bars: TaskBars;
  readonly gate: StartGate;
  readonly commits: Pick<Committer, 'add' | 'release'>;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

/** What the steps of one `onChange` tell later steps. */
interface Pass {
  waitsForDisk: boolean;
  mayStart: boolean;
  isBlocked: boolean;
  indexMs: number | null;
}

/** What a part does after every change. */
interface SinkStep {
  step?(now: Instant, pass: Pass): void;
  /** Milliseconds until it has something to do; null if it waits for no time. Called after all steps. */
  waitMs?(now: Instant, pass: Pass): number | null;
}

export class Sink implements IntakeReader {
  readonly intake: Intake;
  /** Null unless the handler declares them. */
  readonly tasks: Tasks | null;
  readonly requests: TaskRequests | null;
  readonly replies: StoredReplies;
  readonly work: WorkMeter;
  readonly erasedUnread: ErasedUnread;
  readonly lingering: LingeringEvents;
  readonly batchWait: BatchWait | null;
  readonly bars: TaskBars;
  /** Null unless the handler is a job or a workflow. */
  readonly runs: RunEngine | null;
  readonly report: SinkReport;
  /** Null until a dead letter finds no topic. */
  waitingLetters: WaitingLetters | null = null;
  isAttached = false;
  isPaused = false;
  #options: SinkOptions;
  readonly #scheduler: Scheduler;
  readonly #executor: Executor;
  readonly #committer: Committer;
  readonly #monitor: FlowMonitor;
  readonly #duplicates: Duplicates;
  readonly #cancels: Cancels;
  readonly #entries: KeyEntries;
  readonly #gate: StartGate;
  readonly #disk: DiskHold;
  readonly #steps: readonly SinkStep[];
  /** Default: the handler's limiter, if it has one. */
  readonly #limiterOf: (name?: string) => LimiterMember | null;
  readonly #closing = sharedAbort();
  readonly #recounts = new Recounts(1 / 4);
  #alarm: { readonly atMs: number; readonly abort: AbortController } | null = null;
  /** `intake.loads` as `#followLoads` last saw it. */
  #loads = 0;
  /** What the time-based work of operators is doing. */
  #tick: 'waiting' | 'due' | 'running' = 'waiting';
  /** Operators start nothing meanwhile. */
  #isErasingEntries = false;
  /** The calls of `untilHandlersFinish` that wait. */
  #quietWaits = 0;
  /** Resolvers of promises that wait for the next change. */
  #waiting: (() => void)[] = [];

  constructor(options: SinkOptions) {
    const { pipeline, intake, handler, view, runner, seams } = options;
    const { scheduler, store } = intake;
    const { signal } = this.#closing;
    const onChange = (): void => this.onChange();
    const isPaused = (): boolean => this.isPaused;
    const isRunning = (): boolean => this.isRunning;
    this.intake = intake;
    this.#options = options;
    this.#scheduler = scheduler;

    const user = { pipeline, start: onChange, signal };
    const stopsTasks = runner.tasks && view?.stopsTasks?.bind(view);
    this.#limiterOf = (name = handler.limiter) => (name === undefined ? null : options.limiters.memberOf(name, user));
    this.#duplicates = new Duplicates((name) => store.noteOf(name), options.replies.dedupeMs);
    this.#gate = new StartGate({ ...options, signal });
    this.#entries = new KeyEntries(store, signal);
    this.bars = new TaskBars({ intake, stopsTasks, seams, signal, onChange });

    const common = this.#partOptions(onChange);
    this.tasks = this.#newTasks(common);
    this.replies = new StoredReplies({ ...common, isPaused });
    this.requests = this.tasks && new TaskRequests({ ...common, isPaused, tasks: this.tasks, replies: this.replies });
    this.runs = this.#newRuns(common, isPaused);
    this.#disk = new DiskHold({ ...common, tasks: this.tasks });
    this.#committer = this.#newCommitter(common);
    this.#cancels = new Cancels({ intake, runner, commits: this.#committer, seams, isRunning, onChange });
    this.erasedUnread = new ErasedUnread({ intake, commits: this.#committer, seams, isRunning, onChange });
    this.lingering = new LingeringEvents(common);
    this.batchWait = batchWaitOf(options);
    this.#executor = this.#newExecutor(onChange);

    const parts = { executor: this.#executor, committer: this.#committer, disk: this.#disk };
    this.report = new SinkReport(this, { ...common, ...parts });
    this.#monitor = new FlowMonitor({ flow: this, runner, scheduler, seams, signal, onChange });
    this.work = new WorkMeter({ sink: this, runner, clock: seams.clock });
    this.#steps = this.#listSteps().filter((step) => step !== null);
    this.#serveHandler();
  }

  #partOptions(onChange: () => void): PartOptions {
    return {
      ...this.#options,
      bars: this.bars,
      gate: this.#gate,
      // The committer is created after the parts that it asks for records.
      commits: {
        add: (commit) => this.#committer.add(commit),
        release: (commit) => this.#committer.release(commit),
      },
      signal: this.#closing.signal,
      onChange,
    };
  }

  #newTasks(common: PartOptions): Tasks | null {
    const { tasks: sent, main } = common.runner;
    if (!sent || !main) return null;
    return new Tasks({ ...common, retry: common.handler.retry, sent, main, limiterOf: this.#limiterOf });
  }

  #newRuns(common: PartOptions, isPaused: () => boolean): RunEngine | null {
    const { tasks } = this;
    const kind = common.view?.runs;
    if (kind === undefined || tasks === null) return null;
    const ends = () => this.#cancels.ends();
    return new RunEngine({ ...common, kind, tasks, isPaused, ends, nextChange: () => this.#change() });
  }

  #newCommitter(common: PartOptions): Committer {
    const { pipeline, intake, hasState, limiters, hooks, timeline } = common;
    const parts = [
      ...(this.tasks === null ? [] : [limiters.taskCheck, WITHDRAWALS]),
      problemLabels(pipeline, intake.store, hooks.problem, common.view),
      ...(this.runs === null ? [] : [this.runs.failed]),
      keyRecords(intake.store, this.#gate),
      ...(this.tasks?.parts ?? []),
      ...(hasState ? [this.#entries] : []),
      ...(this.runs?.parts ?? []),
      this.#duplicates,
      this.replies,
      timeline,
    ];
    const { otherPools } = common.peers;
    return new Committer({
      ...common,
      room: this.#disk.room,
      parts,
      lookUpTopics: otherPools && ((group) => lookUpTopics(group, otherPools, common.view?.runs)),
      address: (commit) => this.requests?.address(commit),
      holds: (commit) => this.tasks?.eager.holds(commit) === true,
      listener: () => this.#executor,
    });
  }

  /** Responds to what the handler's calls ask, and takes their outcomes. */
  #serveHandler(): void {
    const { runner, view, seams } = this.#options;
    const { tasks: sent, main } = runner;
    const { mirror, keys } = this.intake.store;
    if (main !== undefined) this.#entries.serve(main, view);
    main?.serve(TASK_STAGE, ({ key, name }) => mirror.whenReady(() => this.stageOf(key, name)));
    main?.serve(IS_IN_BACKOFF, (task) => mirror.whenReady(() => hasBackoff(this.intake, task, seams.clock.now())));
    if (sent) sent.isLatest = (key, record) => mirror.attempt(() => keys.latest(key)) === record;
    runner.listen((outcomes) => this.#onOutcomes(outcomes));
  }

  #onOutcomes(outcomes: readonly Outcome[]): void {
    if (this.#closing.signal.aborted) return;
    const { outage } = this.#executor;
    try {
      this.#executor.onOutcomes(outcomes);
    } catch (error) {
      if (!this.intake.haltIfBug(error)) throw error;
      return;
    }
    if (outage === null && this.#executor.outage !== null) this.#monitor.look();
    this.onChange();
  }

  #newExecutor(onChange: () => void): Executor {
    const { pipeline, step, intake, handler, hasState, runner, hooks, timeline, peers, seams } = this.#options;
    const { scheduler, store, guard } = intake;
    const startOn = this.#options.view?.runs?.startRules.startOn;
    const info = { pipeline, topic: intake.topic.name, ...(startOn !== undefined && { startOn }) };
    const observer = (hook: HookTable['handling' | 'handled']) => {
      const call = (events: readonly CloudEvent[]): void => hook.call(events, info);
      return () => (hook.isUsed() ? call : null);
    };
    return new Executor({
      pipeline,
      step,
      policy: handler,
      partitions: () => intake.topic.propagator.partitionCount() ?? undefined,
      scheduler,
      runner,
      commits: this.#committer,
      keys: hasState ? store.keys : null,
      store: store.mirror,
      gate: this.#gate,
      guard,
      duplicates: this.#duplicates,
      timeline,
      tasks: this.tasks ?? undefined,
      lingering: this.lingering,
      waitingLetters: () => (this.waitingLetters ??= this.#newWaitingLetters(onChange)),
      batchWait: this.batchWait,
      isWithdrawn: withdrawalCheck(peers, this.tasks === null ? 'all' : 'redriven', onChange),
      hooks,
      view: this.#options.view,
      observers: { starting: observer(hooks.handling), handled: observer(hooks.handled) },
      seams,
      onChange,
    });
  }

  #newWaitingLetters(onChange: () => void): WaitingLetters {
    return new WaitingLetters({
      ...this.#partOptions(onChange),
      scheduler: this.#scheduler,
      isPaused: () => this.isPaused,
      onError: (error) => void this.intake.haltIfBug(error), // otherwise it has closed
    });
  }

  /** The name by which requests address it. */
  get replyTopic(): string {
    return this.#options.replies.topic;
  }

  /** Whether it is started and not closed. It may be paused. */
  get isRunning(): boolean {
    return this.isAttached && !this.#closing.signal.aborted;
  }

  /** Aborted when it closes, or another sink takes over. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get limits(): HandlingConfig['limits'] {
    return this.#options.handler.limits;
  }

  get settling(): number {
    return this.#committer.settling;
  }

  get counts(): SinkCounts {
    const { counts } = this.#executor;
    const { restarts, calls, totalMs, inner } = this.#options.runner.load;
    const retried = counts.retried + (inner?.retried ?? 0);
    return { ...counts, retried, threadRestarts: restarts, calls, callsMs: totalMs };
  }

  /** Events in flight, excluding parked and delayed ones. */
  get inFlight(): number {
    return this.#scheduler.held - this.#asideInMemory + this.settling + this.intake.arriving;
  }

  /** Parked and delayed events. */
  get setAside(): number {
    return this.#asideInMemory + this.intake.feed.counts.delayed;
  }

  get #storedDue(): number {
    return this.#scheduler.storedDue + this.intake.feed.backlog.size;
  }

  get #asideInMemory(): number {
    const { parked, blocked, delayed } = this.#scheduler.counts;
    return parked + blocked + delayed;
  }

  /** Events that are being handled, or whose results are not committed yet. */
  get unfinished(): number {
    return this.#scheduler.out;
  }

  /** The running calls of its handler and its tasks. */
  get calls(): number {
    return this.#options.runner.load.running + (this.tasks?.attempts.size ?? 0);
  }

  /** Events that are due and not finished; null if the propagator cannot tell, or fails. */
  async lag(): Promise<number | null> {
    const { intake } = this;
    if (intake.loadingSinceMs !== null) {
      await Promise.race([intake.loaded(), pause(LOAD_WAIT_MS, undefined, { ref: false })]);
      if (intake.loadingSinceMs !== null) return null;
    }
    try {
      const lag = await intake.subscription.lag();
      return lag === null ? null : lag + this.#storedDue;
    } catch {
      return null;
    }
  }

  /** Attaches it to the intake, and lets events flow. */
  run(): void {
    // The halt outlives a reload, like the scheduler.
    if (this.intake.halted !== null) return void this.close().catch(() => {}); // the stop closes it again
    const { handler, inFlightMax, timeoutMs, hasState, runner, replies, seams } = this.#options;
    const { setAsideMax, stateMiB, backlogMiB } = handler;
    const { order: by, limits } = runner;
    this.isAttached = true;
    this.#executor.activeMs = seams.clock.elapsedMs();
    const fairness = fairnessOf(handler, runner, seams.log);
    const flow = { inFlightMax, setAsideMax, stateMiB, backlogMiB, fairness, timeoutMs, replyTopic: replies.topic };
    const onErased = (deliveries: readonly Delivery[]): void => this.#onErased(deliveries);
    // With tasks, the limiter counts those. After operators, the handler's stage has it.
    const shared = this.tasks === null && by === 'key' ? this.#limiterOf() : null;
    this.intake.attach(this, {
      ...flow,
      onErased,
      by,
      limits,
      shared,
      hasTimers: hasState,
      startOn: runner.startOn,
      stopTimeoutMs: handler.stopTimeoutMs,
      hasTasks: this.tasks !== null,
      expiryTimer: this.runs?.expiryTimer,
    });
    if (this.#options.view !== undefined) this.#followKeys();
    this.intake.store.reveal = (key) => (this.isRunning ? this.tasks?.reveal(key) : undefined);
    // A pause may have come during the reload that has created this sink.
    this.tasks?.followPause();
    if (runner.tick !== undefined) void this.#keepTicking();
    this.onChange();
  }

  /**
   * Tells the task bars and the readers of a key when its events arrive and finish. They cannot learn that from the store, because it
   * changes no record.
   */
  #followKeys(): void {
    const { topic, store } = this.intake;
    const onPublished = (events: readonly CloudEvent[]): void => {
      for (const event of events) {
        const key = keyOf(event);
        if (key === null) continue;
        this.bars.onPublished(key, event);
        store.touch(key, 'published');
      }
    };
    topic.listeners.add(onPublished);
    this.#scheduler.onFinished = ({ delivery }) => this.#onFinished(delivery);
    this.#closing.signal.addEventListener('abort', () => {
      topic.listeners.delete(onPublished);
      this.#scheduler.onFinished = null;
    });
  }

  #onFinished(delivery: Delivery): void {
    const { key } = delivery;
    if (key === null) return;
    this.bars.onFinished(key);
    this.runs?.decisions.onFinished(delivery);
    this.intake.store.touch(key, 'finished');
  }

  /** Takes a new `concurrency` and new `limits`, and interrupts nothing. */
  setLimits({
    concurrency,
    handler,
    inFlightMax,
  }: Pick<SinkOptions, 'handler' | 'inFlightMax'> & { readonly concurrency: number }): void {
    const { runner, seams } = this.#options;
    const { limits } = handler;
    this.#options = { ...this.#options, handler, inFlightMax };
    runner.setLimits({ concurrency, limits });
    // Otherwise `run` passes them on.
    if (this.isAttached)
      this.intake.setLimits({ inFlightMax, limits: runner.limits, fairness: fairnessOf(handler, runner, seams.log) });
    this.tasks?.setLimits({ slots: runner.load.slots, limits });
    this.onChange();
  }

  /** Starts nothing and pulls nothing until `resume`; running handlers finish. Idempotent. */
  pause(): void {
    this.isPaused = true;
    this.#options.runner.recall();
    this.tasks?.recall();
  }

  resume(): void {
    this.isPaused = false;
    this.onChange();
  }

  /** Aborts the signals of running events when the stop timeout expires. Failures after that don't count as attempts. */
  abortRunning(): void {
    this.#executor.isAborting = true;
    this.#options.runner.abort(() => true, 'the pipeline is stopping, and stopTimeoutMs has passed');
    this.tasks?.stop();
  }

  /** Releases poison events, so that the events behind them continue. @returns how many matched, once that is committed */
  async release(selection: ParkedSelection, mode: ReleaseMode): Promise<number> {
    this.intake.dropReassigned();
    let over = 0;
    const count = this.#executor.release(selection, mode, () => (over += 1));
    this.intake.guard?.onReleased();
    this.onChange();
    await this.#until(() => mode === 'retry' || over === count);
    return count;
  }

  /** @returns how many events it held, once the cancel is durable; null if it cannot cancel now, and has done nothing */
  async cancel(selection: CancelSelection): Promise<number | null> {
    if (this.intake.halted !== null) throw this.intake.halted;
    const ends = this.isRunning ? await this.#cancels.ends() : null;
    if (ends === null || !this.isRunning) return null;
    const outcomes: boolean[] = [];
    const count = this.intake.store.mirror.attempt(() =>
      this.#cancels.cancel(selection, ends, (isCommitted) => outcomes.push(isCommitted)),
    );
    if (count === undefined) return null;
    await this.#until(() => outcomes.length > 0);
    if (outcomes[0] === true) return count;
    throw new Error(
      'the cancel was not stored, because the pipeline was closed or its commit was refused: see the log',
    );
  }

  followDecisions(): void {
    this.runs?.decisions.follow().catch((error: unknown) => this.intake.haltIfBug(error)); // otherwise it has closed
  }

  /** The committed reply to a request with `onDuplicate`; null if this process knows none. */
  earlierReply(replyId: string): Reply | null {
    return this.intake.store.mirror.attempt(() => this.#duplicates.replyTo(replyId)) ?? null;
  }

  stageOf(key: string, name: string): TaskStage {
    return this.tasks === null ? 'waiting' : stageOf(this.tasks, this.intake, key, name);
  }

  hasReplied(replyId: string): boolean {
    return this.intake.store.mirror.attempt(() => this.#duplicates.hasReplied(replyId)) ?? false;
  }

  get entryKeyFinders(): EntryKeyFinders | undefined {
    return this.#options.runner.entryKeyFinders;
  }

  /** Ends the events of these keys, and deletes their records. Close the intake's gate first. Resolves early on closing. */
  async erase(keys: KeySelection): Promise<void> {
    const { runner } = this.#options;
    this.#isErasingEntries = runner.erase !== undefined;
    this.tasks?.onErasing(keys);
    try {
      if (this.#isErasingEntries) await this.#until(() => this.unfinished === 0 && this.#tick !== 'running');
      await eraseInSink(keys, {
        intake: this.intake,
        runner,
        executor: this.#executor,
        commits: this.#committer,
        view: this.#options.view,
        signal: this.#closing.signal,
        clock: this.#options.seams.clock,
        onDropped: (deliveries) => this.#onErased(deliveries),
        nextChange: () => {
          this.onChange();
          return this.#change();
        },
      });
      if (this.intake.halted !== null) throw this.intake.halted;
      this.#options.replies.onErased(keys);
      this.report.eraseMessages();
    } finally {
      this.#isErasingEntries = false;
      this.#disk.room.forget();
      this.tasks?.onErasing(null);
      this.onChange();
    }
  }

  /** Their errors don't go to the reply topic, because they would have the key there. */
  #onErased(deliveries: readonly Delivery[]): void {
    this.#executor.counts.skipped += deliveries.length;
    for (const one of deliveries) this.#onFinished(one);
    const refusals = deliveries.flatMap((one) => refusal(one, 'cancelled', 'its key was erased').replies ?? []);
    for (const reply of refusals) this.#options.replies.deliver(reply);
    this.replies.refuse(refusals).catch(() => {}); // closed
  }

  /**
   * Resolves once nothing is in progress here and nothing waits in the propagator, or on closing. Ignores parked and delayed
   * events.
   */
  untilIdle(): Promise<void> {
    if (this.batchWait === null) return this.#untilIdle();
    const waitAgain = this.batchWait.suspend();
    this.onChange();
    return this.#untilIdle().finally(waitAgain);
  }

  async #untilIdle(): Promise<void> {
    const { seams, hasState } = this.#options;
    const { intake } = this;
    const { signal } = this.#closing;
    const isBusy = (): boolean =>
      this.inFlight > 0 ||
      intake.feed.hasBacklog ||
      !this.#isQuiet ||
      (this.tasks?.isStopped === false && !this.tasks.isPaused && taskCountsOf(intake).open > 0) ||
      intake.loadingSinceMs !== null ||
      intake.feed.waitMs(instantOf(seams.clock)) === 0 ||
      (hasState && this.#scheduler.counts.overdue > 0 && (this.#scheduler.timers.hasReleased || intake.hasRoom));
    while (!signal.aborted) {
      // One turn of the event loop lets a pull resolve if a propagator in memory has events.
      await nextTurn();
      const isAtRest = !isBusy() && intake.isStarted && intake.isAtRest;
      // A durable propagator may have events that it has not fetched or handed out yet. Its lag includes them.
      const lag = isAtRest ? ((await this.lag()) ?? 0) : Infinity;
      if (lag <= this.#scheduler.creditsAside + this.#storedDue && !isBusy())
        return await this.#committer.saveOffsets();
      if (isBusy() || (this.isPaused && !isAtRest)) await this.#change();
      else if (isAtRest) await seams.clock.wait(LAG_MS, signal).catch(() => {}); // closed
    }
  }

  /** Resolves once no event is running or being committed, or on closing. Waiting events stay. */
  async untilHandlersFinish(): Promise<void> {
    this.#quietWaits += 1;
    await this.#until(() => this.#isQuiet);
    await this.#committer.saveOffsets();
    this.#quietWaits -= 1;
  }

  /**
   * A paused sink still commits: timeouts of requests, for example, or backoffs after a change of the clock. This stops those too,
   * until `endHold` (E110). Resolves once the last transaction is over, or on closing.
   */
  async hold(): Promise<void> {
    this.#committer.isSuspended = true;
    await this.untilHandlersFinish();
  }

  endHold(): void {
    this.#committer.isSuspended = false;
    this.onChange();
  }

  /** Resolves once the outcomes, interruptions and retries of tasks are committed, or on closing. */
  async untilTasksAreStored(): Promise<void> {
    const isStored = (): boolean => !this.tasks?.outcomes.held && !this.tasks?.attempts.hasUpdates(() => true);
    await this.#until(() => this.#committer.isSuspended || isStored());
  }

  /** Resolves once no task is running, or on closing. */
  async untilTasksFinish(): Promise<void> {
    await this.#until(() => !this.tasks?.attempts.size);
  }

  /** Stops for good, and leaves the intake to another sink. The caller pauses this one first, and closes it afterwards. */
  async handOver(): Promise<void> {
    while (!this.#isQuiet && !this.#closing.signal.aborted) await this.untilHandlersFinish();
    if (this.isAttached) this.intake.detach();
    this.isAttached = false;
    this.#closing.abort(new Error('another sink takes over'));
    this.#wake();
  }

  /** Running events end with their thread. Closes the intake too, if it is attached. Idempotent. */
  async close(): Promise<void> {
    const { runner, writer } = this.#options;
    this.#closing.abort(this.intake.halted ?? new Error('the pipeline was closed'));
    this.#alarm?.abort.abort();
    this.#monitor.close();
    this.#wake();
    if (this.isAttached) await this.intake.close();
    writer.close();
    await runner.close();
  }

  onMarks(): void {
    this.#cancels.stop(({ delivery, stored }) => this.#scheduler.marks.cover(delivery, stored));
  }

  onLeaving(): void {
    this.tasks?.onLeaving();
    this.#options.runner.recall();
  }

  onDropped(partition: number): void {
    const { runner } = this.#options;
    runner.recall();
    const reason = `partition ${partition} has moved, or was assigned again`;
    runner.abort(({ status }) => status === 'revoked', reason);
    this.tasks?.onDropped(reason);
    if (this.runs?.decisions.isOpen) this.followDecisions();
  }

  /** Does everything that can be done now. Every change ends here. */
  onChange(): void {
    if (!this.isRunning) return;
    try {
      if (this.#recounts.isDue()) this.#recount();
      this.#runSteps();
    } catch (error) {
      if (!this.intake.haltIfBug(error)) throw error;
    }
  }

  #recount(): void {
    this.#recounts.onChecked(this.#scheduler.checkAll());
    if (this.unfinished > 0 || !this.#committer.isIdle || this.#committer.retrying > 0) return;
    const uncommitted = this.intake.store.keys.size;
    invariant(uncommitted === 0, 'E83: a key has uncommitted state only while a commit waits', { uncommitted });
  }

  #runSteps(): void {
    const { intake } = this;
    const now = instantOf(this.#options.seams.clock);
    const pass: Pass = { waitsForDisk: false, mayStart: false, isBlocked: false, indexMs: null };
    let waitMs = Infinity;
    for (const one of this.#steps) one.step?.(now, pass);
    for (const one of this.#steps) waitMs = Math.min(waitMs, one.waitMs?.(now, pass) ?? Infinity);
    this.#setAlarm(waitMs, now);
    const isWaiting = intake.loadingSinceMs !== null || this.#monitor.hasLogged || this.#scheduler.counts.overdue > 0;
    if (!this.#isQuiet || isWaiting || (!this.isPaused && !intake.hasRoom)) this.#monitor.watch();
    this.#wake();
  }

  /** The steps of `onChange`, in order. Null stands for a part that this pipeline does not have. */
  #listSteps(): readonly (SinkStep | null)[] {
    const { intake, tasks } = this;
    const { scheduler } = intake;
    return [
      // Take what is due. Also while it is paused, so that timers keep their place among the events.
      intake.feed,
      this.bars,
      tasks && { step: (now) => this.#takeDueTasks(now) },
      { step: (now) => scheduler.wake(now), waitMs: (now) => scheduler.waitMs(now) },
      { step: () => intake.markTimers() },
      // Start events, then tasks.
      this.lingering,
      { step: () => this.#gate.step(), waitMs: (now) => this.#gate.nextMs - now.elapsedMs },
      { step: (now, pass) => this.#start(now, pass), waitMs: (_, pass) => (pass.waitsForDisk ? DISK_HOLD_MS : null) },
      this.batchWait,
      intake.guard,
      tasks && { step: (now) => tasks.order.step(this.isPaused || tasks.isPaused, now.elapsedMs) },
      tasks,
      // Clean up, and make room.
      { step: () => this.#followLoads() },
      this.#cancels,
      this.erasedUnread,
      ...(this.runs?.steps ?? []),
      { step: (now, pass) => this.#makeRoom(now, pass), waitMs: (_, pass) => (pass.isBlocked ? STUCK_MS : null) },
      // Commit, and pull. At an `indexMs` of 0, the committer is already working on it.
      { step: (_, pass) => this.#commit(pass), waitMs: (_, pass) => pass.indexMs || null },
      { step: () => intake.pullIfRoom() },
    ];
  }

  #takeDueTasks(now: Instant): void {
    // Each reply or replaced task needs a commit, so many of them would hold up a reload or a stop. They stay stored meanwhile.
    const mayEnd = !this.isPaused || this.#quietWaits === 0;
    this.tasks?.takeDue(now, mayEnd);
    if (mayEnd) this.requests?.step();
  }

  #start(now: Instant, pass: Pass): void {
    const allowed = this.#disk.step(now.elapsedMs);
    const isOpen = !this.isPaused && !this.#entries.isFull && !this.#isErasingEntries;
    pass.waitsForDisk = allowed !== 'everything';
    pass.mayStart = isOpen && !pass.waitsForDisk;
    if (isOpen && allowed !== 'nothing' && this.#tick === 'waiting') this.#executor.start(now);
    if (pass.mayStart && this.#tick === 'due') this.#tickWhenQuiet();
    this.#executor.settleExpired();
  }

  /** Moves waiting events to the index, so that the events behind them can be read. */
  #makeRoom(now: Instant, pass: Pass): void {
    // In the index, cancels would count as a backlog, which such a disk holds.
    if (!pass.waitsForDisk && !this.#disk.isCritical) this.intake.readAhead(now);
    else this.#scheduler.fair?.postponeShelving(now.elapsedMs);
    pass.isBlocked = !this.isPaused && this.#isBlocked;
    if (pass.isBlocked) this.#scheduler.relieve(now.elapsedMs, this.#options.runner.load.meanMs ?? 0);
  }

  #commit(pass: Pass): void {
    // Before `run`: a wait that ends right after it would neither start a commit nor set the alarm.
    pass.indexMs = this.#committer.index.waitMs();
    this.#committer.run();
  }

  /** Acts if partitions have arrived, or this sink is new. */
  #followLoads(): void {
    if (this.#loads === this.intake.loads) return;
    const { open, ended, requests = [] } = taskCountsOf(this.intake);
    this.#loads = this.intake.loads;
    this.followDecisions();
    this.replies.sweep();
    this.requests?.onLoaded();
    for (const { requests } of this.#options.peers.all()) requests?.follow();
    const count = requests.reduce((sum, [, some]) => sum + some, open + ended);
    if (this.tasks === null && count > 0) this.#options.seams.log.warn(`${count} tasks wait: ${UNDECLARED}`);
  }

  get #isQuiet(): boolean {
    if (!this.isAttached) return true;
    if (!this.#committer.isIdle) return false;
    return (
      this.#committer.isSuspended ||
      (this.unfinished === 0 && this.#tick !== 'running' && this.tasks?.isQuiet !== false)
    );
  }

  /** Whether slots are idle because a few keys, or failing ones, hold all the credits. */
  get #isBlocked(): boolean {
    const { index, counts } = this.#scheduler;
    const mayRelieve = index.hasLongQueues || (index.takesQueues && counts.retrying > 0);
    if (!mayRelieve || this.#scheduler.ready > 0 || this.intake.hasRoom) return false;
    const { running, slots } = this.#options.runner.load;
    return running < slots;
  }

  /** One timer, for whatever comes next. One that fires too early does no harm. */
  #setAlarm(waitMs: number, { elapsedMs }: Instant): void {
    if (waitMs !== Infinity && this.#alarm !== null && this.#alarm.atMs <= elapsedMs + waitMs + 0.5) return;
    this.#alarm?.abort.abort(null);
    this.#alarm = null;
    if (waitMs === Infinity) return;
    const alarm = { atMs: elapsedMs + waitMs, abort: new AbortController() };
    this.#alarm = alarm;
    this.#options.seams.clock.wait(Math.min(ALARM_MAX_MS, waitMs), alarm.abort.signal, waitMs).then(
      () => {
        if (this.#alarm === alarm) this.#alarm = null;
        this.onChange();
      },
      () => {}, // replaced, or closed
    );
  }

  async #keepTicking(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      await this.#options.seams.clock.wait(TICK_MS, signal).catch(() => {}); // closed
      // A tick whose dead letter has no topic would otherwise call the handler again each second.
      if (this.#tick === 'waiting' && !this.waitingLetters?.hasBatches) this.#tick = 'due';
      this.onChange();
    }
  }

  /** A tick runs alone: it builds on what is committed, and later batches build on it. */
  #tickWhenQuiet(): void {
    if (this.unfinished > 0) return;
    this.#tick = 'running';
    void this.#options.runner.tick?.().then((outcome) => {
      if (outcome === null || this.#closing.signal.aborted) this.#tick = 'waiting';
      else {
        this.#executor.commitResult(outcome, (isCommitted) => {
          // Much was due, so there may be more.
          this.#tick = isCommitted && (outcome.result.events?.length ?? 0) >= TICK_EVENTS ? 'due' : 'waiting';
        });
      }
      this.onChange();
    });
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds() && !this.#closing.signal.aborted) await this.#change();
  }

  /** Calls the listener once at the next change, however often it is passed until then. */
  watchOnce(listener: () => void): void {
    if (!this.#waiting.includes(listener)) this.#waiting.push(listener);
  }

  /** Resolves at the next change. */
  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    if (this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}
