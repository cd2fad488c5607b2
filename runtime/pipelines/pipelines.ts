/**
 * All pipelines of a configuration, from start to close: the entry to this folder. `Pipelines` is public, so it keeps every member
 * that the API reference has listed. It passes events to their topics, and leaves each other job to a part. Add new calls there:
 *
 *     lifecycle     start, pause, drain and stop (lifecycle.ts)
 *     statuses      status, lag, parked events and dead letters (statuses.ts)
 *     keys          reads and changes of keys (key-operations.ts)
 *     maintenance   reload, redrive, erase, reprocess, seek and growth (maintenance.ts)
 *
 * An event passes these files, in this order:
 *
 *     source.ts             runs the generator, and completes and checks its events
 *     checkpoint.ts         publishes them together with the generator's checkpoint
 *     topic.ts              gives them to the propagator, and shows them to observers
 *     intake.ts             pulls as many as it has credits for, and gives them to the scheduler (core/events/scheduling)
 *     executor.ts           starts it. fates.ts decides what follows from the outcome: a commit, a retry, or a dead letter
 *     slot-runner.ts        sends it to a thread, where slots.ts calls the handler
 *     committer.ts          commits effects, emitted events (topics.ts), state and offsets in one marked-transaction.ts
 *
 * The files of this folder use five words of our own:
 *
 *     note        a named record in `<pipeline>.state` that can expire, such as a task, an entry or a stored reply
 *     home        the partition under which a key's records are stored. Only its owner may change them
 *     credit      room for one unfinished event, as in credit-based flow control. The commit of its offset gives it back
 *     eager task  it begins before its start is committed, so that a short job needs a single commit (eager-starts.ts)
 *     one trip    with that commit, the job also stays an object, and needs one call of its handler (trip-ends.ts)
 */

import type { Observable } from 'rxjs';
import type { DeadLetter, Delivery } from '../../core/events/contracts.ts';
import { copyGiven } from '../../core/events/envelope/data-copy.ts';
import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import type { EraseOptions, EraseResult, KeysToErase } from '../../core/events/erase/erase-plan.ts';
import type { Plan } from '../../core/events/plan/plan.ts';
import type { RequestOptions } from '../../core/events/results/reply.ts';
import type { CancelSelection } from '../../core/events/scheduling/cancel-marks.ts';
import type { ParkedSelection } from '../../core/events/scheduling/parked-events.ts';
import type { UnfinishedEvent, UnfinishedSelection } from '../../core/events/scheduling/unfinished.ts';
import type { KeyChange } from '../../core/events/state/key-record.ts';
import type { SetStateOptions } from '../../core/events/state/set-state.ts';
import type { TimelineEntry } from '../../core/events/timeline/entry.ts';
import type { PluginHealth } from '../../core/hooks/plugin-hooks.ts';
import type { ExternalTopic, GeneratorInstances } from '../../core/hooks/steps.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import type { RegistryApi } from '../events/registry/registry-api.ts';
import { type Seams, SYSTEM_SEAMS } from '../events/shared/seams.ts';
import { InputsTopic } from '../streams/inputs/inputs-topic.ts';
import { type CheckedConfig, checkPipelines } from './base/config/check-pipelines.ts';
import type { Config } from './base/config/pipeline-config.ts';
import type { GeneratorLease } from './base/config/sharing.ts';
import type { ParkedEvent, PipelineStatus, PipelinesStatus } from './base/pipeline-status.ts';
import type { PluginApps } from './base/plugins/plugin-apps.ts';
import type { PluginSource } from './base/plugins/plugin-code.ts';
import { mainThreadLoader, type PluginLoader } from './base/plugins/plugin-loader.ts';
import type { TopicSchema } from './base/schemas/topic-schema.ts';
import type { KeyStates } from './base/state/key-states.ts';
import { observeFeed, observeWithPositions } from './base/topics/observe.ts';
import type { Topic } from './base/topics/topic.ts';
import { checkCall } from './call-options.ts';
import type { RedriveOptions, RedriveReport } from './event-path/dead-letters/redrive.ts';
import type { ReleaseMode } from './event-path/fates.ts';
import { type Admission, admitted, NO_CATALOG } from './lifecycle/catalog-access.ts';
import { Lifecycle } from './lifecycle/lifecycle.ts';
import { sourceWaits } from './lifecycle/make-pipeline.ts';
import { needsChangeLog } from './lifecycle/open-topics.ts';
import type { MapIndex, PauseOptions } from './lifecycle/pauses.ts';
import { type RunningOptions, RunningPipelines } from './lifecycle/running-pipelines.ts';
import { Statuses } from './lifecycle/statuses.ts';
import { windDown } from './lifecycle/wind-down.ts';
import { KeyOperations } from './operations/keys/key-operations.ts';
import type { TimelineOptions } from './operations/keys/timelines.ts';
import type { Readers } from './operations/maintenance/grow.ts';
import { Maintenance, type MaintenanceOptions } from './operations/maintenance/maintenance.ts';
import type { ReloadOptions, ReloadOutcome } from './operations/reload/reload.ts';

interface PipelinesOptions extends RunningOptions, MaintenanceOptions {
  /** Called once the configuration is accepted, before its topics open. Default: does nothing. */
  readonly beforeOpen?: (checked: CheckedConfig) => Promise<void>;
  /** Called when everything is ready, right before events flow. Default: does nothing. */
  readonly beforeStart?: (pipelines: Pipelines) => void | Promise<void>;
  /** The plugins' apps. The caller connects them in `beforeStart`, and starts them once it takes calls. */
  readonly apps?: PluginApps;
}

/** Which poison events to release, and what happens to them. */
export interface ReleaseOptions extends ParkedSelection {
  readonly pipeline: string;
  /** Default `retry`. */
  readonly by?: ReleaseMode;
}

/**
 * Starts the pipelines. Resolves when events flow.
 * @throws ConfigError for an unknown step, or options that a plugin's schema rejects
 * @throws PluginError for a plugin that fails to load, apply, create, init or start; nothing keeps running then
 */
export async function startPipelines(options: PipelinesOptions): Promise<Pipelines> {
  const seams = options.seams ?? SYSTEM_SEAMS;
  const { directory, origin = 'configuration', catalog = NO_CATALOG, wrapHandler } = options;
  const config = await catalog.withStoredNames(options.config, origin);
  const loader = mainThreadLoader(directory, seams, { apps: options.apps });
  const checked = await checkPipelines({ config, loader, origin, directory, seams, wrapHandler });
  await options.tables?.check(config, origin);
  const admission = admitted(await catalog.check(config, 'start'), origin);
  await options.upgrade?.({ config, checked, origin, hooks: loader.hooks });
  await options.beforeOpen?.(checked);
  const pipelines = new Pipelines({ ...options, config }, seams, loader);
  try {
    await pipelines.open(checked, admission);
  } catch (error) {
    await pipelines.close();
    throw error;
  }
  return pipelines;
}

/** Inspects and controls the running pipelines. Get it from `runtime.pipelines`. */
export class Pipelines {
  /** @internal */
  readonly keys: KeyOperations;
  /** @internal */
  readonly lifecycle: Lifecycle;
  /** @internal */
  readonly maintenance: Maintenance;
  /** @internal */
  readonly statuses: Statuses;
  readonly #running: RunningPipelines;
  readonly #options: PipelinesOptions;

  /** Use `startPipelines`. @internal */
  constructor(options: PipelinesOptions, seams: Seams, loader: PluginLoader) {
    this.#running = new RunningPipelines(options, seams, loader, (replier, ids, discards) =>
      this.maintenance.redriveRequests(replier, ids, discards),
    );
    this.lifecycle = new Lifecycle(this.#running);
    this.maintenance = new Maintenance(this.#running, this.lifecycle, options);
    this.keys = new KeyOperations(this.#running);
    this.statuses = new Statuses(this.#running, () => this.maintenance.untilRecalled());
    this.#options = options;
  }

  /** @internal Where the relative paths of the configuration begin. */
  get directory(): string {
    return this.#running.services.directory;
  }

  /** @internal It has the plugins' hooks and secrets. */
  get loader(): PluginLoader {
    return this.#running.loader;
  }

  /** @internal What all pipelines share, such as the topics. */
  get services() {
    return this.#running.services;
  }

  /** @internal The plugins that run until the process ends. */
  get lastingPlugins(): readonly PluginSource[] {
    const { loader } = this.#running;
    return [...loader.plugins].flatMap(([name, { source }]) => (loader.isLasting(name) ? source : []));
  }

  /** @internal The running configuration, with its plugins loaded. */
  get checked(): CheckedConfig {
    return this.#running.checked;
  }

  /** @internal The running pipelines, with what their plugins declare. */
  get declared(): Config['pipelines'] {
    return this.#running.checked.pipelines.map(({ config }) => config);
  }

  /** The running configuration of the pipelines. */
  get config(): Config {
    return this.#running.config;
  }

  /** @internal Whether the propagator of a pipeline stores nothing. */
  get hasTopicInMemory(): boolean {
    return this.#running.checked.pipelines.some(({ propagator }) => propagator.recipe.inMemory);
  }

  /**
   * Observes a topic's events. Hot, bounded, without replay; see `observeFeed`.
   * @throws RangeError for an unknown topic
   */
  events(topic: string): Observable<CloudEvent> {
    this.checkStored(topic);
    return observeFeed(this.#running.services.topics.named(topic).feed);
  }

  /** @internal Like `events`, for a subscriber in another process or thread. */
  eventsWithPositions(topic: string, onPosition: (position: string) => void): Observable<CloudEvent> {
    this.checkStored(topic);
    return observeWithPositions(this.#running.services.topics.named(topic).feed, onPosition);
  }

  /**
   * Publishes events from your program. Resolves once the topic's propagator has accepted them, and waits while the
   * topic is full.
   * @throws EventFormatError for an invalid event, or data that violates the topic's schema, before anything is published;
   *   RangeError for an unknown topic; Error during a stop, once no handler is running
   */
  async publish(topic: string, events: readonly EventInit[]): Promise<void> {
    await this.store(topic, this.copyFor(topic, events));
  }

  /** @internal Like `publish`, for events that are copies already. */
  store(topic: string, events: readonly EventInit[]): Promise<void> {
    return this.#running.publish(topic, events);
  }

  /** @internal Copies the events of a call (E376). */
  copyFor<Events>(topic: string, events: Events): Events {
    return copyGiven(events, this.keepsInstances(topic) ? 'shared' : 'as JSON');
  }

  /** @internal A topic in memory carries instances as they are, and a schema may encode them in its own way. */
  keepsInstances(topic: string): boolean {
    return this.isInMemory(topic) || this.schemaOf(topic)?.encodes === true;
  }

  /**
   * Publishes one event, and resolves with the handler's reply once it is committed.
   * @throws RequestError, or the errors of `publish`
   */
  async request(topic: string, event: EventInit, options: RequestOptions = {}): Promise<unknown> {
    checkCall('request', options);
    return await this.ask(topic, this.copyFor(topic, event), options);
  }

  /** @internal Like `request`, for an event that is a copy already. */
  ask(topic: string, event: EventInit, options: RequestOptions): Promise<unknown> {
    return this.#running.request(topic, event, options);
  }

  /** The ensemble's schema registry, with the operations of its REST API. */
  async registry(): Promise<RegistryApi> {
    const [{ apiOf }, { registryIn }] = await Promise.all([
      import('../events/registry/registry-api.ts'),
      import('../events/registry/schema-registry.ts'),
    ]);
    return apiOf(registryIn(this.#running.services.znodes));
  }

  status(): PipelinesStatus {
    return this.statuses.refreshed();
  }

  /** @internal @throws RangeError for an unknown pipeline */
  statusOf(name: string): PipelineStatus {
    return this.statuses.of(name);
  }

  /** The health of the plugins that report it. Never rejects. */
  async health(): Promise<readonly PluginHealth[]> {
    const { loader, services } = this.#running;
    return [...(await loader.hooks.health()), ...services.topics.all().flatMap((topic) => topic.health() ?? [])];
  }

  /**
   * The number of published events that the pipeline's consumer group has not settled, or null if its propagator cannot
   * tell. With `merge`, it includes what its inputs have left.
   * @throws RangeError for an unknown pipeline, like every method that takes a pipeline's name
   */
  async lag(pipeline: string): Promise<number | null> {
    return await this.statuses.lag(pipeline);
  }

  /** The earliest events in this process that are running, waiting for a retry, or not due yet. */
  unfinished(pipeline: string, selection: UnfinishedSelection): readonly UnfinishedEvent[] {
    return this.#running.named(pipeline).stages.sink?.sink.report.list(selection) ?? [];
  }

  /** The dead letters in memory, oldest first: the last 1000 of one pipeline or of each pipeline. */
  deadLetters(pipeline?: string): readonly DeadLetter[] {
    return this.statuses.deadLetters(pipeline);
  }

  /**
   * The poison events that block other events, in the order in which they were parked. Covers all pipelines unless you
   * name one.
   */
  parked(pipeline?: string): readonly ParkedEvent[] {
    return this.statuses.parked(pipeline);
  }

  /** Releases poison events, so that the events behind them continue. @returns how many matched */
  async release(options: ReleaseOptions): Promise<number> {
    checkOptionNames('release', options, ['pipeline', 'by', 'key', 'partition', 'id']);
    const { pipeline, by = 'retry', ...selection } = options;
    this.#running.lock.checkNotHeld();
    return (await this.#running.named(pipeline).stages.sink?.sink.keys.release(selection, by)) ?? 0;
  }

  /**
   * The committed state and timers of a pipeline's keys.
   * @throws RangeError for an unknown pipeline, or one whose handler has no state
   */
  keysOf(pipeline: string): KeyStates {
    return this.keys.statesOf(pipeline);
  }

  /** See `Runtime.timeline`. */
  async timeline(key: string, options: TimelineOptions = {}): Promise<readonly TimelineEntry[]> {
    checkCall('timeline', options);
    return await this.keys.timeline(key, options);
  }

  /** See `Runtime.setState`. */
  async setState(pipeline: string, key: string, change: KeyChange, options: SetStateOptions = {}): Promise<void> {
    checkCall('setState', options);
    return await this.keys.setState(pipeline, key, change, options);
  }

  /** See `Runtime.cancel`. */
  async cancel(pipeline: string, selection: CancelSelection): Promise<number> {
    checkCall('cancel', selection);
    return await this.keys.cancel(pipeline, selection);
  }

  /**
   * Stops taking new events; running handlers finish. Takes effect in this process immediately, and lasts through
   * restarts and reloads, until you resume the pipeline. Idempotent.
   * @returns a promise that resolves once the pause is stored, and so applies to all processes that share the pipeline
   */
  async pause(pipeline: string, options?: PauseOptions & MapIndex): Promise<void> {
    checkCall('pause', options);
    return await this.lifecycle.pause(pipeline, options);
  }

  /** Resumes a paused or drained pipeline. Idempotent. The promise settles as for `pause`. */
  resume(pipeline: string): Promise<void> {
    return this.lifecycle.resume(pipeline);
  }

  /**
   * With a name, pauses that pipeline's generator and waits until all published events are handled, except parked and
   * delayed ones. The pipeline stays drained until `resume`. Returns false if this takes longer than `withinMs`
   * (default 10,000).
   *
   * Without a name, stops all generators permanently and waits in the same way, by default for each pipeline's
   * `stopTimeoutMs`. After that, no new events start, and running ones finish. Pipelines that did not finish are
   * logged.
   */
  async drain(pipeline?: string, options: { readonly withinMs?: number } = {}): Promise<boolean> {
    checkOptionNames('drain', options, ['withinMs']);
    return await this.lifecycle.drain(pipeline, options.withinMs);
  }

  /**
   * Stops all generators, handles the accepted requests, and commits finished work. A durable topic keeps its backlog for
   * the next start. An in-memory topic is drained, because it would lose its backlog.
   * @returns false if a generator or an event did not finish within its pipeline's `stopTimeoutMs`
   */
  stop(): Promise<boolean> {
    return this.lifecycle.end('keep');
  }

  /**
   * Closes all pipelines. Unless you drain them first, in-flight events may be lost, as far as the topic's guarantee
   * allows. Idempotent.
   */
  close(): Promise<void> {
    return this.lifecycle.close();
  }

  /** Sends the events of dead letters to their pipeline again. Rejects if the pipeline already has a redrive in progress. */
  async redrive(options: RedriveOptions): Promise<RedriveReport> {
    checkOptionNames('redrive', options, [
      'pipeline',
      'filter',
      'dryRun',
      'discards',
      'perSecond',
      'limit',
      'to',
      'edited',
      'shownMax',
      'signal',
    ]);
    return await this.maintenance.redrive(options);
  }

  /** See `Runtime.erase`. Erases and reloads run one after the other. */
  async erase(keys: KeysToErase, options: EraseOptions = {}): Promise<EraseResult> {
    checkCall('erase', options);
    return await this.maintenance.erase(keys, options);
  }

  /** @internal Null if the pipeline has no topic for dead letters yet. */
  lettersTopicOf(pipeline: string): Promise<Topic | null> {
    return this.#running.named(pipeline).letters.find();
  }

  /**
   * Switches to a new configuration, replacing only the stages that differ. It is all or nothing: see `Reload`. Unlike
   * `Runtime.liveConfig`, it does not record the change.
   * @throws ConfigError, PluginError or Error, with the old configuration still running. Also rejects if another reload
   * is in progress.
   */
  async reload(options: ReloadOptions): Promise<ReloadOutcome> {
    checkOptionNames('reload', options, ['wanted', 'origin', 'commit']);
    return await this.maintenance.reload(options);
  }

  /** Returns what a reload would do, without changing anything. @throws ConfigError or PluginError, like `reload` */
  plan(config: Config, origin = this.#running.origin): Promise<Plan> {
    return this.maintenance.plan(config, origin);
  }

  // The rest is wiring for the runtime, which the API reference leaves out.

  /** Creates everything and starts the flow. @internal */
  async open(checked: CheckedConfig, admission: Admission): Promise<void> {
    await this.lifecycle.open(checked, admission);
    await this.#options.beforeStart?.(this);
    await this.maintenance.start();
  }

  /** @internal @throws RangeError if the topic only stands for the inputs of a stream */
  checkStored(topic: string): void {
    const found = this.#running.services.topics.get(topic);
    if (found instanceof InputsTopic) found.refuse();
  }

  /** @internal Whether the topic only stands for the inputs of a stream. */
  isUnstored(topic: string): boolean {
    return this.#running.services.topics.get(topic)?.isStored === false;
  }

  /** @internal */
  hasTopic(topic: string): boolean {
    return this.#running.services.topics.get(topic) !== undefined;
  }

  /** Where events for this topic go, after any rename. @internal */
  currentTopic(topic: string): string {
    return this.#running.catalog.currentTopic(topic);
  }

  /** Whether the topic loses its events on a restart. @internal */
  isInMemory(topic: string): boolean {
    return this.#running.services.topics.get(topic)?.propagator.guarantee === 'at-most-once';
  }

  /** Returns undefined unless a pipeline has this topic on an external broker. @internal */
  externalTopic(topic: string): ExternalTopic | undefined {
    const known = this.#running.services.topics.get(topic);
    return known?.propagator.external;
  }

  /** @internal Adds partitions to a topic at an external broker. */
  async growExternalTopic(topic: string, partitions: number, others?: Readers): Promise<void> {
    const all: Readers = async (name) => [await this.keys.readOffsets(name), ...((await others?.(name)) ?? [])];
    await this.maintenance.grow({ topic, partitions }, all);
  }

  /** @internal Whether a pipeline stores the state of operators in a topic. */
  get hasChangeLogs(): boolean {
    return this.#running.checked.pipelines.some((one) => needsChangeLog(one, this.#running.services));
  }

  /** Returns null if the topic has no configured schema. @internal */
  schemaOf(topic: string): TopicSchema | null {
    return this.#running.services.topics.get(topic)?.schema ?? null;
  }

  /** Decodes the data of deliveries with their topic's schema. @internal */
  decode(topic: string, deliveries: readonly Delivery[]): readonly Delivery[] | Promise<readonly Delivery[]> {
    const found = this.#running.services.topics.get(topic);
    return found?.schema?.encodes === true ? found.read(deliveries) : deliveries;
  }

  /** The name of the pipeline's consumer group, own topics and znodes. It differs from its name after a rename. @internal */
  storedNameOf(pipeline: string): string {
    return this.#running.configOf(pipeline).storedName;
  }

  /** The generators that any of the sharing processes can run, and how many instances of each should run, by stored name. @internal */
  get sharedGenerators(): ReadonlyMap<string, Exclude<GeneratorInstances, 'one-per-process'>> {
    return new Map(
      this.#running.checked.pipelines.flatMap((checked) => {
        const { config, generator } = checked;
        const { instances = 'one' } = generator?.recipe ?? {};
        if (sourceWaits(checked, this.services)) return [];
        return generator === null || instances === 'one-per-process' ? [] : [[config.storedName, instances] as const];
      }),
    );
  }

  /** @internal Says which long operations may overlap. */
  get lock() {
    return this.#running.lock;
  }

  /** @internal */
  windDown(hasReaders: () => boolean): void {
    windDown(this.#running, hasReaders);
  }

  /** @internal */
  admits(topic: string, by: 'publish' | 'request'): boolean {
    return this.#running.admits(topic, by);
  }

  /** @internal */
  hasState(pipeline: string): boolean {
    return this.keys.hasState(pipeline);
  }

  /** @internal */
  lend(pipeline: string, lease: GeneratorLease): Promise<void> {
    return this.lifecycle.lend(pipeline, lease);
  }

  /** @internal */
  withdraw(pipeline: string): Promise<void> {
    return this.lifecycle.withdraw(pipeline);
  }

  /** @internal */
  betweenReloads<Result>(act: () => Promise<Result>): Promise<Result> {
    return this.lock.chore('a change of the catalog', act);
  }
}
