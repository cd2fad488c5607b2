/**
 * The older ids of a window of deduplication, as fingerprints outside the heap: 32 bytes for each.
 *
 * A fingerprint has 96 bits of a hash, so two ids do not share one in practice. Entries are numbered in the order of arrival, and
 * each links to the one before it in its bucket. So the oldest leave without any unlinking: a chain ends where it reaches them.
 */

/** A cryptographic hash of at least 12 bytes. The runtime provides it. */
export type HashOfId = (identity: string) => Buffer;

const BUCKETS = 1 << 20;
const PAGE_ENTRIES = 4096;
/** The numbers of an entry. */
const FIELD = { high: 0, low: 1, timeMs: 2, previous: 3 } as const;
const FIELDS = 4;

function printOf(digest: Buffer): { readonly high: number; readonly low: number } {
  return { high: digest.readUIntLE(0, 6), low: digest.readUIntLE(6, 6) };
}

export class OlderIds {
  /** The newest entry of each bucket. 0: none. */
  readonly #newest = new Float64Array(BUCKETS);
  readonly #pages = new Map<number, Float64Array>();
  #first = 1;
  #next = 1;
  readonly #hash: HashOfId;

  constructor(hash: HashOfId) {
    this.#hash = hash;
  }

  get size(): number {
    return this.#next - this.#first;
  }

  /** When the id was last seen; null if it is unknown. */
  timeMsOf(identity: string): number | null {
    const { high, low } = printOf(this.#hash(identity));
    for (let entry = this.#newest[low % BUCKETS] ?? 0; entry >= this.#first; entry = this.#read(entry, 'previous'))
      if (this.#read(entry, 'high') === high && this.#read(entry, 'low') === low) return this.#read(entry, 'timeMs');
    return null;
  }

  add(identity: string, timeMs: number): void {
    const { high, low } = printOf(this.#hash(identity));
    const entry = this.#next;
    const page = this.#pages.getOrInsertComputed(pageOf(entry), () => new Float64Array(PAGE_ENTRIES * FIELDS));
    page.set([high, low, timeMs, this.#newest[low % BUCKETS] ?? 0], (entry % PAGE_ENTRIES) * FIELDS);
    this.#newest[low % BUCKETS] = entry;
    this.#next += 1;
  }

  dropBefore(timeMs: number): void {
    while (this.size > 0 && this.#read(this.#first, 'timeMs') < timeMs) {
      this.#first += 1;
      if (this.#first % PAGE_ENTRIES === 0) this.#pages.delete(pageOf(this.#first) - 1);
    }
  }

  #read(entry: number, field: keyof typeof FIELD): number {
    return this.#pages.get(pageOf(entry))?.[(entry % PAGE_ENTRIES) * FIELDS + FIELD[field]] ?? 0;
  }
}

function pageOf(entry: number): number {
  return Math.floor(entry / PAGE_ENTRIES);
}
