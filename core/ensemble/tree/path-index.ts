/** Finds znodes by path: a path's hash, and a hash table from these to rows. */

import { NO_ROW, type Row } from './znode-records.ts';

const SLASH = 0x2f;
// FNV-1a, because its hash of a prefix can be continued. PathIndex mixes the bits before it chooses a bucket.
const FNV_START = 0x811c9dc5 | 0;
const FNV_PRIME = 0x01000193;

/**
 * A path prepared for a lookup: its UTF-8 bytes, its hash and its parent's hash, computed in one pass.
 *
 * The root is the empty string, as in a snapshot, so that `/` + name always continues the parent's bytes and hash. An
 * instance is reused: it holds one path until the next `set`.
 */
export class PathKey {
  /** UTF-8 of the path in [0, length). */
  bytes: Buffer = Buffer.allocUnsafeSlow(256);
  length = 0;
  hash = FNV_START;
  /** The parent is the prefix [0, parentLength); -1 for the root, and for a path without any slash. */
  parentLength = -1;
  parentHash = FNV_START;

  set(path: string): this {
    const units = path.length;
    if (units === 1 && path.charCodeAt(0) === SLASH) return this.#scan(0);
    this.#reserve(units);
    const bytes = this.bytes;
    let hash = FNV_START;
    let parentLength = -1;
    let parentHash = FNV_START;
    for (let at = 0; at < units; at++) {
      const unit = path.charCodeAt(at);
      if (unit > 0x7f) return this.#setEncoded(path);
      if (unit === SLASH) {
        parentLength = at;
        parentHash = hash;
      }
      bytes[at] = unit;
      hash = Math.imul(hash ^ unit, FNV_PRIME);
    }
    this.length = units;
    this.hash = hash;
    this.parentLength = parentLength;
    this.parentHash = parentHash;
    return this;
  }

  /** Takes the path from `source`, [start, end); the root is the empty range. */
  setBytes(source: Uint8Array, start: number, end: number): this {
    const length = end - start;
    this.#reserve(length);
    for (let at = 0; at < length; at++) this.bytes[at] = source[start + at] as number;
    return this.#scan(length);
  }

  startsWith(prefix: Uint8Array): boolean {
    if (this.length < prefix.length) return false;
    for (let at = 0; at < prefix.length; at++) if (this.bytes[at] !== prefix[at]) return false;
    return true;
  }

  #setEncoded(path: string): this {
    this.#reserve(path.length * 3);
    return this.#scan(this.bytes.write(path, 0, 'utf8'));
  }

  #scan(length: number): this {
    const bytes = this.bytes;
    let hash = FNV_START;
    this.parentLength = -1;
    this.parentHash = FNV_START;
    for (let at = 0; at < length; at++) {
      const byte = bytes[at] as number;
      if (byte === SLASH) {
        this.parentLength = at;
        this.parentHash = hash;
      }
      hash = Math.imul(hash ^ byte, FNV_PRIME);
    }
    this.length = length;
    this.hash = hash;
    return this;
  }

  #reserve(size: number): void {
    if (size > this.bytes.length) this.bytes = Buffer.allocUnsafeSlow(Math.max(size, this.bytes.length * 2));
  }
}

const CHUNK_BITS = 14;
const CHUNK_MASK = (1 << CHUNK_BITS) - 1;
const FIRST_BUCKETS = 1024;

/**
 * Maps the hash of a path to the rows that may have it, by linear hashing. Hashes and chains are kept apart from the
 * records: they are visited at random, and together they are small enough for the processor's caches.
 *
 * A full table grows by one bucket per insertion, so no insertion pays for rehashing the whole tree (doubling the table
 * would stop a replica with a million znodes for a tenth of a second). It never shrinks: 12 bytes remain for
 * each znode of the largest size so far.
 */
export class PathIndex {
  /** Row + 1 of each bucket's first row, so that zeroed memory means "empty". */
  readonly #heads = new IntChunks();
  /** For each row its hash, and then the next row in its bucket. */
  readonly #links = new IntChunks();
  /** Buckets below `#split` use twice this mask plus one, the others this mask. */
  #mask = FIRST_BUCKETS - 1;
  #split = 0;
  #count = 0;

  get bytesHeld(): number {
    return this.#heads.bytesHeld + this.#links.bytesHeld;
  }

  /** The first row with this hash, or NO_ROW. */
  first(hash: number): Row {
    return this.#from(this.#head(this.#bucketOf(hash)), hash);
  }

  /** The next row with the same hash, or NO_ROW. */
  next(row: Row): Row {
    return this.#from(this.#after(row), this.#hashOf(row));
  }

  insert(row: Row, hash: number): void {
    this.#links.set(row * 2, hash);
    this.#push(row);
    this.#count += 1;
    if (this.#count > this.#mask + 1 + this.#split) this.#splitNext();
  }

  remove(row: Row): void {
    const bucket = this.#bucketOf(this.#hashOf(row));
    let before = this.#head(bucket);
    if (before === row) {
      this.#heads.set(bucket, this.#after(row) + 1);
    } else {
      while (this.#after(before) !== row) before = this.#after(before);
      this.#links.set(before * 2 + 1, this.#after(row));
    }
    this.#count -= 1;
  }

  #from(start: Row, hash: number): Row {
    let row = start;
    while (row !== NO_ROW && this.#hashOf(row) !== hash) row = this.#after(row);
    return row;
  }

  #splitNext(): void {
    let row = this.#head(this.#split);
    this.#heads.set(this.#split, 0);
    this.#split += 1;
    while (row !== NO_ROW) {
      const next = this.#after(row);
      this.#push(row);
      row = next;
    }
    if (this.#split > this.#mask) {
      this.#mask = this.#mask * 2 + 1;
      this.#split = 0;
    }
  }

  #push(row: Row): void {
    const bucket = this.#bucketOf(this.#hashOf(row));
    this.#links.set(row * 2 + 1, this.#head(bucket));
    this.#heads.set(bucket, row + 1);
  }

  #bucketOf(hash: number): number {
    const mixed = mix(hash);
    const bucket = mixed & this.#mask;
    return bucket < this.#split ? mixed & (this.#mask * 2 + 1) : bucket;
  }

  #head(bucket: number): Row {
    return this.#heads.get(bucket) - 1;
  }

  #hashOf(row: Row): number {
    return this.#links.get(row * 2);
  }

  #after(row: Row): Row {
    return this.#links.get(row * 2 + 1);
  }
}

/** An array of ints that grows without a copy. What was never set is 0. */
class IntChunks {
  readonly #chunks: Int32Array[] = [];

  get bytesHeld(): number {
    return this.#chunks.length * (CHUNK_MASK + 1) * 4;
  }

  get(index: number): number {
    const chunk = this.#chunks[index >> CHUNK_BITS];
    return chunk === undefined ? 0 : (chunk[index & CHUNK_MASK] as number);
  }

  set(index: number, value: number): void {
    const at = index >> CHUNK_BITS;
    while (this.#chunks.length <= at) this.#chunks.push(new Int32Array(CHUNK_MASK + 1));
    (this.#chunks[at] as Int32Array)[index & CHUNK_MASK] = value;
  }
}

// FNV puts the last characters, such as the digits of a sequence, into few bits; every bit must affect the bucket.
function mix(hash: number): number {
  const once = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return (twice ^ (twice >>> 16)) & 0x7fffffff;
}
