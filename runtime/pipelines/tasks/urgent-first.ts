/**
 * Keeps a backlog from running ahead of an urgent job (E233). A job has no task until its start is handled, and that start may be at the
 * end of its topic. So every few tasks we *look* at the unread events. A task waits while the last look has a more urgent event that is
 * not handled yet. Meanwhile the intake reads on to that event, however far it is.
 *
 *     look ──▶ less urgent tasks wait ──▶ its urgent events are handled ──▶ tasks begin ──▶ the next look
 *
 * Only tasks that begin cause the next look. So a steady flow of urgent starts cannot keep free slots from the other jobs.
 */

import type { StoredTask } from '../../../core/events/tasks/task-record.ts';
import { DEFAULT_PRIORITY, PRIORITIES, priorityIn } from '../../../core/events/tenants/lane.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { ScannedPartition, UnhandledEvents } from '../keys/unhandled/unhandled-events.ts';
import type { TaskIntake } from './task-records.ts';

/** So many tasks may begin between the start of one look and the end of the next. That one starts halfway, so they rarely wait for it. */
const OVERTAKING_MAX = 256;
/** The log says why tasks wait after this time. */
const LOG_MS = 1000;
/** Tasks begin anyway if the intake gets no further for this long. It may need the room that they free. */
const STUCK_MS = 10_000;
const PROBLEM = 'tasks wait until more urgent events are read and handled';

interface UrgentFirstOptions {
  readonly intake: TaskIntake;
  readonly unhandled: UnhandledEvents;
  /** Whether a task of the key is running. */
  readonly hasSlot: (key: string) => boolean;
  readonly seams: Seams;
  readonly onChange: () => void;
}

interface Look {
  /** How many tasks had begun when it started. */
  readonly begun: number;
  readonly partitions: ReadonlyMap<number, ScannedPartition>;
  /** Without a scan, it knows only that no unread event has a `priority`. */
  readonly isScanned: boolean;
  /** Tasks up to this priority need not wait for its events any more. */
  clearUpTo: number;
}

/** The times are elapsed times. */
interface Wait {
  readonly priority: number;
  readonly sinceMs: number;
  /** It changes while the scan or the intake gets closer. */
  progress: number;
  progressMs: number;
  status: 'new' | 'logged' | 'given up';
}

export class UrgentFirst {
  /** The elapsed time at which to ask again for the task that waits. */
  nextMs = Infinity;
  readonly #options: UrgentFirstOptions;
  /** `lookAgain` makes all tasks wait for a new look. */
  #last: Look | 'lookAgain' | 'off' = 'off';
  #scanning: Promise<unknown> | null = null;
  #wait: Wait | null = null;
  #begun = 0;
  #loads = 0;
  #wasPaused = false;

  constructor(options: UrgentFirstOptions) {
    this.#options = options;
  }

  /** Why the next task waits; null if it does not. */
  get problem(): string | null {
    return this.nextMs === Infinity ? null : PROBLEM;
  }

  /** Whether the intake should read on, even if it has to store the events in between. */
  get needsUnread(): boolean {
    return this.problem !== null || this.#options.unhandled.mayHaveUrgent;
  }

  /** An event of any other handler may take long, and start no task. So its tasks wait only once, after a pause. */
  get #hasRuns(): boolean {
    return this.#options.intake.settings.startOn !== undefined;
  }

  /** Call it before tasks start. */
  step(isPaused: boolean): void {
    const { loads, settings } = this.#options.intake;
    const hasMissedEvents = (this.#wasPaused && !isPaused) || (this.#loads !== loads && this.#hasRuns);
    if (hasMissedEvents && settings.fairness?.priorities) {
      this.#last = 'lookAgain';
      this.#scanning = null;
    }
    if (this.problem === null && this.#wait?.status !== 'given up') this.#wait = null;
    this.#wasPaused = isPaused;
    this.#loads = loads;
    this.nextMs = Infinity;
  }

  /** Says whether the task may begin, and counts it if so. */
  admits({ lineage }: StoredTask, elapsedMs: number): boolean {
    const priority = Number(lineage.priority ?? DEFAULT_PRIORITY);
    if (this.#last === 'off' || priority === PRIORITIES[0]) return true;
    if (this.#scanning === null && this.#isLookDue(priority)) this.#look(priority);
    if (!this.#isClear(priority)) {
      if (this.#keepsWaiting(priority, elapsedMs)) return false;
    } else if (priority >= (this.#wait?.priority ?? 0)) this.#wait = null;
    this.#begun += 1;
    if (priority >= DEFAULT_PRIORITY && !this.#hasRuns) this.#last = 'off';
    return true;
  }

  #isLookDue(priority: number): boolean {
    const last = this.#last;
    if (typeof last === 'string') return true;
    return this.#begun - last.begun >= OVERTAKING_MAX / 2 || (priority > DEFAULT_PRIORITY && !last.isScanned);
  }

  #look(priority: number): void {
    const { intake, unhandled, onChange } = this.#options;
    const begun = this.#begun;
    const isScanned = priority > DEFAULT_PRIORITY || intake.arriving > 0 || unhandled.mayHaveUrgent;
    const finish = (): void => {
      this.#last = { begun, partitions: unhandled.scanned(), isScanned, clearUpTo: 0 };
    };
    if (!isScanned) return finish();
    // A partition that cannot be read has no event to wait for.
    const scanning = Promise.allSettled(intake.partitions.map((partition) => unhandled.scan(partition))).then(() => {
      if (this.#scanning !== scanning) return;
      this.#scanning = null;
      if (this.#last !== 'off') finish();
      onChange();
    });
    this.#scanning = scanning;
  }

  #isClear(priority: number): boolean {
    const last = this.#last;
    if (typeof last === 'string' || this.#begun - last.begun >= OVERTAKING_MAX) return false;
    if (priority <= last.clearUpTo) return true;
    if (this.#unreadBefore(last, priority) > 0 || this.#isHandling(last, priority)) return false;
    last.clearUpTo = priority;
    return true;
  }

  /** How many offsets the intake has to read to reach the look's last event that is more urgent than this priority. */
  #unreadBefore({ partitions }: Look, priority: number): number {
    const { intake } = this.#options;
    let unread = 0;
    for (const [number, { lastOffsets }] of partitions) {
      if (intake.partitionOf(number) === null) continue;
      const next = intake.scheduler.timers.nextOf(number);
      for (const [found, offset] of lastOffsets) if (found < priority) unread += Math.max(0, offset + 1 - next);
    }
    return unread;
  }

  #isHandling({ partitions }: Look, priority: number): boolean {
    const { intake, hasSlot } = this.#options;
    return intake.scheduler.unfinished.hasActive(({ event, key, partition, offset }) => {
      if ((priorityIn(event.priority) ?? DEFAULT_PRIORITY) >= priority) return false;
      // The event of an eager task is still uncommitted while that task runs.
      return offset < (partitions.get(partition)?.end ?? 0) && !hasSlot(key ?? '');
    });
  }

  /** A wait that is given up stays so until its events are handled. Otherwise every few tasks would wait again. */
  #keepsWaiting(priority: number, elapsedMs: number): boolean {
    if (this.#wait?.status === 'given up') return false;
    const { log } = this.#options.seams;
    const progress = this.#progressFor(priority);
    this.#wait ??= { priority, sinceMs: elapsedMs, progress, progressMs: elapsedMs, status: 'new' };
    const wait = this.#wait;
    if (progress !== wait.progress) Object.assign(wait, { progress, progressMs: elapsedMs });
    if (elapsedMs >= wait.progressMs + STUCK_MS) {
      wait.status = 'given up';
      log.warn(`tasks start, because more urgent events have come no closer to being handled for ${STUCK_MS / 1000} s`);
      return false;
    }
    if (wait.status === 'new' && elapsedMs >= wait.sinceMs + LOG_MS) {
      wait.status = 'logged';
      log.info(PROBLEM);
    }
    this.nextMs = wait.status === 'new' ? wait.sinceMs + LOG_MS : wait.progressMs + STUCK_MS;
    return true;
  }

  #progressFor(priority: number): number {
    const last = this.#last;
    if (this.#scanning === null && typeof last !== 'string') return this.#unreadBefore(last, priority);
    return this.#options.unhandled
      .scanned()
      .values()
      .reduce((sum, { end }) => sum + end, 0);
  }
}
