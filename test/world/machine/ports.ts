/** Message ports between the simulated threads of a process. Messages keep their order, and take a random time. */

import { EventEmitter } from 'node:events';
import type { WorldClock } from './clock.ts';

const CLOSE = Symbol('close');

export interface PortOwner {
  readonly isAlive: boolean;
  /** Closed when the thread ends. */
  readonly ports: Set<Port>;
  run(task: () => void): void;
}

export class Port extends EventEmitter {
  readonly #clock: WorldClock;
  #owner: PortOwner;
  #peer: Port = this;
  /** Arrived, and not yet taken. */
  readonly #inbox: { readonly value: unknown; readonly ports: readonly Port[] }[] = [];
  #lastArrivalMs = 0;
  #isOpen = true;

  static pair(clock: WorldClock, one: PortOwner, other = one): { readonly port1: Port; readonly port2: Port } {
    const [port1, port2] = [new Port(clock, one), new Port(clock, other)];
    [port1.#peer, port2.#peer] = [port2, port1];
    return { port1, port2 };
  }

  private constructor(clock: WorldClock, owner: PortOwner) {
    super();
    this.#clock = clock;
    this.#owner = owner;
    owner.ports.add(this);
    this.on('newListener', (name) => name === 'message' && clock.later(0, () => this.#deliver()));
  }

  postMessage(message: unknown): void {
    const ports: Port[] = [];
    const value = copyOf(message, ports);
    if (!this.#owner.isAlive) return;
    for (const port of ports) port.moveTo(this.#peer.#owner);
    if (this.#isOpen) this.#peer.#receive(value, ports);
    else for (const port of ports) port.close();
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#owner.ports.delete(this);
    for (const { ports } of this.#inbox.splice(0)) for (const port of ports) port.close();
    this.#peer.#receive(CLOSE, []);
    this.#clock.later(0, () => this.#owner.run(() => this.emit('close')));
  }

  ref(): void {}

  unref(): void {}

  moveTo(owner: PortOwner): void {
    this.#owner.ports.delete(this);
    this.#owner = owner;
    if (this.#isOpen) owner.ports.add(this);
  }

  #receive(value: unknown, ports: readonly Port[]): void {
    const clock = this.#clock;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, clock.nowMs + clock.chance.skewed(20, 1500) / 1000);
    clock.at(this.#lastArrivalMs, () => {
      if (this.#isOpen) this.#inbox.push({ value, ports });
      else for (const port of ports) port.close();
      this.#deliver();
    });
  }

  #deliver(): void {
    this.#owner.run(() => {
      const [next] = this.#inbox;
      if (next?.value === CLOSE) return this.close();
      if (next === undefined || this.listenerCount('message') === 0) return;
      this.#inbox.shift();
      if (this.#inbox.length > 0) this.#clock.later(0, () => this.#deliver());
      this.emit('message', next.value);
    });
  }
}

/** Like `structuredClone`, but ports move, and are added to `ports`. */
export function copyOf(value: unknown, ports: Port[]): unknown {
  if (typeof value === 'function') return structuredClone(value);
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Port) return ports[ports.push(value) - 1];
  if (value instanceof Uint8Array && !(value.buffer instanceof SharedArrayBuffer)) return new Uint8Array(value);
  if (Array.isArray(value)) return value.map((item) => copyOf(item, ports));
  if (Object.prototype.toString.call(value) !== '[object Object]') return structuredClone(value);
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, copyOf(item, ports)]));
}
