/**
 * Keeps a client from waiting for a broker that is frozen or cut off. Such a broker still accepts connections, and only the other brokers
 * know that it has left the cluster.
 */

import {
  type Base,
  type Broker,
  type Connection,
  createAPI,
  MultipleErrors,
  NetworkError,
  Writer,
} from '@platformatic/kafka';

/** How long a broker may take to respond before the others are asked. */
const PATIENCE_MS = 1000;
export const REQUEST_TIMEOUT_MS = 30_000;

export type Done<Result> = (error: Error | null, result?: Result) => void;
/** The arguments of a request end with its `Done`. */
export type Api = (connection: Connection, ...request: unknown[]) => void;

/** ApiVersions 3, whose response only has to come. The client's own codec would fail for a response with an error. */
const askForVersions = createAPI<[], null>(
  18,
  3,
  () => Writer.create().appendString('threadkeeper').appendString('1').appendTaggedFields(),
  () => null,
  true,
  false,
);

export class BrokerWatch {
  readonly #client: Base;
  readonly #configured: readonly Broker[];
  /** The brokers of the last metadata, and the addresses of all that were ever there. */
  #listed: readonly Broker[] = [];
  readonly #known = new Set<string>();
  /** The one that responded last. */
  #last: readonly Broker[] = [];
  /** Why connections were closed here. */
  readonly #dropped = new WeakMap<Connection, Error>();
  #isAsking = false;

  constructor(client: Base, configured: readonly Broker[]) {
    this.#client = client;
    this.#configured = configured;
  }

  onMetadata(brokers: readonly Broker[]): void {
    this.#listed = brokers;
    for (const broker of brokers) this.#known.add(addressOf(broker));
  }

  /** Sends a request. It fails, with all others of its connection, once it has timed out or its broker has left the cluster. */
  send(connection: Connection, write: (done: Done<unknown>) => void, done: Done<unknown>): void {
    let waitedMs = 0;
    const timer = setInterval(() => {
      waitedMs += PATIENCE_MS;
      if (waitedMs >= REQUEST_TIMEOUT_MS) this.#drop(connection, `has not responded for ${waitedMs / 1000} s`);
      else if (this.#hasLeft(connection)) this.#drop(connection, 'does not respond, and has left the cluster');
      else this.#askForBrokers();
    }, PATIENCE_MS).unref();
    write((error, response) => {
      clearInterval(timer);
      done(error && (this.#dropped.get(connection) ?? error), response);
    });
  }

  /** Asks the brokers in order. The next one starts when this one has failed, or is slow. */
  async firstToRespond(client: Base): Promise<Connection> {
    const brokers = new Map([...this.#last, ...this.#configured, ...this.#listed].map((one) => [addressOf(one), one]));
    const attempts: Promise<readonly [Broker, Connection]>[] = [];
    for (const broker of brokers.values()) {
      const attempt = this.#probe(client, broker);
      attempts.push(attempt);
      const hasResponded = await new Promise<boolean>((resolve) => {
        const timer = setTimeout(resolve, PATIENCE_MS, false);
        Promise.any(attempts).then(
          () => resolve(true),
          () => {}, // reported below
        );
        attempt.catch(() => resolve(false)).finally(() => clearTimeout(timer));
      });
      if (hasResponded) break;
    }
    const [broker, connection] = await Promise.any(attempts).catch(({ errors }: AggregateError) => {
      // The client calls methods that only its own errors have.
      throw new MultipleErrors('no broker responds', errors);
    });
    this.#last = [broker];
    return connection;
  }

  async #probe(client: Base, broker: Broker): Promise<readonly [Broker, Connection]> {
    const connection = await client.connections.get(broker);
    return await new Promise((resolve, reject) => {
      const write = (done: Done<unknown>) => askForVersions(connection, done);
      this.send(connection, write, (error) => (error ? reject(error) : resolve([broker, connection])));
    });
  }

  #hasLeft(connection: Connection): boolean {
    const address = addressOf(connection);
    return this.#known.has(address) && !this.#listed.some((broker) => addressOf(broker) === address);
  }

  #askForBrokers(): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.#client.metadata({ topics: [], forceUpdate: true }, () => (this.#isAsking = false));
  }

  #drop(connection: Connection, why: string): void {
    this.#dropped.set(connection, new NetworkError(`broker ${addressOf(connection)} ${why}`));
    connection.socket.destroy();
  }
}

function addressOf({ host, port }: Broker | Connection): string {
  return `${host}:${port}`;
}
