/**
 * A pending request. A reply, a lost connection, the end of the session or the caller's AbortSignal settles it. It
 * settles once, and later outcomes are ignored.
 */

import { type Applied, EnsembleError, errorFromZkCode, zkCodeOf } from '../../../core/kit/errors.ts';
import type { JuteReader } from '../../../core/kit/jute-reader.ts';

/** Converts the body of a reply to a value. */
export interface ReplyShape<Value> {
  /** Must not keep the reader's bytes, which are only valid during the call. */
  readonly decode: (reader: JuteReader) => Value;
  /** Set if NO_NODE is a normal result, as for `exists`. */
  readonly whenNoNode?: { readonly value: Value };
}

/** Receives a request's outcome, for a caller's promise or for the session itself. */
export interface Settlement<Value> {
  resolve(value: Value): void;
  reject(error: unknown): void;
}

/** The errors that the client itself can fail a request with. */
export type ClientFailure = 'CONNECTION_LOSS' | 'SESSION_EXPIRED' | 'AUTH_FAILED' | 'BAD_ARGUMENTS' | 'REPLY_TOO_LARGE';

/** The connection ends over a reply that does not decode. Asked again, the server would say the same. */
class UnreadableReplyError extends EnsembleError {
  override readonly retryable: boolean = false;

  constructor(path: string | null) {
    super('CONNECTION_LOSS', path, 'the reply does not decode');
  }
}

/** A request as the session's queue sees it, without the type of its value. */
export interface PendingRequest {
  readonly xid: number;
  /** Size of the frame, prefix included. */
  readonly frameBytes: number;
  readonly queuedAtMs: number;
  readonly isSettled: boolean;
  /** Settles with a reply: `error` is the number in its header, the reader is at its body. @throws JuteError */
  onReply(reader: JuteReader, error: number): void;
  /** Fails the request with a client-side error. `applied` is 'no' if the request was never sent. */
  fail(code: ClientFailure, detail: string | null, applied?: Applied): void;
}

interface RequestParts<Value> {
  readonly xid: number;
  readonly path: string | null;
  readonly frameBytes: number;
  readonly queuedAtMs: number;
  readonly shape: ReplyShape<Value>;
  readonly settlement: Settlement<Value>;
  readonly signal: AbortSignal | undefined;
}

export class TypedRequest<Value> implements PendingRequest {
  readonly xid: number;
  readonly frameBytes: number;
  readonly queuedAtMs: number;
  isSettled = false;
  readonly #path: string | null;
  readonly #shape: ReplyShape<Value>;
  readonly #settlement: Settlement<Value>;
  readonly #signal: AbortSignal | undefined;

  constructor(parts: RequestParts<Value>) {
    this.xid = parts.xid;
    this.frameBytes = parts.frameBytes;
    this.queuedAtMs = parts.queuedAtMs;
    this.#path = parts.path;
    this.#shape = parts.shape;
    this.#settlement = parts.settlement;
    this.#signal = parts.signal;
    parts.signal?.addEventListener('abort', this, { once: true });
  }

  onReply(reader: JuteReader, error: number): void {
    if (this.isSettled) return;
    const { whenNoNode } = this.#shape;
    if (error === 0) {
      const value = this.#decode(reader);
      this.#end();
      this.#settlement.resolve(value);
    } else if (error === NO_NODE && whenNoNode !== undefined) {
      this.#end();
      this.#settlement.resolve(whenNoNode.value);
    } else {
      this.#end();
      this.#settlement.reject(outcomeOf(error, this.#path));
    }
  }

  fail(code: ClientFailure, detail: string | null, applied?: Applied): void {
    if (this.isSettled) return;
    this.#end();
    this.#settlement.reject(new EnsembleError(code, this.#path, detail, applied));
  }

  /** The signal's listener (an object with this method, so that requests without a signal pay nothing). */
  handleEvent(): void {
    if (this.isSettled) return;
    this.#end();
    this.#settlement.reject(this.#signal?.reason);
  }

  #decode(reader: JuteReader): Value {
    try {
      return this.#shape.decode(reader);
    } catch (error) {
      this.#end();
      this.#settlement.reject(new UnreadableReplyError(this.#path));
      throw error;
    }
  }

  #end(): void {
    this.isSettled = true;
    this.#signal?.removeEventListener('abort', this);
  }
}

const NO_NODE = -101;
const SESSION_EXPIRED = zkCodeOf('SESSION_EXPIRED');
const UNKNOWN_SESSION = zkCodeOf('UNKNOWN_SESSION');

/**
 * Whether a server answers that the session has ended. A lone server calls a session that it has
 * just removed unknown, an ensemble expired. Either hangs up soon, or never answers again.
 */
export function isSessionEnd(error: number): boolean {
  return error === SESSION_EXPIRED || error === UNKNOWN_SESSION;
}

/** The caller's error for a server's number: SESSION_EXPIRED for both of these. */
export function outcomeOf(error: number, path: string | null): EnsembleError {
  return errorFromZkCode(isSessionEnd(error) ? SESSION_EXPIRED : error, path);
}
