/**
 * Brings a pipeline's events into its scheduler: it is the member of the consumer group, loads the partitions that it gets, and pulls as
 * many deliveries as there are credits.
 *
 * When a partition arrives, the store catches up and its waiting events are restored before any of its deliveries is taken (E82). One that leaves
 * takes everything with it. Beside other processes, it joins the group only once its store is loaded (E356). The intake outlives reloads, with its scheduler and its store: one sink at a time is attached to it. So a
 * new handler neither moves partitions, nor loses an event or a backoff (E38).
 *
 * Credits bound it: at most `inFlightMax` deliveries have uncommitted offsets, plus `setAsideMax` that are parked or delayed.
 * So a slow handler, or an unavailable ensemble, stops the pulling; the propagator fills up, and the generator waits.
 *
 * For operators, it joins ordinary events into ranges, and leaves those of the event log undecoded while nothing has to see them (E641).
 *
 * A *credit* is room for one such delivery. A key's *home* is the partition that has its records, and a *note* is a named record there.
 */

import { getHeapStatistics } from 'node:v8';
import { parseMark } from '../../../../core/compat/old-records.ts';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import type { KeyMatcher } from '../../../../core/events/envelope/key-selection.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { ERASE_NOTES } from '../../../../core/events/erase/erase-marks.ts';
import { countIn, EventRange, inRanges, withoutRanges } from '../../../../core/events/records/event-range.ts';
import { deliveryFor } from '../../../../core/events/results/redrive.ts';
import { takeRequest } from '../../../../core/events/results/reply.ts';
import { CANCEL_NOTES } from '../../../../core/events/scheduling/cancel-marks.ts';
import { Scheduler, type SchedulerSettings } from '../../../../core/events/scheduling/scheduler.ts';
import type { PartitionLoad } from '../../../../core/events/scheduling/task-retry.ts';
import type { KeyAddress } from '../../../../core/events/scheduling/timers.ts';
import type { Note, WaitingEvent } from '../../../../core/events/state/record-format.ts';
import { loadIdOf } from '../../../../core/events/tasks/release-note.ts';
import { InvariantViolation } from '../../../../core/kit/assert.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { PieceSize } from '../../../../core/kit/piece-size.ts';
import { instantOf, type Seams } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { EndlessLoop, TURN_MS } from '../../../kit/take-turn.ts';
import { reportToTests } from '../../../kit/test-checks.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { CrashGuard } from '../crashes/crash-guard.ts';
import { EventSuspects, type SuspectsPlace } from '../crashes/event-suspects.ts';
import { EndMarks } from './end-marks.ts';
import { finishPartition, type LeavingEvents, type LeavingTasks } from './handover.ts';
import type { HomeWriterOptions } from './home-writer.ts';
import { Homes } from './homes.ts';
import { keepUp } from './keep-up.ts';
import { KeyGate } from './key-gate.ts';
import { StoreFeed } from './store-feed.ts';

/** However long events take to decode, a pull may have this many. */
const PULL_EVENTS_MIN = 32;
/** After a pull has failed. */
const PULL_AGAIN_MS = 5000;
/** The store counts as loaded once it catches up within this time, or has tried so often. */
const CAUGHT_UP = { withinMs: 1000, tries: 5 };
const MIB = 1024 * 1024;
/** Whatever `stateMiB` says, a pipeline takes no more of the heap than this. */
const HEAP_SHARE_MIB = Math.floor(getHeapStatistics().heap_size_limit / 4 / MIB);

interface IntakeOptions {
  /** The pipeline's stored name. */
  readonly pipeline: string;
  readonly topic: Topic;
  readonly subscription: CompleteSubscription;
  readonly store: PipelineStore;
  readonly crashes: SuspectsPlace;
  /** Calls the listener when a process may have redriven dead letters. Null if no other process runs the pipeline. */
  readonly onRedrives: ((listener: () => void) => () => void) | null;
  /** See `Rounds.guardOf`. Null if no other process runs the pipeline. */
  readonly guardRound: ((signal: AbortSignal) => Promise<void>) | null;
  /** For moving keys between processes. Null if no other process runs the pipeline. */
  readonly moves: Pick<HomeWriterOptions, 'writer' | 'noticePath'> | null;
  readonly seams: Seams;
}

/** What the handler's settings say about its intake. */
export interface IntakeSettings
  extends Pick<SchedulerSettings, 'limits' | 'shared' | 'by' | 'setAsideMax' | 'hasTimers' | 'startOn' | 'fairness'> {
  readonly inFlightMax: number;
  readonly stateMiB: number;
  readonly backlogMiB: number;
  readonly hasTasks: boolean;
  /** See `RunExpiry.timer`. */
  readonly expiryTimer?: string | undefined;
  readonly timeoutMs: number;
  readonly stopTimeoutMs: number;
  /** The name by which requests address the pipeline. */
  readonly replyTopic: string;
  /** Gets the deliveries that never reach the scheduler, because their keys were erased. */
  readonly onErased: (deliveries: readonly Delivery[]) => void;
}

/** The sink that is attached. */
export interface IntakeReader {
  /** The scheduler has its settings, and the first pull follows. */
  onConfigured?(): void;
  readonly isPaused: boolean;
  /** Finished events whose offsets are not committed yet. */
  readonly settling: number;
  /** How many events that wait for their commit need no credit. */
  readonly freeEvents: number;
  readonly tasks: (LeavingTasks & { readonly leavesStartsUnread: boolean; readonly needsUnread: boolean }) | null;
  readonly parts: { readonly lingering: LeavingEvents };
  /** A partition is about to move. */
  onLeaving(): void;
  /** The scheduler has more to do. */
  onChange(): void;
  /** The change that follows a pull. */
  onArrived(): void;
  /** The events of this partition that are out have been revoked. */
  onDropped(partition: number): void;
  /** Marks of cancels have been loaded, which may cover events that the scheduler holds. */
  onMarks(): void;
  /** Another process may have stored or finished a decision. */
  followDecisions(): void;
  /** Closes the intake too. */
  close(): Promise<void>;
}

/** The store, and the room that is left in it. */
export type StoreView = Pick<Intake, 'store' | 'storeRoom' | 'storeLimit'>;
/** The topic, and which of its partitions this member has. */
export type PartitionView = Pick<
  Intake,
  'topic' | 'subscription' | 'partitionOf' | 'stillOwns' | 'hasAllPartitions' | 'loaded'
>;

export class Intake {
  readonly scheduler = new Scheduler({}, (violation) => this.haltIfBug(violation));
  readonly gate = new KeyGate();
  readonly subscription: CompleteSubscription;
  readonly store: PipelineStore;
  readonly feed: StoreFeed;
  readonly topic: Topic;
  readonly crashGuard: CrashGuard;
  /** Null if no event outlives the process. */
  readonly guard: EventSuspects | null;
  /** Increases whenever partitions have been loaded. */
  loads = 0;
  /** Why the pipeline has halted; null unless an invariant was broken. */
  halted: Error | null = null;
  readonly #options: IntakeOptions;
  readonly #marks: EndMarks;
  readonly #sharedHomes: Homes | null;
  readonly #closing = sharedAbort();
  readonly #memory = threadBudget.workAccount(Infinity, this.#closing.signal);
  /** The partitions that are loaded, each with the number of its assignment. */
  readonly #loaded = new Map<number, number>();
  /** The same for those that are handed over before they were loaded. They stay assigned until that is over. */
  readonly #leavingUnloaded = new Map<number, number>();
  readonly #loadsByPartition = new Map<number, PartitionLoad>();
  #lastLoadNumber = 0;
  #process: string | undefined;
  readonly #stops: (() => void)[] = [];
  #settings: IntakeSettings | null = null;
  #reader: IntakeReader | null = null;
  #loading: Promise<void> | null = null;
  #loadingSinceMs: number | null = null;
  #wasLoaded = false;
  #isHeldBack = false;
  #mayHaveRedrives = false;
  /** Deliveries that are pulled, and wait for their schema or for their partition to be loaded. */
  #arriving: readonly Delivery[] = [];
  /** Erased deliveries that were dropped since the last offer. */
  #dropped: readonly Delivery[] = [];
  readonly #pullSize = new PieceSize(PULL_EVENTS_MIN);
  /** How long the last pull has kept this thread busy. */
  #pullMs = 0;
  #isPulling = false;
  #pullProblem: string | null = null;
  #onRoom: (() => void) | null = null;
  #onEmptying = (): void => {};
  #onStarted = (): void => {};

  constructor(options: IntakeOptions) {
    const { subscription, store, topic, seams } = options;
    const { scheduler } = this;
    const { signal } = this.#closing;
    const onChange = (): void => this.#reader?.onChange();
    this.#options = options;
    this.subscription = subscription;
    this.store = store;
    this.topic = topic;
    const common = { subscription, seams, signal, onChange };
    this.crashGuard = options.crashes.crashGuard;
    this.guard = store.kind === 'memory' ? null : new EventSuspects({ ...common, ...options.crashes, scheduler });
    const isArriving = (partition: number): boolean => this.#arriving.some((one) => one.partition === partition);
    const stillOwns = (partition: number) => this.stillOwns([partition]);
    this.#marks = new EndMarks({ ...common, timers: scheduler.timers, isArriving, stillOwns });
    scheduler.timers.partitionOfKey = (key) => this.#partitionOfKey(key);
    this.feed = new StoreFeed({
      store,
      scheduler,
      partitionOf: (home) => this.partitionOf(home),
      seekOf: (partition) => subscription.seekOf(partition),
      keptBelowOf: (partition) => subscription.keptBelowOf(partition),
      seeksBackOf: (partition) => subscription.seeksBackOf(partition),
      homes: () => this.#homes,
      roomBytes: () => this.storeRoom,
      seams,
    });
    const onLoaded = (): void => {
      // The delayed events that marks cover could not be found during a rebuild.
      this.#mayHaveRedrives ||= scheduler.marks.size > 0 || !this.gate.marks.isEmpty;
      if (this.#load() === null) onChange();
    };
    store.listen({
      onLoaded,
      notes: ERASE_NOTES.from,
      onRecord: (record) => {
        if (record.type === 'note') this.gate.marks.apply(record);
      },
    });
    this.#sharedHomes = this.#makeHomes();
    if (store.isShared) subscription.handovers?.holdBack?.(this.#loadBeforeJoining());
    if (store.isShared) this.#stops.push(keepUp({ store, seams, lacksPartitions: () => this.#lacksPartitions }));
  }

  get #lacksPartitions(): boolean {
    const { subscription, topic } = this;
    return subscription.hasAssignments && subscription.assignments().size < (topic.propagator.partitionCount() ?? 1);
  }

  /**
   * Loads the store before this process joins the group. Otherwise a partition would move here and wait for the load, although its
   * present owner could keep running it. Never rejects.
   */
  async #loadBeforeJoining(): Promise<void> {
    const { clock } = this.#options.seams;
    this.#isHeldBack = true;
    await new Promise<void>((resolve) => (this.#onStarted = resolve));
    // Each pass reads only what was stored when it began, and the other processes keep writing. So repeat until a pass is short.
    for (let tries = 0, tookMs = Infinity; tookMs > CAUGHT_UP.withinMs && tries < CAUGHT_UP.tries; tries += 1) {
      const beganMs = clock.elapsedMs();
      await this.store.mirror.catchUp().catch(() => {}); // closed
      tookMs = clock.elapsedMs() - beganMs;
    }
    this.#isHeldBack = false;
  }

  #makeHomes(): Homes | null {
    const { subscription, store, topic, moves, seams } = this.#options;
    const shape = topic.propagator.external?.layout?.bind(topic.propagator.external);
    if (moves === null || !store.isShared || shape === undefined || subscription.handovers === undefined) return null;
    return new Homes({
      ...moves,
      store,
      subscription,
      shape,
      loaded: this.#loaded,
      roomBytes: () => (store.mirror.isOnDisk ? this.settings.backlogMiB * MIB : this.storeRoom / 4),
      isCancelled: (delivery) => this.scheduler.marks.cover(delivery),
      onStray: ({ key, partition }, home) =>
        this.feed.warnOfSplit(
          `an event of key ${JSON.stringify(key)} is forwarded from partition ${partition} to ${home}, which has the key. Other events can overtake it: give all producers one partitioner, Kafka's default`,
        ),
      onEmptying: () => {
        // Their partitions will remove the marks of cancels as soon as they run.
        for (const { text } of store.notes(CANCEL_NOTES)) this.scheduler.marks.add(parseMark(text));
        this.gate.marks.load(store.notes(ERASE_NOTES));
        this.#onEmptying();
        this.pullIfRoom();
      },
      seams,
      signal: this.#closing.signal,
    });
  }

  /** Null unless processes share keys with state. */
  get #homes(): Homes | null {
    return this.#settings?.hasTimers && this.#settings.by === 'key' ? this.#sharedHomes : null;
  }

  /** Whether keys move with their unread events when the topic grows. */
  get movesKeys(): boolean {
    return this.#homes !== null;
  }

  /** Whether its keys would move with their unread events if the topic grew now. */
  async noticesGrowth(): Promise<boolean> {
    return (await this.#homes?.noticesGrowth()) === true;
  }

  /** See `Homes.forwarded`. */
  async forwarded(): Promise<void> {
    await this.#homes?.forwarded();
  }

  /** See `Homes.untilGrown`. While the broker is away, the number of partitions is unknown, and it does not wait. */
  async untilGrown(): Promise<void> {
    const { propagator } = this.topic;
    if (propagator.partitionCount() !== null) await this.#homes?.untilGrown(() => propagator.partitionCount() ?? 1);
  }

  get homesHoldUp(): string | null {
    return this.#homes?.holdUp ?? null;
  }

  /** From 0 to 1, while it stays out of its group because its store is not loaded. Null afterwards. */
  get loadedShare(): number | null {
    const { isReady, loading } = this.store.mirror;
    if (!this.#isHeldBack) return null;
    return isReady ? 1 : (loading?.share ?? 0);
  }

  get partitionProblem(): string | null {
    const share = this.loadedShare;
    if (share !== null)
      return `this process takes partitions once it has loaded its keys (${Math.floor(100 * share)} %)`;
    return this.subscription.handovers?.notice() ?? this.homesHoldUp;
  }

  /** The pipeline's stored name. */
  get pipeline(): string {
    return this.#options.pipeline;
  }

  /** The settings of the sink that was attached last. */
  get settings(): IntakeSettings {
    if (this.#settings === null) throw new Error(`pipeline ${this.#options.pipeline} has not started`);
    return this.#settings;
  }

  /** The elapsed time at which the current load began, of partitions or of the whole store. */
  get loadingSinceMs(): number | null {
    return this.#loadingSinceMs ?? this.store.mirror.loading?.sinceMs ?? null;
  }

  get isStarted(): boolean {
    return this.#settings !== null;
  }

  /** Events that are pulled and not in the scheduler yet. */
  get arriving(): number {
    return countIn(this.#arriving);
  }

  /** The memory that waiting events take, and keys too unless their store is on disk. */
  get storeBytes(): number {
    return this.scheduler.totals.storedBytes + (this.store.mirror.isOnDisk ? 0 : this.feed.counts.bytes);
  }

  /** Bytes that `stateMiB` leaves. Where waiting events can stay on disk, the thread's budget limits them too. */
  get storeRoom(): number {
    this.#memory.bytes = Math.ceil(this.storeBytes);
    return this.store.mirror.isOnDisk ? Math.min(this.#ownRoom, this.#memory.room) : this.#ownRoom;
  }

  get #ownRoom(): number {
    return Math.min(this.settings.stateMiB, HEAP_SHARE_MIB) * MIB - this.storeBytes;
  }

  /** The limit that `storeRoom` applies, for messages. */
  get storeLimit(): string {
    const { stateMiB } = this.settings;
    if (this.storeRoom < this.#ownRoom) return "this pipeline's part of the memory budget";
    return stateMiB <= HEAP_SHARE_MIB
      ? `stateMiB (${stateMiB})`
      : `a quarter of the heap's limit (${HEAP_SHARE_MIB} MiB)`;
  }

  /** Why the topic cannot be read; null: it can. */
  get problem(): string | null {
    return this.#pullProblem ?? this.subscription.problem() ?? this.topic.schema?.registry.problem ?? null;
  }

  get hasRoom(): boolean {
    return this.#room > 0 && !this.subscription.isFull();
  }

  /** Whether nothing will arrive unless the propagator gets more, or the sink makes room. */
  get isAtRest(): boolean {
    return this.#isPulling || this.#room === 0 || this.#pullProblem !== null || this.#leavesStartsUnread;
  }

  /** Whether the scheduler has everything that was loaded or pulled. */
  get isUpToDate(): boolean {
    return this.loadingSinceMs === null && this.#arriving.length === 0;
  }

  /** Whether it has loaded all partitions of the topic. */
  get hasAllPartitions(): boolean {
    if (!this.subscription.hasAssignments) return this.#wasLoaded;
    return this.#loaded.size === this.topic.propagator.partitionCount();
  }

  /** See `EndMarks.markStart`. */
  async markStart(): Promise<void> {
    if (this.store.kind === 'durable') await this.#marks.markStart(this.topic.propagator);
  }

  /** The first sink starts the pulling. */
  attach(reader: IntakeReader, settings: IntakeSettings): void {
    const { isStarted, store } = this;
    const ofKeys = store.kind === 'durable' ? 'all' : 'set-aside';
    const index = store.kind === 'none' ? 'nothing' : settings.by === 'key' ? ofKeys : 'delayed';
    this.#settings = settings;
    const storedBytesMax = Math.min(settings.stateMiB, HEAP_SHARE_MIB) * MIB;
    this.scheduler.configure({
      ...settings,
      topic: this.topic.name,
      index,
      backlog: this.feed.backlog,
      storedBytesMax,
    });
    reader.onConfigured?.();
    this.feed.setExpiryTimer(settings.expiryTimer);
    this.#reader = reader;
    // Marks may have been loaded while no sink was attached.
    if (this.scheduler.marks.size > 0) reader.onMarks();
    if (!isStarted) this.#start();
    else if (this.#homes !== null) void this.#load();
  }

  setLimits(changed: Pick<IntakeSettings, 'inFlightMax' | 'limits' | 'fairness'>): void {
    this.#settings = { ...this.settings, ...changed };
    this.scheduler.setLimits(changed, this.#options.seams.clock.elapsedMs());
  }

  /** Pulls nothing more until the next sink is attached. */
  detach(): void {
    this.#reader = null;
  }

  /** Call it after `Scheduler.wake`: timers that have come due need to know where their partitions end. */
  markTimers(): void {
    if (this.scheduler.timers.behind.size > 0 && this.settings.hasTimers) this.#marks.follow();
  }

  /** Whether the scheduler has the key's events that were stored by this time, which has passed. If not, a change follows once it has. */
  hasReadUpTo(address: KeyAddress, wallMs: number): boolean {
    const { timers } = this.scheduler;
    if (timers.awaitClock(address, wallMs)) return true;
    // A propagator without offsets is marked within this call.
    this.markTimers();
    return timers.awaitClock(address, wallMs);
  }

  /** With tenants or priorities, moves what waits to the index, so that the events behind it can be read. */
  readAhead({ elapsedMs }: Instant): void {
    const { fair, isCrowded } = this.scheduler;
    if (fair === null) return;
    const { hasTasks, fairness } = this.settings;
    // A handler with tasks gets through its events quickly, and its slow work waits in the store anyway. So moving its backlog to the
    // store is worth the writes only if an urgent event may be behind that backlog.
    const isNeedless = hasTasks && fairness?.perTenant === null && !isCrowded && !this.#needsUnread;
    if (isNeedless) fair.postponeShelving(elapsedMs);
    else fair.shelve(elapsedMs, this.#isShortOfCredits);
  }

  /** Whether an urgent event may be unread because the events before it hold the credits. */
  get mayHoldUpPriority(): boolean {
    return this.settings.fairness?.priorities === true && this.#isShortOfCredits && this.#needsUnread;
  }

  /** See `UrgentFirst.needsUnread`. */
  get #needsUnread(): boolean {
    return this.#reader?.tasks?.needsUnread !== false;
  }

  get #isShortOfCredits(): boolean {
    return this.#room < this.settings.inFlightMax / 2 || !this.hasRoom;
  }

  /** Call it after every change. */
  pullIfRoom(): void {
    if (this.#onRoom === null || !this.#mayPull) return;
    this.#onRoom();
    this.#onRoom = null;
  }

  /**
   * Halts the pipeline if the error is a broken invariant (E402). Its memory can no longer be trusted, so it ends as in a crash: it
   * commits nothing more, and leaves its partitions to other processes. Call it before you treat an error as a failure or retry it.
   * @returns whether it is one
   */
  haltIfBug(error: unknown): boolean {
    if (!(error instanceof InvariantViolation)) return false;
    if (this.halted !== null) return true;
    const { pipeline, seams } = this.#options;
    const what = `pipeline ${pipeline} is halted, because Threadkeeper has found a bug in itself: ${error.message}`;
    this.halted = new Error(`${what}. Restart the process, and please report the bug`, { cause: error });
    reportToTests(error);
    seams.log.warn(this.halted.message, error.stack);
    (this.#reader ?? this).close().catch(() => {}); // the stop closes it again
    return true;
  }

  /** Idempotent. */
  async close(): Promise<void> {
    await Promise.all([this.leave(), this.store.mirror.close(this.halted)]);
  }

  /** Leaves the group, and keeps its store open for readers. Idempotent. */
  leave(): Promise<void> {
    this.#closing.abort(this.halted ?? new Error('the pipeline was closed'));
    this.detach();
    for (const stop of this.#stops.splice(0)) stop();
    this.#onRoom?.();
    this.#options.moves?.writer.close();
    return this.subscription.close();
  }

  #start(): void {
    // The caller may be in the middle of its own change.
    const onAssigned = (): void => void Promise.resolve().then(() => this.#load() ?? this.#reader?.onChange());
    const onRedrives = (): void => {
      this.#mayHaveRedrives = true;
      void this.#load();
    };
    for (const stop of [this.subscription.onAssigned(onAssigned), this.#options.onRedrives?.(onRedrives)]) {
      if (stop !== undefined) this.#stops.push(stop);
    }
    this.subscription.handovers?.onLeaving((partition) => this.#finish(partition));
    this.#onStarted();
    void this.#load();
    this.#pull().catch((error: unknown) => {
      if (!this.haltIfBug(error)) throw error;
    });
  }

  // Partitions

  /** The partition is about to move. */
  async #finish(partition: number): Promise<void> {
    this.dropReassigned();
    if (!this.#loaded.has(partition)) return await this.#finishUnloaded(partition);
    const { scheduler, settings } = this;
    scheduler.leavePartition(partition);
    const isOurs = this.stillOwns([partition]);
    this.#reader?.onLeaving();
    await finishPartition(partition, {
      scheduler,
      tasks: () => this.#reader?.tasks,
      events: () => this.#reader?.parts.lingering,
      isOurs,
      stopTimeoutMs: settings.stopTimeoutMs,
      seams: this.#options.seams,
      signal: this.#closing.signal,
    });
    // Clears the crash record before the next owner reads it. Otherwise this start would count as a crash.
    if (isOurs()) await this.guard?.dropPartition(partition);
  }

  /** Nothing of it runs, but its load may have recorded a start. */
  async #finishUnloaded(partition: number): Promise<void> {
    const assignment = this.subscription.assignments().get(partition);
    if (assignment !== undefined) this.#leavingUnloaded.set(partition, assignment);
    await this.guard?.dropPartition(partition);
  }

  /** Without the partitions that have left, or are about to. */
  #staying(wanted: ReadonlyMap<number, number>): ReadonlyMap<number, number> {
    const assignments = this.subscription.assignments();
    return new Map(
      [...wanted].filter(([one, its]) => assignments.get(one) === its && this.#leavingUnloaded.get(one) !== its),
    );
  }

  /** Drops the partitions that were taken away or assigned again, by a seek for instance. */
  dropReassigned(): void {
    if (this.halted !== null) return;
    const assignments = this.subscription.assignments();
    for (const [partition, assignment] of this.#leavingUnloaded)
      if (assignments.get(partition) !== assignment) this.#leavingUnloaded.delete(partition);
    for (const [partition, assignment] of this.#loaded) {
      if (assignments.get(partition) === assignment) continue;
      this.#loaded.delete(partition);
      this.#loadsByPartition.delete(partition);
      this.feed.dropPartition();
      this.scheduler.dropPartition(partition);
      void this.guard?.dropPartition(partition);
      this.#reader?.onDropped(partition);
      // It may be back already, and its stored events bring no delivery that would show that.
      void Promise.resolve().then(() => this.#load());
    }
  }

  /** The loaded partition that runs the records which were stored for this one; null if this process has no such partition. */
  partitionOf(home: number, loaded: ReadonlyMap<number, number> = this.#loaded): number | null {
    if (loaded.has(home)) return home;
    if (!this.subscription.hasAssignments) return this.#wasLoaded || loaded !== this.#loaded ? home : null;
    // Another process may know of more partitions, except for a stream's merged inputs.
    const count = this.store.isShared && this.topic.isStored ? null : this.topic.propagator.partitionCount();
    const isMissing = count !== null && home >= count && !this.subscription.assignments().has(home);
    return isMissing && loaded.has(home % count) ? home % count : null;
  }

  /** Stays the same until the partition that runs this home is dropped or renewed. No two loads share an id. Its time is that of the first call. */
  loadOf(home: number): PartitionLoad {
    const { clock, random } = this.#options.seams;
    const partition = this.partitionOf(home) ?? home;
    this.#process ??= Math.floor(random() * 2 ** 48).toString(36) + Math.floor(clock.now()).toString(36);
    const process = this.#process;
    const load = this.#loadsByPartition.get(partition) ?? {
      id: loadIdOf(process, ++this.#lastLoadNumber),
      process,
      atMs: clock.now(),
    };
    if (this.partitionOf(home) !== null) this.#loadsByPartition.set(partition, load);
    return load;
  }

  /** Gives a loaded partition's load a new id, so that its stored tasks count as left over. @returns the old id */
  renewLoad(partition: number): string {
    const load = this.loadOf(partition);
    this.#loadsByPartition.set(partition, { ...load, id: loadIdOf(load.process, ++this.#lastLoadNumber) });
    return load.id;
  }

  #partitionOfKey(key: string): number | null {
    const count = this.topic.propagator.partitionCount() ?? 1;
    const partition = count > 1 ? partitionOfKey(key, count) : 0;
    return this.#loaded.has(partition) ? partition : null;
  }

  /** @returns a function that says whether none of these partitions has moved since */
  stillOwns(partitions: readonly number[]): () => boolean {
    const before = partitions.map((partition) => this.#loaded.get(partition));
    return () => {
      this.dropReassigned();
      return partitions.every((partition, at) => this.#loaded.get(partition) === before[at]);
    };
  }

  /** Resolves once all its partitions are loaded, or it has closed. */
  async loaded(): Promise<void> {
    for (let load = this.#load(); load !== null; load = this.#load()) await load;
  }

  /** The partitions that this member has. */
  get partitions(): readonly number[] {
    if (this.subscription.hasAssignments) return [...this.#loaded.keys()];
    return Array.from({ length: this.topic.propagator.partitionCount() ?? 1 }, (_, partition) => partition);
  }

  /**
   * Drops the events of these keys that are in the topic now, when they are read.
   * @param ends  by partition. Null asks the propagator
   */
  async dropUnread(keys: KeyMatcher, ends: readonly number[] | null): Promise<void> {
    const asked = this.partitions.map(async (partition) => {
      const offsets = this.subscription.hasOffsets ? await this.subscription.offsetsOf(partition) : null;
      const { next = 0, end = 0, topicId } = offsets ?? {};
      const isBehind = next < (ends?.[partition] ?? end) || this.#arriving.some((one) => one.partition === partition);
      const assignment = this.subscription.inputs && this.subscription.assignments().get(partition);
      return isBehind ? [[partition, { end: ends?.[partition] ?? end, topicId, assignment }] as const] : [];
    });
    this.gate.drop(keys, new Map((await Promise.all(asked)).flat()));
  }

  /** Takes events that this process has put into the index. A durable store has them already. */
  async takeRedriven(events: readonly WaitingEvent[]): Promise<void> {
    await this.loaded();
    if (this.store.kind !== 'durable') this.scheduler.restore(events, instantOf(this.#options.seams.clock));
    this.#reader?.onChange();
  }

  /** Null if all partitions are loaded; otherwise resolves once they were, or the intake has closed. Never rejects. */
  #load(): Promise<void> | null {
    this.dropReassigned();
    this.#homes?.stopIfGrown(this.topic.propagator.partitionCount());
    const { hasAssignments, assignments } = this.subscription;
    const done = this.#loaded.size + this.#leavingUnloaded.size;
    const isComplete = hasAssignments ? assignments().size === done : this.#wasLoaded;
    if (this.#loading !== null || this.#closing.signal.aborted || !this.isStarted) return this.#loading;
    if (isComplete && !this.#mayHaveRedrives && this.store.mirror.isReady) return null;
    this.#loadingSinceMs = this.#options.seams.clock.elapsedMs();
    this.#loading = (isComplete ? this.#loadRedriven() : this.#loadPartitions())
      .catch((error: unknown) => this.haltIfBug(error)) // otherwise it has closed
      .then(() => {
        this.#loading = this.#loadingSinceMs = null;
        void this.#load();
        this.#reader?.onChange();
      });
    return this.#loading;
  }

  async #loadPartitions(): Promise<void> {
    const { subscription, store, guard } = this;
    const { seams } = this.#options;
    const { signal } = this.#closing;
    // The partitions of one assignment arrive one by one, within a turn.
    await Promise.resolve();
    const homes = this.#homes;
    const wanted =
      homes === null
        ? new Map([...subscription.assignments()].filter(([partition]) => !this.#loaded.has(partition)))
        : await homes.untilSorted();
    // First, because what is published while the store loads is not left over from an earlier process.
    const offsets = guard?.offsetsOf([...wanted.keys()]);
    if (this.#options.guardRound !== null) await this.#options.guardRound(signal);
    if (homes === null) await store.mirror.catchUp('takeover');
    const stored = Object.keys(store.mirror.counts.partitions).map(Number);
    const partitions = subscription.hasAssignments ? [...wanted.keys()] : stored;
    const oldest = await store.mirror.whenReady(() => this.feed.firstWorkIn(partitions, seams.clock.now()));
    const found = { offsets: await offsets, oldestIn: (partition: number) => oldest.get(partition) ?? [] };
    const starting = subscription.hasAssignments ? [...this.#staying(wanted).keys()] : stored;
    const leftovers = await guard?.recordStart(starting, found, this.settings);
    await store.mirror.whenReady(() => {
      signal.throwIfAborted();
      const arrived = this.#staying(wanted);
      // The start of a partition that has left meanwhile would count as a crash.
      for (const partition of wanted.keys()) if (!arrived.has(partition)) void guard?.dropPartition(partition);
      const marks = store.notes(CANCEL_NOTES);
      this.gate.marks.load(store.notes(ERASE_NOTES));
      const restore = this.feed.prepare((home) => this.partitionOf(home, arrived));
      this.#wasLoaded = true;
      this.loads += 1;
      for (const [partition, assignment] of arrived) this.#loaded.set(partition, assignment);
      for (const partition of subscription.hasAssignments ? arrived.keys() : stored) {
        guard?.watch(partition, leftovers?.get(partition));
        this.#marks.onLoaded(partition);
      }
      this.#takeMarks(marks, restore);
    });
  }

  /** Another process may have redriven dead letters or cancelled events, or the store is being rebuilt. */
  async #loadRedriven(): Promise<void> {
    const { store } = this;
    this.#mayHaveRedrives = false;
    const cancels = await store.query(() => {
      this.gate.marks.load(store.notes(ERASE_NOTES));
      return store.notes(CANCEL_NOTES);
    });
    this.#takeMarks(cancels, () => {});
    this.#reader?.followDecisions();
    // A start comes here before it has partitions. The event log assigns them after it has read the position notes.
    if (this.subscription.positions !== null) await raceAbort(this.subscription.joined(), this.#closing.signal);
  }

  /** @param restore  gives the scheduler events that the marks may cover */
  #takeMarks(notes: readonly Note[], restore: () => void): void {
    const { marks } = this.scheduler;
    for (const { text } of notes) marks.add(parseMark(text));
    restore();
    for (const key of new Set(marks.all().map(({ key }) => key)))
      this.store.mirror.attempt(() => this.feed.loadDelayedOf(key, (delivery) => marks.cover(delivery)));
    if (notes.length > 0) this.#reader?.onMarks();
  }

  // Credits

  /**
   * How many deliveries may be pulled. Parked and delayed ones need no credit, up to `setAsideMax`; nor do as many others as have
   * credits, once only their offsets are to be committed: handlers need not wait for that.
   */
  get #room(): number {
    const { inFlightMax, setAsideMax } = this.settings;
    const { credits, creditsAside } = this.scheduler.totals;
    const settling = Math.max(0, (this.#reader?.settling ?? 0) - inFlightMax);
    const { committing } = this.scheduler.counts;
    const gathered = committing === 0 ? 0 : Math.min(committing, this.#reader?.freeEvents ?? 0);
    return Math.max(0, inFlightMax - credits + Math.min(creditsAside, setAsideMax) + gathered - settling);
  }

  get #mayPull(): boolean {
    if (this.#room === 0) return false;
    // Other processes wait until these partitions are emptied, so pulling continues during a pause.
    if (this.#sharedHomes?.isEmptying) return true;
    return this.#reader !== null && !this.#reader.isPaused && !this.#leavesStartsUnread && !this.#isOverdue;
  }

  get #leavesStartsUnread(): boolean {
    return this.#reader?.tasks?.leavesStartsUnread === true;
  }

  /** Whether new deliveries would overtake stored events that are due. */
  get #isOverdue(): boolean {
    const nowMs = this.#options.seams.clock.now();
    return this.scheduler.isOverdue(nowMs) || this.feed.isOverdue(nowMs);
  }

  async #pull(): Promise<void> {
    const loop = new EndlessLoop(this.#options.seams.clock);
    while (!this.#closing.signal.aborted) {
      if (!this.#mayPull) {
        await new Promise<void>((resolve) => (this.#onRoom = resolve));
        continue;
      }
      if (!(await this.#takeDeliveries())) return;
      const turn = loop.nextRound();
      if (turn !== null) await turn;
    }
  }

  /** A separate function, because the loop would keep old deliveries in memory while it waits. @returns false at the end */
  async #takeDeliveries(): Promise<boolean> {
    const deliveries = await this.#pullOnce();
    if (deliveries === null) return false;
    this.#arriving = deliveries;
    // Nothing may come between the last check and the offer.
    const next = () => {
      if (!this.#keepsBytes) this.#arriving = withoutRanges(this.#arriving);
      return this.#homes === null ? (this.#load() ?? this.gate.waitFor(this.#arriving)) : this.#sendHome(this.#homes);
    };
    let now: Instant | undefined;
    while (now === undefined && !this.#closing.signal.aborted) {
      for (let wait = next(); wait !== null; wait = next()) await wait;
      now = this.store.mirror.attempt(() => this.feed.takeDueBefore(this.#arriving));
    }
    const arrived = this.#arriving;
    this.#arriving = [];
    if (now === undefined || this.#closing.signal.aborted) return false;
    this.scheduler.offer(this.#inRanges(this.#admit(arrived)), now);
    if (this.#dropped.length > 0) this.#passDropped();
    this.#marks.onRead();
    const tookMs = this.#pullMs + this.#options.seams.clock.elapsedMs() - now.elapsedMs;
    this.#pullSize.onDone(countIn(arrived), { tookMs, allowedMs: TURN_MS });
    this.#reader?.onArrived();
    return true;
  }

  /** Whether stored events may stay undecoded, because nothing here has to see their keys or their data. */
  get #keepsBytes(): boolean {
    const { ranges, marks } = this.scheduler;
    return ranges.isOn && marks.size === 0 && this.gate.isClear && this.topic.schema === null;
  }

  #inRanges(deliveries: readonly Delivery[]): readonly Delivery[] {
    const { ranges, marks } = this.scheduler;
    return ranges.isOn ? inRanges(deliveries, (one) => marks.size > 0 && marks.cover(one)) : withoutRanges(deliveries);
  }

  /** Forwards arriving deliveries that belong to another partition. @returns what to wait for; null once the rest can run here in order */
  #sendHome(homes: Homes): Promise<void> | null {
    this.#arriving = this.#stillAssigned(this.#arriving);
    if (this.#arriving.length === 0 || this.#closing.signal.aborted) return null;
    const loading = this.#load();
    const away = new Set(loading === null ? homes.straysIn(this.#arriving) : homes.unreadIn(this.#arriving));
    if (loading !== null && away.size === 0)
      return Promise.race([loading, new Promise<void>((resolve) => (this.#onEmptying = resolve))]);
    // An erase waits for the load, so it cannot hold that up. It finds the events in the index.
    const erasing = loading === null ? this.gate.waitFor(this.#arriving) : null;
    if (erasing !== null) return erasing;
    if (away.size > 0) return loading === null ? this.#forwardStrays(homes, away) : this.#forward(homes, away);
    return this.#isOverdue ? new Promise((resolve) => (this.#onRoom = resolve)) : null;
  }

  async #forwardStrays(homes: Homes, strays: ReadonlySet<Delivery>): Promise<void> {
    if (!(await homes.mayForward([...strays]))) this.#arriving = this.#arriving.filter((one) => !strays.has(one));
    // An erase may have begun meanwhile.
    else if (this.gate.waitFor(this.#arriving) === null) await this.#forward(homes, strays);
  }

  async #forward(homes: Homes, away: ReadonlySet<Delivery>): Promise<void> {
    // The gate must see them all in order, because it forgets an erase at the last offset that this covers.
    const { kept, erased } = this.gate.split(this.#stillAssigned(this.#arriving));
    if (erased.length > 0) this.#dropErased(this.#forThisPipeline(erased));
    await homes.forward(this.#forThisPipeline(kept.filter((one) => away.has(one))));
    this.#arriving = kept.filter((one) => !away.has(one));
  }

  /** Settles the deliveries that are not to be handled, and returns the rest. */
  #admit(deliveries: readonly Delivery[]): readonly Delivery[] {
    const { kept, erased } = this.gate.split(this.#forThisPipeline(this.#stillAssigned(deliveries)));
    if (erased.length > 0) this.#dropErased(erased);
    return kept;
  }

  /** A failure is reported, and the pull is tried again: a right may be restored, or a topic created. */
  async #pullOnce(): Promise<readonly Delivery[] | null> {
    const { seams, pipeline } = this.#options;
    const problem = this.#pullProblem;
    try {
      this.#isPulling = true;
      this.#pullProblem = null;
      const pulled = await this.#pullPiece();
      if (pulled === null) return null;
      this.#arriving = pulled;
      if (this.topic.erased !== null) await this.gate.recall(this.topic.erased, pulled, this.#closing.signal);
      return this.topic.schema === null ? pulled : await this.topic.read(withoutRanges(pulled));
    } catch (error) {
      if (this.haltIfBug(error) || this.#closing.signal.aborted) return null;
      this.#pullProblem = new PluginError(pipeline, 'propagator', error).message;
      if (this.#pullProblem !== problem) seams.log.warn(this.#pullProblem);
    } finally {
      this.#isPulling = false;
    }
    await seams.clock.wait(PULL_AGAIN_MS, this.#closing.signal).catch(() => {}); // closed
    return [];
  }

  /** Asks for as many events as this thread can decode and queue within a turn. */
  #pullPiece(): ReturnType<CompleteSubscription['pull']> {
    const { clock } = this.#options.seams;
    const beganMs = clock.elapsedMs();
    const max = Math.min(this.#room, this.#pullSize.max);
    const pulling = this.#keepsBytes ? this.subscription.pullRanges(max) : this.subscription.pull(max);
    this.#pullMs = clock.elapsedMs() - beganMs;
    return pulling;
  }

  /** Without the deliveries whose partition was reassigned while they were on their way. */
  #stillAssigned(deliveries: readonly Delivery[]): readonly Delivery[] {
    if (!this.subscription.hasAssignments) return deliveries;
    const assignments = this.subscription.assignments();
    return deliveries.filter(
      ({ partition, assignment }) => assignment === undefined || assignments.get(partition) === assignment,
    );
  }

  #dropErased(deliveries: readonly Delivery[]): void {
    this.settings.onErased(deliveries);
    this.#settleUnhandled(deliveries);
    this.#dropped = [...this.#dropped, ...deliveries];
  }

  /** Erased events count as read. Otherwise `get` would find them in a Kafka topic again, once the erase's marks are gone. */
  #passDropped(): void {
    for (const { partition, offset } of this.#stillAssigned(this.#dropped))
      this.scheduler.timers.readTo(partition, offset + 1);
    this.#dropped = [];
  }

  #settleUnhandled(deliveries: readonly Delivery[]): void {
    const { pipeline, seams } = this.#options;
    this.subscription.settle(deliveries).catch((error: unknown) => {
      seams.log.warn(new PluginError(pipeline, 'propagator settle', error).message);
    });
  }

  /** Settles deliveries that were redriven for other pipelines, and returns the rest, with their requests noted. */
  #forThisPipeline(deliveries: readonly Delivery[]): readonly Delivery[] {
    if (!deliveries.some(isAddressed)) return deliveries;
    const { pipeline } = this.#options;
    const others = deliveries.filter((one) => isAddressed(one) && deliveryFor(pipeline, one) === null);
    if (others.length > 0) this.#settleUnhandled(others);
    const { replyTopic } = this.settings;
    return deliveries.flatMap((one) =>
      isAddressed(one) ? (deliveryFor(pipeline, takeRequest(one, replyTopic)) ?? []) : one,
    );
  }
}

/** Whether it is a request or a redrive, which may name a pipeline. */
function isAddressed(delivery: Delivery): boolean {
  if (delivery instanceof EventRange) return false;
  return delivery.event.redrivefor !== undefined || delivery.event.replytopic !== undefined;
}
