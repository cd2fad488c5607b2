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
export interface Life extends Pick<WorkflowRun, 'status' | 'undoing' | 'dueAtMs' | 'version'> {
  readonly hasReturned?: true;
  readonly hasEndedRound?: true;
  readonly skipsUndo?: true | undefined;
  readonly held?: object | undefined;
}

/** Null: nothing happens. */
export interface Row {
  /** What a new start does, with `restart`. See starts.ts. */
  readonly start: 'begin' | 'join' | 'runNext' | 'runNextIfNew' | 'replace';
  /** What happens to an event for a `waitFor`. */
  readonly event: 'keep' | 'ignore';
  readonly cancel: 'cancel' | 'cancelEnding' | null;
  /** What a cancel with `undo: false` does. */
  readonly skipUndo: Row['cancel'];
  /** What a retry does besides releasing a hold. */
  readonly retry: Rewind;
  /** The same, for a parent that repeats its `call`. */
  readonly repeat: Rewind;
}

/** A run that is being undone finishes that first. */
export type Rewind = 'rewind' | 'rewindLater' | null;

/** All that differs between runs with and without a `version`. */
export interface Rules {
  readonly table: Readonly<Record<Phase, Row>>;
  /** An error that is not declared holds the run. Otherwise it fails the step or the run. */
  readonly holdsErrors: boolean;
  /** A run that cannot continue is not shown as held. Its next timer becomes a dead letter. */
  readonly stopsByLetter: boolean;
  /** Each replay checks that the code fits the run, and awaits only steps. */
  readonly checksCode: boolean;
  /** A request that starts it with other data is refused. Otherwise it gets the run's result. */
  readonly refusesOtherData: boolean;
  /** A wait that may repeat the loser of a `Promise.race` stops the run. Otherwise it gets a warning. */
  readonly refusesUnclearWaits: boolean;
}

// biome-ignore format: a table
const TABLE = {
  empty:      { start: 'begin',        event: 'keep',   cancel: null,     skipUndo: null,           retry: null, repeat: null },
  delayed:    { start: 'join',         event: 'keep',   cancel: 'cancel', skipUndo: 'cancel',       retry: null, repeat: null },
  advancing:  { start: 'join',         event: 'keep',   cancel: 'cancel', skipUndo: 'cancel',       retry: null, repeat: null },
  continuing: { start: 'join',         event: 'keep',   cancel: 'cancel', skipUndo: 'cancel',       retry: null, repeat: null },
  returning:  { start: 'join',         event: 'ignore', cancel: null,     skipUndo: null,           retry: null, repeat: null },
  failing:    { start: 'runNextIfNew', event: 'ignore', cancel: null,     skipUndo: 'cancelEnding', retry: null, repeat: null },
  cancelling: { start: 'runNext',      event: 'ignore', cancel: null,     skipUndo: 'cancelEnding', retry: null, repeat: null },
  done:       { start: 'replace',      event: 'ignore', cancel: null,     skipUndo: null,           retry: null, repeat: null },
  failed:     { start: 'replace',      event: 'ignore', cancel: null,     skipUndo: null,           retry: null, repeat: null },
  cancelled:  { start: 'replace',      event: 'ignore', cancel: null,     skipUndo: null,           retry: null, repeat: null },
} as const satisfies Rules['table'];

/** Without a `version`, a retry rewinds a failed run. So that keeps its events, and only a cancel makes it final. */
// biome-ignore format: a table
const OLD_TABLE = {
  ...TABLE,
  failing:    { start: 'join',    event: 'keep',   cancel: 'cancelEnding', skipUndo: 'cancelEnding', retry: 'rewindLater', repeat: 'rewindLater' },
  cancelling: { start: 'runNext', event: 'ignore', cancel: null,           skipUndo: 'cancelEnding', retry: null,          repeat: 'rewindLater' },
  failed:     { start: 'replace', event: 'keep',   cancel: 'cancelEnding', skipUndo: 'cancelEnding', retry: 'rewind',      repeat: 'rewind' },
  cancelled:  { start: 'replace', event: 'ignore', cancel: null,           skipUndo: null,           retry: null,          repeat: 'rewind' },
} as const satisfies Rules['table'];

const RULES: Rules = {
  table: TABLE,
  holdsErrors: true,
  stopsByLetter: false,
  checksCode: true,
  refusesOtherData: true,
  refusesUnclearWaits: false,
};
/** The folder old-rules has their code. */
const OLD_RULES: Rules = {
  table: OLD_TABLE,
  holdsErrors: false,
  stopsByLetter: true,
  checksCode: false,
  refusesOtherData: false,
  refusesUnclearWaits: true,
};

export function rulesOf({ version }: Life): Rules {
  return version === undefined ? OLD_RULES : RULES;
}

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
  return rulesOf(life).table[phaseOf(life)];
}
