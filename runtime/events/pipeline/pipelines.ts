/**
 * All pipelines of a configuration, from start to close: the entry to this folder.
 *
 * An event passes these files, in this order:
 *
 *     source.ts             runs the generator, and completes and checks its events
 *     checkpoint.ts         publishes them together with the generator's checkpoint
 *     topic.ts              gives them to the propagator, and shows them to observers
 *     intake/intake.ts        pulls as many as it has credits for, and gives them to the scheduler (core/events/scheduling)
 *     executor/executor.ts      starts it, and decides what follows from the outcome: a commit, a retry, or a dead letter
 *     handler/              slot-runner.ts sends it to a thread, and slots.ts calls the handler
 *     commit/committer.ts     commits effects, emitted events (topics.ts), state and offsets in one marked-transaction.ts
 *
 * Start: load plugins, check, hooks `init`, create topics, sources and sinks, hooks `start`, let events flow.
 * Reload: replace what differs, stage by stage, while the rest keeps running (reload/).
 * Drain: stop the generators, wait until all published events are handled, hooks `drain`.
 * Stop: the same, but durable topics keep their backlog: only running events and accepted requests finish.
 * Close: end everything in the order of the flow, hooks `stop`. Nothing here can stop a replica.
 */

import type { Observable } from 'rxjs';
import type { DeadLetter, Delivery } from '../../../core/events/contracts.ts';
import { type CloudEvent, EventFormatError, type EventInit } from '../../../core/events/envelope/envelope.ts';
import type { EraseOptions, EraseResult } from '../../../core/events/erase/erase-plan.ts';
import { stateTopicOf } from '../../../core/events/operators/state-log.ts';
import { handlerPipelineOf, inFlowOrder, isReader } from '../../../core/events/plan/config-shape.ts';
import type { Plan } from '../../../core/events/plan/plan.ts';
import { RequestError, type RequestOptions } from '../../../core/events/results/reply.ts';
import { type CancelSelection, checkSelection } from '../../../core/events/scheduling/cancel-marks.ts';
import type { ParkedSelection } from '../../../core/events/scheduling/scheduler.ts';
import type { UnfinishedEvent, UnfinishedSelection } from '../../../core/events/scheduling/unfinished.ts';
import type { KeyChange } from '../../../core/events/state/key-record.ts';
import { type SetStateOptions, setEventOf, stateChangeOf } from '../../../core/events/state/set-state.ts';
import type { TimelineEntry } from '../../../core/events/timeline/entry.ts';
import type { PluginHealth } from '../../../core/hooks/plugin-hooks.ts';
import type { BrokerGroups, EventLogAccess, ExternalTopic, GeneratorInstances } from '../../../core/hooks/steps.ts';
import type { TreeAccess, WatchZnode } from '../../../core/hooks/tree-access.ts';
import { merged } from '../../../core/kit/merged.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { sharedAbort, sharedSignal } from '../../kit/shared-abort.ts';
import type { RegistryApi } from '../registry/registry-api.ts';
import { momentOf, type Seams, SYSTEM_SEAMS } from '../shared/seams.ts';
import type { Znodes } from '../shared/znodes.ts';
import {
  type CheckedConfig,
  type CheckedPipeline,
  checkPipelines,
  type WrapHandler,
} from './config/check-pipelines.ts';
import type { Config, PipelineConfig } from './config/pipeline-config.ts';
import { type GeneratorLease, runsHere, type SharingNames } from './config/sharing.ts';
import { DEAD_LETTERS_MAX } from './dead-letters/dead-letters.ts';
import { type RedriveOptions, type RedriveReport, redrive } from './dead-letters/redrive.ts';
import type { ReleaseMode } from './executor/executor.ts';
import { startPoolsEarly } from './handler/handler-pool.ts';
import { StateSetter } from './keys/state-setter.ts';
import { keysWithTimeline, type TimelineOptions, timelineOf } from './keys/timelines.ts';
import { type Admission, admitted, type CatalogAccess, NO_CATALOG } from './lifecycle/catalog-access.ts';
import { endPipelines } from './lifecycle/end-pipelines.ts';
import { logsFor, makePipeline, makeStages, type PipelineServices, writerOf } from './lifecycle/make-pipeline.ts';
import { openOwnTopic, openTopics } from './lifecycle/open-topics.ts';
import { Pauses } from './lifecycle/pauses.ts';
import type { Pipeline } from './lifecycle/pipeline.ts';
import type { Erasure, LocalTopics } from './maintenance/erase.ts';
import type { DiscardsByPipeline } from './operators/discards.ts';
import { mainThreadLoader, type PluginLoader } from './plugins/plugin-loader.ts';
import { watchStrayRejections } from './plugins/stray-rejections.ts';
import type { ReloadOptions, ReloadOutcome } from './reload/reload.ts';
import { Requests, type RunningEvents } from './requests/requests.ts';
import { schemasOf } from './schemas/schemas.ts';
import type { TopicSchema } from './schemas/topic-schema.ts';
import type { KeyStates } from './state/key-states.ts';
import type { ParkedEvent, PipelinesStatus, TopicStatus } from './status/pipeline-status.ts';
import { ownTopicPath } from './topics/own-topic.ts';
import type { Topic } from './topics/topic.ts';
import { Topics } from './topics/topics.ts';

/** @param signal  cancels all waits */
export type OpenBrokerGroups = (seams: Seams, signal: AbortSignal) => Promise<BrokerGroups>;

interface PipelinesOptions {
  readonly config: Config;
  /** The configuration file's directory, which is the base of relative paths. */
  readonly directory: string;
  /** Where the stores of keys are. Default: in memory. */
  readonly storeDirectory?: string | null;
  /** The configuration's name in error messages. Default `configuration`. */
  readonly origin?: string;
  readonly znodes: Znodes;
  /** For propagators that use the durable event log. */
  readonly eventLog?: EventLogAccess;
  /** For propagators that use an external broker. */
  readonly brokerGroups?: OpenBrokerGroups;
  /** Default: `erase` is not available. */
  readonly localTopics?: LocalTopics;
  /** For generators that watch znodes. */
  readonly tree?: TreeAccess;
  /** For handlers that watch znodes. */
  readonly watch?: WatchZnode;
  readonly seams?: Seams;
  /** Default: nothing was stored before. */
  readonly catalog?: CatalogAccess;
  /** This process's names among the processes that share the configuration. Default: not shared. */
  readonly sharing?: SharingNames | null;
  /** Called immediately and in order with all events that a topic accepts. Must not throw. Default: does nothing. */
  readonly onPublished?: (topic: string, events: readonly CloudEvent[]) => void;
  /** Wraps handlers that run on the main thread. Default: does nothing. */
  readonly wrapHandler?: WrapHandler;
  /** Called when everything is ready, right before events flow. Default: does nothing. */
  readonly beforeStart?: (pipelines: Pipelines) => void | Promise<void>;
  /** Rejects to refuse a reload. Default: does nothing. */
  readonly beforeReload?: (wanted: Config) => Promise<void>;
}

/** How long the drain of one pipeline takes at most. */
export const DRAIN_TIMEOUT_MS = 10_000;
const HOLD_LOOK_MS = 20;

/** Which poison events to release, and what happens to them. */
export interface ReleaseOptions extends ParkedSelection {
  readonly pipeline: string;
  /** Default `retry`. */
  readonly by?: ReleaseMode;
}

export interface HoldOptions {
  /** How long the pipelines may handle their backlog first. */
  readonly drainMs: number;
  /** Ends the wait for running events. The pipelines stay held. */
  readonly signal: AbortSignal;
}

type ObserveFeed = typeof import('./topics/observe.ts').observeFeed;

/**
 * Starts the pipelines. Resolves when events flow.
 * @throws ConfigError for an unknown step, or options that a plugin's schema rejects
 * @throws PluginError for a plugin that fails to load, apply, create, init or start; nothing keeps running then
 */
export async function startPipelines(options: PipelinesOptions): Promise<Pipelines> {
  const seams = options.seams ?? SYSTEM_SEAMS;
  const { directory, origin = 'configuration', catalog = NO_CATALOG, wrapHandler } = options;
  const config = await catalog.withStoredNames(options.config, origin);
  const loader = mainThreadLoader(directory, seams);
  const [checked, { observeFeed }] = await Promise.all([
    checkPipelines({ config, loader, origin, directory, seams, wrapHandler }),
    import('./topics/observe.ts'),
  ]);
  const admission = admitted(await catalog.check(config, 'start'), origin);
  const pipelines = new Pipelines({ ...options, config }, seams, loader, observeFeed);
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
  readonly #loader: PluginLoader;
  readonly #observeFeed: ObserveFeed;
  readonly #services: PipelineServices & { readonly discards: DiscardsByPipeline };
  readonly #options: PipelinesOptions;
  /** The running configuration; reloads replace it. */
  #config: Config;
  #checked: CheckedConfig = { pipelines: [], topics: [] };
  #reloading: Promise<unknown> | null = null;
  #reloads = 0;
  /** The leases of generators that other processes could run, by stored name. */
  readonly #leases = new Map<string, GeneratorLease>();
  /** Serializes the operations that replace stages. Never rejects. */
  #turn: Promise<unknown> = Promise.resolve();
  readonly #pipelines = new Map<string, Pipeline>();
  /** Stops the generators. */
  readonly #draining = sharedAbort();
  /** The elapsed time at which the final drain or stop began. */
  #endingMs = Number.POSITIVE_INFINITY;
  #backlog: 'handle' | 'keep' = 'handle';
  /** Refuses the program's events and requests, and ends those that still wait. */
  readonly #ended = sharedAbort();
  /** Calls of `publish` and `request` whose events are not in their durable topic yet. */
  #publishing = 0;
  /** Ends all waiting. */
  readonly #closing = sharedAbort();
  readonly #redriving = new Set<string>();
  /** By intake. */
  readonly #setters = new WeakMap<object, StateSetter>();
  #isErasing = false;
  /** Reads the dead letters of earlier runs. Never rejects. */
  #recalling: Promise<unknown> = Promise.resolve();
  /** The reason of `hold`; null without one. */
  #hold: string | null = null;
  #closed: Promise<void> | null = null;
  readonly #stopWatchingStrays: () => void;

  /** Use `startPipelines`. */
  constructor(options: PipelinesOptions, seams: Seams, loader: PluginLoader, observeFeed: ObserveFeed) {
    this.#options = options;
    this.#config = options.config;
    this.#loader = loader;
    this.#stopWatchingStrays = watchStrayRejections(loader, seams.log);
    this.#observeFeed = observeFeed;
    const run = Math.floor(seams.random() * 2 ** 48).toString(36);
    const { directory, znodes, eventLog = null, brokerGroups = null, tree = null, config, sharing = null } = options;
    const topics = new Topics({ run, clock: seams.clock });
    this.#services = {
      directory,
      storeDirectory: options.storeDirectory ?? null,
      znodes,
      eventLog,
      brokerGroups: brokerGroups === null ? null : () => brokerGroups(seams, this.#closing.signal),
      tree,
      watch: options.watch ?? null,
      frameBytesMax: config.ensemble.maxFrameBytes,
      hooks: loader.hooks,
      seams,
      openTopic: (of, name, purpose) => openOwnTopic({ of, name, purpose }, this.#services, options.onPublished),
      topics,
      requests: new Requests({
        pipelines: () => this.#checked.pipelines,
        openTopic: (of, name) => this.#services.openTopic(of, name, 'replies'),
        topics,
        runningSince: (pipeline, sinceMs) => this.#runningSince(pipeline, sinceMs),
        sinkOf: (pipeline) => this.#pipelines.get(pipeline)?.stages.sink?.sink,
        isShared: sharing !== null,
        run,
        seams,
        signal: this.#ended.signal,
      }),
      discards: new Map(),
      keyStates: new Map(),
      pauses: new Pauses({ znodes, time: seams, signal: this.#closing.signal }),
      timeline: { keepMs: () => this.#config.timeline?.keepMs ?? 0, lastStamp: 0 },
      suspectTurns: { last: Promise.resolve() },
      run,
      sharing: sharing === null ? null : { ...sharing, leases: this.#leases },
      draining: this.#draining.signal,
      closing: this.#closing.signal,
    };
  }

  /**
   * Observes a topic's events. Hot, bounded, without replay; see `observeFeed`.
   * @throws RangeError for an unknown topic
   */
  events(topic: string): Observable<CloudEvent> {
    return this.#observeFeed(this.#services.topics.named(topic).feed);
  }

  /**
   * Publishes events from your program. Resolves once the topic's propagator has accepted them, and waits while the
   * topic is full.
   * @throws EventFormatError for an invalid event, or data that violates the topic's schema, before anything is published;
   *   RangeError for an unknown topic; Error during a stop, once no handler is running
   */
  async publish(topic: string, events: readonly EventInit[]): Promise<void> {
    const { topics } = this.#services;
    const target = topics.named(topic);
    if (!this.admits(topic, 'publish')) this.#draining.signal.throwIfAborted();
    await this.#publish(target, topics.completeAll(events, '/api'));
  }

  /**
   * Publishes one event, and resolves with the handler's reply once it is committed.
   * @throws RequestError, or the errors of `publish`
   */
  async request(topic: string, event: EventInit, options: RequestOptions = {}): Promise<unknown> {
    if (!this.admits(topic, 'request'))
      throw new RequestError('closed', 'the pipelines are stopping or closed, so the request was not sent');
    const { topics, requests } = this.#services;
    let sent: readonly CloudEvent[] = [];
    const send = async (request: EventInit): Promise<void> => {
      sent = topics.completeAll([request], '/api');
      await this.#publish(topics.named(topic), sent);
    };
    return await requests.ask(event, merged(options, { topic, send, sent: () => sent[0] }));
  }

  /**
   * Whether the program may send to a topic now. During a stop, it may as long as the sender could be a running handler. A
   * pipeline's later calls don't count for events that it would have to handle itself: a busy sender could keep it running forever.
   */
  admits(topic: string, by: 'publish' | 'request'): boolean {
    if (!this.#draining.signal.aborted) return true;
    if (this.#ended.signal.aborted) return false;
    return [...this.#pipelines.values()].some((pipeline) => {
      if (pipeline.status().running === 0) return false;
      const isKept = by === 'publish' && this.#backlog === 'keep' && pipeline.keepsBacklog;
      if (isKept || pipeline.topic.name !== topic) return true;
      return this.#runningSince(pipeline.name, this.#endingMs).events.length > 0;
    });
  }

  hasTopic(topic: string): boolean {
    return this.#services.topics.get(topic) !== undefined;
  }

  /** Whether the topic loses its events on a restart. */
  isInMemory(topic: string): boolean {
    return this.#services.topics.get(topic)?.propagator.guarantee === 'at-most-once';
  }

  /** Returns undefined unless a pipeline has this topic on an external broker. */
  externalTopic(topic: string): ExternalTopic | undefined {
    return this.#services.topics.get(topic)?.propagator.external;
  }

  /** Returns null if the topic has no configured schema. */
  schemaOf(topic: string): TopicSchema | null {
    return this.#services.topics.get(topic)?.schema ?? null;
  }

  /** Decodes the data of deliveries with their topic's schema. */
  decode(topic: string, deliveries: readonly Delivery[]): readonly Delivery[] | Promise<readonly Delivery[]> {
    const found = this.#services.topics.get(topic);
    return found?.schema?.encodes === true ? found.read(deliveries) : deliveries;
  }

  /** The ensemble's schema registry, with the operations of its REST API. */
  async registry(): Promise<RegistryApi> {
    const [{ apiOf }, { registryIn }] = await Promise.all([
      import('../registry/registry-api.ts'),
      import('../registry/schema-registry.ts'),
    ]);
    return apiOf(registryIn(this.#services.znodes));
  }

  status(): PipelinesStatus {
    const elsewhere = new Set(
      this.#checked.pipelines.flatMap((one) => (this.#isElsewhere(one) ? one.config.name : [])),
    );
    return {
      pipelines: [...this.#pipelines.values()].map((pipeline) => {
        const counted = pipeline.status();
        const status = this.#services.discards.get(pipeline.name)?.applyTo(counted) ?? counted;
        if (this.#hold !== null) return { ...status, stall: { cause: 'commit-waits', detail: this.#hold } };
        const isStandby = status.generator === 'no generator' && elsewhere.has(status.name);
        return isStandby ? { ...status, generator: 'standby' } : status;
      }),
      topics: this.#services.topics.all().map(topicStatusOf),
    };
  }

  /** The health of the plugins that report it. Never rejects. */
  health(): Promise<readonly PluginHealth[]> {
    return this.#loader.hooks.health();
  }

  /**
   * The number of published events that the pipeline's consumer group has not settled, or null if its propagator cannot
   * tell.
   * @throws RangeError for an unknown pipeline, like every method that takes a pipeline's name
   */
  async lag(pipeline: string): Promise<number | null> {
    return await this.#named(pipeline).lag();
  }

  /**
   * The committed state and timers of a pipeline's keys.
   * @throws RangeError for an unknown pipeline, or one whose handler has no state
   */
  keysOf(pipeline: string): KeyStates {
    const { name } = this.#named(pipeline);
    const { keyStates } = this.#services;
    const found = keyStates.get(name) ?? keyStates.get(handlerPipelineOf(name));
    if (found !== undefined) return found;
    throw new RangeError(`pipeline ${name} has no state: it needs a handler whose plugin declares state`);
  }

  /** See `Runtime.timeline`. */
  async timeline(key: string, options: TimelineOptions = {}): Promise<readonly TimelineEntry[]> {
    if (options.pipeline !== undefined) this.#named(options.pipeline);
    const { timeline, seams } = this.#services;
    return await timelineOf(key, options, {
      pipelines: this.#chosen(undefined),
      timeline,
      clock: seams.clock,
    });
  }

  /** Keys that begin with `start` and have timeline entries: up to `limit` of each pipeline. */
  async keysWithTimeline(start: string, limit: number): Promise<readonly string[]> {
    return await keysWithTimeline(start, limit, this.#chosen(undefined));
  }

  /** See `Runtime.setState`. */
  async setState(pipeline: string, key: string, change: KeyChange, options: SetStateOptions = {}): Promise<void> {
    const event = setEventOf(key, stateChangeOf(key, change, options));
    this.keysOf(pipeline);
    this.#checkNotHeld();
    const { topics, requests } = this.#services;
    const config = this.#configOf(pipeline);
    const { topic } = config;
    const handling = requests.handlerNameOf(config);
    const setter = this.#setterOf(handling);
    if (!this.admits(topic, 'request'))
      throw new RequestError('closed', 'the pipelines are stopping or closed, so the state was not set');
    const gate = this.#named(handling).intake?.gate;
    const send = (request: EventInit): Promise<void> => {
      const write = (): Promise<void> => setter.send(topics.complete(request, '/api'));
      return gate?.pass(key, write) ?? write();
    };
    await requests.ask(event, { topic, pipeline, send });
  }

  #setterOf(pipeline: string): StateSetter {
    const running = this.#named(pipeline);
    const { intake } = running;
    if (intake === null || !intake.isStarted) throw new RangeError(`pipeline ${pipeline} has not started`);
    if (running.status().state === 'paused')
      throw new RangeError(`pipeline ${pipeline} is paused, and setState runs among its events: resume it first`);
    const { storedName } = this.#configOf(pipeline);
    const services = logsFor(pipeline, this.#services);
    const part = services.sharing === null ? 'set' : `set@${services.sharing.process}`;
    const openWriter = () => writerOf(storedName, services, { part });
    const { seams, closing: signal } = services;
    const setter = this.#setters.get(intake) ?? new StateSetter({ storedName, intake, openWriter, seams, signal });
    this.#setters.set(intake, setter);
    return setter;
  }

  /** The name of the pipeline's consumer group, own topics and znodes. It differs from its name after a rename. */
  storedNameOf(pipeline: string): string {
    return this.#configOf(pipeline).storedName;
  }

  /** Whether the pipeline's handler keeps state and timers. */
  hasState(pipeline: string): boolean {
    return this.#services.keyStates.has(pipeline);
  }

  /** The earliest events in this process that are running, waiting for a retry, or not due yet. */
  unfinished(pipeline: string, selection: UnfinishedSelection): readonly UnfinishedEvent[] {
    return this.#named(pipeline).stages.sink?.sink.list(selection) ?? [];
  }

  /** The topics that the pipeline has emitted events to since the process started. */
  emittedTo(pipeline: string): readonly string[] {
    return this.#services.topics.emittedTo(pipeline);
  }

  /** The dead letters in memory, oldest first: the last 1000 of one pipeline or of each pipeline. */
  deadLetters(pipeline?: string): readonly DeadLetter[] {
    return this.#chosen(pipeline).flatMap(({ letters }) => letters.list());
  }

  /**
   * The poison events that block other events, in the order in which they were parked. Covers all pipelines unless you
   * name one.
   */
  parked(pipeline?: string): readonly ParkedEvent[] {
    return this.#chosen(pipeline).flatMap((chosen) => chosen.parked());
  }

  /** Releases poison events, so that the events behind them continue. @returns how many matched */
  async release({ pipeline, by = 'retry', ...selection }: ReleaseOptions): Promise<number> {
    this.#checkNotHeld();
    return await this.#named(pipeline).release(selection, by);
  }

  /** See `Runtime.cancel`. */
  async cancel(pipeline: string, selection: CancelSelection): Promise<number> {
    checkSelection(selection);
    this.#checkNotHeld();
    const handling = this.#services.requests.handlerNameOf(this.#configOf(pipeline));
    let count = 0;
    for (const name of new Set([pipeline, handling])) count += await this.#cancelIn(name, selection);
    return count;
  }

  /** It waits for the new sink during a reload, and for the store during a rebuild. */
  async #cancelIn(pipeline: string, selection: CancelSelection): Promise<number> {
    if (!isReader(this.#configOf(pipeline)))
      throw new RangeError(`pipeline ${pipeline} has neither a handler nor operators, so it has nothing to cancel`);
    for (;;) {
      const count = (await this.#named(pipeline).stages.sink?.sink.cancel(selection)) ?? null;
      if (count !== null) return count;
      await this.#services.seams.clock.wait(HOLD_LOOK_MS, this.#ended.signal);
    }
  }

  /**
   * Stops taking new events; running handlers finish. Takes effect in this process immediately, and lasts through
   * restarts and reloads, until you resume the pipeline. Idempotent.
   * @returns a promise that resolves once the pause is stored, and so applies to all processes that share the pipeline
   */
  pause(pipeline: string): Promise<void> {
    this.#named(pipeline).pause();
    return this.#storePause(pipeline, true);
  }

  /** Resumes a paused or drained pipeline. Idempotent. The promise settles as for `pause`. */
  resume(pipeline: string): Promise<void> {
    const named = this.#named(pipeline);
    if (this.#hold === null) named.resume();
    return this.#storePause(pipeline, false);
  }

  /** Takes the znode with the pauses, which another process has changed. */
  followPauses(data: Uint8Array | null): void {
    const { pauses } = this.#services;
    pauses.follow(data);
    for (const { name, state } of this.#pipelines.values()) {
      const isPaused = pauses.has(this.storedNameOf(name));
      if (isPaused !== (state === 'paused')) void (isPaused ? this.pause(name) : this.resume(name));
    }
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
  async drain(pipeline?: string, { withinMs }: { readonly withinMs?: number } = {}): Promise<boolean> {
    if (pipeline === undefined) return await this.#end('handle', withinMs);
    this.#checkNotHeld();
    const late = sharedSignal(AbortSignal.timeout(withinMs ?? DRAIN_TIMEOUT_MS), this.#closing.signal);
    const [isInTime] = await Promise.all([this.#named(pipeline).drain(late), this.#storePause(pipeline, false)]);
    return isInTime;
  }

  /**
   * Stops all generators, handles the accepted requests, and commits finished work. A durable topic keeps its backlog for
   * the next start. An in-memory topic is drained, because it would lose its backlog.
   * @returns false if a generator or an event did not finish within its pipeline's `stopTimeoutMs`
   */
  async stop(): Promise<boolean> {
    return await this.#end('keep');
  }

  /** Sends the events of dead letters to their pipeline again. Rejects if the pipeline already has a redrive in progress. */
  async redrive(options: RedriveOptions): Promise<RedriveReport> {
    const { name } = this.#named(options.pipeline);
    await this.#recalling;
    if (options.dryRun !== true) this.#checkNotHeld();
    if (this.#isErasing) throw new Error('an erase is in progress: wait until it finishes');
    if (this.#redriving.has(name))
      throw new Error(`pipeline ${name} already has a redrive in progress: wait until it finishes`);
    this.#redriving.add(name);
    try {
      return await this.#redrive(options);
    } finally {
      this.#redriving.delete(name);
    }
  }

  /** See `Runtime.erase`. Erases and reloads run one after the other. */
  async erase(keys: string | readonly string[], options: EraseOptions = {}): Promise<EraseResult> {
    const { localTopics } = this.#options;
    if (localTopics === undefined) throw new RangeError('the runtime was started without pipelines');
    const { Erasure, intentOf } = await import('./maintenance/erase.ts');
    return await this.#inTurn(async () => {
      this.#closing.signal.throwIfAborted();
      const place = this.#erasePlace(localTopics);
      const intent = await intentOf(keys, options, place, (name) => this.#configOf(name));
      await this.#refuseRemovedState(intent.topics);
      const erasure = new Erasure({ ...place, intent });
      if (options.dryRun === true) return await erasure.preview();
      await this.#recalling;
      this.#checkNotHeld();
      // A redrive could bring back a dead letter that it has already read.
      const [busy] = this.#redriving;
      if (busy !== undefined) throw new Error(`pipeline ${busy} has a redrive in progress: wait until it finishes`);
      const unfinished = place.local.readIntent();
      if (unfinished !== null) await this.#runErasure(new Erasure({ ...place, intent: unfinished }));
      return await this.#runErasure(erasure);
    });
  }

  /** Only a running pipeline can erase from its state topic and its store of keys. @throws RangeError */
  async #refuseRemovedState(topics: readonly string[]): Promise<void> {
    const inUse = this.#config.pipelines.map(({ storedName }) => stateTopicOf(storedName));
    for (const topic of topics.filter((name) => name.endsWith(stateTopicOf('')) && !inUse.includes(name))) {
      if ((await this.#services.znodes.read(ownTopicPath(topic))) === null) continue;
      throw new RangeError(
        `topic ${topic} holds the state of a removed pipeline: add the pipeline again, or delete its data with "threadkeeper events forget"`,
      );
    }
  }

  async #runErasure(erasure: Erasure): Promise<EraseResult> {
    this.#isErasing = true;
    try {
      return await erasure.run();
    } finally {
      this.#isErasing = false;
    }
  }

  #erasePlace(local: LocalTopics) {
    const discardLetters = (pipeline: string, keys: ReadonlySet<string>) =>
      this.#redrive({ pipeline, discards: true }, keys);
    const { pipelines: checked } = this.#checked;
    return { local, config: this.#config, checked, running: this.#pipelines, services: this.#services, discardLetters };
  }

  /** Starts the pipelines, and finishes an erase that the last run has left. */
  async #startAndFinishErase(start: () => void): Promise<void> {
    const { localTopics: local } = this.#options;
    const intent = local?.readIntent() ?? null;
    if (local === undefined || intent === null) return start();
    const { Erasure } = await import('./maintenance/erase.ts');
    const { log } = this.#services.seams;
    log.info('finishing the erase that the last run began');
    const finish = (): Promise<EraseResult> => {
      start();
      return this.#runErasure(new Erasure({ ...this.#erasePlace(local), intent }));
    };
    await this.#inTurn(finish).then(
      ({ left }) => {
        for (const { kind, detail } of left) if (kind === 'file') log.warn(`not erased: ${detail}`);
      },
      (error: unknown) => log.warn(`the erase is not finished, so repeat it: ${String(error)}`),
    );
  }

  /** Why `hold` has stopped the pipelines; null if it has not. */
  get heldFor(): string | null {
    return this.#hold;
  }

  /**
   * For `events move`: ends the generators, handles the backlog for up to `drainMs`, and pauses all pipelines. Resolves once nothing
   * writes any more. Until `endHold`, `publish` and all that would write are refused with the reason. Idempotent.
   */
  async hold(reason: string, { drainMs, signal }: HoldOptions): Promise<void> {
    const within = (ms: number): AbortSignal => sharedSignal(AbortSignal.timeout(ms), this.#closing.signal);
    await this.#inTurn(async () => {
      const all = inFlowOrder(this.#config.pipelines).map(({ name }) => this.#named(name));
      // A paused generator would keep events that it has read, and publish them when the process stops.
      const ended = await Promise.all(all.map((one) => one.removeSource(within(DRAIN_TIMEOUT_MS))));
      const late = within(drainMs);
      if (drainMs > 0) for (const one of all) await one.untilTopicIsEmpty(late);
      this.#hold = reason;
      for (const one of all) one.pause();
      const slow = all.find((_, at) => !ended[at]);
      if (slow !== undefined)
        throw new Error(`the generator of ${slow.name} has not ended: restart, and repeat the move`);
    });
    const finishing = [...this.#pipelines.values()].map(({ stages }) => stages.sink?.sink.untilHandlersFinish());
    await raceAbort(Promise.all(finishing), signal);
    while (this.#publishing + this.#redriving.size > 0) await this.#services.seams.clock.wait(HOLD_LOOK_MS, signal);
  }

  /** Resumes the pipelines that nobody has paused, and starts the generators from their checkpoints. Idempotent. */
  async endHold(): Promise<void> {
    if (this.#hold === null) return;
    await this.#inTurn(async () => {
      this.#hold = null;
      for (const one of this.#pipelines.values())
        if (!this.#services.pauses.has(this.storedNameOf(one.name))) one.resume();
      this.#reloads += 1;
      const services = { ...this.#services, run: `${this.#services.run}.${this.#reloads}` };
      for (const checked of this.#checked.pipelines) await this.#startSource(checked, services);
    });
  }

  #checkNotHeld(): void {
    if (this.#hold !== null) throw new RangeError(this.#hold);
  }

  async #startSource(checked: CheckedPipeline, services: PipelineServices): Promise<void> {
    const running = this.#pipelines.get(checked.config.name);
    if (running === undefined || running.stages.source !== null) return;
    if (this.#hold !== null || this.#draining.signal.aborted) return;
    const parts = { topic: running.topic, letters: running.letters, intake: null, stages: ['source'] } as const;
    running.take(await makeStages(checked, parts, services));
    running.start();
  }

  /** The running configuration of the pipelines. */
  get config(): Config {
    return this.#config;
  }

  /**
   * Switches to a new configuration, replacing only the stages that differ. It is all or nothing: see `Reload`. Unlike
   * `Runtime.liveConfig`, it does not record the change.
   * @throws ConfigError, PluginError or Error, with the old configuration still running. Also rejects if another reload
   * is in progress.
   */
  async reload(options: ReloadOptions): Promise<ReloadOutcome> {
    this.#draining.signal.throwIfAborted();
    if (this.#reloading !== null)
      throw new Error('another reload of the pipelines is in progress: try again when it has finished');
    const reloading = this.#inTurn(() => this.#reload(options)).finally(() => {
      this.#reloading = null;
      const { discards } = this.#services;
      for (const name of discards.keys()) if (!this.#pipelines.has(name)) discards.delete(name);
      this.#closeUnusedKeys();
    });
    this.#reloading = reloading.catch(() => {}); // the caller gets the error
    return await reloading;
  }

  /** Returns what a reload would do, without changing anything. @throws ConfigError or PluginError, like `reload` */
  async plan(config: Config, origin = this.#origin): Promise<Plan> {
    const { planReload } = await import('./reload/plan-reload.ts');
    const { seams, directory, znodes, topics } = this.#services;
    const place = { origin, directory, seams, znodes, partitionCountOf: topics.partitionCountOf };
    const wanted = await this.#catalog.withStoredNames(config, origin);
    const plan = await planReload({ running: this.#config, wanted, loaded: this.#loader, ...place });
    const { refusals, warnings } = await this.#catalog.check(wanted, 'reload');
    return { ...plan, refusals: [...plan.refusals, ...refusals], ...(warnings.length === 0 ? {} : { warnings }) };
  }

  /** Runs `act` while no reload does. */
  betweenReloads<Result>(act: () => Promise<Result>): Promise<Result> {
    return this.#inTurn(act);
  }

  /** The generators that any of the sharing processes can run, and how many instances of each should run, by stored name. */
  get sharedGenerators(): ReadonlyMap<string, Exclude<GeneratorInstances, 'one-per-process'>> {
    return new Map(
      this.#checked.pipelines.flatMap(({ config, generator }) => {
        const { instances = 'one' } = generator?.recipe ?? {};
        return generator === null || instances === 'one-per-process' ? [] : [[config.storedName, instances] as const];
      }),
    );
  }

  /**
   * Runs a pipeline's generator from its checkpoint until `withdraw` is called. Does nothing if the pipeline was
   * removed.
   */
  async lend(pipeline: string, lease: GeneratorLease): Promise<void> {
    this.#leases.set(pipeline, lease);
    await this.#inTurn(async () => {
      const checked = this.#checked.pipelines.find(({ config }) => config.storedName === pipeline);
      if (checked !== undefined && this.#leases.get(pipeline) === lease)
        await this.#startSource(checked, this.#services);
    });
  }

  /** Stops a pipeline's generator. Resolves once its events and checkpoint are written, or the lease is lost. */
  async withdraw(pipeline: string): Promise<void> {
    if (!this.#leases.delete(pipeline)) return;
    await this.#inTurn(async () => await this.#storedAs(pipeline)?.removeSource(this.#closing.signal));
  }

  /**
   * Closes all pipelines. Unless you drain them first, in-flight events may be lost, as far as the topic's guarantee
   * allows. Idempotent.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  /** Creates everything and starts the flow. Only for `startPipelines`. */
  async open(checked: CheckedConfig, admission: Admission): Promise<void> {
    const { hooks } = this.#loader;
    const info = { pipelines: checked.pipelines.map(({ config }) => config.name) };
    const services = this.#services;
    const { directory } = services;
    const schemas = await schemasOf({ schemas: this.#config.schemas, directory, origin: this.#origin, services });
    await hooks.run('init', info);
    this.#checked = checked;
    const endUnusedPools = startPoolsEarly(checked.pipelines.flatMap(({ config }) => config.handler ?? []));
    try {
      await services.pauses.load();
      await openTopics(checked, this.#services, this.#options.onPublished);
      for (const topic of this.#services.topics.all()) topic.setSchema(schemas.get(topic.name) ?? null);
      for (const pipeline of checked.pipelines) {
        const made = await makePipeline(pipeline, this.#services);
        this.#pipelines.set(made.name, made);
      }
    } finally {
      await endUnusedPools();
    }
    // If a handler could not be loaded, events would use up their attempts.
    await Promise.all([...this.#pipelines.values()].map((pipeline) => pipeline.stages.sink?.ready()));
    await hooks.run('start', info);
    await admission.record();
    await this.#options.beforeStart?.(this);
    await this.#startAndFinishErase(() => {
      for (const pipeline of this.#pipelines.values()) pipeline.start();
    });
    // Processes that share a pipeline each list their own.
    if (this.#services.sharing === null)
      this.#recalling = Promise.all([...this.#pipelines.values()].map((one) => this.#recall(one)));
  }

  /** Brings the dead letters that earlier runs left in the pipeline's own topic back into memory. */
  async #recall({ name, letters }: Pipeline): Promise<void> {
    try {
      if (letters.place === letters.topic || (await letters.find()) === null) return;
      const limit = DEAD_LETTERS_MAX;
      letters.recall((await this.#redrive({ pipeline: name, dryRun: true, limit, shownMax: limit })).letters);
    } catch (error) {
      if (!this.#closing.signal.aborted)
        this.#services.seams.log.warn(`${name}: its earlier dead letters cannot be read: ${String(error)}`);
    }
  }

  async #redrive(options: RedriveOptions, erased?: ReadonlySet<string>): Promise<RedriveReport> {
    const { letters, name, intake } = this.#named(options.pipeline);
    const services = logsFor(name, this.#services);
    const { storedName, formerNames } = this.#configOf(name);
    const { topics, seams, closing } = services;
    const { signal } = options;
    return await redrive(options, {
      storedName,
      formerNames,
      erased,
      intake,
      letters,
      topics,
      seams,
      signal: signal === undefined ? closing : sharedSignal(signal, closing),
      writer: (subscription) => writerOf(storedName, services, { part: 'redrive', subscription }),
    });
  }

  async #publish(topic: Topic, events: readonly CloudEvent[]): Promise<void> {
    // A full topic in memory makes no room during a hold, and does not move.
    const counted = topic.canPrepare ? 1 : 0;
    this.#publishing += counted;
    try {
      const faults = await topic.faultsOf(events);
      if (faults !== null) throw new EventFormatError(faultTexts(topic.name, events, faults));
      this.#checkNotHeld();
      await topic.publish(events, this.#ended.signal);
    } finally {
      this.#publishing -= counted;
    }
  }

  /** @param sinceMs  an elapsed time */
  #runningSince(pipeline: string, sinceMs: number): RunningEvents {
    const { slots = 0 } = this.#pipelines.get(pipeline)?.status() ?? {};
    const running = slots === 0 ? [] : this.unfinished(pipeline, { kind: 'running', limit: slots });
    const { wallMs, elapsedMs } = momentOf(this.#services.seams.clock);
    // The list has rounded wall times, which it derives from elapsed ones.
    return { slots, events: running.filter(({ atMs }) => atMs - wallMs + elapsedMs <= sinceMs + 2) };
  }

  async #end(backlog: 'handle' | 'keep', withinMs?: number): Promise<boolean> {
    const { requests, seams, sharing } = this.#services;
    this.#endingMs = Math.min(this.#endingMs, seams.clock.elapsedMs());
    this.#backlog = backlog;
    this.#draining.abort(new Error('the pipelines are draining'));
    await this.#reloading;
    const ending = this.#checked.pipelines.flatMap(({ config }) => {
      const pipeline = this.#pipelines.get(config.name);
      return pipeline === undefined ? [] : { pipeline, boundMs: withinMs ?? config.handling.stopTimeoutMs };
    });
    const isInTime = await endPipelines(ending, {
      backlog,
      requestsTo: (pipeline) => requests.countFor(pipeline),
      isPublishing: () => this.#publishing > 0,
      isShared: sharing !== null,
      clock: seams.clock,
      closing: this.#closing.signal,
    });
    for (const { pipeline } of ending) {
      const count = requests.countFor(pipeline.name);
      if (count > 0 && !this.#ended.signal.aborted) pipeline.warn(`${count} requests got no reply before the stop`);
    }
    this.#ended.abort(this.#draining.signal.reason);
    await this.#loader.hooks.run('drain', this.#info());
    return isInTime;
  }

  async #reload(options: ReloadOptions): Promise<ReloadOutcome> {
    this.#checkNotHeld();
    await this.#options.beforeReload?.(options.wanted);
    const { Reload } = await import('./reload/reload.ts');
    // `events forget` may have removed a pause.
    await this.#services.pauses.load();
    this.#reloads += 1;
    const { onPublished, wrapHandler } = this.#options;
    const origin = options.origin ?? this.#origin;
    const wanted = await this.#catalog.withStoredNames(options.wanted, origin);
    const reload = new Reload(
      { ...options, wanted },
      {
        services: { ...this.#services, run: `${this.#services.run}.${this.#reloads}` },
        loader: this.#loader,
        pipelines: this.#pipelines,
        checked: this.#checked,
        config: this.#config,
        origin,
        catalog: this.#catalog,
        adopt: (config, checked) => {
          this.#config = config;
          this.#checked = checked;
        },
        ...(onPublished === undefined ? {} : { onPublished }),
        wrapHandler,
      },
    );
    return await reload.run();
  }

  #closeUnusedKeys(): void {
    const { keyStates } = this.#services;
    for (const [name, keys] of keyStates) {
      if (this.#checked.pipelines.some(({ config, handler }) => config.name === name && handler?.hasState === true))
        continue;
      keyStates.delete(name);
      keys.close();
    }
  }

  /** A caller may ignore the promise, so its rejection is handled here too. */
  #storePause(pipeline: string, isPaused: boolean): Promise<void> {
    const { pauses, seams } = this.#services;
    const stored = pauses.change(this.storedNameOf(pipeline), isPaused);
    stored.catch((error: unknown) => {
      const what = isPaused ? 'paused' : 'resumed';
      seams.log.warn(`${pipeline} is ${what} only in this process, and only until it ends: ${String(error)}`);
    });
    return stored;
  }

  #inTurn<Result>(act: () => Promise<Result>): Promise<Result> {
    const acted = this.#turn.then(act);
    this.#turn = acted.catch(() => {}); // the caller gets the error
    return acted;
  }

  #isElsewhere(checked: CheckedPipeline): boolean {
    return checked.generator !== null && !runsHere(checked, this.#services.sharing);
  }

  get #catalog(): CatalogAccess {
    return this.#options.catalog ?? NO_CATALOG;
  }

  get #origin(): string {
    return this.#options.origin ?? 'configuration';
  }

  #storedAs(storedName: string): Pipeline | undefined {
    const found = this.#checked.pipelines.find(({ config }) => config.storedName === storedName);
    return found === undefined ? undefined : this.#pipelines.get(found.config.name);
  }

  #named(name: string): Pipeline {
    const pipeline = this.#pipelines.get(name);
    if (pipeline !== undefined) return pipeline;
    throw this.#unknown(name);
  }

  #configOf(name: string): PipelineConfig {
    const config = this.#config.pipelines.find((one) => one.name === name);
    if (config === undefined) throw this.#unknown(name);
    return config;
  }

  #unknown(name: string): RangeError {
    const renamed = this.#config.pipelines.find(({ formerNames }) => formerNames.includes(name));
    const hint =
      renamed === undefined
        ? `pipelines: ${[...this.#pipelines.keys()].join(', ') || 'none'}`
        : `it is now called ${renamed.name}`;
    return new RangeError(`there is no pipeline ${name} (${hint})`);
  }

  #chosen(name: string | undefined): readonly Pipeline[] {
    return name === undefined ? [...this.#pipelines.values()] : [this.#named(name)];
  }

  async #close(): Promise<void> {
    this.#draining.abort(new Error('the pipelines are closing'));
    this.#ended.abort(new Error('the pipelines are closing'));
    await this.#services.pauses.untilWritten();
    this.#closing.abort(new Error('the pipelines are closing'));
    await this.#turn;
    for (const keys of this.#services.keyStates.values()) keys.close();
    for (const pipeline of this.#pipelines.values()) await pipeline.close();
    await this.#services.topics.close();
    await this.#loader.hooks.run('stop', this.#info());
    // Node.js reports what the stop has rejected at the end of this turn.
    setImmediate(this.#stopWatchingStrays);
  }

  #info(): { readonly pipelines: readonly string[] } {
    return { pipelines: [...this.#pipelines.keys()] };
  }
}

function topicStatusOf(topic: Topic): TopicStatus {
  const { name, propagator, canPrepare, published, duplicates, schema, writeProblem } = topic;
  return {
    name,
    guarantee: propagator.guarantee,
    transactional: canPrepare,
    published,
    dropped: duplicates,
    ...(schema?.registry.problem == null ? {} : { registryProblem: schema.registry.problem }),
    ...(writeProblem === null ? {} : { writeProblem }),
  };
}

function faultTexts(
  topic: string,
  events: readonly CloudEvent[],
  faults: readonly (string | null)[],
): readonly string[] {
  return events.flatMap(({ id }, index) => {
    const fault = faults[index] ?? null;
    return fault === null ? [] : `event ${id} does not match the schema of topic ${topic}: ${fault}`;
  });
}
