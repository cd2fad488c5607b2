/**
 * The digest of a tree, version 2: the sum of one CRC-32 per znode, modulo 2^64. Trees that applied the same txns have
 * the same digest. A snapshot, and each txn in the log, can carry the expected one.
 *
 * A change only marks its row as stale. The checksums are computed when the digest is read, or when 4096 rows are
 * stale. So a znode that is written often is summed once, and an unused digest costs nothing. Each row remembers its
 * last checksum, so that it can be subtracted.
 */

import { crc32 } from '../../kit/crc32.ts';
import { Flag, Int, Long, type Row, type ZnodeRecords } from './znode-records.ts';
import type { ZnodeStore } from './znode-store.ts';

/**
 * The part of a znode's Stat that its digest covers: 60 bytes, in the digest's own order. Reused, so that computing a
 * digest allocates nothing.
 */
export class DigestedStat {
  czxid = 0;
  mzxid = 0;
  pzxid = 0;
  ctime = 0;
  mtime = 0;
  version = 0;
  /** As stored: counts created children. */
  cversion = 0;
  aversion = 0;
  ownerHi = 0;
  ownerLo = 0;

  read(records: ZnodeRecords, row: Row): this {
    this.czxid = records.long(row, Long.czxid);
    this.mzxid = records.long(row, Long.mzxid);
    this.pzxid = records.long(row, Long.pzxid);
    this.ctime = records.long(row, Long.ctime);
    this.mtime = records.long(row, Long.mtime);
    this.version = records.int(row, Int.version);
    this.cversion = records.int(row, Int.cversion);
    this.aversion = records.int(row, Int.aversion);
    this.ownerHi = records.int(row, Int.ownerHi);
    this.ownerLo = records.int(row, Int.ownerLo);
    return this;
  }

  /** Continues the CRC-32 of the znode's path and data. */
  crcAfter(previous: number): number {
    putLong(0, this.czxid);
    putLong(8, this.mzxid);
    // Third here, but last in a snapshot.
    putLong(16, this.pzxid);
    putLong(24, this.ctime);
    putLong(32, this.mtime);
    VIEW.setInt32(40, this.version);
    VIEW.setInt32(44, this.cversion);
    VIEW.setInt32(48, this.aversion);
    VIEW.setInt32(52, this.ownerHi);
    VIEW.setInt32(56, this.ownerLo);
    return crc32(BYTES, 0, SIZE, previous);
  }
}

const SIZE = 60;
/** Overwritten for every checksum. */
const BYTES = new Uint8Array(SIZE);
const VIEW = new DataView(BYTES.buffer);

function putLong(at: number, value: number): void {
  VIEW.setInt32(at, Math.floor(value / 2 ** 32));
  VIEW.setInt32(at + 4, value | 0);
}

export const DIGEST_VERSION = 2;

/** 64 bits as two halves, each 0 … 2^32-1. */
export interface DigestValue {
  readonly hi: number;
  readonly lo: number;
}

/** Unsigned hex, as ZooKeeper shows digests. */
export function formatDigest({ hi, lo }: DigestValue): string {
  return hi === 0 ? lo.toString(16) : hi.toString(16) + lo.toString(16).padStart(8, '0');
}

export function digestEquals(a: DigestValue, b: DigestValue): boolean {
  return a.lo === b.lo && a.hi === b.hi;
}

/** A sum modulo 2^64 in two halves. */
export class DigestSum {
  #hi = 0;
  #lo = 0;

  value(): DigestValue {
    return { hi: this.#hi, lo: this.#lo };
  }

  set({ hi, lo }: DigestValue): void {
    this.#hi = hi;
    this.#lo = lo;
  }

  /** @param difference  of two digests of znodes; sums stay below 2^33 in each half, so doubles are exact */
  add(difference: number): void {
    const lo = this.#lo + difference;
    const carry = Math.floor(lo / 2 ** 32);
    this.#lo = lo - carry * 2 ** 32;
    this.#hi = (this.#hi + carry) >>> 0;
  }
}

const STALE_MAX = 4096;

export class TreeDigest {
  /** If false, the value is meaningless. */
  readonly isEnabled: boolean;
  readonly #store: ZnodeStore;
  readonly #stale = new Int32Array(STALE_MAX);
  #staleCount = 0;
  readonly #sum = new DigestSum();
  #path = Buffer.allocUnsafeSlow(256);
  readonly #stat = new DigestedStat();

  constructor(store: ZnodeStore, { isEnabled }: { readonly isEnabled: boolean }) {
    this.#store = store;
    this.isEnabled = isEnabled;
  }

  value(): DigestValue {
    this.#updateStale();
    return this.#sum.value();
  }

  /** The znode's checksum; 0 if it is not part of the digest. */
  ofRow(row: Row): number {
    this.#update(row);
    return this.#store.records.int(row, Int.digest) >>> 0;
  }

  /** CRC-32 of the znode's path and data. @param pathCrc  the CRC-32 of its path */
  contentCrc(row: Row, pathCrc: number): number {
    const store = this.#store;
    const dataLength = store.records.int(row, Int.dataLength);
    if (dataLength <= 0) return pathCrc;
    const start = store.dataStart(row);
    return crc32(store.dataPage(row), start, start + dataLength, pathCrc);
  }

  /** The znode is new or has changed. */
  touch(row: Row): void {
    if (!this.isEnabled) return;
    const { records } = this.#store;
    const flags = records.int(row, Int.flags);
    if ((flags & (Flag.digestStale | Flag.outsideDigest)) !== 0) return;
    if (this.#staleCount === STALE_MAX) this.#updateStale();
    records.setInt(row, Int.flags, flags | Flag.digestStale);
    this.#stale[this.#staleCount] = row;
    this.#staleCount += 1;
  }

  /** The znode is about to be removed. */
  forget(row: Row): void {
    this.#sum.add(-(this.#store.records.int(row, Int.digest) >>> 0));
  }

  #updateStale(): void {
    for (let index = 0; index < this.#staleCount; index++) this.#update(this.#stale[index] as Row);
    this.#staleCount = 0;
  }

  // A row that is not stale was updated or removed in the meantime, or was reused and is in the list twice.
  #update(row: Row): void {
    const { records } = this.#store;
    const flags = records.int(row, Int.flags);
    if ((flags & Flag.digestStale) === 0) return;
    const digest = this.#digestOf(row);
    this.#sum.add((digest >>> 0) - (records.int(row, Int.digest) >>> 0));
    records.setInt(row, Int.digest, digest);
    records.setInt(row, Int.flags, flags & ~Flag.digestStale);
  }

  #digestOf(row: Row): number {
    const store = this.#store;
    const length = store.pathLength(row);
    if (length > this.#path.length) this.#path = Buffer.allocUnsafeSlow(length * 2);
    store.copyPath(row, this.#path, length);
    const content = this.contentCrc(row, crc32(this.#path, 0, length, 0));
    return this.#stat.read(store.records, row).crcAfter(content);
  }
}
