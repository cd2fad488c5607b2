/** The clients of a test ensemble, over TCP or the bus: makes them, cuts their connections, closes them with the ensemble. */

import type { Clock } from '../../core/hooks/steps.ts';
import { type SessionId, toPeerId } from '../../core/kit/ids.ts';
import type { Ensemble } from '../app/services/ensemble/ensemble.ts';
import { connectByBus } from '../client/bus-client.ts';
import type { ServerAddress } from '../client/connection/connect-string.ts';
import { HostAddresses } from '../client/connection/host-addresses.ts';
import { socketTransport } from '../client/connection/socket-transport.ts';
import type { OpenTransport, Transport, TransportListener } from '../client/connection/transport.ts';
import { ObservableClient } from '../client/index.ts';
import type { LocalClient } from '../client/local/local-client.ts';
import { type SessionClock, SYSTEM_CLOCK } from '../client/session/clock.ts';
import type { TestClientOptions } from './options.ts';
import type { VirtualClock } from './virtual-clock.ts';

interface TestServers {
  /** `host:port` of each replica, in order. */
  readonly servers: readonly string[];
  readonly secureServers: readonly string[];
}

type SessionClientOptions = Omit<TestClientOptions, 'reads'>;

/** What is needed to cut a client's connections. */
interface CutTargets {
  readonly cuts: ClientCuts;
  /** The ports of the replicas in its transports, in order. Over the bus they are the replicas' ids. */
  readonly ports: readonly number[];
}

export class TestClients {
  readonly #ensemble: Ensemble;
  readonly #around: TestServers;
  readonly #clock: VirtualClock | null;
  readonly #clients = new Map<ObservableClient, CutTargets>();

  /** @param clock  the clock of its sessions; null: that of the machine */
  constructor(ensemble: Ensemble, around: TestServers, clock: VirtualClock | null) {
    this.#clock = clock;
    this.#ensemble = ensemble;
    this.#around = around;
  }

  connect({ carrier = 'tcp', ...asked }: SessionClientOptions): ObservableClient {
    const options = { ...this.#time, ...asked };
    return carrier === 'bus' ? this.#connectByBus(options) : this.#connectByTcp(options);
  }

  /** @throws RangeError for a client of another ensemble, or an unknown replica */
  cut(client: ObservableClient, replica: number | undefined): void {
    const { cuts, ports } = this.#reachOf(client);
    cuts.cut(portsFor(ports, replica));
  }

  heal(client: ObservableClient, replica: number | undefined): void {
    const { cuts, ports } = this.#reachOf(client);
    cuts.heal(portsFor(ports, replica));
  }

  healAll(): void {
    for (const { cuts, ports } of this.#clients.values()) cuts.heal(ports);
  }

  /** Whether the session belongs to one of these clients, and the client has lost its connection. */
  isCutOff({ hi, lo }: SessionId): boolean {
    for (const { state, sessionId } of this.#clients.keys()) {
      if (sessionId?.hi === hi && sessionId.lo === lo) return state === 'suspended' || state === 'lost';
    }
    return false;
  }

  async close(): Promise<void> {
    // Otherwise a client that is cut off could not close its session.
    this.healAll();
    await Promise.all([...this.#clients.keys()].map((client) => client.close()));
  }

  async connectLocal({ replica, chroot, ...options }: SessionClientOptions): Promise<LocalClient> {
    const { connectLocally } = await import('../client/local/connect-local.ts');
    const only = replica === undefined ? undefined : toPeerId(replica);
    const { wrap, reach } = this.#cuttable();
    const client = await connectLocally({
      ensemble: this.#ensemble,
      options: { ...this.#time, ...options },
      reach: { replica: only, chroot },
      wrap,
    });
    this.#clients.set(client, reach());
    return client;
  }

  /** A clock for a new client. */
  get #time(): { readonly clock?: SessionClock } {
    return this.#clock === null ? {} : { clock: heldClientClock(this.#clock) };
  }

  #connectByBus({ replica, chroot, ...options }: SessionClientOptions): ObservableClient {
    const { wrap, reach } = this.#cuttable();
    const only = replica === undefined ? undefined : toPeerId(replica);
    const made = { ensemble: this.#ensemble, make: ObservableClient, options, reach: { replica: only, chroot }, wrap };
    return this.#remember(connectByBus(made), reach());
  }

  /** Wraps the transports of a client over the bus. Call `reach` once the client is made. */
  #cuttable(): { readonly wrap: (open: OpenTransport) => OpenTransport; readonly reach: () => CutTargets } {
    let made: CutTargets | null = null;
    return {
      wrap: (open) => {
        const cuts = new ClientCuts(open);
        made = { cuts, ports: this.#ensemble.state.replicas.map(({ id }) => id) };
        return cuts.openTransport;
      },
      reach: () => {
        if (made === null) throw new Error('a client over the bus has not asked for its transport');
        return made;
      },
    };
  }

  #connectByTcp({ replica, chroot = '', ...options }: SessionClientOptions): ObservableClient {
    const isSecure = options.tls !== undefined && this.#around.secureServers.length > 0;
    const servers = isSecure ? this.#around.secureServers : this.#around.servers;
    const server = replica === undefined ? servers.join(',') : serverOf(servers, replica);
    const cuts = new ClientCuts(
      options.openTransport ?? socketTransport(new HostAddresses(options.lookUp), options.tls),
    );
    const client = new ObservableClient(server + chroot, { ...options, openTransport: cuts.openTransport });
    return this.#remember(client, { cuts, ports: servers.map((each) => Number(/\d+$/.exec(each)?.[0])) });
  }

  #remember(client: ObservableClient, reach: CutTargets): ObservableClient {
    this.#clients.set(client, reach);
    return client;
  }

  #reachOf(client: ObservableClient): CutTargets {
    const reach = this.#clients.get(client);
    if (reach === undefined) throw new RangeError('this client belongs to another ensemble');
    return reach;
  }
}

function serverOf(servers: readonly string[], replica: number): string {
  const server = servers[replica - 1];
  if (server === undefined) throw new RangeError(`there is no replica ${replica}, only ${servers.length}`);
  return server;
}

function portsFor(ports: readonly number[], replica: number | undefined): readonly number[] {
  if (replica === undefined) return ports;
  const port = ports[replica - 1];
  if (port === undefined) throw new RangeError(`there is no replica ${replica}, only ${ports.length}`);
  return [port];
}

/**
 * Cuts a client off from servers: wraps its transports, closes them, and refuses new ones until `heal`. The client sees a lost
 * connection. The server sees a closed connection, and keeps the session until it expires.
 */
export class ClientCuts {
  /** Ports of the servers that are cut off. */
  readonly #ports = new Set<number>();
  readonly #open = new Map<Transport, { readonly server: ServerAddress; readonly cut: () => void }>();
  readonly #inner: OpenTransport;

  constructor(inner: OpenTransport) {
    this.#inner = inner;
  }

  readonly openTransport: OpenTransport = (server, listener) => {
    return this.#ports.has(server.port) ? this.#refuse(server, listener) : this.#carry(server, listener);
  };

  /** Idempotent. */
  cut(ports: readonly number[]): void {
    for (const port of ports) this.#ports.add(port);
    for (const { server, cut } of [...this.#open.values()]) if (this.#ports.has(server.port)) cut();
  }

  /** Lets the client connect to these servers again; it notices by itself. */
  heal(ports: readonly number[]): void {
    for (const port of ports) this.#ports.delete(port);
  }

  #carry(server: ServerAddress, listener: TransportListener): Transport {
    const inner = this.#inner(server, {
      onOpen: () => listener.onOpen(),
      onChunk: (chunk) => listener.onChunk(chunk),
      onClose: (cause) => {
        this.#open.delete(transport);
        listener.onClose(cause);
      },
    });
    const close = (): void => {
      this.#open.delete(transport);
      inner.close();
    };
    const cut = (): void => {
      close();
      listener.onClose(causeOf(server));
    };
    const transport: Transport = { tellsEnd: inner.tellsEnd ?? false, write: (bytes) => inner.write(bytes), close };
    this.#open.set(transport, { server, cut });
    return transport;
  }

  // Asynchronous, because the caller needs the transport before it can handle the event.
  #refuse(server: ServerAddress, listener: TransportListener): Transport {
    const closing = setImmediate(() => listener.onClose(causeOf(server)));
    return { write: () => undefined, close: () => clearImmediate(closing) };
  }
}

function causeOf(server: ServerAddress): Error {
  return new Error(`the link to ${server.host}:${server.port} is cut`);
}

/**
 * The clock of a client whose ensemble uses a virtual clock. Its sockets need real time, and so do its pings and timeouts. Whether its
 * session has expired while it was disconnected depends on the virtual clock, as on the server; it checks that with each attempt to
 * connect.
 */
export function heldClientClock(clock: Pick<Clock, 'elapsedMs'>): SessionClock {
  let heardMs = Number.NaN;
  let sinceMs = clock.elapsedMs();
  return {
    ...SYSTEM_CLOCK,
    // The client calls this when the connection is lost, and before each attempt to connect.
    heardMs: (lastHeardMs) => {
      if (lastHeardMs !== heardMs) sinceMs = clock.elapsedMs();
      heardMs = lastHeardMs;
      return SYSTEM_CLOCK.nowMs() - (clock.elapsedMs() - sinceMs);
    },
  };
}
