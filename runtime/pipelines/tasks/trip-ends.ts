/**
 * Ends a job's trip: the record of the finished job replaces its held start, and is committed with the start's offset (E198).
 *
 * So the task is never drafted, and its outcome passes neither the scheduler nor `onTask`. That is allowed only if the outcome would have
 * been handled at once, and nobody would have seen it.
 */

import type { EndedTask, StoredTask } from '../../../core/events/tasks/task-record.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { SentTasks } from '../base/handler/sent-tasks.ts';
import type { Commit, CommitPart, Commits } from '../event-path/commit/commit.ts';
import type { Draft } from '../event-path/commit/draft.ts';
import type { EagerStarts } from './eager-starts.ts';
import type { TaskOutcomes } from './task-outcomes.ts';
import type { TaskIntake, TaskRecords } from './task-records.ts';

/** A trip's attributes, data and result have at most 8,192 characters each. */
const RECORD_BYTES_MAX = 64 << 10;
const NO_EFFECTS = Object.freeze({});

interface TripEndsOptions {
  readonly intake: TaskIntake;
  readonly hooks: HookTable;
  readonly sent: SentTasks;
  readonly eager: EagerStarts;
  readonly outcomes: TaskOutcomes;
  readonly records: TaskRecords;
  readonly commits: Pick<Commits, 'add'>;
  readonly timeline: { readonly isOn: boolean };
  readonly hasChunkReader: (key: string) => boolean;
  readonly onFree: (task: StoredTask) => void;
}

export class TripEnds implements CommitPart {
  readonly #options: TripEndsOptions;

  constructor(options: TripEndsOptions) {
    this.#options = options;
  }

  /** @returns false if the outcome has to go to `onTask` */
  finish(task: StoredTask, end: EndedTask['end']): boolean {
    const { eager, outcomes, intake, commits } = this.#options;
    const start = eager.heldCommitOf(task);
    const event = start?.events[0];
    if (start?.result.trip === undefined || event === undefined || end.type !== 'done') return false;
    if (this.#areOutcomesWatched || this.#mayLackRoom) return false;
    if (intake.store.mirror.attempt(() => intake.scheduler.isClearAfter(event)) !== true) return false;
    const record = start.result.trip.finish(task, end.result);
    if (record === null) return false;

    const commit = { type: 'handled', events: start.events, result: NO_EFFECTS, record, endedTrip: task } as const;
    intake.store.keys.discard(task.key);
    eager.endTrip(task);
    outcomes.holdTaken(task, end);
    commits.add(commit);
    return true;
  }

  /** These show each outcome as an event. The hooks and metrics of attempts and runs don't. */
  get #areOutcomesWatched(): boolean {
    const { hooks, timeline, sent } = this.#options;
    return timeline.isOn || hooks.handling.isUsed() || hooks.handled.isUsed() || sent.options.contextsOf !== undefined;
  }

  /** If the one commit is refused, the job runs again. An outcome of its own can wait for room. */
  get #mayLackRoom(): boolean {
    const { intake, outcomes } = this.#options;
    if (!intake.store.mirror.isOnDisk && intake.storeRoom < (outcomes.held + 1) * RECORD_BYTES_MAX) return true;
    return Boolean(intake.topic.propagator.diskGate?.problemAt('tight'));
  }

  countOf(commit: Commit): number {
    return commit.endedTrip === undefined ? 0 : 1;
  }

  /** The job has written no chunks, so its stream needs an end only for a reader. */
  addRecords(commit: Commit, draft: Draft): void {
    const { records, hasChunkReader } = this.#options;
    const task = commit.endedTrip;
    if (task !== undefined && hasChunkReader(task.key)) records.streams.end(task, 'done', draft);
  }

  onCommitted(commit: Commit): void {
    const { outcomes, onFree } = this.#options;
    const task = commit.endedTrip;
    if (task === undefined) return;
    outcomes.forget(task.ref);
    // The task of the key's next job has the same ref, and may have been passed over as busy.
    if (commit.events[0]?.next) onFree(task);
  }
}
