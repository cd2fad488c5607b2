/**
 * The connections and the metadata that an app's topics share, if they have the same brokers and the same login. It closes with the
 * last of those topics. A group's member has its own client, because a join blocks its connection until the rebalance ends.
 */

import { type Admin, type Broker, type fetchV17, type listOffsetsV9, ResponseError } from '@platformatic/kafka';
import type { Clock, StepContext } from 'threadkeeper/plugin';
import { apiOf, type KafkaClients, readMetadata, versionFault } from '../client.ts';
import type { FetchedPartition, FetchResponse } from '../fetch-response.ts';
import { ClientPool } from './client-pool.ts';
import { partOf, requestFor, type TopicFetch } from './joined-fetch.ts';
import { LongPolls, POLL_CONNECTIONS } from './long-polls.ts';
import { MetadataCache } from './metadata-cache.ts';
import { type FoundOffsets, OffsetLookups, type OffsetQuery, type TopicPartitions } from './offset-lookups.ts';

/** To each broker, at rest: for writes, the steps of commits, and reads that don't wait. */
const CALL_CONNECTIONS = 6;
/** To any broker, at rest: for creating and describing topics, and for finding coordinators. */
const ADMIN_CONNECTIONS = 2;
const TOPIC_AUTHORIZATION_FAILED = 29;
/** Bits of a topic's authorized operations (KIP-430). */
const MAY = { write: 1 << 4, describe: 1 << 8 };

/** By the signal that all topics of an app have in their context, and then by `KafkaClients.identity`. */
const LINKS = new WeakMap<AbortSignal, Map<string, ClusterLink>>();

interface BrokerLink {
  readonly calls: ClientPool<Admin>;
  readonly polls: LongPolls;
  /** By timestamp and isolation. */
  readonly edges: Map<string, OffsetLookups>;
}

export class ClusterLink {
  readonly metadata: MetadataCache;
  readonly #clock: Clock;
  readonly #clients: KafkaClients;
  /** Only asks for metadata and versions, so that no slow request can hide that a broker has left. */
  readonly #main: Admin;
  readonly #admins: ClientPool<Admin>;
  readonly #brokers = new Map<number, BrokerLink>();
  readonly #pools: ClientPool<Admin>[] = [];
  readonly #onClosed: () => void;
  #users = 0;

  /** Call `release` once for each call. */
  static acquire({ signal, clock }: StepContext, clients: KafkaClients): ClusterLink {
    const links = LINKS.get(signal) ?? new Map<string, ClusterLink>();
    const link = links.get(clients.identity) ?? new ClusterLink(clients, clock, () => links.delete(clients.identity));
    LINKS.set(signal, links.set(clients.identity, link));
    link.#users += 1;
    return link;
  }

  private constructor(clients: KafkaClients, clock: Clock, onClosed: () => void) {
    this.metadata = new MetadataCache(clock, (topics) => readMetadata(this.#main, topics));
    this.#clock = clock;
    this.#clients = clients;
    this.#onClosed = onClosed;
    this.#main = clients.admin();
    this.#admins = this.#addPool(ADMIN_CONNECTIONS);
  }

  versionFault(): Promise<string | null> {
    return versionFault(this.#main);
  }

  /** False also if the broker does not report the user's rights. One that does includes Describe, which this request needs. */
  async forbidsWrites(topic: string): Promise<boolean> {
    const [found] = (await readMetadata(this.#main, [topic], { withRights: true })).topics;
    if (found?.errorCode !== 0) return found?.errorCode === TOPIC_AUTHORIZATION_FAILED;
    return (found.topicAuthorizedOperations & (MAY.describe | MAY.write)) === MAY.describe;
  }

  /** Lends a client for a request that any broker takes. Here and below, a request is not sent once its signal is aborted. */
  admin<Result>(request: (client: Admin) => Promise<Result>, signal: AbortSignal): Promise<Result> {
    return this.#admins.use((client) => {
      signal.throwIfAborted();
      return request(client);
    });
  }

  call<Response>(name: string, node: number, request: unknown[], signal: AbortSignal): Promise<Response> {
    return this.#linkTo(node).calls.use((client) => this.#send(client, { name, node, request, signal }));
  }

  /** The errors of single partitions are part of the result. */
  async fetch(node: number, fetch: TopicFetch, signal: AbortSignal): Promise<readonly FetchedPartition[]> {
    if (fetch.maxWaitMs > 0) return await this.#linkTo(node).polls.fetch(fetch);
    const response = this.call<FetchResponse>('Fetch', node, requestFor([fetch], 0), signal);
    return partOf(await response.catch(withPartitionErrors), fetch);
  }

  async offsets(node: number, wanted: TopicPartitions, query: OffsetQuery): Promise<FoundOffsets> {
    const { calls, edges } = this.#linkTo(node);
    const send = (request: listOffsetsV9.ListOffsetsRequest) =>
      calls.use((client) =>
        this.#send<listOffsetsV9.ListOffsetsResponse>(client, { name: 'ListOffsets', node, request }).catch(responseIn),
      );
    const key = `${query.timestamp} ${query.isolation}`;
    const lookups = edges.get(key) ?? new OffsetLookups(query, send);
    // A search by time may read the disk, so no other lookup waits for it.
    if (query.timestamp < 0n) edges.set(key, lookups);
    return await lookups.find(wanted);
  }

  async release(): Promise<void> {
    this.#users -= 1;
    if (this.#users > 0) return;
    this.#onClosed();
    await Promise.all([this.#main, ...this.#pools].map((one) => one.close()));
  }

  #linkTo(node: number): BrokerLink {
    if (node < 0) throw new Error('the partition has no leader');
    const known = this.#brokers.get(node);
    if (known !== undefined) return known;
    const polling = this.#addPool(POLL_CONNECTIONS);
    const poll = (request: fetchV17.FetchRequest): Promise<FetchResponse> =>
      polling
        .use((client) => this.#send<FetchResponse>(client, { name: 'Fetch', node, request }))
        .catch(withPartitionErrors);
    const link = {
      calls: this.#addPool(CALL_CONNECTIONS),
      polls: new LongPolls(this.#clock, poll),
      edges: new Map<string, OffsetLookups>(),
    };
    this.#brokers.set(node, link);
    return link;
  }

  #addPool(size: number): ClientPool<Admin> {
    const pool = new ClientPool(size, () => this.#clients.beside(this.#main));
    this.#pools.push(pool);
    return pool;
  }

  async #send<Response>(client: Admin, { name, node, request, signal }: BrokerRequest): Promise<Response> {
    signal?.throwIfAborted();
    const broker = await this.#addressOf(node);
    const api = await apiOf<unknown[], Response>(this.#main, name);
    const connection = await client.connections.get(broker).catch((error: unknown) => {
      // The broker may have another address by now. The caller's next attempt reports a lasting problem.
      this.metadata.renewBrokers().catch(() => {});
      throw error;
    });
    signal?.throwIfAborted();
    return await api.async(connection, ...request);
  }

  async #addressOf(node: number): Promise<Broker> {
    if (!this.metadata.brokers.has(node)) await this.metadata.renewBrokers();
    const broker = this.metadata.brokers.get(node);
    if (broker === undefined) throw new Error(`there is no broker ${node}`);
    return broker;
  }
}

interface BrokerRequest {
  readonly name: string;
  readonly node: number;
  readonly request: unknown[];
  readonly signal?: AbortSignal;
}

/** This response has errors only for single partitions. */
function responseIn(error: unknown): listOffsetsV9.ListOffsetsResponse {
  if (error instanceof ResponseError) return error.response;
  throw error;
}

/** @throws the error, unless it concerns only single partitions */
function withPartitionErrors(error: unknown): FetchResponse {
  if (error instanceof ResponseError && error.response.errorCode === 0) return error.response;
  throw error;
}
