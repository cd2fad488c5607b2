/** The ordered key-value store under the store of keys: its interface, and the version that lives in memory. */

/** Keys are ordered by JavaScript's `<` on strings. */
export interface KeyRange {
  /** Inclusive. */
  readonly from: string;
  /** Exclusive. */
  readonly before: string;
  readonly limit: number;
  readonly reverse?: boolean;
}

/** Keys and values are any strings. Reads see unsaved changes. */
export interface OrderedStore {
  /** What the last `save` that reached the disk was given; null for a new store. */
  readonly mark: string | null;
  /** The memory that unsaved changes take, including those that are being written. */
  readonly unsavedBytes: number;
  /** The part of `unsavedBytes` that is new, and that a later save would not write any cheaper. Default: none. */
  readonly growthBytes?: number;
  /** More unsaved changes than this might not fit on its disk. Default: no limit. */
  readonly unsavedBytesMax?: number;
  get(key: string): string | null;
  keys(range: KeyRange): string[];
  /** Null deletes the key. The empty string is a value, and the cheapest. */
  set(key: string, value: string | null): void;
  /** A faster `set` for a new key that is not read soon. @returns false, and changes nothing, if the key exists */
  add(key: string, value: string): boolean;
  /**
   * Takes all changes so far, and writes them atomically with the mark. It does not sync: after a power cut, the store is an earlier
   * save, or is found damaged. Reads and sets continue meanwhile, and calls queue. If it rejects, a later save writes its changes too.
   */
  save(mark: string): Promise<void>;
  /** Encodes about so many bytes of changes ahead, so that `save` does not block for long. @returns whether more are left */
  prepareSave?(bytes: number): boolean;
  /** Removes from the store's files every byte that was deleted or overwritten before the last call of `save`. It rewrites the store. */
  purge(): Promise<void>;
  /** Empties the store at once, and then deletes its files. It also works on a damaged store. */
  clear(): Promise<void>;
  /** Waits for the saves in progress, and discards later changes. */
  close(): Promise<void>;
}

/** The keys with a prefix whose rest is in the range, without that prefix. */
export function namesIn(store: OrderedStore, prefix: string, range: KeyRange): string[] {
  const { from, before, limit, reverse = false } = range;
  const names = store.keys({ from: prefix + from, before: prefix + before, limit, reverse });
  return names.map((name) => name.slice(prefix.length));
}

/** All keys with a prefix that ends in an ASCII character, without that prefix. Most callers want the first, so the pages start small. */
export function* namesFrom(store: OrderedStore, prefix: string, start = ''): Generator<string> {
  const before = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
  for (let from = prefix + start, limit = 2; ; limit = Math.min(1024, 8 * limit)) {
    const names = store.keys({ from, before, limit });
    for (const name of names) yield name.slice(prefix.length);
    if (names.length < limit) return;
    from = `${names.at(-1)}\0`;
  }
}

/** Merges the pages of several indexes into one. */
export function firstKeys(keys: readonly string[], { limit, reverse }: KeyRange): string[] {
  const sorted = [...new Set(keys)].sort();
  return (reverse ? sorted.reverse() : sorted).slice(0, limit);
}

interface PageOptions {
  readonly prefix?: string | undefined;
  readonly after?: string | null | undefined;
  readonly limit: number;
  readonly reverse?: boolean | undefined;
}

/** The names that have the prefix, and that a list in this direction has after `after`. */
export function pageRange({ prefix = '', after = null, limit, reverse = false }: PageOptions): Required<KeyRange> {
  // Above every name that has no U+FFFF.
  const end = prefix + '\uffff'.repeat(4);
  const from = !reverse && after !== null && after >= prefix ? `${after}\0` : prefix;
  return { from, before: reverse && after !== null && after < end ? after : end, limit, reverse };
}

/** Thrown instead of any wrong result. The store must be cleared and rebuilt. */
export class StoreDamageError extends Error {
  override readonly name = 'StoreDamageError';
}

/** A read has failed through the machine's fault, such as a lack of memory. The store's files may be sound. */
export class StoreReadError extends Error {
  override readonly name = 'StoreReadError';
}

/** The first index from `start` on whose key is not less than `key`, or the length if there is no such key. */
export function lowerBound(keys: readonly string[], key: string, start = 0): number {
  let low = start;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Which of several ordered parts a key belongs to, given the lowest key of each. The first part has no lower bound. */
export function partOf(lowestKeys: readonly string[], key: string): number {
  let low = 1;
  for (let high = lowestKeys.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((lowestKeys[middle] as string) <= key) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** Adds the sorted keys that are in the range to `found`, until that has reached the range's limit. */
export function scanKeys(keys: readonly string[], range: KeyRange, found: string[]): void {
  const { from, before, limit, reverse } = range;
  const step = reverse === true ? -1 : 1;
  let at = reverse === true ? lowerBound(keys, before) - 1 : lowerBound(keys, from);
  for (; at >= 0 && at < keys.length && found.length < limit; at += step) {
    const key = keys[at] as string;
    if (reverse === true ? key < from : key >= before) return;
    found.push(key);
  }
}

/** Visits the parts that may have keys in the range. Most ranges lie in one part, so only the first is searched for. */
export function scanParts(
  lowestKeys: readonly string[],
  { from, before, limit, reverse }: KeyRange,
  found: string[],
  visit: (index: number) => void,
): void {
  if (reverse === true) {
    for (let at = lowerBound(lowestKeys, before, 1) - 1; at >= 0 && found.length < limit; at -= 1) {
      visit(at);
      if ((lowestKeys[at] as string) <= from) return;
    }
    return;
  }
  for (let at = partOf(lowestKeys, from); at < lowestKeys.length && found.length < limit; at += 1) {
    if (at > 0 && (lowestKeys[at] as string) >= before) return;
    visit(at);
  }
}

const CHUNK_KEYS = 512;

class MemoryStore implements OrderedStore {
  mark: string | null = null;
  readonly unsavedBytes = 0;
  readonly #values = new Map<string, string>();
  /** The keys in order, in chunks so that an insert moves few of them. */
  #chunks: string[][] = [[]];
  #lowestKeys = [''];

  get(key: string): string | null {
    return this.#values.get(key) ?? null;
  }

  keys(range: KeyRange): string[] {
    const found: string[] = [];
    scanParts(this.#lowestKeys, range, found, (index) => scanKeys(this.#chunks[index] as string[], range, found));
    return found;
  }

  add(key: string, value: string): boolean {
    const isNew = !this.#values.has(key);
    if (isNew) this.set(key, value);
    return isNew;
  }

  set(key: string, value: string | null): void {
    const { size } = this.#values;
    if (value === null) this.#values.delete(key);
    else this.#values.set(key, value);
    if (this.#values.size === size) return;
    const index = partOf(this.#lowestKeys, key);
    const chunk = this.#chunks[index] as string[];
    if (value === null) chunk.splice(lowerBound(chunk, key), 1);
    else chunk.splice(lowerBound(chunk, key), 0, key);
    if (chunk.length > CHUNK_KEYS) {
      const upper = chunk.splice(CHUNK_KEYS / 2);
      this.#chunks.splice(index + 1, 0, upper);
      this.#lowestKeys.splice(index + 1, 0, upper[0] as string);
    } else if (chunk.length === 0 && this.#chunks.length > 1) {
      this.#chunks.splice(index, 1);
      this.#lowestKeys.splice(index, 1);
    }
  }

  async save(mark: string): Promise<void> {
    this.mark = mark;
  }

  async purge(): Promise<void> {}

  async clear(): Promise<void> {
    this.mark = null;
    this.#values.clear();
    this.#chunks = [[]];
    this.#lowestKeys = [''];
  }

  async close(): Promise<void> {}
}

export function memoryStore(): OrderedStore {
  return new MemoryStore();
}
