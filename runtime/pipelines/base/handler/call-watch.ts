/**
 * What a handler's thread notes about a call while attempts are watched. Otherwise nothing here is created.
 *
 * A job or a workflow wraps the user's code in its own. So its calls get a `CallWatch` as `watch`, and say what only they know.
 */

import type { Watch } from '../../../../core/events/entries/run-kind.ts';
import { failureOf } from '../../../../core/events/results/failure.ts';
import { errorFrom, plainErrorOf } from '../../../../core/events/results/task-changes.ts';
import type { PlainError } from '../../../../core/events/tasks/task-record.ts';

/** Goes to the main thread with the call's end. */
export interface CallNotes {
  /** An error's other fields often hold secrets, so only a plain error crosses threads. */
  error?: { readonly thrown: unknown } | { readonly plain: PlainError };
  /** The error only asks for a wait. */
  isWait?: boolean;
  /** Since when the work had waited. Null: it has begun before. */
  dueAtMs?: number | null;
  /** The status of each run that the call has ended. */
  endedRuns?: readonly string[];
}

export class CallWatch implements Watch {
  readonly notes: CallNotes = {};
  /** Runs the user's code inside the contexts of the hook `attemptContext`. */
  readonly enter: Watch['enter'];
  readonly #isInline: boolean;

  constructor(isInline = false, enter: Watch['enter'] = (call) => call()) {
    this.#isInline = isInline;
    this.enter = enter;
  }

  /** The first error counts, because later ones only wrap it. */
  threw(error: unknown): void {
    if (this.notes.error !== undefined) return;
    this.notes.error = this.#isInline ? { thrown: error } : { plain: plainErrorOf(error) };
    this.notes.isWait = failureOf(error).usesAttempt === false;
  }

  wasDue(atMs: number | null): void {
    this.notes.dueAtMs = atMs;
  }

  endedRun(status: string): void {
    this.notes.endedRuns = [...(this.notes.endedRuns ?? []), status];
  }
}

export function errorIn(error: NonNullable<CallNotes['error']>): unknown {
  return 'plain' in error ? errorFrom(error.plain) : error.thrown;
}

/** A call of an event that has ended. */
export interface WatchedCall {
  readonly startedAtMs: number;
  readonly ms: number;
  readonly notes: CallNotes | undefined;
}

/** The calls of one report, by the index of their entries. Flat lists, because cloning an object costs as much as an instant call. */
export interface WatchedCalls {
  readonly startedAtMs: number[];
  readonly ms: number[];
  readonly notes: Map<number, CallNotes>;
}

export function callAt(calls: WatchedCalls, entry: number): WatchedCall | undefined {
  const startedAtMs = calls.startedAtMs[entry];
  if (startedAtMs === undefined) return undefined;
  return { startedAtMs, ms: calls.ms[entry] ?? 0, notes: calls.notes.get(entry) };
}
