/**
 * What a pipeline may not start because of its disk (E380). Timers free space, so they pass a backlog that is held for long.
 *
 * Results that are not written yet don't show in the free space. So on a small disk, few of them may be on their way.
 */

import { SMALL_COMMIT_BYTES, SMALL_DISK_BYTES, unwrittenBytesFor } from '../../../core/events/disk/disk-level.ts';
import { isRunCancel } from '../../../core/events/envelope/run-cancel.ts';
import { DiskRoom } from '../event-path/commit/disk-room.ts';
import { taskCountsOf } from '../tasks/task-status.ts';
import type { Tasks } from '../tasks/tasks.ts';
import { TimerSweep, type TimerSweepOptions } from './timer-sweep.ts';

/** With tasks, those have the large results. A few events must not keep runs from ending. */
const HARMLESS_EVENTS = 100;

interface DiskHoldOptions extends TimerSweepOptions {
  readonly tasks: Tasks | null;
}

export class DiskHold {
  readonly room: DiskRoom;
  readonly #options: DiskHoldOptions;
  /** Null unless the backlog is held. */
  #sweep: TimerSweep | null = null;

  constructor(options: Omit<DiskHoldOptions, 'room'>) {
    const { topic, store } = options.intake;
    this.room = new DiskRoom(topic.propagator.diskGate, store.mirror);
    this.#options = { ...options, room: this.room };
  }

  /** Null unless work waits for space. */
  get problem(): string | null {
    const { intake, tasks, room } = this.#options;
    const disk = intake.topic.propagator.diskGate;
    if (disk === undefined) return null;
    if (this.#sweep?.isRunning && intake.scheduler.areStartsBlocked) return disk.problemAt('low') ?? room.problem;
    if (this.#holdsBacklog(disk.freeBytes)) return disk.problemAt('tight') ?? room.problem;
    if (tasks?.attempts.writeProblem) return disk.problemAt('tight') ?? tasks.attempts.writeProblem;
    const holdsTasks = tasks?.attempts.size === 0 && tasks.attempts.diskProblem && taskCountsOf(intake).open > 0;
    return holdsTasks ? disk.problemAt('full') : null;
  }

  get isCritical(): boolean {
    return this.#options.intake.topic.propagator.diskGate?.problemAt('critical') != null;
  }

  /** @returns what may start */
  step(elapsedMs: number): 'everything' | 'timers' | 'nothing' {
    const { scheduler, topic } = this.#options.intake;
    const freeBytes = topic.propagator.diskGate?.freeBytes ?? Infinity;
    // A sweep finishes first, or the backlog would take the first free space and hold up the other timers again.
    const isSweeping = this.#sweep?.isRunning === true && topic.propagator.diskGate?.problemAt('low') != null;
    scheduler.areStartsBlocked = this.#holdsBacklog(freeBytes) || isSweeping;
    this.#sweep =
      scheduler.areStartsBlocked || this.#sweep?.isRunning
        ? (this.#sweep ?? new TimerSweep(this.#options, elapsedMs))
        : null;
    this.#sweep?.step(elapsedMs);
    if (freeBytes < SMALL_DISK_BYTES && scheduler.counts.committing * SMALL_COMMIT_BYTES > unwrittenBytesFor(freeBytes))
      return 'nothing';
    return scheduler.areStartsBlocked ? 'timers' : 'everything';
  }

  #holdsBacklog(freeBytes: number): boolean {
    const { intake, tasks, room } = this.#options;
    const { scheduler, feed, store } = intake;
    if (room.problem !== null) return true;
    if (freeBytes >= SMALL_DISK_BYTES) return false;
    const excess =
      scheduler.totals.credits - scheduler.totals.creditsAside + feed.backlog.size - (tasks ? HARMLESS_EVENTS : 0);
    if (excess <= 0) return false;
    if (store.mirror.isSaveLate) return true;
    // Cancels are a way out, so they don't count.
    return this.isCritical && excess > scheduler.unfinished.countCredits(({ event }) => isRunCancel(event));
  }
}
