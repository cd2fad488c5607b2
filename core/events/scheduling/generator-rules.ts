/** The rules of a generator's life: when it starts again after an error, and what a stop does with its last events. */

import { backoffMs } from '../../kit/retry.ts';
import type { Yielded } from '../envelope/yielded.ts';
import type { Failure } from '../results/failure.ts';

const BACKOFF = { delayMs: 1000, maxDelayMs: 30_000 };
const RETRY_AFTER_MS_MAX = 3_600_000;
const END_WITHIN_MS = 1000;

/** From the generator's definition. */
export interface GeneratorTraits {
  readonly restart: boolean;
  readonly acknowledges: boolean;
}

/** What a generator has done since it last started. */
export interface GeneratorProgress {
  /** It has started with one, or yielded one. */
  hasCheckpoint: boolean;
  hasEvents: boolean;
}

export function startsAgain(failure: Failure, traits: GeneratorTraits, progress: GeneratorProgress): boolean {
  if (!failure.retryable) return false;
  if (traits.restart) return true;
  // Any other generator might yield all of its events again.
  const canResume = progress.hasCheckpoint || traits.acknowledges || !progress.hasEvents;
  return failure.isUnavailable === true && canResume;
}

/** Whether its next error begins a new series, with the shortest wait. A quiet source shows that it works by lasting. */
export function hasRecovered(storedEvents: number, lastedMs: number): boolean {
  return storedEvents > 0 || lastedMs >= BACKOFF.maxDelayMs;
}

/** @param failures  in a row, including this one */
export function restartDelayMs({ retryAfterMs = 0 }: Failure, failures: number): number {
  return Math.max(backoffMs(BACKOFF, failures), Math.min(retryAfterMs, RETRY_AFTER_MS_MAX));
}

/** An aborted fetch often looks like an empty page, and its checkpoint would skip what was never read. */
export function isStoredAtStop({ checkpoint }: Yielded, { acknowledges }: GeneratorTraits): boolean {
  return checkpoint === undefined || acknowledges;
}

/** How long a stop waits for the generator once its last `yield` has returned. */
export function endWithinMs({ acknowledges }: GeneratorTraits, stopTimeoutMs: number): number {
  return acknowledges ? stopTimeoutMs : END_WITHIN_MS;
}

/** How long a generator has to end when it is replaced. Even with a `stopTimeoutMs` of 0, it can yield what it has collected. */
export function abandonAfterMs(stopTimeoutMs: number): number {
  return Math.max(stopTimeoutMs, END_WITHIN_MS);
}

/** Whether the source or the sender still has these events if they are not stored. */
export function canComeAgain({ checkpoint, refused }: Yielded, { acknowledges }: GeneratorTraits): boolean {
  return acknowledges || checkpoint !== undefined || refused !== null;
}
