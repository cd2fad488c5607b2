/**
 * Decides when something has been absent from a stream for remarkably long: for a thousand events, and for ten times its longest
 * earlier gap. So what is merely rare stops being remarkable once it has appeared.
 */

import { countText } from '../../kit/findings/finding.ts';

const EVENTS_MIN = 1000;
const GAP_FACTOR = 10;

export const LAST_EVENTS = `last ${countText(EVENTS_MIN, 'event')}`;

export class Absence {
  /** Events since the last one that had it. */
  misses = 0;
  #limit = EVENTS_MIN;

  /** How many more misses make it long. It is 0 or less once it is. */
  get missesLeft(): number {
    return this.#limit - this.misses;
  }

  end(): void {
    this.#limit = Math.max(this.#limit, GAP_FACTOR * this.misses);
    this.misses = 0;
  }
}
