/**
 * Keeps a session connected to one of the servers: opens one connection after the other, presents the session to each
 * server, observes all deadlines, and reports what happens. It does not deal with requests.
 *
 * There is always one timer, for the next action, which session-timing.ts determines.
 */

import { type ConnectResponse, PASSWORD_SIZE } from '../../../core/ensemble/jute/connect.ts';
import { OpCode, SpecialXid } from '../../../core/ensemble/jute/op-code.ts';
import { unreachable } from '../../../core/kit/assert.ts';
import { isNoSession, NO_SESSION, type SessionId } from '../../../core/kit/ids.ts';
import type { JuteReader } from '../../../core/kit/jute-reader.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { formatServer, type ServerAddress } from '../connection/connect-string.ts';
import { Connection } from '../connection/connection.ts';
import { writeFrame, writeNothing } from '../connection/frame-writer.ts';
import { ReadWriteSearch } from '../connection/read-write-search.ts';
import { type ListOptions, ServerList } from '../connection/server-list.ts';
import type { OpenTransport } from '../connection/transport.ts';
import type { SessionClock } from './clock.ts';
import { SessionProof } from './session-proof.ts';
import { attemptShareMs, dutyAt, type SessionTimes, uselessPauseMs } from './session-timing.ts';

/** The id and password that resume a session on any server of the ensemble. */
export interface SessionTicket {
  readonly id: SessionId;
  readonly password: Uint8Array;
}

export interface LinkOptions {
  readonly servers: readonly ServerAddress[];
  readonly firstServer?: ServerAddress | undefined;
  readonly sessionTimeoutMs: number;
  /** If null, it is derived from the session timeout (session-timing.ts). */
  readonly attemptTimeoutMs: number | null;
  readonly frameBytesMax: number;
  readonly ticket: SessionTicket | null;
  /** Accept a server without a quorum, as long as no session with the ensemble exists. */
  readonly allowsReadOnly: boolean;
  readonly openTransport: OpenTransport;
  readonly clock: SessionClock;
}

interface LinkListener {
  /** A server holds the session. The first bytes written now are the first that the server reads. */
  onUp(): void;
  /**
   * The reader is positioned at a ReplyHeader and valid only during the call.
   * @throws JuteError to drop the connection
   */
  onFrame(reader: JuteReader): void;
  /** A reply exceeds this client's limit. The reader holds only its header. @throws JuteError to drop the connection */
  onLongFrame(reader: JuteReader, claimedBytes: number): void;
  /** A connection ended, or an attempt failed. Another attempt follows, unless the link is closed here. */
  onDown(cause: Error): void;
  /** An attempt begins after a pause. */
  onRetry(nowMs: number): void;
  /** A server said that the session has ended, or no server has confirmed it for too long. */
  onExpired(): void;
  onCloseTimeout(): void;
}

/** Replies may be longer than the longest request: data of the greatest size comes back with header and Stat. */
const REPLY_SLACK_BYTES = 1024;
/** A timer this late was held up by the process itself: what arrived meanwhile is read before anything is judged. */
const LATE_MS = 50;
const PING_FRAME = encodePing();

export class SessionLink {
  /** The highest zxid seen in a reply. A server that is behind it must not serve this session. */
  lastZxidSeen = 0;
  readonly proof = new SessionProof();
  readonly #options: LinkOptions;
  readonly #listener: LinkListener;
  readonly #servers: ServerList;
  readonly #failures = new Map<string, string>();
  /** Consecutive connections without any response. The current one counts until it gets a response. */
  #uselessCount = 0;
  #ticket: SessionTicket | null;
  /** The ticket is one server's own, made without a quorum: no other server knows it. */
  #isProvisional = false;
  #search: ReadWriteSearch | null = null;
  #timeoutMs: number;
  #connection: Connection | null = null;
  #lastHeardMs: number;
  #attemptEndsMs = 0;
  #retryAtMs = 0;
  #closeEndsMs = Number.POSITIVE_INFINITY;
  #cancelTimer: () => void = () => undefined;
  #wasLate = false;
  #isClosed = false;

  constructor(options: LinkOptions, listener: LinkListener) {
    this.#options = options;
    this.#listener = listener;
    this.#servers = new ServerList(options.servers, options.clock, options.firstServer);
    this.#ticket = options.ticket;
    this.#timeoutMs = options.sessionTimeoutMs;
    this.#lastHeardMs = options.clock.nowMs();
  }

  get isUp(): boolean {
    return this.#connection?.isEstablished === true;
  }

  /** Whether the connected server has lost the quorum and rejects writes. */
  get isReadOnly(): boolean {
    return this.isUp && this.#isProvisional;
  }

  get ticket(): SessionTicket | null {
    return this.#ticket;
  }

  /** The negotiated timeout, or the requested one before the first connection. */
  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  /** The connected server's `Capability` bits, or 0 while disconnected. */
  get capabilities(): number {
    return this.isUp ? (this.#connection?.capabilities ?? 0) : 0;
  }

  /** The largest payload accepted from a server. */
  get replyBytesMax(): number {
    return this.#options.frameBytesMax + REPLY_SLACK_BYTES;
  }

  get server(): ServerAddress | null {
    return this.#connection?.isEstablished === true ? this.#connection.server : null;
  }

  get serverCount(): number {
    return this.#servers.size;
  }

  /** Why each server could not be used since the link was last up. */
  get failures(): ReadonlyMap<string, string> {
    return this.#failures;
  }

  open(): void {
    const { sessionTimeoutMs, openTransport, clock } = this.#options;
    const ticket = this.#isProvisional ? null : this.#ticket;
    this.#attemptEndsMs = clock.nowMs() + this.#attemptTimeoutMs;
    const connection: Connection = new Connection({
      server: this.#servers.current,
      openTransport,
      request: {
        protocolVersion: 0,
        lastZxidSeen: this.lastZxidSeen,
        timeoutMs: sessionTimeoutMs,
        sessionId: ticket?.id ?? NO_SESSION,
        password: ticket?.password ?? new Uint8Array(PASSWORD_SIZE),
        // A server without a quorum does not know the ensemble's sessions, so it would report ours as expired.
        readOnly: this.#options.allowsReadOnly && ticket === null,
      },
      frameBytesMax: this.replyBytesMax,
      clock,
      listener: {
        onHandshake: (response) => this.#onHandshake(connection, response),
        onFrame: (reader) => this.#listener.onFrame(reader),
        onLongFrame: (reader, claimedBytes) => this.#listener.onLongFrame(reader, claimedBytes),
        onDown: (cause) => this.#onDown(connection, cause),
      },
    });
    this.#connection = connection;
    this.#work();
  }

  /**
   * Returns why a request of this size must not be sent, or null. It would close the connection and fail everything in
   * flight.
   */
  sizeProblem(payloadBytes: number): string | null {
    const { frameBytesMax } = this.#options;
    const serverBytesMax = this.#connection?.requestBytesMax ?? Number.POSITIVE_INFINITY;
    if (payloadBytes > frameBytesMax) {
      return `the request has ${payloadBytes} bytes, the limit is ${frameBytesMax} (option frameBytesMax)`;
    }
    if (payloadBytes <= serverBytesMax) return null;
    return `the request has ${payloadBytes} bytes, the server takes ${serverBytesMax} (its maxFrameBytes)`;
  }

  /** Takes ownership of the bytes. They are dropped unless the link is up. */
  write(bytes: Uint8Array): void {
    if (this.isUp) this.#connection?.write(bytes);
  }

  /** Records a reply as proof that the session is alive. @returns false if only a new connection can prove that */
  isProof(xid: number): boolean {
    // A replica in this process keeps a session while the connection is open, even if the client is silent.
    const silenceMs = this.#connection?.tellsEnd === true ? Number.POSITIVE_INFINITY : this.#timeoutMs;
    return this.proof.onReply(xid, silenceMs);
  }

  /** Records that the connected server has responded. */
  onUseful(): void {
    this.#uselessCount = 0;
  }

  /** Closes the current connection and starts the next attempt. */
  drop(cause: Error): void {
    this.#connection?.fail(cause);
  }

  /**
   * Replaces the list of servers. If the client must leave a server that it is still trying, that attempt ends at once.
   * @returns whether the client must switch servers. If so, call `drop` once no request would be lost; the chosen
   * server is tried next.
   */
  updateServers(servers: readonly ServerAddress[], options?: ListOptions): boolean {
    const moves = this.#servers.update(servers, this.#connection?.server ?? null, options);
    if (moves && !this.isUp) this.drop(new Error('the list of servers has changed'));
    if (this.isReadOnly && this.#connection !== null) this.#searchReadWrite(this.#connection.server);
    return moves && this.isUp;
  }

  /** Limits the wait for the response to a close request. */
  startCloseTimeout(delayMs: number): void {
    this.#closeEndsMs = this.#options.clock.nowMs() + delayMs;
    this.#work();
  }

  /** Ends the connection and the timer. The listener is not called afterwards. Idempotent. */
  close(): void {
    this.#isClosed = true;
    this.#cancelTimer();
    this.#search?.stop();
    this.#connection?.close();
    this.#connection = null;
  }

  #onHandshake(connection: Connection, response: ConnectResponse): void {
    if (response.timeoutMs <= 0 || isNoSession(response.sessionId)) {
      if (this.#ticket !== null && !this.#isProvisional) this.#listener.onExpired();
      else connection.fail(new Error('the server refused to create a session'));
      return;
    }
    this.#ticket = { id: response.sessionId, password: Uint8Array.from(response.password) };
    this.#isProvisional = response.readOnly === true;
    if (this.#isProvisional) this.#searchReadWrite(connection.server);
    this.#timeoutMs = response.timeoutMs;
    this.proof.onAttached(connection.lastSentMs);
    this.#servers.onConnected();
    this.#failures.clear();
    this.#uselessCount += 1;
    this.#listener.onUp();
    this.#work();
  }

  #onDown(connection: Connection, cause: Error): void {
    this.#search?.stop();
    this.proof.onDown();
    if (connection.wasEstablished) this.#lastHeardMs = connection.lastHeardMs;
    this.#connection = null;
    this.#failures.set(formatServer(connection.server), cause.message);
    const pauseMs = Math.max(this.#servers.onFailure(), uselessPauseMs(this.#uselessCount));
    this.#retryAtMs = this.#options.clock.nowMs() + pauseMs;
    this.#listener.onDown(cause);
    this.#work();
  }

  get #attemptTimeoutMs(): number {
    const { attemptTimeoutMs, sessionTimeoutMs } = this.#options;
    return attemptTimeoutMs ?? attemptShareMs(sessionTimeoutMs, this.#servers.size);
  }

  #searchReadWrite(present: ServerAddress): void {
    this.#search?.stop();
    const { openTransport, clock } = this.#options;
    const servers = this.#servers.othersThan(present);
    const onFound = (server: ServerAddress): void => {
      this.#servers.tryNext(server);
      this.drop(new Error(`${formatServer(server)} takes writes`));
    };
    this.#search = new ReadWriteSearch({ servers, openTransport, clock, onFound });
  }

  /** Does what is due, then sets the timer for what comes next. */
  #work(): void {
    this.#cancelTimer();
    while (!this.#isClosed) {
      const nowMs = this.#options.clock.nowMs();
      const duty = dutyAt(nowMs, this.#times());
      switch (duty.type) {
        case 'ping':
          this.proof.onSent(SpecialXid.ping, nowMs);
          this.write(PING_FRAME);
          continue;
        case 'wait':
          this.#startTimer(duty.untilMs, Math.ceil(duty.untilMs - nowMs));
          return;
        case 'dropSilent':
          this.#connection?.fail(new Error(`the server was silent for ${Math.round(duty.silentMs)} ms`));
          return;
        case 'abandonAttempt':
          this.#connection?.fail(new Error(`no answer within ${Math.round(this.#attemptTimeoutMs)} ms`));
          return;
        case 'openNext':
          this.#listener.onRetry(nowMs);
          if (!this.#isClosed) this.open();
          return;
        case 'expire':
          this.#listener.onExpired();
          return;
        case 'endClosing':
          this.#listener.onCloseTimeout();
          return;
        default:
          unreachable(duty);
      }
    }
  }

  #startTimer(dueMs: number, delayMs: number): void {
    this.#cancelTimer = this.#options.clock.startTimer(delayMs, () => {
      const isLate = this.#options.clock.nowMs() - dueMs > LATE_MS && !this.#wasLate;
      this.#wasLate = isLate;
      if (isLate) this.#startTimer(dueMs, 1);
      else this.#work();
    });
  }

  #times(): SessionTimes {
    const connection = this.#connection;
    const isUp = connection?.isEstablished === true;
    const { clock } = this.#options;
    return {
      phase: connection === null ? 'pausing' : isUp ? 'established' : 'attempting',
      timeoutMs: this.#timeoutMs,
      hasSession: this.#ticket !== null && !this.#isProvisional,
      lastHeardMs: isUp ? connection.lastHeardMs : (clock.heardMs?.(this.#lastHeardMs) ?? this.#lastHeardMs),
      lastSentMs: connection?.lastSentMs ?? 0,
      attemptEndsMs: this.#attemptEndsMs,
      retryAtMs: this.#retryAtMs,
      closeEndsMs: this.#closeEndsMs,
    };
  }
}

function encodePing(): Uint8Array {
  const writer = new JuteWriter(16);
  writeFrame(writer, { xid: SpecialXid.ping, op: OpCode.ping, writeBody: writeNothing, body: null });
  return writer.copy();
}
