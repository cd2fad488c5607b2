/**
 * Remembers a key's last starts, and the run that each has led to. With that list, we can tell whether a start is new, or is sent
 * again (E334).
 */

import { identityOf } from './ids.ts';

const STARTS_MAX = 100;

/** Most keys get one start, so the list begins with their second. */
export type KnownStarts = readonly (readonly [identity: string, atMs: number, run: number])[];
export type StartId = Parameters<typeof identityOf>[0];

export interface KeyStarts {
  readonly starts: KnownStarts | undefined;
  /** The start of the key's run, and that run's number. */
  readonly event: StartId | undefined;
  readonly number: number | undefined;
}

export function withStart(
  { starts, event }: Omit<KeyStarts, 'number'>,
  [start, atMs, run]: readonly [start: StartId, atMs: number, run: number],
  nowMs: number,
): KnownStarts {
  const first = event === undefined ? [] : [[identityOf(event), nowMs, 0] as const];
  return [...(starts ?? first), [identityOf(start), atMs, run] as const].slice(-STARTS_MAX);
}

/** The number of the run that this start has led to, unless it was handled before `sinceMs`. */
export function runOfStart(
  { starts, event, number = 0 }: KeyStarts,
  start: StartId,
  sinceMs = -Infinity,
): number | undefined {
  const identity = identityOf(start);
  if (event !== undefined && identity === identityOf(event)) return number;
  return starts?.findLast(([known, atMs]) => known === identity && atMs > sinceMs)?.[2];
}

/** Whether the list has every start that the key has handled. A start that is missing was then dropped, as by `runtime.cancel`. */
export function isComplete(starts: KnownStarts = []): boolean {
  return starts.length < STARTS_MAX;
}
