/**
 * A connection to a Kafka cluster, for one topic: finds leaders and coordinators, and waits while brokers are away.
 *
 * `@platformatic/kafka` speaks the protocol. Its own retries are off: they are bounded, silent, and cannot be cancelled. Here a
 * failure is retried until it succeeds (`withRetries`), and logged once. That includes refusals, such as a missing ACL: somebody can lift
 * them, and they are no event's fault. Only at the start is a refusal an error, with the next step.
 */

import { isIP } from 'node:net';
import {
  Admin,
  type API,
  type BaseOptions,
  type Connection,
  kGetApi,
  kGetConnection,
  parseBroker,
} from '@platformatic/kafka';
import type { StepContext } from 'threadkeeper/plugin';
import { adapt } from './client.ts';
import { readFetchResponse } from './fetch-response.ts';
import { type KafkaOptions, saslOptions, tlsOptions } from './options.ts';

const CONNECT_TIMEOUT_MS = 5000;
const REQUEST_TIMEOUT_MS = 30_000;
const PAUSE_MIN_MS = 5;
const PAUSE_MAX_MS = 2000;
/** Shorter waits are not reported: a leader that moves is ordinary. */
const REPORT_MS = 1000;
const METADATA_AGE_MS = 10_000;

/** Refusals by Kafka's error, with the next step. */
const REFUSALS: Readonly<Record<string, string>> = {
  SASL_AUTHENTICATION_FAILED: 'check username and password, or the token, in the option sasl',
  UNSUPPORTED_SASL_MECHANISM: 'choose another mechanism in the option sasl',
  ILLEGAL_SASL_STATE: 'the brokers expect no authentication: remove the option sasl',
  TOPIC_AUTHORIZATION_FAILED: 'allow the user to read and write the topic, and to create it if it is missing',
  GROUP_AUTHORIZATION_FAILED: 'allow the user to read with this consumer group',
  CLUSTER_AUTHORIZATION_FAILED: 'allow the user idempotent writes',
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: 'allow the user transactional ids that begin with threadkeeper',
  INVALID_TOPIC_EXCEPTION: 'use letters, digits, and . _ - in the name',
  INVALID_REPLICATION_FACTOR: 'set the option replicas to the number of brokers or less',
  INVALID_CONFIG: 'check the option settings',
  POLICY_VIOLATION: 'ask the administrator of the brokers for the policy',
};

export interface TopicLayout {
  /** Kafka's id of the cluster. */
  readonly cluster: string;
  /** Another one when a topic is deleted and created again. */
  readonly topicId: string;
  readonly partitions: readonly { readonly leader: number }[];
}

/** Partitions by the broker that leads them. */
export function leadersOf({ partitions }: TopicLayout, chosen: Iterable<number>): ReadonlyMap<number, number[]> {
  const leaders = new Map<number, number[]>();
  for (const partition of chosen) {
    const leader = partitions[partition]?.leader ?? -1;
    const led = leaders.get(leader);
    if (led === undefined) leaders.set(leader, [partition]);
    else led.push(partition);
  }
  return leaders;
}

/** One request to a broker, in the newest version that both sides know. */
export type Call = <Request extends unknown[], Response>(
  name: string,
  node: number,
  request: Request,
) => Promise<Response>;

/** A permanent failure: retries cannot help. */
export class KafkaRefusal extends Error {
  override readonly name: string = 'KafkaRefusal';
  readonly retryable = false;
}

export class KafkaCluster {
  readonly topic: string;
  readonly clientOptions: BaseOptions & { readonly bootstrapBrokers: string[] };
  readonly context: StepContext;
  readonly #client: Admin;
  readonly #brokers: string;
  readonly #closing = new AbortController();
  /** By transactional id, until something fails. */
  readonly #coordinators = new Map<string, number>();
  /** What the log has said waits, with Kafka's error. */
  readonly #reported = new Map<string, string | null>();
  #hasStarted = false;
  /** As last seen. */
  topicId = '';

  constructor({ brokers: written, tls, sasl }: KafkaOptions, context: StepContext) {
    const brokers = written.flatMap((text) => text.split(',')).map((address) => address.trim());
    // Managed clusters route by the server name. TLS does not allow an IP address there.
    const tlsServerName = brokers.some((address) => isIP(parseBroker(address).host.replace(/^\[|\]$/g, '')) === 0);
    this.topic = context.topic;
    this.context = context;
    this.#brokers = brokers.join(', ');
    this.clientOptions = {
      clientId: 'threadkeeper',
      bootstrapBrokers: brokers,
      connectTimeout: CONNECT_TIMEOUT_MS,
      requestTimeout: REQUEST_TIMEOUT_MS,
      timeout: REQUEST_TIMEOUT_MS,
      retries: 0,
      metadataMaxAge: METADATA_AGE_MS,
      autocreateTopics: false,
      ...(tls === null ? {} : { tls: tlsOptions(tls, context.directory), tlsServerName }),
      ...(sasl === null ? {} : { sasl: saslOptions(sasl, context.directory) }),
    };
    this.#client = adapt(new Admin(this.clientOptions), brokers);
  }

  /** Aborted when the topic closes. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  /** The partitions and their leaders, not older than `METADATA_AGE_MS`. */
  async layout(): Promise<TopicLayout> {
    const { topic } = this;
    const metadata = await this.#client.metadata({ topics: [topic] });
    const found = metadata.topics.get(topic);
    if (found === undefined) throw new Error(`Kafka returned nothing about topic ${topic}`);
    this.topicId = found.id;
    return { cluster: metadata.id, topicId: found.id, partitions: found.partitions };
  }

  async createTopic({ partitions, replicas, settings }: Pick<KafkaOptions, 'partitions' | 'replicas' | 'settings'>) {
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
    await this.#client
      .createTopics({ topics: [this.topic], partitions: partitions ?? -1, replicas: replicas ?? -1, configs })
      .catch((error: unknown) => {
        if (kafkaCode(error) !== 'TOPIC_ALREADY_EXISTS') throw error;
      });
    this.#client.clearMetadata();
  }

  readonly call: Call = (name, node, request) => callBroker(this.#client, name, node, request);

  /** All brokers. */
  async nodes(): Promise<readonly number[]> {
    return [...(await this.#client.metadata({ topics: [] })).brokers.keys()];
  }

  /** The node that coordinates a transactional id. */
  async coordinatorOf(transactionalId: string): Promise<number> {
    const known = this.#coordinators.get(transactionalId);
    if (known !== undefined) return known;
    const [found] = await this.#client.findCoordinator({ keyType: TRANSACTION, keys: [transactionalId] });
    if (found === undefined) throw new Error(`Kafka returned no coordinator for ${transactionalId}`);
    this.#coordinators.set(transactionalId, found.nodeId);
    return found.nodeId;
  }

  /**
   * Repeats `act` until it succeeds, however long the brokers are unreachable or refuse it.
   * @param what  what waits, for the log
   * @throws KafkaRefusal if `act` throws one, or the brokers refuse the first attempt to open the topic; the signal's reason
   */
  async withRetries<Result>(
    what: string,
    act: () => Promise<Result>,
    { signal = this.signal, onFailure = () => {}, onWait = () => {} }: RetryOptions = {},
  ): Promise<Result> {
    const { clock, log } = this.context;
    const throwIfAborted = (): void => {
      signal.throwIfAborted();
      this.signal.throwIfAborted();
    };
    // Only made after a failure: both signals keep an entry for it as long as they live.
    let either = signal === this.signal ? signal : null;
    const startMs = clock.elapsedMs();
    for (let pauseMs = PAUSE_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS)) {
      throwIfAborted();
      const isStart = !this.#hasStarted;
      this.#hasStarted = true;
      try {
        const result = await act();
        if (pauseMs > PAUSE_MIN_MS && this.#reported.delete(what)) log.info(`topic ${this.topic}: Kafka answers again`);
        return result;
      } catch (error) {
        throwIfAborted();
        if (error instanceof KafkaRefusal) throw error;
        const code = kafkaCode(error);
        const isRefused = code !== null && Object.hasOwn(REFUSALS, code);
        if (isStart && error instanceof TypeError) throw error;
        if (isStart && isRefused) throw this.refusal(this.explain(error));
        onFailure(error);
        // The previous transaction is still ending: leaders and coordinators have not moved.
        if (code !== 'CONCURRENT_TRANSACTIONS') this.forgetLeaders();
        if (isRefused || clock.elapsedMs() - startMs >= REPORT_MS) {
          const text = `${what} waits for Kafka at ${this.#brokers}: ${this.explain(error)}`;
          if (this.#reported.get(what) !== code) log.warn(`topic ${this.topic}: ${text}`);
          this.#reported.set(what, code);
          onWait(text);
        }
      }
      either ??= AbortSignal.any([signal, this.signal]);
      await clock.wait(pauseMs, either);
    }
  }

  /** The next request looks up leaders and coordinators again. */
  forgetLeaders(): void {
    this.#client.clearMetadata();
    this.#coordinators.clear();
  }

  /** The cause of a failure, with the next step if the brokers refuse. */
  explain(error: unknown): string {
    const code = kafkaCode(error);
    return code !== null && Object.hasOwn(REFUSALS, code) ? `it refuses (${code}): ${REFUSALS[code]}` : reasonOf(error);
  }

  refusal(text: string): KafkaRefusal {
    return new KafkaRefusal(`topic ${this.topic} of Kafka at ${this.#brokers}: ${text}`);
  }

  async close(): Promise<void> {
    this.#closing.abort(new Error(`topic ${this.topic} was closed`));
    await this.#client.close();
  }
}

interface RetryOptions {
  readonly signal?: AbortSignal;
  /** Called with each failure that is retried. */
  readonly onFailure?: (error: unknown) => void;
  /** Called with the cause, once the wait is worth reporting. */
  readonly onWait?: (text: string) => void;
}

const TRANSACTION = 1;
/** Errors that come with another one, which names the cause. */
const VAGUE = new Set(['UNKNOWN_SERVER_ERROR', 'OPERATION_NOT_ATTEMPTED']);

/** @throws the client's error; Error for a broker that no longer exists */
export async function callBroker<Request extends unknown[], Response>(
  client: Pick<Admin, 'metadata' | 'clearMetadata' | typeof kGetApi | typeof kGetConnection>,
  name: string,
  node: number,
  request: Request,
): Promise<Response> {
  const { brokers } = await client.metadata({ topics: [] });
  const broker = brokers.get(node);
  if (broker === undefined) {
    // A broker may have joined since the client last asked.
    if (node >= 0) client.clearMetadata();
    throw new Error(node < 0 ? 'the partition has no leader' : `there is no broker ${node}`);
  }
  const connection = await new Promise<Connection>((resolve, reject) => {
    client[kGetConnection](broker, (error, found) => (found === undefined ? reject(error) : resolve(found)));
  });
  const api = await new Promise<API<Request, Response>>((resolve, reject) => {
    client[kGetApi]<Request, Response>(name, (error, found) => (found === undefined ? reject(error) : resolve(found)));
  });
  return await api.async(name === 'Fetch' ? forFetching(connection) : connection, ...request);
}

/** The client writes the request in the version that it has chosen, and the response is read within a budget. */
function forFetching(connection: Connection): Connection {
  const send = (...[key, version, write, , ...rest]: Parameters<Connection['send']>): void =>
    connection.send(key, version, write, readFetchResponse, ...rest);
  return { send } as Connection;
}

/** Kafka's name of the error, which the client may have wrapped; null for other errors. */
export function kafkaCode(error: unknown): string | null {
  if (typeof error !== 'object' || error === null) return null;
  if ('apiId' in error && typeof error.apiId === 'string') return error.apiId;
  const inner: readonly unknown[] = 'errors' in error && Array.isArray(error.errors) ? error.errors : [];
  const codes = ['cause' in error ? error.cause : null, ...inner].flatMap((one) => kafkaCode(one) ?? []);
  return codes.find((code) => !VAGUE.has(code)) ?? codes[0] ?? null;
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const inner = error instanceof AggregateError ? error.errors[0] : error.cause;
  return inner instanceof Error ? `${error.message} (${reasonOf(inner)})` : error.message;
}
