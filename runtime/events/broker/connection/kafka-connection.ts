/**
 * One connection of a Kafka client: splits its bytes into requests, serves them, and sends the answers in the same order.
 *
 *     requests      as many at once as `RequestLane` allows; others wait, and nothing more is read from the client
 *     unread bytes  above PAUSE_BYTES no request starts
 *     a request     has a size limit, a lower one before authentication
 *     all clients   share the budgets of `PortMemory`
 *
 * As with Kafka, unknown APIs and versions and invalid requests end the connection without an answer.
 */

import { readableSubjectOf } from '../../../../core/ensemble/auth/distinguished-name.ts';
import { FrameDecoder, FrameError } from '../../../../core/ensemble/jute/frame.ts';
import type { Api } from '../../../../core/events/kafka/api.ts';
import { apis } from '../../../../core/events/kafka/apis.ts';
import {
  answerApiVersions,
  describeGreeting,
  refuseApiVersions,
} from '../../../../core/events/kafka/connection/api-versions.ts';
import {
  AnswerFrames,
  type LongAnswer,
  PRODUCE,
  RequestLane,
  type Started,
} from '../../../../core/events/kafka/connection/request-lane.ts';
import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import { KafkaFormatError } from '../../../../core/events/kafka/frame-reader.ts';
import { decodeRequest, decodeRequestHeader, encodeResponse } from '../../../../core/events/kafka/frames.ts';
import type { ClientCarrier, ClientSession } from '../../../ensemble/net/client-carrier.ts';
import { describeError, type Log } from '../../../kit/logger.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import {
  type Answer,
  type KafkaRequest,
  RefusedRequestError,
  type RequestContext,
  type ServeRequest,
} from '../../shared/api-handlers.ts';
import { Login, type SaslOptions } from './login.ts';
import type { MemoryUser, PortMemory } from './port-memory.ts';

/** Kafka's `socket.request.max.bytes`. */
const REQUEST_BYTES_MAX = 104_857_600;
/** The same before authentication (BrokerSecurityConfigs, `sasl.server.max.receive.size`). */
const LOGIN_BYTES_MAX = 524_288;
const PAUSE_BYTES = 1 << 20;
/** From this size on, responses do not wait for the end of the turn: only then is it known whether the client reads them. */
const SEND_BYTES = 64 << 10;
/** A request that waits has been decoded, which takes about this many times its bytes. */
const DECODED_FACTOR = 8;

/** Shared by all connections of a listener. */
export interface ConnectionOptions {
  readonly serve: ServeRequest;
  /** The APIs that `serve` knows, by key. */
  readonly served: ReadonlyMap<number, Pick<Api, 'key' | 'lowest' | 'highest'>>;
  readonly clusterId: string;
  readonly broker: number;
  /** null: clients need no password. */
  readonly sasl: SaslOptions | null;
  readonly log: Log;
  readonly nowMs: () => number;
  /** Has `flush` called at the end of the turn. */
  readonly scheduleFlush: (connection: KafkaConnection) => void;
  readonly onClose: (connection: KafkaConnection) => void;
  readonly memory: PortMemory;
}

interface HeldFrame {
  readonly bytes: Buffer;
  readonly start: number;
  readonly end: number;
}

const NOTHING_HELD: HeldFrame[] = [];

export class KafkaConnection implements ClientSession, MemoryUser {
  readonly #carrier: ClientCarrier;
  readonly #options: ConnectionOptions;
  readonly #decoder: FrameDecoder;
  readonly #lane = new RequestLane<Buffer | LongAnswer>();
  readonly #answers = new AnswerFrames();
  /** Answers that were not copied: their memory is given back once everything is sent. */
  readonly #unsent: LongAnswer[] = [];
  readonly #context: ConnectionContext;
  /** null: the client may send any request. */
  #login: Login | null;
  /** Frames that arrived too early: never more than one chunk. */
  #held = NOTHING_HELD;
  #isPaused = false;
  #isEnding = false;
  #isClosed = false;
  #isFlushScheduled = false;
  #lastActiveMs: number;

  constructor(carrier: ClientCarrier, address: string, options: ConnectionOptions) {
    this.#carrier = carrier;
    this.#options = options;
    this.#login = options.sasl === null ? null : new Login(options.sasl);
    this.#decoder = new FrameDecoder(options.sasl === null ? REQUEST_BYTES_MAX : LOGIN_BYTES_MAX);
    this.#context = new ConnectionContext(carrier, address, options);
    this.#lastActiveMs = options.nowMs();
    this.#countRequests();
  }

  get unreadBytes(): number {
    return this.#carrier.queuedBytes;
  }

  onChunk(chunk: Buffer): void {
    if (this.#isEnding) return;
    this.#lastActiveMs = this.#options.nowMs();
    try {
      this.#decoder.push(chunk, (bytes, start, end) => this.#onFrame(asBuffer(bytes), start, end));
    } catch (error) {
      if (!(error instanceof FrameError)) throw error;
      return this.endBecause(describeGreeting(error.claimedBytes) ?? error.message);
    }
    this.#updateFlow();
  }

  onDrain(): void {
    this.#lastActiveMs = this.#options.nowMs();
    if (this.#answers.bytes === 0) this.#giveBack();
    this.#options.memory.holdResponses(this);
    this.#updateFlow();
  }

  onRoom(): void {
    this.#updateFlow();
  }

  evict(reason: string): void {
    if (!this.#isEnding) this.endBecause(reason);
    this.#carrier.destroy();
  }

  /** Clients that close their sending side are gone. */
  onEnd(): void {
    this.#end();
  }

  onClose(): void {
    this.#isEnding = true;
    this.#held = NOTHING_HELD;
    this.#isClosed = true;
    this.#options.memory.forget(this);
    this.#context.close();
    this.#options.onClose(this);
  }

  /** Sends the answers of this turn. */
  flush(): void {
    this.#isFlushScheduled = false;
    this.#send();
    this.#giveBack();
    if (this.#isEnding) this.#carrier.end();
    else this.#updateFlow();
  }

  /** Closes a connection that has been idle since `sinceMs`, as clients expect. */
  endIfSilent(sinceMs: number): void {
    if (this.#lastActiveMs < sinceMs && this.#lane.isIdle) this.#carrier.destroy();
  }

  /** Ends the connection after the answers so far. */
  endBecause(reason: string): void {
    this.#options.log('warn', `closing the Kafka connection from ${this.#carrier.peer}: ${reason}`);
    this.#end();
  }

  #send(): void {
    if (this.#answers.bytes === 0 || this.#isClosed) return;
    this.#carrier.send(...this.#answers.take());
    this.#giveBack();
    this.#options.memory.holdResponses(this);
  }

  #onFrame(bytes: Buffer, start: number, end: number): void {
    if (this.#isEnding) return;
    if (this.#held.length === 0 && this.#mayStart(bytes, start, end)) this.#serve(bytes, start, end);
    else if (this.#held === NOTHING_HELD) this.#held = [{ bytes, start, end }];
    else this.#held.push({ bytes, start, end });
  }

  #mayStart(bytes: Buffer, start: number, end: number): boolean {
    if (this.#carrier.queuedBytes + this.#answers.bytes > PAUSE_BYTES) return false;
    // Too short for a header: it is served at once, which refuses it.
    return end - start < 2 || this.#hasRoomFor(bytes.readInt16BE(start));
  }

  #hasRoomFor(apiKey: number): boolean {
    const { memory } = this.#options;
    if (!this.#lane.mayStart(apiKey)) return false;
    if (apiKey === apis.fetch.key) return memory.admitFetch(this);
    if (apiKey !== PRODUCE || memory.mayProduce) return true;
    memory.awaitRoom(this);
    return false;
  }

  #serve(bytes: Buffer, start: number, end: number): void {
    const apiKey = end - start < 2 ? -1 : bytes.readInt16BE(start);
    const started = this.#lane.start(apiKey, end - start);
    try {
      const answer = this.#answer(bytes, start, end);
      if (!(answer instanceof Promise)) return this.#settle(started, answer);
      if (apiKey === PRODUCE) this.#countProduce(answer, end - start);
      answer.then(
        (later) => {
          this.#settle(started, later);
          this.#updateFlow();
        },
        (error: unknown) => this.#fail(error),
      );
    } catch (error) {
      this.#fail(error);
    }
  }

  #answer(bytes: Buffer, start: number, end: number): Answer | Promise<Answer> {
    if (this.#login?.isBare === true) return this.#login.answerBare(bytes.subarray(start, end));
    const header = decodeRequestHeader(bytes, start, end);
    const request = { header, bytes, start, end };
    const { key, version } = header;
    if (key === apis.apiVersions.key) return this.#answerApiVersions(request);
    if (this.#login !== null) return this.#login.answer(request);
    if (key === apis.saslHandshake.key) {
      return encodeResponse(apis.saslHandshake, header, { errorCode: KafkaErrorCode.illegalSaslState, mechanisms: [] });
    }
    if (key === apis.saslAuthenticate.key) {
      const { illegalSaslState: errorCode } = KafkaErrorCode;
      return encodeResponse(apis.saslAuthenticate, header, { errorCode, authBytes: Buffer.alloc(0) });
    }
    const api = this.#options.served.get(key);
    if (api === undefined || version < api.lowest || version > api.highest) {
      throw new RefusedRequestError(`it sent version ${version} of API key ${key}, which is not served`);
    }
    return this.#options.serve(request, this.#context.of(header.clientId));
  }

  #answerApiVersions({ header, bytes, end }: KafkaRequest): Buffer {
    const { version, correlationId, bodyAt } = header;
    if (version < apis.apiVersions.lowest || version > apis.apiVersions.highest) {
      return encodeResponse(apis.apiVersions, { version: 0, correlationId }, refuseApiVersions());
    }
    const request = decodeRequest(apis.apiVersions, version, bytes, bodyAt, end);
    const served = [...this.#options.served.values()];
    const answer = answerApiVersions(request, { version, served, identity: this.#options });
    return encodeResponse(apis.apiVersions, header, answer);
  }

  #settle(started: Started<Buffer | LongAnswer>, answer: Answer): void {
    if (this.#isEnding) return;
    this.#lane.settle(started, answer, (next) => this.#addAnswer(next));
    if (this.#answers.bytes >= SEND_BYTES) this.#send();
    this.#scheduleFlush();
    const login = this.#login;
    if (login === null) return;
    if (login.refusal !== null) return this.endBecause(login.refusal);
    if (login.user === null) return;
    this.#login = null;
    this.#options.memory.endLogin(this);
    this.#context.principal = login.user;
    this.#decoder.maxBytes = REQUEST_BYTES_MAX;
  }

  #addAnswer(answer: Buffer | LongAnswer): void {
    const isCopied = this.#answers.add(answer);
    if (Buffer.isBuffer(answer)) return;
    if (isCopied) answer.onSent();
    else this.#unsent.push(answer);
  }

  /** What a closed connection still had to send is not given back: the system may be reading it. */
  #giveBack(): void {
    if (this.#unsent.length === 0 || this.#carrier.queuedBytes > 0) return;
    for (const { onSent } of this.#unsent.splice(0)) onSent();
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#options.scheduleFlush(this);
  }

  #fail(error: unknown): void {
    if (this.#isEnding) return;
    if (error instanceof RefusedRequestError || error instanceof KafkaFormatError)
      return this.endBecause(error.message);
    this.#options.log('error', `a request of ${this.#carrier.peer} failed: ${describeError(error)}`);
    this.#end();
  }

  #end(): void {
    if (this.#isEnding) return;
    this.#isEnding = true;
    this.#held = NOTHING_HELD;
    this.#scheduleFlush();
  }

  /** Also after the connection has closed: the request is in memory until its batches are on the disk. */
  #countProduce(answer: Promise<Answer>, bytes: number): void {
    const { memory } = this.#options;
    const end = (): void => memory.endProduce(bytes);
    memory.beginProduce(bytes);
    answer.then(end, end);
  }

  #countRequests(): void {
    if (this.#isEnding) return;
    const { memory } = this.#options;
    const heldBytes = (this.#held[0]?.bytes.length ?? 0) + this.#decoder.bufferedBytes;
    const bytes = heldBytes + this.#lane.waitingBytes * DECODED_FACTOR;
    if (this.#login === null) memory.holdRequests(this, bytes);
    else memory.holdLogin(this, bytes);
  }

  /** Starts what was held, and stops reading while something has to wait. */
  #updateFlow(): void {
    let count = 0;
    for (; count < this.#held.length && !this.#isEnding; count += 1) {
      const frame = this.#held[count];
      if (frame === undefined || !this.#mayStart(frame.bytes, frame.start, frame.end)) break;
      this.#serve(frame.bytes, frame.start, frame.end);
    }
    if (count > 0) this.#held = count >= this.#held.length ? NOTHING_HELD : this.#held.slice(count);
    this.#countRequests();
    // The rest of a request that could not start stays with its sender.
    const isEarly = this.#decoder.bufferedBytes > 0 && !this.#isEnding && !this.#hasRoomFor(PRODUCE);
    const mustPause = this.#held.length > 0 || isEarly;
    if (mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (mustPause) this.#carrier.pause();
    else this.#carrier.resume();
  }
}

/** The decoder joins what came in several chunks in plain bytes. */
function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** What handlers learn of a connection. */
class ConnectionContext {
  /** Set it before the first call of `of`. */
  principal: string | null;
  readonly #place: Pick<RequestContext, 'clientHost' | 'brokerHost' | 'broker'>;
  readonly #memory: PortMemory;
  #latest: RequestContext | null = null;
  /** Created when a handler needs it: most requests are answered at once. */
  #closing: AbortController | null = null;
  #isClosed = false;

  constructor({ localAddress, certificate }: ClientCarrier, clientHost: string, { broker, memory }: ConnectionOptions) {
    this.#memory = memory;
    this.#place = { clientHost, brokerHost: localAddress, broker };
    this.principal = certificate === null ? null : readableSubjectOf(certificate);
  }

  get signal(): AbortSignal {
    this.#closing ??= sharedAbort();
    if (this.#isClosed) this.#closing.abort();
    return this.#closing.signal;
  }

  /** Clients name themselves in each request, nearly always with the same name. */
  of(clientId: string): RequestContext {
    if (this.#latest?.clientId === clientId) return this.#latest;
    const connection = this;
    this.#latest = {
      ...this.#place,
      clientId,
      principal: this.principal,
      get signal() {
        return connection.signal;
      },
      get fetchBytesMax() {
        return connection.#memory.fetchBytesMax;
      },
    };
    return this.#latest;
  }

  close(): void {
    this.#isClosed = true;
    this.#closing?.abort();
  }
}
