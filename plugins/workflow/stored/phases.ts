/**
 * A run's life, as one table of phase by input. The handler, the handle, the page and the commands all ask it.
 *
 *     empty ──▶ delayed ──▶ advancing ─┬─ run returns ──────▶ returning ───────────▶ done
 *                                      ├─ continueAsNew ────▶ continuing ──────────▶ advancing
 *                                      ├─ a declared error ─▶ failing (undo) ──────▶ failed
 *                                      └─ a cancel ─────────▶ cancelling (undo) ───▶ cancelled
 *
 * A hold is no phase. An open run can be held in any of them, and a retry continues it there.
 */

import type { WorkflowRun } from '../../runs/run-state.ts';

export type Phase =
  /** The key has only early events, or a refused start. */
  | 'empty'
  /** It waits for its `delayMs`. */
  | 'delayed'
  | 'advancing'
  /** These four wait for running steps, and the last two then for their undos. */
  | 'continuing'
  | 'returning'
  | 'failing'
  | 'cancelling'
  | 'done'
  | 'failed'
  | 'cancelled';

/** What decides a run's life. A `RunHead` has it, and so has a whole `WorkflowRun`. */
export interface Life extends Pick<WorkflowRun, 'status' | 'undoing' | 'dueAtMs'> {
  readonly hasReturned?: true;
  readonly hasEndedRound?: true;
  readonly skipsUndo?: true | undefined;
}

/** Null: nothing happens. */
export interface Row {
  /** What a new start does, with `restart`. See starts.ts. */
  readonly start: 'begin' | 'join' | 'runNext' | 'runNextIfNew' | 'replace';
  /** What happens to an event for a `waitFor`. */
  readonly event: 'keep' | 'ignore';
  readonly cancel: 'cancel' | null;
  /** What a cancel with `undo: false` does. */
  readonly skipUndo: 'cancel' | 'cancelEnding' | null;
}

// biome-ignore format: a table
const TABLE = {
  empty:      { start: 'begin',        event: 'keep',   cancel: null,     skipUndo: null },
  delayed:    { start: 'join',         event: 'keep',   cancel: 'cancel', skipUndo: 'cancel' },
  advancing:  { start: 'join',         event: 'keep',   cancel: 'cancel', skipUndo: 'cancel' },
  continuing: { start: 'join',         event: 'keep',   cancel: 'cancel', skipUndo: 'cancel' },
  returning:  { start: 'join',         event: 'ignore', cancel: null,     skipUndo: null },
  failing:    { start: 'runNextIfNew', event: 'ignore', cancel: null,     skipUndo: 'cancelEnding' },
  cancelling: { start: 'runNext',      event: 'ignore', cancel: null,     skipUndo: 'cancelEnding' },
  done:       { start: 'replace',      event: 'ignore', cancel: null,     skipUndo: null },
  failed:     { start: 'replace',      event: 'ignore', cancel: null,     skipUndo: null },
  cancelled:  { start: 'replace',      event: 'ignore', cancel: null,     skipUndo: null },
} as const satisfies Record<Phase, Row>;

export function phaseOf({ status, undoing, hasReturned, hasEndedRound, dueAtMs }: Life): Phase {
  if (status === 'not-started') return 'empty';
  if (status !== 'running' && status !== 'held') return status;
  if (undoing !== undefined) return undoing === 'failed' ? 'failing' : 'cancelling';
  if (hasEndedRound) return 'continuing';
  if (hasReturned) return 'returning';
  return dueAtMs === undefined ? 'advancing' : 'delayed';
}

export function undoesSteps({ undoing, skipsUndo, hasEndedRound }: Life): boolean {
  return undoing !== undefined && !skipsUndo && !hasEndedRound;
}

export function rowOf(life: Life): Row {
  return TABLE[phaseOf(life)];
}
