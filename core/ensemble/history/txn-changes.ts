/**
 * What a committed txn changed, znode by znode: which paths it created, wrote, gave another ACL or deleted, in that
 * order. It must report exactly the changes that core/ensemble/tree/txn-applier.ts makes.
 *
 * A failed txn changes nothing, and neither does a multi with an error among its members.
 */

import type { SessionId } from '../../kit/ids.ts';
import type { Zxid } from '../../kit/zxid.ts';
import type { Acl } from '../jute/acl.ts';
import { OpCode } from '../jute/op-code.ts';
import type { CloseSessionTxn, SingleTxn, Txn, TxnHeader } from '../jute/txn.ts';

/**
 * The operation behind a change. `closeSession` deletes the ephemerals of a session. The index is the number on the
 * wire (past-records.ts), so append new ones at the end.
 */
export const HISTORY_OPS = [
  'create',
  'createContainer',
  'createTTL',
  'delete',
  'deleteContainer',
  'setData',
  'reconfig',
  'setACL',
  'closeSession',
] as const;

/** The kind of a change in the tree's history. */
export type HistoryOp = (typeof HISTORY_OPS)[number];

/** The transaction that made a change. */
export interface TxnMark {
  readonly zxid: Zxid;
  /** Milliseconds since 1970, on the leader's clock. */
  readonly time: number;
  /** The session that requested it. */
  readonly session: SessionId;
  /** The xid of the request; 0 if no client sent one (expiry, container removal). */
  readonly cxid: number;
  /** For a multi, the operation within it. */
  readonly op: HistoryOp;
}

export interface ZnodeChange {
  readonly kind: 'created' | 'dataSet' | 'aclSet' | 'deleted';
  readonly path: string;
  readonly op: HistoryOp;
  /** The znode's new ACL; null if the change sets none. */
  readonly acl: readonly Acl[] | null;
  readonly isEphemeral: boolean;
}

/** The ephemerals of a session before the txn. */
type EphemeralsOf = (session: SessionId) => Iterable<string>;

export function markOf({ zxid, time, clientId: session, cxid }: TxnHeader, op: HistoryOp): TxnMark {
  return { zxid, time, session, cxid, op };
}

/** @param ephemeralsOf  called for a closeSession, which deletes all that the session owns, listed or not */
export function changesOf(header: TxnHeader, txn: Txn, ephemeralsOf: EphemeralsOf): readonly ZnodeChange[] {
  switch (txn.type) {
    case OpCode.multi:
      return txn.txns.some(({ type }) => type === OpCode.error) ? [] : txn.txns.flatMap(changeOf);
    case OpCode.createSession:
      return [];
    case OpCode.closeSession:
      return sessionEnd(txn, ephemeralsOf(header.clientId));
    default:
      return changeOf(txn);
  }
}

function changeOf(txn: SingleTxn): ZnodeChange[] {
  switch (txn.type) {
    case OpCode.create:
    case OpCode.create2:
      return [{ kind: 'created', path: txn.path, op: 'create', acl: txn.acl, isEphemeral: txn.ephemeral }];
    case OpCode.createContainer:
      return [{ kind: 'created', path: txn.path, op: 'createContainer', acl: txn.acl, isEphemeral: false }];
    case OpCode.createTTL:
      return [{ kind: 'created', path: txn.path, op: 'createTTL', acl: txn.acl, isEphemeral: false }];
    case OpCode.delete:
      return [deletion(txn.path, 'delete')];
    case OpCode.deleteContainer:
      return [deletion(txn.path, 'deleteContainer')];
    case OpCode.setData:
      return [{ kind: 'dataSet', path: txn.path, op: 'setData', acl: null, isEphemeral: false }];
    case OpCode.reconfig:
      return [{ kind: 'dataSet', path: txn.path, op: 'reconfig', acl: null, isEphemeral: false }];
    case OpCode.setACL:
      return [{ kind: 'aclSet', path: txn.path, op: 'setACL', acl: txn.acl, isEphemeral: false }];
    case OpCode.check:
    case OpCode.error:
      return [];
  }
}

function sessionEnd(txn: CloseSessionTxn, owned: Iterable<string>): ZnodeChange[] {
  const paths = new Set([...(txn.pathsToDelete ?? []), ...owned]);
  return Array.from(paths, (path) => deletion(path, 'closeSession'));
}

function deletion(path: string, op: HistoryOp): ZnodeChange {
  return { kind: 'deleted', path, op, acl: null, isEphemeral: false };
}
