/** One end of a simulated connection. It has what the product, Node's HTTP and the Kafka client use of `net.Socket`. */

import { Duplex } from 'node:stream';
import type { Thread } from './contracts.ts';

/** `end` is TCP's FIN, and `reset` its RST. */
export type Packet = Buffer | 'end' | 'reset';

export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

export function systemError(syscall: string, code: string, subject = ''): Error {
  return Object.assign(new Error(`${syscall} ${code} ${subject}`.trim()), { code, syscall });
}

export class Socket extends Duplex {
  readonly thread: Thread;
  connecting = true;
  localAddress: string | undefined;
  localPort: number | undefined;
  remoteAddress: string | undefined;
  remotePort: number | undefined;
  timeout = 0;
  #send: ((packet: Packet) => void) | null = null;
  /** A write, or the end, that waits for the connection. */
  #onOpen: (() => void) | null = null;
  #cancelTimeout = (): void => {};

  constructor(thread: Thread) {
    super({ allowHalfOpen: false });
    this.thread = thread;
  }

  /** Unix sockets have no endpoints. */
  open(send: (packet: Packet) => void, local?: Endpoint, remote?: Endpoint): void {
    [this.localAddress, this.localPort] = [local?.address, local?.port];
    [this.remoteAddress, this.remotePort] = [remote?.address, remote?.port];
    this.connecting = false;
    this.#send = send;
    this.#onOpen?.();
  }

  receive(packet: Packet): void {
    this.#restartTimeout();
    if (packet === 'reset') this.destroy(systemError('read', 'ECONNRESET'));
    else this.push(packet === 'end' ? null : packet);
    // Node.js reports the end also to a socket that nobody reads.
    if (packet === 'end') this.read(0);
  }

  setTimeout(ms: number, onTimeout?: () => void): this {
    this.timeout = ms;
    if (onTimeout !== undefined && ms > 0) this.once('timeout', onTimeout);
    else if (onTimeout !== undefined) this.off('timeout', onTimeout);
    this.#restartTimeout();
    return this;
  }

  destroySoon(): void {
    if (this.writable) this.end();
    if (this.writableFinished) this.destroy();
    else this.once('finish', () => this.destroy());
  }

  setNoDelay(): this {
    return this;
  }

  setKeepAlive(): this {
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  override _read(): void {}

  override _write(chunk: Buffer, _: string, done: () => void): void {
    this.#restartTimeout();
    this.#sendWhenOpen(Buffer.from(chunk), done);
  }

  override _final(done: () => void): void {
    this.#sendWhenOpen('end', done);
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#cancelTimeout();
    if (!this.writableFinished) this.#send?.('end');
    done(error);
  }

  #sendWhenOpen(packet: Packet, done: () => void): void {
    if (this.#send === null) {
      this.#onOpen = () => this.#sendWhenOpen(packet, done);
      return;
    }
    this.#send(packet);
    done();
  }

  #restartTimeout(): void {
    this.#cancelTimeout();
    if (this.timeout > 0 && !this.destroyed)
      this.#cancelTimeout = this.thread.later(this.timeout, () => this.emit('timeout'));
  }
}
