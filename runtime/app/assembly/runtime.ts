/**
 * The running process as one object: its ensemble, its pipelines and their API.
 *
 * It only passes calls on. parts/runtime-parts.ts has what it consists of, and how that starts and stops.
 */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import { copyGiven } from '../../../core/events/envelope/data-copy.ts';
import type { EventInit } from '../../../core/events/envelope/envelope.ts';
import type { RequestOptions } from '../../../core/events/results/reply.ts';
import {
  type EventInitOf,
  type EventOf,
  type ReplyOf,
  readReply,
  type TopicRef,
  topicName,
  writeEvent,
  writeEvents,
} from '../../../core/hooks/topic-definition.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { ClientOptions, ObservableClient, ZnodeState } from '../../client/index.ts';
import type { LocalClient } from '../../client/local/local-client.ts';
import { CLIENT_OPTIONS } from '../../client/options.ts';
import { backedUpReply } from '../../events/shared/backed-up-reply.ts';
import { pipelineSeams, systemClock } from '../../events/shared/seams.ts';
import type { DeliveryOf, EventConsumer, EventLog, OpenConsumers, TopicSummary } from '../../events/topics.ts';
import {
  type ConsumeBatch,
  type ConsumeOptions,
  type ConsumeResult,
  type ConsumerOptions,
  type ConsumeWork,
  checkConsumerOptions,
  consume,
} from '../../events/topics.ts';
import type { Observable } from '../../kit/rxjs.ts';
import { PluginApps } from '../../pipelines/base/plugins/plugin-apps.ts';
import { checkCall } from '../../pipelines/call-options.ts';
import type { Pipelines } from '../../pipelines/pipelines.ts';
import type { AppTables } from '../../tables/app-tables.ts';
import { CoordinatedOperations, LazyCoordinator } from '../calls/coordination/coordinated-operations.ts';
import type { Coordinator } from '../calls/coordination/coordinator.ts';
import type { RuntimeCoordination } from '../calls/coordination/runtime-coordination.ts';
import { LocalCalls } from '../calls/operations/local-calls.ts';
import { PublishQueue, type Stored, storedUntil } from '../calls/operations/publish-queue.ts';
import {
  type FeedName,
  type ItemOf,
  OPERATIONS,
  type OperationName,
  type ParamsOf,
  type PerformArgs,
  type ResultOf,
} from '../calls/operations/table.ts';
import type { ZnodeHost } from '../calls/operations/znode-host.ts';
import { type AppTarget, createPluginApp } from '../calls/plugin-app/plugin-app.ts';
import type { LiveWorkers } from '../calls/relay/live-workers.ts';
import type { LiveConfig } from '../config/live/live-config.ts';
import type { LoadedConfig } from '../config/load.ts';
import { sessionTimeoutOf } from '../config/session-timeout.ts';
import type { Forgotten, PipelineCatalog } from '../services/catalog/pipeline-catalog.ts';
import type { EnsembleState } from '../services/ensemble/ensemble.ts';
import type { ProcessStatus } from '../services/health/process-reports.ts';
import type { RuntimeStatus } from '../services/health/runtime-status.ts';
import { type EventsOptions, typedEvents } from '../services/observers/typed-events.ts';
import type { AllProcesses } from '../services/processes/all-processes.ts';
import type { StartContext } from './parts/part.ts';
import type { LastCalls, RuntimeParts, StopMode } from './parts/runtime-parts.ts';

/** Client options, plus where reads are served. */
export interface RuntimeClientOptions extends ClientOptions {
  /**
   * `replica` reads from the replica that holds the session. `local` reads from a copy in the calling thread. Default
   * `replica`.
   */
  readonly reads?: 'replica' | 'local' | undefined;
}

export type { RuntimeStatus };

/** A running ensemble with its pipelines, as `start` returns it. */
export class Runtime extends CoordinatedOperations {
  /** `host:port,…` of all replicas, for any ZooKeeper client. */
  readonly connectString: string;
  /** Emits the ensemble's current state, then each change. Hot. Completes on close and never errors. */
  readonly state$: Observable<EnsembleState>;
  /** @internal Those of other processes too. */
  readonly consumers: OpenConsumers;
  /** @internal */
  readonly warn = (text: string, stack?: string): void => this.#parts.context.log('warn', text, stack);
  /** @internal Present with `backup.acknowledge`. Every call that changes data awaits it before it responds (E146). */
  readonly untilBackedUp: ((timeoutMs?: number) => Promise<void>) | undefined;
  /** @internal */
  readonly publishes = new PublishQueue((topic, events) => this.store(topic, events), 'runtime');
  readonly #parts: RuntimeParts;
  readonly #deleted: AbortSignal | undefined;
  readonly #keepsBacklog: boolean;
  readonly #calls = new LocalCalls(this.warn);
  readonly #coordinator = new LazyCoordinator(() => ({
    perform: (name, params, onStored) => this.perform(name, params, undefined, onStored),
    observe: (name, params) => this.observe(name, params),
    isHost: () => true,
    openRecipes: async () => (await this.coordination()).openRecipes(),
    pipelines: () => this.#parts.pipelines.running?.config.pipelines ?? [],
    seams: this.seams,
  }));
  #closing: Promise<boolean> | null = null;

  /** @internal Use `start`. */
  constructor(parts: RuntimeParts) {
    super();
    const { servers, here, state$ } = parts.ensemble;
    this.#parts = parts;
    this.#deleted = here?.deleted;
    this.#keepsBacklog = here?.config.inMemory !== true;
    this.hostLog = parts.context.log;
    this.connectString = servers.connectString;
    this.state$ = state$;
    this.consumers = parts.consumers;
    this.untilBackedUp = parts.pipelines.untilBackedUp;
    this.onDeleted(() => this.#abandon());
  }

  /** @internal For our own code that needs a single part. A getter keeps it out of a printed runtime. */
  get parts(): RuntimeParts {
    return this.#parts;
  }

  /** @internal How long another process may be silent before it loses its locks and its partitions. */
  get sessionTimeoutMs(): number {
    return sessionTimeoutOf(this.#parts.role.config.ensemble);
  }

  /** @internal Calls the listener if the data directory is deleted. The runtime then closes itself. */
  onDeleted(listener: (cause: unknown) => void): void {
    const deleted = this.#deleted;
    if (deleted?.aborted) listener(deleted.reason);
    else deleted?.addEventListener('abort', () => listener(deleted.reason));
  }

  get clientPorts(): readonly number[] {
    return this.#parts.ensemble.servers.clientPorts;
  }

  /** The URL of the schema registry, for Confluent clients. Null unless `ensemble.registryPort` is set. */
  get registryUrl(): string | null {
    return this.#parts.ports.registry?.url ?? null;
  }

  get state(): EnsembleState {
    return this.#parts.ensemble.servers.state;
  }

  /**
   * Creates a client with its own session. It connects over the in-process bus, or over TCP to an external ensemble,
   * and closes with the runtime. With `reads: 'local'`, reads are served in this thread, and `peek` reads
   * synchronously; see `LocalClient` for the guarantees. The first local client starts an observer, and the promise
   * resolves once the observer has the tree.
   */
  client(options: RuntimeClientOptions & { readonly reads: 'local' }): Promise<LocalClient>;
  client(options?: RuntimeClientOptions & { readonly reads?: 'replica' | undefined }): ObservableClient;
  client(given: RuntimeClientOptions = {}): ObservableClient | Promise<LocalClient> {
    checkOptionNames('client', given, [...CLIENT_OPTIONS, 'reads']);
    const { reads, ...options } = given;
    const { ensemble } = this.#parts;
    return reads === 'local' ? ensemble.localClient(options) : ensemble.client(options);
  }

  /** @internal */
  protected override watchPath(path: string): Observable<ZnodeState> {
    return this.#parts.ensemble.watch(path);
  }

  /** @internal */
  protected coordinator(): Promise<Coordinator> {
    return this.#coordinator.load();
  }

  /** @internal What it serves to the coordinators of all processes. */
  coordination(): Promise<RuntimeCoordination> {
    return this.#parts.ensemble.coordination();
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
    if (this.#parts.pipelines.running === null) throw new RangeError('the runtime was started without pipelines');
    return this.#parts.pipelines.running;
  }

  /**
   * Changes the configuration while events flow: plan, apply, history, rollback.
   * @throws RangeError if the runtime was started without pipelines
   */
  get liveConfig(): LiveConfig {
    if (this.#parts.pipelines.liveConfig === null) throw new RangeError('the runtime was started without pipelines');
    return this.#parts.pipelines.liveConfig;
  }

  /**
   * Observes the events published to a pipeline's topic from now on, in order within each partition. Hot, without
   * replay. Completes on close. Missed events are reported as a gap.
   *
   * An event that the topic drops as a duplicate does not arrive. It also completes if a reload removes the topic.
   * Subscribers share one reader, and all get an event before any gets the next, as with a `Subject`.
   * @throws RangeError for an unknown topic
   */
  events<Topic extends TopicRef>(topic: Topic, options: EventsOptions = {}): Observable<EventOf<Topic>> {
    checkCall('events', options);
    const source = this.#parts.topics.observe(this.pipelines, topicName(topic));
    return typedEvents(source, { ...options, topic, warn: this.warn });
  }

  /**
   * Publishes one or more events, and resolves once the topic's propagator has accepted them. A topic in the event log
   * needs no pipeline.
   * @throws RangeError for an unknown topic
   * @throws PublishRefusedError if a durable topic's disk is full. The error lists the events to resend.
   * @throws EventDataError if data does not match the topic's definition. Nothing is published.
   */
  async publish<Topic extends TopicRef>(
    topic: Topic,
    events: EventInitOf<Topic> | readonly EventInitOf<Topic>[],
  ): Promise<void> {
    await this.publishes.publish(topic, this.#copyFor(topic, events));
  }

  #copyFor<Events>(topic: TopicRef, events: Events): Events {
    return this.#parts.pipelines.running?.copyFor(topicName(topic), events) ?? copyGiven(events);
  }

  /** @internal For a handle's `check`, which needs the options of its workflow. */
  protected get configuredPipelines() {
    return this.#parts.pipelines.running?.config.pipelines;
  }

  /** @internal For the handle of a job or a workflow, which otherwise turns large data into text. */
  protected keepsInstances(topic: string): boolean {
    return this.#parts.pipelines.running?.keepsInstances(topic) === true;
  }

  /** @internal For a publish that has passed a queue. */
  async store(topic: TopicRef, events: EventInit | readonly EventInit[]): Promise<Stored> {
    this.#deleted?.throwIfAborted();
    const name = topicName(topic);
    const writing = writeEvents(topic, events);
    const written = writing instanceof Promise ? await writing : writing;
    await this.#parts.pipelines.publish(name, written);
    // The backup has no topics in memory or on Kafka.
    if (this.untilBackedUp === undefined || !this.isInEventLog(name)) return undefined;
    return storedUntil(this.untilBackedUp());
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
    checkCall('request', options);
    this.#deleted?.throwIfAborted();
    const writing = writeEvent(topic, this.#copyFor(topic, event));
    const written = writing instanceof Promise ? await writing : writing;
    const name = topicName(topic);
    const { workers } = this;
    const here = () => backedUpReply(this.pipelines.ask(name, written, options), options, this.untilBackedUp);
    const ask = workers?.isNeededFor(options.pipeline) ? () => workers.request(name, written, options, here) : here;
    return await readReply(topic, await this.publishes.after(ask, name));
  }

  /**
   * The durable event log, with its topics, groups and placement. It loads on first use and closes with the runtime.
   *
   * `growTopic(name, partitions)` adds partitions. `deleteTopic(name)` removes a topic with its files and offsets, and
   * fails while a pipeline uses it or one of its groups has members.
   * @throws RangeError with an external ensemble (`ensemble.connect`)
   */
  async eventLog(): Promise<EventLog> {
    return await this.#parts.eventLog.open();
  }

  /** @internal Whether the configuration has taken effect: topics have their propagators and schemas. */
  get hasStarted(): boolean {
    return this.#parts.pipelines.running !== null;
  }

  /** Whether `stop` or `close` has been called, or the data directory was deleted. */
  get isStopping(): boolean {
    return this.consumers.isEnding || this.refusesCalls;
  }

  /** @internal Whether a stop leaves calls to the next process. It serves them while consumers finish, whose work may make some. */
  get refusesCalls(): boolean {
    return this.#parts.context.signal.aborted;
  }

  /** @internal Whether the process has an event log, which needs replicas in this process. */
  get hasEventLog(): boolean {
    return this.#parts.ensemble.here !== null;
  }

  /** @internal Whether `publish` sends this topic's events to the event log. */
  isInEventLog(topic: string): boolean {
    return this.#parts.topics.isInEventLog(topic);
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
   *
   * An app subscribes to a group once, so use `share()` for several subscribers. `work` has no timeout, but the log and
   * `stuckGroups` in `status` name an event that fails or takes 10 seconds. It reads ahead by 256 events, or by twice
   * what its calls take at once.
   * @throws TypeError or RangeError for invalid options
   */
  consume<Topic extends TopicRef, Result, Batch extends ConsumeBatch | undefined = undefined>(
    topic: Topic,
    options: ConsumeOptions<Batch>,
    work: ConsumeWork<Topic, Batch, Result>,
  ): Observable<ConsumeResult<Result>> {
    const join = (name: string, given: ConsumerOptions) => this.#parts.topics.joinGroup(name, given);
    return consume({ consumers: this.consumers, clock: systemClock, join, warn: this.warn }, topic, options, work);
  }

  /**
   * Consumes a topic of the event log or of Kafka as a member of a group, as an async iterable or an observable. Members share the
   * partitions. It commits only what you acknowledge: see `EventConsumer`.
   * @throws TypeError without `ack: 'manual'`
   * @throws RangeError for an unknown topic, and under `strict` for the group of a pipeline that reads the topic
   */
  async consumer<Topic extends TopicRef>(
    topic: Topic,
    options: ConsumerOptions,
  ): Promise<EventConsumer<DeliveryOf<Topic>>> {
    checkConsumerOptions(options);
    const { EventConsumer } = await import('../../events/topics.ts');
    const join = () => this.#parts.topics.joinGroup(topicName(topic), options);
    const source = await join();
    return new EventConsumer({ source, join, topic, options, consumers: this.consumers, warn: this.warn });
  }

  /**
   * Deletes what a removed pipeline has left: offsets, state, timers, waiting events, dead letters, checkpoint, pause and names. A
   * pipeline that is still configured loses only what it has left on topics that it no longer reads.
   * @returns what it deletes, or with `dryRun` would delete
   * @throws RangeError for a name that is unknown or in use
   */
  async forget(pipeline: string, options: { readonly dryRun?: boolean } = {}): Promise<readonly Forgotten[]> {
    checkOptionNames('forget', options, ['dryRun']);
    const { dryRun = false } = options;
    return await this.pipelines.betweenReloads(() => this.catalog.forget(pipeline, { dryRun }));
  }

  async deadLetters(pipeline?: string): Promise<readonly DeadLetter[]> {
    return await this.perform('deadLetters', { pipeline });
  }

  /** The status of the replicas, the pipelines and the plugins, with `findings` that say what is wrong. */
  async status(): Promise<RuntimeStatus> {
    return await this.#parts.health.status();
  }

  /**
   * The status of all processes that share this configuration on an external ensemble, including this one. Empty if the
   * replicas run in this process, or while the ensemble is unreachable.
   */
  async processes(): Promise<readonly ProcessStatus[]> {
    return await this.#parts.processes.status();
  }

  /** @internal @throws RangeError before the start */
  get tables(): AppTables {
    if (this.#parts.pipelines.tables === null) throw new RangeError('the runtime is still starting: try again');
    return this.#parts.pipelines.tables;
  }

  /** @internal Null: no other process shares the pipelines. */
  get allProcesses(): AllProcesses | null {
    return this.#parts.processes.all;
  }

  /** @internal Null: no other process can run a pipeline. */
  get workers(): LiveWorkers | null {
    return this.#parts.processes.workers;
  }

  /** @internal See lifecycle/wind-down.ts. An ensemble in memory would lose its backlog, so it continues. */
  windDown(hasReaders: () => boolean): void {
    void this.#parts.crashes.stop();
    if (this.#keepsBacklog) this.#parts.pipelines.windDown(hasReaders);
  }

  /** @internal Used by `threadkeeper events move`. @throws RangeError before the start */
  get places() {
    return this.#parts.topics.places;
  }

  /** Fault injection: kills a replica's thread to simulate a crash. @returns the replica's number */
  async killReplica(which: number | 'leader'): Promise<number> {
    const replica = this.#parts.ensemble.replicaOf(which);
    await this.#parts.ensemble.replicas.kill(replica);
    return replica;
  }

  /** Fault injection: blocks a replica's thread for `ms`. */
  async freezeReplica(which: number | 'leader', ms: number): Promise<void> {
    await this.#parts.ensemble.replicas.freeze(this.#parts.ensemble.replicaOf(which), ms);
  }

  /** Handles the backlog for up to `stopTimeoutMs`, lets running events finish, and closes everything. Idempotent. */
  async close(): Promise<void> {
    await this.#close('drain');
  }

  /** Calls `close`, for `await using`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /**
   * Like `close`, but finishes only running events and accepted requests: durable topics keep their backlog for the next
   * start. Use it on SIGTERM.
   * @returns false if an event or a generator did not finish within `stopTimeoutMs`, if the backup lacks the last moment,
   *   or if the data directory was deleted
   */
  stop(): Promise<boolean> {
    return this.#close(this.#keepsBacklog ? 'stop' : 'drain');
  }

  /** @internal Used when processes share a data directory. Like `stop`. */
  stopAfter(lastCalls: LastCalls | undefined): Promise<boolean> {
    this.#parts.lastCalls = lastCalls;
    return this.stop();
  }

  /** @internal Creates the configured znodes and pipelines. `openOn` calls it once. A failure closes the runtime. */
  async begin(loaded: LoadedConfig, options: StartContext, servePage: AppTarget['servePage']): Promise<void> {
    const apps = new PluginApps((plugin) => createPluginApp(plugin, this.#appTarget(servePage)));
    try {
      await this.#parts.start({ loaded, options, host: this, apps });
      apps.start();
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** @internal */
  protected async perform<Name extends OperationName>(...args: PerformArgs<Name>): Promise<ResultOf<Name>> {
    const [name] = args;
    this.#deleted?.throwIfAborted();
    const run = () => this.#calls.perform(this, ...args);
    return await (OPERATIONS[name].followsPublishes === true ? this.publishes.after(run) : run());
  }

  /** @internal */
  protected observe<Name extends FeedName>(name: Name, params: ParamsOf<Name>): Observable<ItemOf<Name>> {
    return this.#calls.observe(name, params, this);
  }

  #appTarget(servePage: AppTarget['servePage']): AppTarget {
    const { log, pipelines } = this.#parts.context;
    return {
      topics: this,
      seams: { ...this.seams, log: pipelineSeams(log).log },
      log,
      perform: (name, params, signal) => this.perform(name, params, signal),
      observe: (name, params) => this.observe(name, params),
      coordinator: () => this.coordinator(),
      pipelines,
      isReadBack: (topic) => this.#parts.topics.isReadBack(this.pipelines, topic),
      servePage,
    };
  }

  /** @internal @throws RangeError before the start */
  get catalog(): PipelineCatalog {
    if (this.#parts.pipelines.catalog === null) throw new RangeError('the runtime is still starting: try again');
    return this.#parts.pipelines.catalog;
  }

  #abandon(): void {
    Promise.all([this.#parts.abandon(), this.#close('abandon')]).catch((error) =>
      this.#parts.context.log('error', `the stop has failed: ${messageOf(error)}`),
    );
  }

  /** The first call decides the mode. */
  #close(mode: StopMode): Promise<boolean> {
    this.#closing ??= this.#parts.stop(mode, this.#coordinator);
    return this.#closing;
  }

  // The API reference has listed these, so programs may call them.

  /** @internal */
  async connections(max: number) {
    return (await this.#parts.ensemble.here?.connections(max)) ?? [];
  }

  /** @internal */
  async watchers(path: string) {
    return (await this.#parts.ensemble.here?.watchers(path)) ?? [];
  }
}
