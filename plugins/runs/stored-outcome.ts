/** Looks for a run's end in the stored topics, while no worker responds to `result`. Each look scans them, so looks are rare. */

import { propertiesOf } from './errors.ts';
import type { AwaitedOutcome } from './reader.ts';

/** The time between looks, while workers run that take no calls, as during their stop. */
const BETWEEN_MS = { first: 500, max: 30_000 };
/** A caller asks several times a second while there is no worker. After a longer gap, one may have come and gone. */
const GAP_MS = 1000;

export class StoredOutcome {
  readonly #elapsedMs: () => number;
  #betweenMs = BETWEEN_MS.first;
  #lookedMs = -Infinity;
  #askedMs = -Infinity;
  /** Whether no worker has run since the last look, so that the run cannot have ended. */
  #isCurrent = false;

  constructor(elapsedMs: () => number) {
    this.#elapsedMs = elapsedMs;
  }

  /** @param error  says that no worker responds @returns undefined if it is too early for another look */
  async read(error: unknown, look: () => Promise<unknown>): Promise<AwaitedOutcome | undefined> {
    const hasNone = propertiesOf(error).workers === 'none';
    const nowMs = this.#elapsedMs();
    this.#isCurrent &&= hasNone && nowMs - this.#askedMs < GAP_MS;
    this.#askedMs = nowMs;
    if (this.#isCurrent || nowMs - this.#lookedMs < this.#betweenMs) return undefined;
    const outcome = await look();
    this.#isCurrent = hasNone;
    this.#lookedMs = this.#elapsedMs();
    this.#askedMs = this.#lookedMs;
    this.#betweenMs = Math.min(2 * this.#betweenMs, BETWEEN_MS.max);
    return outcome as AwaitedOutcome;
  }
}
