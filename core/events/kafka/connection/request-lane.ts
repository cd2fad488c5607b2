/**
 * The requests of one Kafka connection: which may start now, and in which order and frames their answers leave.
 *
 * Kafka works on one request of a connection at a time (SocketServer stops reading until it has answered), and clients
 * rely on it: they send commits of offsets ahead, and the last one counts. Only Produce requests may overlap here, so
 * that one sync serves all that a producer has sent ahead. Their answers still leave in the order of the requests,
 * because clients drop a connection at the first answer that they did not expect.
 */

import { Fifo } from '../../../kit/fifo.ts';
import { JuteWriter } from '../../../kit/jute-writer.ts';

export const PRODUCE = 0;
/** The maximum number of Produce requests in flight. Java sends up to 5, and librdkafka a million. */
const PRODUCES_MAX = 100;
/** No new request starts while those in flight hold this many bytes. */
const BYTES_UNDER_WAY_MAX = 8 << 20;
/** Parts of answers up to here are joined. */
const JOINED_BYTES_MAX = 16 << 10;

/** A request in flight. */
export interface Started<Answer> {
  readonly bytes: number;
  /** Null if there is no response, as for a Produce request with acks 0. Undefined while it is pending. */
  answer: Answer | null | undefined;
}

export class RequestLane<Answer> {
  readonly #underWay = new Fifo<Started<Answer>>();
  #bytes = 0;
  #isProducing = false;

  get isIdle(): boolean {
    return this.#underWay.size === 0;
  }

  /** The size of the in-flight request, unless it is a Produce. Such a request may wait for minutes. */
  get waitingBytes(): number {
    return this.#isProducing ? 0 : this.#bytes;
  }

  mayStart(apiKey: number): boolean {
    if (this.isIdle) return true;
    const isNext = apiKey === PRODUCE && this.#isProducing;
    return isNext && this.#underWay.size < PRODUCES_MAX && this.#bytes < BYTES_UNDER_WAY_MAX;
  }

  start(apiKey: number, bytes: number): Started<Answer> {
    const started: Started<Answer> = { bytes, answer: undefined };
    this.#isProducing = apiKey === PRODUCE;
    this.#bytes += bytes;
    this.#underWay.push(started);
    return started;
  }

  /** @param send  gets each answer whose turn has come */
  settle(started: Started<Answer>, answer: Answer | null, send: (answer: Answer) => void): void {
    started.answer = answer;
    for (let first = this.#underWay.peek(); first?.answer !== undefined; first = this.#underWay.peek()) {
      this.#underWay.shift();
      this.#bytes -= first.bytes;
      if (first.answer !== null) send(first.answer);
    }
  }
}

/** A response in several parts, which are not copied. */
export interface LongAnswer {
  readonly parts: readonly Buffer[];
  /** Call it once the parts are sent, so that their memory can be reused. */
  readonly onSent: () => void;
}

/**
 * Gathers the answers of one turn as frames, with their lengths in front, so that they leave in one write. Small parts are
 * joined; large ones, such as fetched batches, are not copied.
 */
export class AnswerFrames {
  #parts: Buffer[] = [];
  #partBytes = 0;
  readonly #joined = new JuteWriter();

  get bytes(): number {
    return this.#partBytes + this.#joined.length;
  }

  /** @returns whether all of it was copied, so that its memory may be used again at once */
  add(answer: Buffer | LongAnswer): boolean {
    const parts = Buffer.isBuffer(answer) ? [answer] : answer.parts;
    this.#joined.writeInt(parts.reduce((sum, { length }) => sum + length, 0));
    let isCopied = true;
    for (const part of parts) {
      if (part.length <= JOINED_BYTES_MAX) this.#joined.writeBytes(part);
      else {
        if (this.#joined.length > 0) this.#push(this.#joined.detach());
        this.#push(part);
        isCopied = false;
      }
    }
    return isCopied;
  }

  /** All that was added since the last time, in order. */
  take(): readonly Buffer[] {
    if (this.#joined.length > 0) this.#push(this.#joined.detach(Math.min(this.#joined.length, JOINED_BYTES_MAX)));
    const parts = this.#parts;
    this.#parts = [];
    this.#partBytes = 0;
    return parts;
  }

  #push(part: Buffer): void {
    this.#parts.push(part);
    this.#partBytes += part.length;
  }
}
