/**
 * The tasks of one pipeline before the crash guard (event-path/crashes/crash-guard.ts). A task that may have been in a crash has its
 * start recorded before it runs, and may have to wait. core/events/scheduling/task-crashes.ts has the rules (E194).
 *
 *     admit ──▶ (it takes a slot) ──▶ record ──▶ (it runs) ──▶ onEnded
 */

import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { EventRetryPolicy } from '../../../core/events/scheduling/poison.ts';
import { afterTakeover, CrashGroup, type TaskTurn, turnOf } from '../../../core/events/scheduling/task-crashes.ts';
import type { TaskQueue } from '../../../core/events/scheduling/task-queue.ts';
import { isLeftover, isSuspect, type TaskVerdict } from '../../../core/events/scheduling/task-retry.ts';
import type { StoredTask, TaskProgress } from '../../../core/events/tasks/task-record.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import { WAITS_FOR_BACKUP } from '../event-path/crashes/backup-wait.ts';
import type { CrashGuard } from '../event-path/crashes/crash-guard.ts';
import { hasOnlyWaited } from './load-releases.ts';
import type { TaskOutcomes } from './task-outcomes.ts';
import type { TaskIntake, TaskRecords } from './task-records.ts';

const REASONS = {
  alone: 'a thread or the process has ended repeatedly, so tasks run one at a time',
  group: 'a thread or the process has ended repeatedly, so tasks start a few at a time',
  others: 'the process has ended repeatedly, so its tasks wait while other work runs alone',
} as const;

interface TaskSuspectsOptions extends SinkContext {
  readonly retry: EventRetryPolicy;
  readonly intake: TaskIntake;
  readonly queue: Pick<TaskQueue, 'nextMs'>;
  readonly records: TaskRecords;
  readonly outcomes: Pick<TaskOutcomes, 'commitHeld'>;
  /** Commits progress of a task that has a slot. @returns false if the task is no longer ours */
  readonly update: (task: StoredTask, progress: Partial<TaskProgress>) => Promise<boolean>;
}

/** A start that has to be recorded. */
interface RecordedStart {
  readonly type: 'record';
  /** With `progress` applied. */
  readonly task: StoredTask;
  readonly progress: Partial<TaskProgress>;
  /** Null unless the task is isolated. */
  readonly turn: TaskTurn | null;
}

type Admission =
  | { readonly type: 'run'; readonly task: StoredTask }
  | RecordedStart
  | { readonly type: 'wait' }
  | { readonly type: 'fail'; readonly verdict: TaskVerdict };

export class TaskSuspects {
  /** Why the next task waits; null if it does not. Clear it before you look for tasks to start. */
  reason: string | null = null;
  readonly #options: TaskSuspectsOptions;
  readonly #guard: CrashGuard;
  readonly #group = new CrashGroup();
  /** By ref: the attempts whose start is recorded. Each signal is aborted at its attempt's end. */
  readonly #attempts = new Map<string, AbortController>();
  /** The attempt that has the handler to itself, for its whole call. */
  #alone: RecordedStart | null = null;
  #awaitsTurn = false;
  #awaitingBackup = 0;

  constructor(options: TaskSuspectsOptions) {
    const { intake, signal, onChange } = options;
    this.#options = options;
    this.#guard = intake.crashGuard;
    this.#guard.join({ runsLeftovers: () => this.#attempts.size > 0 && !this.#alone?.turn, onChange }, signal);
    signal.addEventListener('abort', () => {
      for (const ended of this.#attempts.values()) ended.abort();
    });
  }

  /** Why tasks that have a slot don't run yet; null if none waits. */
  get holdUp(): string | null {
    if (this.#awaitingBackup > 0) return WAITS_FOR_BACKUP;
    return this.#awaitsTurn ? REASONS.others : null;
  }

  /** Whether a new task has to be stored before it runs. */
  needsRecord({ key }: StoredTask): boolean {
    return this.#guard.backup?.coversNewTask(key) === true;
  }

  /** @param running  how many of the handler's tasks have a slot */
  admit(stored: StoredTask, running: number, now: Instant): Admission {
    if (this.#alone !== null) return this.#wait('alone');
    if (this.#guard.holds('new')) return this.#wait('others');
    const { intake, records, retry } = this.#options;
    const load = intake.loadOf(stored.home);
    const isLeft = isLeftover(stored, load);
    if (!isLeft && !stored.crashes && !stored.started && !this.needsRecord(stored))
      return { type: 'run', task: stored };

    const wasRebalanced = (one: string): boolean => records.wasRebalanced(stored.home, one);
    const verdict: TaskVerdict = isLeft ? afterTakeover(stored, load, retry, wasRebalanced) : { progress: {} };
    if (verdict.end !== undefined) return { type: 'fail', verdict };
    const started = { process: load.process, load: load.id, atMs: Math.floor(now.wallMs) };
    const progress = { ...verdict.progress, started };
    if (isLeft && hasOnlyWaited(stored, intake)) progress.isUncertain = undefined;
    const task = { ...stored, ...progress };
    if (isLeft) this.#guard.backup?.onLeftover(task.key, task.crashes ?? 0);
    // A task that has only ended threads of this process needs no more than its handler to itself.
    const turn = isSuspect(task) && isLeft ? turnOf(stored, load) : null;
    return this.#waitOf(task, { isLeft, running }, now) ?? { type: 'record', task, progress, turn };
  }

  #waitOf(
    task: StoredTask,
    { isLeft, running }: { readonly isLeft: boolean; readonly running: number },
    { elapsedMs }: Instant,
  ): Admission | null {
    if (isSuspect(task)) return running > 0 ? this.#wait('alone') : null;
    if (isLeft && this.#guard.holds('leftover')) return this.#wait('others');
    // The pipeline's own suspect events go first, so that their crashes don't make suspects of its tasks.
    const eventsMs = this.#options.intake.guard?.busyUntilMs ?? 0;
    if (isLeft && elapsedMs < eventsMs) return this.#wait('others', eventsMs);
    const groupMs = this.#group.join(task, elapsedMs);
    return groupMs === null ? null : this.#wait('group', groupMs);
  }

  #wait(reason: keyof typeof REASONS, untilMs = Infinity): Admission {
    const { queue } = this.#options;
    this.reason = REASONS[reason];
    queue.nextMs = Math.min(queue.nextMs, untilMs);
    return { type: 'wait' };
  }

  /** @param onRecorded  gets false if the task is no longer ours. It is not called if the attempt ends first */
  record(admitted: RecordedStart, onRecorded: (mayRun: boolean) => void): void {
    const { task, turn } = admitted;
    const ended = new AbortController();
    const start = async (): Promise<void> => {
      const mayRun = await this.#storeStart(admitted);
      if (!ended.signal.aborted) onRecorded(mayRun);
      this.#options.onChange();
    };
    this.#attempts.set(task.ref, ended);
    if (isSuspect(task)) this.#alone = admitted;
    if (turn === null) return void start();
    this.#awaitsTurn = true;
    const finish = (): Promise<void> => this.#finishTurn(task, ended.signal.aborted ? null : turn.ifOutlived);
    this.#guard.isolate({ turnMs: turn.turnMs, ended: ended.signal, start, finish });
  }

  onEnded(task: StoredTask): void {
    const ended = this.#attempts.get(task.ref);
    if (ended === undefined) return;
    this.#attempts.delete(task.ref);
    this.#group.leave(task);
    this.#alone = null;
    this.#awaitsTurn = false;
    ended.abort();
  }

  async #storeStart({ task, progress, turn }: RecordedStart): Promise<boolean> {
    const { update, onChange } = this.#options;
    const { backup } = this.#guard;
    const updated = update(task, progress);
    this.#awaitsTurn = false;
    // A turn begins outside the sink's steps, which would run the commit.
    if (turn !== null) onChange();
    if (!(await updated)) return false;
    if (backup === null || !(backup.isWary || task.crashes)) return true;
    this.#awaitingBackup += 1;
    await backup.untilSafe();
    this.#awaitingBackup -= 1;
    return true;
  }

  /** @param ifRunning  null if the attempt has ended */
  async #finishTurn(task: StoredTask, ifRunning: Partial<TaskProgress> | null): Promise<void> {
    const { update, signal, onChange } = this.#options;
    if (signal.aborted) return;
    const stored = ifRunning === null ? this.#untilEndIsStored(task) : update(task, ifRunning);
    onChange();
    await raceAbort(stored, signal).catch(() => {}); // closed
  }

  /** Commits keep their order, so an empty one settles after the task's outcome or retry. */
  #untilEndIsStored(task: StoredTask): Promise<boolean> {
    const { outcomes, records, seams } = this.#options;
    outcomes.commitHeld(seams.clock.elapsedMs(), false);
    return new Promise((resolve) => records.write(task, { count: 0, isRetried: false, add: () => {} }, resolve));
  }
}
