/**
 * Requests about watches (FinalRequestProcessor, DataTree): add lasting ones, check and remove them, and set them again
 * after a reconnect. Neither paths nor ACLs are checked here; the ACL is checked when there is an event.
 */

import { JuteError, JuteReader } from '../../../kit/jute-reader.ts';
import { OpCode } from '../../jute/op-code.ts';
import { EventType } from '../../jute/request.ts';
import { AddWatchMode, readAddWatchRequest, readCheckWatchesRequest, WatcherType } from '../../jute/watch.ts';
import type { DataTree } from '../../tree/data-tree.ts';
import type { WatchRegistry, WatchTable } from '../../tree/watches.ts';
import type { CatchUp, Connection } from '../connections/connection.ts';
import { beginReply, refuse } from './read-replies.ts';

/** If it takes more than one portion, the connection keeps the rest. */
export function answerSetWatches(
  tree: DataTree,
  connection: Connection,
  xid: number,
  body: JuteReader,
  opCode: number,
): void {
  const catchUp = new WatchCatchUp(tree, connection, xid, opCode, body);
  if (!catchUp.advance()) connection.catchUp = catchUp;
}

export function answerAddWatch(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const { path, mode } = readAddWatchRequest(body);
  registryOf(tree.watches, mode).add(path ?? '', connection);
  const start = beginReply(tree, connection, xid);
  connection.output.writeInt(0);
  connection.endFrame(start);
}

export function answerCheckWatches(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const { path, type } = readCheckWatchesRequest(body);
  const exists = registriesOf(tree.watches, type).some((registry) => registry.has(path ?? '', connection));
  if (exists) connection.reply(xid, tree.lastProcessedZxid, 0);
  else refuse(tree, connection, xid, 'NO_WATCHER');
}

/** Removes all watches of a type. Fails if no such watch is set. */
export function answerRemoveWatches(tree: DataTree, connection: Connection, xid: number, body: JuteReader): void {
  const { path, type } = readCheckWatchesRequest(body);
  let hasRemoved = false;
  for (const registry of registriesOf(tree.watches, type)) {
    if (registry.remove(path ?? '', connection)) hasRemoved = true;
  }
  if (hasRemoved) connection.reply(xid, tree.lastProcessedZxid, 0);
  else refuse(tree, connection, xid, 'NO_WATCHER');
}

function registryOf({ persistent, recursive }: WatchTable, mode: number): WatchRegistry {
  switch (mode) {
    case AddWatchMode.persistent:
      return persistent;
    case AddWatchMode.persistentRecursive:
      return recursive;
    default:
      throw new JuteError(`${mode} is not a mode of addWatch`);
  }
}

function registriesOf({ data, child, persistent, recursive }: WatchTable, type: number): readonly WatchRegistry[] {
  switch (type) {
    case WatcherType.children:
      return [child];
    case WatcherType.data:
      return [data];
    case WatcherType.any:
      return [data, child, persistent, recursive];
    case WatcherType.persistent:
      return [persistent];
    case WatcherType.persistentRecursive:
      return [recursive];
    default:
      throw new JuteError(`${type} is not a type of watcher`);
  }
}

/** About a millisecond's work. */
const PORTION_PATHS = 1000;

/** In the order on the wire; setWatches has only the first three. */
const LISTS = ['data', 'exist', 'child', 'persistent', 'recursive'] as const;

/**
 * Handles setWatches and setWatches2 (DataTree.setWatches): sets the watches of a client that reconnects, and first
 * sends the events that it missed. Lasting watches miss nothing, because they only report what happens while they are
 * set.
 *
 * A request may name a million paths, so it is handled in portions, and other requests are served in between. Each path
 * is checked and set at one moment, so no change is lost or reported twice. The connection's next requests wait for the
 * reply.
 */
class WatchCatchUp implements CatchUp {
  readonly #tree: DataTree;
  readonly #connection: Connection;
  readonly #xid: number;
  readonly #reader: JuteReader;
  readonly #relativeZxid: number;
  readonly #listCount: number;
  #list = -1;
  /** Paths left in the current list. */
  #left = 0;

  /** @throws JuteError if the request does not decode; then no watch was set and no event sent */
  constructor(tree: DataTree, connection: Connection, xid: number, opCode: number, body: JuteReader) {
    this.#tree = tree;
    this.#connection = connection;
    this.#xid = xid;
    this.#listCount = opCode === OpCode.setWatches2 ? LISTS.length : 3;
    // Its own reader, because the caller's is reused; the frame's bytes stay the same.
    this.#reader = new JuteReader(body.bytes, body.position, body.end);
    this.#relativeZxid = this.#reader.readLong();
    requireDecodable(new JuteReader(body.bytes, this.#reader.position, body.end), this.#listCount);
  }

  /** Handles one portion. @returns whether it was the last, and the reply has been written */
  advance(): boolean {
    for (let count = 0; count < PORTION_PATHS;) {
      if (this.#left > 0) {
        this.#left -= 1;
        count += 1;
        this.#set(LISTS[this.#list], this.#reader.readString() ?? '');
      } else if (this.#list + 1 < this.#listCount) {
        this.#list += 1;
        this.#left = this.#reader.readCount();
      } else {
        this.#connection.reply(this.#xid, this.#tree.lastProcessedZxid, 0);
        return true;
      }
    }
    return false;
  }

  #set(list: (typeof LISTS)[number] | undefined, path: string): void {
    const { watches } = this.#tree;
    const connection = this.#connection;
    switch (list) {
      case 'data':
        return this.#setData(path);
      case 'exist':
        if (this.#tree.find(path) >= 0) connection.sendMissedEvent(EventType.nodeCreated, path);
        else watches.data.add(path, connection);
        return;
      case 'child':
        return this.#setChild(path);
      case 'persistent':
        return watches.persistent.add(path, connection);
      case 'recursive':
        return watches.recursive.add(path, connection);
    }
  }

  #setData(path: string): void {
    const tree = this.#tree;
    const row = tree.find(path);
    if (row < 0) this.#connection.sendMissedEvent(EventType.nodeDeleted, path);
    else if (tree.mzxid(row) > this.#relativeZxid) this.#connection.sendMissedEvent(EventType.nodeDataChanged, path);
    else tree.watches.data.add(path, this.#connection);
  }

  #setChild(path: string): void {
    const tree = this.#tree;
    const row = tree.find(path);
    if (row < 0) this.#connection.sendMissedEvent(EventType.nodeDeleted, path);
    else if (tree.pzxid(row) > this.#relativeZxid)
      this.#connection.sendMissedEvent(EventType.nodeChildrenChanged, path);
    else tree.watches.child.add(path, this.#connection);
  }
}

/** Reads only the lengths, at a few nanoseconds per path. */
function requireDecodable(reader: JuteReader, listCount: number): void {
  for (let list = 0; list < listCount; list++) {
    for (let left = reader.readCount(); left > 0; left--) {
      const length = reader.readInt();
      if (length < 0) throw new JuteError('a watch has no path');
      reader.skip(length);
    }
  }
}
