/**
 * The requests that a replica answers from its own tree, without the leader (FinalRequestProcessor). Those about
 * watches, followed commits and the past are in files of their own. Replies are written straight from the tree into the
 * connection's output.
 */

import { type OutcomeCode, zkCodeOf } from '../../../kit/errors.ts';
import { JuteError, type JuteReader } from '../../../kit/jute-reader.ts';
import { type Acl, type ClientInfo, Permission, writeAcl, writeClientInfos } from '../../jute/acl.ts';
import { ExtensionOp, isExtensionOp } from '../../jute/extensions.ts';
import { type MultiReadOp, readMultiReadOps, writeMultiEnd, writeMultiHeader } from '../../jute/multi.ts';
import { OpCode, SpecialXid } from '../../jute/op-code.ts';
import type { Identity } from '../../jute/quorum.ts';
import { type DataTree, NO_ROW, type Row } from '../../tree/data-tree.ts';
import { RUNTIME_IDENTITY } from '../access/auth-policy.ts';
import type { Connection } from '../connections/connection.ts';
import { answerFollow, answerUnfollow } from './follow-requests.ts';
import { beginReply, mayRead, readPath, refuse } from './read-replies.ts';
import { answerAddWatch, answerCheckWatches, answerRemoveWatches, answerSetWatches } from './watch-requests.ts';

const SLASH = 0x2f;

type ReadResponder = (tree: DataTree, connection: Connection, xid: number, body: JuteReader, opCode: number) => void;

const READS: ReadonlyMap<number, ReadResponder> = new Map<number, ReadResponder>([
  [OpCode.ping, (tree, connection) => connection.reply(SpecialXid.ping, tree.lastProcessedZxid, 0)],
  [OpCode.exists, answerExists],
  [OpCode.getData, answerGetData],
  [OpCode.getChildren, answerGetChildren],
  [OpCode.getChildren2, answerGetChildren],
  [OpCode.getACL, answerGetAcl],
  [OpCode.getEphemerals, answerGetEphemerals],
  [OpCode.getAllChildrenNumber, answerGetAllChildrenNumber],
  [OpCode.multiRead, answerMultiRead],
  [OpCode.whoAmI, answerWhoAmI],
  [OpCode.addWatch, answerAddWatch],
  [OpCode.checkWatches, answerCheckWatches],
  [OpCode.removeWatches, answerRemoveWatches],
  [OpCode.setWatches, answerSetWatches],
  [OpCode.setWatches2, answerSetWatches],
  [ExtensionOp.follow, answerFollow],
  [ExtensionOp.unfollow, answerUnfollow],
]);

/** @param connection  of the client, which may use extensions */
export function isRead(opCode: number, { isExtended }: { readonly isExtended: boolean }): boolean {
  return READS.has(opCode) && (isExtended || !isExtensionOp(opCode));
}

/** @throws JuteError if the body does not decode; nothing has changed then, except perhaps `output` */
export function answerRead(
  tree: DataTree,
  connection: Connection,
  xid: number,
  opCode: number,
  body: JuteReader,
): void {
  const answer = READS.get(opCode);
  if (answer === undefined) throw new JuteError(`op ${opCode} is not a read`);
  answer(tree, connection, xid, body, opCode);
}

function answerExists(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const path = readPath(body);
  const watch = body.readBoolean();
  if (path.includes('\0')) return refuse(tree, connection, xid, 'BAD_ARGUMENTS');
  const row = tree.find(path);
  if (row >= 0 && !mayRead(tree, connection, row)) return refuse(tree, connection, xid, 'NO_AUTH');
  // Unlike other reads, exists sets its watch even if the znode is missing, to wait for its creation.
  if (watch) tree.watches.data.add(path, connection);
  if (row < 0) return refuse(tree, connection, xid, 'NO_NODE');
  const start = beginReply(tree, connection, xid);
  tree.writeStat(connection.output, row);
  connection.endFrame(start);
}

function answerGetData(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const path = readPath(body);
  const watch = body.readBoolean();
  const row = findReadable(tree, connection, xid, path);
  if (row < 0) return;
  if (watch) tree.watches.data.add(path, connection);
  const start = beginReply(tree, connection, xid);
  tree.writeData(connection.output, row);
  tree.writeStat(connection.output, row);
  connection.endFrame(start);
}

function answerGetChildren(
  tree: DataTree,
  connection: Connection,
  xid: number,
  body: JuteReader,
  opCode: number,
): void {
  const path = readPath(body);
  const watch = body.readBoolean();
  const row = findReadable(tree, connection, xid, path);
  if (row < 0) return;
  if (watch) tree.watches.child.add(path, connection);
  const start = beginReply(tree, connection, xid);
  tree.writeChildNames(connection.output, row);
  if (opCode === OpCode.getChildren2) tree.writeStat(connection.output, row);
  connection.endLongFrame(start);
}

/**
 * Refuses the request unless the znode exists and the client may read it. @returns its row, or NO_ROW after a refusal
 */
function findReadable(tree: DataTree, connection: Connection, xid: number, path: string): Row {
  const row = tree.find(path);
  if (row < 0) refuse(tree, connection, xid, 'NO_NODE');
  else if (mayRead(tree, connection, row)) return row;
  else refuse(tree, connection, xid, 'NO_AUTH');
  return NO_ROW;
}

/** Counts all znodes below this one, at any depth. */
function answerGetAllChildrenNumber(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const path = readPath(body);
  const row = findReadable(tree, connection, xid, path);
  if (row < 0) return;
  const start = beginReply(tree, connection, xid);
  // ZooKeeper accepts the empty path for the root, but then also counts the root itself.
  connection.output.writeInt(tree.descendantCount(row) + (path === '' ? 1 : 0));
  connection.endFrame(start);
}

/** Lists the client's own ephemerals. A prefix is a prefix of characters, not of names: `/a` matches `/ab`. */
function answerGetEphemerals(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const prefix = body.readString() ?? '';
  const isAll = isBlankOrRoot(prefix);
  const start = beginReply(tree, connection, xid);
  const { output } = connection;
  const countAt = output.reserve(4);
  let count = 0;
  for (const path of tree.ephemeralsOf(connection.session)) {
    if (!isAll && !path.startsWith(prefix)) continue;
    output.writeString(path);
    count += 1;
  }
  output.patchInt(countAt, count);
  connection.endLongFrame(start);
}

// Java's `trim` removes all characters up to the space.
function isBlankOrRoot(prefix: string): boolean {
  for (let at = 0, slashes = 0; at < prefix.length; at++) {
    const unit = prefix.charCodeAt(at);
    if (unit > 0x20 && (unit !== SLASH || ++slashes > 1)) return false;
  }
  return true;
}

/** From a colon to the end of the line, with Java's line endings. */
const SECRET = /:[^\n\r\u0085\u2028\u2029]*/g;

/** Requires READ or ADMIN. Without ADMIN, the password hashes are masked. */
export function answerGetAcl(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const row = tree.find(readPath(body));
  if (row < 0) return refuse(tree, connection, xid, 'NO_NODE');
  const acl = tree.acl(row);
  if (!connection.isAllowed(acl, Permission.read | Permission.admin)) {
    return refuse(tree, connection, xid, 'NO_AUTH');
  }
  const start = beginReply(tree, connection, xid);
  writeAcl(connection.output, connection.isAllowed(acl, Permission.admin) ? acl : acl.map(masked));
  tree.writeStat(connection.output, row);
  connection.endFrame(start);
}

function answerWhoAmI(tree: DataTree, connection: Connection, xid: number): void {
  const start = beginReply(tree, connection, xid);
  // A client gets the same answer in this process as over TCP.
  const identities = connection.identities.filter((identity) => identity !== RUNTIME_IDENTITY);
  writeClientInfos(connection.output, identities.map(infoOf));
  connection.endFrame(start);
}

// An id without a colon has no hash, and is shown as it is.
function masked(entry: Acl): Acl {
  if (entry.scheme !== 'digest' || entry.id === null) return entry;
  return { ...entry, id: entry.id.replace(SECRET, ':x') };
}

/** For digest, only the user, without the password hash. */
function infoOf({ scheme, id }: Identity): ClientInfo {
  const colon = scheme === 'digest' ? id.indexOf(':') : -1;
  return { scheme, user: colon < 0 ? id : id.slice(0, colon) };
}

/**
 * A small request can ask for the same large znode tens of thousands of times. Beyond this size it fails with -5; a
 * connection with so much unsent output would be closed anyway.
 */
const REPLY_BYTES_MAX = 64 << 20;

/** Answers several reads in one reply, from one state of the tree. If one fails, the others still succeed. */
function answerMultiRead(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const ops = readMultiReadOps(body);
  const start = beginReply(tree, connection, xid);
  for (const op of ops) {
    answerOne(tree, connection, op);
    if (connection.output.length - start > REPLY_BYTES_MAX)
      throw new JuteError(`the reply to a multiRead exceeds ${REPLY_BYTES_MAX} bytes`);
  }
  writeMultiEnd(connection.output);
  connection.endLongFrame(start);
}

function answerOne(tree: DataTree, connection: Connection, { type, path }: MultiReadOp): void {
  if (path === null) throw new JuteError('a read of a multiRead has no path');
  const { output } = connection;
  const row = tree.find(path);
  if (row < 0) return writeError(connection, 'NO_NODE');
  if (!mayRead(tree, connection, row)) return writeError(connection, 'NO_AUTH');
  writeMultiHeader(output, type, 0);
  if (type === OpCode.getChildren) return tree.writeChildNames(output, row);
  tree.writeData(output, row);
  tree.writeStat(output, row);
}

function writeError({ output }: Connection, code: OutcomeCode): void {
  const error = zkCodeOf(code);
  writeMultiHeader(output, OpCode.error, error);
  output.writeInt(error);
}
