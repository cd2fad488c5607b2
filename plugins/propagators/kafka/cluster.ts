/**
 * One topic's view of a Kafka cluster: finds leaders and coordinators, and waits while brokers are unavailable. It shares
 * its connections and metadata with the app's other topics (link/cluster-link.ts).
 *
 * `@platformatic/kafka` implements the protocol. Its own retries are disabled, because they are bounded, silent and
 * cannot be cancelled. Here a failure is retried until it succeeds (`withRetries`), and logged once. That includes
 * rejections such as a missing ACL, which an operator can fix and which are not the event's fault. Only at startup is a
 * rejection an error, with advice on what to do.
 */

import { setMaxListeners } from 'node:events';
import type { Admin, createTopicsV7, describeGroupsV5 } from '@platformatic/kafka';
import { type BrokerGroups, backoffMs, isError, type StepContext } from 'threadkeeper/plugin';
import { EventTooLargeError } from '../../../core/events/envelope/event-size.ts';
import { KafkaClients, kafkaCode, METADATA_AGE_MS } from './client.ts';
import type { FetchedPartition, Unpacking } from './fetch-response.ts';
import { ClusterLink } from './link/cluster-link.ts';
import type { TopicFetch } from './link/joined-fetch.ts';
import { type TopicLayout, UnknownTopicError } from './link/metadata-cache.ts';
import type { FoundOffsets, OffsetQuery } from './link/offset-lookups.ts';
import type { KafkaOptions } from './options.ts';

/** By Kafka's error code. The client package's text for INVALID_PARTITIONS speaks of a number below 1. */
const GROWTH_REFUSALS: Readonly<Record<string, string>> = {
  TOPIC_AUTHORIZATION_FAILED: "allow the user to alter the topic, or use Kafka's tools",
  INVALID_PARTITIONS: 'it has got at least that many partitions meanwhile',
};

export { kafkaCode, type TopicLayout };

const BACKOFF = { delayMs: 5, maxDelayMs: 2000 };
/** Shorter waits are not reported: a leader that moves is ordinary. */
const REPORT_MS = 1000;

/** For `layout`: how soon new partitions, or the new id of a topic that was created again, are noticed. */
export const RECENT = { metadataMaxAge: 1000 };

/** Advice for each Kafka error that means a rejection. */
const REFUSALS: Readonly<Record<string, string>> = {
  SASL_AUTHENTICATION_FAILED: 'check username and password, or the token, in the option sasl',
  UNSUPPORTED_SASL_MECHANISM: 'choose another mechanism in the option sasl',
  ILLEGAL_SASL_STATE: 'the brokers expect no authentication: remove the option sasl',
  TOPIC_AUTHORIZATION_FAILED: 'allow the user to read and write the topic, and to create it if it is missing',
  GROUP_AUTHORIZATION_FAILED: 'allow the user to read with this consumer group',
  CLUSTER_AUTHORIZATION_FAILED: 'allow the user idempotent writes',
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED:
    'allow the user transactional ids that begin with threadkeeper, after any prefix',
  INVALID_TOPIC_EXCEPTION: 'use letters, digits, and . _ - in the name',
  INVALID_REPLICATION_FACTOR: 'set the option replicas to the number of brokers or less',
  INVALID_CONFIG: 'check the option settings',
  POLICY_VIOLATION: 'ask the administrator of the brokers for the policy',
};

/** By default, Kafka creates its own topics with this many replicas. A smaller cluster cannot, and then has no coordinators. */
const INTERNAL_REPLICAS = 3;
const INTERNAL_SETTINGS =
  'transaction.state.log.replication.factor, transaction.state.log.min.isr and offsets.topic.replication.factor';
const VALIDATE_TIMEOUT_MS = 10_000;
const TOPIC_RESOURCE = 2;
const BROKER_MESSAGE_MAX = 500;

/** The parent of the znodes that belong to a topic. */
export function znodesOf({ cluster, topicId }: TopicLayout): string {
  return `/threadkeeper/brokers/${cluster}/${topicId}`;
}

/** Partitions by the broker that leads them. */
export function leadersOf({ partitions }: TopicLayout, chosen: Iterable<number>): ReadonlyMap<number, number[]> {
  const leaders = new Map<number, number[]>();
  for (const partition of chosen) {
    const leader = partitions[partition]?.leader ?? -1;
    leaders.getOrInsert(leader, []).push(partition);
  }
  return leaders;
}

/** One request to a broker. */
export type CallBroker = <Request extends unknown[], Response>(
  name: string,
  node: number,
  request: Request,
) => Promise<Response>;

/** A permanent failure: retries cannot help. */
export class KafkaRefusal extends Error {
  override readonly name: string = 'KafkaRefusal';
  readonly retryable: boolean = false;
}

/** Whether another attempt would fail in the same way. */
export function isFinal(error: unknown): boolean {
  return error instanceof KafkaRefusal || error instanceof EventTooLargeError;
}

export class KafkaCluster {
  /** What precedes every name in Kafka. */
  readonly prefix: string;
  /** The topic's name in Kafka. The runtime knows it as `context.topic`. */
  readonly topic: string;
  readonly clients: KafkaClients;
  readonly context: StepContext;
  readonly unpacking: Unpacking;
  /** An address for the commands that messages suggest. */
  readonly broker: string;
  readonly #options: KafkaOptions;
  readonly #link: ClusterLink;
  /** Rejects each request that is under way. */
  readonly #requests = new Set<(reason: unknown) => void>();
  readonly #brokers: string;
  readonly #closing = new AbortController();
  /** Remembers the coordinator of each transactional id, until something fails. */
  readonly #coordinators = new Map<string, number>();
  /** The calls of `withRetries` that are under way, oldest first. */
  #waits = new Set<Wait>();
  /** What the log has said waits, with Kafka's errors. */
  readonly #reported = new Map<string, Set<string | null>>();
  /** What `status` shows, by its kind. */
  #health = new Map<string, string>();
  readonly #others: KafkaCluster[] = [];
  #hasStarted = false;
  #brokerCount = INTERNAL_REPLICAS;
  /** The ids of the cluster and of the topic, as a broker last reported them. */
  clusterId = '';
  topicId = '';
  /** The most that a broker has reported for this topic id. Null before the first response. */
  partitionCount: number | null = null;

  constructor(options: KafkaOptions, context: StepContext, { decompress }: Pick<BrokerGroups, 'decompress'>) {
    this.prefix = options.prefix ?? '';
    this.topic = this.prefix + context.topic;
    this.context = context;
    this.unpacking = { decompress, batchBytesMax: options.batchBytesMax };
    this.clients = new KafkaClients(options, context.directory);
    this.#brokers = this.clients.brokers.join(', ');
    this.broker = this.clients.brokers[0] ?? '';
    this.#options = options;
    this.#link = ClusterLink.acquire(context, this.clients);
    // Each partition that loads listens to it, so Node.js would warn of a leak from eleven partitions on.
    setMaxListeners(0, this.#closing.signal);
    this.forgetLeaders();
  }

  /** Connects to another topic for this one. Its waits and risks count as this one's, and it closes with this one at the latest. */
  beside(topic: string): KafkaCluster {
    this.signal.throwIfAborted();
    const other = new KafkaCluster(this.#options, { ...this.context, topic }, this.unpacking);
    other.#waits = this.#waits;
    other.#health = this.#health;
    other.#hasStarted = true;
    this.#others.push(other);
    return other;
  }

  /** Aborted when the topic closes. */
  get signal(): AbortSignal {
    return this.#closing.signal;
  }

  /** `status` shows the last one until the process ends. */
  reportLoss(partition: number, what: string): void {
    this.#degrade('loss', `${this.topic}/${partition}: ${what}`);
  }

  /** Reports a loss that can still be prevented. `status` shows each until the process ends. */
  reportRisk(detail: string): void {
    if (!this.#health.has(detail)) this.#degrade(detail, detail);
  }

  #degrade(kind: string, detail: string): void {
    this.#health.set(kind, detail);
    this.context.log.warn(detail);
    this.context.report?.({ state: 'degraded', detail: [...this.#health.values()].join('; ') });
  }

  /** @throws KafkaRefusal if the brokers are too old */
  async checkVersions(): Promise<void> {
    const fault = await this.#whileOpen(() => this.#link.versionFault());
    if (fault !== null) throw this.refusal(fault);
  }

  /** The partitions and their leaders. @param age  default: up to ten seconds */
  async layout(age: { readonly metadataMaxAge?: number; readonly forceUpdate?: boolean } = {}): Promise<TopicLayout> {
    const { metadata } = this.#link;
    if (age.forceUpdate) metadata.forget(this.topic);
    const layout = await this.#whileOpen(() => metadata.layout(this.topic, age.metadataMaxAge ?? METADATA_AGE_MS));
    const { topicId, partitions } = layout;
    this.partitionCount = Math.max(partitions.length, topicId === this.topicId ? (this.partitionCount ?? 0) : 0);
    [this.clusterId, this.topicId] = [layout.cluster, topicId];
    this.#brokerCount = metadata.brokers.size;
    return layout;
  }

  /** The topic's configs, with the brokers' defaults. Null if the ACLs hide them. */
  async configs(): Promise<Readonly<Record<string, string>> | null> {
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: this.topic, configurationKeys: null } as const];
    try {
      const [described] = await this.#admin((client) => client.describeConfigs({ resources }));
      const configs = described?.configs ?? [];
      return Object.fromEntries(configs.flatMap(({ name, value }) => (value == null ? [] : [[name, value]])));
    } catch (error) {
      if (isRefusal(kafkaCode(error))) return null;
      throw error;
    }
  }

  /** False also for a topic that the user may not see. */
  async hasTopic(name: string): Promise<boolean> {
    try {
      await this.#whileOpen(() => this.#link.metadata.lookUp(name));
      return true;
    } catch (error) {
      const code = kafkaCode(error);
      if (isUnknownTopic(error) || code === 'TOPIC_AUTHORIZATION_FAILED' || code === 'INVALID_TOPIC_EXCEPTION')
        return false;
      throw error;
    }
  }

  /** See `ExternalTopic.writeFault`. */
  async writeFault(signal: AbortSignal): Promise<string | null> {
    const ask = () => this.#whileOpen(() => this.#link.forbidsWrites(this.topic));
    if (!(await this.withRetries('an event', ask, { signal }))) return null;
    return `Kafka at ${this.#brokers} refuses (TOPIC_AUTHORIZATION_FAILED): allow the user to write ${this.topic}`;
  }

  async createTopic({ partitions, replicas, settings }: Pick<KafkaOptions, 'partitions' | 'replicas' | 'settings'>) {
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
    await this.#admin((client) =>
      client.createTopics({ topics: [this.topic], partitions: partitions ?? -1, replicas: replicas ?? -1, configs }),
    ).catch((error: unknown) => {
      if (kafkaCode(error) !== 'TOPIC_ALREADY_EXISTS') throw error;
    });
    this.forgetLeaders();
  }

  /** Asks for a dry run, which applies the cluster's ACLs and policy. @returns null unless the brokers refuse it */
  async whyNotCreated(name: string, options: KafkaOptions): Promise<string | null> {
    if (!options.create) return 'it does not exist or the ACLs hide it, and the option create is false';
    const topic = {
      name,
      numPartitions: options.partitions ?? -1,
      replicationFactor: options.replicas ?? -1,
      assignments: [],
      configs: Object.entries(options.settings).map(([config, value]) => ({ name: config, value })),
    };
    const request: createTopicsV7.CreateTopicsRequest = [[topic], VALIDATE_TIMEOUT_MS, true];
    try {
      await this.call('CreateTopics', await this.controller(), request);
      return null;
    } catch (error) {
      const code = kafkaCode(error);
      return isRefusal(code) || code === 'INVALID_PARTITIONS' ? `Kafka cannot create it: ${this.explain(error)}` : null;
    }
  }

  /** @throws KafkaRefusal */
  async addPartitions(count: number): Promise<void> {
    await this.#grow(count).catch((error: unknown) => {
      throw this.refusal(`cannot grow: ${GROWTH_REFUSALS[kafkaCode(error) ?? ''] ?? reasonOf(error)}`);
    });
  }

  /** Like `addPartitions`, but another process may be faster. @returns null unless the brokers refuse it @throws the client's error */
  async whyNotGrown(count: number): Promise<string | null> {
    try {
      await this.#grow(count);
    } catch (error) {
      const code = kafkaCode(error);
      if (isRefusal(code)) return `Kafka refuses to add them (${code})`;
      if (code !== 'INVALID_PARTITIONS') throw error;
      // A broker's own limit has the same code.
      if ((await this.layout({ forceUpdate: true })).partitions.length < count) return reasonOf(error);
    }
    return null;
  }

  async #grow(count: number): Promise<void> {
    const topics = [{ name: this.topic, count, assignments: null }];
    await this.#admin((client) => client.createPartitions({ topics }));
    this.forgetLeaders();
  }

  readonly call: CallBroker = (name, node, request) =>
    this.#whileOpen(() => this.#link.call(name, node, request, this.signal));

  /** The errors of single partitions are part of the result. */
  fetch(node: number, fetch: TopicFetch): Promise<readonly FetchedPartition[]> {
    return this.#whileOpen(() => this.#link.fetch(node, fetch, this.signal));
  }

  offsets(node: number, partitions: readonly number[], query: OffsetQuery): Promise<FoundOffsets> {
    return this.#whileOpen(() => this.#link.offsets(node, { topic: this.topic, partitions }, query));
  }

  #admin<Result>(request: (client: Admin) => Promise<Result>): Promise<Result> {
    return this.#whileOpen(() => this.#link.admin(request, this.signal));
  }

  /** The connections may outlive this topic, so its close has to end its requests. */
  #whileOpen<Result>(request: () => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.signal.throwIfAborted();
      void request()
        .then(resolve, reject)
        .then(() => this.#requests.delete(reject));
      this.#requests.add(reject);
    });
  }

  /** Returns the ids of all brokers. */
  async nodes(): Promise<readonly number[]> {
    const { brokers } = await this.#whileOpen(() => this.#link.metadata.renewBrokers());
    return brokers.map(({ nodeId }) => nodeId);
  }

  /** The node that creates topics. */
  async controller(): Promise<number> {
    return (await this.#whileOpen(() => this.#link.metadata.renewBrokers())).controllerId;
  }

  /** The node that coordinates a transactional id. */
  async coordinatorOf(transactionalId: string): Promise<number> {
    const known = this.#coordinators.get(transactionalId);
    if (known !== undefined) return known;
    const [found] = await this.#admin((client) =>
      client.findCoordinator({ keyType: TRANSACTION, keys: [transactionalId] }),
    );
    if (found === undefined) throw new Error(`Kafka returned no coordinator for ${transactionalId}`);
    this.#coordinators.set(transactionalId, found.nodeId);
    return found.nodeId;
  }

  async groupCoordinatorOf(groupId: string): Promise<number> {
    const [found] = await this.#admin((client) => client.findCoordinator({ keyType: GROUP, keys: [groupId] }));
    return found?.nodeId ?? -1;
  }

  /** A group that does not exist has no members. */
  async describeGroup(groupId: string): Promise<DescribedGroup> {
    const coordinator = await this.groupCoordinatorOf(groupId);
    const request: describeGroupsV5.DescribeGroupsRequest = [[groupId], false];
    const { groups } = await this.call<typeof request, describeGroupsV5.DescribeGroupsResponse>(
      'DescribeGroups',
      coordinator,
      request,
    );
    return { coordinator, state: groups[0]?.groupState, members: groups[0]?.members ?? [] };
  }

  /**
   * Repeats `act` until it succeeds, however long the brokers are unreachable or refuse it.
   * @param what  what waits, for the log and for `problem`
   * @throws KafkaRefusal if `act` throws one, or the brokers refuse the first attempt to open the topic; the signal's reason
   */
  async withRetries<Result>(
    what: string,
    act: () => Promise<Result>,
    { signal = this.signal, onFailure = () => {} }: RetryOptions = {},
  ): Promise<Result> {
    const { clock } = this.context;
    const throwIfAborted = (): void => {
      signal.throwIfAborted();
      this.signal.throwIfAborted();
    };
    // Created only after a failure, because both signals keep an entry for it as long as they live.
    let either = signal === this.signal ? signal : null;
    const wait: Wait = { what, sinceMs: clock.elapsedMs(), cause: null };
    this.#waits.add(wait);
    try {
      for (let failures = 1; ; failures += 1) {
        throwIfAborted();
        const isStart = !this.#hasStarted;
        this.#hasStarted = true;
        try {
          const result = await act();
          if (wait.cause !== null) this.#reportEnd(wait);
          return result;
        } catch (error) {
          throwIfAborted();
          if (isFinal(error) || (isStart && error instanceof TypeError)) throw error;
          if (isStart && isRefusal(kafkaCode(error))) throw this.refusal(this.explain(error));
          onFailure(error);
          this.#onFailure(wait, error);
        }
        either ??= AbortSignal.any([signal, this.signal]);
        await clock.wait(backoffMs(BACKOFF, failures), either);
      }
    } finally {
      this.#waits.delete(wait);
    }
  }

  /**
   * Why calls of `withRetries` for `what` wait; null: they don't.
   * @param silentMs  after this time, a request without a response counts too
   */
  problem(what: string, silentMs: number): string | null {
    const waits = [...this.#waits].filter((wait) => wait.what === what);
    const nowMs = this.context.clock.elapsedMs();
    const waitedMs = nowMs - (waits[0]?.sinceMs ?? nowMs);
    const cause = waits.find((wait) => wait.cause !== null)?.cause ?? (waitedMs < silentMs ? null : silence(waitedMs));
    return cause === null ? null : this.#describe(what, cause);
  }

  #onFailure(wait: Wait, error: unknown): void {
    const { clock, log } = this.context;
    const code = kafkaCode(error);
    // The previous transaction is still ending: leaders and coordinators have not moved.
    if (code !== 'CONCURRENT_TRANSACTIONS') this.forgetLeaders();
    if (!isRefusal(code) && clock.elapsedMs() - wait.sinceMs < REPORT_MS) return;
    wait.cause = this.explain(error);
    const codes = this.#reported.get(wait.what) ?? new Set();
    if (!codes.has(code)) log.warn(`topic ${this.topic}: ${this.#describe(wait.what, wait.cause)}`);
    this.#reported.set(wait.what, codes.add(code));
  }

  #reportEnd(ended: Wait): void {
    const isLast = [...this.#waits].every((wait) => wait === ended || wait.what !== ended.what || wait.cause === null);
    if (isLast && this.#reported.delete(ended.what)) this.context.log.info(`topic ${this.topic}: Kafka answers again`);
  }

  #describe(what: string, cause: string): string {
    return `${what} waits for Kafka at ${this.#brokers}: ${cause}`;
  }

  /** The next request looks up leaders and coordinators again. */
  forgetLeaders(): void {
    this.#link.metadata.forget(this.topic);
    this.#coordinators.clear();
  }

  /** The cause of a failure, with the next step if the brokers refuse. */
  explain(error: unknown): string {
    const code = kafkaCode(error);
    if (code === 'COORDINATOR_NOT_AVAILABLE' && this.#brokerCount < INTERNAL_REPLICAS) {
      const cause = `with fewer than ${INTERNAL_REPLICAS} brokers, Kafka cannot create its transaction log or its offsets topic by default`;
      return `it has no coordinator (${code}). If this lasts, set the brokers' ${INTERNAL_SETTINGS} to 1: ${cause}`;
    }
    if (!isRefusal(code)) return reasonOf(error);
    const said = brokerMessageIn(error);
    return `it refuses (${code}): ${REFUSALS[code]}${said === undefined ? '' : `. The broker says: ${said}`}`;
  }

  refusal(text: string): KafkaRefusal {
    return new KafkaRefusal(`topic ${this.topic} of Kafka at ${this.#brokers}: ${text}`);
  }

  async close(): Promise<void> {
    if (this.signal.aborted) return;
    this.#closing.abort(new Error(`topic ${this.topic} was closed`));
    for (const reject of this.#requests) reject(this.signal.reason);
    this.forgetLeaders();
    await Promise.all([this.#link.release(), ...this.#others.map((other) => other.close())]);
  }
}

interface DescribedGroup {
  readonly coordinator: number;
  readonly state: string | undefined;
  readonly members: describeGroupsV5.DescribeGroupsResponse['groups'][number]['members'];
}

interface RetryOptions {
  readonly signal?: AbortSignal;
  /** Called with each failure that is retried. */
  readonly onFailure?: (error: unknown) => void;
}

interface Wait {
  readonly what: string;
  readonly sinceMs: number;
  /** The cause of the last failure, once the wait is worth reporting. */
  cause: string | null;
}

/** The kinds of coordinators. */
const GROUP = 0;
const TRANSACTION = 1;

/** The cause of a wait in which nothing has failed. */
export function silence(waitedMs: number): string {
  return `no response for ${Math.round(waitedMs / 1000)} s`;
}

export function isUnknownTopic(error: unknown): boolean {
  return error instanceof UnknownTopicError;
}

export function isRefusal(code: string | null): code is string {
  return code !== null && Object.hasOwn(REFUSALS, code);
}

/** The broker's own words, such as the rule of its policy. The client's message has only a general text for the code. */
function brokerMessageIn(error: unknown): string | undefined {
  if (!isError(error)) return undefined;
  if ('serverErrorMessage' in error && error.serverErrorMessage)
    return String(error.serverErrorMessage).slice(0, BROKER_MESSAGE_MAX);
  const inner: readonly unknown[] = 'errors' in error && Array.isArray(error.errors) ? error.errors : [error.cause];
  return inner.map(brokerMessageIn).find((said) => said !== undefined);
}

function reasonOf(error: unknown): string {
  if (!isError(error)) return String(error);
  const inner: unknown = 'errors' in error && Array.isArray(error.errors) ? error.errors[0] : error.cause;
  return isError(inner) ? `${error.message} (${reasonOf(inner)})` : error.message;
}
