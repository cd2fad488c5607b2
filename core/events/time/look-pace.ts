/** Decides when the hold looks at its feeders again. Feeders don't announce their progress, and a look may ask other processes. */

import { backoffMs } from '../../kit/retry.ts';

/** Between two looks: while a result waits, and otherwise. After a look that has asked other processes, it is always the longer one. */
const PAUSE_MS = { urgent: 5, calm: 200 };
/** Up to that, a pause is also so many times as long as its look. */
const PAUSE_FACTOR = 2;
/** While looks find nothing new. */
const BACKOFF = { delayMs: 5, maxDelayMs: 500 };
/** After so many of those, only a result that waits is a reason to look again. */
const FRUITLESS_MAX = 8;

export interface LookNeeds {
  /** Something has happened that no look or no clearance has covered yet. */
  readonly hasNews: boolean;
  /** A result waits, or a caller. */
  readonly isUrgent: boolean;
  /** Another look could get further without any news. */
  readonly isUnfinished: boolean;
}

interface PastLook {
  readonly startMs: number;
  readonly endMs: number;
  readonly hasAsked: boolean;
  /** It differs if a feeder has moved. */
  readonly progress: string;
}

export class LookPace {
  #last: PastLook = { startMs: 0, endMs: -Infinity, hasAsked: false, progress: '' };
  #fruitless = 0;

  onLooked(look: PastLook): void {
    this.#fruitless = look.progress === this.#last.progress ? this.#fruitless + 1 : 0;
    this.#last = look;
  }

  /** The elapsed time of the next look. Infinity if none is needed. */
  nextMs({ hasNews, isUrgent, isUnfinished }: LookNeeds): number {
    if (!hasNews && !(isUnfinished && (isUrgent || this.#fruitless < FRUITLESS_MAX))) return Infinity;
    const { startMs, endMs, hasAsked } = this.#last;
    const pauseMs = isUrgent && !hasAsked ? Math.max(PAUSE_MS.urgent, PAUSE_FACTOR * (endMs - startMs)) : Infinity;
    return endMs + Math.max(Math.min(pauseMs, PAUSE_MS.calm), hasNews ? 0 : backoffMs(BACKOFF, this.#fruitless + 1));
  }
}
