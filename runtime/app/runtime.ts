/**
 * The running process as one object: its ensemble, its pipelines and their API.
 *
 * `begin` creates the configured znodes and pipelines. `close` drains the pipelines, closes the clients' sessions, and
 * then syncs and stops the replicas.
 */

import { existsSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import type { DeadLetter } from '../../core/events/contracts.ts';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import type { WantedPipeline } from '../../core/events/plan/catalog.ts';
import { isReader } from '../../core/events/plan/config-shape.ts';
import type { RequestOptions } from '../../core/events/results/reply.ts';
import type { EventLogAccess } from '../../core/hooks/steps.ts';
import {
  type EventInitOf,
  type EventOf,
  type ReplyOf,
  readReply,
  type TopicRef,
  topicName,
  writeEvent,
  writeEvents,
} from '../../core/hooks/topic-definition.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { type PeerId, toPeerId } from '../../core/kit/ids.ts';
import { busAddressOf } from '../client/bus-client.ts';
import type { ClientOptions, ObservableClient, ZnodeState } from '../client/index.ts';
import { lastingClient } from '../client/lasting-client.ts';
import type { LocalClient } from '../client/local/local-client.ts';
import type { DiskStatus } from '../ensemble/admin/metrics/runtime-report.ts';
import type { KafkaController } from '../events/kafka-api/controller/kafka-controller.ts';
import type { Config, RunningConfig } from '../events/pipeline/base/config/pipeline-config.ts';
import type { Pipelines } from '../events/pipeline/pipelines.ts';
import type { RegistryServer } from '../events/registry/registry-server.ts';
import { backedUpReply } from '../events/shared/backed-up-reply.ts';
import type { ZnodesWithChildren } from '../events/shared/event-znodes.ts';
import { pipelineSeams, systemClock } from '../events/shared/seams.ts';
import { consume } from '../events/topics/consume/consume.ts';
import type { DeliveryOf, EventConsumer } from '../events/topics/consume/consumer.ts';
import {
  type ConsumeBatch,
  type ConsumeOptions,
  type ConsumeResult,
  type ConsumerOptions,
  type ConsumeWork,
  checkConsumerOptions,
} from '../events/topics/consume/consumer-options.ts';
import type { DeliverySource } from '../events/topics/consume/delivery-source.ts';
import type { MemberSource } from '../events/topics/consume/member-source.ts';
import { OpenConsumers } from '../events/topics/consume/open-consumers.ts';
import type { EventLog, TopicSummary } from '../events/topics/event-log.ts';
import type { BrokerLags } from '../events/topics/groups/broker-lags.ts';
import type { Log } from '../kit/logger.ts';
import { Observable } from '../kit/rxjs.ts';
import { sharedAbort } from '../kit/shared-abort.ts';
import type { TrustedClients } from './access/exposure.ts';
import { OwnZnodes } from './access/own-znodes.ts';
import type { ContinuousBackup } from './backup/continuous/continuous-backup.ts';
import type { MomentKeeper } from './backup/moment.ts';
import type { Comparison } from './catalog/comparison.ts';
import type { Forgotten, PipelineCatalog } from './catalog/pipeline-catalog.ts';
import type { LoadedConfig } from './config/load.ts';
import type { ConnectedEnsemble } from './connected-ensemble.ts';
import { CoordinatedOperations, LazyCoordinator } from './coordination/coordinated-operations.ts';
import type { Coordinator } from './coordination/coordinator.ts';
import type { RuntimeCoordination } from './coordination/runtime-coordination.ts';
import type { ZnodeHost } from './coordination/znode-host.ts';
import { restoreOf, storeDirectoryOf } from './data-directories.ts';
import type { Ensemble, EnsembleState, ReplicaConnections } from './ensemble.ts';
import { sessionsFolderOf } from './join/join-folder.ts';
import { type ClaimResponse, hasStoredPipelines, standInConfig } from './join/stand-in.ts';
import { jsonWarnings, storesJson } from './json-warnings.ts';
import type { LiveConfig } from './live-config/live-config.ts';
import type { TopicPlaces } from './move/topic-places.ts';
import type { ExternalTopics, OpenExternalTopic } from './observers/external-topics.ts';
import type { LogObservers } from './observers/log-observers.ts';
import type { EventsOptions } from './observers/typed-events.ts';
import { LocalCalls } from './operations/local-calls.ts';
import { PublishQueue, type Stored, storedUntil } from './operations/publish-queue.ts';
import type { FeedName, ItemOf, OperationName, ParamsOf, ResultOf } from './operations/table.ts';
import { OPERATIONS } from './operations/table.ts';
import type { AllProcesses } from './processes/all-processes.ts';
import { withAllWork } from './processes/combined-flows.ts';
import type { ProcessStatus } from './processes/process-reports.ts';
import type { Processes } from './processes/processes.ts';
import type { ReplicaPorts, RuntimeStatus } from './runtime-status.ts';

/** Client options, plus where reads are served. */
export interface RuntimeClientOptions extends ClientOptions {
  /**
   * `replica` reads from the replica that holds the session. `local` reads from a copy in the calling thread. Default
   * `replica`.
   */
  readonly reads?: 'replica' | 'local' | undefined;
}

export type { RuntimeStatus };

export type Connect = (options: ClientOptions) => ObservableClient;

/** Runs in a stop, after the pipelines and before the entry points close. @returns false if something did not end in time */
export type LastCalls = () => Promise<boolean>;

interface RuntimeParts {
  readonly ensemble: Ensemble | ConnectedEnsemble;
  /** Creates clients that connect over the bus or TCP. */
  readonly connect: Connect;
  readonly connectString: string;
  readonly observe: typeof import('./observe-runtime.ts');
  readonly inMemory: boolean;
  readonly log: Log;
  /** The identities that may use the runtime's own znodes. Null allows every client. */
  readonly trusted: TrustedClients | null;
  /** The web page and the control socket, closed once the pipelines have stopped. */
  readonly page: { close(): Promise<void> };
  readonly backup?: ContinuousBackup | undefined;
}

/** Ports that open after the ensemble is ready. */
export interface RunningPorts {
  /** The replicas' Kafka ports, in replica order. */
  readonly kafkaPorts: readonly number[];
  /** The URL of the schema registry. Absent if it has no port. */
  readonly registryUrl?: string;
}

/** How long `close` waits for pipelines that are still starting. */
const BEGIN_GRACE_MS = 5000;

/** Startup options that also apply to configuration files loaded later. */
export interface StartContext {
  /** Set it to false to run only the ensemble. Default true. */
  readonly pipelines?: boolean;
  readonly flags?: Readonly<Record<string, unknown>>;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  /** Called once all pipelines are created and all ports are open, right before the first event. */
  readonly onRunning?: (config: RunningConfig, ports: RunningPorts) => void | Promise<void>;
  /** Makes it a stand-in (join/stand-in.ts). Called when a guest with pipelines wants the data directory. */
  readonly onClaim?: (() => void) | undefined;
  /** Waits until the ensemble can be used. Default: no wait. */
  readonly whenReached?: (signal: AbortSignal) => Promise<void>;
}

/** A running ensemble with its pipelines, as `start` returns it. */
export class Runtime extends CoordinatedOperations {
  /** `host:port,…` of all replicas, for any ZooKeeper client. */
  readonly connectString: string;
  /** Emits the ensemble's current state, then each change. Hot. Completes on close and never errors. */
  readonly state$: Observable<EnsembleState>;
  /** @internal Null: no other process shares the pipelines. */
  allProcesses: AllProcesses | null = null;
  /** @internal Those of other processes too. */
  readonly consumers = new OpenConsumers();
  /** @internal */
  readonly warn = (text: string): void => this.#log('warn', text);
  /** @internal Present with `backup.acknowledge`. Every call that changes data awaits it before it responds (E146). */
  readonly untilBackedUp: ((timeoutMs?: number) => Promise<void>) | undefined;
  /** @internal */
  readonly publishes = new PublishQueue((topic, events) => this.store(topic, events));
  readonly #ensemble: Ensemble | ConnectedEnsemble;
  readonly #deleted: AbortSignal | undefined;
  readonly #connect: Connect;
  /** The client for the runtime's own requests. */
  readonly #ownClient: () => ObservableClient;
  readonly #own: OwnZnodes;
  readonly #openEventLog: (ensemble: Ensemble) => Promise<EventLog>;
  #eventLog: Promise<EventLog> | null = null;
  #brokerLags: BrokerLags | null = null;
  #openLog: EventLog | null = null;
  #storeDisk: (() => DiskStatus | null) | undefined;
  #kafka: KafkaController | null = null;
  #registry: RegistryServer | null = null;
  readonly #clients = new Set<ObservableClient>();
  #pipelines: Pipelines | null = null;
  /** Configured, but left to another process. */
  #otherPipelines: Config['pipelines'] = [];
  #liveConfig: LiveConfig | null = null;
  #catalog: PipelineCatalog | null = null;
  #places: TopicPlaces | null = null;
  /** Null: no other process shares the pipelines. */
  #processes: Processes | null = null;
  readonly #ending = sharedAbort();
  #beginning: Promise<boolean> = Promise.resolve(true);
  readonly #log: Log;
  readonly #calls = new LocalCalls((text) => this.#log('warn', text));
  readonly #entryPoints: RuntimeParts['page'][];
  readonly #backup: ContinuousBackup | undefined;
  readonly #keepsBacklog: boolean;
  readonly #observe: RuntimeParts['observe'];
  readonly #logObservers: LogObservers;
  readonly #externalTopics: ExternalTopics;
  readonly #warnOfJson: ReturnType<typeof jsonWarnings>;
  #coordination: Promise<RuntimeCoordination> | null = null;
  readonly #coordinator = new LazyCoordinator(() => ({
    perform: (name, params) => this.perform(name, params),
    observe: (name, params) => this.observe(name, params),
    isHost: () => true,
    openRecipes: async () => (await this.coordination()).openRecipes(),
    pipelines: () => this.#pipelines?.config.pipelines ?? [],
    seams: this.seams,
  }));
  #lastCalls: LastCalls | undefined;
  /** Set once a stop has ended the pipelines. */
  #hasEnded = false;
  #closing: Promise<boolean> | null = null;
  readonly #endState: () => void;
  #onClaim: StartContext['onClaim'];
  #hasWorkersData = false;
  /** Set by `windDown`. */
  #hasReaders: (() => boolean) | null = null;

  /** @internal Use `start`. */
  constructor({ ensemble, connect, connectString, observe, inMemory, log, page, trusted, backup }: RuntimeParts) {
    super();
    this.#ensemble = ensemble;
    this.#deleted = isHere(ensemble) ? ensemble.deleted : undefined;
    this.#log = log;
    this.hostLog = log;
    this.#entryPoints = [page];
    this.#backup = backup;
    this.untilBackedUp = backup?.acknowledges ? (timeoutMs) => backup.untilSafe(timeoutMs) : undefined;
    this.#keepsBacklog = !inMemory;
    this.#observe = observe;
    this.#logObservers = new observe.LogObservers();
    this.#externalTopics = new observe.ExternalTopics();
    this.#warnOfJson = jsonWarnings(log, (topic) => storesJson(this.#pipelines, topic));
    this.#own = new OwnZnodes({ trusted, client: () => this.#ownClient(), signal: this.#ending.signal, log });
    this.#openEventLog = async (replicas) => {
      const [{ openEventLog }, { clientZnodes }, { openingMoves }] = await Promise.all([
        import('../events/topics/open-event-log.ts'),
        import('../events/shared/client-znodes.ts'),
        import('../events/move/stored-moves.ts'),
        this.#own.claim(),
      ]);
      const znodes = clientZnodes(() => this.#clientForCommits());
      const moves = await openingMoves(znodes, log, this.#ending.signal);
      const firstOffset = restoreOf(replicas.config)?.firstOffset;
      const directories = replicas.config;
      const eventLog = await openEventLog({
        ensemble: replicas,
        inMemory,
        directories,
        log,
        znodes,
        firstOffset,
        isStandIn: this.#onClaim !== undefined,
      });
      await eventLog.followMoves(moves);
      eventLog.upkeep.start((topic) => this.#readersOf(topic));
      return eventLog;
    };
    this.#connect = connect;
    this.#ownClient = lastingClient(() => this.client());
    this.connectString = connectString;
    const { state$, end } = observe.observeEnsemble(ensemble);
    this.state$ = state$;
    this.#endState = end;
    this.onDeleted(() => this.#abandon());
  }

  /** @internal Calls the listener if the data directory is deleted. The runtime then closes itself. */
  onDeleted(listener: (cause: unknown) => void): void {
    const deleted = this.#deleted;
    if (deleted?.aborted) listener(deleted.reason);
    else deleted?.addEventListener('abort', () => listener(deleted.reason));
  }

  get clientPorts(): readonly number[] {
    return this.#ensemble.clientPorts;
  }

  /** The URL of the schema registry, for Confluent clients. Null unless `ensemble.registryPort` is set. */
  get registryUrl(): string | null {
    return this.#registry?.url ?? null;
  }

  get state(): EnsembleState {
    return this.#ensemble.state;
  }

  /**
   * Creates a client with its own session. It connects over the in-process bus, or over TCP to an external ensemble,
   * and closes with the runtime. With `reads: 'local'`, reads are served in this thread, and `peek` reads
   * synchronously; see `LocalClient` for the guarantees. The first local client starts an observer, and the promise
   * resolves once the observer has the tree.
   */
  client(options: RuntimeClientOptions & { readonly reads: 'local' }): Promise<LocalClient>;
  client(options?: RuntimeClientOptions & { readonly reads?: 'replica' | undefined }): ObservableClient;
  client({ reads, ...given }: RuntimeClientOptions = {}): ObservableClient | Promise<LocalClient> {
    const options = { ...given, aclProvider: (path: string) => this.#own.aclOf(path) ?? given.aclProvider?.(path) };
    if (reads === 'local') return this.#connectLocally(options);
    return this.#closedAtEnd(this.#connect(options));
  }

  /** @internal */
  protected override watchPath(path: string): Observable<ZnodeState> {
    return new Observable((subscriber) => this.#ownClient().watch$(path).subscribe(subscriber));
  }

  /** @internal */
  protected coordinator(): Promise<Coordinator> {
    return this.#coordinator.load();
  }

  /** @internal What it serves to the coordinators of all processes. */
  coordination(): Promise<RuntimeCoordination> {
    this.#coordination ??= import('./coordination/runtime-coordination.ts').then(
      ({ RuntimeCoordination }) =>
        new RuntimeCoordination({
          ensemble: this.#ensemble,
          connect: (options) => this.#closedAtEnd(this.#connect(options)),
          ownClient: this.#ownClient,
          hasEnded: () => this.#hasEnded,
          log: this.seams.log,
        }),
    );
    return this.#coordination;
  }

  /** @internal */
  async znodeHost(): Promise<ZnodeHost> {
    return (await this.coordination()).znodes;
  }

  /**
   * The running pipelines: pause, resume, drain, parked events, dead letters, redrive.
   * @throws RangeError if the pipelines have not started
   */
  get pipelines(): Pipelines {
    if (this.#pipelines === null) throw new RangeError('the runtime was started without pipelines');
    return this.#pipelines;
  }

  /**
   * Changes the configuration while events flow: plan, apply, history, rollback.
   * @throws RangeError if the runtime was started without pipelines
   */
  get liveConfig(): LiveConfig {
    if (this.#liveConfig === null) throw new RangeError('the runtime was started without pipelines');
    return this.#liveConfig;
  }

  /**
   * Observes the events published to a pipeline's topic from now on, in order within each partition. Hot, without
   * replay. Completes on close. Missed events are reported as a gap.
   * @throws RangeError for an unknown topic
   */
  events<Topic extends TopicRef>(topic: Topic, options: EventsOptions = {}): Observable<EventOf<Topic>> {
    const { pipelines } = this;
    const name = topicName(topic);
    const published$ = pipelines.events(name);
    const logged = this.#logObservers.topic(name);
    const external = this.#external(name);
    const source =
      logged === undefined || (logged.settings.dedupeMs === 0 && pipelines.config.ensemble.kafkaPort === null)
        ? external === null
          ? published$
          : this.#externalTopics.observe(external)
        : this.#logObservers.observe({
            topic: logged,
            open: async () => await (await this.eventLog()).openTopic(name),
            decode: (deliveries) => pipelines.decode(name, deliveries),
            life$: published$,
          });
    return this.#observe.typedEvents(source, { ...options, topic, warn: (text) => this.#log('warn', text) });
  }

  /**
   * Publishes one or more events, and resolves once the topic's propagator has accepted them. A topic in the event log
   * needs no pipeline.
   * @throws RangeError for an unknown topic
   * @throws PublishRefusedError if a durable topic's disk is full. The error lists the events to resend.
   * @throws EventDataError if data does not match the topic's definition. Nothing is published.
   */
  publish<Topic extends TopicRef>(
    topic: Topic,
    events: EventInitOf<Topic> | readonly EventInitOf<Topic>[],
  ): Promise<void> {
    return this.publishes.publish(topic, events);
  }

  /** @internal For a publish that has passed a queue. */
  async store(topic: TopicRef, events: EventInit | readonly EventInit[]): Promise<Stored> {
    this.#deleted?.throwIfAborted();
    const name = topicName(topic);
    const writing = writeEvents(topic, events);
    const written = writing instanceof Promise ? await writing : writing;
    if (this.#pipelines?.hasTopic(name) === true) await this.#pipelines.publish(name, written);
    else await this.#publishWithoutPipeline(name, written);
    // The backup has no topics in memory or on Kafka.
    if (this.untilBackedUp === undefined || !this.isInEventLog(name)) return undefined;
    return storedUntil(this.untilBackedUp());
  }

  async #publishWithoutPipeline(name: string, written: readonly EventInit[]): Promise<void> {
    const toLog = (): Promise<void> => this.#publishToLog(name, written);
    await (this.#catalog?.publish(name, written, toLog) ?? toLog());
    this.#warnOfJson(name, written);
  }

  async #publishToLog(name: string, events: readonly EventInit[]): Promise<void> {
    if (!this.hasEventLog) throw new RangeError(`there is no topic ${name}: declare it in "topics"`);
    const eventLog = await this.eventLog();
    await eventLog.publish(name, events).catch(async (error: unknown) => {
      if (!(error instanceof RangeError) || !this.awaitsWorker || (await eventLog.findTopic(name)) !== null)
        throw error;
      throw new RangeError(`there is no topic ${name}, and no worker runs: start it, or declare the topic in "topics"`);
    });
  }

  /**
   * Publishes one event, and resolves with the handler's `reply` once it is committed. Resolves with undefined if the
   * handler returns no reply. It can also throw the errors of `publish`.
   * @throws RequestError, with the reason, if there is no reply
   * @throws RangeError if no pipeline handles the topic, or if several do and `pipeline` is not set
   */
  async request<Topic extends TopicRef>(
    topic: Topic,
    event: EventInitOf<Topic>,
    options: RequestOptions = {},
  ): Promise<ReplyOf<Topic>> {
    this.#deleted?.throwIfAborted();
    const writing = writeEvent(topic, event);
    const written = writing instanceof Promise ? await writing : writing;
    const name = topicName(topic);
    const ask = () => backedUpReply(this.pipelines.request(name, written, options), options, this.untilBackedUp);
    return await readReply(topic, await this.publishes.after(ask, name));
  }

  /**
   * The durable event log, with its topics, groups and placement. It loads on first use and closes with the runtime.
   * @throws RangeError with an external ensemble (`ensemble.connect`)
   */
  async eventLog(): Promise<EventLog> {
    const replicas = this.#replicas;
    this.#eventLog ??= this.#openEventLog(replicas).then((log) => {
      this.#openLog = log;
      return log;
    });
    return await this.#eventLog;
  }

  /** @internal Whether the configuration has taken effect: topics have their propagators and schemas. */
  get hasStarted(): boolean {
    return this.#pipelines !== null;
  }

  /** Whether `stop` or `close` has been called, or the data directory was deleted. */
  get isStopping(): boolean {
    return this.consumers.isEnding || this.refusesCalls;
  }

  /** @internal Whether a stop leaves calls to the next process. It serves them while consumers finish, whose work may make some. */
  get refusesCalls(): boolean {
    return this.#ending.signal.aborted;
  }

  /** @internal Whether the process has an event log, which needs replicas in this process. */
  get hasEventLog(): boolean {
    return isHere(this.#ensemble);
  }

  /** @internal Whether `publish` sends this topic's events to the event log. */
  isInEventLog(topic: string): boolean {
    return this.#pipelines?.hasTopic(topic) === true ? this.#logObservers.topic(topic) !== undefined : this.hasEventLog;
  }

  /** The topics of the durable event log, by name. */
  async topics(): Promise<readonly TopicSummary[]> {
    return this.hasEventLog ? await (await this.eventLog()).topics() : [];
  }

  /**
   * Calls `work` for each event of a topic of the event log or of Kafka, and emits what it returns. An event is committed when its
   * work has ended, and each key's events run in order. Cold: each subscription is a member of the group.
   *
   * A rejection is logged and becomes the observable's error; the next subscription gets that event again. After a rejection or an
   * unsubscribe, and in a stop, running work ends and is committed first. A stop completes the observable.
   * @throws TypeError or RangeError for invalid options
   */
  consume<Topic extends TopicRef, Result, Batch extends ConsumeBatch | undefined = undefined>(
    topic: Topic,
    options: ConsumeOptions<Batch>,
    work: ConsumeWork<Topic, Batch, Result>,
  ): Observable<ConsumeResult<Result>> {
    const join = (name: string, given: ConsumerOptions) => this.joinGroup(name, given);
    return consume({ consumers: this.consumers, clock: systemClock, join, warn: this.warn }, topic, options, work);
  }

  /**
   * Consumes a topic of the event log or of Kafka as a member of a group, as an async iterable or an observable. Members share the
   * partitions. Delivery is at least once: see `EventConsumer`.
   * @throws RangeError for an unknown topic, and under `strict` for the group of a pipeline that reads the topic
   */
  async consumer<Topic extends TopicRef, Ack extends 'auto' | 'manual' = 'auto'>(
    topic: Topic,
    options: ConsumerOptions & { readonly ack?: Ack },
  ): Promise<EventConsumer<DeliveryOf<Topic, Ack>>> {
    checkConsumerOptions(options);
    const { EventConsumer } = await import('../events/topics/consume/consumer.ts');
    const source = await this.joinGroup(topicName(topic), options);
    return new EventConsumer({ source, topic, options, consumers: this.consumers, warn: this.warn });
  }

  /** @internal @throws RangeError, as `consumer` does */
  async joinGroup(topic: string, options: ConsumerOptions): Promise<DeliverySource> {
    this.#checkGroup(topic, options.group);
    const member = await this.#joinAsMember(topic, options);
    this.#places?.addConsumer(`consumer ${options.group} of topic ${topic}`, member);
    return member;
  }

  async #joinAsMember(topic: string, options: ConsumerOptions): Promise<MemberSource> {
    const external = this.#external(topic);
    if (external !== null) return await this.#externalTopics.join(external, options);
    const [{ joinAsSource }, log] = await Promise.all([
      import('../events/topics/consume/member-source.ts'),
      this.eventLog(),
    ]);
    return await joinAsSource(log, topic, options, (pulled) => this.#pipelines?.decode(topic, pulled) ?? pulled);
  }

  /**
   * Deletes what a removed pipeline has left: offsets, state, timers, waiting events, dead letters, checkpoint, pause and names. A
   * pipeline that is still configured loses only what it has left on topics that it no longer reads.
   * @returns what it deletes, or with `dryRun` would delete
   * @throws RangeError for a name that is unknown or in use
   */
  async forget(
    pipeline: string,
    { dryRun = false }: { readonly dryRun?: boolean } = {},
  ): Promise<readonly Forgotten[]> {
    return await this.pipelines.betweenReloads(() => this.#startedCatalog.forget(pipeline, { dryRun }));
  }

  /** @internal Used by `threadkeeper config lint`. */
  async compare(pipelines: readonly WantedPipeline[]): Promise<Comparison> {
    return await this.#startedCatalog.compare(pipelines);
  }

  async deadLetters(pipeline?: string): Promise<readonly DeadLetter[]> {
    return await this.perform('deadLetters', { pipeline });
  }

  /** The status of the replicas, the pipelines and the plugins. */
  async status(): Promise<RuntimeStatus> {
    const processes = await this.processes();
    if (processes.length > 0) await this.#catalog?.dropForgotten();
    const leftBehind = (await this.#catalog?.findings()) ?? [];
    const invalidZnodes = (await (await this.#coordination)?.znodes.invalid()) ?? [];
    const ensemble = this.#ensemble;
    const damaged = this.#openLog?.damaged() ?? [];
    const disk = this.#openLog?.upkeep.disk?.status ?? this.#storeDisk?.();
    // Each process measures for its report.
    if (this.allProcesses === null) await this.#pipelines?.measureWork();
    const { pipelines = [], topics = [], ...rest } = this.#pipelines?.status() ?? {};
    return {
      ...(isHere(ensemble) ? {} : { connection: ensemble.connection }),
      replicas: (isHere(ensemble) ? await ensemble.inspect() : []).map((status) => ({
        ...status,
        ...this.#portsOf(status.id),
      })),
      ...(disk && { disk }),
      pipelines: { ...rest, pipelines: pipelines.map((one) => withAllWork(one, processes)), topics },
      ...(isHere(ensemble) ? {} : { processes }),
      ...(damaged.length === 0 ? {} : { damaged }),
      ...(this.awaitsWorker && this.#hasWorkersData ? { awaitsWorker: true } : {}),
      ...(leftBehind.length === 0 ? {} : { leftBehind }),
      ...(invalidZnodes.length === 0 ? {} : { invalidZnodes }),
      ...(this.#backup === undefined ? {} : { backup: this.#backup.status }),
      plugins: (await this.#pipelines?.health()) ?? [],
    };
  }

  /** @internal The clients of each replica in this process, at most `max` per replica. */
  async connections(max: number): Promise<readonly ReplicaConnections[]> {
    return isHere(this.#ensemble) ? await this.#ensemble.connections(max) : [];
  }

  /** @internal The sessions that watch a znode or its children on the replicas in this process. */
  async watchers(path: string): Promise<readonly string[]> {
    return isHere(this.#ensemble) ? await this.#ensemble.watchers(path) : [];
  }

  /**
   * The status of all processes that share this configuration on an external ensemble, including this one. Empty if the
   * replicas run in this process, or while the ensemble is unreachable.
   */
  async processes(): Promise<readonly ProcessStatus[]> {
    return (await this.allProcesses?.status().catch(() => null)) ?? [];
  }

  /** @internal Used by backups. @throws RangeError with an external ensemble; BackupError with an in-memory one */
  async momentKeeper(): Promise<MomentKeeper> {
    const { config, supervisor } = this.#replicas;
    const [{ MomentKeeper }, eventLog] = await Promise.all([import('./backup/moment.ts'), this.eventLog()]);
    return new MomentKeeper({ config, supervisor, eventLog, connect: () => this.client() });
  }

  /** @internal Used by `joinRuntime`. The entry point closes once the pipelines have stopped. */
  addEntryPoint(entryPoint: RuntimeParts['page']): void {
    this.#entryPoints.push(entryPoint);
  }

  /** @internal Used by `joinRuntime`: the next owner continues the backup, so the stop keeps its lease and sends no last moment. */
  handOverBackup(hasGuests = async () => true): void {
    this.#backup?.handOver(hasGuests);
  }

  /** @internal Whether it is a stand-in in a data directory, where calls for pipelines wait for a worker. */
  get awaitsWorker(): boolean {
    const isShared = this.hasEventLog && this.#keepsBacklog;
    return isShared && this.#onClaim !== undefined && this.#pipelines?.config.pipelines.length === 0;
  }

  /** @internal Whether it is a stand-in, and pipelines have run here before. */
  get hasWorkersData(): boolean {
    return this.#hasWorkersData;
  }

  /** @internal A guest with pipelines wants the data directory. */
  claim(): ClaimResponse {
    if (this.pipelines.config.pipelines.length > 0) return 'has-pipelines';
    this.#onClaim?.();
    return this.#onClaim === undefined ? 'keeps' : 'hands-over';
  }

  /** @internal See lifecycle/wind-down.ts. An ensemble in memory would lose its backlog, so it continues. */
  windDown(hasReaders: () => boolean): void {
    if (!this.#keepsBacklog) return;
    this.#hasReaders = hasReaders;
    this.#pipelines?.windDown(hasReaders);
  }

  /** @internal Used by `threadkeeper events move`. @throws RangeError before the start */
  get places(): TopicPlaces {
    if (this.#places === null) throw new RangeError('the runtime has not started yet');
    return this.#places;
  }

  /** Fault injection: kills a replica's thread to simulate a crash. @returns the replica's number */
  async killReplica(which: number | 'leader'): Promise<number> {
    const replica = this.#replicaOf(which);
    await this.#replicas.kill(replica);
    return replica;
  }

  /** Fault injection: blocks a replica's thread for `ms`. */
  async freezeReplica(which: number | 'leader', ms: number): Promise<void> {
    await this.#replicas.freeze(this.#replicaOf(which), ms);
  }

  /** Handles the backlog for up to `stopTimeoutMs`, lets running events finish, and closes everything. Idempotent. */
  async close(): Promise<void> {
    this.#closing ??= this.#close('drain');
    await this.#closing;
  }

  /**
   * Like `close`, but finishes only running events and accepted requests: durable topics keep their backlog for the next
   * start. Use it on SIGTERM.
   * @returns false if an event or a generator did not finish within `stopTimeoutMs`, if the backup lacks the last moment,
   *   or if the data directory was deleted
   */
  stop(): Promise<boolean> {
    this.#closing ??= this.#close(this.#keepsBacklog ? 'stop' : 'drain');
    return this.#closing;
  }

  /** @internal Used by `joinRuntime`. Like `stop`. */
  stopAfter(lastCalls: LastCalls | undefined): Promise<boolean> {
    this.#lastCalls = lastCalls;
    return this.stop();
  }

  /** @internal Creates the configured znodes and pipelines. `openOn` calls it once. A failure closes the runtime. */
  async begin(loaded: LoadedConfig, options: StartContext): Promise<void> {
    const beginning = this.#begin(loaded, options);
    this.#beginning = Promise.allSettled([beginning]).then(() => true);
    try {
      await beginning;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** @internal */
  protected async perform<Name extends OperationName>(
    name: Name,
    params: ParamsOf<Name>,
    signal?: AbortSignal,
  ): Promise<ResultOf<Name>> {
    this.#deleted?.throwIfAborted();
    const run = () => this.#calls.perform(name, params, this, signal);
    return await (OPERATIONS[name].followsPublishes === true ? this.publishes.after(run) : run());
  }

  /** @internal */
  protected observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>> {
    return this.#calls.observe(name, params, this);
  }

  async #begin(loaded: LoadedConfig, begin: StartContext): Promise<void> {
    await begin.whenReached?.(this.#ending.signal);
    // That ends the sessions of a process that has died here.
    if (this.hasEventLog && existsSync(sessionsFolderOf(loaded.config.ensemble.dataDir))) await this.coordination();
    const { clientZnodes, seedZnodes } = await import('../events/shared/client-znodes.ts');
    const seed = (znodes: Readonly<Record<string, string>>): Promise<void> =>
      seedZnodes(this.#ownClient, znodes, this.#ending.signal);
    const { plugins, topics, pipelines: configured } = loaded.config;
    const isPlain = isHere(this.#ensemble) && configured.length + plugins.length + Object.keys(topics).length === 0;
    this.#onClaim = begin.onClaim;
    await (isPlain || begin.pipelines === false ? this.#own.claimExisting() : this.#own.claim());
    await seed(loaded.config.znodes);
    if (this.#backup !== undefined) {
      // A stop could no longer open it for the last moment.
      await this.eventLog();
      this.#backup.begin(() => this.momentKeeper());
    }
    const znodes = clientZnodes(() => this.#clientForCommits(), this.#log);
    this.#hasWorkersData =
      begin.onClaim !== undefined && (await hasStoredPipelines(znodes, this.#log, this.#ending.signal));
    const wantsPipelines = begin.pipelines !== false && !this.#hasWorkersData;
    // Before `ready`: after it, clients may use up the file descriptors.
    const live = wantsPipelines ? await import('./live-config/live-config.ts') : null;
    if (wantsPipelines) await this.#watchStoreDisk(loaded.config.ensemble);
    const pipelines = await this.#startPipelines(loaded, { ...begin, pipelines: wantsPipelines }, znodes);
    if (live === null) return;
    const { flags = {}, env, cwd } = begin;
    const processes = this.#processes;
    const liveConfig = await live.openLiveConfig({
      pipelines,
      znodes,
      own: this.#own,
      loaded,
      start: { flags, env, cwd },
      seed,
      log: this.#log,
      isShared: processes !== null,
      onReload: async () => {
        processes?.update();
        await this.places.follow(pipelines);
      },
      signal: this.#ending.signal,
    });
    this.#liveConfig = liveConfig;
    processes?.share({ pipelines, liveConfig });
  }

  async #watchStoreDisk(config: Config['ensemble']): Promise<void> {
    const storeDir = storeDirectoryOf(config);
    if (storeDir === null) return;
    const { watchStoreDisk } = await import('./store-disk.ts');
    const directories = this.hasEventLog ? this.#replicas.config : { dataDir: storeDir, storeDir, servers: [] };
    const isNeeded = (): boolean =>
      this.#eventLog === null &&
      this.#pipelines?.config.pipelines.some(({ topic }) => this.#pipelines?.externalTopic(topic)) === true;
    this.#storeDisk = watchStoreDisk(directories, { isNeeded, log: this.#log, signal: this.#ending.signal });
  }

  async #startPipelines(
    loaded: LoadedConfig,
    { pipelines: wantsPipelines = true, onRunning }: StartContext,
    znodes: ZnodesWithChildren,
  ): Promise<Pipelines> {
    const { config: whole, directory, file } = loaded;
    const [{ startPipelines }, { clientTree }, { TopicPlaces }, { EventLogTopics }] = await Promise.all([
      import('../events/pipeline/pipelines.ts'),
      import('../events/shared/tree-access/client-tree.ts'),
      import('./move/topic-places.ts'),
      import('./local-topics.ts'),
      // `close` needs this module; loading it then could fail for lack of file descriptors.
      import('../kit/bus/control.ts'),
    ]);
    if (!wantsPipelines) this.#otherPipelines = whole.pipelines;
    const idle = this.#onClaim
      ? await standInConfig(loaded)
      : { ...whole, propagator: null, topics: {}, pipelines: [] };
    const config = wantsPipelines ? whole : idle;
    const places = new TopicPlaces({
      znodes,
      eventLog: this.hasEventLog ? () => this.eventLog() : null,
      origin: file ?? 'the configuration',
      log: this.#log,
      signal: this.#ending.signal,
    });
    this.#places = places;
    await places.check(config, 'start');
    const processes = wantsPipelines ? await this.#joinOthers(config.ensemble.name, znodes) : null;
    const localTopics = new EventLogTopics({
      eventLog: this.hasEventLog ? () => this.eventLog() : null,
      dataDir: this.hasEventLog && !config.ensemble.inMemory ? config.ensemble.dataDir : null,
      storeDirs: [config.ensemble, { ...config.ensemble, storeDir: null }].flatMap(
        (one) => storeDirectoryOf(one) ?? [],
      ),
    });
    return await startPipelines({
      ...(wantsPipelines ? { localTopics } : {}),
      config,
      catalog: await this.#openCatalog(loaded, { znodes, wantsPipelines }),
      directory,
      storeDirectory: storeDirectoryOf(config.ensemble),
      ...(file === null ? {} : { origin: file }),
      znodes,
      ...(this.hasEventLog ? { eventLog: this.#eventLogAccess() } : {}),
      brokerGroups: async (seams, signal) => {
        const { openBrokerGroups } = await import('../events/topics/groups/broker-member.ts');
        const { BrokerLags } = await import('../events/topics/groups/broker-lags.ts');
        this.#brokerLags ??= new BrokerLags();
        const groups = {
          ...openBrokerGroups(znodes, seams, signal, processes?.forGroups),
          restore: restoreOf(config.ensemble),
        };
        return this.#brokerLags.watch(groups, seams.clock);
      },
      tree: clientTree({ connect: () => this.client() }),
      watch: (path) => this.watchPath(path),
      znodeSource: {
        read: async (path) => (await this.znodeHost()).read(path),
        report: async (invalid) => (await this.znodeHost()).report(invalid),
      },
      sharing: processes?.names ?? null,
      seams: pipelineSeams(this.#log),
      onPublished: this.#warnOfJson,
      untilBackedUp: this.untilBackedUp,
      restoredBackup: this.#backup?.restored,
      beforeReload: (wanted) => places.check(wanted, 'reload'),
      beforeStart: async (pipelines) => {
        // Before `ready` is reported, because `status` and `/readyz` may be requested immediately after it.
        this.#showPipelines(pipelines);
        await places.follow(pipelines);
        const ports = await this.#openPorts(config.ensemble, znodes);
        await onRunning?.(config as RunningConfig, ports);
      },
    });
  }

  #eventLogAccess(): EventLogAccess {
    return {
      topic: async (name, ...asked) => {
        const log = await this.eventLog();
        const propagator = await log.topic(name, ...asked);
        return this.#logObservers.track(await log.openTopic(name), propagator);
      },
      reader: async (topic) => await (await this.eventLog()).reader(topic),
    };
  }

  async #openPorts(ensemble: Config['ensemble'], znodes: ZnodesWithChildren) {
    await this.#openRegistry(ensemble, znodes);
    await this.#openKafka(ensemble);
    const registry = this.#registry === null ? {} : { registryUrl: this.#registry.url };
    return { kafkaPorts: this.#kafka?.ports ?? [], ...registry };
  }

  async #openCatalog(
    { config, sections, directory, adjust }: LoadedConfig,
    { znodes, wantsPipelines }: { readonly znodes: ZnodesWithChildren; readonly wantsPipelines: boolean },
  ): Promise<PipelineCatalog> {
    const { PipelineCatalog } = await import('./catalog/pipeline-catalog.ts');
    this.#catalog = new PipelineCatalog({
      config,
      sections,
      directory,
      znodes,
      wantsPipelines,
      isShared: this.#processes !== null,
      isApp: adjust !== undefined,
      heldFor: () => this.#pipelines?.heldFor ?? null,
      eventLog: this.hasEventLog ? () => this.eventLog() : null,
      hasMembers: (group, topic) =>
        this.#openLog?.report().groups.some((one) => one.group === group && one.topic === topic && one.members > 0) ===
        true,
      log: this.#log,
      signal: this.#ending.signal,
    });
    return this.#catalog;
  }

  get #startedCatalog(): PipelineCatalog {
    if (this.#catalog === null) throw new RangeError('the runtime is still starting: try again');
    return this.#catalog;
  }

  #readersOf(topic: string): readonly string[] | null {
    if (this.#pipelines === null) return null;
    const all = [...this.#pipelines.config.pipelines, ...this.#otherPipelines];
    return all.flatMap((one) => (one.topic === topic && isReader(one) ? one.storedName : []));
  }

  /** Members of a group share its events, so a consumer would take them from the pipeline. */
  #checkGroup(topic: string, group: string): void {
    const { strict = false, pipelines = [] } = this.#pipelines?.config ?? {};
    const reader = pipelines.find((one) => one.storedName === group && one.topic === topic && isReader(one));
    if (reader === undefined) return;
    const problem = `a consumer in group ${group} takes events of topic ${topic} away from pipeline ${reader.name}: give it another group`;
    if (strict) throw new RangeError(problem);
    this.#log('warn', problem);
  }

  #showPipelines(pipelines: Pipelines): void {
    this.#pipelines = pipelines;
    if (this.#hasReaders !== null) pipelines.windDown(this.#hasReaders);
    this.#ensemble.describePipelines(() => {
      const eventLog = this.#openLog?.report();
      return {
        ...pipelines.status(),
        storeDisk: this.#storeDisk?.() ?? undefined,
        brokerLags: this.#brokerLags?.report() ?? [],
        ...(eventLog === undefined ? {} : { eventLog }),
        ...(this.#backup === undefined ? {} : { backup: this.#backup.status }),
      };
    });
  }

  /** Joins the other processes with the same configuration. A process with its own replicas runs alone. */
  async #joinOthers(name: string | null, znodes: ZnodesWithChildren): Promise<Processes | null> {
    if (isHere(this.#ensemble)) return null;
    const { Processes } = await import('./processes/processes.ts');
    const { AllProcesses } = await import('./processes/all-processes.ts');
    const log = this.#log;
    const all = new AllProcesses(this, { calls: () => processes.calls, znodes, log });
    const processes: Processes = new Processes({
      connect: (options) => this.client(options),
      name,
      log,
      respond: (...call) => all.respond(...call),
    });
    this.allProcesses = all;
    this.addEntryPoint(all);
    this.#processes = processes;
    await processes.join(this.#ending.signal);
    return processes;
  }

  /** After the pipelines have made their topics: clients could make them too, with other settings. */
  async #openKafka(config: Config['ensemble']): Promise<void> {
    if (!isHere(this.#ensemble) || config.kafkaPort === null) return;
    const [{ openKafka }, eventLog] = await Promise.all([import('../events/kafka-api/open-kafka.ts'), this.eventLog()]);
    const isInMemory = (topic: string): boolean => this.#pipelines?.isInMemory(topic) === true;
    this.#kafka = await openKafka({ eventLog, endpoints: this.#ensemble.kafkaEndpoints, config, isInMemory });
    if (this.#ending.signal.aborted) this.#kafka.close();
  }

  async #openRegistry(config: Config['ensemble'], znodes: ZnodesWithChildren): Promise<void> {
    const { registryPort: port } = config;
    if (port === null) return;
    const [{ openRegistryServer }] = await Promise.all([
      import('../events/registry/registry-server.ts'),
      this.#own.claim(),
    ]);
    this.#registry = await openRegistryServer({ znodes, config, port, log: this.#log });
    if (this.#ending.signal.aborted) await this.#registry.close();
  }

  /** Null: no pipeline has this topic at an external broker. */
  #external(name: string): OpenExternalTopic | null {
    const pipelines = this.#pipelines;
    const topic = pipelines?.externalTopic(name);
    if (pipelines === null || topic === undefined) return null;
    return { topic, decode: (deliveries) => pipelines.decode(name, deliveries), life$: pipelines.events(name) };
  }

  #portsOf(id: PeerId): ReplicaPorts {
    const found = this.state.replicas.find((replica) => replica.id === id);
    const { clientPort = null, secureClientPort = null, adminPort = null, metricsPort = null } = found ?? {};
    return { clientPort, secureClientPort, adminPort, metricsPort, kafkaPort: this.#kafka?.portOf(id) ?? null };
  }

  async #connectLocally(options: ClientOptions): Promise<LocalClient> {
    const { connectLocally } = await import('../client/local/connect-local.ts');
    return this.#closedAtEnd(await connectLocally({ ensemble: this.#replicas, options }));
  }

  /** The replicas in this process. @throws RangeError with an external ensemble */
  get #replicas(): Ensemble {
    if (isHere(this.#ensemble)) return this.#ensemble;
    throw new RangeError(
      `this needs replicas in this process, and its ensemble is at ${this.connectString} (ensemble.connect)`,
    );
  }

  #closedAtEnd<Made extends ObservableClient>(client: Made): Made {
    this.#clients.add(client);
    client.onState((state) => {
      if (state === 'lost' || state === 'closed') this.#clients.delete(client);
    });
    return client;
  }

  /** A follower would forward each commit to the leader, which costs short workflows almost a tenth of their speed. */
  #clientForCommits(): ObservableClient {
    const { leader } = this.#ensemble.state;
    return this.client({ firstServer: leader === null ? undefined : busAddressOf(leader) });
  }

  #replicaOf(which: number | 'leader'): PeerId {
    if (which !== 'leader') return toPeerId(which);
    const { leader } = this.#replicas.state;
    if (leader === null) throw new Error('there is no leader at the moment');
    return leader;
  }

  /** The replicas are gone, so nothing may wait for a commit, not even a stop that has begun already. */
  #abandon(): void {
    this.#backup?.abandon();
    const ended = [this.#openLog?.close(), this.#pipelines?.close()];
    for (const client of this.#clients) client.detach();
    this.#closing ??= this.#close('abandon');
    Promise.all([...ended, this.#closing]).catch((error) =>
      this.#log('error', `the stop has failed: ${messageOf(error)}`),
    );
  }

  async #close(how: 'drain' | 'stop' | 'abandon'): Promise<boolean> {
    // First, because their work may call the runtime. In a drain, loops and subscribers still get what the pipelines emit.
    const consuming = this.consumers.finish(how === 'stop' ? 'all' : 'work');
    const interrupting = this.#coordinator.interrupt();
    if (how !== 'abandon' && this.consumers.all.size > 0) await consuming;
    if (how !== 'abandon' && this.#coordinator.isUsed) await interrupting;
    // An earlier process may have left its last moment to this one, so the start must get that far.
    if (this.#backup?.hasBegun === false) {
      await Promise.race([this.#backup.begun, this.#beginning, pause(BEGIN_GRACE_MS, null, { ref: false })]);
    }
    this.#ending.abort(new Error('the runtime closes'));
    // At once, so that nothing new starts.
    const ending = how === 'stop' ? this.#pipelines?.stop() : undefined;
    // Its producers could keep a drain from ever reaching the end of a topic.
    if (how !== 'stop') this.#kafka?.close();
    const hasBegun = await Promise.race([this.#beginning, pause(BEGIN_GRACE_MS, false, { ref: false })]);
    // Other processes take over the generators while this one still handles its events.
    await this.#processes?.resign();
    const isInTime = (await (how === 'drain' ? this.#pipelines?.drain() : ending)) ?? true;
    const hasConsumed = how !== 'abandon' && (await this.consumers.finish('all')) && (await consuming);
    this.#hasEnded = true;
    const unlocked = await Promise.all([interrupting, this.#coordinator.endSessions(), this.#lastCalls?.() ?? true]);
    await this.#backup?.finishCalls();
    // The entry points close last: running handlers may use them, and callers wait there for their replies.
    await Promise.all(this.#entryPoints.map((entryPoint) => entryPoint.close()));
    if (how === 'stop') this.#kafka?.close();
    await this.#registry?.close();
    const eventLog = hasBegun ? await this.#eventLog?.catch(() => null) : this.#openLog;
    eventLog?.endGroups();
    await Promise.all([this.#externalTopics.endGroups(), this.#catalog?.close()]);
    await this.#pipelines?.close();
    // Only now: the others would take its partitions while their work still runs here.
    await this.#processes?.leave();
    await this.#logObservers.finish();
    await this.#backup?.close();
    await eventLog?.close();
    await Promise.all([...this.#clients].map((client) => client.close()));
    (await this.#coordination)?.close();
    await this.#ensemble.close();
    this.#endState();
    if (this.#deleted?.aborted) return false;
    return ((await this.#backup?.confirm()) ?? true) && hasConsumed && isInTime && unlocked.every(Boolean);
  }
}

function isHere(ensemble: Ensemble | ConnectedEnsemble): ensemble is Ensemble {
  return 'supervisor' in ensemble;
}
