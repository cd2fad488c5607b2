/**
 * A job's life, as one table of phase by input (E335). The handler, the handle, the page and the commands all ask it.
 *
 *     start ──▶ delayed ──▶ queued ─┬─ returns ────────────────────────────────▶ done
 *                            ▲ ▲    ├─ fails for good ──▶ failing (onFailure) ──▶ failed
 *                            │ │    ├─ a cancel ────────▶ cancelling ───────────▶ cancelled
 *                            │ └────┴─ asks to wait ────▶ postponed                 │
 *                            └────────────────── a retry of a failed job ◀──────────┘
 *
 * starts.ts and actions.ts say what each action does, and invariants.ts what is true after it.
 */

import { isEnd } from '../../core/events/entries/run-listing.ts';
import type { TaskStage } from '../../core/hooks/index.ts';

/** The phase of a job as it is stored. */
export type Phase =
  /** It waits for its `delayMs`. */
  | 'delayed'
  /** The job has a task, which waits or runs. The runtime takes care of the slot, the attempts and the backoff. */
  | 'queued'
  /**
   * A start has changed the job's priority or attempts, so its task is being aborted. That task's outcome starts a new task, in the
   * same place in the queue.
   */
  | 'requeued'
  /** It has thrown a `RetryLaterError` that uses no attempt. */
  | 'postponed'
  /** Its result does not match its topic's `reply` schema. A retry checks that again, and does not repeat the work. */
  | 'held'
  /** It waits for the end of its running call. */
  | 'cancelling'
  /** It waits for `onFailure`. */
  | 'failing'
  | 'done'
  | 'failed'
  | 'cancelled';

/** What a start does while its key's job is open. */
export type IfOpen = 'update' | 'reschedule' | 'ignore';
export const IF_OPEN: readonly unknown[] = ['update', 'reschedule', 'ignore'] satisfies IfOpen[];

export type StartAction = 'update' | 'reschedule' | 'join' | 'runNext' | 'replace';

interface Row extends Readonly<Record<IfOpen, StartAction>> {
  readonly cancel: 'cancel' | 'abort' | 'cancelFailure' | null;
  readonly retry: 'retry' | 'retryLater' | 'release' | null;
  /** What to do when the job's task ends. */
  readonly outcome: 'end' | 'queue' | 'endCancel' | 'endFailure' | 'countAttempts' | null;
  readonly timer: 'queue' | null;
}

/** The start of a task is not stored, so `queued` has a row for each stage that the runtime reports. Null: nothing happens. */
// biome-ignore format: a table
export const TABLE = {
  delayed:    { update: 'update',     reschedule: 'reschedule', ignore: 'join',    cancel: 'cancel',        retry: null,         outcome: null,            timer: 'queue' },
  waiting:    { update: 'update',     reschedule: 'reschedule', ignore: 'join',    cancel: 'cancel',        retry: null,         outcome: 'end',           timer: null },
  begun:      { update: 'runNext',    reschedule: 'runNext',    ignore: 'join',    cancel: 'cancel',        retry: null,         outcome: 'end',           timer: null },
  running:    { update: 'runNext',    reschedule: 'runNext',    ignore: 'join',    cancel: 'abort',         retry: null,         outcome: 'end',           timer: null },
  requeued:   { update: 'update',     reschedule: 'reschedule', ignore: 'join',    cancel: 'cancel',        retry: null,         outcome: 'queue',         timer: null },
  postponed:  { update: 'reschedule', reschedule: 'reschedule', ignore: 'join',    cancel: 'cancel',        retry: null,         outcome: null,            timer: 'queue' },
  held:       { update: 'runNext',    reschedule: 'runNext',    ignore: 'join',    cancel: 'cancel',        retry: 'release',    outcome: 'end',           timer: null },
  cancelling: { update: 'runNext',    reschedule: 'runNext',    ignore: 'runNext', cancel: null,            retry: null,         outcome: 'endCancel',     timer: null },
  failing:    { update: 'runNext',    reschedule: 'runNext',    ignore: 'runNext', cancel: 'cancelFailure', retry: 'retryLater', outcome: 'endFailure',    timer: null },
  done:       { update: 'replace',    reschedule: 'replace',    ignore: 'replace', cancel: null,            retry: null,         outcome: null,            timer: null },
  failed:     { update: 'replace',    reschedule: 'replace',    ignore: 'replace', cancel: 'cancelFailure', retry: 'retry',      outcome: null,            timer: null },
  cancelled:  { update: 'replace',    reschedule: 'replace',    ignore: 'replace', cancel: null,            retry: null,         outcome: 'countAttempts', timer: null },
} as const satisfies Record<Exclude<Phase, 'queued'> | TaskStage, Row>;

export function rowOf(phase: Phase, stage: TaskStage = 'waiting'): Row {
  return TABLE[phase === 'queued' ? stage : phase];
}

/** Whether a job in this phase can be retried, or cancelled. */
export function takes(phase: Phase, command: 'retry' | 'cancel'): boolean {
  return rowOf(phase)[command] !== null;
}

export { isEnd };

/** The `status` that programs see. */
export function statusOf(phase: Phase): 'running' | 'held' | 'done' | 'failed' | 'cancelled' {
  return isEnd(phase) || phase === 'held' ? phase : 'running';
}

/** The phase of a job that is shown as this `WorkflowRun`. */
export function phaseOfRun({
  status,
  undoing,
  dueAtMs,
}: Readonly<Partial<Record<'status' | 'undoing' | 'dueAtMs', unknown>>>): Phase {
  if (status === 'held' || status === 'done' || status === 'failed' || status === 'cancelled') return status;
  if (undoing !== undefined) return undoing === 'failed' ? 'failing' : 'cancelling';
  return dueAtMs === undefined ? 'queued' : 'delayed';
}
