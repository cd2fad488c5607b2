/**
 * The ids that an app gives its own requests. Each request stores its reply under a fingerprint of its id, and with random ids each
 * would change another page of the store. These have a counter and a random stem, and the counter ends the fingerprint.
 *
 * They are UUIDs of version 8 (RFC 9562), because handlers may store an event's id as a UUID.
 */

const COUNTER_DIGITS = 4;
/** The version, and digits that tell them from the UUIDs of others. */
const TAG = '-7c3a-8d1e-';
const TAG_AT = 8;

export class RequestIds {
  readonly #randomUuid: () => string;
  #stem = '';
  #count = 0;

  constructor(randomUuid: () => string) {
    this.#randomUuid = randomUuid;
  }

  next(): string {
    if (this.#count === 0) {
      const random = this.#randomUuid();
      this.#stem = random.slice(COUNTER_DIGITS, TAG_AT) + TAG + random.slice(TAG_AT + TAG.length);
    }
    this.#count = (this.#count + 1) % 16 ** COUNTER_DIGITS;
    return this.#count.toString(16).padStart(COUNTER_DIGITS, '0') + this.#stem;
  }
}

/** Empty for any other id. */
export function counterIn(id: unknown): string {
  return typeof id === 'string' && id.startsWith(TAG, TAG_AT) ? id.slice(0, COUNTER_DIGITS) : '';
}
