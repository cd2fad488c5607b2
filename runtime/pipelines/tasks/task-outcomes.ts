/**
 * Brings each task's outcome to `onTask`, once (E191). The scheduler gets it like a timer that has come due, and the commit of its result
 * removes the task.
 *
 * A fresh outcome is held in memory for a moment. If `onTask` has returned by then, the outcome needs no commit of its own.
 */

import { queueOf } from '../../../core/events/scheduling/key-queue.ts';
import type { PendingEvent, Status } from '../../../core/events/scheduling/pending-event.ts';
import type { TaskVerdict } from '../../../core/events/scheduling/task-retry.ts';
import {
  type EndedTask,
  endIn,
  type StoredTask,
  taskEvent,
  taskOfEvent,
} from '../../../core/events/tasks/task-record.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import type { WorkAccount } from '../../../core/kit/memory-budget.ts';
import { TransientMap, TransientSet } from '../../../core/kit/transient-map.ts';
import { instantOf } from '../../events/shared/seams.ts';
import { threadBudget } from '../../kit/thread-memory.ts';
import { type Commit, type CommitPart, valueRecordsOf } from '../event-path/commit/commit.ts';
import type { Draft } from '../event-path/commit/draft.ts';
import { HOLD_MS } from './eager-starts.ts';
import type { OutcomeShortcut } from './outcome-shortcut.ts';
import type { TaskIntake, TaskRecords } from './task-records.ts';

/** The records that a task's end writes: for the task, its replacement and its stream. */
const END_RECORDS = 6;
/** The delay before a fenced commit is tried again. */
const AGAIN_MS = 1000;
/** With so many outcomes uncommitted, or once their results fill the memory budget, no task starts. */
const HELD_MAX = 1024;
const USEFUL_BYTES = 32 << 20;
const ON_ITS_WAY: readonly Status[] = ['armed', 'overdue', 'running'];
/**
 * No task starts while this many outcomes wait for `onTask`. Otherwise instant tasks would end faster than their outcomes are handled,
 * and each outcome would need its own commit.
 */
const BEHIND_MAX = 32;

interface Held extends EndedTask<StoredTask> {
  /** The outcome's place in the scheduler. It is null once the outcome needs a commit of its own. */
  pending: PendingEvent | null;
  /** The elapsed time at which the outcome gets a commit of its own. */
  commitAtMs: number;
  /** True if the outcome will be committed only as part of the result of `onTask`. */
  isTaken: boolean;
}

interface TaskOutcomesOptions {
  readonly pipeline: string;
  readonly intake: TaskIntake;
  readonly records: TaskRecords;
  readonly isCommitDeferred: (task: StoredTask) => boolean;
  readonly shortcut: OutcomeShortcut;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export class TaskOutcomes implements CommitPart {
  /** The elapsed time at which `commitHeld` has more to do. */
  nextMs = Infinity;
  readonly #options: TaskOutcomesOptions;
  /** Uncommitted outcomes, by ref. `#unsent` has those that the committer does not have yet. */
  readonly #held = new TransientMap<string, Held>();
  readonly #unsent = new TransientSet<Held>();
  /** Maps each task to the commit that will remove it, so that an outcome that is redriven twice is handled once. */
  readonly #taking = new TransientMap<string, Commit>();
  readonly #memory: WorkAccount;
  /** Caches the last result of `find`. That is called often while an outcome waits for a slot, and the task's result may be large. */
  #found = new WeakMap<PendingEvent, EndedTask>();

  constructor(options: TaskOutcomesOptions) {
    this.#options = options;
    this.#memory = threadBudget.workAccount(USEFUL_BYTES, options.signal);
  }

  get heldChars(): number {
    return this.#memory.bytes;
  }

  get held(): number {
    return this.#held.size;
  }

  get isFull(): boolean {
    return this.#held.size >= HELD_MAX || this.#memory.room <= 0;
  }

  /** Whether too many outcomes wait for `onTask`. No task starts meanwhile. That ends with their hold, when each gets its own commit. */
  get isBehind(): boolean {
    return this.#unsent.size >= BEHIND_MAX;
  }

  has(ref: string): boolean {
    return this.#held.has(ref);
  }

  /** The tasks whose outcomes are not committed yet. */
  get tasks(): readonly StoredTask[] {
    return Array.from(this.#held.values(), ({ task }) => task);
  }

  hasAny(matches: (task: StoredTask) => boolean): boolean {
    return this.tasks.some(matches);
  }

  /** Gives a ready task its outcome. Nothing changes that afterwards, unless it is lost before its commit. */
  end(ready: StoredTask, { progress, end: given }: Required<TaskVerdict>): void {
    const { clock, records, isCommitDeferred } = this.#options;
    const checkpoint = given.type === 'failed' && records.checkpointOf(ready);
    const end = withEarlierCalls(checkpoint ? { ...given, checkpoint } : given, ready);
    const task = { ...ready, ...progress, dueMs: Math.floor(clock.now()) };
    // After a crash, we commit the outcome before we call `onTask`, because `onTask` may have caused the crash.
    const pending = ready.started === undefined ? this.offer(task) : null;
    // A stored task may have taken hours, so a crash should not lose its outcome.
    const holdMs = isCommitDeferred(task) ? HOLD_MS.long : HOLD_MS.short;
    const held = { task, end, pending, isTaken: false, commitAtMs: pending === null ? 0 : clock.elapsedMs() + holdMs };
    this.#held.set(task.ref, held);
    this.#unsent.add(held);
    this.#memory.bytes += charsOf(held);
  }

  /** Counts an outcome that is already part of a commit, until you call `forget`. */
  holdTaken(task: StoredTask, end: EndedTask['end']): void {
    const held = { task, end, pending: null, isTaken: true, commitAtMs: 0 };
    this.#held.set(task.ref, held);
    this.#memory.bytes += charsOf(held);
  }

  /** Gives the scheduler the task's outcome. It returns null if the scheduler already has that outcome. */
  offer(task: StoredTask): PendingEvent | null {
    const { intake, pipeline, clock, isCommitDeferred, shortcut } = this.#options;
    const partition = intake.partitionOf(task.home) ?? task.home;
    const event = taskEvent(task, pipeline);
    const delivery = { topic: intake.topic.name, partition, offset: -1, key: task.key, event };
    if (isCommitDeferred(task)) return intake.scheduler.joinOutcome(delivery, instantOf(clock));
    const outcome = intake.scheduler.timers.armOutcome(delivery, Math.min(task.dueMs, Math.floor(clock.now())));
    if (outcome !== null) shortcut.add(outcome);
    return outcome;
  }

  /** Commits the outcomes that something holds up. Call it after the executor has started what it can. */
  commitHeld(elapsedMs: number, mayStart: boolean): void {
    this.nextMs = Infinity;
    for (const held of this.#unsent) {
      const { pending } = held;
      if (pending?.status === 'committing') continue;
      const mayWait = pending === null || (mayStart && isOnItsWay(pending));
      if (mayWait && elapsedMs < held.commitAtMs) this.nextMs = Math.min(this.nextMs, held.commitAtMs);
      else this.#commit(held);
    }
  }

  /** Drops the held outcome, because it is committed or the task is no longer ours. */
  forget(ref: string): void {
    const held = this.#held.get(ref);
    if (held === undefined) return;
    this.#held.delete(ref);
    this.#unsent.delete(held);
    this.#memory.bytes -= charsOf(held);
  }

  forgetWhere(matches: (task: StoredTask) => boolean): void {
    for (const { task } of this.#held.values()) if (matches(task)) this.forget(task.ref);
  }

  /** The ended task behind a queued outcome; null if the outcome is already handled, or the task is gone. */
  find(outcome: PendingEvent): EndedTask | null {
    const { event, key } = outcome.delivery;
    const { records } = this.#options;
    const { ref = '', id } = taskOfEvent(event) ?? {};
    if (this.#taking.get(ref) !== undefined) return null;
    const held = this.#held.get(ref);
    if (held !== undefined) return held.task.id === id ? endedOf(held.task, held.end) : null;
    const task = records.read(ref);
    const status = event.redriveof === undefined ? 'ended' : 'dead';
    if (task?.status !== status || task.id !== id || task.key !== key) return null;
    const found = this.#found.get(outcome) ?? endedOf(task, endIn(records.valueOf(task)));
    this.#found = new WeakMap([[outcome, found]]);
    return found;
  }

  countOf(commit: Commit): number {
    return takenBy(commit) === null ? 0 : END_RECORDS;
  }

  addRecords(commit: Commit, draft: Draft): void {
    const { records } = this.#options;
    const taken = takenBy(commit);
    const task = taken && records.read(taken.ref, draft);
    if (task === null || task.id !== taken?.id) return;
    const status = commit.type === 'given-up' && commit.givenUp.fate === 'dead-letter' ? 'dead' : 'taken';
    const held = task.status === 'ready' ? this.#held.get(task.ref) : undefined;
    if (held === undefined) records.take(task, status, draft);
    else records.end(task, held, status, draft);
  }

  onAdded(commit: Commit): void {
    const taken = takenBy(commit);
    if (taken === null) return;
    this.#taking.set(taken.ref, commit);
    const held = this.#held.get(taken.ref);
    if (held?.task.id === taken.id) held.isTaken ||= this.#unsent.delete(held);
  }

  onCommitted(commit: Commit): void {
    const taken = this.#endTaking(commit);
    // An eager task that began and ended within one transaction was never stored. So no removal of its record tells us to forget it.
    if (taken !== null && this.#held.get(taken.ref)?.task.id === taken.id) this.forget(taken.ref);
  }

  onUndone(commit: Commit): void {
    const taken = this.#endTaking(commit);
    const held = taken && this.#held.get(taken.ref);
    if (!held?.isTaken) return;
    held.isTaken = false;
    this.#unsent.add(held);
  }

  #endTaking(commit: Commit): ReturnType<typeof takenBy> {
    const taken = takenBy(commit);
    if (taken !== null && this.#taking.get(taken.ref) === commit) this.#taking.delete(taken.ref);
    return taken;
  }

  #commit(held: Held): void {
    const { records, clock } = this.#options;
    const add = (stored: StoredTask, draft: Draft): void => records.end(stored, held, 'ended', draft);
    this.#unsent.delete(held);
    records.write(held.task, { count: END_RECORDS + valueRecordsOf(charsOf(held)), isRetried: true, add }, () => {
      if (this.#held.get(held.task.ref) !== held) return;
      this.#unsent.add(Object.assign(held, { pending: null, commitAtMs: clock.elapsedMs() + AGAIN_MS }));
    });
  }
}

/**
 * Says whether the outcome will reach `onTask` at once. If its key has other work, the key's queue may move to disk. We must commit the
 * outcome first, or a crash could leave a stored place for an outcome that is lost.
 */
function isOnItsWay(outcome: PendingEvent): boolean {
  if (outcome.status !== 'queued') return ON_ITS_WAY.includes(outcome.status);
  const { cursor, mayHaveGap } = queueOf(outcome);
  return cursor === outcome && outcome.next === null && !mayHaveGap;
}

/** The end replaces the task's `failure`, which may be the only trace of an earlier call. */
function withEarlierCalls(end: EndedTask['end'], { attempt, failure }: StoredTask): EndedTask['end'] {
  return end.type !== 'done' && attempt === 1 && failure !== undefined ? { ...end, wasTried: true } : end;
}

/** Keeps only what `onTask` needs, because the result is copied to the handler's thread. */
function endedOf({ id, name, key, attempt, data, isUncertain }: StoredTask, end: EndedTask['end']): EndedTask {
  return { task: { id, name, key, attempt, data, isUncertain }, end };
}

function takenBy({ type, events }: Commit): ReturnType<typeof taskOfEvent> {
  const first = events[0];
  return type === 'dropped' ? null : (first?.kind.taskOf?.(first.delivery.event) ?? null);
}

function charsOf({ end }: EndedTask): number {
  return end.type === 'done' ? end.result.length : (end.checkpoint?.length ?? 0);
}
