/**
 * Decides how much a merge puts into one commit.
 *
 * Its commits have to follow each other, and each takes several round trips. So on a slow link, several usual batches share one. Only the
 * time of a usual batch decides that. A larger one takes longer by its size alone, and would keep itself large on a fast link too.
 */

/** A batch of larger events has fewer. On Kafka, a small event counts for about a kilobyte of memory. */
const EVENT_BYTES = 1400;
const BATCHES_MAX = 8;
/** About what each event of a usual batch takes on a fast link. */
const FAST_EVENT_MS = 0.04;
/** A link may be slow for lack of bandwidth, and Kafka aborts a transaction after 15 s. */
const COMMIT_MS_MAX = 4000;
/** The first batch ends with this size, because nothing is known of the link yet. So does each one on a very narrow link. */
const NARROW_BYTES = 256 << 10;
/** After so many large commits, a usual one measures the link again. */
const LARGE_IN_ROW = 16;

export interface BatchSize {
  readonly events: number;
  readonly bytes: number;
}

export class MergePace {
  readonly #usual: BatchSize;
  readonly #eventsMax: number;
  /** How many usual batches the last two measurements allow. One slow commit alone changes nothing. */
  #allowed = [1, 1];
  #largeInRow = 0;
  /** What the link has lately stored in `COMMIT_MS_MAX`. */
  #bytesMax = NARROW_BYTES;

  /** @param eventsMax  what one transaction of the topic takes */
  constructor(usualEvents: number, eventsMax: number) {
    this.#usual = { events: usualEvents, bytes: usualEvents * EVENT_BYTES };
    this.#eventsMax = eventsMax;
  }

  /** A batch ends once it has reached either number. */
  get limit(): BatchSize {
    const { events, bytes } = this.#usual;
    return {
      events: Math.min(this.#batches * events, this.#eventsMax),
      bytes: Math.min(this.#batches * bytes, this.#bytesMax),
    };
  }

  /** A batch that is not full says nothing about the bandwidth. */
  onStored(batch: BatchSize, tookMs: number): void {
    const isFull = batch.events >= this.#usual.events;
    if (isFull || batch.bytes >= NARROW_BYTES)
      this.#bytesMax = Math.max(NARROW_BYTES, (batch.bytes * COMMIT_MS_MAX) / Math.max(1, tookMs));
    // Kafka tells a large commit by its number of events, so large events must not lead to one.
    if (!isFull) return;
    if (this.#batches > 1) {
      this.#largeInRow = tookMs > COMMIT_MS_MAX ? LARGE_IN_ROW : this.#largeInRow + 1;
      return;
    }
    const fastMs = this.#usual.events * FAST_EVENT_MS;
    const allowed = Math.floor(Math.min(tookMs / fastMs, COMMIT_MS_MAX / tookMs, BATCHES_MAX));
    this.#allowed = [...this.#allowed.slice(1), Math.max(1, allowed)];
    this.#largeInRow = 0;
  }

  get #batches(): number {
    return this.#largeInRow >= LARGE_IN_ROW ? 1 : Math.min(...this.#allowed);
  }
}
