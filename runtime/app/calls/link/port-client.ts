/**
 * Carries calls to an owner on another thread of this process, over the message bus. It knows no route, and makes one attempt:
 * http-link.ts decides what is repeated, as it does for a socket.
 */

import { AsyncResource } from 'node:async_hooks';
import { TransientMap } from '../../../../core/kit/transient-map.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { type CallPort, FRAME, type Frame, PortFrames } from './port-frames.ts';

const ID_MAX = 2 ** 31 - 1;

export interface PortCall {
  readonly name: string;
  readonly body: string;
  readonly onStored?: (() => void) | undefined;
  /** Whether the owner may have the call. It is exact once the attempt has ended. */
  isSent: boolean;
}

export interface PortResponse {
  readonly status: number;
  readonly body: string;
}

export interface PortStream {
  /** An error that it throws ends the stream. */
  readonly onLine: (line: string) => void;
  /** The stream breaks after this long without a line. */
  readonly silenceMs: number;
}

interface Attempt {
  /** It is 0 until the call is sent. */
  id: number;
  readonly call: PortCall;
  readonly onLine: PortStream['onLine'] | undefined;
  readonly resolve: (response: PortResponse | null) => void;
  readonly reject: (error: unknown) => void;
}

export class PortClient {
  readonly #frames: PortFrames;
  /** The calls that wait until the link is writable, oldest first. */
  readonly #unsent = new Set<Attempt>();
  readonly #sent = new TransientMap<number, Attempt>();
  #lastId = 0;
  #onSignOfLife: (() => void) | null = null;

  constructor(end: CallPort) {
    this.#frames = new PortFrames(end, (frame) => this.#onFrame(frame));
    const { link } = this.#frames;
    link.onWritable(() => this.#sendWaiting());
    link.onBatchEnd(() => this.#onBatchEnd());
    link.onDown(() => this.#onDown());
    // The owner's thread keeps the process alive.
    end.port.unref();
  }

  get isOpen(): boolean {
    return this.#frames.link.isUp;
  }

  /** @returns null if the signal has aborted, or the link has gone down */
  async call(call: PortCall, signal: AbortSignal, onLine?: PortStream['onLine']): Promise<PortResponse | null> {
    if (signal.aborted || !this.isOpen) return null;
    let giveUp = (): void => {};
    try {
      return await new Promise((resolve, reject) => {
        const attempt = { id: 0, call, onLine, resolve, reject };
        giveUp = () => this.#giveUp(attempt);
        signal.addEventListener('abort', giveUp);
        if (this.#frames.link.writable) this.#send(attempt);
        else this.#unsent.add(attempt);
      });
    } finally {
      signal.removeEventListener('abort', giveUp);
    }
  }

  /** Like `call`, for a stream. Its lines arrive in the caller's async context. */
  read(call: PortCall, signal: AbortSignal, { onLine, silenceMs }: PortStream): Promise<PortResponse | null> {
    return withAnySignal([signal], (until, abort) => {
      const silence = setTimeout(abort, silenceMs).unref();
      const take = AsyncResource.bind((line: string) => {
        silence.refresh();
        onLine(line);
      });
      return this.call(call, until, take).finally(() => clearTimeout(silence));
    });
  }

  /** False if the owner's thread lives and stays silent. Ask only once at a time. */
  responds(withinMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      // If this thread was blocked, the response may be waiting: the event loop reads it before the immediate runs.
      const timer = setTimeout(() => setImmediate(resolve, false), withinMs).unref();
      this.#onSignOfLife = () => {
        this.#onSignOfLife = null;
        clearTimeout(timer);
        resolve(true);
      };
      this.#frames.send(FRAME.ping);
    });
  }

  #send(attempt: Attempt): void {
    // A stream may keep its id until the ids begin again.
    do this.#lastId = (this.#lastId % ID_MAX) + 1;
    while (this.#sent.has(this.#lastId));
    attempt.id = this.#lastId;
    attempt.call.isSent = true;
    this.#sent.set(attempt.id, attempt);
    this.#frames.sendCall(attempt.id, attempt.call.name, attempt.call.body);
  }

  #sendWaiting(): void {
    for (const attempt of this.#unsent) {
      if (!this.#frames.link.writable) return;
      this.#unsent.delete(attempt);
      this.#send(attempt);
    }
  }

  #giveUp(attempt: Attempt): void {
    attempt.resolve(null);
    this.#unsent.delete(attempt);
    if (!this.#sent.delete(attempt.id)) return;
    if (this.#frames.claim(attempt.id)) attempt.call.isSent = false;
    else this.#frames.send(FRAME.cancel, attempt.id);
  }

  #onFrame({ type, id, head, body }: Frame): void {
    if (type === FRAME.end) this.#frames.link.close();
    const attempt = this.#sent.get(id);
    if (attempt === undefined) return;
    if (type === FRAME.response) {
      this.#sent.delete(id);
      attempt.resolve({ status: Number(head), body });
      return;
    }
    try {
      if (type === FRAME.stored) attempt.call.onStored?.();
      else attempt.onLine?.(body);
    } catch (error) {
      attempt.reject(error);
      this.#giveUp(attempt);
    }
  }

  /** Node.js reads a thousand messages of a port in one turn, so a fast stream would keep the host's requests waiting (E374). */
  #onBatchEnd(): void {
    this.#onSignOfLife?.();
    if (!isTurnOver()) return;
    const { link } = this.#frames;
    link.pause();
    void takeTurn().then(() => link.resume());
  }

  #onDown(): void {
    this.#onSignOfLife?.();
    for (const attempt of [...this.#sent.values(), ...this.#unsent]) this.#giveUp(attempt);
  }
}
