/**
 * The controller for Kafka clients, on the main thread. Opens a port at each replica, and again after its thread was replaced. Answers all
 * requests except those for the data of partitions: every broker relays them to it, so a client may ask any broker.
 */

import type { KafkaEndpoint } from '../../../ensemble/security/kafka-port.ts';
import type { Link } from '../../../kit/bus/message-bus.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { type RelayedState, serveRelayed } from '../../broker/relay.ts';
import {
  type ApiHandlers,
  RefusedRequestError,
  type RequestContext,
  type ServeRequest,
  serversOf,
} from '../../shared/api-handlers.ts';
import type { Broker, Cluster } from '../../topics/admin/cluster-view.ts';
import type { OwnerHosts } from '../../topics/owners/owner-hosts.ts';
import { withinBudget } from './request-budget.ts';

interface ControllerOptions {
  readonly clusterId: string;
  /** By replica. */
  readonly endpoints: readonly KafkaEndpoint[];
  /** Where clients reach the first replica, as `host` or `host:port`; null: where it listens. */
  readonly advertised: string | null;
  readonly hosts: OwnerHosts;
  /** @param cluster  what the answers say of the brokers */
  readonly handlers: (cluster: Cluster) => ApiHandlers;
}

interface LinkedListener extends RelayedState {
  readonly link: Link;
}

/** The delay before reopening a port whose thread is running. */
const REOPEN_MS = 1000;

/** How long clients are still told about a broker whose port has closed. */
const RESTART_MS = 30_000;

/** A broker that listens on these is reached at the address that the client has used. */
const EVERY_INTERFACE: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

export class KafkaController implements Cluster {
  readonly id: string;
  readonly #options: ControllerOptions;
  readonly #relayed: readonly string[];
  readonly #serve: ServeRequest;
  readonly #advertised: { readonly host: string; readonly port: number | null } | null;
  readonly #listeners = new Map<number, LinkedListener>();
  /** Ports that the system chose, which later threads use again. */
  readonly #ports = new Map<number, number>();
  /** By replica, when its port closed last. */
  readonly #closedAtMs = new Map<number, number>();
  readonly #stopWatching: () => void;
  #onState: () => void = () => undefined;
  #reopening: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(options: ControllerOptions) {
    const { clusterId, advertised, hosts, handlers } = options;
    this.id = clusterId;
    this.#options = options;
    this.#advertised = advertised === null ? null : addressIn(advertised);
    const registry = handlers(this);
    const servers = serversOf(registry);
    this.#relayed = Object.keys(registry);
    this.#serve = withinBudget((request, context) => {
      const serve = servers.get(request.header.key);
      if (serve === undefined) throw new RefusedRequestError(`API key ${request.header.key} is not served`);
      return serve(request, context);
    });
    this.#stopWatching = hosts.onChange(() => this.#openListeners());
    this.#openListeners();
  }

  /** A replica's open port, or null. */
  portOf(replica: number): number | null {
    return this.#listeners.get(replica)?.port ?? null;
  }

  /** By replica, those that are open. */
  get ports(): readonly number[] {
    return this.#options.endpoints.flatMap(({ broker }) => this.portOf(broker) ?? []);
  }

  brokers({ brokerHost }: Pick<RequestContext, 'brokerHost'>): readonly Broker[] {
    return this.#brokersAt(brokerHost, (broker) => this.portOf(broker));
  }

  announcedBrokers({ brokerHost }: Pick<RequestContext, 'brokerHost'>): readonly Broker[] {
    return this.#brokersAt(brokerHost, (broker) => {
      const isRestarting = monotonicMs() - (this.#closedAtMs.get(broker) ?? Number.NEGATIVE_INFINITY) < RESTART_MS;
      return this.portOf(broker) ?? (isRestarting ? (this.#ports.get(broker) ?? null) : null);
    });
  }

  #brokersAt(brokerHost: string, portOf: (broker: number) => number | null): readonly Broker[] {
    return this.#options.endpoints.flatMap(({ broker, host }, index) => {
      const port = portOf(broker);
      if (port === null) return [];
      const reached = EVERY_INTERFACE.has(host) ? brokerHost : host;
      const { host: name = reached, port: first = null } = this.#advertised ?? {};
      return [{ id: broker, host: name, port: first === null ? port : first + index }];
    });
  }

  /** Resolves once every live replica listens, or has said why it cannot. */
  async settled(): Promise<void> {
    const isSettled = (): boolean => {
      return [...this.#listeners.values()].every(({ port, problem }) => port !== null || problem !== null);
    };
    while (!isSettled())
      await new Promise<void>((resolve) => {
        this.#onState = resolve;
      });
  }

  /** Disconnects all clients, and closes the ports. */
  close(): void {
    this.#isClosed = true;
    this.#stopWatching();
    for (const { link } of this.#listeners.values()) link.close();
  }

  #openListeners(): void {
    if (this.#reopening !== null) clearTimeout(this.#reopening);
    this.#reopening = null;
    if (this.#isClosed) return;
    const { endpoints, hosts, clusterId } = this.#options;
    for (const replica of hosts.live()) {
      const endpoint = endpoints.find(({ broker }) => broker === replica);
      if (endpoint === undefined || this.#listeners.has(replica)) continue;
      const port = this.#ports.get(replica) ?? endpoint.port;
      const link = hosts.openListener(replica, { ...endpoint, port, clusterId, relayed: this.#relayed });
      if (link !== null) this.#serveListener(replica, link);
    }
  }

  #serveListener(replica: number, link: Link): void {
    this.#listeners.set(replica, { link, port: null, problem: null });
    const onState = (state: RelayedState): void => {
      if (this.#listeners.get(replica)?.link !== link) return;
      if (this.portOf(replica) !== null) this.#closedAtMs.set(replica, monotonicMs());
      this.#listeners.set(replica, { link, ...state });
      if (state.port !== null) this.#ports.set(replica, state.port);
      this.#onState();
    };
    serveRelayed(link, {
      broker: replica,
      serve: this.#serve,
      onState,
      onDown: () => {
        if (this.portOf(replica) !== null) this.#closedAtMs.set(replica, monotonicMs());
        if (this.#listeners.get(replica)?.link === link) this.#listeners.delete(replica);
        this.#onState();
        this.#reopening ??= setTimeout(() => this.#openListeners(), REOPEN_MS).unref();
      },
    });
  }
}

function addressIn(advertised: string): { readonly host: string; readonly port: number | null } {
  const [, host = advertised, port] = /^(.*?)(?::(\d+))?$/.exec(advertised) ?? [];
  return { host: host.replace(/^\[|\]$/g, ''), port: port === undefined ? null : Number(port) };
}
