/**
 * The parts of the tree, and the few changes that must reach several parts at once: a znode that is created, deleted or
 * changed affects the store, the ACL table, the ephemerals of its owner, the sizes and the digest.
 *
 * It knows nothing of txns (txn-applier.ts) or snapshots (snapshot-reader.ts). The rows passed in must be live.
 */

import { NO_SESSION, type SessionId, SessionMap } from '../../kit/ids.ts';
import { ZXID_ZERO, type Zxid } from '../../kit/zxid.ts';
import { type Acl, OPEN_ACL, Permission } from '../jute/acl.ts';
import { type AclKey, AclTable } from './acl-table.ts';
import { CommitFollowers } from './commit-followers.ts';
import { CommitHistory, type HistoryBounds } from './commit-history.ts';
import { TreeDigest } from './digest.ts';
import { EphemeralIndex, type OwnerKind, type OwnerTypes, ownerKind } from './ephemeral-owner.ts';
import { PathKey } from './path-index.ts';
import { QuotaTable } from './quota-table.ts';
import { WatchTable } from './watches.ts';
import { Flag, Int, Long, NO_ROW, type Row } from './znode-records.ts';
import { ROOT_ROW, ZnodeStore } from './znode-store.ts';

const NO_BYTES = new Uint8Array(0);
const OUTSIDE_DIGEST_PREFIX = new TextEncoder().encode('/zookeeper/');
const READ_ONLY_ACL: readonly Acl[] = [{ perms: Permission.read, scheme: 'world', id: 'anyone' }];

/** The content of a new znode. */
interface NewZnode {
  readonly data: Uint8Array | null;
  readonly acl: readonly Acl[];
  readonly owner: SessionId;
  readonly zxid: Zxid;
  /** Milliseconds since 1970. */
  readonly time: number;
}

interface StoredZnode {
  readonly data: Uint8Array | null;
  readonly aclKey: AclKey;
  readonly owner: SessionId;
}

/** Settings that are the same on every replica of an ensemble, and not part of snapshots. */
export interface TreeOptions {
  /**
   * Whether an ephemeralOwner that starts with 0xff is a time to live (zookeeper.extendedTypesEnabled). Default false.
   */
  readonly extendedTypes?: boolean;
  /** Whether the tree maintains a digest (zookeeper.digest.enabled). Default true. */
  readonly digestEnabled?: boolean;
  /** Bounds of the commit history. Defaults: `HISTORY_DEFAULTS`. */
  readonly history?: Partial<HistoryBounds>;
}

export class TreeState {
  readonly key = new PathKey();
  readonly store = new ZnodeStore(this.key.set('/'));
  readonly acls = new AclTable();
  readonly ephemerals = new EphemeralIndex();
  /** Containers and TTL znodes, which the leader removes when they are no longer used. */
  readonly reapables = new Set<Row>();
  readonly quotas = new QuotaTable();
  readonly digest: TreeDigest;
  readonly watches = new WatchTable();
  readonly history: CommitHistory;
  readonly commitFollowers = new CommitFollowers();
  /** Timeouts in milliseconds. */
  readonly sessions = new SessionMap<number>();
  lastProcessedZxid: Zxid = ZXID_ZERO;
  /** See DataTree. */
  consistentFrom: Zxid = ZXID_ZERO;
  /** Bytes of all paths and data; the root counts a second time, as "/". */
  dataSize = 1;
  readonly #ownerTypes: OwnerTypes;

  constructor({ extendedTypes = false, digestEnabled = true, history = {} }: TreeOptions = {}) {
    this.history = new CommitHistory(history);
    this.digest = new TreeDigest(this.store, { isEnabled: digestEnabled });
    this.#ownerTypes = extendedTypes ? 'extended' : 'plain';
    this.store.records.setInt(ROOT_ROW, Int.aclKey, this.acls.hold(OPEN_ACL));
    this.digest.touch(ROOT_ROW);
  }

  find(path: string): Row {
    return this.store.find(this.key.set(path));
  }

  /** Adds missing system znodes: all of them to a new tree, some to a snapshot of an old version. */
  ensureSystemZnodes(): void {
    this.#ensure('/zookeeper', OPEN_ACL);
    const config = this.#ensure('/zookeeper/config', READ_ONLY_ACL);
    if (config !== NO_ROW) this.store.records.setInt(config, Int.aversion, -1);
    this.#ensure('/zookeeper/quota', OPEN_ACL);
  }

  /** Adds the znode at `key` below `parent`. It must not exist yet. The parent's Stat stays the same. */
  insert(parent: Row, znode: NewZnode): Row {
    const { data, owner, zxid, time } = znode;
    const row = this.place(parent, { data, owner, aclKey: this.acls.hold(znode.acl) });
    const { records } = this.store;
    records.setLong(row, Long.czxid, zxid);
    records.setLong(row, Long.mzxid, zxid);
    records.setLong(row, Long.pzxid, zxid);
    records.setLong(row, Long.ctime, time);
    records.setLong(row, Long.mtime, time);
    return row;
  }

  /** Like `insert`, but leaves the Stat fields 0 for the caller to fill in. The caller already holds `aclKey`. */
  place(parent: Row, znode: StoredZnode): Row {
    const { store, key } = this;
    const { data, owner } = znode;
    const row = store.insert(key, parent, data);
    store.records.setInt(row, Int.aclKey, znode.aclKey);
    store.records.setInt(row, Int.ownerHi, owner.hi);
    store.records.setInt(row, Int.ownerLo, owner.lo);
    const kind = ownerKind(owner.hi, owner.lo, this.#ownerTypes);
    if (kind === 'ephemeral') this.ephemerals.add(owner, row);
    else if (kind !== 'persistent') this.reapables.add(row);
    if (key.startsWith(OUTSIDE_DIGEST_PREFIX)) store.records.setInt(row, Int.flags, Flag.live | Flag.outsideDigest);
    this.dataSize += key.length + dataLength(data);
    this.digest.touch(row);
    return row;
  }

  /** Sets the root's data and ACL from a snapshot. The caller already holds `aclKey`. */
  resetRoot(data: Uint8Array | null, aclKey: AclKey): Row {
    this.setData(ROOT_ROW, data);
    this.acls.release(this.store.records.int(ROOT_ROW, Int.aclKey));
    this.store.records.setInt(ROOT_ROW, Int.aclKey, aclKey);
    return ROOT_ROW;
  }

  /** Removes a znode without children. */
  remove(row: Row): void {
    const { store } = this;
    this.dataSize -= store.pathLength(row) + Math.max(store.records.int(row, Int.dataLength), 0);
    const kind = this.ownerKind(row);
    if (kind === 'ephemeral') this.ephemerals.remove(this.owner(row), row);
    else if (kind !== 'persistent') this.reapables.delete(row);
    this.acls.release(store.records.int(row, Int.aclKey));
    this.digest.forget(row);
    store.remove(row);
  }

  setData(row: Row, data: Uint8Array | null): void {
    this.dataSize += dataLength(data) - Math.max(this.store.records.int(row, Int.dataLength), 0);
    this.store.setData(row, data);
    this.digest.touch(row);
  }

  acl(row: Row): readonly Acl[] {
    return this.acls.get(this.store.records.int(row, Int.aclKey));
  }

  setAcl(row: Row, acl: readonly Acl[]): void {
    const { records } = this.store;
    const old = records.int(row, Int.aclKey);
    // Hold before release: if the ACL is the same, its entry must not be removed.
    records.setInt(row, Int.aclKey, this.acls.hold(acl));
    this.acls.release(old);
  }

  owner(row: Row): SessionId {
    const { records } = this.store;
    return { hi: records.int(row, Int.ownerHi), lo: records.int(row, Int.ownerLo) };
  }

  ownerKind(row: Row): OwnerKind {
    const { records } = this.store;
    return ownerKind(records.int(row, Int.ownerHi), records.int(row, Int.ownerLo), this.#ownerTypes);
  }

  isEphemeral(row: Row): boolean {
    return this.ownerKind(row) === 'ephemeral';
  }

  #ensure(path: string, acl: readonly Acl[]): Row {
    if (this.find(path) !== NO_ROW) return NO_ROW;
    const parent = this.store.findParent(this.key);
    return this.insert(parent, { data: NO_BYTES, acl, owner: NO_SESSION, zxid: ZXID_ZERO, time: 0 });
  }
}

export function dataLength(data: Uint8Array | null): number {
  return data === null ? 0 : data.length;
}
