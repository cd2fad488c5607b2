/**
 * A peer's durable state, whatever its role: its epochs, its log, and three positions in the log.
 *
 *     … ──── committed ──── synced ──── logged
 *
 * `committed`: emitted as `commit` effects, so applied to the tree. `synced`: durable on this peer. `logged`: appended.
 * After a restart the host has replayed its whole log, so `committed` may be ahead of what a quorum agreed on. A
 * truncation then takes it back, and the host reloads its tree (`truncated`). A running peer never commits too early.
 */

import { invariant } from '../../kit/assert.ts';
import { COUNTER_MAX, counterOf, type Epoch, epochOf, firstZxidOf, type Zxid } from '../../kit/zxid.ts';
import type { TxnBatch } from '../jute/txn-batch.ts';
import type { Outbox } from './effects.ts';
import type { PeerOptions, RestoredPeer } from './options.ts';
import { RecentLog } from './recent-log.ts';

export class History {
  readonly log: RecentLog;
  readonly #outbox: Outbox;
  #acceptedEpoch: Epoch;
  #currentEpoch: Epoch;
  #lastSynced: Zxid;
  #lastCommitted: Zxid;
  /**
   * Truncations and installations of snapshots in progress. A second one may begin, under another leader, before the
   * first has ended.
   */
  #pendingRewrites = 0;

  constructor(options: PeerOptions, restored: RestoredPeer, outbox: Outbox) {
    this.#outbox = outbox;
    this.#acceptedEpoch = restored.acceptedEpoch;
    this.#currentEpoch = restored.currentEpoch;
    this.#lastSynced = restored.lastZxid;
    this.#lastCommitted = restored.appliedZxid;
    const bounds = { count: options.commitLogCount, bytes: options.commitLogBytes };
    this.log = new RecentLog(restored.recent, restored.lastZxid, bounds);
    invariant(this.#lastCommitted >= this.log.baseZxid, 'txns that are not applied yet are in the recent log', {
      applied: this.#lastCommitted,
      base: this.log.baseZxid,
    });
    invariant(this.#currentEpoch <= this.#acceptedEpoch, 'I8: currentEpoch ≤ acceptedEpoch', {
      currentEpoch: this.#currentEpoch,
      acceptedEpoch: this.#acceptedEpoch,
    });
  }

  get acceptedEpoch(): Epoch {
    return this.#acceptedEpoch;
  }

  get currentEpoch(): Epoch {
    return this.#currentEpoch;
  }

  get lastLogged(): Zxid {
    return this.log.lastZxid;
  }

  get lastSynced(): Zxid {
    return this.#lastSynced;
  }

  get lastCommitted(): Zxid {
    return this.#lastCommitted;
  }

  /**
   * Whether everything that this peer logged, truncated or installed is durable. Only then may it acknowledge its
   * history.
   */
  get isDurable(): boolean {
    return this.#pendingRewrites === 0 && this.#lastSynced >= this.lastLogged;
  }

  acceptEpoch(epoch: Epoch): void {
    invariant(epoch > this.#acceptedEpoch, 'I8: acceptedEpoch only rises', { epoch, accepted: this.#acceptedEpoch });
    this.#acceptedEpoch = epoch;
    this.#outbox.push({ type: 'saveAcceptedEpoch', epoch });
  }

  enterEpoch(epoch: Epoch): void {
    invariant(epoch >= this.#currentEpoch, 'I8: currentEpoch never falls', { epoch, current: this.#currentEpoch });
    invariant(epoch <= this.#acceptedEpoch, 'I8: currentEpoch ≤ acceptedEpoch', { epoch });
    if (epoch === this.#currentEpoch) return;
    this.#currentEpoch = epoch;
    this.#outbox.push({ type: 'saveCurrentEpoch', epoch });
  }

  /** Whether `zxid` may come next: the following counter, or the first of a later epoch. */
  isNext(zxid: Zxid): boolean {
    const last = this.lastLogged;
    if (epochOf(zxid) === epochOf(last)) return zxid === last + 1;
    return zxid > last && counterOf(zxid) === 1;
  }

  append(batch: TxnBatch): void {
    this.log.append(batch);
    this.#outbox.push({ type: 'append', batch });
  }

  /**
   * Reports come in the order of the effects. During a truncation or installation, they refer to records that it
   * removes; the same zxid may have been appended again, and that record is not durable yet.
   */
  onSynced(zxid: Zxid): void {
    if (this.#pendingRewrites > 0) return;
    const synced = zxid < this.lastLogged ? zxid : this.lastLogged;
    if (synced > this.#lastSynced) this.#lastSynced = synced;
  }

  commitThrough(zxid: Zxid): void {
    invariant(zxid <= this.lastLogged, 'I12: only logged txns are committed', { zxid, lastLogged: this.lastLogged });
    if (zxid <= this.#lastCommitted) return;
    for (const batch of this.log.between(this.#lastCommitted, zxid)) this.#outbox.push({ type: 'commit', batch });
    this.#lastCommitted = zxid;
    this.log.trim(zxid);
  }

  /** Removes what follows `zxid`: it was never committed, and the new leader's history does not have it. */
  truncate(zxid: Zxid): void {
    this.log.truncateAfter(zxid);
    this.#lastSynced = Math.min(this.#lastSynced, zxid) as Zxid;
    this.#lastCommitted = Math.min(this.#lastCommitted, zxid) as Zxid;
    this.#pendingRewrites += 1;
    this.#outbox.push({ type: 'truncate', zxid });
  }

  /** A snapshot replaces the whole history up to `zxid`. */
  install(zxid: Zxid): void {
    this.log.reset(zxid);
    this.#lastSynced = zxid;
    this.#lastCommitted = zxid;
    this.#pendingRewrites += 1;
  }

  /** A truncation or installation has ended; each is reported once. The history up to `zxid` is durable. */
  onRewritten(zxid: Zxid): void {
    invariant(this.#pendingRewrites > 0, 'each truncation and installation ends once', {
      pending: this.#pendingRewrites,
    });
    this.#pendingRewrites -= 1;
    this.onSynced(zxid);
  }

  /** The zxid of the next proposal in `epoch`; counter 0 means that the epoch has none left. */
  nextZxid(epoch: Epoch): Zxid {
    const last = this.lastLogged;
    if (epochOf(last) !== epoch) return (firstZxidOf(epoch) + 1) as Zxid;
    return counterOf(last) === COUNTER_MAX ? firstZxidOf(epoch) : ((last + 1) as Zxid);
  }
}
