/**
 * A client connection over any carrier: a TCP socket, the message bus, a simulated network.
 *
 * The core writes frames into `output`. The host sends them at the end of its turn and resets `output`, or takes the
 * bytes. Since replies are only written for committed txns, they cannot overtake an effect on disk.
 */

import { NO_SESSION, type SessionId } from '../../../kit/ids.ts';
import { JuteWriter } from '../../../kit/jute-writer.ts';
import { type Acl, Permission } from '../../jute/acl.ts';
import { splitReply } from '../../jute/extensions.ts';
import type { Identity } from '../../jute/quorum.ts';
import { writeReplyHeader } from '../../jute/request.ts';
import { CATCH_UP_ZXID, writeEvent } from '../../jute/watch.ts';
import type { CommitFollower } from '../../tree/commit-followers.ts';
import type { TriggeredEvent, Watcher } from '../../tree/watches.ts';
import { isAllowed } from '../access/authorize.ts';

import { ConnectionStatistics, type ServerStatistics } from '../statistics.ts';
import type { ServerLoad } from './limits.ts';
import { RequestQueue } from './request-queue.ts';

/**
 *     new ──ConnectRequest──▶ connecting ──session decided──▶ established
 *      └──────────────┬────────────┴──────────────┬──────────────┘
 *                     ▼                           ▼
 *        finishing (output still leaves)  ──▶  closed
 */
type ConnectionPhase = 'new' | 'connecting' | 'established' | 'finishing' | 'closed';

/** A request that is handled in portions. `advance` handles one. @returns whether it was the last */
export interface CatchUp {
  advance(): boolean;
}

export interface ConnectionParts {
  readonly address: string;
  /** The initial identities. */
  readonly identities: readonly Identity[];
  /** Collects the connections that need the host: to send output, or to be closed. */
  readonly dirty: Connection[];
  readonly server: ServerStatistics;
  readonly load: ServerLoad;
  /** Milliseconds since 1970. */
  readonly wallMs: number;
}

export class Connection implements Watcher {
  /** The client's IPv4 or IPv6 address; `127.0.0.1` for clients in this process. */
  readonly address: string;
  readonly output = new JuteWriter(1024);
  /** The client's identities. Replaced, never modified, because requests keep the list that they arrived with. */
  identities: readonly Identity[];
  readonly pending: RequestQueue;
  readonly statistics: ConnectionStatistics;
  phase: ConnectionPhase = 'new';
  session: SessionId = NO_SESSION;
  timeoutMs = 0;
  /** The readOnly flag of the handshake; null from old clients without it. */
  readOnly: boolean | null = null;
  /** The client uses the extensions of the protocol (`core/ensemble/jute/extensions.ts`). */
  isExtended = false;
  /** The longest payload that the client accepts, if it has said so. */
  replyBytesMax = Number.POSITIVE_INFINITY;
  /** Only this replica knows the session, which ends with this connection. */
  isLocal = false;
  /** The disk is full: the client may read, but the leader has not confirmed its session. */
  isProvisional = false;
  /** The session has moved to another replica. */
  hasMoved = false;
  /** The client has sent something since the leader was last told that its session is alive. */
  isTouched = false;
  /** ACLs are not checked. */
  skipsAcl = false;
  /** A client in this process, which need not authenticate. */
  isTrusted = false;
  /** The connection will be closed after the replies that are still due. Further input is ignored. */
  ignoresInput = false;
  /** A setWatches or follow in progress; later requests wait for it. */
  catchUp: CatchUp | null = null;
  /** The paths that the client follows, by their ids. */
  readonly followedPlaces = new Map<number, CommitFollower>();
  /** Why the connection was closed, for the log; null if it ended normally. */
  fault: string | null = null;
  #isDirty = false;
  readonly #dirty: Connection[];
  readonly #server: ServerStatistics;

  constructor({ address, identities, dirty, server, load, wallMs }: ConnectionParts) {
    this.address = address;
    this.#server = server;
    this.statistics = new ConnectionStatistics(wallMs, server.nowMs);
    this.identities = identities;
    this.pending = new RequestQueue(load);
    this.#dirty = dirty;
  }

  /** If true, the host stops reading from this connection until some requests are answered. */
  get isSaturated(): boolean {
    return this.pending.isFull || this.catchUp !== null;
  }

  get isOpen(): boolean {
    return this.phase !== 'closed' && this.phase !== 'finishing';
  }

  /** Begins a frame. Its payload is what the caller writes to `output` before `endFrame`. */
  beginFrame(): number {
    this.markDirty();
    return this.output.reserve(4);
  }

  endFrame(start: number): void {
    const bytes = this.output.length - start - 4;
    this.output.patchInt(start, bytes);
    this.#server.onSent(this.statistics, bytes);
  }

  /**
   * Like `endFrame`, for replies whose length only the tree bounds. They are split if the client accepts less at a
   * time.
   */
  endLongFrame(start: number): void {
    const bytes = this.output.length - start - 4;
    if (bytes <= this.replyBytesMax) return this.endFrame(start);
    splitReply(this.output, start, this.replyBytesMax);
    this.#server.onSent(this.statistics, bytes);
  }

  reply(xid: number, zxid: number, error: number): void {
    const start = this.beginFrame();
    writeReplyHeader(this.output, xid, zxid, error);
    this.endFrame(start);
  }

  /** Whether `acl` allows this client any of the permissions. @param permission  bits of `Permission` */
  isAllowed(acl: readonly Acl[], permission: number): boolean {
    return this.skipsAcl || isAllowed(acl, permission, this.identities);
  }

  /** Clients that may not read the znode get no event; their one-shot watch is used up all the same. */
  onWatchedEvent(event: TriggeredEvent): void {
    if (this.phase !== 'established' || !this.isAllowed(event.acl, Permission.read)) return;
    const start = this.beginFrame();
    this.output.writeBytes(event.payload);
    this.endFrame(start);
  }

  /** Sends an event that the client missed while it was disconnected (setWatches). ACLs are not checked. */
  sendMissedEvent(type: number, path: string): void {
    const start = this.beginFrame();
    writeEvent(this.output, { type, path, zxid: CATCH_UP_ZXID });
    this.endFrame(start);
  }

  /** Closes the connection after its output has been sent. */
  finish(): void {
    if (!this.isOpen) return;
    this.phase = 'finishing';
    this.markDirty();
  }

  markDirty(): void {
    if (this.#isDirty) return;
    this.#isDirty = true;
    this.#dirty.push(this);
  }

  /** The host has handled this connection's output and phase. */
  markClean(): void {
    this.#isDirty = false;
  }
}
