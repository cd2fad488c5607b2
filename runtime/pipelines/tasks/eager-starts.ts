/**
 * Runs a short job with a single commit. An `eager` task begins before the result that starts it is committed (E195). Its event is
 * durable, so a crash loses nothing.
 *
 *     result ──▶ held, waiting ──▶ held, begun ──▶ the result of onTask ──▶ one transaction has both results, and no task
 *                      │                │
 *                      └────────────────┴──▶ a split: stored, like any other task. A call that has begun continues
 *
 * This file only holds a commit back. `TaskAttempts` owns the call from its first moment, so whatever waits for a task, or aborts it,
 * does so for this one too. These split the commit:
 *
 *     any other commit of its key            a retry, a write, a checkpoint, another event. So the key's commits keep their order
 *     whatever keeps tasks from starting     a pause, a stop, an erase, a rebalance, a full disk
 *     a lack of memory                       see start-gate.ts
 *     a read of committed records            see `reveal`
 *     the end of its hold                    see `HOLD_MS` and slot-wait.ts
 *
 * A job's result may have a trip in place of its record. It gets that record when it goes to the store, unless trip-ends.ts replaces it.
 */

import { SlotWait, type WaitCauses } from '../../../core/events/scheduling/slot-wait.ts';
import { dueMsOf } from '../../../core/events/state/key-record.ts';
import { type ReadyEntry, rankOf } from '../../../core/events/tasks/task-index.ts';
import type { StoredTask, TaskChange } from '../../../core/events/tasks/task-record.ts';
import type { Trip } from '../../../core/events/tasks/trip.ts';
import { TransientMap, TransientSet } from '../../../core/kit/transient-map.ts';
import { type Seams, systemTimer } from '../../events/shared/seams.ts';
import { addressOf, type Commit, type CommitPart, type HeldCommits } from '../event-path/commit/commit.ts';
import type { TaskIntake, TaskRecords } from './task-records.ts';

/** How long a call may run before we store its task after all. The short hold applies if somebody waits for the held result. */
export const HOLD_MS = { short: 25, long: 1000 };
/** A read waits at most this long for the commits that it has released, so it also works while nothing can be written. */
const REVEAL_MS = 250;
/** If more stored tasks than this are waiting, a held start is stored at once. */
const STORED_MAX = 4096;

interface HeldStart {
  readonly commit: Commit;
  readonly task: StoredTask;
  /** The elapsed time at which the hold began. */
  readonly sinceMs: number;
  /** Set when the task begins. If its call still runs at this elapsed time, the task is stored. */
  untilMs: number;
}

export interface EagerSeams extends Seams {
  /** Lets tasks begin early on a virtual clock too. Their starts are then committed only once the test lets time pass. */
  readonly holdsCommits?: boolean;
}

interface EagerStartsOptions extends WaitCauses {
  readonly intake: TaskIntake;
  readonly records: TaskRecords;
  readonly commits: HeldCommits;
  readonly seams: EagerSeams;
  readonly freeSlots: () => number;
  readonly isRunning: (ref: string) => boolean;
  /** Whether the cancel of a selection has yet to reach the key. */
  readonly awaitsDecision: (key: string) => boolean;
  /** How many ready tasks wait only for the sweep of such a cancel. */
  readonly cancelledCount: () => number;
  readonly onChange: () => void;
}

export class EagerStarts implements CommitPart {
  readonly #options: EagerStartsOptions;
  /** The held starts by key, oldest first: those that wait for a slot, and those whose task has begun. */
  readonly #waiting = new TransientMap<string, HeldStart>();
  readonly #begun = new TransientMap<string, HeldStart>();
  /**
   * Results that are being committed. The tasks of `#storedBegun` have begun. Those of `#storedWaiting` have not, and a search of the
   * store does not find them yet.
   */
  readonly #storedBegun = new TransientMap<Commit, StoredTask>();
  readonly #storedWaiting = new TransientSet<Commit>();
  /** Counts the trips whose last records are being committed. */
  #endedTrips = 0;
  readonly #slotWait: SlotWait;
  /** No hold in `#begun` ends before this elapsed time. */
  #firstEndMs = Infinity;
  /** The commits that reads have released, and the functions that let those reads continue. */
  readonly #revealed = new Set<Commit>();
  readonly #readers = new Set<() => void>();
  /** Called if a task has begun, but will never be stored, because the result that started it was refused or discarded. */
  onUndoneTask: (task: StoredTask) => void = () => {};

  constructor(options: EagerStartsOptions) {
    this.#options = options;
    this.#slotWait = new SlotWait(options);
  }

  /** The elapsed time since which the oldest held start has waited for a slot; null if none waits. */
  get waitingSinceMs(): number | null {
    return this.#waiting.first?.sinceMs ?? null;
  }

  /** Tasks that wait or have begun, and that the store does not count yet. */
  get size(): number {
    return this.#waiting.size + this.#begun.size + this.#storedBegun.size + this.#endedTrips;
  }

  /** The elapsed time at which `storeOverdue` has more to do. */
  get nextMs(): number {
    const begunMs = this.#begun.size > 0 ? this.#firstEndMs : Infinity;
    return this.#waiting.size > 0 ? Math.min(begunMs, this.#slotWait.nextMs) : begunMs;
  }

  /** Says whether the task has begun while the commit that creates it is still put off. */
  isCommitDeferred({ key, ref }: StoredTask): boolean {
    return this.#begun.get(key)?.task.ref === ref;
  }

  /** The held result that creates the task. */
  heldCommitOf({ key, ref }: StoredTask): Commit | undefined {
    const start = this.#begun.get(key) ?? this.#waiting.get(key);
    return start?.task.ref === ref ? start.commit : undefined;
  }

  tripOf(task: StoredTask): Trip | undefined {
    return this.heldCommitOf(task)?.result.trip;
  }

  /** Drops the held result of a task that has ended. The commit with this `endedTrip` finishes its event instead. */
  endTrip(task: StoredTask): void {
    this.#begun.delete(task.key);
    this.#endedTrips += 1;
  }

  /** Decides whether to hold a commit back. The committer asks this for each new commit. */
  holds(commit: Commit): boolean {
    if (this.#waiting.size + this.#begun.size > 0) {
      if (commit.type === 'records' && commit.key !== undefined) this.store(commit.key);
      for (const { delivery } of commit.events) if (delivery.key !== null) this.store(delivery.key);
    }
    if (commit.result.tasks === undefined) return false;
    const task = this.#eagerTaskOf(commit);
    const hasSlot = this.#options.freeSlots() > this.#waiting.size;
    if (task === null || (!hasSlot && this.#isAwaited(commit))) {
      handOver(commit);
      this.#storedWaiting.add(commit);
      return false;
    }
    const { freeSlots, seams } = this.#options;
    const sinceMs = seams.clock.elapsedMs();
    if (this.#waiting.size === 0) this.#slotWait.onFirstStart(freeSlots() > 0, sinceMs);
    this.#waiting.set(task.key, { commit, task, sinceMs, untilMs: Infinity });
    return true;
  }

  /**
   * Returns the task that may begin before this commit, or null. The result must start exactly one task, an eager one. It must have no
   * other effect that the task could miss, or that could make the commit fail: no znodes, events or entries.
   */
  #eagerTaskOf(commit: Commit): StoredTask | null {
    const { intake, records, seams } = this.#options;
    const { tasks = [], znodes, events: emitted, entries } = commit.result;
    const change = tasks[0];
    const event = commit.events[0];
    if (tasks.length !== 1 || !change?.isEager || change.task === null || commit.type !== 'handled') return null;
    if (znodes?.length || emitted?.length || entries !== undefined) return null;
    // Only a published event qualifies: after a crash it is delivered again, marked as one whose task may have run.
    if (!event?.kind.isPublished || event.delivery.isUncertain || event.status !== 'committing') return null;
    // Beside other processes, only the commit shows whether we still own the partition. On a virtual clock, a hold would never end by
    // itself.
    if (intake.store.isShared || (seams.clock.isVirtual && !seams.holdsCommits)) return null;
    const task = records.firstTask(addressOf(commit.events), change.name, change.task);
    if (this.#options.awaitsDecision(task.key)) return null;
    // The task must be its key's first with this name. A later one may abort an earlier task, which must not start meanwhile.
    const isFirst = () => intake.scheduler.isAlone(event) && records.isFirst(task);
    if (intake.store.mirror.attempt(isFirst) !== true) return null;
    return this.#waiting.size === 0 || !needsSorting(task, intake) ? task : null;
  }

  /**
   * Returns the held task that goes next, or null if a stored task goes first.
   * @param stored  the first stored task that may start
   */
  next(stored: ReadyEntry | null): StoredTask | null {
    const task = this.#waiting.first?.task ?? null;
    if (stored === null || task === null) return task;
    return this.#options.intake.settings.fairness?.perTenant || stored.at < rankOf(task) ? null : task;
  }

  /** Whether the task's key still has no other event. Such an event might replace or cancel the task. */
  isAlone({ key }: StoredTask): boolean {
    const event = this.#waiting.get(key)?.commit.events[0];
    return event !== undefined && this.#options.intake.scheduler.isAlone(event);
  }

  /** Says whether the task would overtake an earlier one that is on its way to the store. */
  wouldOvertake(task: StoredTask): boolean {
    if (this.#storedWaiting.size === 0) return false;
    const rank = rankOf(task);
    const isEarlier = ({ task: other }: TaskChange): boolean => other !== null && !other.unsent && rankOf(other) < rank;
    for (const { result } of this.#storedWaiting) if (result.tasks?.some(isEarlier)) return true;
    return false;
  }

  /** Call it for each task that begins, also a stored one. */
  onBegun({ key, ref }: StoredTask, elapsedMs: number): void {
    this.#slotWait.onTaskBegun(elapsedMs);
    const start = this.#waiting.get(key);
    if (start?.task.ref !== ref) return;
    start.untilMs = elapsedMs + this.#holdMsOf(start);
    this.#firstEndMs = Math.min(this.#firstEndMs, start.untilMs);
    this.#waiting.delete(key);
    this.#begun.set(key, start);
  }

  #holdMsOf({ commit, task }: HeldStart): number {
    const { store, topic } = this.#options.intake;
    if (this.#isAwaited(commit) || store.isObserved(task.key)) return HOLD_MS.short;
    // If the disk fills up during the hold, the call has to be repeated.
    if (topic.propagator.diskGate?.problemAt('tight')) return HOLD_MS.short;
    return HOLD_MS.long;
  }

  /** Whether a caller or a timer waits for the held result. */
  #isAwaited(commit: Commit): boolean {
    const { seams } = this.#options;
    if (commit.result.replies?.some((reply) => !reply.isLater)) return true;
    const timerMs = dueMsOf(commit.record ?? null);
    if (timerMs === null) return false;
    // Timers are set in wall time.
    const wallMs = seams.clock.now();
    return timerMs < wallMs + HOLD_MS.long;
  }

  /** Commits the starts that may be held no longer. Call it after the tasks that can begin have begun. */
  storeOverdue(elapsedMs: number): void {
    const { intake, freeSlots } = this.#options;
    if (this.#waiting.size > 0 && !this.#mayWait(elapsedMs)) for (const key of this.#waiting.keys()) this.store(key);
    // A held start still counts against the intake's limit of unfinished events. Too many would keep events unread while slots are free.
    const needsCredits = this.#begun.size > intake.scheduler.totals.credits / 2 && !intake.hasRoom && freeSlots() > 0;
    if (needsCredits) this.#endHolds(Infinity);
    else if (elapsedMs >= this.#firstEndMs) this.#endHolds(elapsedMs);
  }

  /** Stores the running tasks whose holds end by this elapsed time. */
  #endHolds(elapsedMs: number): void {
    this.#firstEndMs = Infinity;
    for (const { task, untilMs } of this.#begun.values()) {
      if (untilMs > elapsedMs) this.#firstEndMs = Math.min(this.#firstEndMs, untilMs);
      // If the call has ended, its outcome has its own time limit, so we leave the start held.
      else if (this.#options.isRunning(task.ref)) this.store(task.key);
    }
  }

  #mayWait(elapsedMs: number): boolean {
    const { intake } = this.#options;
    const first = this.#waiting.first;
    if (first === undefined || !this.#slotWait.allows(first.sinceMs, elapsedMs)) return false;
    if (needsSorting(first.task, intake) || this.#holdsUpTimer(first.task)) return false;
    let stored = -this.#options.cancelledCount();
    for (const { tasks } of Object.values(intake.store.mirror.counts.partitions))
      stored += (tasks?.open ?? 0) - (tasks?.delayed ?? 0);
    return stored <= STORED_MAX && !intake.mayHoldUpPriority;
  }

  /** A due timer waits until the events before it are read, and storing their tasks is the quickest way there. */
  #holdsUpTimer({ home }: StoredTask): boolean {
    const { intake, seams } = this.#options;
    const { timers } = intake.scheduler;
    if (timers.overdueTimersIn(home) === 0) return false;
    const wallMs = seams.clock.now();
    return (timers.overdue?.dueMs ?? Infinity) < wallMs - HOLD_MS.long;
  }

  /** Lets the key's held result go to the store, if it has one. */
  store(key: string): void {
    const begun = this.#begun.get(key);
    const start = begun ?? this.#waiting.get(key);
    if (start === undefined) return;
    (begun === undefined ? this.#waiting : this.#begun).delete(key);
    if (begun === undefined) this.#storedWaiting.add(start.commit);
    else this.#storedBegun.set(start.commit, start.task);
    handOver(start.commit);
    this.#options.commits.release(start.commit);
  }

  storeAll(): void {
    for (const key of [...this.#begun.keys(), ...this.#waiting.keys()]) this.store(key);
  }

  /**
   * Somebody is about to read committed records, so the short hold applies. Otherwise a list could miss a job that has run for a second.
   * @param key  null for all keys
   * @returns a promise if the read has to wait for commits
   */
  reveal(key: string | null): Promise<void> | undefined {
    const nowMs = this.#options.seams.clock.elapsedMs();
    const starts = this.#startsOf(key);
    for (const start of starts) {
      start.untilMs = start.sinceMs + HOLD_MS.short;
      this.#firstEndMs = Math.min(this.#firstEndMs, start.untilMs);
      if (start.untilMs > nowMs) continue;
      this.#revealed.add(start.commit);
      this.store(start.task.key);
    }
    if (starts.length > 0) queueMicrotask(this.#options.onChange);
    return this.#revealed.size === 0 ? undefined : this.#untilRevealed();
  }

  #startsOf(key: string | null): readonly HeldStart[] {
    if (key === null) return [...this.#begun.values(), ...this.#waiting.values()];
    const start = this.#begun.get(key) ?? this.#waiting.get(key);
    return start === undefined ? [] : [start];
  }

  #untilRevealed(): Promise<void> {
    return new Promise((resolve) => {
      const stopTimer = systemTimer(REVEAL_MS, () => this.#releaseReaders());
      this.#readers.add(() => {
        stopTimer();
        resolve();
      });
    });
  }

  #releaseReaders(): void {
    for (const release of this.#readers) release();
    this.#readers.clear();
    this.#revealed.clear();
  }

  countOf(): number {
    return 0;
  }

  addRecords(): void {}

  onCommitted(commit: Commit): void {
    if (commit.endedTrip !== undefined) this.#endedTrips -= 1;
    if (commit.result.tasks === undefined) return;
    this.#storedBegun.delete(commit);
    this.#storedWaiting.delete(commit);
    const wasRevealed = this.#revealed.delete(commit);
    if (wasRevealed && this.#revealed.size === 0) this.#releaseReaders();
  }

  onUndone(commit: Commit): void {
    const task = commit.endedTrip ?? this.#storedBegun.get(commit);
    this.onCommitted(commit);
    if (task === undefined) return;
    for (const event of commit.events) event.isUncertain = true;
    this.onUndoneTask(task);
  }
}

/** Ends a trip early. With its record, the commit is that of any other start, and nothing else knows that it was a trip (E198). */
function handOver(commit: Commit): void {
  if (commit.type === 'handled' && commit.result.trip !== undefined) commit.record = commit.result.trip.queuedRecord();
}

/** Held starts wait in the order of their arrival. Only the store sorts tasks by tenant and priority, so such tasks must wait there. */
function needsSorting({ lineage }: StoredTask, { settings }: TaskIntake): boolean {
  return lineage.priority !== undefined || Boolean(settings.fairness?.perTenant);
}
