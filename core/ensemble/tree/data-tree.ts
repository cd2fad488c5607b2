/**
 * The replicated state machine: `apply` takes committed txns in the order of their zxids. Replicas that applied the
 * same txns have the same znodes, sessions and digest (ZooKeeper's DataTree and ZKDatabase).
 *
 * It makes no decisions about requests: permissions, versions and sequence numbers are settled before a txn exists.
 * Znodes are found by path and read by row. A row, and any view of data, is valid until the next `apply`.
 */

import { NO_SESSION, type SessionId, type SessionMap } from '../../kit/ids.ts';
import type { JuteWriter } from '../../kit/jute-writer.ts';
import { toZxid, type Zxid } from '../../kit/zxid.ts';
import type { Acl } from '../jute/acl.ts';
import { OpCode } from '../jute/op-code.ts';
import type { Stat } from '../jute/stat.ts';
import type { MultiTxn, SingleTxn, Txn, TxnHeader } from '../jute/txn.ts';
import type { CommitFollowers } from './commit-followers.ts';
import type { CommitHistory } from './commit-history.ts';
import type { DigestValue } from './digest.ts';
import type { OwnerKind } from './ephemeral-owner.ts';
import { type Quota, quotaOver } from './quota-keeper.ts';
import { TreeState } from './tree-state.ts';
import { ApplyError, TxnApplier } from './txn-applier.ts';
import type { WatchTable } from './watches.ts';
import { Int, Long, NO_ROW, type Row } from './znode-records.ts';

export { NO_ROW, type Row } from './znode-records.ts';

/** The content of /zookeeper/config. */
interface ConfigData {
  readonly text: string;
  readonly version: number;
  /** Milliseconds since 1970. */
  readonly time: number;
}

/** The result of a txn, or of one txn of a multi. */
export interface TxnResult {
  /** The txn's type; -1 (error) for all txns of a failed multi. */
  readonly type: number;
  /** 0 or ZooKeeper's error code. Always 0 for a multi, whose `results` have their own. */
  readonly error: number;
  readonly path: string | null;
  /** The znode that it created or changed, valid until the next txn. NO_ROW for other txns and for a multi. */
  readonly row: Row;
  /** In a multi: the Stat right after this txn, because later ones may change it. Else null. */
  readonly stat: Stat | null;
  /** The results of a multi, in order; else null. */
  readonly results: readonly TxnResult[] | null;
}

export class DataTree {
  /** The tree's parts, for use within this folder only. */
  readonly state: TreeState;
  readonly #applier: TxnApplier;

  /** A new tree with the four system znodes, unless a snapshot's state is passed in. */
  constructor(state: TreeState = new TreeState()) {
    this.state = state;
    this.state.ensureSystemZnodes();
    this.#applier = new TxnApplier(this.state);
    this.#startHistory();
  }

  /** The zxid of the last txn applied. */
  get lastProcessedZxid(): Zxid {
    return this.state.lastProcessedZxid;
  }

  set lastProcessedZxid(zxid: Zxid) {
    this.state.lastProcessedZxid = zxid;
  }

  /**
   * Until this txn is applied, the tree may contain changes of txns after `lastProcessedZxid`: it was loaded from a
   * fuzzy snapshot, written while txns were applied. 0 if it was always consistent.
   */
  get consistentFrom(): Zxid {
    return this.state.consistentFrom;
  }

  set consistentFrom(zxid: Zxid) {
    this.state.consistentFrom = zxid;
    this.#startHistory();
  }

  /** The timeout of every session, in milliseconds. */
  get sessions(): SessionMap<number> {
    return this.state.sessions;
  }

  get watches(): WatchTable {
    return this.state.watches;
  }

  /** The most recent commits. */
  get history(): CommitHistory {
    return this.state.history;
  }

  /** Clients that follow commits. */
  get commitFollowers(): CommitFollowers {
    return this.state.commitFollowers;
  }

  /** Whether the tree maintains its `digest`. */
  get hasDigest(): boolean {
    return this.state.digest.isEnabled;
  }

  /** The tree's digest, version 2. The first call after many changes costs a CRC for each znode that changed. */
  get digest(): DigestValue {
    return this.state.digest.value();
  }

  /** The number of znodes as `srvr` reports it, which counts the root twice. */
  get znodeCount(): number {
    return this.state.store.count + 1;
  }

  get ephemeralCount(): number {
    return this.state.ephemerals.count;
  }

  /** Bytes of all paths (UTF-8) and data. */
  get approximateDataSize(): number {
    return this.state.dataSize;
  }

  /** Containers and TTL znodes, which the leader removes when they are no longer used. */
  get reapables(): ReadonlySet<Row> {
    return this.state.reapables;
  }

  get hasQuotas(): boolean {
    return !this.state.quotas.isEmpty;
  }

  /** The quota that a write at `path` counts toward, or null. */
  quotaOver(path: string): Quota | null {
    return quotaOver(this.state, path);
  }

  /** Bytes of memory held outside the JS heap. */
  get bytesHeld(): number {
    return this.state.store.bytesHeld;
  }

  /**
   * Fills in /zookeeper/config, as each server does for itself (ZKDatabase.initConfigInZKDatabase): its mzxid is the
   * version of the configuration, its own version stays -1. Fires no watch: this happens before clients are served, or
   * changes nothing.
   * @param config  null on a standalone server, which leaves the znode as in a new tree
   */
  setConfig(config: ConfigData | null): void {
    const { state } = this;
    const row = state.find('/zookeeper/config');
    if (row === NO_ROW) return;
    const { records } = state.store;
    state.setData(row, Buffer.from(config?.text ?? ''));
    records.setInt(row, Int.version, config === null ? 0 : -1);
    records.setLong(row, Long.mzxid, config?.version ?? 0);
    records.setLong(row, Long.mtime, config?.time ?? 0);
  }

  /** The znode's row, or NO_ROW (-1). */
  find(path: string): Row {
    return this.state.find(path);
  }

  /** Whether a row that was found earlier still holds the znode created by this txn. */
  holds(row: Row, czxid: number): boolean {
    const { records } = this.state.store;
    return records.int(row, Int.flags) !== 0 && records.long(row, Long.czxid) === czxid;
  }

  path(row: Row): string {
    return this.state.store.path(row);
  }

  version(row: Row): number {
    return this.state.store.records.int(row, Int.version);
  }

  /** The number of children ever created here, which is also the next sequence number. */
  storedCversion(row: Row): number {
    return this.state.store.records.int(row, Int.cversion);
  }

  aversion(row: Row): number {
    return this.state.store.records.int(row, Int.aversion);
  }

  /** As stored; the id of a session only if `ownerKind` is ephemeral. */
  ephemeralOwner(row: Row): SessionId {
    return this.state.owner(row);
  }

  ownerKind(row: Row): OwnerKind {
    return this.state.ownerKind(row);
  }

  childCount(row: Row): number {
    return this.state.store.records.int(row, Int.childCount);
  }

  /** The number of descendants. Takes linear time. */
  descendantCount(row: Row): number {
    return this.state.store.descendantCount(row);
  }

  /** 0 for null data. */
  dataLength(row: Row): number {
    return Math.max(this.state.store.records.int(row, Int.dataLength), 0);
  }

  acl(row: Row): readonly Acl[] {
    return this.state.acl(row);
  }

  czxid(row: Row): number {
    return this.state.store.records.long(row, Long.czxid);
  }

  mzxid(row: Row): number {
    return this.state.store.records.long(row, Long.mzxid);
  }

  /** Milliseconds since 1970. */
  mtime(row: Row): number {
    return this.state.store.records.long(row, Long.mtime);
  }

  pzxid(row: Row): number {
    return this.state.store.records.long(row, Long.pzxid);
  }

  /** The Stat as clients see it. */
  stat(row: Row): Stat {
    const { records } = this.state.store;
    return {
      czxid: records.long(row, Long.czxid),
      mzxid: records.long(row, Long.mzxid),
      ctime: records.long(row, Long.ctime),
      mtime: records.long(row, Long.mtime),
      version: records.int(row, Int.version),
      cversion: this.#shownCversion(row),
      aversion: records.int(row, Int.aversion),
      // Containers and TTL znodes look persistent.
      ephemeralOwner: this.state.isEphemeral(row) ? this.state.owner(row) : NO_SESSION,
      dataLength: this.dataLength(row),
      numChildren: records.int(row, Int.childCount),
      pzxid: records.long(row, Long.pzxid),
    };
  }

  /** The 68 bytes of `stat`, without the object. */
  writeStat(writer: JuteWriter, row: Row): void {
    const { records } = this.state.store;
    writer.writeLong(records.long(row, Long.czxid));
    writer.writeLong(records.long(row, Long.mzxid));
    writer.writeLong(records.long(row, Long.ctime));
    writer.writeLong(records.long(row, Long.mtime));
    writer.writeInt(records.int(row, Int.version));
    writer.writeInt(this.#shownCversion(row));
    writer.writeInt(records.int(row, Int.aversion));
    const isOwned = this.state.isEphemeral(row);
    writer.writeLongHalves(isOwned ? records.int(row, Int.ownerHi) : 0, isOwned ? records.int(row, Int.ownerLo) : 0);
    writer.writeInt(this.dataLength(row));
    writer.writeInt(records.int(row, Int.childCount));
    writer.writeLong(records.long(row, Long.pzxid));
  }

  /** A view that is valid until the next `apply`, or null. */
  data(row: Row): Uint8Array | null {
    return this.state.store.data(row);
  }

  /** The data as a jute buffer. */
  writeData(writer: JuteWriter, row: Row): void {
    this.state.store.writeData(writer, row);
  }

  /** In order of creation. */
  childNames(row: Row): string[] {
    const { store } = this.state;
    const names: string[] = [];
    for (let child = store.records.int(row, Int.firstChild); child !== NO_ROW;) {
      names.push(store.name(child));
      child = store.records.int(child, Int.nextSibling);
    }
    return names;
  }

  /** The names as a jute vector of strings. */
  writeChildNames(writer: JuteWriter, row: Row): void {
    const { store } = this.state;
    writer.writeInt(store.records.int(row, Int.childCount));
    for (let child = store.records.int(row, Int.firstChild); child !== NO_ROW;) {
      store.writeName(writer, child);
      child = store.records.int(child, Int.nextSibling);
    }
  }

  *ephemeralsOf(session: SessionId): Iterable<string> {
    for (const row of this.state.ephemerals.rowsOf(session)) yield this.state.store.path(row);
  }

  /** Every session that owns an ephemeral. If one is not in `sessions`, its ephemerals are orphans. */
  ephemeralOwners(): Iterable<SessionId> {
    return this.state.ephemerals.owners();
  }

  /**
   * Applies a committed txn, fires watches and notifies clients that follow commits. Never fails: an error in the
   * result is for the client, or an effect of replaying over a fuzzy snapshot.
   */
  apply(header: TxnHeader, txn: Txn, wantResult: boolean): TxnResult | null {
    this.state.lastProcessedZxid = header.zxid;
    const { history, commitFollowers } = this.state;
    history.begin(header.zxid, header.time);
    const result = this.#apply(header, txn, wantResult);
    if (history.end()) {
      if (commitFollowers.count > 0) commitFollowers.notify(history.last());
      history.trim();
    }
    return result;
  }

  #apply(header: TxnHeader, txn: Txn, wantResult: boolean): TxnResult | null {
    switch (txn.type) {
      case OpCode.multi:
        return this.#applyMulti(header, txn, wantResult);
      case OpCode.createSession:
        this.state.sessions.set(header.clientId, txn.timeoutMs);
        return wantResult ? plainResult(txn.type, ApplyError.ok) : null;
      case OpCode.closeSession:
        this.#applier.closeSession(header, txn);
        return wantResult ? plainResult(txn.type, ApplyError.ok) : null;
      default: {
        const error = this.#applier.apply(header, txn);
        if (!wantResult) return null;
        return { type: txn.type, error, path: pathOf(txn), row: this.#applier.row, stat: null, results: null };
      }
    }
  }

  // Until the tree is consistent, it sees only a part of what a txn changes, so nothing is recorded.
  #startHistory(): void {
    const { history, lastProcessedZxid, consistentFrom } = this.state;
    history.startAfter(toZxid(Math.max(lastProcessedZxid, consistentFrom)));
  }

  // Whether a multi succeeds was decided when it was proposed: a failed one contains an error txn and changes nothing.
  #applyMulti(header: TxnHeader, multi: MultiTxn, wantResult: boolean): TxnResult | null {
    const hasFailed = multi.txns.some((txn) => txn.type === OpCode.error);
    if (hasFailed) return wantResult ? multiResult(failedResults(multi.txns)) : null;
    const results: TxnResult[] = [];
    for (const txn of multi.txns) {
      const error = this.#applier.apply(header, txn);
      if (!wantResult) continue;
      const { row } = this.#applier;
      const stat = row === NO_ROW ? null : this.stat(row);
      results.push({ type: txn.type, error, path: pathOf(txn), row: NO_ROW, stat, results: null });
    }
    return wantResult ? multiResult(results) : null;
  }

  // Creations plus deletions, in 32 bits, as in Java.
  #shownCversion(row: Row): number {
    const { records } = this.state.store;
    return (records.int(row, Int.cversion) * 2 - records.int(row, Int.childCount)) | 0;
  }
}

function plainResult(type: number, error: number): TxnResult {
  return { type, error, path: null, row: NO_ROW, stat: null, results: null };
}

function pathOf(txn: SingleTxn): string | null {
  return txn.type === OpCode.error ? null : txn.path;
}

function multiResult(results: readonly TxnResult[]): TxnResult {
  return { ...plainResult(OpCode.multi, ApplyError.ok), results };
}

// 0 before the failure, then its code, then -2: this tells clients which operation failed.
function failedResults(txns: readonly SingleTxn[]): TxnResult[] {
  let hasFailed = false;
  return txns.map((txn) => {
    if (txn.type !== OpCode.error) {
      return plainResult(OpCode.error, hasFailed ? ApplyError.runtimeInconsistency : ApplyError.ok);
    }
    hasFailed = true;
    return plainResult(OpCode.error, txn.error);
  });
}
