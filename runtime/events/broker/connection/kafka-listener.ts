/**
 * The port of one broker for Kafka clients. If it cannot be opened, the replica keeps running: the listener logs the
 * reason, and tries again until it is closed.
 */

import { ClientPort } from '../../../ensemble/net/client-ports.ts';
import { boundedLog } from '../../../ensemble/replica/clients.ts';
import type { TlsSettings } from '../../../ensemble/security/tls-settings.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { describeError } from '../../../kit/logger.ts';
import type { RelayedState } from '../relay.ts';
import { type ConnectionOptions, KafkaConnection } from './kafka-connection.ts';
import { PortMemory } from './port-memory.ts';

interface ListenerOptions extends Omit<ConnectionOptions, 'nowMs' | 'scheduleFlush' | 'onClose' | 'memory'> {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  /** null: without TLS. */
  readonly tls: TlsSettings | null;
  readonly onState: (state: RelayedState) => void;
}

const RETRY_MS = 1000;
/** Kafka's `connections.max.idle.ms`: clients expect it, and connect again. */
const SILENCE_MS_MAX = 600_000;
const SWEEP_MS = 60_000;

export class KafkaListener {
  readonly #options: ListenerOptions;
  readonly #connections = new Set<KafkaConnection>();
  readonly #shared: ConnectionOptions;
  /** Connections with answers of this turn. */
  #dirty: KafkaConnection[] = [];
  #opening: Promise<ClientPort | null> = Promise.resolve(null);
  #retry: NodeJS.Timeout | null = null;
  #sweep: NodeJS.Timeout | null = null;
  #problem: string | null = null;
  #isClosed = false;

  constructor(options: ListenerOptions) {
    this.#options = options;
    this.#shared = {
      ...options,
      log: boundedLog(options.log),
      nowMs: monotonicMs,
      scheduleFlush: (connection) => this.#scheduleFlush(connection),
      onClose: (connection) => this.#connections.delete(connection),
      memory: new PortMemory(),
    };
  }

  /** Opens the port, now or as soon as it is free. To be called once. */
  listen(): void {
    this.#sweep = setInterval(() => this.#endSilent(), SWEEP_MS).unref();
    this.#open();
  }

  /** Disconnects all clients. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#retry !== null) clearTimeout(this.#retry);
    if (this.#sweep !== null) clearInterval(this.#sweep);
    await (await this.#opening)?.close();
  }

  #open(): void {
    const { host, port, tls, log, onState } = this.#options;
    const opening = ClientPort.listen({
      host,
      port,
      accept: (carrier, address) => {
        const connection = new KafkaConnection(carrier, address, this.#shared);
        this.#connections.add(connection);
        return connection;
      },
      tls: tls === null ? null : { settings: tls, mode: 'tls', log: this.#shared.log, onAuthFailed: () => undefined },
    });
    this.#opening = opening.then(
      (opened) => {
        if (this.#problem !== null) log('info', `the Kafka port ${opened.port} is open`);
        if (!this.#isClosed) onState({ port: opened.port, problem: null });
        return opened;
      },
      (error: unknown) => {
        this.#onFailed(describeError(error));
        return null;
      },
    );
  }

  #onFailed(problem: string): void {
    if (this.#isClosed) return;
    const { port, log, onState } = this.#options;
    if (problem !== this.#problem) log('warn', `the Kafka port ${port} cannot be opened (${problem}); trying again`);
    this.#problem = problem;
    onState({ port: null, problem });
    this.#retry = setTimeout(() => this.#open(), RETRY_MS);
  }

  #scheduleFlush(connection: KafkaConnection): void {
    this.#dirty.push(connection);
    if (this.#dirty.length === 1) setImmediate(() => this.#flush());
  }

  #flush(): void {
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const connection of dirty) connection.flush();
  }

  #endSilent(): void {
    const sinceMs = monotonicMs() - SILENCE_MS_MAX;
    for (const connection of this.#connections) connection.endIfSilent(sinceMs);
  }
}
