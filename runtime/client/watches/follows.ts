/**
 * The client side of following commits: the followed paths, their progress and their listeners. A server forgets them
 * when the connection ends. This table survives, and asks the next server to resume each path from the right zxid.
 *
 *     waiting ──request sent──▶ catching up ──response──▶ live ──connection lost──▶ waiting (from where it was)
 *                                    └──compacted──▶ waiting, and another server is asked; over, if each was
 *
 * Each server has its own commit history, which starts at the snapshot that it last loaded or was synced with (SPEC
 * G15). So the other servers are tried before the listener gets COMPACTED.
 *
 * A path's position is the zxid of the last reported commit. While it is live, the position also advances with every
 * reply on the connection, because a server reports a commit before any reply that reflects it. So a quiet path does
 * not fall behind.
 */

import { Capability, ExtensionOp } from '../../../core/ensemble/jute/extensions.ts';
import {
  checkedZxid,
  type FollowedChange,
  type FollowedCommit,
  type FollowMode,
  FollowOutcome,
  type FollowResponse,
  readFollowedCommit,
  readFollowResponse,
  writeFollowRequest,
} from '../../../core/ensemble/jute/follow.ts';
import { CompactedError, EnsembleError } from '../../../core/kit/errors.ts';
import { JuteError, type JuteReader } from '../../../core/kit/jute-reader.ts';
import type { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { writeFrame } from '../connection/frame-writer.ts';
import { type ReplyShape, TypedRequest } from '../session/pending-request.ts';
import type { RequestQueue } from '../session/request-queue.ts';
import { callListener } from '../session/session-states.ts';

/** Paths include the chroot. The data is copied. */
export interface ReportedCommit {
  readonly zxid: number;
  /** The commit time on the leader's clock, in milliseconds since 1970. */
  readonly timeMs: number;
  readonly changes: readonly FollowedChange[];
}

export interface FollowListener {
  /** Called once, before anything else. @param reached  see `CommitListener.onBegin` */
  onBegin?(reached: () => number): void;
  onCommit(commit: ReportedCommit): void;
  /** No more commits follow. @param error  null if the client was closed */
  onEnd(error: EnsembleError | null): void;
}

export interface FollowSpec {
  readonly mode: FollowMode;
  /** The server path, including the chroot. */
  readonly path: string;
  /** The caller's path, for error messages. */
  readonly shownPath: string;
  /** Commits after this zxid are reported. -1 starts when the server receives the request. */
  readonly since: number;
}

/** Where requests go: the queue that settles them, and the frames that the caller sends. */
export interface FollowOutlet {
  readonly queue: RequestQueue;
  readonly writer: JuteWriter;
  readonly capabilities: number;
  readonly server: string;
  /** How many servers there are to ask. */
  readonly serverCount: number;
  /** Another server must be asked, so the connection to this one ends. */
  readonly onLeave: () => void;
}

/** Bytes of one commit that may have come in part; a server that exceeds it is given up. */
const PARTIAL_BYTES_MAX = 64 << 20;
const REPEATS_MAX = 3;
const RESPONSE: ReplyShape<FollowResponse> = { decode: (reader) => readFollowResponse(reader) };

interface Follow {
  readonly id: number;
  readonly place: FollowSpec;
  readonly listener: FollowListener;
  /** Everything up to here has been reported. */
  since: number;
  isLive: boolean;
  /** Servers that have forgotten what lies after `since`, with the oldest zxid that each still remembers. */
  readonly compactedAt: Map<string, number>;
  /** How often one of them has said it again, because the others were out of reach. */
  repeats: number;
  /** The changes of a commit that has come in part. */
  partial: FollowedChange[];
  partialBytes: number;
}

export class FollowTable {
  readonly #follows = new Map<number, Follow>();
  #nextId = 1;
  /** The highest zxid in a reply. */
  #repliedZxid = 0;

  get size(): number {
    return this.#follows.size;
  }

  /** @returns its number */
  add(place: FollowSpec, listener: FollowListener): number {
    const id = this.#nextId++;
    const since = place.since;
    const unasked = { isLive: false, compactedAt: new Map(), repeats: 0 };
    const follow = { id, place, listener, since, ...unasked, partial: [], partialBytes: 0 };
    this.#follows.set(id, follow);
    callListener(() => listener.onBegin?.(() => this.#reachedBy(follow)));
    return id;
  }

  /** @returns whether it was here */
  remove(id: number): boolean {
    return this.#follows.delete(id);
  }

  /** Asks the server of a new connection for everything; the caller sends the frames. */
  armAll(outlet: FollowOutlet): void {
    for (const id of [...this.#follows.keys()]) this.arm(id, outlet);
  }

  /** Asks for one. A server that does not know how ends it (UNIMPLEMENTED). */
  arm(id: number, outlet: FollowOutlet): void {
    const { queue, writer, capabilities } = outlet;
    const follow = this.#follows.get(id);
    if (follow === undefined) return;
    const { mode, path, shownPath } = follow.place;
    if ((capabilities & Capability.follow) === 0) {
      const detail = 'only replicas of Threadkeeper report every commit, not servers of Apache ZooKeeper';
      return this.#end(follow, new EnsembleError('UNIMPLEMENTED', shownPath, detail));
    }
    const xid = queue.takeXid();
    const body = { id, mode, path, since: follow.since };
    const frameBytes = writeFrame(writer, { xid, op: ExtensionOp.follow, writeBody: writeFollowRequest, body });
    const settlement = {
      resolve: (response: FollowResponse) => this.#onResponse(follow, response, outlet),
      reject: (error: unknown) => this.#onRefused(follow, error),
    };
    const queuedAtMs = Number.POSITIVE_INFINITY;
    const request = { xid, path: shownPath, frameBytes, queuedAtMs, shape: RESPONSE, settlement, signal: undefined };
    queue.pushSent(new TypedRequest(request));
  }

  /** A reply carries this zxid: everything up to it has been reported for each live place. */
  onReply(zxid: number): void {
    if (zxid > this.#repliedZxid) this.#repliedZxid = zxid;
  }

  /** @param reader  positioned after the reply header @throws JuteError: the connection must be closed */
  onCommit(zxid: number, reader: JuteReader): void {
    const bytes = reader.remaining;
    const told = readFollowedCommit(reader);
    const follow = this.#follows.get(told.id);
    // Its end may have crossed this frame.
    if (follow === undefined) return;
    follow.partialBytes += bytes;
    if (follow.partialBytes > PARTIAL_BYTES_MAX)
      throw new JuteError(`a commit of more than ${PARTIAL_BYTES_MAX} bytes`);
    for (const change of told.changes) follow.partial.push({ ...change, data: copyOf(change.data) });
    if (!told.more) this.#tell(follow, checkedZxid(zxid), told);
  }

  /** The connection is lost. */
  onDown(): void {
    for (const follow of this.#follows.values()) {
      follow.since = this.#reachedBy(follow);
      follow.isLive = false;
      follow.partial = [];
      follow.partialBytes = 0;
    }
  }

  /** The session has ended: all listeners are called. */
  drain(error: EnsembleError | null): void {
    for (const follow of [...this.#follows.values()]) this.#end(follow, error);
  }

  #reachedBy({ isLive, since }: Follow): number {
    return isLive ? Math.max(since, this.#repliedZxid) : since;
  }

  #tell(follow: Follow, zxid: number, { timeMs }: FollowedCommit): void {
    const { partial: changes } = follow;
    follow.partial = [];
    follow.partialBytes = 0;
    // A server must not report a commit twice, and the listener must not get it twice.
    if (zxid <= follow.since) throw new JuteError(`commit ${zxid} was reported after ${follow.since}`);
    follow.since = zxid;
    callListener(() => follow.listener.onCommit({ zxid, timeMs, changes }));
  }

  #onResponse(follow: Follow, { outcome, zxid }: FollowResponse, { server, serverCount, onLeave }: FollowOutlet): void {
    const { compactedAt, place, since } = follow;
    if (outcome === FollowOutcome.following) {
      follow.isLive = true;
      follow.since = Math.max(since, zxid);
      compactedAt.clear();
      follow.repeats = 0;
      return;
    }
    if (compactedAt.has(server)) follow.repeats += 1;
    compactedAt.set(server, zxid);
    if (follow.repeats < REPEATS_MAX && compactedAt.size < serverCount) return onLeave();
    const oldestZxid = Math.min(...compactedAt.values());
    this.#end(follow, new CompactedError(place.shownPath, { since, oldestZxid }));
  }

  // A lost connection is not the end: the next one is asked. `drain` reports the end of the session.
  #onRefused(follow: Follow, error: unknown): void {
    if (!(error instanceof EnsembleError)) return;
    if (error.code !== 'CONNECTION_LOSS' && error.code !== 'SESSION_EXPIRED') this.#end(follow, error);
  }

  #end(follow: Follow, error: EnsembleError | null): void {
    if (this.#follows.delete(follow.id)) callListener(() => follow.listener.onEnd(error));
  }
}

function copyOf(data: Uint8Array | null): Buffer | null {
  return data === null ? null : Buffer.from(data);
}
