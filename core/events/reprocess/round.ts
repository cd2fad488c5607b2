/**
 * A round is one computation of a pipeline's results. Each reprocess begins a new one, and results of different rounds never count as
 * duplicates of each other.
 *
 * A round is named by its time, in base 36, so later ones sort last. A count would repeat after the restore of a backup.
 */

import type { EventInit } from '../envelope/envelope.ts';

/** Before any reprocess. */
export const FIRST_ROUND = '';
const DIGITS = 9;

export function roundAfter(last: string, nowMs: number): string {
  const lastMs = last === FIRST_ROUND ? 0 : timeOfRound(last);
  return Math.max(lastMs + 1, Math.floor(nowMs))
    .toString(36)
    .padStart(DIGITS, '0');
}

export function timeOfRound(round: string): number {
  return Number.parseInt(round, 36);
}

/** For an event that may keep its id. The later round of a pipeline before this one stays. */
export function inRound<Event extends EventInit>(event: Event, round: string): Event {
  return String(event.reprocessround ?? FIRST_ROUND) >= round ? event : { ...event, reprocessround: round };
}
