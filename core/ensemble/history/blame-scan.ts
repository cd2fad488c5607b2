/**
 * Who last changed a znode: the txns that created it, wrote its data, set its ACL, changed its children, or deleted it.
 * In: every txn of the retained history, ascending. Out: one mark for each of these. If the txn is older than the
 * retained history, the mark has only the zxid and time that the znode's Stat remembers.
 *
 * Needs no tree. Logs from before ZooKeeper 3.6 do not say which ephemerals a closed session owned, so these are
 * tracked for the paths concerned.
 */

import { type SessionId, SessionMap } from '../../kit/ids.ts';
import { baseName, parentOf } from '../../kit/path.ts';
import { toZxid, type Zxid } from '../../kit/zxid.ts';
import type { Acl } from '../jute/acl.ts';
import type { Stat } from '../jute/stat.ts';
import type { Txn, TxnHeader } from '../jute/txn.ts';
import { changesOf, type HistoryOp, markOf, type TxnMark, type ZnodeChange } from './txn-changes.ts';

/** What is known about a transaction. */
export interface BlameMark {
  readonly zxid: Zxid;
  /** Milliseconds since 1970, on the leader's clock. Null if only the zxid is known. */
  readonly time: number | null;
  /** Null, like the fields below, if the transaction is older than the retained history. */
  readonly session: SessionId | null;
  readonly cxid: number | null;
  readonly op: HistoryOp | null;
}

export interface ChildrenMark extends BlameMark {
  /** The last child created or deleted. Null if that is older than the retained history. */
  readonly name: string | null;
  readonly change: 'created' | 'deleted' | null;
}

/** The transactions that created a znode and last changed it. */
export interface Blame {
  readonly path: string;
  readonly exists: boolean;
  /** If the znode does not exist, this and the other fields describe the last znode at this path. */
  readonly created: BlameMark | null;
  /** The last write of its data, or its creation. */
  readonly changed: BlameMark | null;
  /** The last setACL, or its creation; null if a setACL is older than the retained history. */
  readonly acl: BlameMark | null;
  /** Null if no child was created or deleted since its creation. */
  readonly children: ChildrenMark | null;
  /** Null if the znode exists, or does not appear in the retained history. */
  readonly deleted: BlameMark | null;
}

export class BlameScan {
  readonly #path: string;
  #created: TxnMark | null = null;
  #changed: TxnMark | null = null;
  #acl: TxnMark | null = null;
  #children: ChildrenMark | null = null;
  #deleted: TxnMark | null = null;
  #lastAcl: readonly Acl[] | null = null;
  /** The znode and its children, as far as they are ephemeral, by owner; and the reverse. */
  readonly #ephemerals = new SessionMap<Set<string>>();
  readonly #owners = new Map<string, SessionId>();

  constructor(path: string) {
    this.#path = path;
  }

  /** The last known ACL of the znode; null if no txn had it. */
  get lastAcl(): readonly Acl[] | null {
    return this.#lastAcl;
  }

  take(header: TxnHeader, txn: Txn): void {
    for (const change of changesOf(header, txn, (session) => this.#ephemerals.get(session) ?? [])) {
      const isOwn = change.path === this.#path;
      const isChild = !isOwn && change.path !== '/' && parentOf(change.path) === this.#path;
      if (!isOwn && !isChild) continue;
      this.#trackOwner(header.clientId, change);
      const mark = markOf(header, change.op);
      if (isOwn) this.#onChange(change, mark);
      else if (change.kind === 'created' || change.kind === 'deleted') {
        this.#children = { ...mark, name: baseName(change.path), change: change.kind };
      }
    }
  }

  /** @param present  the znode's Stat after the last txn; null if it does not exist */
  result(present: Stat | null): Blame {
    const path = this.#path;
    const known = { created: this.#created, changed: this.#changed, acl: this.#acl, children: this.#children };
    if (present === null) return { path, exists: false, ...known, deleted: this.#deleted };
    const { czxid, ctime, mzxid, mtime, pzxid, aversion } = present;
    const created = known.created ?? fromStat(czxid, ctime);
    const changed = known.changed ?? (mzxid === czxid ? created : fromStat(mzxid, mtime));
    const acl = known.acl ?? (aversion === 0 ? created : null);
    const hadChildren = pzxid !== czxid;
    const fromParent = hadChildren ? { ...fromStat(pzxid, null), name: null, change: null } : null;
    return { path, exists: true, created, changed, acl, children: known.children ?? fromParent, deleted: null };
  }

  #onChange({ kind, acl }: ZnodeChange, mark: TxnMark): void {
    if (acl !== null) this.#lastAcl = acl;
    switch (kind) {
      case 'created':
        this.#created = mark;
        this.#changed = mark;
        this.#acl = mark;
        this.#children = null;
        this.#deleted = null;
        return;
      case 'dataSet':
        this.#changed = mark;
        return;
      case 'aclSet':
        this.#acl = mark;
        return;
      case 'deleted':
        this.#deleted = mark;
        return;
    }
  }

  #trackOwner(session: SessionId, { kind, path, isEphemeral }: ZnodeChange): void {
    if (kind === 'deleted') this.#forgetOwner(path);
    if (kind !== 'created' || !isEphemeral) return;
    this.#owners.set(path, session);
    const owned = this.#ephemerals.get(session);
    if (owned === undefined) this.#ephemerals.set(session, new Set([path]));
    else owned.add(path);
  }

  #forgetOwner(path: string): void {
    const owner = this.#owners.get(path);
    if (owner === undefined) return;
    this.#owners.delete(path);
    const owned = this.#ephemerals.get(owner);
    owned?.delete(path);
    if (owned?.size === 0) this.#ephemerals.delete(owner);
  }
}

function fromStat(zxid: number, time: number | null): BlameMark {
  return { zxid: toZxid(zxid), time, session: null, cxid: null, op: null };
}
