/**
 * A client's process in the simulation: time, chance and connections for clients of ours, exactly as `ClientOptions` takes
 * them. It can freeze: then its code does not run, its timers do not fire and what it sends does not leave, while bytes and
 * ends of connections pile up before it, and all of that happens at once when it thaws.
 */

import { toPeerId } from '../../../core/kit/ids.ts';
import type { OpenTransport, Transport, TransportListener } from '../../../runtime/client/connection/transport.ts';
import type { SessionClock } from '../../../runtime/client/session/clock.ts';
import { ClientWire } from '../clients/wire.ts';
import type { Cluster } from '../cluster.ts';
import type { Prng } from '../prng.ts';
import { ReplicaHost } from '../replica-host.ts';

export interface SimProcessOptions {
  readonly name: string;
  readonly cluster: Cluster;
  readonly prng: Prng;
  /** A message takes this long in each direction, microseconds. */
  readonly delayUs: readonly [number, number];
}

export class SimProcess {
  readonly name: string;
  /** Code of the process has run, and its promises have not been waited for. */
  hasRun = false;
  readonly #cluster: Cluster;
  readonly #prng: Prng;
  readonly #delayUs: readonly [number, number];
  /** The open connections, and what tells the client of the end of each. */
  readonly #wires = new Map<ClientWire, () => void>();
  #isFrozen = false;
  #backlog: (() => void)[] = [];

  constructor({ name, cluster, prng, delayUs }: SimProcessOptions) {
    this.name = name;
    this.#cluster = cluster;
    this.#prng = prng;
    this.#delayUs = delayUs;
  }

  get isFrozen(): boolean {
    return this.#isFrozen;
  }

  freeze(): void {
    this.#isFrozen = true;
    this.#write('freezes');
  }

  thaw(): void {
    if (!this.#isFrozen) return;
    this.#isFrozen = false;
    this.#write('thaws');
    const backlog = this.#backlog;
    this.#backlog = [];
    for (const work of backlog) this.run(work);
  }

  /** Runs code of the process: at once, or when it thaws. */
  run(work: () => void): void {
    if (this.#isFrozen) {
      this.#backlog.push(work);
      return;
    }
    this.hasRun = true;
    work();
  }

  /** Nothing arrives any more on the present connections, and nobody is told. */
  stall(): void {
    this.#write('hears nothing any more');
    for (const wire of this.#wires.keys()) wire.stall();
  }

  readonly clock: SessionClock = {
    nowMs: () => this.#cluster.scheduler.nowMs,
    startTimer: (delayMs, onTime) => {
      let isCancelled = false;
      this.#cluster.scheduler.after(Math.ceil(delayMs * 1000), () => {
        if (isCancelled) return;
        this.run(() => {
          if (!isCancelled) onTime();
        });
      });
      return () => {
        isCancelled = true;
      };
    },
    random: () => this.#prng.unit(),
  };

  /** Servers are named `r1:1`, `r2:1` … */
  readonly openTransport: OpenTransport = (server, listener) => {
    const id = toPeerId(Number(server.host.slice(1)));
    const host = this.#cluster.hostOf(id);
    if (host instanceof ReplicaHost) return this.#connect(host, listener);
    this.#later(() => listener.onClose(new Error(`${server.host} is down`)));
    return { write: () => undefined, close: () => undefined };
  };

  /** The network ends all connections; either side may learn of it later than the other. */
  cut(): void {
    this.#write('loses its connections');
    for (const [wire, tellClient] of [...this.#wires]) {
      wire.hangUp(this.#prng.pick(['in order', 'at once', 'late']));
      this.#cluster.scheduler.after(this.#prng.skewed(...this.#delayUs), tellClient);
    }
  }

  #connect(host: ReplicaHost, listener: TransportListener): Transport {
    let isClosed = false;
    const end = (): void => {
      isClosed = true;
      this.#wires.delete(wire);
    };
    const tellClient = (): void =>
      this.run(() => {
        if (isClosed) return;
        end();
        listener.onClose(new Error('the connection ended'));
      });
    const onBytes = (bytes: Uint8Array): void =>
      this.run(() => {
        if (!isClosed) listener.onChunk(bytes);
      });
    const wire = new ClientWire(this.#cluster, this.#prng.fork(), this.#delayUs, host, {
      onBytes,
      onClosed: tellClient,
    });
    this.#wires.set(wire, tellClient);
    this.#later(() => {
      if (!isClosed) listener.onOpen();
    });
    return {
      write: (bytes) => this.run(() => wire.send(bytes)),
      close: () => {
        end();
        this.run(() => wire.hangUp(this.#prng.pick(['in order', 'at once', 'late'])));
      },
    };
  }

  #later(work: () => void): void {
    this.#cluster.scheduler.after(this.#prng.skewed(...this.#delayUs), () => this.run(work));
  }

  #write(line: string): void {
    this.#cluster.transcript.write(this.name, () => line);
  }
}
