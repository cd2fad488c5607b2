/**
 * One client connection of a replica: joins a core connection with its carrier (a socket or a link), cuts the bytes
 * into frames, and limits what queues up in either direction.
 *
 *     unread replies     above PAUSE_BYTES requests wait; above `maxUnreadBytes` the client is disconnected
 *     queued requests    while the core has enough, nothing is read from the client; frames already read are held
 *     partial requests   the large ones of all clients share one limit, `largeRequestMaxBytes`
 *     all remote clients share the budgets of `ClientMemory`
 */

import { FrameDecoder } from '../../../core/ensemble/jute/frame.ts';
import type { Connection } from '../../../core/ensemble/server/connections/connection.ts';
import type { Replica } from '../../../core/ensemble/server/replica.ts';
import { JuteError } from '../../../core/kit/jute-reader.ts';
import { describeError, type Log } from '../../kit/logger.ts';
import { WordDetector, type WordRequest } from '../admin/four-letter/word-detector.ts';
import { PieceSender, type SendingEnd } from '../admin/piece-sender.ts';
import type { ClientCarrier, ClientSession } from '../net/client-carrier.ts';
import type { ClientMemory } from './client-memory.ts';
import type { ReplicaMeters } from './replica-meters.ts';

const PAUSE_BYTES = 1 << 20;
/** A larger output buffer is released after it was sent. */
const OUTPUT_BYTES_KEPT = 1 << 16;

export interface TrafficLimits {
  /** The largest request, in bytes. */
  readonly maxFrameBytes: number;
  /** Bytes of replies and watch events that a client may leave unread before it is disconnected. */
  readonly maxUnreadBytes: number;
  /** Bytes above which a request counts as large; -1: never. */
  readonly largeRequestThreshold: number;
  /** Total bytes of partially received large requests, over all clients. */
  readonly largeRequestMaxBytes: number;
}

/** The answer to a four-letter word, in pieces. */
export type AnswerWord = (request: WordRequest) => Promise<Iterable<string>>;

/** Shared by all clients of a replica. */
export interface SharedClientState {
  readonly replica: Replica;
  readonly limits: TrafficLimits;
  readonly log: Log;
  readonly meters: ReplicaMeters;
  readonly answerWord: AnswerWord | null;
  readonly scheduleTurn: () => void;
  /** The connection was ended by either side. */
  readonly onEnd: (served: ServedClient) => void;
  /** Total bytes of partially received large requests. */
  largePartialBytes: number;
  readonly memory: ClientMemory;
}

/** The payload of one frame. The decoder does not reuse its memory. */
interface HeldFrame {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

const NOTHING_HELD: HeldFrame[] = [];

export class ServedClient implements ClientSession {
  readonly connection: Connection;
  readonly carrier: ClientCarrier;
  readonly #shared: SharedClientState;
  readonly #decoder: FrameDecoder;
  /** Frames that wait until earlier requests of the same chunk are answered: never more than one chunk. */
  #held = NOTHING_HELD;
  #isPaused = false;
  #partialBytes = 0;
  /** Looks for a four-letter word in the first bytes; null once it is decided. */
  #wordDetector: WordDetector | null;
  /** The client sent a four-letter word: it gets the answer to that instead of a session. */
  #sentWord = false;
  #answer: PieceSender | null = null;
  #hasEnded = false;

  constructor(connection: Connection, carrier: ClientCarrier, shared: SharedClientState) {
    this.connection = connection;
    this.carrier = carrier;
    this.#shared = shared;
    this.#decoder = new FrameDecoder(shared.limits.maxFrameBytes);
    this.#wordDetector = carrier.isRemote && shared.answerWord !== null ? new WordDetector() : null;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Bytes that the client has not read yet. */
  get unreadBytes(): number {
    return this.carrier.queuedBytes + this.connection.output.length;
  }

  /** Bytes of requests that the core has not got yet. */
  get arrivingBytes(): number {
    return (this.#held[0]?.bytes.length ?? 0) + this.#decoder.bufferedBytes;
  }

  get hasSession(): boolean {
    return this.connection.phase === 'established';
  }

  evict(reason: string): void {
    this.#destroyBecause(reason);
  }

  onChunk(chunk: Buffer): void {
    if (!this.connection.isOpen) return;
    this.#shared.scheduleTurn();
    const frames = this.#wordDetector === null ? chunk : this.#detectWord(this.#wordDetector, chunk);
    if (frames === null) return;
    try {
      this.#decoder.push(frames, (bytes, start, end) => this.#onFrame(bytes, start, end));
    } catch (error) {
      if (!(error instanceof JuteError)) throw error;
      return this.#endBecause(error.message);
    }
    this.#limitPartial();
    this.#updateFlow();
  }

  onDrain(): void {
    this.#shared.scheduleTurn();
    if (this.#sentWord) this.#answer?.advance();
    else this.#updateFlow();
  }

  /** A client may close its sending side after a four-letter word and still read the answer. */
  onEnd(): void {
    if (!this.#sentWord) this.carrier.end();
  }

  onClose(): void {
    this.#answer?.abandon();
    this.#shared.scheduleTurn();
    this.#leave();
  }

  /** Sends what the core has written, and ends the connection if the core is done with it. */
  flush(): void {
    if (this.#sentWord) return;
    const { output, fault, phase } = this.connection;
    if (fault !== null) this.#warn(fault);
    if (output.length > 0) this.carrier.send(output.detach(Math.min(output.length, OUTPUT_BYTES_KEPT)));
    if (phase === 'finishing') this.end();
    else this.#updateFlow();
  }

  /** Ends the connection after everything sent so far. */
  end(): void {
    this.#leave();
    this.carrier.end();
  }

  /** @returns the bytes to decode as frames; null for a four-letter word, and while more bytes are needed to tell */
  #detectWord(detector: WordDetector, chunk: Buffer): Buffer | null {
    const found = detector.push(chunk);
    if (found.type === 'more') return null;
    this.#wordDetector = null;
    if (found.type === 'frames') return found.bytes;
    this.#answerWord(found.request).catch((error: unknown) => {
      this.#destroyBecause(`${found.request.word} cannot be answered: ${describeError(error)}`);
    });
    return null;
  }

  /** Sends the answer, and ends the connection. */
  async #answerWord(request: WordRequest): Promise<void> {
    const { replica, answerWord } = this.#shared;
    const { statistics } = replica;
    statistics.onReceived(this.connection.statistics, request.word.length);
    this.#sentWord = true;
    this.connection.finish();
    const pieces = await answerWord?.(request);
    if (pieces === undefined || this.#hasEnded) return;
    const onEnd = (end: SendingEnd): void => {
      statistics.counts.packetsSent += 1;
      if (end === 'sent') this.end();
      else this.#destroyBecause(`it does not read the answer to ${request.word}`);
    };
    this.#answer = new PieceSender(this.carrier, pieces, { onEnd });
    this.#answer.advance();
  }

  #onFrame(bytes: Uint8Array, start: number, end: number): void {
    if (this.#held.length === 0 && !this.#isFull) this.#shared.replica.onFrame(this.connection, bytes, start, end);
    else if (this.#held === NOTHING_HELD) this.#held = [{ bytes, start, end }];
    else this.#held.push({ bytes, start, end });
  }

  get #isFull(): boolean {
    return this.connection.isSaturated || this.unreadBytes > PAUSE_BYTES;
  }

  /**
   * Stops reading from a client that sends requests faster than it gets or reads its replies, and resumes when it has
   * caught up.
   */
  #updateFlow(): void {
    if (this.unreadBytes > this.#shared.limits.maxUnreadBytes) {
      return this.#destroyBecause('it does not read its replies');
    }
    this.#serveHeld();
    if (this.carrier.isRemote && !this.#hasEnded) this.#shared.memory.count(this);
    const mustPause = this.connection.isOpen && (this.#held.length > 0 || this.#isFull);
    if (mustPause === this.#isPaused) return;
    this.#isPaused = mustPause;
    if (mustPause) this.carrier.pause();
    else this.carrier.resume();
  }

  #serveHeld(): void {
    if (this.#held.length === 0 || this.#isFull) return;
    this.#shared.scheduleTurn();
    let count = 0;
    while (count < this.#held.length && !this.#isFull) {
      const frame = this.#held[count++];
      if (frame !== undefined) this.#shared.replica.onFrame(this.connection, frame.bytes, frame.start, frame.end);
    }
    this.#held = count === this.#held.length ? NOTHING_HELD : this.#held.slice(count);
  }

  #limitPartial(): void {
    const { limits } = this.#shared;
    const { bufferedBytes } = this.#decoder;
    const isLarge = limits.largeRequestThreshold >= 0 && bufferedBytes > limits.largeRequestThreshold;
    this.#setPartial(isLarge ? bufferedBytes : 0);
    if (isLarge && this.#shared.largePartialBytes > limits.largeRequestMaxBytes) {
      this.#endBecause('too many large requests are arriving at once (largeRequestMaxBytes)');
    }
  }

  #setPartial(bytes: number): void {
    this.#shared.largePartialBytes += bytes - this.#partialBytes;
    this.#partialBytes = bytes;
  }

  #endBecause(reason: string): void {
    this.#warn(reason);
    this.end();
  }

  /** Without waiting for the client to read what was sent. */
  #destroyBecause(reason: string): void {
    this.#warn(reason);
    this.#leave();
    this.carrier.destroy();
  }

  #warn(reason: string): void {
    this.#shared.meters.faultyConnectionCount += 1;
    this.#shared.log('warn', `closing the connection from ${this.carrier.peer}: ${reason}`);
  }

  #leave(): void {
    this.#hasEnded = true;
    this.#setPartial(0);
    this.#shared.memory.forget(this);
    this.#shared.onEnd(this);
    this.#shared.replica.onDisconnect(this.connection);
  }
}
