/** Adapts a client of `@platformatic/kafka` to clusters that have ACLs, and brokers that are down or frozen. */

import {
  addPartitionsToTxnV3,
  apiVersionsV3,
  type Base,
  type Broker,
  type Connection,
  compressionsAlgorithms,
  kGetApi,
  kGetBootstrapConnection,
  MultipleErrors,
  type metadataV12,
  parseBroker,
  ResponseError,
} from '@platformatic/kafka';
import type { BrokerGroups } from 'threadkeeper/plugin';

/** How long a broker may take to respond before the next one is asked too. */
const HEAD_START_MS = 1000;

type Metadata = metadataV12.MetadataResponse;
type Done<Result> = (error: Error | null, result?: Result) => void;
type Api = (...request: unknown[]) => void;

export function adapt<Client extends Base>(client: Client, bootstrap: readonly string[]): Client {
  const configured = bootstrap.map((address) => parseBroker(address));
  let discovered: readonly Broker[] = [];
  let last: readonly Broker[] = [];
  const getApi = client[kGetApi].bind(client) as (name: string, done: Done<Api>) => void;
  return Object.assign(client, {
    [kGetApi](name: string, done: Done<unknown>): void {
      // Later versions are for brokers: they need the right ClusterAction.
      if (name === 'AddPartitionsToTxn') done(null, addPartitionsToTxnV3.api);
      else if (name !== 'Metadata') getApi(name, done);
      else {
        getApi(name, (error, api) => done(error, api && tolerant(api, ({ brokers }) => (discovered = brokers))));
      }
    },
    // The client would take the first broker that accepts a connection, and a frozen one does.
    [kGetBootstrapConnection](done: Done<Connection>): void {
      const brokers = new Map([...last, ...configured, ...discovered].map((one) => [`${one.host}:${one.port}`, one]));
      firstToRespond(client, [...brokers.values()]).then(
        ({ broker, connection }) => {
          last = [broker];
          done(null, connection);
        },
        (error: Error) => done(error),
      );
    },
  });
}

/** The client cannot read the frames in which Java writes snappy, nor zstd before Node.js 22.15. It has one table for all its readers. */
export function readAllCodecs({ decompress }: BrokerGroups): void {
  for (const codec of ['snappy', 'zstd'] as const) {
    const decompressSync = (data: Buffer | { readonly buffer: Buffer }): Buffer => {
      const { buffer, byteOffset, length } = decompress(codec, Buffer.isBuffer(data) ? data : data.buffer);
      return Buffer.from(buffer, byteOffset, length);
    };
    Object.assign(compressionsAlgorithms[codec], { decompressSync });
  }
}

/** The client would fail a whole Metadata request because one partition has no leader. */
function tolerant(api: Api, onMetadata: (metadata: Metadata) => void): Api {
  const send: Api = (...request) => {
    const done = request.pop() as Done<Metadata>;
    api(...request, (error: Error | null, response?: Metadata) => {
      const metadata: Metadata | undefined = error instanceof ResponseError ? error.response : response;
      if (!metadata || metadata.topics.some(({ errorCode }) => errorCode !== 0)) return done(error, response);
      onMetadata(metadata);
      done(null, metadata);
    });
  };
  return Object.assign(send, api);
}

/** Asks the brokers in order. The next one starts when this one has failed, or has had its head start. */
async function firstToRespond(client: Base, brokers: readonly Broker[]) {
  const attempts: Promise<{ readonly broker: Broker; readonly connection: Connection }>[] = [];
  for (const broker of brokers) {
    const attempt = client.connections.get(broker).then(async (connection) => {
      await apiVersionsV3.api.async(connection, 'threadkeeper', '1');
      return { broker, connection };
    });
    attempts.push(attempt);
    const hasResponded = await new Promise<boolean>((resolve) => {
      const timer = setTimeout(resolve, HEAD_START_MS, false);
      Promise.any(attempts).then(
        () => resolve(true),
        () => {}, // reported below
      );
      attempt.catch(() => resolve(false)).finally(() => clearTimeout(timer));
    });
    if (hasResponded) break;
  }
  return await Promise.any(attempts).catch(({ errors }: AggregateError) => {
    // The client calls methods that only its own errors have.
    throw new MultipleErrors('no broker responds', errors);
  });
}
