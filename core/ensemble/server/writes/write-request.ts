/**
 * The requests that become txns, decoded. The client's replica decodes them to refuse malformed ones, and the leader
 * decodes what learners forward.
 */

import { JuteError, type JuteReader } from '../../../kit/jute-reader.ts';
import { readSetAclRequest, type SetAclRequest } from '../../jute/acl.ts';
import { type MultiOp, readMultiOps } from '../../jute/multi.ts';
import { OpCode } from '../../jute/op-code.ts';
import {
  CreateFlag,
  isCreateMode,
  type ReconfigRequest,
  readCreateRequest,
  readCreateTtlRequest,
  readReconfigRequest,
  readSetDataRequest,
  readVersionedRequest,
  type SetDataRequest,
  type VersionedRequest,
} from '../../jute/request.ts';
import type { AnyCreateRequest } from './prepare-znode.ts';

export type WriteRequest =
  | AnyCreateRequest
  | ({ readonly type: typeof OpCode.delete } & VersionedRequest)
  | ({ readonly type: typeof OpCode.setData } & SetDataRequest)
  | ({ readonly type: typeof OpCode.setACL } & SetAclRequest)
  | ({ readonly type: typeof OpCode.reconfig } & ReconfigRequest)
  /** Null if the members do not decode. Unlike a single write, such a multi takes a zxid before it is refused. */
  | { readonly type: typeof OpCode.multi; readonly ops: readonly MultiOp[] | null }
  | { readonly type: typeof OpCode.createSession; readonly timeoutMs: number }
  | { readonly type: typeof OpCode.closeSession };

type Read = (reader: JuteReader) => WriteRequest;

/** Field by field: a spread after another field takes longer than reading the request. */
function readSetData(reader: JuteReader): WriteRequest {
  const { path, data, version } = readSetDataRequest(reader);
  return { type: OpCode.setData, path, data, version };
}

function readCreate(
  reader: JuteReader,
  type: Exclude<AnyCreateRequest['type'], typeof OpCode.createTTL>,
): WriteRequest {
  const { path, data, acl, flags } = readCreateRequest(reader);
  return { type, path, data, acl, flags };
}

const READERS: ReadonlyMap<number, Read> = new Map<number, Read>([
  [OpCode.create, (reader) => readCreate(reader, OpCode.create)],
  [OpCode.create2, (reader) => readCreate(reader, OpCode.create2)],
  [OpCode.createContainer, (reader) => readCreate(reader, OpCode.createContainer)],
  [OpCode.createTTL, (reader) => ({ type: OpCode.createTTL, ...readCreateTtlRequest(reader) })],
  [OpCode.delete, (reader) => ({ type: OpCode.delete, ...readVersionedRequest(reader) })],
  [OpCode.setData, readSetData],
  [OpCode.setACL, (reader) => ({ type: OpCode.setACL, ...readSetAclRequest(reader) })],
  [OpCode.reconfig, (reader) => ({ type: OpCode.reconfig, ...readReconfigRequest(reader) })],
  [OpCode.multi, (reader) => ({ type: OpCode.multi, ops: readMembers(reader) })],
  [OpCode.createSession, (reader) => ({ type: OpCode.createSession, timeoutMs: reader.readInt() })],
  [OpCode.closeSession, () => ({ type: OpCode.closeSession })],
]);

/** The ops of clients that become txns. Clients cannot send createSession or deleteContainer. */
export function isWrite(opCode: number): boolean {
  return opCode !== OpCode.createSession && READERS.has(opCode);
}

/** @throws JuteError if the body does not decode; the client gets MARSHALLING_ERROR and keeps its connection */
export function readWriteRequest(reader: JuteReader, opCode: number): WriteRequest {
  const read = READERS.get(opCode);
  if (read === undefined) throw new JuteError(`op ${opCode} is not a write`);
  return read(reader);
}

function readMembers(reader: JuteReader): MultiOp[] | null {
  try {
    return readMultiOps(reader).map(toMember);
  } catch (error) {
    if (error instanceof JuteError) return null;
    throw error;
  }
}

/**
 * Normalises a member as ZooKeeper does before preparing any (MultiOperationRecord). A missing path or an invalid flag
 * fails the whole multi, and the flag affects which op it becomes.
 */
function toMember(op: MultiOp): MultiOp {
  if (op.path === null) throw new JuteError('an op of a multi has no path');
  if (!('flags' in op)) return op;
  const isTtl = op.flags === CreateFlag.persistentWithTtl || op.flags === CreateFlag.persistentSequentialWithTtl;
  if (op.type === OpCode.createTTL) {
    if (isTtl) return op;
    const { ttl, ...create } = op;
    return { ...create, type: op.flags === CreateFlag.container ? OpCode.createContainer : OpCode.create };
  }
  if (isTtl || !isCreateMode(op.flags)) throw new JuteError(`op ${op.type} of a multi has the flag ${op.flags}`);
  return op.flags === CreateFlag.container ? { ...op, type: OpCode.createContainer } : op;
}
