/**
 * The main thread's side of a task's attempt: it takes a slot, is sent to its thread, and ends in an outcome or a retry (E192).
 * The call itself, with its signal and its timeout, is in shared/attempt.ts.
 *
 *     begin ──▶ (its start is recorded) ──▶ run ──▶ end ─┬─▶ outcome
 *                                            ▲           └─▶ its progress is committed ──▶ it waits in the store again
 *                                          abort
 *
 * A task is busy from its beginning until its call has ended and all its writes are over, and only then can it begin again. If its partition
 * moves, the call is detached: it keeps running, and the partition's next owner takes its end (E357).
 */

import {
  DISK_HOLD_MS,
  runningTasksFor,
  SMALL_DISK_BYTES,
  unwrittenBytesFor,
} from '../../../core/events/disk/disk-level.ts';
import { labelOfTask } from '../../../core/events/entries/run-kind.ts';
import type { StateView } from '../../../core/events/entries/state-view.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import { CallEnds, type CallProgress, oldestCall, type RunningCall } from '../../../core/events/progress/call-ends.ts';
import { type Failure, failureOf } from '../../../core/events/results/failure.ts';
import { errorFrom } from '../../../core/events/results/task-changes.ts';
import type { CallEnd, CallWrite } from '../../../core/events/scheduling/call-note.ts';
import { FailureStreaks } from '../../../core/events/scheduling/failure-streaks.ts';
import type { EventRetryPolicy } from '../../../core/events/scheduling/poison.ts';
import { QueueCalls } from '../../../core/events/scheduling/queue-calls.ts';
import { BusyTime } from '../../../core/events/scheduling/slot-wait.ts';
import type { TaskQueue } from '../../../core/events/scheduling/task-queue.ts';
import {
  type AttemptEnd,
  afterAbort,
  afterAttempt,
  afterBlock,
  INTERRUPTED,
  isSuspect,
  type TaskVerdict,
} from '../../../core/events/scheduling/task-retry.ts';
import {
  type PlainError,
  type StoredTask,
  type TaskProgress,
  taskEvent,
} from '../../../core/events/tasks/task-record.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import { TransientMap, TransientSet } from '../../../core/kit/transient-map.ts';
import { logFailure } from '../../events/shared/pipeline-log.ts';
import { logRetry } from '../../events/shared/retry-log.ts';
import { announceCall } from '../../kit/call-starts.ts';
import type { CallNotes } from '../base/handler/call-watch.ts';
import type { SentTasks } from '../base/handler/sent-tasks.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import type { StartGate } from '../base/memory/start-gate.ts';
import type { Draft } from '../event-path/commit/draft.ts';
import type { LongBlocks } from '../event-path/crashes/event-suspects.ts';
import type { TaskBars } from '../keys/unhandled/task-bars.ts';
import type { AwaitedCalls } from './awaited-calls.ts';
import type { DetachedCalls } from './detached-calls.ts';
import type { EagerStarts } from './eager-starts.ts';
import type { TaskOutcomes } from './task-outcomes.ts';
import { charsIn, recordsFor, type TaskIntake, type TaskRecords } from './task-records.ts';
import { TaskReports } from './task-reports.ts';
import { TaskSuspects } from './task-suspects.ts';
import type { TripEnds } from './trip-ends.ts';
import type { UrgentFirst } from './urgent-first.ts';

/** The mean duration covers about this many recent calls. */
const MEAN_CALLS = 16;
const ATTEMPT_OVER = 'this attempt of the task is over, so it can store nothing';
const NO_ROOM = 'the disk has no room for chunks or checkpoints';

/** A stop or a reload *interrupts* an attempt. It is *revoked* if its partition is taken away, or its key is erased. */
type AbortCause = 'cancelled' | 'interrupted' | 'revoked';

interface Attempt {
  readonly callId: number;
  readonly task: StoredTask;
  readonly startedMs: number;
  readonly startedElapsedMs: number;
  /** The attempt began before its task was committed. */
  readonly isEager: boolean;
  isRunning: boolean;
  /** The task's partition has moved to another process, while the call continues here. */
  isDetached: boolean;
  /** Whether it had to wait for disk space. If so, a timeout uses no attempt. */
  hasWaitedForDisk: boolean;
  abortedBy: AbortCause | null;
}

export interface TaskEnvironment extends SinkContext {
  readonly pipeline: string;
  readonly view: StateView | undefined;
  readonly retry: EventRetryPolicy;
  readonly intake: TaskIntake;
  readonly sent: SentTasks;
  readonly gate: StartGate;
  readonly bars: TaskBars;
  readonly blocks: LongBlocks | null;
  readonly hooks: HookTable;
}

interface TaskAttemptsOptions extends TaskEnvironment {
  readonly queue: TaskQueue;
  readonly records: TaskRecords;
  readonly outcomes: TaskOutcomes;
  readonly eager: EagerStarts;
  readonly trips: TripEnds;
  readonly order: UrgentFirst;
  readonly detached: DetachedCalls;
  readonly awaited: Pick<AwaitedCalls, 'has' | 'size' | 'tasks' | 'startOf'>;
  /** The task is no longer busy, and has no outcome. */
  readonly onFree: (task: StoredTask) => void;
}

export class TaskAttempts {
  readonly counts = { retried: 0, failed: 0 };
  /** The number of ended calls, their total time, and their recent mean. It is null until a call has ended. */
  times: { readonly calls: number; readonly callsMs: number; readonly callMs: number } | null = null;
  /** Only for a job or a workflow. */
  readonly queueCalls: QueueCalls | undefined;
  readonly suspects: TaskSuspects;
  readonly streaks = new FailureStreaks();
  /** Why the gate holds the next task; null if it does not. */
  gateProblem: string | null = null;
  readonly #options: TaskAttemptsOptions;
  readonly #reports: TaskReports;
  readonly #byCall = new TransientMap<number, Attempt>();
  readonly #byRef = new TransientMap<string, Attempt>();
  /** These attempts have a slot, and wait for their thread. */
  readonly #unsent = new TransientSet<Attempt>();
  /** Counts the uncommitted updates of each task, by its `ref`, which is the name of its record in the store. */
  readonly #updates = new Map<string, number>();
  readonly #updating = new Set<{ readonly task: StoredTask }>();
  /** Each function releases the disk space that a write has claimed. We call them at the close, since the last commits may never settle. */
  readonly #claims = new Set<() => void>();
  readonly #slotTime = new BusyTime();
  readonly #ends = new CallEnds();
  #detachedCount = 0;
  #waitingWrites = 0;
  #lastCallId = 0;
  #lastRetried: StoredTask | null = null;

  constructor(options: TaskAttemptsOptions) {
    this.#options = options;
    this.suspects = new TaskSuspects({
      ...options,
      update: (task, progress) => new Promise((resolve) => this.#update(task, progress, resolve)),
    });
    this.queueCalls = options.view?.runs && new QueueCalls(options.view.runs, () => this.#byRef.values());
    this.#reports = new TaskReports(options);
    options.sent.onStart = (callId, task) => this.#reports.begin(callId, task);
    options.sent.onEnd = (callId, end, notes) => this.#end(this.#byCall.get(callId), end, notes);
    options.signal.addEventListener('abort', () => {
      for (const release of this.#claims) release();
      this.#claims.clear();
      this.#reports.close();
    });
  }

  get size(): number {
    return this.#byRef.size;
  }

  /** How many tasks of this process's partitions are running, here or elsewhere. */
  get ownSize(): number {
    return this.size - this.#detachedCount + this.#options.awaited.size;
  }

  get lastRetry() {
    const task = this.#lastRetried;
    if (task === null || this.#options.intake.partitionOf(task.home) === null) return null;
    return { detail: `${this.#labelOf(task)} is retried: ${task.failure}`, isUnavailable: task.outage !== undefined };
  }

  /** For how long calls have run so far. On the main thread, a task with a slot may still wait behind other pipelines' tasks. */
  busyMs(elapsedMs: number): number {
    return (this.#options.sent.options.taskTime?.() ?? this.#slotTime).totalMs(elapsedMs);
  }

  /** Whether tasks cannot begin even with a free slot. */
  get isHeldUp(): boolean {
    return (this.gateProblem ?? this.suspects.reason ?? this.#options.order.problem ?? this.diskProblem) !== null;
  }

  isBusy(ref: string): boolean {
    const { detached, awaited } = this.#options;
    return this.isBusyAsOwner(ref) || detached.has(ref) || awaited.has(ref);
  }

  isBusyAsOwner(ref: string): boolean {
    return this.#byRef.get(ref)?.isDetached === false || this.#updates.has(ref) || this.#options.outcomes.has(ref);
  }

  /** The running tasks of this process's partitions, here or elsewhere. */
  get running(): readonly StoredTask[] {
    const here = [...this.#byRef.values()].filter(
      ({ abortedBy, isDetached }) => abortedBy !== 'revoked' && !isDetached,
    );
    return [...here.map(({ task }) => task), ...this.#options.awaited.tasks];
  }

  /** Lists the tasks that have a call here, or whose last call's end is not committed. */
  get busy(): readonly StoredTask[] {
    return [...this.#byRef.values(), ...this.#updating].map(({ task }) => task).concat(this.#options.outcomes.tasks);
  }

  hasUpdates(matches: (task: StoredTask) => boolean): boolean {
    return [...this.#updating].some(({ task }) => matches(task)) || this.#options.detached.isCommitting(matches);
  }

  /** When the task's current attempt began, in wall time. */
  startOf(ref: string): number | undefined {
    return this.#byRef.get(ref)?.startedMs ?? this.#options.awaited.startOf(ref);
  }

  /** Undefined while calls end, or none runs. @param timeout  that of the handler */
  progress(timeout: RunningCall['timeout']): CallProgress | undefined {
    const nowMs = this.#options.seams.clock.elapsedMs();
    if (!this.#ends.mayBeStalled(nowMs)) return undefined;
    const calls = Array.from(this.#byRef.values(), ({ task, startedElapsedMs, abortedBy }) => ({
      name: abortedBy === 'revoked' ? 'a key that is erased or has moved' : this.#labelOf(task),
      forMs: nowMs - startedElapsedMs,
      timeout: task.timeoutMs === undefined ? timeout : { ms: task.timeoutMs, isDefault: false },
    }));
    const oldest = oldestCall(calls);
    return oldest && this.#ends.progressOf(oldest, nowMs);
  }

  /** Starts as many tasks as may run. */
  start(now: Instant): void {
    const { queue, records, outcomes, eager } = this.#options;
    this.suspects.reason = null;
    this.gateProblem = this.#options.sent.options.threadProblem();
    if (this.gateProblem !== null) this.recall(() => true);
    const { isBehind } = outcomes;
    while (this.suspects.reason === null && !outcomes.isFull && !isBehind) {
      const next = queue.peek(now.elapsedMs);
      const held = eager.next(next);
      const verdict = held === null ? 'begin' : this.#verdictOn(held, now.elapsedMs);
      const task = held ?? (next && records.read(next.ref));
      if (task === null || verdict === 'wait') break;
      if (verdict === 'store') eager.store(task.key);
      else if (this.#admits(task, held !== null, now.elapsedMs)) this.#begin(task, now);
      else break;
    }
    for (const attempt of this.#unsent) this.#run(attempt);
  }

  /** Whether an eager task begins before its commit (E195). Only the store has the queues in which tasks wait for limits. */
  #verdictOn(task: StoredTask, elapsedMs: number): 'begin' | 'wait' | 'store' {
    const { queue, eager, intake, bars } = this.#options;
    const heldBy = queue.holdOf(task, elapsedMs);
    if (heldBy === 'limits' || intake.guard?.isActive || this.suspects.needsRecord(task)) return 'store';
    if (heldBy === 'slots' || eager.wouldOvertake(task) || intake.guard?.admitsEagerTask() === false) return 'wait';
    if (!eager.isAlone(task) || this.isBusy(task.ref)) return 'store';
    const isBarred = eager.tripOf(task) ? bars.hasBehindStart(task.key) : bars.has(task.key);
    return isBarred ? 'store' : 'begin';
  }

  /** Says whether the task is next in order, and the disk and the memory have room for it. */
  #admits(task: StoredTask, isEager: boolean, elapsedMs: number): boolean {
    const { queue, gate, order } = this.#options;
    if (this.gateProblem !== null || !order.admits(task, elapsedMs)) return false;
    if (this.diskProblem !== null) {
      queue.nextMs = Math.min(queue.nextMs, elapsedMs + DISK_HOLD_MS);
      return false;
    }
    if (gate.admitsTask(task, this.#recordOf(task, isEager), this.size, elapsedMs)) return true;
    this.gateProblem = gate.problem;
    return false;
  }

  /** A trip needs no record, and is too small for the gate to count it. */
  #recordOf(task: StoredTask, isEager: boolean): string | null {
    const { intake, eager } = this.#options;
    if (!isEager) return intake.store.keys.committed(task.key);
    return eager.tripOf(task) ? null : intake.store.keys.latest(task.key);
  }

  /** Why the disk lets no more tasks start; null if it does. */
  get diskProblem(): string | null {
    const { intake, outcomes } = this.#options;
    const disk = intake.topic.propagator.diskGate;
    if (disk === undefined || disk.freeBytes >= SMALL_DISK_BYTES) return null;
    const { freeBytes } = disk;
    const isWriting = intake.store.mirror.isSaveLate || outcomes.heldChars > unwrittenBytesFor(freeBytes);
    const isCrowded = isWriting || this.size >= (disk.problemAt('tight') === null ? runningTasksFor(freeBytes) : 1);
    return (
      disk.problemAt('critical') ??
      (isCrowded ? 'the disk has little room for results, so fewer tasks run at once' : null)
    );
  }

  #begin(stored: StoredTask, now: Instant): void {
    const { intake, queue, eager } = this.#options;
    const { wallMs, elapsedMs } = now;
    const admission = this.suspects.admit(stored, this.size, now);
    if (admission.type === 'wait') return;
    if (admission.type === 'fail') return this.conclude(stored, admission.verdict);
    const { task } = admission;
    if (isSuspect(task)) this.#log(task, 'runs alone', { message: 'its thread or the process has ended repeatedly' });
    eager.onBegun(task, elapsedMs);
    const attempt = {
      callId: ++this.#lastCallId,
      task,
      startedMs: wallMs,
      startedElapsedMs: elapsedMs,
      isEager: eager.isCommitDeferred(task),
      isRunning: false,
      isDetached: false,
      hasWaitedForDisk: false,
      abortedBy: null,
    };
    this.#byCall.set(attempt.callId, attempt);
    this.#byRef.set(task.ref, attempt);
    queue.onStarted(task, elapsedMs);
    this.#slotTime.onStart(elapsedMs);
    intake.store.touch(task.key);
    this.#options.gate.onTaskStarted(task, elapsedMs);
    if (admission.type === 'run') return void this.#unsent.add(attempt);
    this.suspects.record(admission, (mayRun) => {
      if (mayRun) this.#unsent.add(attempt);
      else this.#abort(attempt, 'revoked', '');
    });
  }

  #run(attempt: Attempt): void {
    const { records, sent, pipeline, eager } = this.#options;
    const { callId, task, isEager } = attempt;
    const trip = eager.tripOf(task);
    const record = trip ? null : this.#recordOf(task, isEager);
    const resumed = records.valueOf(task);
    const hasWritten = !isEager && records.streams.hasWritten(task);
    announceCall(pipeline);
    attempt.isRunning = sent.start({ type: 'start task', callId, task, record, resumed, trip, hasWritten }, () =>
      taskEvent(task, pipeline),
    );
    if (attempt.isRunning) this.#unsent.delete(attempt);
  }

  /**
   * Commits something for a running attempt, before its end.
   * @returns the sequence of its chunks
   * @throws Error if that is refused
   */
  async write(callId: number, write: CallWrite): Promise<number> {
    const attempt = this.#byCall.get(callId);
    if (attempt === undefined || attempt.abortedBy === 'revoked') throw new Error(ATTEMPT_OVER);
    const sequence = await (attempt.isDetached
      ? this.#options.detached.write(attempt.task.ref, write)
      : this.#commitWrite(attempt, write));
    if (sequence !== null) return sequence;
    throw new Error('nothing was stored: the task has moved or is erased, or the log has the cause');
  }

  /** Waits until the disk has room (E383). @returns null if it is refused */
  async #commitWrite(attempt: Attempt, write: CallWrite): Promise<number | null> {
    const { intake, records, signal, onChange } = this.#options;
    const [disk, bytes] = [intake.topic.propagator.diskGate, charsIn(write)];
    while (disk && disk.freeBytes < SMALL_DISK_BYTES && !disk.fits(bytes, intake.store.mirror.unsavedBytes))
      await this.#waitForDisk(attempt);
    // We claim the space before the commit, because the writes of many tasks gather for one commit.
    const release = signal.aborted ? undefined : disk?.claim(bytes);
    if (release !== undefined) this.#claims.add(release);
    let sequence = 0;
    const add = (task: StoredTask, draft: Draft): void => {
      sequence = records.addWrite(task, write, draft);
    };
    const isApplied = await new Promise((resolve) => {
      records.write(attempt.task, { count: recordsFor(write), isRetried: false, add }, resolve);
      onChange();
    });
    if (release !== undefined && this.#claims.delete(release)) release();
    return isApplied ? sequence : null;
  }

  async #waitForDisk(attempt: Attempt): Promise<void> {
    const { seams, signal } = this.#options;
    if (!attempt.hasWaitedForDisk) this.#log(attempt.task, 'waits for space', { message: NO_ROOM });
    attempt.hasWaitedForDisk = true;
    this.#waitingWrites += 1;
    try {
      await seams.clock.wait(DISK_HOLD_MS, signal);
    } finally {
      this.#waitingWrites -= 1;
    }
    if (attempt.abortedBy !== null || !this.#byCall.has(attempt.callId)) throw new Error(ATTEMPT_OVER);
  }

  /** Why running tasks wait for the disk; null if none does. */
  get writeProblem(): string | null {
    return this.#waitingWrites > 0 ? NO_ROOM : null;
  }

  /** Aborts the task's attempt if its committed record says so. */
  onStored(ref: string, task: StoredTask | null): void {
    // Nothing retries a request that is a dead letter.
    if (task?.status === 'ready' && task.failure !== undefined && task.letter === undefined) this.#lastRetried = task;
    else if (this.#lastRetried?.ref === ref) this.#lastRetried = null;
    if (task?.status !== 'ready') this.streaks.onGone(ref);
    const attempt = this.#byRef.get(ref);
    if (attempt === undefined) return;
    if (task?.status !== 'ready') this.#abort(attempt, 'revoked', 'the task has ended elsewhere');
    else if (task.isAborted) this.#abort(attempt, 'cancelled', 'the task was cancelled');
  }

  abortWhere(matches: (task: StoredTask) => boolean, cause: AbortCause, reason: string): void {
    for (const attempt of [...this.#byRef.values()]) if (matches(attempt.task)) this.#abort(attempt, cause, reason);
  }

  /** Lets the calls keep running, although their partition moves. @returns how many */
  detach(matches: (task: StoredTask) => boolean): number {
    const before = this.#detachedCount;
    for (const attempt of [...this.#byRef.values()]) {
      if (attempt.isDetached || attempt.abortedBy === 'revoked' || !matches(attempt.task)) continue;
      if (!attempt.isRunning) this.#abort(attempt, 'interrupted', '');
      else {
        attempt.isDetached = true;
        this.#detachedCount += 1;
        this.#options.detached.detach(attempt);
      }
    }
    return this.#detachedCount - before;
  }

  /** Gives back the slots of attempts that their threads have not started. */
  recall(matches: (key: string) => boolean): void {
    for (const callId of this.#options.sent.withdraw(matches)) {
      const attempt = this.#byCall.get(callId);
      if (attempt !== undefined) attempt.isRunning = false;
    }
    for (const attempt of [...this.#byRef.values()])
      if (!attempt.isRunning && matches(attempt.task.key)) this.#abort(attempt, 'interrupted', '');
  }

  /** Stops waiting for aborted calls. They may still run, so their tasks neither start again nor end before `dueMs`. */
  abandon(dueMs: number): void {
    for (const attempt of [...this.#byRef.values()]) {
      if (!attempt.isDetached && this.#options.intake.partitionOf(attempt.task.home) !== null)
        this.#update(attempt.task, { ...INTERRUPTED, dueMs, lingersMs: dueMs });
      attempt.abortedBy = 'interrupted';
      this.#end(attempt, { type: 'interrupted' }, undefined, dueMs);
    }
  }

  #abort(attempt: Attempt, cause: AbortCause, reason: string): void {
    if (attempt.abortedBy !== null && cause !== 'revoked') return;
    attempt.abortedBy = cause;
    const { intake, records } = this.#options;
    const { home, started } = attempt.task;
    if (started !== undefined && intake.store.isShared && intake.partitionOf(home) === null)
      records.noteRebalance(home, started.load);
    // Records the interruption now, because the process may exit before the call returns.
    if (cause === 'interrupted' && !attempt.isDetached && (attempt.isRunning || started !== undefined))
      this.#update(attempt.task, { started: undefined, isUncertain: attempt.isRunning || attempt.task.isUncertain });
    if (attempt.isRunning) this.#options.sent.abort(attempt.callId, reason);
    else this.#end(attempt, { type: 'interrupted' });
  }

  /**
   * The call may have returned before its abort arrived. A cancel or a revocation still counts. An interruption does not, because it
   * would only repeat finished work.
   */
  #end(attempt: Attempt | undefined, given: AttemptEnd, notes?: CallNotes, lingersMs?: number): void {
    if (attempt === undefined) return;
    if (attempt.abortedBy === 'interrupted' && given.type === 'returned') attempt.abortedBy = null;
    const isExcused = attempt.hasWaitedForDisk && given.type === 'failed' && given.failure.isTimeout;
    const end: AttemptEnd = isExcused ? { type: 'interrupted' } : given;
    const { queue, seams, onFree } = this.#options;
    const { task, abortedBy } = attempt;
    this.#byCall.delete(attempt.callId);
    this.#byRef.delete(task.ref);
    this.#unsent.delete(attempt);
    this.suspects.onEnded(task);
    queue.onEnded(task);
    const elapsedMs = seams.clock.elapsedMs();
    this.#slotTime.onEnd(elapsedMs);
    if (attempt.isRunning) this.#countCall(attempt, end, elapsedMs);
    this.#noteQueueCall(attempt, end, elapsedMs);
    this.#options.gate.onTaskEnded(task, end.type === 'returned' ? end.result.length : null);
    if (end.type === 'failed') queue.onFailed(task, end.failure, elapsedMs);
    this.#reports.end(attempt.callId, abortedBy === null ? end : null, notes);
    this.#tellOwner(attempt, { type: 'ended', end, lingersMs });
    if (attempt.isDetached) this.#detachedCount -= 1;
    else if (abortedBy === 'cancelled') this.conclude(task, afterAbort(task, attempt.isRunning && !end.isUnbegun));
    else if (abortedBy !== null) onFree(task);
    else this.#concludeAttempt(task, end);
  }

  /**
   * Sends the end of a detached call to the partition's owner.
   *
   * We also do that if this thread was blocked for long, because the partition may have been taken away meanwhile. If the new owner
   * did not learn of the end, it would run the task again, and be blocked in turn (E358).
   */
  #tellOwner(attempt: Attempt, ended: CallEnd): void {
    const { intake, detached, blocks, seams } = this.#options;
    const { task, abortedBy, isDetached, startedElapsedMs } = attempt;
    if (!intake.store.isShared || !(attempt.isRunning || isDetached)) return;
    const blockedMs = blocks?.longBlockMs(seams.clock.elapsedMs() - startedElapsedMs) ?? null;
    if (!isDetached && blockedMs === null) return;
    if (abortedBy === null) detached.end(attempt, ended);
    else if (abortedBy !== 'revoked') detached.end(attempt, { ...ended, end: { type: 'interrupted' } });
    else detached.end(attempt, blockedMs === null ? null : { type: 'ended', end: afterBlock(task, blockedMs) });
  }

  /** A call in another process has ended. */
  takeEnd(task: StoredTask, { end, lingersMs }: CallEnd): void {
    if (lingersMs) this.#update(task, { ...INTERRUPTED, dueMs: lingersMs, lingersMs });
    else if (task.isAborted) this.conclude(task, afterAbort(task, true));
    else this.#concludeAttempt(task, end);
  }

  #concludeAttempt(task: StoredTask, end: AttemptEnd): void {
    const { retry, seams } = this.#options;
    const nowMs = seams.clock.now();
    const verdict = afterAttempt(task, end, { retry, nowMs, chance: seams.random() });
    if (end.type === 'failed' && verdict.retry)
      logRetry(seams.log, { name: this.#labelOf(task), key: task.key }, end.failure, verdict.retry);
    this.#countStreak(task, end, verdict.retry ? verdict.retry.atMs - nowMs : null);
    this.conclude(task, verdict);
  }

  #noteQueueCall(attempt: Attempt, end: AttemptEnd, elapsedMs: number): void {
    if (!attempt.isRunning || end.isUnbegun) return;
    const tookMs = elapsedMs - attempt.startedElapsedMs;
    // What an aborted call returns does not count.
    this.queueCalls?.onEnded(attempt, tookMs, attempt.abortedBy === null ? end : { type: 'interrupted' });
  }

  #countStreak({ name, ref: id }: StoredTask, end: AttemptEnd, retryInMs: number | null): void {
    if (end.type === 'returned') return this.streaks.onSucceeded(name);
    if (end.type === 'interrupted' || (end.type === 'crashed' && !end.isCause)) return;
    const { clock } = this.#options.seams;
    const failure = end.type === 'failed' ? end.failure : { message: end.message, retryable: true };
    this.streaks.onFailed(name, { id, failure, retryInMs }, clock.elapsedMs());
  }

  #countCall({ startedElapsedMs, abortedBy }: Attempt, end: AttemptEnd, nowMs: number): void {
    const ms = nowMs - startedElapsedMs;
    const isOwnEnd = end.type === 'returned' || (end.type === 'failed' && !end.failure.isTimeout);
    this.#ends.onEnded(isOwnEnd && abortedBy === null ? ms : null, nowMs);
    const { calls = 0, callsMs = 0, callMs = 0 } = this.times ?? {};
    this.times = {
      calls: calls + 1,
      callsMs: callsMs + ms,
      callMs: callMs + (ms - callMs) / Math.min(calls + 1, MEAN_CALLS),
    };
  }

  /** Stores the task's progress for a retry, or gives the task its outcome. A task that sends a request ends here too. */
  conclude(task: StoredTask, { progress, end }: TaskVerdict): void {
    const { outcomes, queue, trips } = this.#options;
    if ((progress.attempt ?? 0) > task.attempt) this.counts.retried += 1;
    if (progress.outage?.tries === 1) this.#log(task, 'waits for its target', { message: progress.failure ?? '' });
    if (end === undefined) return this.#update(task, progress);
    if (end.type === 'failed') {
      this.counts.failed += 1;
      this.#logLastFailure(task, end.error);
    }
    if (!trips.finish(task, end)) outcomes.end(task, { progress, end });
    queue.onChanged(task.key);
  }

  #logLastFailure(task: StoredTask, error: PlainError): void {
    const { view } = this.#options;
    const isRequest = task.request !== undefined;
    // A cancel is deliberate, so it needs no warning.
    if (isRequest && error.code === 'cancelled') return;
    // This is how a workflow's retry learns that it must send its request again.
    if (error.code === 'discarded' && task.letter?.isToRedrive && view?.runs) return;
    // A job or a workflow logs the failure itself, and says what it means for the run.
    if (!isRequest && view?.runs) return;
    const { stack } = failureOf(errorFrom(error));
    this.#log(task, `has failed in attempt ${task.attempt}`, { message: error.message, stack });
  }

  #labelOf(task: StoredTask): string {
    return labelOfTask(task, this.#options.view?.runs);
  }

  #log(task: StoredTask, what: string, failure: Pick<Failure, 'message' | 'stack'>): void {
    logFailure(this.#options.seams.log, { kind: what, key: task.key, text: `${this.#labelOf(task)} ${what}` }, failure);
  }

  #update(task: StoredTask, progress: Partial<TaskProgress>, onSettled?: (isApplied: boolean) => void): void {
    const { records, onFree } = this.#options;
    const { ref } = task;
    const add = (stored: StoredTask, draft: Draft): void => records.update(stored, progress, draft);
    this.#updates.set(ref, (this.#updates.get(ref) ?? 0) + 1);
    const write = { count: 1, isRetried: true, add, task };
    this.#updating.add(write);
    records.write(task, write, (isApplied) => {
      this.#updating.delete(write);
      const left = (this.#updates.get(ref) ?? 1) - 1;
      if (left === 0) this.#updates.delete(ref);
      else this.#updates.set(ref, left);
      onSettled?.(isApplied);
      if (!this.isBusy(ref)) onFree(task);
    });
  }
}
