/**
 * The fixed-size part of each znode: a record of 104 bytes per row, in chunks of typed arrays.
 *
 * Records are contiguous, so a row touches two or three cache lines and not one for each field. Chunks are added and
 * never copied, and there is no JS object per znode. Zxids and times are doubles, which hold every value that
 * core/kit/zxid.ts allows. Freed rows are reused.
 */

/**
 * The index of a znode's record; NO_ROW: no such znode. It stays the same until the znode is deleted; then it may be
 * reused.
 */
export type Row = number;
export const NO_ROW: Row = -1;

/** Fields of 64 bits. */
export const Long = { czxid: 0, mzxid: 1, pzxid: 2, ctime: 3, mtime: 4 } as const;
type Long = (typeof Long)[keyof typeof Long];

/** Fields of 32 bits, after the five long ones. */
export const Int = {
  version: 10,
  /** The stored form: how many children were ever created here. */
  cversion: 11,
  aversion: 12,
  ownerHi: 13,
  ownerLo: 14,
  aclKey: 15,
  parent: 16,
  firstChild: 17,
  /** In a free row: the next free row. */
  nextSibling: 18,
  /** For the first child: the last one, so that appending needs no extra field. */
  prevSibling: 19,
  childCount: 20,
  cell: 21,
  nameLength: 22,
  /** -1 for null data. */
  dataLength: 23,
  /** The znode's checksum in the tree's digest, as last computed. */
  digest: 24,
  flags: 25,
} as const;
type Int = (typeof Int)[keyof typeof Int];

/** Bits of `Int.flags`. */
export const Flag = {
  /** The row holds a znode. */
  live: 1,
  /** `Int.digest` is out of date, and the row is in the digest's list. */
  digestStale: 2,
  /** The path starts with /zookeeper/, so the znode is not part of the digest. */
  outsideDigest: 4,
} as const;

const INTS = 26;
const LONGS = INTS / 2;
// Large, so that a million rows need few chunks (finding the chunk is a cache miss of its own). Memory that no row has
// touched is not resident.
const ROW_BITS = 14;
const ROWS_PER_CHUNK = 1 << ROW_BITS;
const ROW_MASK = ROWS_PER_CHUNK - 1;
const CHUNK_BYTES = ROWS_PER_CHUNK * INTS * 4;

export class ZnodeRecords {
  readonly #longs: Float64Array[] = [];
  readonly #ints: Int32Array[] = [];
  #freeHead: Row = NO_ROW;
  /** Rows from here on were never used. */
  #fresh: Row = 0;
  #liveCount = 0;

  get liveCount(): number {
    return this.#liveCount;
  }

  get bytesHeld(): number {
    return this.#ints.length * CHUNK_BYTES;
  }

  long(row: Row, field: Long): number {
    return (this.#longs[row >> ROW_BITS] as Float64Array)[(row & ROW_MASK) * LONGS + field] as number;
  }

  setLong(row: Row, field: Long, value: number): void {
    (this.#longs[row >> ROW_BITS] as Float64Array)[(row & ROW_MASK) * LONGS + field] = value;
  }

  int(row: Row, field: Int): number {
    return (this.#ints[row >> ROW_BITS] as Int32Array)[(row & ROW_MASK) * INTS + field] as number;
  }

  setInt(row: Row, field: Int, value: number): void {
    (this.#ints[row >> ROW_BITS] as Int32Array)[(row & ROW_MASK) * INTS + field] = value;
  }

  /** A live row with all other fields 0. */
  allocate(): Row {
    const row = this.#takeRow();
    this.setInt(row, Int.flags, Flag.live);
    this.#liveCount += 1;
    return row;
  }

  free(row: Row): void {
    this.setInt(row, Int.flags, 0);
    this.setInt(row, Int.nextSibling, this.#freeHead);
    this.#freeHead = row;
    this.#liveCount -= 1;
  }

  #takeRow(): Row {
    const reused = this.#freeHead;
    if (reused !== NO_ROW) {
      this.#freeHead = this.int(reused, Int.nextSibling);
      const start = (reused & ROW_MASK) * INTS;
      (this.#ints[reused >> ROW_BITS] as Int32Array).fill(0, start, start + INTS);
      return reused;
    }
    const row = this.#fresh;
    if (row >> ROW_BITS === this.#ints.length) {
      const memory = new ArrayBuffer(CHUNK_BYTES);
      this.#ints.push(new Int32Array(memory));
      this.#longs.push(new Float64Array(memory));
    }
    this.#fresh += 1;
    return row;
  }
}
