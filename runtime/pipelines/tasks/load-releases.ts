/**
 * Ends the load of a partition in order, at a stop or a rebalance, so that a step or a child job that has only waited gets no undo later.
 * core/events/tasks/release-note.ts says why that is safe. Without a note, every task that was due counts as uncertain.
 */

import { isLeftover } from '../../../core/events/scheduling/task-retry.ts';
import { isKnownUnbegun, releaseNoteName, releaseNoteText } from '../../../core/events/tasks/release-note.ts';
import type { StoredTask } from '../../../core/events/tasks/task-record.ts';
import { writerFor } from '../event-path/commit/commit.ts';
import type { SharedNotesOptions } from './shared-notes.ts';
import type { TaskIntake } from './task-records.ts';

const KEEP_MS = 30 * 86_400_000;
/** With more busy tasks, the note would be too large. */
const BUSY_MAX = 2000;

/** Whether a task from an earlier load is known not to have begun. Call it inside a step of the store. */
export function hasOnlyWaited(task: StoredTask, { store, crashGuard }: TaskIntake): boolean {
  return isKnownUnbegun(task, store.noteOf(releaseNoteName(task.load))?.text, crashGuard.restoreId);
}

/** Whether an earlier load may have begun the task, without recording that. Call it inside a step of the store. */
export function mayHaveBegunEarlier(task: StoredTask, intake: TaskIntake): boolean {
  return isLeftover(task, intake.loadOf(task.home)) && !hasOnlyWaited(task, intake);
}

export class LoadReleases {
  /** Counts the notes that wait for their commit. */
  pending = 0;
  readonly #options: SharedNotesOptions;

  constructor(options: SharedNotesOptions) {
    this.#options = options;
  }

  /** Call `onChange` afterwards. @param busy  all tasks that have a call, or whose last call's end is not committed */
  release(partition: number, busy: readonly StoredTask[]): void {
    const { intake, commits, seams } = this.#options;
    // From now on, this process too records the starts of that load's tasks.
    const load = intake.renewLoad(partition);
    const excepted = busy.filter((task) => task.load === load || intake.partitionOf(task.home) === partition);
    if (excepted.length > BUSY_MAX || !this.#isWorthANote(partition)) return;
    const [name, text] = [releaseNoteName(load), releaseNoteText(intake.crashGuard.restoreId, excepted)];
    const expiresMs = Math.floor(seams.clock.now()) + KEEP_MS;
    const writer = writerFor([{ type: 'note', partition, name, text, expiresMs }]);
    const onSettled = (): void => {
      this.pending -= 1;
    };
    this.pending += 1;
    commits.add({
      type: 'records',
      what: 'waiting steps',
      events: [],
      result: {},
      writer,
      isRetried: false,
      onSettled,
    });
  }

  #isWorthANote(partition: number): boolean {
    const { intake } = this.#options;
    // A full disk would hold up the stop.
    if (intake.store.kind !== 'durable' || intake.topic.propagator.diskGate?.problemAt('critical')) return false;
    return Object.entries(intake.store.mirror.counts.partitions).some(
      ([home, { tasks }]) =>
        intake.partitionOf(Number(home)) === partition && (tasks?.open ?? 0) > (tasks?.delayed ?? 0),
    );
  }
}
