/**
 * Serves the Kafka clients of one broker, on the thread of its partitions. Requests for their data are answered here, all others by the
 * controller on the main thread.
 *
 *     socket ─▶ KafkaConnection ─▶ the owner of partitions
 *                              └─▶ relay ─▶ controller
 *
 * It lives as long as the link to the controller.
 */

import type { Api } from '../../../core/events/kafka/api.ts';
import { type ApiName, apis } from '../../../core/events/kafka/apis.ts';
import type { KafkaPort } from '../../ensemble/security/kafka-port.ts';
import type { Link } from '../../kit/bus/message-bus.ts';
import type { Log } from '../../kit/logger.ts';
import { type ApiHandlers, RefusedRequestError, type ServeRequest, serversOf } from '../shared/api-handlers.ts';
import { KafkaListener } from './connection/kafka-listener.ts';
import { SaslUsers } from './connection/sasl-users.ts';
import { ControllerRelay } from './relay.ts';

/** Answered by the owner of the partitions. WriteTxnMarkers is not for clients: only the coordinator ends transactions. */
const DATA_APIS = [
  'produce',
  'fetch',
  'listOffsets',
  'offsetForLeaderEpoch',
  'deleteRecords',
  'describeProducers',
  'describeLogDirs',
] as const satisfies readonly ApiName[];

/** Answered by the connections themselves. */
const CONNECTION_APIS = ['apiVersions', 'saslHandshake', 'saslAuthenticate'] as const satisfies readonly ApiName[];

/** The owner of partitions on this thread. */
interface DataOwner {
  handlersFor(from: 'client', ask: ServeRequest): ApiHandlers;
}

export interface KafkaServiceOptions {
  readonly link: Link;
  readonly port: KafkaPort;
  /** The current owner, which may be replaced, or null while there is no owner. */
  readonly owner: () => DataOwner | null;
  readonly log: Log;
  /** For tests: wraps the request handler. */
  readonly intercept?: ((serve: ServeRequest) => ServeRequest) | undefined;
}

export class KafkaService {
  readonly #listener: KafkaListener;
  readonly #link: Link;
  readonly #ask: ServeRequest;
  readonly #ownerNow: () => DataOwner | null;
  #owner: DataOwner | null = null;
  #data: ReadonlyMap<number, ServeRequest> = new Map();

  constructor({ link, port, owner, log, intercept = (serve) => serve }: KafkaServiceOptions) {
    const relay = new ControllerRelay(link, () => void this.close());
    const dataKeys = new Set(DATA_APIS.map((name) => apis[name].key));
    const names = [...DATA_APIS, ...CONNECTION_APIS, ...port.relayed] as ApiName[];
    const { sasl } = port;
    this.#link = link;
    this.#ask = relay.serve;
    this.#ownerNow = owner;
    this.#listener = new KafkaListener({
      ...port,
      sasl: sasl === null ? null : { mechanisms: sasl.mechanisms, users: new SaslUsers(sasl.users) },
      served: new Map(names.map((name): [number, Api] => [apis[name].key, apis[name]])),
      serve: intercept((request, context) => {
        return dataKeys.has(request.header.key) ? this.#serveData(request, context) : relay.serve(request, context);
      }),
      onState: (state) => relay.reportState(state),
      log,
    });
    this.#listener.listen();
  }

  /** Disconnects all clients. Idempotent. */
  async close(): Promise<void> {
    await this.#listener.close();
    this.#link.close();
  }

  readonly #serveData: ServeRequest = (request, context) => {
    const owner = this.#ownerNow();
    if (owner !== this.#owner) this.#data = serversOf(owner?.handlersFor('client', this.#ask) ?? {});
    this.#owner = owner;
    const serve = this.#data.get(request.header.key);
    if (serve === undefined) throw new RefusedRequestError('the owner of the partitions is not ready');
    return serve(request, context);
  };
}
