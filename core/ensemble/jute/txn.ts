/**
 * Txns: what the leader decided, as written to the log and sent in PROPOSAL and INFORM. An entry is
 *
 *     TxnHeader { long clientId; int cxid; long zxid; long time; int type }   32 bytes
 *     body, by type
 *     [TxnDigest { int version; long treeDigest }]                            12 bytes, present if bytes remain
 *
 * A txn is deterministic: whatever depends on a clock, a sequence number or a permission has been decided.
 */

import type { SessionId } from '../../kit/ids.ts';
import { JuteError, type JuteReader } from '../../kit/jute-reader.ts';
import type { JuteWriter } from '../../kit/jute-writer.ts';
import { toZxid, type Zxid } from '../../kit/zxid.ts';
import { type Acl, readAcl, writeAcl } from './acl.ts';
import { OpCode } from './op-code.ts';

export const TXN_HEADER_SIZE = 32;

export interface TxnHeader {
  /** The session that requested the txn. */
  readonly clientId: SessionId;
  /** The client's xid; 0 if no client sent a request (expiry, container removal). */
  readonly cxid: number;
  readonly zxid: Zxid;
  /** The leader's wall clock, milliseconds since 1970. */
  readonly time: number;
  readonly type: number;
}

export interface CreateTxn {
  readonly type: typeof OpCode.create | typeof OpCode.create2;
  readonly path: string;
  readonly data: Uint8Array | null;
  readonly acl: readonly Acl[];
  readonly ephemeral: boolean;
  /** The parent's stored cversion after this create; -1 in logs older than 3.4, meaning one more than before. */
  readonly parentCVersion: number;
}
export interface CreateContainerTxn {
  readonly type: typeof OpCode.createContainer;
  readonly path: string;
  readonly data: Uint8Array | null;
  readonly acl: readonly Acl[];
  readonly parentCVersion: number;
}
export interface CreateTtlTxn {
  readonly type: typeof OpCode.createTTL;
  readonly path: string;
  readonly data: Uint8Array | null;
  readonly acl: readonly Acl[];
  readonly parentCVersion: number;
  /** Milliseconds, 1 … 2^40-1. */
  readonly ttl: number;
}
export interface DeleteTxn {
  readonly type: typeof OpCode.delete | typeof OpCode.deleteContainer;
  readonly path: string;
}
export interface SetDataTxn {
  readonly type: typeof OpCode.setData | typeof OpCode.reconfig;
  readonly path: string;
  readonly data: Uint8Array | null;
  /** The version after this txn. */
  readonly version: number;
}
export interface SetAclTxn {
  readonly type: typeof OpCode.setACL;
  readonly path: string;
  readonly acl: readonly Acl[];
  /** The aversion after this txn. */
  readonly version: number;
}
export interface CheckTxn {
  readonly type: typeof OpCode.check;
  readonly path: string;
  readonly version: number;
}
interface ErrorTxn {
  readonly type: typeof OpCode.error;
  /** ZooKeeper's error code, below 0 (0 in the sub-txns before a multi's failure). */
  readonly error: number;
}
interface CreateSessionTxn {
  readonly type: typeof OpCode.createSession;
  readonly timeoutMs: number;
}
export interface CloseSessionTxn {
  readonly type: typeof OpCode.closeSession;
  /** The session's ephemerals; null in old logs that do not list them, meaning all that the session owns. */
  readonly pathsToDelete: readonly string[] | null;
}
export type SingleTxn =
  CreateTxn | CreateContainerTxn | CreateTtlTxn | DeleteTxn | SetDataTxn | SetAclTxn | CheckTxn | ErrorTxn;
export interface MultiTxn {
  readonly type: typeof OpCode.multi;
  /** If any of them is an ErrorTxn, none is applied. */
  readonly txns: readonly SingleTxn[];
}
export type Txn = SingleTxn | MultiTxn | CreateSessionTxn | CloseSessionTxn;

export function writeTxnHeader(writer: JuteWriter, header: TxnHeader): void {
  writer.writeSessionId(header.clientId);
  writer.writeInt(header.cxid);
  writer.writeLong(header.zxid);
  writer.writeLong(header.time);
  writer.writeInt(header.type);
}

/** @throws JuteError if the bytes are not a header */
export function readTxnHeader(reader: JuteReader): TxnHeader {
  const clientId = reader.readSessionId();
  const cxid = reader.readInt();
  const value = reader.readLong();
  if (value < 0) throw negativeZxid(value);
  const zxid = toZxid(value);
  const time = reader.readLong();
  return { clientId, cxid, zxid, time, type: reader.readInt() };
}

/** Not inline, because there the message was built for every txn. */
function negativeZxid(value: number): JuteError {
  return new JuteError(`a txn has the zxid ${value}`);
}

const TXN_DIGEST_SIZE = 12;
const TXN_DIGEST_VERSION = 2;

/** The digest of the tree after a txn, 64 bits as two halves, each 0 … 2^32-1. */
export interface TxnDigest {
  readonly hi: number;
  readonly lo: number;
}

/** A decoded entry of the log. */
export interface LoggedTxn {
  readonly header: TxnHeader;
  readonly txn: Txn;
  /** The digest of the tree after this txn; null if the entry has none. */
  readonly digest: TxnDigest | null;
}

/** @throws JuteError if the bytes are not an entry */
export function readEntry(reader: JuteReader): LoggedTxn {
  const header = readTxnHeader(reader);
  const txn = readTxnBody(reader, header.type);
  return { header, txn, digest: readTxnDigest(reader) };
}

export function writeTxnDigest(writer: JuteWriter, { hi, lo }: TxnDigest): void {
  writer.writeInt(TXN_DIGEST_VERSION);
  writer.writeLongHalves(hi, lo);
}

/** The digest after the body; null if it is missing or has another version. */
function readTxnDigest(reader: JuteReader): TxnDigest | null {
  if (reader.remaining < TXN_DIGEST_SIZE) return null;
  const version = reader.readInt();
  const { hi, lo } = reader.readSessionId();
  return version === TXN_DIGEST_VERSION ? { hi: hi >>> 0, lo: lo >>> 0 } : null;
}

export function writeTxnBody(writer: JuteWriter, txn: Txn): void {
  switch (txn.type) {
    case OpCode.create:
    case OpCode.create2:
      writeCreation(writer, txn);
      writer.writeBoolean(txn.ephemeral);
      writer.writeInt(txn.parentCVersion);
      return;
    case OpCode.createContainer:
      writeCreation(writer, txn);
      writer.writeInt(txn.parentCVersion);
      return;
    case OpCode.createTTL:
      writeCreation(writer, txn);
      writer.writeInt(txn.parentCVersion);
      writer.writeLong(txn.ttl);
      return;
    case OpCode.delete:
    case OpCode.deleteContainer:
      writer.writeString(txn.path);
      return;
    case OpCode.setData:
    case OpCode.reconfig:
      writer.writeString(txn.path);
      writer.writeBuffer(txn.data);
      writer.writeInt(txn.version);
      return;
    case OpCode.setACL:
      writer.writeString(txn.path);
      writeAcl(writer, txn.acl);
      writer.writeInt(txn.version);
      return;
    case OpCode.check:
      writer.writeString(txn.path);
      writer.writeInt(txn.version);
      return;
    case OpCode.error:
      writer.writeInt(txn.error);
      return;
    case OpCode.multi:
      writer.writeInt(txn.txns.length);
      for (const single of txn.txns) writeMember(writer, single);
      return;
    case OpCode.createSession:
      writer.writeInt(txn.timeoutMs);
      return;
    case OpCode.closeSession:
      if (txn.pathsToDelete === null) return;
      writer.writeInt(txn.pathsToDelete.length);
      for (const path of txn.pathsToDelete) writer.writeString(path);
      return;
    default:
      unreachableTxn(txn);
  }
}

/** @throws JuteError if the bytes are not a body of that type, or the type is unknown */
export function readTxnBody(reader: JuteReader, type: number): Txn {
  switch (type) {
    case OpCode.multi: {
      const count = reader.readCount();
      const txns: SingleTxn[] = [];
      for (let index = 0; index < count; index++) txns.push(readMember(reader));
      return { type, txns };
    }
    case OpCode.createSession:
      return { type, timeoutMs: reader.readInt() };
    case OpCode.closeSession:
      return { type, pathsToDelete: hasNoPaths(reader) ? null : readPaths(reader) };
    default:
      return readSingleTxn(reader, type);
  }
}

function readSingleTxn(reader: JuteReader, type: number): SingleTxn {
  switch (type) {
    case OpCode.create:
    case OpCode.create2: {
      const { path, data, acl } = readCreation(reader);
      const ephemeral = reader.readBoolean();
      return { type, path, data, acl, ephemeral, parentCVersion: reader.remaining === 0 ? -1 : reader.readInt() };
    }
    case OpCode.createContainer:
      return { type, ...readCreation(reader), parentCVersion: reader.readInt() };
    case OpCode.createTTL:
      return { type, ...readCreation(reader), parentCVersion: reader.readInt(), ttl: reader.readLong() };
    case OpCode.delete:
    case OpCode.deleteContainer:
      return { type, path: readPath(reader) };
    case OpCode.setData:
    case OpCode.reconfig:
      return { type, path: readPath(reader), data: reader.readBuffer(), version: reader.readInt() };
    case OpCode.setACL:
      return { type, path: readPath(reader), acl: readAcl(reader), version: reader.readInt() };
    case OpCode.check:
      return { type, path: readPath(reader), version: reader.readInt() };
    case OpCode.error:
      return { type, error: reader.readInt() };
    default:
      throw new JuteError(`txn type ${type} is unknown`);
  }
}

// A member of a multi is int type, then the body as a buffer.
function writeMember(writer: JuteWriter, txn: SingleTxn): void {
  writer.writeInt(txn.type);
  const at = writer.length;
  writer.writeInt(0);
  writeTxnBody(writer, txn);
  writer.patchInt(at, writer.length - at - 4);
}

function readMember(reader: JuteReader): SingleTxn {
  const type = reader.readInt();
  const length = reader.readInt();
  if (length < 0 || length > reader.remaining) throw new JuteError(`a multi's txn claims ${length} bytes`);
  const outerEnd = reader.end;
  const memberEnd = reader.position + length;
  reader.end = memberEnd;
  const txn = readSingleTxn(reader, type);
  reader.end = outerEnd;
  reader.position = memberEnd;
  return txn;
}

interface Creation {
  readonly path: string;
  readonly data: Uint8Array | null;
  readonly acl: readonly Acl[];
}

function writeCreation(writer: JuteWriter, txn: Creation): void {
  writer.writeString(txn.path);
  writer.writeBuffer(txn.data);
  writeAcl(writer, txn.acl);
}

function readCreation(reader: JuteReader): Creation {
  return { path: readPath(reader), data: reader.readBuffer(), acl: readAcl(reader) };
}

// A digest may follow even without a list. It cannot be mistaken for one: its version would be the count of a list of
// two paths, for which the rest is too short.
function hasNoPaths(reader: JuteReader): boolean {
  return reader.remaining === 0 || (reader.remaining === TXN_DIGEST_SIZE && reader.peekInt() === TXN_DIGEST_VERSION);
}

function readPaths(reader: JuteReader): string[] {
  const count = reader.readCount();
  const paths: string[] = [];
  for (let index = 0; index < count; index++) paths.push(readPath(reader));
  return paths;
}

function readPath(reader: JuteReader): string {
  const path = reader.readString();
  if (path === null) throw new JuteError('a txn has no path');
  return path;
}

function unreachableTxn(txn: never): never {
  throw new JuteError(`txn ${String(txn)} has no body`);
}
