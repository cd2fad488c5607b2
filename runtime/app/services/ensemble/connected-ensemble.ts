/**
 * An external ensemble (Apache ZooKeeper or another Threadkeeper) instead of replicas in this process. It creates TCP
 * clients, and keeps its own session to detect and log outages.
 */

import { isOutcome } from '../../../../core/kit/errors.ts';
import { parseConnectString } from '../../../client/connection/connect-string.ts';
import { HostAddresses } from '../../../client/connection/host-addresses.ts';
import { socketTransport } from '../../../client/connection/socket-transport.ts';
import { type ClientOptions, ObservableClient, type SessionState, type SessionTicket } from '../../../client/index.ts';
import { lastingClient } from '../../../client/lasting-client.ts';
import { DEFAULTS } from '../../../client/options.ts';
import { NO_PIPELINES, type PipelinesReport } from '../../../ensemble/replicas.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import { seedZnodes } from '../../../events/shared/client-znodes.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import type { Log } from '../../../kit/logger.ts';
import { ownHandle, startOwnTimer } from '../../../kit/own-handles.ts';
import { runtimeClosedError } from '../../../kit/runtime-closed.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { clientOptionsOf } from '../../config/client-options.ts';
import { sessionTimeoutOf } from '../../config/session-timeout.ts';
import { type Connection, describeConnection } from './connection.ts';
import { type EnsembleState, requireFreePorts } from './ensemble.ts';

/** Shorter interruptions, such as a change of leader, are not logged. */
const LOG_AFTER_MS = 2000;
const LOG_EVERY_MS = 30_000;
/** Pause before the next attempt after a refused login, which may be corrected on the servers. */
const RETRY_REFUSED_MS = 10_000;

const NO_REPLICAS: EnsembleState = Object.freeze({ replicas: [], leader: null, epoch: null });

interface ConnectedEnsembleOptions {
  readonly connectString: string;
  /** Authentication and TLS options for every client. */
  readonly clients: ClientOptions;
  readonly sessionTimeoutMs: number;
  readonly log: Log;
}

export class ConnectedEnsemble {
  /** There are no replicas in this process. */
  readonly clientPorts: readonly number[] = [];
  readonly state = NO_REPLICAS;
  readonly connectString: string;
  /** The timeout that the sessions of locks, elections and groups ask for. */
  readonly sessionTimeoutMs: number;
  readonly #options: ConnectedEnsembleOptions;
  /** Its session shows whether the ensemble can be reached, and which timeout the servers grant. */
  #client: ObservableClient;
  #disconnectedSinceMs: number | null = null;
  /** Sessions that clients lost in an outage. The servers may still keep them, with their ephemerals. */
  readonly #lostSessions: SessionTicket[] = [];
  #cancelLog = (): void => {};
  #cancelRetry = (): void => {};
  readonly #closing = sharedAbort();
  #closePorts: (() => Promise<unknown>) | undefined;
  #describePipelines = (): PipelinesReport => NO_PIPELINES;

  constructor(options: ConnectedEnsembleOptions) {
    this.connectString = options.connectString;
    this.sessionTimeoutMs = options.sessionTimeoutMs;
    this.#options = options;
    this.#client = this.#open();
  }

  get connection(): Connection {
    const { state, server, failures } = this.#client;
    return { connectString: this.connectString, state, server, failures: Object.fromEntries(failures) };
  }

  /** The authentication and transport of its clients. */
  get clientOptions(): ClientOptions {
    return withOwnSockets(this.#options.clients);
  }

  /** Creates a client with its own session. The caller must close it. */
  connect(options: ClientOptions = {}): ObservableClient {
    const client = new ObservableClient(this.connectString, withOwnSockets({ ...this.#options.clients, ...options }));
    client.onState((state) => {
      if (state !== 'lost' || client.session === null) return;
      this.#lostSessions.push(client.session);
      if (this.#disconnectedSinceMs === null) this.#endLostSessions();
    });
    return client;
  }

  /**
   * Resolves once a server has responded, and the path in the connect string exists.
   * @returns whether the servers report every commit, as Threadkeeper's replicas do
   * @throws the signal's reason; EnsembleError AUTH_FAILED if the SASL login is refused
   */
  async reached(signal: AbortSignal): Promise<{ readonly reportsCommits: boolean }> {
    const client = this.#client;
    try {
      await client.connected({ signal });
    } catch (error) {
      signal.throwIfAborted();
      throw (await whyLost(client)) ?? error;
    }
    this.#warnOfOtherTimeout(client);
    const reportsCommits = client.supports('follow');
    const { chroot } = parseConnectString(this.connectString);
    if (chroot !== '') await this.#createRoot(chroot, signal);
    return { reportsCommits };
  }

  onChange(): () => void {
    return () => undefined;
  }

  describePipelines(describe: () => PipelinesReport): void {
    this.#describePipelines = describe;
  }

  /** Opens the configured HTTP ports for health and metrics. @throws the system's error if a port cannot be opened */
  async openPages(config: EnsembleConfig): Promise<void> {
    if (config.adminPort === null && config.metricsPort === null) return;
    const { openAdminPorts } = await import('./admin-ports.ts');
    const view = () => {
      const report = this.#describePipelines();
      return { connection: this.connection, pipelines: report === NO_PIPELINES ? null : report };
    };
    this.#closePorts = await openAdminPorts(config, view, this.#options.log);
  }

  /** Idempotent. */
  async close(): Promise<void> {
    this.#closing.abort(runtimeClosedError());
    this.#cancelLog();
    this.#cancelRetry();
    await Promise.all([this.#client.close(), this.#closePorts?.()]);
  }

  #warnOfOtherTimeout({ sessionTimeoutMs: grantedMs }: ObservableClient): void {
    const askedMs = this.sessionTimeoutMs;
    if (askedMs === DEFAULTS.sessionTimeoutMs || grantedMs === askedMs) return;
    const fix = 'change minSessionTimeout or maxSessionTimeout on those servers';
    this.#options.log('warn', `${this.connectString} grants sessions of ${grantedMs} ms, not ${askedMs} ms: ${fix}`);
  }

  async #createRoot(chroot: string, signal: AbortSignal): Promise<void> {
    const servers = this.connectString.replace(/\/.*$/, '');
    const root = lastingClient(() => new ObservableClient(servers, this.#options.clients));
    try {
      await seedZnodes(root, { [chroot]: '' }, signal);
    } finally {
      await root().close();
    }
  }

  #open(): ObservableClient {
    const client = this.connect({ sessionTimeoutMs: this.sessionTimeoutMs });
    client.onState((state) => this.#onState(client, state));
    this.#onDisconnected();
    return client;
  }

  #onState(client: ObservableClient, state: SessionState): void {
    if (this.#closing.signal.aborted) return;
    if (state === 'connected' || state === 'reconnected') this.#onConnected();
    else this.#onDisconnected();
    if (state === 'lost') void this.#replace(client);
  }

  async #replace(lost: ObservableClient): Promise<void> {
    const error = await whyLost(lost);
    if (this.#closing.signal.aborted) return;
    if (!isOutcome(error, 'AUTH_FAILED')) {
      this.#client = this.#open();
      return;
    }
    this.#options.log('error', `${this.connectString}: ${error.message}: check ensemble.connectAuth`);
    this.#cancelRetry = startOwnTimer(RETRY_REFUSED_MS, () => {
      this.#client = this.#open();
    });
  }

  /** Locks and elections would wait for them until they expire. */
  #endLostSessions(): void {
    for (const session of this.#lostSessions.splice(0)) {
      const client = new ObservableClient(this.connectString, { ...this.#options.clients, session });
      const end = (): Promise<void> => client.close();
      void client.connected({ signal: this.#closing.signal }).then(end, end);
    }
  }

  #onDisconnected(): void {
    if (this.#disconnectedSinceMs !== null) return;
    this.#disconnectedSinceMs = monotonicMs();
    const logConnection = (): void => {
      this.#options.log('warn', describeConnection(this.connection));
      this.#cancelLog = startOwnTimer(LOG_EVERY_MS, logConnection);
    };
    this.#cancelLog = startOwnTimer(LOG_AFTER_MS, logConnection);
  }

  #onConnected(): void {
    const waitedMs = monotonicMs() - (this.#disconnectedSinceMs ?? monotonicMs());
    this.#disconnectedSinceMs = null;
    this.#cancelLog();
    this.#endLostSessions();
    if (waitedMs < LOG_AFTER_MS) return;
    this.#options.log('info', `connected to ${this.#client.server} after ${Math.round(waitedMs / 1000)} s`);
  }
}

/** Starts to connect; `reached` waits for that. @throws ConfigError for a port in use, or an unusable TLS file */
export async function connectEnsemble(config: EnsembleConfig, log: Log): Promise<ConnectedEnsemble> {
  const clients = await clientOptionsOf(config);
  await requireFreePorts(config);
  const sessionTimeoutMs = sessionTimeoutOf(config);
  const ensemble = new ConnectedEnsemble({ connectString: config.connect ?? '', clients, sessionTimeoutMs, log });
  try {
    await ensemble.openPages(config);
    return ensemble;
  } catch (error) {
    await ensemble.close();
    throw error;
  }
}

/** Why the client has lost its session: every call fails with this error. */
async function whyLost(client: ObservableClient): Promise<unknown> {
  return await client.exists('/').then(
    () => null,
    (error: unknown) => error,
  );
}

/** Only these sockets are the app's. A client that the host has made itself keeps the app running after Ctrl-C. */
function withOwnSockets(options: ClientOptions): ClientOptions {
  const { lookUp, tls, openTransport = socketTransport(new HostAddresses(lookUp), tls, ownHandle) } = options;
  return { ...options, openTransport };
}
