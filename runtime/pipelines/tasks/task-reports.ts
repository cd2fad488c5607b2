/** Reports the attempts of a pipeline's tasks, and so of its jobs and steps: from when a thread takes a call until that call ends. */

import { SKIPPED } from '../../../core/events/entries/run-kind.ts';
import type { StateView } from '../../../core/events/entries/state-view.ts';
import { errorFrom } from '../../../core/events/results/task-changes.ts';
import type { EventRetryPolicy } from '../../../core/events/scheduling/poison.ts';
import { type AttemptEnd, afterAttempt } from '../../../core/events/scheduling/task-retry.ts';
import { type StoredTask, taskEvent, valueIn } from '../../../core/events/tasks/task-record.ts';
import { STAMPS_PER_MS } from '../../../core/events/tenants/lane.ts';
import type { AttemptInfo } from '../../../core/hooks/attempts.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import { type AttemptFacts, type AttemptOutcome, AttemptReport } from '../../events/shared/attempt-reports.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { type CallNotes, errorIn } from '../base/handler/call-watch.ts';

interface TaskReportsOptions {
  readonly pipeline: string;
  readonly view: StateView | undefined;
  readonly retry: EventRetryPolicy;
  readonly hooks: HookTable;
  readonly seams: Seams;
}

interface OpenReport {
  readonly report: AttemptReport;
  readonly task: StoredTask;
  readonly startedElapsedMs: number;
}

export class TaskReports {
  readonly #options: TaskReportsOptions;
  readonly #open = new Map<number, OpenReport>();

  constructor(options: TaskReportsOptions) {
    this.#options = options;
  }

  /** @returns null if nobody watches, or the task is only bookkeeping */
  begin(callId: number, task: StoredTask): AttemptInfo | null {
    const { hooks, pipeline, view, seams } = this.#options;
    if (!hooks.watchesAttempts) return null;
    const called = view?.runs?.describeTask(task.name, valueIn(task.data));
    if (called === null) return null;
    const facts: AttemptFacts = {
      kind: called?.kind ?? 'task',
      pipeline,
      key: task.key,
      name: called?.name ?? task.name,
      attempt: task.attempt + (called?.earlier ?? 0),
      startedAtMs: seams.clock.now(),
    };
    const report = new AttemptReport(hooks, facts, taskEvent(task, pipeline));
    this.#open.set(callId, { report, task, startedElapsedMs: seams.clock.elapsedMs() });
    return report.attempt;
  }

  /** @param end  null if the call was aborted */
  end(callId: number, end: AttemptEnd | null, notes?: CallNotes): void {
    const open = this.#open.get(callId);
    if (open === undefined) return;
    this.#open.delete(callId);
    const { report, task, startedElapsedMs } = open;
    const ms = this.#options.seams.clock.elapsedMs() - startedElapsedMs;
    const outcome = end === null ? 'aborted' : this.#outcomeOf(task, end, notes ?? {});
    const error = notes?.error ? errorIn(notes.error) : errorOf(end);
    const { dueAtMs = Number.parseInt(task.order, 36) / STAMPS_PER_MS } = notes ?? {};
    report.end({ outcome, ms, error }, task.failure === undefined ? dueAtMs : null);
  }

  /** The calls that still run will never come back. */
  close(): void {
    for (const callId of this.#open.keys()) this.end(callId, null);
  }

  #outcomeOf(task: StoredTask, end: AttemptEnd, notes: CallNotes): AttemptOutcome {
    const { retry, view, seams } = this.#options;
    if (end.type === 'interrupted' || (end.type === 'crashed' && !end.isCause)) return 'aborted';
    if (notes.isWait) return 'wait';
    if (end.type === 'returned') return notes.error === undefined ? 'done' : 'failed';
    const isSkipped = end.type === 'failed' && view?.runs && end.error.code === SKIPPED;
    // With a cause, the user's code has run and failed, and only its retry is skipped.
    if (isSkipped && end.error.cause === undefined) return 'aborted';
    // If the partition has moved, another process decides, by the same rule. Chance only changes the delay.
    const verdict = afterAttempt(task, end, { retry, nowMs: seams.clock.now(), chance: 0 });
    return verdict.end === undefined ? 'retry' : 'failed';
  }
}

/** For a failure that the runtime has found, such as a timeout. */
function errorOf(end: AttemptEnd | null): Error | undefined {
  if (end?.type === 'crashed') return errorFrom({ name: 'Error', message: end.message, code: 'crashed' });
  return end?.type === 'failed' ? errorFrom(end.error) : undefined;
}
