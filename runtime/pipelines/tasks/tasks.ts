/**
 * The tasks of one sink: connects their parts, and follows the store. Only a handler that declares tasks has it.
 *
 *     a result ──▶ records ──▶ store ──▶ queue ──▶ attempts ──▶ outcomes ──▶ scheduler ──▶ onTask
 *                                ▲                    │ retry      │
 *                                └────────────────────┴────────────┘
 *
 * Starts and aborts follow from committed records, so they are the same after a restart, and nothing here outlives a reload. Only an
 * `eager` task may begin before its record: see eager-starts.ts.
 *
 * A task is stored as a *note*, which is a named record in the state topic. Its `ref` is that name, and its `home` is that partition.
 */

import { wordForTasks } from '../../../core/events/entries/run-kind.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { KeyMatcher } from '../../../core/events/envelope/key-selection.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { LimiterMember } from '../../../core/events/scheduling/shared-limiter.ts';
import { TaskQueue } from '../../../core/events/scheduling/task-queue.ts';
import { afterAbort } from '../../../core/events/scheduling/task-retry.ts';
import { DueCursors } from '../../../core/events/state/due-cursors.ts';
import { keyInNoteName, keyNoteRange, type StoreRecord } from '../../../core/events/state/record-format.ts';
import {
  type ReadyEntry,
  readyEntryOf,
  type TaskIndex,
  type TimedKind,
  timedEntryOf,
} from '../../../core/events/tasks/task-index.ts';
import { type EndedTask, isTaskNote, type StoredTask, taskIn } from '../../../core/events/tasks/task-record.ts';
import { TASKS_PAUSED } from '../base/handler/key-reads.ts';
import type { MainServices } from '../base/handler/main-calls.ts';
import type { SentTasks } from '../base/handler/sent-tasks.ts';
import { CHECKPOINT, WRITE } from '../base/handler/task-writes.ts';
import type { CommitPart, Commits, HeldCommits } from '../event-path/commit/commit.ts';
import type { LeavingTasks } from '../event-path/intake/handover.ts';
import { ChunkWriter } from '../keys/key-streams/stream-writer.ts';
import { AwaitedCalls } from './awaited-calls.ts';
import { BackoffShift } from './backoff-shift.ts';
import { DetachedCalls } from './detached-calls.ts';
import { EagerStarts } from './eager-starts.ts';
import { LoadReleases, mayHaveBegunEarlier } from './load-releases.ts';
import { OutcomeShortcut } from './outcome-shortcut.ts';
import { TaskAttempts, type TaskEnvironment } from './task-attempts.ts';
import { TaskOutcomes } from './task-outcomes.ts';
import { TaskRecords } from './task-records.ts';
import { TripEnds } from './trip-ends.ts';
import { UnreadStarts } from './unread-starts.ts';
import { UrgentFirst } from './urgent-first.ts';

/** How many entries of a partition it takes at a time. */
const TAKE_MAX = 512;
const SEARCH_REST_MS = 4;

interface TasksOptions extends TaskEnvironment {
  readonly timeoutMs: number;
  readonly limiterOf: (name: string | undefined) => LimiterMember | null;
  readonly main: MainServices;
  readonly timeline: { readonly isOn: boolean };
  readonly hasChunkReader: (key: string) => boolean;
  readonly areTasksPaused: () => boolean;
  readonly commits: Pick<Commits, 'add'> & HeldCommits;
}

/** What the tasks need to know of the open decisions, beyond their bars. */
interface OpenDecisions {
  /** Whether one of them waits for the starts before it. */
  readonly needsStarts: boolean;
  /** See `EagerStartsOptions.cancelledCount`. */
  readonly cancelledCount: number;
}

export class Tasks implements LeavingTasks {
  /** These parts add to each commit in this order, so that `onTask` can start a task with the name of the one that has ended. */
  readonly parts: readonly CommitPart[];
  readonly queue: TaskQueue;
  readonly attempts: TaskAttempts;
  readonly outcomes: TaskOutcomes;
  readonly eager: EagerStarts;
  readonly order: UrgentFirst;
  /** Requests whose time is up, by task id, with the pipeline that replies. `TaskRequests` takes them. */
  readonly overdueRequests = new Map<string, string>();
  /** Whether the stop's timeout has passed. */
  isStopped = false;
  /** While this is true, no task starts, although the pipeline may run. */
  isPaused: boolean;
  /** Null unless a decision is open. */
  decisions: OpenDecisions | null = null;
  readonly #options: TasksOptions;
  readonly #records: TaskRecords;
  readonly #shortcut: OutcomeShortcut;
  readonly #unread: UnreadStarts;
  readonly #detached: DetachedCalls;
  readonly #awaited: AwaitedCalls;
  readonly #backoffs: BackoffShift;
  /** It is null unless the handler is a workflow or a job. */
  readonly #releases: LoadReleases | null;
  readonly #cursors: Readonly<Record<TimedKind, DueCursors>>;
  /** `intake.loads` when the cursors last started over; null if they have to. */
  #loads: number | null = null;
  /** Tasks that are no longer busy, and may have been passed over meanwhile. */
  readonly #freed = new Set<string>();
  #erasing: KeyMatcher | null = null;
  /** The elapsed time at which it has more to do. */
  #nextMs = Infinity;
  #searchAtMs = 0;
  #skipsStored = false;

  constructor(options: TasksOptions) {
    const { intake, sent, commits, seams, signal } = options;
    const records = new TaskRecords(intake, commits, new ChunkWriter(intake, options.hasChunkReader));
    const { clock } = seams;
    const { unhandled } = options.bars;
    const eager = this.#newEagerStarts(options, records);
    const shortcut = new OutcomeShortcut({ ...options, unhandled });
    const order = new UrgentFirst({ ...options, unhandled, hasSlot: (key) => queue.hasSlot(key) });
    const isCommitDeferred = (task: StoredTask): boolean => eager.isCommitDeferred(task);
    const outcomes = new TaskOutcomes({ ...options, records, clock, shortcut, isCommitDeferred });
    const queue: TaskQueue = new TaskQueue({
      ...sent.options,
      read: (use) => this.#read(use),
      isOwn: this.#mayStartIn,
      hasStored: () => records.hasStored,
      limiterOf: options.limiterOf,
      firstIn: (home, from, limiter) => this.#read((index) => index.firstReady(home, from, limiter)),
      firstOf: (key, limiter) => this.#firstOf(key, limiter),
    });
    const cursorsOf = (kind: TimedKind) =>
      new DueCursors((home, range) => this.#read((index) => index.timed(kind, home, range)));
    this.#options = options;
    this.#records = records;
    const { detached, awaited } = this.#connectProcesses(records);
    this.#detached = detached;
    this.#awaited = awaited;
    this.#backoffs = new BackoffShift(intake, records, options.onChange);
    this.isPaused = options.areTasksPaused();
    this.#releases = this.word === 'tasks' ? null : new LoadReleases(options);
    this.#cursors = { wake: cursorsOf('wake'), outcome: cursorsOf('outcome') };
    const onFree = ({ ref }: StoredTask): void => void this.#freed.add(ref);
    const trips = new TripEnds({ ...options, eager, outcomes, records, onFree });
    this.parts = [outcomes, records, eager, trips];
    this.eager = eager;
    this.order = order;
    this.#shortcut = shortcut;
    this.#unread = new UnreadStarts({ ...options, eager, order });
    eager.onUndoneTask = ({ ref }) => this.#revoke((task) => task.ref === ref, 'its start was not committed');
    this.queue = queue;
    this.outcomes = outcomes;
    this.attempts = new TaskAttempts({
      ...options,
      queue,
      records,
      outcomes,
      eager,
      order,
      detached,
      awaited,
      trips,
      onFree,
    });
    this.#serveWrites();
    const stop = intake.store.listen({
      onRecord: (record) => this.#onRecord(record),
      onLoaded: () => this.startOver(),
    });
    signal.addEventListener('abort', stop, { once: true });
  }

  #newEagerStarts(options: TasksOptions, records: TaskRecords): EagerStarts {
    return new EagerStarts({
      ...options,
      records,
      isRunning: (ref) => this.attempts.startOf(ref) !== undefined,
      awaitsDecision: (key) => options.bars.awaitsDecision?.(key) === true,
      cancelledCount: () => this.decisions?.cancelledCount ?? 0,
      freeSlots: () => this.queue.freeSlots,
      busyMs: (elapsedMs) => this.attempts.busyMs(elapsedMs),
      isHeldUp: () => this.attempts.isHeldUp,
      isNeededSince: (elapsedMs) => this.#unread.isNeededSince(elapsedMs),
    });
  }

  /** Returns the key's next task. Null makes the queue forget the key, until `#follow` finds its tasks again. */
  #firstOf(key: string, limiter: string | undefined): ReadyEntry | null {
    if (this.#erasing?.has(key) || !this.#records.hasStored || this.#options.bars.awaitsDecision?.(key)) return null;
    // The queue counts only this process's calls.
    if (this.queue.limitsKeys && this.#awaited.hasKey(key)) return null;
    const isBusy = (ref: string): boolean => this.attempts.isBusy(ref);
    const first = this.#read((index) => index.firstReadyOf({ key, limiter }, isBusy, this.#mayStartIn));
    return first === null || this.#options.bars.has(key) ? null : first;
  }

  #serveWrites(): void {
    const { main } = this.#options;
    main.serve(CHECKPOINT, async ({ callId, text, kept }) => {
      await this.attempts.write(callId, { type: 'checkpoint', text, kept });
    });
    main.serve(TASKS_PAUSED, () => this.isPaused);
    main.serve(WRITE, ({ callId, lines }) => this.attempts.write(callId, { type: 'chunks', lines }));
  }

  /** Connects the calls that run in another process than their partition's owner (E357). */
  #connectProcesses(records: TaskRecords) {
    const onFree = ({ ref }: StoredTask): void => void this.#freed.add(ref);
    const detached = new DetachedCalls({
      ...this.#options,
      records,
      onStored: (ref, task) => this.attempts.onStored(ref, task),
      onEnded: onFree,
    });
    const awaited = new AwaitedCalls({
      ...this.#options,
      records,
      mayStartIn: this.#mayStartIn,
      isBusy: (ref) => this.attempts.isBusyAsOwner(ref),
      onEnd: (task, ended) => this.attempts.takeEnd(task, ended),
      onFree: (task) => {
        onFree(task);
        // While that call ran elsewhere, the queue skipped the key's other tasks. Make it search the store again.
        if (this.queue.limitsKeys) this.#loads = null;
      },
    });
    return { detached, awaited };
  }

  get isErasing(): boolean {
    return this.#erasing !== null;
  }

  /** Whether no call runs, and every outcome is committed. */
  get isQuiet(): boolean {
    return this.attempts.size + this.outcomes.held + this.#detached.size === 0;
  }

  /** The word that messages use for these tasks, such as "steps". */
  get word(): string {
    return wordForTasks(this.#options.view?.runs);
  }

  /** Takes what has come due in the store. Call it before `Scheduler.wake`. @param mayEnd  whether waiting tasks may end */
  takeDue(now: Instant, mayEnd: boolean): void {
    this.#nextMs = Infinity;
    this.#options.intake.store.mirror.attempt(() => this.#takeDue(now, mayEnd));
  }

  /** Call it after the executor has started its events. */
  step(now: Instant, { mayStart }: { readonly mayStart: boolean }): void {
    const { store } = this.#options.intake;
    const { elapsedMs } = now;
    this.queue.nextMs = Infinity;
    const areStartsBlocked = this.isStopped || this.isPaused || this.#options.bars.isScanning;
    if (mayStart && !areStartsBlocked) {
      if (this.#options.bars.awaitsDecision === null) store.mirror.attempt(() => this.attempts.start(now));
      else this.#startPastDecision(now);
      // The gate counts held results as running, so they would keep their own outcomes from starting.
      if (this.#options.gate.holdsEvent) this.eager.storeAll();
      else this.eager.storeOverdue(elapsedMs);
    } else this.eager.storeAll();
    this.#shortcut.step();
    this.outcomes.commitHeld(elapsedMs, mayStart);
    this.#unread.step(elapsedMs, { canBegin: !this.isPaused && this.queue.freeSlots > 0 });
  }

  get leavesStartsUnread(): boolean {
    return this.#unread.isOn && !this.decisions?.needsStarts;
  }

  get needsUnread(): boolean {
    return this.order.needsUnread;
  }

  /** Somebody is about to read committed records. See `EagerStarts.reveal`. */
  reveal(key: string | null): Promise<void> | undefined {
    this.#unread.onNeeded();
    return this.eager.reveal(key);
  }

  /**
   * A decision may bar a whole queue. Each search passes over a part of it, but one turn of the event loop can have many searches. So
   * rest after each part, and let the host's requests in.
   */
  #startPastDecision(now: Instant): void {
    const { intake, seams } = this.#options;
    if (now.elapsedMs >= this.#searchAtMs) {
      intake.store.mirror.attempt(() => this.attempts.start(now));
      if (this.queue.nextMs > now.elapsedMs) return;
      this.#searchAtMs = seams.clock.elapsedMs() + SEARCH_REST_MS;
    }
    this.queue.nextMs = this.#searchAtMs;
  }

  /** Milliseconds until it has something to do. */
  waitMs({ elapsedMs }: Instant): number {
    const { queue, outcomes, eager, order } = this;
    const partsMs = Math.min(queue.nextMs, outcomes.nextMs, eager.nextMs, order.nextMs, this.#unread.nextMs);
    return Math.max(0, Math.min(this.#nextMs, partsMs) - elapsedMs);
  }

  find(outcome: PendingEvent): EndedTask | null {
    return this.#erasing?.has(outcome.delivery.key) ? null : this.outcomes.find(outcome);
  }

  get records(): Pick<TaskRecords, 'write' | 'reportLetter' | 'streams'> {
    return this.#records;
  }

  /** Whether a request can get its outcome here and now. */
  mayEnd({ status, isAborted, home, key, ref }: StoredTask): boolean {
    return status === 'ready' && !isAborted && this.#isOwn(home) && !this.#erasing?.has(key) && !this.outcomes.has(ref);
  }

  setLimits(changed: Pick<SentTasks['options'], 'slots' | 'limits'>): void {
    this.queue.setLimits(changed, this.#options.seams.clock.elapsedMs());
    this.#loads = null;
  }

  /** The stored pauses may have changed. */
  followPause(): void {
    this.isPaused = this.#options.areTasksPaused();
    if (this.isPaused) this.recall();
    else this.#options.onChange();
  }

  /** Takes back the tasks that have not begun, because the pipeline is paused. */
  recall(): void {
    this.eager.storeAll();
    this.attempts.recall(() => true);
    queueMicrotask(this.#options.onChange);
  }

  /** Aborts the running tasks. They run again as the same attempt. */
  interrupt(reason: string): void {
    const { seams, onChange } = this.#options;
    const count = this.attempts.size;
    if (count > 0 && !this.isStopped)
      seams.log.warn(`${count} running ${this.word} are interrupted, which costs no attempt: ${reason}`);
    this.attempts.abortWhere(() => true, 'interrupted', reason);
    onChange();
  }

  stop(): void {
    this.interrupt('the pipeline is stopping, and stopTimeoutMs has passed');
    this.isStopped = true;
  }

  /** Stops waiting for interrupted calls. Those on the main thread outlive a reload, so their next attempts wait instead. */
  abandon(why: 'stop' | 'reload'): void {
    const { sent, seams, timeoutMs, onChange } = this.#options;
    // In wall time, because it is stored.
    const nowMs = seams.clock.now();
    this.attempts.abandon(sent.options.isInline && why === 'reload' ? Math.ceil(nowMs + timeoutMs) : 0);
    onChange();
  }

  /** A partition is about to move, so none of its tasks starts any more. */
  onLeaving(): void {
    this.eager.storeAll();
    this.#loads = null;
  }

  runningIn(partition: number): number {
    return this.attempts.running.filter(this.#isIn(partition)).length;
  }

  isCommitting(partition: number): boolean {
    const isIn = this.#isIn(partition);
    return this.attempts.hasUpdates(isIn) || this.outcomes.hasAny(isIn) || Boolean(this.#releases?.pending);
  }

  leaveBehind(partition: number): void {
    const { seams, onChange } = this.#options;
    // First, because a detached call can end without a change of its task.
    this.#releases?.release(partition, this.attempts.busy);
    const count = this.attempts.detach(this.#isIn(partition));
    if (count > 0) seams.log.info(`partition ${partition} moves, and ${count} of its ${this.word} keep running here`);
    onChange();
  }

  /** Tells the next process which tasks have only waited. Call it at the end of a stop. */
  onCleanStop(): void {
    const { intake, onChange } = this.#options;
    const { busy } = this.attempts;
    for (const partition of intake.partitions) this.#releases?.release(partition, busy);
    onChange();
  }

  /** Whether all that this process knows of its tasks is committed. */
  get isStored(): boolean {
    return this.outcomes.held === 0 && !this.attempts.hasUpdates(() => true) && !this.#releases?.pending;
  }

  onDropped(reason: string): void {
    this.eager.storeAll();
    const isLost = ({ home, ref }: StoredTask): boolean => !this.#isOwn(home) && !this.#detached.has(ref);
    const count = this.attempts.running.filter((task) => isLost(task) && this.attempts.isBusyAsOwner(task.ref)).length;
    if (count > 0)
      this.#options.seams.log.warn(`${count} running ${this.word} are aborted, and may run again: ${reason}`);
    this.#revoke(isLost, reason);
  }

  /** Ends the keys' tasks, and starts none of them while their records are removed. @param keys  null once that is over */
  onErasing(keys: KeyMatcher | null): void {
    this.#erasing = keys;
    this.eager.storeAll();
    this.#revoke(({ key }) => keys?.has(key) === true, 'its key was erased');
  }

  #revoke(matches: (task: StoredTask) => boolean, reason: string): void {
    this.attempts.abortWhere(matches, 'revoked', reason);
    this.outcomes.forgetWhere(matches);
    this.#loads = null;
  }

  /** Searches the store for tasks again. */
  startOver(): void {
    this.#skipsStored = false;
    this.#loads = null;
    this.#options.onChange();
  }

  /** A cancel has just barred every key. So a later task need not wait until a search has passed over them all. */
  skipStored(): void {
    this.#skipsStored = true;
  }

  #takeDue(now: Instant, mayEnd: boolean): void {
    const { wallMs, elapsedMs } = now;
    const { intake } = this.#options;
    const { wake, outcome } = this.#cursors;
    if (this.#loads !== intake.loads) this.#reset();
    if (this.#skipsStored && this.#options.bars.awaitsDecision !== null) this.queue.skipStored();
    this.#skipsStored = false;
    this.#backoffs.follow(now);
    if (this.#options.bars.changed.size > 0) this.#followBars();
    const callsMs = intake.store.isShared ? this.#followCalls(now, mayEnd) : Infinity;
    for (const ref of this.#freed) {
      this.#follow(this.#records.read(ref));
      this.#freed.delete(ref);
    }
    const visit =
      (act: (task: StoredTask) => void) =>
      (_: number, { name: ref }: { readonly name: string }) => {
        const task = this.#records.read(ref);
        if (task !== null && !this.#erasing?.has(task.key)) act(task);
      };
    const roomIn = (home: number): number =>
      intake.scheduler.timers.overdueIn(intake.partitionOf(home) ?? home) > TAKE_MAX ? 0 : TAKE_MAX;
    // Every outcome is due, also one from before the clock was set back.
    const outcomeMs = outcome.take(
      Number.MAX_SAFE_INTEGER,
      roomIn,
      visit((task) => this.outcomes.offer(task)),
    );
    const nextMs = Math.min(
      outcomeMs === Infinity ? Infinity : wallMs,
      wake.take(
        wallMs,
        () => (!mayEnd || this.outcomes.isFull || this.overdueRequests.size >= TAKE_MAX ? 0 : TAKE_MAX),
        visit((task) => this.#wake(task)),
      ),
    );
    this.#nextMs = Math.min(callsMs, elapsedMs + nextMs - wallMs);
  }

  #followBars(): void {
    const { bars, intake } = this.#options;
    // A task that has a slot may not have begun, because other tasks block its thread. If its key has a cancel by now, take the task
    // back.
    const barred = new Set([...bars.changed].filter((key) => this.queue.hasSlot(key) && bars.hasFound(key)));
    for (const key of barred) this.eager.store(key);
    if (barred.size > 0) this.attempts.recall((key) => barred.has(key));
    for (const key of bars.changed) {
      this.queue.onChanged(key);
      const refs = intake.store.mirror.read((all) => all.noteNames({ ...keyNoteRange('j', key), limit: Infinity }));
      for (const ref of refs) this.#freed.add(ref);
      bars.changed.delete(key);
    }
  }

  /** @returns the elapsed time at which it has more to do */
  #followCalls(now: Instant, mayEnd: boolean): number {
    this.#detached.step(now);
    if (mayEnd) this.#awaited.step(now);
    return Math.min(this.#detached.nextMs, mayEnd ? this.#awaited.nextMs : Infinity);
  }

  #reset(): void {
    const { intake } = this.#options;
    const homes = Object.keys(intake.store.mirror.counts.partitions).map(Number).filter(this.#isOwn);
    this.queue.reset(homes.filter(this.#mayStartIn));
    for (const home of homes) intake.loadOf(home);
    this.#backoffs.followDowntime(homes);
    if (intake.store.isShared) this.#awaited.reset();
    for (const cursors of Object.values(this.#cursors)) cursors.reset(homes);
    this.#loads = intake.loads;
  }

  /** Acts on a task that is aborted, or whose backoff or request timeout is over. */
  #wake(task: StoredTask): void {
    const { request } = task;
    if (request !== undefined && !task.isAborted) this.overdueRequests.set(task.id, request.pipeline);
    else if (!task.isAborted) {
      this.#read((index) => index.wake(task));
      this.queue.onReady(readyEntryOf(task));
      this.#options.intake.store.touch(task.key);
    } else if (this.attempts.isBusy(task.ref)) this.attempts.onStored(task.ref, task);
    else
      this.outcomes.end(
        task,
        afterAbort(task, request !== undefined || mayHaveBegunEarlier(task, this.#options.intake)),
      );
  }

  #onRecord(record: StoreRecord): void {
    if (record.type !== 'note') return;
    this.#detached.onRecord(record.name);
    this.#awaited.onRecord(record.name);
    if (!isTaskNote(record.name) || !this.#isOwn(record.partition)) return;
    const task = taskIn(record);
    this.queue.onChanged(task?.key ?? keyInNoteName(record.name) ?? '');
    if (task?.status !== 'ready') this.outcomes.forget(record.name);
    this.attempts.onStored(record.name, task);
    this.#follow(task);
  }

  /** Lets the cursors and the queue find the task. */
  #follow(task: StoredTask | null): void {
    if (task === null || !this.#isOwn(task.home)) return;
    const timed = timedEntryOf(task);
    if (timed !== null) this.#cursors[timed.kind].rewind(task.home, timed.at, timed.dueMs);
    if (task.status === 'ready' && !task.request && task.dueMs <= this.#options.seams.clock.now())
      this.queue.onReady(readyEntryOf(task));
  }

  readonly #isOwn = (home: number): boolean => this.#options.intake.partitionOf(home) !== null;

  readonly #mayStartIn = (home: number): boolean => {
    const { intake } = this.#options;
    const partition = intake.partitionOf(home);
    return partition !== null && !intake.scheduler.isLeaving(partition);
  };

  #isIn(partition: number): (task: StoredTask) => boolean {
    return ({ home }) => this.#options.intake.partitionOf(home) === partition;
  }

  #read<Result>(use: (index: TaskIndex) => Result): Result {
    return this.#options.intake.store.mirror.read(({ tasks }) => use(tasks));
  }
}
