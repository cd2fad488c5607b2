/**
 * Creates the clients of `@platformatic/kafka` for the propagator and for `events move`. Adapts them to clusters that have
 * ACLs, and to brokers that are down or frozen.
 */

import { isIP } from 'node:net';
import { promisify } from 'node:util';
import {
  Admin,
  type API,
  type apiVersionsV3,
  type Base,
  type BaseOptions,
  type Connection,
  Consumer,
  type ConsumerOptions,
  kGetApi,
  kGetBootstrapConnection,
  kListApis,
  type metadataV12,
  Producer,
  type ProducerOptions,
  parseBroker,
  ResponseError,
} from '@platformatic/kafka';
import { markAsOwn } from 'threadkeeper/plugin';
import { type Api, BrokerWatch, type Done, REQUEST_TIMEOUT_MS } from './broker-watch.ts';
import { type Codec, withCodec } from './codecs.ts';
import { readFetchResponse } from './fetch-response.ts';
import { kafkaCode } from './kafka-code.ts';
import { type KafkaOptions, saslOptions, tlsOptions } from './options.ts';

export { isCopy } from './copy-format.ts';
export { createWithTimings } from './create-topic.ts';
export { DECODED_BYTES_MAX, type FetchResponse, unpackBatches } from './fetch-response.ts';
export { kafkaCode } from './kafka-code.ts';
export { ownGroupPath } from './own-group.ts';
export { faultsOf, TIMINGS } from './own-topics.ts';
export { isSplitMark, MARK_PARTITION } from './split-mark.ts';

const CONNECT_TIMEOUT_MS = 5000;
export const METADATA_AGE_MS = 10_000;
/** `BrokerWatch` times requests out, and also drops their connection. */
const NO_TIMEOUT_MS = ownDelay(2 ** 31 - 2);
/** The first version that names topics by id. */
const FETCH_VERSION_MIN = 13;

/** Where the newest version that both sides know is the wrong one. */
const NEWEST: Readonly<Record<string, number>> = {
  // Later versions are for brokers: they need the right ClusterAction.
  AddPartitionsToTxn: 3,
  // We write these requests or read their responses ourselves, and later versions add fields and errors.
  Fetch: 15,
  Produce: 9,
  ListTransactions: 0,
};

export type KafkaAccess = Pick<KafkaOptions, 'brokers' | 'tls' | 'sasl'>;
type Own<Options> = Options extends unknown
  ? Omit<Options, 'clientId' | 'bootstrapBrokers'> & { readonly clientId?: string }
  : never;

type OfferedApi = apiVersionsV3.ApiVersionsResponseApi;

interface Repeater {
  elapsedMs(): number;
  /** Decides whether a request that got this error of Kafka is sent again, on the same connection. It must not reject. */
  shouldRepeat(code: string, waitedMs: number): Promise<boolean>;
}

export class KafkaClients {
  readonly brokers: readonly string[];
  /** Equal for the same brokers, certificates and login. It contains secrets. */
  readonly identity: string;
  readonly #options: BaseOptions;
  readonly #repeater: Repeater | undefined;
  readonly #watches = new WeakMap<Base, BrokerWatch>();

  /**
   * @param directory  for relative paths of files
   * @throws Error for a file that cannot be used
   */
  constructor({ brokers: written, tls, sasl }: KafkaAccess, directory: string, repeater?: Repeater) {
    const brokers = written.flatMap((text) => text.split(',')).map((address) => address.trim());
    // Managed clusters route by the server name. TLS does not allow an IP address there.
    const tlsServerName = brokers.some((address) => isIP(parseBroker(address).host.replace(/^\[|\]$/g, '')) === 0);
    this.brokers = brokers;
    this.#repeater = repeater;
    this.#options = {
      clientId: 'threadkeeper',
      bootstrapBrokers: brokers,
      connectTimeout: CONNECT_TIMEOUT_MS,
      requestTimeout: NO_TIMEOUT_MS,
      timeout: REQUEST_TIMEOUT_MS,
      retries: 0,
      metadataMaxAge: METADATA_AGE_MS,
      autocreateTopics: false,
      ...(tls === null ? {} : { tls: tlsOptions(tls, directory), tlsServerName }),
      ...(sasl === null ? {} : { sasl: saslOptions(sasl, directory) }),
    };
    this.identity = JSON.stringify([brokers, this.#options.tls, sasl, directory]);
  }

  admin(options: Own<BaseOptions> = {}): Admin {
    return this.#adapt(new Admin({ ...this.#options, ...options }));
  }

  /** A client with its own connections. It learns from `main` which brokers there are. */
  beside(main: Admin): Admin {
    return this.#adapt(new Admin(this.#options), [], this.#watches.get(main));
  }

  consumer(options: Own<ConsumerOptions<Buffer, Buffer, Buffer, Buffer>> & { heartbeatInterval: number }): Consumer {
    const all = { ...this.#options, ...options, heartbeatInterval: ownDelay(options.heartbeatInterval) };
    return this.#adapt(new Consumer(all), [all.heartbeatInterval]);
  }

  producer(options: Own<ProducerOptions<Buffer, Buffer, Buffer, Buffer>>): Producer {
    return this.#adapt(new Producer({ ...this.#options, ...options }));
  }

  #adapt<Client extends Base>(client: Client, timersMs: readonly number[] = [], shared?: BrokerWatch): Client {
    const configured = this.brokers.map((address) => parseBroker(address));
    const watch = shared ?? new BrokerWatch(client, configured);
    this.#watches.set(client, watch);
    const getApi = client[kGetApi].bind(client) as (name: string, done: Done<Codec>) => void;
    const listApis = client[kListApis].bind(client) as (done: Done<readonly OfferedApi[]>) => void;
    const repeater = this.#repeater;
    client.connections.on('connect', ({ connection }) => markAsOwn(connection.socket, [NO_TIMEOUT_MS, ...timersMs]));
    return Object.assign(client, {
      [kListApis](done: Done<readonly OfferedApi[]>): void {
        listApis((error, offered) => done(error, offered?.map(upToNewest)));
      },
      [kGetApi](name: string, done: Done<unknown>): void {
        getApi(name, (error, loaded) => {
          if (!loaded) done(error);
          else withCodec(name, loaded, (api) => done(null, adaptApi(name, api, watch, repeater)));
        });
      },
      // The client would take the first broker that accepts a connection, and a frozen one does.
      [kGetBootstrapConnection](done: Done<Connection>): void {
        watch.firstToRespond(client).then((connection) => done(null, connection), done);
      },
    });
  }
}

/** Why the brokers are too old; null: they are not. */
export async function versionFault(client: Base): Promise<string | null> {
  const { version } = await apiOf(client, 'Fetch');
  if (version >= FETCH_VERSION_MIN) return null;
  return `the brokers speak Fetch up to version ${version}, and ${FETCH_VERSION_MIN} is needed: use Kafka 3.1 or newer`;
}

/** One request to a broker. @throws the client's error; Error for a broker that no longer exists */
export async function callBroker<Request extends unknown[], Response>(
  client: Base,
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
  const connection = await client.connections.get(broker);
  return await (await apiOf<Request, Response>(client, name)).async(connection, ...request);
}

/** Asks the first broker that responds. The errors of single topics are part of the result. */
export async function readMetadata(
  client: Base,
  topics: string[],
  { withRights = false } = {},
): Promise<metadataV12.MetadataResponse> {
  const api = await apiOf<metadataV12.MetadataRequest, metadataV12.MetadataResponse>(client, 'Metadata');
  const connection = await new Promise<Connection>((resolve, reject) => {
    client[kGetBootstrapConnection]((error, found) => (found === undefined ? reject(error) : resolve(found)));
  });
  return await api.async(connection, topics, false, withRights).catch((error: unknown) => {
    if (error instanceof ResponseError) return error.response;
    throw error;
  });
}

export function apiOf<Request extends unknown[], Response>(
  client: Base,
  name: string,
): Promise<API<Request, Response>> {
  return new Promise((resolve, reject) => {
    client[kGetApi]<Request, Response>(name, (error, found) => (found === undefined ? reject(error) : resolve(found)));
  });
}

function upToNewest(api: OfferedApi): OfferedApi {
  return { ...api, maxVersion: Math.min(api.maxVersion, NEWEST[api.name] ?? Infinity) };
}

function adaptApi(name: string, api: Api, watch: BrokerWatch, repeater?: Repeater): unknown {
  const sendOnce: Api = (connection, ...request) => {
    const done = request.pop() as Done<unknown>;
    const write = (onResponse: Done<unknown>) =>
      api(name === 'Fetch' ? forFetching(connection) : connection, ...request, onResponse);
    watch.send(connection, write, name === 'Metadata' ? tolerant(done, watch) : done);
  };
  const send = repeater === undefined ? sendOnce : repeating(sendOnce, repeater);
  return Object.assign(send, api, { async: promisify(send) });
}

function repeating(send: Api, repeater: Repeater): Api {
  return (connection, ...request) => {
    const done = request.pop() as Done<unknown>;
    const sinceMs = repeater.elapsedMs();
    const onResponse: Done<unknown> = (error, response) => {
      const code = kafkaCode(error);
      if (code === null) return done(error, response);
      void repeater
        .shouldRepeat(code, repeater.elapsedMs() - sinceMs)
        .then((repeats) => (repeats ? send(connection, ...request, onResponse) : done(error, response)));
    };
    send(connection, ...request, onResponse);
  };
}

/** The client would fail a whole Metadata request because one partition has no leader. */
function tolerant(done: Done<unknown>, watch: BrokerWatch): Done<unknown> {
  return (error, response) => {
    const metadata: metadataV12.MetadataResponse | undefined =
      error instanceof ResponseError ? error.response : response;
    if (metadata) watch.onMetadata(metadata.brokers);
    if (!metadata || metadata.topics.some(({ errorCode }) => errorCode !== 0)) return done(error, response);
    done(null, metadata);
  };
}

/** The client writes the request, and the response is read without unpacking it. */
function forFetching(connection: Connection): Connection {
  const send = (...[key, version, write, , ...rest]: Parameters<Connection['send']>): void =>
    connection.send(key, version, write, readFetchResponse, ...rest);
  return { send } as Connection;
}

/** The library hides its timers, so `markAsOwn` knows them by a fraction of a millisecond. Node.js ignores it when it schedules them. */
function ownDelay(ms: number): number {
  return Math.trunc(ms) + 37 / 1024;
}
