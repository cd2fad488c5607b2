/**
 * A client's session, which lasts longer than its connections. It sends requests, settles them with the replies, and
 * reports watch events.
 *
 *     connecting ──▶ connected ──▶ suspended ⇄ reconnected
 *         │              │             │            │
 *         └──────────────┴──────┬──────┴────────────┘
 *                               ├──▶ lost    the session expired, or no server has confirmed it for too long
 *                               └──▶ closed  the user closed it
 *
 * `lost` and `closed` are final. A new session would not have the ephemerals and watches of the old one, so the program
 * has to open it. Source: ZooKeeper's ClientCnxn.
 */

import { SaslError } from '../../../core/ensemble/auth/digest-md5.ts';
import { ExtensionOp, ExtensionXid } from '../../../core/ensemble/jute/extensions.ts';
import { writeUnfollowRequest } from '../../../core/ensemble/jute/follow.ts';
import { FrameError } from '../../../core/ensemble/jute/frame.ts';
import { OpCode, SpecialXid } from '../../../core/ensemble/jute/op-code.ts';
import { EnsembleError, zkCodeOf } from '../../../core/kit/errors.ts';
import type { JuteReader } from '../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { formatServer, type ServerAddress } from '../connection/connect-string.ts';
import { FRAME_PREFIX_SIZE, type WriteBody, writeNothing } from '../connection/frame-writer.ts';
import type { ListOptions } from '../connection/server-list.ts';
import type { Chroot } from '../requests/path.ts';
import { NO_REPLY } from '../requests/replies.ts';
import { type FollowListener, type FollowOutlet, type FollowSpec, FollowTable } from '../watches/follows.ts';
import { PastQuestions } from '../watches/past-questions.ts';
import { SessionWatches } from '../watches/watches.ts';
import { type Credential, Credentials } from './credentials.ts';
import { type ClientFailure, isSessionEnd, type ReplyShape, type Settlement, TypedRequest } from './pending-request.ts';
import { type QueueBounds, RequestQueue } from './request-queue.ts';
import { type SaslCredentials, SaslLogin } from './sasl-login.ts';
import { type LinkOptions, SessionLink } from './session-link.ts';
import { type SessionState, SessionStates, type StateListener } from './session-states.ts';

export type { SessionState } from './session-states.ts';

export interface SessionOptions extends LinkOptions {
  readonly chroot: Chroot;
  readonly bounds: QueueBounds;
  readonly credentials: readonly Credential[];
  readonly sasl: SaslCredentials | null;
}

/** A request as the session sends it. Paths in `body` include the chroot; `path` is for error messages. */
export interface RequestSpec<Body, Value> {
  readonly op: number;
  readonly writeBody: WriteBody<Body>;
  readonly body: Body;
  readonly path: string | null;
  readonly shape: ReplyShape<Value>;
}

const CLOSED = 'the client is closed';
const CLOSE_MS_MAX = 5000;
/** What gathers in one turn is sent early at this size. */
const FLUSH_BYTES = 262_144;
/** A server that requires SASL answers every request with this, and hangs up. */
const NOT_LET_IN = zkCodeOf('SESSION_CLOSED_REQUIRE_SASL_AUTH');

export class Session {
  readonly watches: SessionWatches;
  #past: PastQuestions | null = null;
  readonly #follows = new FollowTable();
  readonly link: SessionLink;
  readonly #options: SessionOptions;
  readonly #queue: RequestQueue;
  readonly #credentials: Credentials;
  readonly #primer = new JuteWriter();
  readonly #states = new SessionStates();
  /** While the connection is not known to be ours: everything else waits for it. */
  #login: SaslLogin | null = null;
  /** The error of calls after the session was lost. */
  #lostBy: ClientFailure = 'SESSION_EXPIRED';
  #isFlushDue = false;
  /** The session moves to another server: no more requests go to this one, and its last answer ends the connection. */
  #isMoving = false;
  #closing: Promise<void> | null = null;
  #onEnded: () => void = () => undefined;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.watches = new SessionWatches(options.chroot);
    this.#queue = new RequestQueue(options.bounds);
    this.#credentials = new Credentials(options.credentials);
    this.link = new SessionLink(options, {
      onUp: () => this.#onUp(),
      onFrame: (reader) => this.#onFrame(reader),
      onLongFrame: (reader, claimedBytes) => this.#onLongFrame(reader, claimedBytes),
      onDown: (cause) => this.#onDown(cause),
      onRetry: (nowMs) => this.#onRetry(nowMs),
      onExpired: () => this.onExpired(),
      onCloseTimeout: () => this.#end('closed'),
    });
    this.link.open();
  }

  get past(): PastQuestions {
    this.#past ??= new PastQuestions();
    return this.#past;
  }

  get state(): SessionState {
    return this.#states.current;
  }

  /** Whether no requests are pending. */
  get isIdle(): boolean {
    return this.#queue.isEmpty;
  }

  onState(listener: StateListener): () => void {
    return this.#states.onChange(listener);
  }

  /** Calls the listener once when the session ends, or immediately if it already has. */
  onEnd(listener: () => void): () => void {
    if (this.#states.isFinal) listener();
    return this.onState((state) => {
      if (state === 'lost' || state === 'closed') listener();
    });
  }

  /** Sends a request as soon as there is a connection; the settlement is called exactly once. */
  submit<Body, Value>(spec: RequestSpec<Body, Value>, settlement: Settlement<Value>, signal?: AbortSignal): void {
    const { op, writeBody, body, path, shape } = spec;
    const refusal = this.#refusal(path, signal);
    if (refusal !== null) {
      settlement.reject(refusal.reason);
      return;
    }
    const xid = this.#queue.takeXid();
    const frameBytes = this.#queue.encode({ xid, op, writeBody, body });
    const problem = this.link.sizeProblem(frameBytes - FRAME_PREFIX_SIZE);
    if (problem !== null) {
      this.#queue.takeBack(frameBytes);
      settlement.reject(new EnsembleError('BAD_ARGUMENTS', path, problem));
      return;
    }
    const queuedAtMs = this.link.ticket === null ? this.#options.clock.nowMs() : Number.POSITIVE_INFINITY;
    this.#queue.push(new TypedRequest({ xid, path, frameBytes, queuedAtMs, shape, settlement, signal }));
    this.#flushSoon();
  }

  addAuth(credential: Credential, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const refusal = this.#refusal(null, signal);
      if (refusal !== null) {
        reject(refusal.reason);
        return;
      }
      const writer = this.#isOpen ? this.#primer.reset() : null;
      this.#credentials.add(credential, { resolve, reject }, { writer, signal });
      if (!this.#isOpen) return;
      // Waiting requests belong to the old identities, so they are sent first.
      this.#flush();
      this.link.write(this.#primer.copy());
    });
  }

  /** Replaces the server list. If the client has to switch servers, pending requests complete first. */
  updateServers(servers: readonly ServerAddress[], options?: ListOptions): void {
    if (this.#states.isFinal || this.#closing !== null) return;
    this.#isMoving = this.link.updateServers(servers, options);
    if (this.#isMoving) this.#moveOn();
    else this.#flush();
  }

  /**
   * Reports every commit at a path, from now or since a zxid, across reconnects.
   * @returns a function that stops following
   */
  follow(place: FollowSpec, listener: FollowListener): () => void {
    const refusal = this.#refusal(place.shownPath, undefined);
    if (refusal !== null) throw refusal.reason;
    const id = this.#follows.add(place, listener);
    if (this.#isOpen) this.#armFollow(id);
    return () => {
      if (this.#follows.remove(id) && this.#isOpen) this.#unfollow(id);
    };
  }

  /** Ends the session on the server if connected, otherwise only locally. Idempotent, and never rejects. */
  close(): Promise<void> {
    this.#closing ??= this.#startClosing();
    return this.#closing;
  }

  /** A server said that the session has ended, or no server has confirmed it for too long. */
  onExpired(): void {
    this.#end(this.#closing === null ? 'lost' : 'closed');
  }

  /** Closes only the client. The session lives on until it expires or another client takes it over. */
  detach(): void {
    this.#closing ??= Promise.resolve();
    this.#end('closed');
  }

  #startClosing(): Promise<void> {
    if (this.#states.isFinal) return Promise.resolve();
    const ended = new Promise<void>((resolve) => {
      this.#onEnded = resolve;
    });
    if (!this.link.isUp) {
      this.#end('closed');
      return ended;
    }
    const end = (): void => this.#end('closed');
    this.#isMoving = false;
    const spec = { op: OpCode.closeSession, writeBody: writeNothing, body: null, path: null, shape: NO_REPLY };
    this.submit(spec, { resolve: end, reject: end });
    this.#flush();
    this.link.startCloseTimeout(Math.min(CLOSE_MS_MAX, this.link.timeoutMs));
    return ended;
  }

  // Waiting requests are older, so they are sent first.
  #armFollow(id: number): void {
    this.#flush();
    const writer = this.#primer.reset();
    this.#follows.arm(id, this.#outlet(writer));
    if (writer.length > 0) this.link.write(writer.copy());
  }

  // Reports that arrive before the server has read this request are ignored.
  #unfollow(id: number): void {
    const op = ExtensionOp.unfollow;
    const spec = { op, writeBody: writeUnfollowRequest, body: id, path: null, shape: NO_REPLY };
    this.submit(spec, { resolve: () => undefined, reject: () => undefined });
  }

  #outlet(writer: JuteWriter): FollowOutlet {
    const { capabilities, server, serverCount } = this.link;
    const onLeave = (): void => {
      // After the current answer, `onFrame` continues from here.
      this.#isMoving = this.#closing === null;
    };
    const name = server === null ? '' : formatServer(server);
    return { queue: this.#queue, writer, capabilities, server: name, serverCount, onLeave };
  }

  /** Whether requests may be sent. */
  get #isOpen(): boolean {
    return this.link.isUp && this.#login === null && !this.#isMoving;
  }

  /** Why a request cannot be taken, or null. */
  #refusal(path: string | null, signal: AbortSignal | undefined): { readonly reason: unknown } | null {
    if (signal?.aborted === true) return { reason: signal.reason };
    if (this.state === 'lost') return { reason: new EnsembleError(this.#lostBy, path) };
    if (this.state === 'closed' || this.#closing !== null) {
      return { reason: new EnsembleError('SESSION_EXPIRED', path, CLOSED) };
    }
    if (!this.#queue.hasRoom) return { reason: new EnsembleError('THROTTLED_OP', path) };
    return null;
  }

  #flushSoon(): void {
    if (this.#queue.outboxBytes >= FLUSH_BYTES) this.#flush();
    if (this.#isFlushDue || !this.#isOpen) return;
    this.#isFlushDue = true;
    // `nextTick` runs after all promise reactions of this turn, so their requests are in the same buffer.
    process.nextTick(this.#flush);
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    if (!this.#isOpen) return;
    const bytes = this.#queue.takeOutbox();
    if (bytes === null) return;
    this.link.proof.onSent(this.#queue.lastXidSent, this.#options.clock.nowMs());
    this.link.write(bytes);
  };

  #onUp(): void {
    const { sasl } = this.#options;
    this.#login = sasl === null ? null : new SaslLogin(sasl);
    if (this.#login === null) this.#open();
    else this.link.write(this.#login.begin());
  }

  #open(): void {
    // A new connection starts with the identities, then the watches, then the waiting requests.
    this.#queue.failWaitingBySize((payloadBytes) => this.link.sizeProblem(payloadBytes));
    const writer = this.#primer.reset();
    this.#credentials.writeAll(writer);
    this.watches.rearm(this.#queue, writer, this.link.lastZxidSeen);
    this.#follows.armAll(this.#outlet(writer));
    if (writer.length > 0) this.link.write(writer.copy());
    this.#flush();
    this.#states.set(this.state === 'connecting' ? 'connected' : 'reconnected');
  }

  #onFrame(reader: JuteReader): void {
    const xid = reader.readInt();
    const zxid = reader.readLong();
    const error = reader.readInt();
    if (this.#login !== null && xid >= 0) {
      this.#onLoginReply(this.#login, error, reader);
      return;
    }
    if (xid === SpecialXid.watchEvent) {
      this.watches.onEvent(reader, zxid);
      return;
    }
    if (xid === ExtensionXid.followedCommit) {
      if (zxid > this.link.lastZxidSeen) this.link.lastZxidSeen = zxid;
      this.#follows.onCommit(zxid, reader);
      return;
    }
    this.#noteReply(xid, zxid, error);
    if (xid === ExtensionXid.pastAnswer) this.past.onAnswer(reader, error);
    else if (xid === SpecialXid.auth) this.#onAuthReply(error);
    else if (xid !== SpecialXid.ping) this.#queue.onReply(xid, error, reader);
    if (isSessionEnd(error)) this.onExpired();
    if (this.#isMoving) this.#moveOn();
  }

  /** Only its own call fails; the connection and its other requests continue. */
  #onLongFrame(reader: JuteReader, claimedBytes: number): void {
    const { replyBytesMax } = this.link;
    const xid = reader.readInt();
    const zxid = reader.readLong();
    if (xid <= 0 || this.#login !== null) throw new FrameError(claimedBytes, replyBytesMax);
    this.#noteReply(xid, zxid, 0);
    const detail = `it has ${claimedBytes} bytes, this client takes ${replyBytesMax}: raise its option frameBytesMax`;
    this.#queue.failReply(xid, 'REPLY_TOO_LARGE', detail);
    if (this.#isMoving) this.#moveOn();
  }

  #noteReply(xid: number, zxid: number, error: number): void {
    if (zxid > this.link.lastZxidSeen) this.link.lastZxidSeen = zxid;
    this.#follows.onReply(zxid);
    if (!this.link.isProof(xid)) this.#isMoving = this.#closing === null;
    // Only answers to real requests show that the connection is useful: after the handshake, a request may still end it.
    if ((xid > 0 || xid === SpecialXid.ping) && error !== NOT_LET_IN) this.link.onUseful();
  }

  #moveOn(): void {
    if (!this.#queue.hasSent) this.link.drop(new Error('the client changes its connection'));
  }

  // A wrong password will not become right, so there is no second attempt.
  #onLoginReply(login: SaslLogin, error: number, reader: JuteReader): void {
    try {
      const next = login.onReply(error, reader);
      if (next !== null) {
        this.link.write(next);
        return;
      }
    } catch (cause) {
      if (!(cause instanceof SaslError)) throw cause;
      this.#lostBy = 'AUTH_FAILED';
      this.#end('lost', cause.message);
      return;
    }
    this.#login = null;
    this.#open();
  }

  #onAuthReply(error: number): void {
    this.#credentials.onReply(error);
    // The server will close the connection. Closing it here makes later requests wait for the next one.
    if (error !== 0) this.link.drop(new Error('the server refused an identity'));
  }

  #onDown(cause: Error): void {
    this.#login = null;
    this.#isMoving = false;
    this.#credentials.onDown();
    this.#follows.onDown();
    this.#queue.blameOldest();
    this.#queue.failSent('CONNECTION_LOSS', cause.message);
    this.#past?.failAll('CONNECTION_LOSS', cause.message);
    if (this.#closing !== null) this.#end('closed');
    else if (this.state === 'connected' || this.state === 'reconnected') this.#states.set('suspended');
  }

  /** Before there is a session, a request waits for as long as a session would live; later, as long as the session does. */
  #onRetry(nowMs: number): void {
    const causes = [...this.link.failures].map(([server, cause]) => `${server}: ${cause}`);
    this.#queue.failWaitingSince(nowMs - this.#options.sessionTimeoutMs, 'CONNECTION_LOSS', causes.join('; '));
  }

  #end(state: 'lost' | 'closed', cause: string | null = null): void {
    if (this.#states.isFinal) return;
    const detail = state === 'lost' ? cause : CLOSED;
    this.link.close();
    this.#states.set(state);
    this.#queue.failSent('CONNECTION_LOSS', detail);
    this.#past?.failAll('CONNECTION_LOSS', detail);
    this.#queue.failWaitingSince(Number.POSITIVE_INFINITY, this.#lostBy, detail);
    this.#credentials.onEnd(detail);
    this.#follows.drain(state === 'lost' ? new EnsembleError(this.#lostBy) : null);
    this.watches.endAll();
    this.#onEnded();
  }
}
