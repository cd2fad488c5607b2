/**
 * The end of the log in memory: all uncommitted txns, and as many committed ones as the bounds allow
 * (ZKDatabase.committedLog). Commits are read from it, and learners that are not too far behind catch up from it
 * without a snapshot.
 *
 * Txns at or before `baseZxid` are only on disk and in the tree.
 */

import { invariant } from '../../kit/assert.ts';
import { counterOf, type Zxid } from '../../kit/zxid.ts';
import { batchOf, sliceBatch, type TxnBatch, txnCountOf } from '../jute/txn-batch.ts';
import type { LogEntry } from './options.ts';

interface RecentLogBounds {
  readonly count: number;
  readonly bytes: number;
}

export class RecentLog {
  readonly #bounds: RecentLogBounds;
  // A queue in an array: batches before #head have been dropped. The base may lie within the first one.
  #batches: TxnBatch[] = [];
  #head = 0;
  #count = 0;
  #bytes = 0;
  #baseZxid: Zxid;
  #lastZxid: Zxid;

  constructor(recent: readonly LogEntry[], lastZxid: Zxid, bounds: RecentLogBounds) {
    this.#bounds = bounds;
    const [first, ...rest] = recent;
    // The base is the zxid before the first entry, which is known only within an epoch; otherwise the first entry
    // serves as the base.
    const isBaseKnown = first !== undefined && counterOf(first.zxid) > 1;
    this.#baseZxid = first === undefined ? lastZxid : isBaseKnown ? ((first.zxid - 1) as Zxid) : first.zxid;
    this.#lastZxid = this.#baseZxid;
    for (const { zxid, entry } of isBaseKnown ? recent : rest) this.append(batchOf(zxid, entry));
    invariant(this.lastZxid === lastZxid, 'the recent log ends where the log ends', { last: this.lastZxid, lastZxid });
  }

  get baseZxid(): Zxid {
    return this.#baseZxid;
  }

  get lastZxid(): Zxid {
    return this.#lastZxid;
  }

  /** The number of txns. */
  get length(): number {
    return this.#count;
  }

  append(batch: TxnBatch): void {
    const { first } = batch;
    invariant(first > this.#lastZxid, 'I4: zxids ascend within the log', { first, last: this.#lastZxid });
    this.#batches.push(batch);
    this.#lastZxid = batch.last;
    this.#count += txnCountOf(batch);
    this.#bytes += batch.records.length;
  }

  /** Drops the oldest committed txns beyond the bounds. */
  trim(committedZxid: Zxid): void {
    const { count, bytes } = this.#bounds;
    for (let oldest = this.#batches[this.#head]; oldest !== undefined; oldest = this.#batches[this.#head]) {
      const after = Math.max(this.#baseZxid, oldest.first - 1);
      // Only a whole batch frees its memory.
      const wanted = this.#bytes > bytes ? oldest.last : after + this.#count - count;
      const through = Math.min(wanted, oldest.last, committedZxid) as Zxid;
      if (through <= after) break;
      this.#count -= through - after;
      this.#baseZxid = through;
      if (through < oldest.last) break;
      this.#bytes -= oldest.records.length;
      this.#head++;
    }
    if (this.#head <= this.#batches.length / 2) return;
    this.#batches = this.#batches.slice(this.#head);
    this.#head = 0;
  }

  /** Drops everything after `zxid`. */
  truncateAfter(zxid: Zxid): void {
    const kept = this.between(this.#baseZxid, zxid);
    this.reset(Math.min(this.#baseZxid, zxid) as Zxid);
    for (const batch of kept) this.append(batch);
  }

  /** Drops everything: the history now ends at `zxid`, in a snapshot. */
  reset(zxid: Zxid): void {
    this.#batches = [];
    this.#head = 0;
    this.#count = 0;
    this.#bytes = 0;
    this.#baseZxid = zxid;
    this.#lastZxid = zxid;
  }

  /** Whether the history has this zxid; valid only from the base on. */
  holds(zxid: Zxid): boolean {
    return this.floor(zxid) === zxid;
  }

  /** The last zxid of the history at or below `zxid`; the base if that one is not in memory. */
  floor(zxid: Zxid): Zxid {
    const index = this.#indexAfter(zxid);
    if (zxid > this.#baseZxid && (this.#batches[index]?.first ?? Infinity) <= zxid) return zxid;
    return (index > this.#head ? this.#batches[index - 1]?.last : undefined) ?? this.#baseZxid;
  }

  /** The txns after `zxid` and up to `limit`, ascending. */
  between(zxid: Zxid, limit: Zxid): readonly TxnBatch[] {
    const after = Math.max(zxid, this.#baseZxid) as Zxid;
    const found: TxnBatch[] = [];
    for (let index = this.#indexAfter(after); after < limit; index++) {
      const batch = this.#batches[index];
      if (batch === undefined || batch.first > limit) break;
      found.push(sliceBatch(batch, after, limit));
    }
    return found;
  }

  /** Index of the first batch that ends above `zxid`: a binary search over the ascending zxids. */
  #indexAfter(zxid: Zxid): number {
    let low = this.#head;
    let high = this.#batches.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#batches[middle] as TxnBatch).last <= zxid) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

type SyncPlan =
  | { readonly type: 'diff'; readonly after: Zxid }
  | { readonly type: 'trunc'; readonly after: Zxid }
  | { readonly type: 'snap' };

/**
 * How a leader brings a learner up to date (LearnerHandler.syncFollower).
 *
 *     learner's last zxid                                     plan
 *     the end of our history                                  diff, nothing to send
 *     in our history, still in memory                         diff, then what follows it
 *     within the range in memory, but not in our history      trunc to the last shared zxid, then what follows it
 *     beyond our history                                      trunc to its end
 *     older than the range in memory                          snap
 *
 * Before a shared zxid, the learner's log is the same as ours, because each proposal was made by one leader with one
 * history (core/SPEC.md, I2 and I3). ZooKeeper sends a snapshot if a cut would cross epochs (D8).
 * @param lastZxid  last zxid in the learner's log; may belong to an epoch that we never saw
 */
export function planSync(log: RecentLog, lastZxid: Zxid): SyncPlan {
  if (lastZxid < log.baseZxid) return { type: 'snap' };
  // The first zxid of an epoch, with counter 0, has no txn, so there is nothing to cut: the learner has what came
  // before it.
  if (log.holds(lastZxid) || counterOf(lastZxid) === 0) return { type: 'diff', after: lastZxid };
  return { type: 'trunc', after: log.floor(lastZxid) };
}
