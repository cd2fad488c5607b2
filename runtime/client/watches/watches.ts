/**
 * The watches of a session on the client's side: which listeners wait for which path. A server forgets its watches when
 * the connection ends, so the next server gets them from this table.
 *
 * Watches set by a read fire once. Those set by addWatch last until they are removed; a recursive one gets the events of
 * every znode below its path, but never `nodeChildrenChanged` (as in ZooKeeper's ZKWatchManager). A listener that is
 * registered twice for the same watch is called once. All paths include the chroot.
 */

import { OpCode, SpecialXid } from '../../../core/ensemble/jute/op-code.ts';
import { EventType, readWatchedEvent } from '../../../core/ensemble/jute/request.ts';
import {
  type SetWatches2Request,
  writeSetWatches2Request,
  writeSetWatchesRequest,
} from '../../../core/ensemble/jute/watch.ts';
import { isOutcome } from '../../../core/kit/errors.ts';
import { JuteError, type JuteReader } from '../../../core/kit/jute-reader.ts';
import type { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { writeFrame } from '../connection/frame-writer.ts';
import type { Chroot } from '../requests/path.ts';
import { NO_REPLY } from '../requests/replies.ts';
import { TypedRequest } from '../session/pending-request.ts';
import type { RequestQueue } from '../session/request-queue.ts';
import { callListener } from '../session/session-states.ts';

/** One union member per name, so that a `switch` on `type` narrows the whole event. */
export type Tagged<Type extends string, Fields> = Type extends string
  ? { readonly type: Type } & Readonly<Fields>
  : never;

/** What has happened to a watched znode. */
export type WatchedEventType = 'nodeCreated' | 'nodeDeleted' | 'nodeDataChanged' | 'nodeChildrenChanged';

/** The watch was removed by `removeWatches`, or because a new server does not support its type. */
export type WatchRemovedType = 'dataWatchRemoved' | 'childWatchRemoved' | 'persistentWatchRemoved';

/** A znode changed. `zxid` identifies the transaction, or is null if the server did not send it. */
export type ZnodeWatchedEvent = Tagged<WatchedEventType, { path: string; zxid: number | null }>;

/** The znode changed, or no more events will come: the watch was removed, or the session ended. */
export type WatchedEvent = ZnodeWatchedEvent | Tagged<WatchRemovedType | 'sessionEnded', { path: string; zxid: null }>;

/** Called when a watch fires. */
export type WatchListener = (event: WatchedEvent) => void;

/**
 * `data`: set by getData, or by exists if the znode exists. `exist`: set by exists if it does not. `child`: set by
 * getChildren. The others are set by addWatch.
 */
const WATCH_KINDS = ['data', 'exist', 'child', 'persistent', 'persistentRecursive'] as const;
export type WatchKind = (typeof WATCH_KINDS)[number];
/** The kinds of watches that stay after they fire. */
export type LastingWatchKind = Extract<WatchKind, 'persistent' | 'persistentRecursive'>;

/** Which one-shot watches an event ends at its path. */
const ENDED_BY: Record<WatchedEventType, readonly WatchKind[]> = {
  nodeCreated: ['data', 'exist'],
  nodeDataChanged: ['data', 'exist'],
  nodeDeleted: ['data', 'exist', 'child'],
  nodeChildrenChanged: ['child'],
};

/** The event that a listener gets when its watch is removed, by its kind. */
const REMOVED_BY: Record<WatchKind, WatchRemovedType> = {
  data: 'dataWatchRemoved',
  exist: 'dataWatchRemoved',
  child: 'childWatchRemoved',
  persistent: 'persistentWatchRemoved',
  persistentRecursive: 'persistentWatchRemoved',
};

/** Whether the watch has ended although the session continues. */
export function isWatchRemoved(type: WatchedEvent['type']): type is WatchRemovedType {
  return type === 'dataWatchRemoved' || type === 'childWatchRemoved' || type === 'persistentWatchRemoved';
}

const BY_NUMBER: Readonly<Record<number, WatchedEventType>> = {
  [EventType.nodeCreated]: 'nodeCreated',
  [EventType.nodeDeleted]: 'nodeDeleted',
  [EventType.nodeDataChanged]: 'nodeDataChanged',
  [EventType.nodeChildrenChanged]: 'nodeChildrenChanged',
};

/** @throws JuteError for a number that means nothing */
function eventTypeOf(number: number): WatchedEventType {
  const type = BY_NUMBER[number];
  if (type === undefined) throw new JuteError(`a watch event has the unknown type ${number}`);
  return type;
}

type Table = Map<string, Set<WatchListener>>;

export class WatchTable {
  readonly #tables: Record<WatchKind, Table> = {
    data: new Map(),
    exist: new Map(),
    child: new Map(),
    persistent: new Map(),
    persistentRecursive: new Map(),
  };

  add(kind: WatchKind, path: string, listener: WatchListener): void {
    const table = this.#tables[kind];
    table.getOrInsertComputed(path, () => new Set()).add(listener);
  }

  /** Returns the listeners to call for an event, without duplicates, and removes the one-time watches among them. */
  take(type: WatchedEventType, path: string): ReadonlySet<WatchListener> {
    const told = new Set<WatchListener>();
    for (const kind of ENDED_BY[type]) moveAll(this.#tables[kind], path, told);
    addAll(told, this.#tables.persistent.get(path));
    if (type !== 'nodeChildrenChanged') this.#addRecursive(told, path);
    return told;
  }

  /** Removes the listeners of these kinds at a path. @returns them without duplicates, grouped by the event to send */
  takeKinds(kinds: readonly WatchKind[], path: string): ReadonlyMap<WatchRemovedType, ReadonlySet<WatchListener>> {
    const taken = new Map<WatchRemovedType, Set<WatchListener>>();
    for (const kind of kinds) {
      const listeners = taken.get(REMOVED_BY[kind]) ?? new Set<WatchListener>();
      moveAll(this.#tables[kind], path, listeners);
      if (listeners.size > 0) taken.set(REMOVED_BY[kind], listeners);
    }
    return taken;
  }

  /**
   * Removes a listener, which is not called again for this path.
   * @returns the persistent kinds that have no listener left at this path, but are still set on the server
   */
  remove(path: string, listener: WatchListener): readonly LastingWatchKind[] {
    const idle: LastingWatchKind[] = [];
    for (const kind of WATCH_KINDS) {
      const table = this.#tables[kind];
      const listeners = table.get(path);
      if (listeners?.delete(listener) !== true || listeners.size > 0) continue;
      table.delete(path);
      if (kind === 'persistent' || kind === 'persistentRecursive') idle.push(kind);
    }
    return idle;
  }

  /** The paths with a watch of this kind. */
  paths(kind: WatchKind): Iterable<string> {
    return this.#tables[kind].keys();
  }

  /** Empties the table, and returns each listener with its path. */
  drain(): readonly (readonly [path: string, listener: WatchListener])[] {
    const all: (readonly [string, WatchListener])[] = [];
    for (const table of Object.values(this.#tables)) {
      for (const [path, listeners] of table) for (const listener of listeners) all.push([path, listener]);
      table.clear();
    }
    return all;
  }

  /** A recursive watch is at the path itself or at any ancestor. */
  #addRecursive(told: Set<WatchListener>, path: string): void {
    const table = this.#tables.persistentRecursive;
    if (table.size === 0) return;
    for (let end = path.length; end > 0; end = path.lastIndexOf('/', end - 1))
      addAll(told, table.get(path.slice(0, end)));
    if (path !== '/') addAll(told, table.get('/'));
  }
}

function moveAll(table: Table, path: string, target: Set<WatchListener>): void {
  addAll(target, table.get(path));
  table.delete(path);
}

function addAll(target: Set<WatchListener>, listeners: ReadonlySet<WatchListener> | undefined): void {
  if (listeners === undefined) return;
  for (const listener of listeners) target.add(listener);
}

/** A watch table that calls its listeners, once per event, with the chroot removed from the path. */
export class SessionWatches extends WatchTable {
  readonly #chroot: Chroot;

  constructor(chroot: Chroot) {
    super();
    this.#chroot = chroot;
  }

  /** @param reader  positioned after the header of an event @throws JuteError */
  onEvent(reader: JuteReader, zxid: number): void {
    const { type: typeNumber, path: serverPath } = readWatchedEvent(reader);
    const type = eventTypeOf(typeNumber);
    const event = { type, path: this.#chroot.toClient(serverPath), zxid: zxid > 0 ? zxid : null };
    for (const listener of this.take(type, serverPath)) callListener(() => listener(event));
  }

  /** Removes all watches of these kinds at a path, on the client only. @returns how many */
  end(kinds: readonly WatchKind[], serverPath: string): number {
    const path = this.#chroot.toClient(serverPath);
    let count = 0;
    for (const [type, listeners] of this.takeKinds(kinds, serverPath)) {
      for (const listener of listeners) callListener(() => listener({ type, path, zxid: null }));
      count += listeners.size;
    }
    return count;
  }

  /**
   * Sets all watches again at the server of a new connection (setWatches, setWatches2). The server compares them with the
   * last zxid that this session saw: it sends events for what has changed, and sets the other watches.
   *
   * Many paths are split into several requests, so that none is too long for a server. Lasting watches get no events for
   * changes during the lost connection. Servers before 3.6 do not know them and close the connection. Then these watches
   * are removed, with an event to their listeners, because the next server may be just as old. Source: ZooKeeper's
   * ClientCnxn.primeConnection.
   * @param writer  gets the frames, which the caller sends before all waiting requests
   */
  rearm(queue: RequestQueue, writer: JuteWriter, lastZxidSeen: number): void {
    for (const batch of batchesOf(this)) {
      const settlement = {
        resolve: () => undefined,
        reject: (error: unknown) => {
          // Any other failure ends this connection too, and the next one sets the watches.
          if (!isOutcome(error, 'UNIMPLEMENTED')) return;
          for (const kind of ['persistent', 'persistentRecursive'] as const) {
            for (const path of batch[kind]) this.end([kind], path);
          }
        },
      };
      const frameBytes = writeBatch(writer, { relativeZxid: lastZxidSeen, ...batch });
      const queuedAtMs = Number.POSITIVE_INFINITY;
      const xid = SpecialXid.setWatches;
      queue.pushSent(
        new TypedRequest({ xid, path: null, frameBytes, queuedAtMs, shape: NO_REPLY, settlement, signal: undefined }),
      );
    }
  }

  /** The session has ended. */
  endAll(): void {
    for (const [serverPath, listener] of this.drain()) {
      const path = this.#chroot.toClient(serverPath);
      callListener(() => listener({ type: 'sessionEnded', path, zxid: null }));
    }
  }
}

type Batch = Record<WatchKind, string[]>;

/** Characters of paths in one request, as in ZooKeeper's client: at three bytes each still far below a frame's bound. */
const BATCH_CHARS_MAX = 128 * 1024;

/** All watches of the table, at most `BATCH_CHARS_MAX` characters at a time; a single longer path goes alone. */
export function* batchesOf(watches: WatchTable): Generator<Batch> {
  let batch = emptyBatch();
  let chars = 0;
  for (const kind of WATCH_KINDS) {
    for (const path of watches.paths(kind)) {
      if (chars > 0 && chars + path.length > BATCH_CHARS_MAX) {
        yield batch;
        batch = emptyBatch();
        chars = 0;
      }
      batch[kind].push(path);
      chars += path.length;
    }
  }
  if (chars > 0) yield batch;
}

function emptyBatch(): Batch {
  return { data: [], exist: [], child: [], persistent: [], persistentRecursive: [] };
}

/** Without lasting watches the older request does, which every server knows. */
function writeBatch(writer: JuteWriter, body: SetWatches2Request): number {
  const xid = SpecialXid.setWatches;
  if (body.persistent.length + body.persistentRecursive.length === 0) {
    return writeFrame(writer, { xid, op: OpCode.setWatches, writeBody: writeSetWatchesRequest, body });
  }
  return writeFrame(writer, { xid, op: OpCode.setWatches2, writeBody: writeSetWatches2Request, body });
}
