/** The client connections of a replica: accepts them within the limits, and sends to them once per turn. */

import type { Connection } from '../../../core/ensemble/server/connections/connection.ts';
import type { Replica } from '../../../core/ensemble/server/replica.ts';
import { monotonicMs } from '../../kit/clock.ts';
import type { Log } from '../../kit/logger.ts';
import type { ServedConnection } from '../admin/replica-view.ts';
import type { ClientCarrier, ClientSession } from '../net/client-carrier.ts';
import { ClientMemory } from './client-memory.ts';
import type { ReplicaMeters } from './replica-meters.ts';
import { type AnswerWord, ServedClient, type SharedClientState, type TrafficLimits } from './served-client.ts';

interface ConnectionLimits {
  /** Connections from one address; 0: no limit. */
  readonly maxClientConnections: number;
  /** All connections together; 0: no limit. */
  readonly maxConnections: number;
}

/** See `EnsembleConfig`. */
export interface ClientLimits extends ConnectionLimits, TrafficLimits {}

export const CLIENT_LIMITS: ClientLimits = Object.freeze({
  maxClientConnections: 60,
  maxConnections: 0,
  maxFrameBytes: 0xfffff,
  maxUnreadBytes: 64 << 20,
  largeRequestThreshold: -1,
  largeRequestMaxBytes: 100 << 20,
});

interface ClientsOptions {
  readonly log: Log;
  readonly limits: ClientLimits;
  readonly meters: ReplicaMeters;
  /** null: four-letter words are not recognised. */
  readonly answerWord: AnswerWord | null;
  readonly scheduleTurn: () => void;
}

/** The address reported for clients inside this process. */
const LOCAL_PEER = '127.0.0.1:0';

export class Clients {
  readonly #replica: Replica;
  readonly #meters: ReplicaMeters;
  readonly #log: Log;
  readonly #counter: ConnectionCounter;
  readonly #served = new Map<Connection, ServedClient>();
  readonly #shared: SharedClientState;

  constructor(replica: Replica, options: ClientsOptions) {
    this.#replica = replica;
    this.#meters = options.meters;
    this.#log = boundedLog(options.log);
    this.#counter = new ConnectionCounter(options.limits);
    const onEnd = (served: ServedClient): void => this.#onEnd(served);
    const memory = new ClientMemory(options.limits);
    this.#shared = { ...options, log: this.#log, replica, onEnd, largePartialBytes: 0, memory };
  }

  readonly accept = (carrier: ClientCarrier, address: string): ClientSession => {
    const connection = this.#replica.onConnect(address, carrier.certificate);
    const served = new ServedClient(connection, carrier, this.#shared);
    this.#served.set(connection, served);
    if (carrier.isRelayed === true) this.#replica.trust(connection);
    else if (!carrier.isRemote) this.#replica.keepAlive(connection);
    const excess = carrier.isRemote ? this.#counter.add(address) : null;
    if (excess !== null) {
      this.#meters.rejectedConnectionCount += 1;
      this.#log('warn', `refusing the connection from ${carrier.peer}: ${excess}`);
      served.end();
    }
    return served;
  };

  /** Sends the replies and watch events that the core has written. */
  flush(): void {
    for (const connection of this.#replica.takeDirty()) this.#served.get(connection)?.flush();
  }

  /** All open connections, including those that sent a four-letter word. */
  *list(): Generator<ServedConnection, void, undefined> {
    for (const { connection, carrier, isPaused, unreadBytes } of this.#served.values()) {
      const peer = carrier.isRemote ? carrier.peer : LOCAL_PEER;
      yield { connection, peer, isPaused, isSecure: carrier.isSecure, queuedBytes: unreadBytes };
    }
  }

  /** May be called twice for a connection: when this side ends it, and when its carrier has closed. */
  #onEnd({ connection, carrier }: ServedClient): void {
    if (this.#served.delete(connection) && carrier.isRemote) this.#counter.remove(connection.address);
  }
}

class ConnectionCounter {
  readonly #limits: ConnectionLimits;
  readonly #byAddress = new Map<string, number>();
  #count = 0;

  constructor(limits: ConnectionLimits) {
    this.#limits = limits;
  }

  /** Counts the connection, even one over the limit, until `remove`. @returns which limit it exceeds, or null */
  add(address: string): string | null {
    const { maxClientConnections, maxConnections } = this.#limits;
    const fromAddress = (this.#byAddress.get(address) ?? 0) + 1;
    this.#byAddress.set(address, fromAddress);
    this.#count += 1;
    if (maxClientConnections !== 0 && fromAddress > maxClientConnections) {
      return `${address} already has ${maxClientConnections} (maxClientConnections)`;
    }
    const isOver = maxConnections !== 0 && this.#count > maxConnections;
    return isOver ? `there are already ${maxConnections} (maxConnections)` : null;
  }

  remove(address: string): void {
    this.#count -= 1;
    const left = (this.#byAddress.get(address) ?? 0) - 1;
    if (left > 0) this.#byAddress.set(address, left);
    else this.#byAddress.delete(address);
  }
}

interface BoundedLogOptions {
  /** Lines written per window. Default 100. */
  readonly linesMax?: number;
  /** Default 10,000. */
  readonly windowMs?: number;
  /** For tests. */
  readonly nowMs?: () => number;
  /** For tests. Calls back once after that time, and does not keep the thread alive for it. */
  readonly after?: (ms: number, call: () => void) => void;
}

const startTimer = (ms: number, call: () => void): void => void setTimeout(call, ms).unref();

/**
 * Limits what clients can make a replica log, so that a flood of bad connections does not fill the disk: the first
 * lines of each window are written, the others are only counted, and their number follows when the window ends.
 */
export function boundedLog(log: Log, options: BoundedLogOptions = {}): Log {
  const { linesMax = 100, windowMs = 10_000, nowMs = monotonicMs, after = startTimer } = options;
  let windowEndsMs = Number.NEGATIVE_INFINITY;
  let written = 0;
  let omitted = 0;

  const close = (): void => {
    if (omitted > 0) log('warn', `omitted ${omitted} more lines about connections within ${windowMs} ms`);
    omitted = 0;
    written = 0;
  };
  return (level, message) => {
    const now = nowMs();
    if (now >= windowEndsMs) {
      close();
      windowEndsMs = now + windowMs;
    }
    if (written < linesMax) {
      written += 1;
      log(level, message);
      return;
    }
    if (omitted === 0) after(windowEndsMs - now, close);
    omitted += 1;
  };
}
