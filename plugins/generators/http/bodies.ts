/**
 * Reads the bodies of requests within two limits: one for each body, as it arrives and as it is unpacked, and a budget for all bodies
 * that are still arriving. Over the budget, the senders that were silent for the longest time are refused.
 */

import type { IncomingMessage } from 'node:http';
import { gunzipSync } from 'node:zlib';
import { EvictingBudget, hasCode } from 'threadkeeper/plugin';
import { noRoom, Refusal, SILENCE_MS_MAX } from './refusal.ts';

export interface BodyLimits {
  readonly bodyBytesMax: number;
  readonly bufferBytesMax: number;
}

type StopReading = (refusal: Refusal) => void;

const NOTHING: Buffer = Buffer.alloc(0);

export class Bodies {
  readonly #bytesMax: number;
  readonly #arriving: EvictingBudget<StopReading>;

  constructor({ bodyBytesMax, bufferBytesMax }: BodyLimits) {
    this.#bytesMax = bodyBytesMax;
    const reason = `unfinished requests take more than ${bufferBytesMax} bytes (bufferBytesMax)`;
    this.#arriving = new EvictingBudget(bufferBytesMax, (stop) => stop(noRoom(reason)));
  }

  /** The body as it was sent. Never settles if the sender disconnects, because no response is needed then. @throws Refusal */
  async receive(request: IncomingMessage): Promise<Buffer> {
    const bytesMax = Number(request.headers['content-length'] ?? this.#bytesMax);
    if (bytesMax > this.#bytesMax) throw this.#tooLong();
    // An unsupported encoding is refused before the body is read.
    isZipped(request);
    return await this.#read(request, bytesMax);
  }

  /** Synchronous, so that only one body at a time is unpacked and not yet counted. @throws Refusal */
  unpack(request: IncomingMessage, body: Buffer): Buffer {
    if (!isZipped(request)) return body;
    try {
      return gunzipSync(body, { maxOutputLength: this.#bytesMax });
    } catch (error) {
      if (hasCode(error, 'ERR_BUFFER_TOO_LARGE')) throw this.#tooLong();
      throw new Refusal(400, 'the body is not gzip, as its content encoding says');
    }
  }

  #read(request: IncomingMessage, bytesMax: number): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      // One buffer, because a list of tiny chunks would take a hundred times their bytes.
      let buffer = NOTHING;
      let length = 0;
      const take = (chunk: Buffer): void => {
        const end = length + chunk.length;
        if (end > bytesMax) return stop(this.#tooLong());
        if (length === 0) buffer = chunk;
        else {
          if (end > buffer.length) buffer = Buffer.concat([buffer], Math.min(2 * end, bytesMax));
          chunk.copy(buffer, length);
        }
        length = end;
        this.#arriving.hold(stop, buffer.length);
      };
      const forget = (): void => {
        request.off('data', take);
        this.#arriving.release(stop);
        buffer = NOTHING;
      };
      const stop = (refusal: Refusal): void => {
        forget();
        reject(refusal);
      };
      request.on('error', forget).on('data', take);
      request.on('end', () => {
        request.setTimeout(0);
        resolve(buffer.subarray(0, length));
        forget();
      });
      request.setTimeout(SILENCE_MS_MAX, () => {
        stop(new Refusal(408, `nothing received for ${SILENCE_MS_MAX / 1000} seconds`));
      });
    });
  }

  #tooLong(): Refusal {
    return new Refusal(413, `a request may have at most ${this.#bytesMax} bytes`);
  }
}

/** @throws Refusal for an unsupported content encoding */
function isZipped({ headers }: IncomingMessage): boolean {
  const encodings = (headers['content-encoding'] ?? '').toLowerCase().split(',');
  const [encoding, ...others] = encodings
    .map((name) => name.trim())
    .filter((name) => name !== '' && name !== 'identity');
  if (encoding === undefined) return false;
  if ((encoding === 'gzip' || encoding === 'x-gzip') && others.length === 0) return true;
  const message = `content encoding ${JSON.stringify(headers['content-encoding'])} is not supported: send gzip or none`;
  throw new Refusal(415, message, { 'accept-encoding': 'gzip, identity' });
}
