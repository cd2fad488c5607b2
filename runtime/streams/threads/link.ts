/**
 * Calls between the app's thread and a worker thread, in both directions and in their order.
 *
 * The bus's control link (kit/bus/control.ts) takes two messages for each call. Here the calls of one moment share a message, and most
 * need no reply. So a commit of many batches is one message, and a batch's result another.
 */

import { setImmediate } from 'node:timers';
import type { MessagePort } from 'node:worker_threads';
import { fromPlainError, type PlainError, toPlainError } from '../../kit/bus/plain-error.ts';

type Piece =
  /** With the id 0, nobody waits for it. */
  | readonly [type: 'call', id: number, method: string, parameters: readonly unknown[]]
  | readonly [type: 'value', id: number, value: unknown]
  | readonly [type: 'error', id: number, error: PlainError];

type ParametersOf<Method> = Method extends (...parameters: infer All) => unknown ? All : never;
type ResultOf<Method> = Method extends (...parameters: never) => infer Result ? Awaited<Result> : never;

interface LinkOptions {
  readonly port: MessagePort;
  readonly serve: (method: string, parameters: readonly unknown[]) => unknown;
  /** A message or a call without a reply has failed, so the two sides may no longer agree. */
  readonly onBroken: (error: unknown) => void;
}

export class Link<Theirs> {
  /** Whether all calls of a turn share a message. Those of `mapAsync` come one by one. */
  gathers = false;
  readonly #options: LinkOptions;
  readonly #waiting = new Map<number, { resolve(value: never): void; reject(error: Error): void }>();
  #unsent: Piece[] = [];
  #lastId = 0;
  #closedBy: Error | null = null;

  constructor(options: LinkOptions) {
    this.#options = options;
    options.port.on('messageerror', options.onBroken).on('message', (pieces: readonly Piece[]) => {
      for (const piece of pieces) if (this.#closedBy === null) this.#take(piece);
    });
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** The parameters are copied a moment later, so don't change them. */
  tell<Name extends keyof Theirs & string>(method: Name, ...parameters: ParametersOf<Theirs[Name]>): void {
    this.#send(['call', 0, method, parameters]);
  }

  ask<Name extends keyof Theirs & string>(
    method: Name,
    ...parameters: ParametersOf<Theirs[Name]>
  ): Promise<ResultOf<Theirs[Name]>> {
    if (this.#closedBy !== null) return Promise.reject(this.#closedBy);
    const id = ++this.#lastId;
    this.#send(['call', id, method, parameters]);
    return new Promise((resolve, reject) => this.#waiting.set(id, { resolve, reject }));
  }

  /** Rejects the open calls, and all later ones. */
  close(reason: Error): void {
    this.#closedBy = reason;
    this.#options.port.close();
    for (const { reject } of this.#waiting.values()) reject(reason);
    this.#waiting.clear();
  }

  #send(piece: Piece): void {
    if (this.#closedBy === null && this.#unsent.push(piece) === 1)
      (this.gathers ? setImmediate : queueMicrotask)(() => this.#flush());
  }

  #flush(): void {
    const pieces = this.#unsent;
    this.#unsent = [];
    try {
      this.#options.port.postMessage(pieces);
    } catch (error) {
      this.#options.onBroken(error);
    }
  }

  #take(piece: Piece): void {
    if (piece[0] === 'call') return void this.#serve(piece[1], piece[2], piece[3]);
    const waiting = this.#waiting.get(piece[1]);
    this.#waiting.delete(piece[1]);
    // Both ends are compiled against the same calls.
    if (piece[0] === 'value') waiting?.resolve(piece[2] as never);
    else waiting?.reject(fromPlainError(piece[2]));
  }

  async #serve(id: number, method: string, parameters: readonly unknown[]): Promise<void> {
    try {
      const value = await this.#options.serve(method, parameters);
      if (id !== 0) this.#send(['value', id, value]);
    } catch (error) {
      if (id === 0) this.#options.onBroken(error);
      else this.#send(['error', id, toPlainError(error)]);
    }
  }
}

export function callMethod(target: object, method: string, parameters: readonly unknown[]): unknown {
  return Reflect.apply(Reflect.get(target, method), target, parameters);
}
