/** A run that a later start replaces leaves its outcome in an entry, for the callers that wait for it. */

import type { RunOutcome } from './commands.ts';

export const OUTCOME_KEEP_MS = 300_000;
const OUTCOMES_MAX = 100;
export const OUTCOME_PREFIX = 'outcome/';

/** The runs whose outcomes a key has, the oldest first. */
export type KeptOutcomes = readonly (readonly [run: number, untilMs: number])[];

interface OutcomeChanges {
  readonly kept: KeptOutcomes | undefined;
  /** For the handler's result. */
  readonly entries: Readonly<Record<string, RunOutcome | null>>;
}

export function outcomeEntry(run: number): string {
  return `${OUTCOME_PREFIX}${run}`;
}

export function keepOutcome(before: KeptOutcomes | undefined, outcome: RunOutcome, nowMs: number): OutcomeChanges {
  const { kept, entries } = dropOutcomes([...(before ?? []), [outcome.run, nowMs + OUTCOME_KEEP_MS]], nowMs);
  return { kept, entries: { ...entries, [outcomeEntry(outcome.run)]: outcome } };
}

/** Drops those whose time is over, and the oldest ones above the limit. */
export function dropOutcomes(before: KeptOutcomes, nowMs: number): OutcomeChanges {
  const kept = before.filter(([, untilMs]) => untilMs > nowMs).slice(-OUTCOMES_MAX);
  const dropped = before.filter((one) => !kept.includes(one));
  return {
    kept: kept.length === 0 ? undefined : kept,
    entries: Object.fromEntries(dropped.map(([run]) => [outcomeEntry(run), null])),
  };
}

/** For a run that the key no longer knows. */
export function lostOutcome(run: number): RunOutcome {
  return { status: 'cancelled', run, error: 'its start was cancelled, or later runs have replaced it' };
}
