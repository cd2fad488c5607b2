/** Continues a continuous backup of data format 6, which only counted its moments, and had neither an id nor a clock. */

import { wallMs } from '../../../kit/clock.ts';
import { type ClockReading, readClock, type TakenAt } from './backup-clock.ts';
import { numberOf, timeOf } from './moments.ts';

export interface OldClaim {
  /** Format 6 has only this in place of `sent`. */
  readonly counted: { readonly to: string; readonly number: number } | null;
  /** The last moment that it has tried to commit, for an earlier release that takes over during a deploy. */
  readonly number: number;
}

export const NO_OLD_CLAIM: OldClaim = { counted: null, number: 0 };

/** Null for a damaged claim. */
export function historyIn({ sent, counted, number, place }: OldClaim & Record<'sent' | 'place', unknown>) {
  if (!Number.isSafeInteger(number)) return null;
  if (Array.isArray(sent)) return { sent, compat: { counted, number } };
  return { compat: { counted: number === 0 ? null : { to: String(place).replace(/^\S+ /, ''), number }, number } };
}

export function oldClaimAfter({ counted }: OldClaim, previous: string | null, newest: string | null): OldClaim {
  return { counted: previous === null ? counted : null, number: numberOf(newest) };
}

export const oldLocationOf = ({ counted }: OldClaim) => counted?.to;

export function hasCounted({ counted }: OldClaim, newest: string, to: string): boolean {
  if (counted === null) return false;
  return numberOf(newest) === counted.number || (to === counted.to && numberOf(newest) === counted.number - 1);
}

/** The id of such a backup stays empty. */
export function currentHeadFields(moments: string[], { backupId = '', clock = readClock(undefined), takenAt = {} }) {
  return { backupId, clock, takenAt: dateMoments(moments, takenAt, clock) };
}

/** Dates moments of format 6 by their names. One from the future is as old as the next. @param moments  ascending */
export function dateMoments(moments: readonly string[], known: TakenAt, { elapsedMs }: ClockReading): TakenAt {
  const endMs = Math.min(wallMs(), ...moments.slice(-1).map(timeOf));
  const takenAt: Record<string, number> = {};
  let atMs = elapsedMs;
  for (const name of moments.toReversed()) {
    atMs = known[name] ?? (timeOf(name) > endMs ? atMs : elapsedMs - (endMs - timeOf(name)));
    takenAt[name] = atMs;
  }
  return takenAt;
}
