/** Applies the entries of a log to a snapshot's tree, and checks that no zxid is missing and that the digests match. */

import { OpCode } from '../../../core/ensemble/jute/op-code.ts';
import { type LoggedTxn, readEntry } from '../../../core/ensemble/jute/txn.ts';
import { compareDigest, type DigestMismatch } from '../../../core/ensemble/server/digest-check.ts';
import type { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import type { DigestValue } from '../../../core/ensemble/tree/digest.ts';
import type { DigestMark } from '../../../core/ensemble/tree/snapshot-format.ts';
import { JuteError, JuteReader } from '../../../core/kit/jute-reader.ts';
import { counterOf, epochOf, formatZxid, ZXID_ZERO, type Zxid } from '../../../core/kit/zxid.ts';
import { LogCorruptionError } from '../../kit/files/storage-errors.ts';

interface ReplayOptions {
  readonly tree: DataTree;
  /** The zxid of the snapshot. */
  readonly base: Zxid;
  /** The digest in the snapshot; null if it has none. */
  readonly mark: DigestMark | null;
}

/** The least number of txns between two comparisons of digests. */
const COMPARED_EVERY = 256;

export class Replay {
  count = 0;
  lastZxid: Zxid;
  /** The first difference; null while all digests match. */
  mismatch: DigestMismatch | null = null;
  readonly #options: ReplayOptions;
  readonly #reader = new JuteReader();
  readonly #recent = new RecentEntries();
  #lastKept: Zxid = ZXID_ZERO;
  /** False if the snapshot does not say from which txn on it is consistent. */
  readonly #compares: boolean;
  #sinceComparison = 0;
  /** The digest in the last txn, or null. */
  #expected: DigestValue | null = null;

  constructor(options: ReplayOptions) {
    this.#options = options;
    const { base, mark } = options;
    this.lastZxid = base;
    this.#compares = mark !== null || base === ZXID_ZERO;
    this.#compareWithMark();
  }

  /** The last entries, without a gap, which a leader can send from memory. Empty if the last txn is not among them. */
  get recent(): readonly LoggedEntry[] {
    const entries = this.#recent.list();
    return entries[entries.length - 1]?.zxid === this.lastZxid ? entries : [];
  }

  /** @param end  the offset after the entry in the file at `path` @throws LogCorruptionError */
  take(path: string, entry: Buffer, zxid: Zxid, end: number): void {
    const { tree, base } = this.#options;
    if (zxid <= base) return this.#keepOnly(zxid, entry);
    if (this.count === 0 && this.#lastKept !== base) this.#recent.clear();
    const offset = end - entry.length;
    if (!follows(this.lastZxid, zxid)) {
      const gap = `txn ${formatZxid(zxid)} follows ${formatZxid(this.lastZxid)}: records between them are missing`;
      throw new LogCorruptionError(path, offset, gap);
    }
    try {
      const logged = readEntry(this.#reader.reset(entry));
      tree.apply(logged.header, logged.txn, false);
      this.#recent.add(zxid, entry);
      this.lastZxid = zxid;
      this.count += 1;
      this.#checkDigest(logged);
    } catch (error) {
      if (!(error instanceof JuteError || error instanceof RangeError)) throw error;
      throw new LogCorruptionError(path, offset, `txn ${formatZxid(zxid)} does not decode: ${error.message}`);
    }
  }

  /** Call it after the last entry. */
  finish(): void {
    if (this.#expected !== null) this.#compareWith(this.#expected);
  }

  // ZooKeeper's logs have a digest for every txn. We need not compare each of them, because a difference persists.
  #checkDigest({ header, digest }: LoggedTxn): void {
    this.#sinceComparison += 1;
    // A failed txn changes nothing and has no digest.
    if (header.type !== OpCode.error) this.#expected = digest;
    if (digest !== null && this.#sinceComparison >= COMPARED_EVERY) this.#compareWith(digest);
    this.#compareWithMark();
  }

  #compareWithMark(): void {
    const { mark } = this.#options;
    if (mark !== null && mark.digest !== null && mark.zxid === this.lastZxid) this.#compareWith(mark.digest);
  }

  #compareWith(expected: DigestValue): void {
    if (!this.#compares) return;
    this.mismatch ??= compareDigest(this.#options.tree, expected);
    this.#sinceComparison = 0;
  }

  /** Entries before the snapshot are not applied, but a leader can send them to others if there is no gap. */
  #keepOnly(zxid: Zxid, entry: Buffer): void {
    if (zxid !== this.#lastKept + 1) this.#recent.clear();
    this.#recent.add(zxid, entry);
    this.#lastKept = zxid;
  }
}

/** Each epoch numbers its txns 1, 2, 3 …, and logs all of them, even failed ones. */
export function follows(previous: Zxid, zxid: Zxid): boolean {
  return zxid === previous + 1 || (epochOf(zxid) > epochOf(previous) && counterOf(zxid) === 1);
}

/** ZooKeeper's commitLogCount. */
const RECENT_COUNT_MAX = 500;

export interface LoggedEntry {
  readonly zxid: Zxid;
  readonly entry: Uint8Array;
}

/** The last entries of the log, which a new leader can send to followers that are only a little behind. */
class RecentEntries {
  readonly #ring: LoggedEntry[] = [];
  #next = 0;

  /** Copies the entry. The oldest one is dropped if necessary. */
  add(zxid: Zxid, entry: Uint8Array): void {
    this.#ring[this.#next % RECENT_COUNT_MAX] = { zxid, entry: new Uint8Array(entry) };
    this.#next += 1;
  }

  /** After a gap. */
  clear(): void {
    this.#ring.length = 0;
    this.#next = 0;
  }

  /** Ascending. */
  list(): LoggedEntry[] {
    const start = this.#next % RECENT_COUNT_MAX;
    return this.#next <= RECENT_COUNT_MAX
      ? this.#ring.slice()
      : [...this.#ring.slice(start), ...this.#ring.slice(0, start)];
  }
}
