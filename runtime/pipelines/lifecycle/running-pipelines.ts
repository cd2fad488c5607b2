/**
 * What the life cycle, the maintenance and the operations on keys share: the running configuration, its pipelines by name, their
 * services and their lock. Your program's events enter here, for as long as a stop admits them.
 */

import { type CloudEvent, EventFormatError, type EventInit } from '../../../core/events/envelope/envelope.ts';
import { refuseLosses } from '../../../core/events/envelope/json-change.ts';
import { type IsForRun, markPublished } from '../../../core/events/envelope/shared-ids.ts';
import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { definedSteps } from '../../../core/events/plan/outline.ts';
import { RequestError, type RequestOptions } from '../../../core/events/results/reply.ts';
import { noSuchPipeline } from '../../../core/events/results/unknown-pipeline.ts';
import { topicsOfTables } from '../../../core/events/tables/settings.ts';
import type { BrokerGroups, EventLogAccess, Restore } from '../../../core/hooks/steps.ts';
import type { TreeAccess, WatchZnode } from '../../../core/hooks/tree-access.ts';
import type { ZnodeSource } from '../../../core/hooks/znode-definition.ts';
import { NoticeBoard } from '../../events/shared/notice-board.ts';
import { namedLog } from '../../events/shared/pipeline-log.ts';
import { instantOf, type Seams, systemClock } from '../../events/shared/seams.ts';
import type { Znodes } from '../../events/shared/znodes.ts';
import { periodicChecks } from '../../kit/periodic-checks.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import { SharedTurns } from '../../kit/take-turn.ts';
import { type AskOthers, Feeders } from '../../streams/feeders/feeders.ts';
import { Merges } from '../../streams/feeders/merges.ts';
import type { CheckedConfig, WrapHandler } from '../base/config/check-pipelines.ts';
import type { Config, PipelineConfig } from '../base/config/pipeline-config.ts';
import type { GeneratorLease, SharingNames } from '../base/config/sharing.ts';
import { MemoryWatch } from '../base/memory/memory-watch.ts';
import type { HealthSigns } from '../base/pipeline-status.ts';
import type { PluginLoader } from '../base/plugins/plugin-loader.ts';
import { JoinedPublishes } from '../base/topics/joined-publishes.ts';
import type { Topic } from '../base/topics/topic.ts';
import { Topics } from '../base/topics/topics.ts';
import type { RestoredBackup } from '../event-path/crashes/backup-wait.ts';
import { CrashGuard } from '../event-path/crashes/crash-guard.ts';
import { Limiters } from '../event-path/limiters.ts';
import { untilHome } from '../keys/kept-records.ts';
import { BlockWatch } from '../sink/block-watch.ts';
import { Requests, type RunningEvents } from '../sink/requests.ts';
import { Advances } from './advances.ts';
import {
  type CatalogAccess,
  type Converter,
  NO_CATALOG,
  type PendingConversion,
  type UpgradeData,
} from './catalog-access.ts';
import { hasCalls } from './end-pipelines.ts';
import type { PipelineServices } from './make-pipeline.ts';
import { openOwnTopic } from './open-topics.ts';
import { OtherPools } from './other-pools.ts';
import { Pauses } from './pauses.ts';
import type { Pipeline } from './pipeline.ts';
import { PipelineLock, type UnfinishedWork } from './pipeline-lock.ts';
import { priorityHints } from './priority-hints.ts';
import { Rounds } from './rounds.ts';
import type { TableAccess } from './table-access.ts';

/** So many callers of `publish` continue in one piece. */
const CALLERS_AT_ONCE = 128;

/** @param signal  cancels all waits */
type OpenBrokerGroups = (seams: Seams, signal: AbortSignal) => Promise<BrokerGroups>;

const SINK_POLL_MS = 20;
const CONVERSION_LOOK_MS = 50;

export interface RunningOptions {
  readonly config: Config;
  /** The configuration file's directory, which is the base of relative paths. */
  readonly directory: string;
  /** Where the stores of keys are. Default: in memory. */
  readonly storeDirectory?: string | null;
  readonly untilBackedUp?: PipelineServices['untilBackedUp'];
  readonly restoredBackup?: RestoredBackup | undefined;
  /** The restore that the data directory comes from, or null. It is undefined without a data directory. */
  readonly restore?: Restore | null | undefined;
  /** The configuration's name in error messages. Default `configuration`. */
  readonly origin?: string;
  readonly znodes: Znodes;
  /** For propagators that use the durable event log. */
  readonly eventLog?: EventLogAccess;
  /** For propagators that use an external broker. */
  readonly brokerGroups?: OpenBrokerGroups;
  /** For generators that watch znodes. */
  readonly tree?: TreeAccess;
  /** For handlers that watch znodes. */
  readonly watch?: WatchZnode;
  /** For handlers that read znodes. */
  readonly znodeSource?: ZnodeSource;
  readonly seams?: Seams;
  /** Default: nothing was stored before. */
  readonly catalog?: CatalogAccess;
  /** @internal Called for each configuration, before its topics open. Default: nothing was stored before. */
  readonly upgrade?: UpgradeData;
  /** @internal Called for the first configuration with a stream. Default: nothing was stored before. */
  readonly converterOf?: (running: RunningPipelines) => Promise<Converter>;
  /** This process's names among the processes that share the configuration. Default: not shared. */
  readonly sharing?: SharingNames | null;
  /** @internal Asks those processes how far a pipeline has come. */
  readonly askOthers?: AskOthers | null;
  /** Called immediately and in order with all events that a topic accepts. Must not throw. Default: does nothing. */
  readonly onPublished?: (topic: string, events: readonly CloudEvent[]) => void;
  /** Wraps handlers that run on the main thread. Default: does nothing. */
  readonly wrapHandler?: WrapHandler;
  /** @internal Default: there are no SQL tables. */
  readonly tables?: TableAccess;
  /** @internal Wraps each call of `mapAsync`. Default: does nothing. */
  readonly aroundCall?: PipelineServices['aroundCall'];
}

export class RunningPipelines {
  readonly loader: PluginLoader;
  readonly catalog: CatalogAccess;
  readonly upgrade: UpgradeData | undefined;
  readonly tables: TableAccess | undefined;
  readonly origin: string;
  readonly wrapHandler: WrapHandler | undefined;
  readonly services: PipelineServices;
  readonly lock: PipelineLock;
  readonly otherPools: OtherPools | null;
  /** A reload changes these three together. */
  config: Config;
  checked: CheckedConfig = { pipelines: [], topics: [] };
  readonly byName = new Map<string, Pipeline>();
  /** The stored names of pipelines that have never run before, until `MissingStarts` has looked at their topics. */
  readonly added = new Set<string>();
  /** The leases of generators that other processes could run, by stored name. */
  readonly leases = new Map<string, GeneratorLease>();
  /** A stop aborts these three in order. The first stops the generators. */
  readonly draining = sharedAbort();
  /** Refuses the program's events and requests, and ends those that still wait. */
  readonly ended = sharedAbort();
  /** Ends all waiting. */
  readonly closing = sharedAbort();
  /** runtime/streams/backfill sets it. */
  backfillSignsOf: (pipeline: string) => HealthSigns = () => ({});
  /** Undefined until a configuration has a stream. */
  converter: Converter | undefined;
  /** Calls of `publish` and `request` whose events are not in their durable topic yet. */
  publishing = 0;
  /** The elapsed time at which the final drain or stop began. */
  #endingMs = Number.POSITIVE_INFINITY;
  #backlog: 'handle' | 'keep' = 'handle';
  readonly #responses = new SharedTurns(CALLERS_AT_ONCE);
  readonly #joined = new JoinedPublishes(this.ended.signal, () => this.lock.checkNotHeld());
  #runs = 0;
  readonly #askOthers: AskOthers | null;
  readonly #converterOf: RunningOptions['converterOf'];
  #feeders: Feeders | undefined;
  #merges: Merges | undefined;

  constructor(
    options: RunningOptions,
    seams: Seams,
    loader: PluginLoader,
    redriveRequests: PipelineServices['redriveRequests'],
  ) {
    this.loader = loader;
    this.#askOthers = options.askOthers ?? null;
    this.#converterOf = options.converterOf;
    this.catalog = options.catalog ?? NO_CATALOG;
    this.upgrade = options.upgrade;
    this.tables = options.tables;
    this.origin = options.origin ?? 'configuration';
    this.wrapHandler = options.wrapHandler;
    this.lock = new PipelineLock({ log: (text) => seams.log.info(text), unfinished: () => this.#unfinished() });
    this.config = options.config;
    const run = Math.floor(seams.random() * 2 ** 48).toString(36);
    const { directory, znodes, eventLog = null, brokerGroups = null, tree = null, config, sharing = null } = options;
    const otherPools = this.catalog.pools === undefined ? null : new OtherPools(this.catalog.pools, this);
    this.otherPools = otherPools;
    const currentName = (topic: string): string => this.catalog.currentTopic(otherPools?.currentTopic(topic) ?? topic);
    const topics = new Topics({ run, clock: seams.clock, log: seams.log, isForRun: this.#isForRun, currentName });
    const limiters = new Limiters(seams, this.closing.signal);
    limiters.configure(config.limiters);
    const hint = priorityHints(() => this.checked.pipelines, seams.log);
    this.services = {
      directory,
      storeDirectory: options.storeDirectory ?? null,
      untilBackedUp: options.untilBackedUp,
      aroundCall: options.aroundCall,
      znodes,
      eventLog,
      brokerGroups: brokerGroups === null ? null : () => brokerGroups(seams, this.closing.signal),
      tree,
      watch: options.watch ?? null,
      znodeSource: options.znodeSource,
      frameBytesMax: config.ensemble.maxFrameBytes,
      hooks: loader.hooks,
      seams,
      openTopic: (of, name, purpose) => openOwnTopic({ of, name, purpose }, this.services),
      storedCopy: this.catalog.storedCopy?.bind(this.catalog),
      onPublished: (topic, events) => {
        hint(topic, events);
        options.onPublished?.(topic, events);
      },
      isRecorded: options.onPublished !== undefined,
      topics,
      redriveRequests,
      otherPools,
      requests: new Requests({
        pipelines: () => this.checked.pipelines,
        openTopic: (of, name) => this.services.openTopic(of, name, 'replies'),
        topics,
        runningSince: (pipeline, sinceMs) => this.#runningSince(pipeline, sinceMs),
        sinkOf: (pipeline) => this.byName.get(pipeline)?.stages.sink?.sink,
        isShared: sharing !== null,
        run,
        seams,
        signal: this.ended.signal,
      }),
      discards: new Map(),
      notices: new NoticeBoard((text, pipeline = '') => namedLog(seams.log, pipeline).warn(text)),
      feeders: () => (this.#feeders ??= new Feeders(this, this.#askOthers)),
      merges: () => (this.#merges ??= new Merges(this, this.services.feeders())),
      keyStates: new Map(),
      conversions: new Map(),
      pauses: new Pauses({ znodes, time: seams, signal: this.closing.signal }),
      rounds: new Rounds({ znodes, time: seams, signal: this.closing.signal }),
      pipelines: () => this.checked.pipelines,
      advances: new Advances({ znodes, time: seams, signal: this.closing.signal }),
      timeline: { keepMs: () => this.config.timeline?.keepMs ?? 0, lastStamp: 0 },
      limiters,
      memory: new MemoryWatch(options.storeDirectory ?? null, this.closing.signal),
      blocks: seams.clock === systemClock ? new BlockWatch(seams.log, this.closing.signal) : null,
      crashGuard: new CrashGuard(seams, options.restoredBackup, options.restore),
      run,
      sharing: sharing === null ? null : { ...sharing, leases: this.leases },
      draining: this.draining.signal,
      closing: this.closing.signal,
    };
  }

  all(): readonly Pipeline[] {
    return [...this.byName.values()];
  }

  named(name: string): Pipeline {
    const pipeline = this.byName.get(name);
    if (pipeline !== undefined) return pipeline;
    throw this.#unknown(name);
  }

  configOf(name: string): PipelineConfig {
    const config = this.config.pipelines.find((one) => one.name === name);
    if (config === undefined) throw this.#unknown(name);
    return config;
  }

  /** See `Converter.check`. */
  async checkConversions(checked: CheckedConfig): Promise<void> {
    if (checked.pipelines.some(({ config }) => definedSteps(config) !== null))
      this.converter ??= await this.#converterOf?.(this);
    await this.converter?.check(checked);
  }

  /** A reload replaces the sink. An operation that finds none running waits this long, and looks again. */
  waitForSink(signal: AbortSignal = this.ended.signal): Promise<void> {
    return this.services.seams.clock.wait(SINK_POLL_MS, signal);
  }

  conversionOf(name: string): PendingConversion | undefined {
    const { conversions } = this.services;
    return conversions.size === 0 ? undefined : conversions.get(this.configOf(name).storedName);
  }

  *#unfinished(): Iterable<UnfinishedWork> {
    const { conversions } = this.services;
    for (const { name: pipeline, storedName } of this.config.pipelines) {
      if (this.byName.get(pipeline)?.reprocess != null) yield { kind: 'unreprocessed', pipeline };
      if (conversions.has(storedName)) yield { kind: 'conversion', pipeline };
    }
  }

  /** Resolves at once unless the pipeline waits for its conversion. */
  async untilConverted(name: string, signal?: AbortSignal): Promise<void> {
    while (this.conversionOf(name) !== undefined) {
      signal?.throwIfAborted();
      await this.services.seams.clock.wait(CONVERSION_LOOK_MS, this.draining.signal);
    }
  }

  /** The pipeline's configuration if its generator is `merge`, and otherwise null. */
  mergeOf(name: string): PipelineConfig | null {
    return (
      this.checked.pipelines.find(({ config }) => config.name === name && inputsOf(config).length > 0)?.config ?? null
    );
  }

  /** Resolves once the values that were forwarded to their keys' homes have arrived. */
  async untilKept(name: string, signal?: AbortSignal): Promise<void> {
    const { parts, intake } = this.byName.get(name)?.stages.sink?.sink ?? {};
    if (parts?.kept == null || intake?.store.isShared !== true) return;
    await raceAbort(untilHome(intake.store, this.ended.signal), signal);
  }

  /** Undefined until a pipeline has asked its feeders. Unlike `services.feeders`, it loads nothing. */
  get feederWaits(): Feeders['waits'] | undefined {
    return this.#feeders?.waits;
  }

  mergeRunOf(pipeline: Pipeline) {
    return this.#merges?.runOf(pipeline) ?? null;
  }

  /** The services for stages that replace others, with a `run` that no stage has used. */
  nextServices(): PipelineServices {
    this.#runs += 1;
    return { ...this.services, run: `${this.services.run}.${this.#runs}` };
  }

  beginStop(backlog: 'handle' | 'keep'): void {
    this.#endingMs = Math.min(this.#endingMs, this.services.seams.clock.elapsedMs());
    this.#backlog = backlog;
    this.draining.abort(new Error('the pipelines are draining'));
  }

  /** It may throw at once, so call it from an async function. That saves a promise for each start of a job. */
  publish(topic: string, events: readonly EventInit[]): Promise<void> {
    const { topics } = this.services;
    const target = topics.addressed(topic);
    if (!this.admits(topic, 'publish')) this.draining.signal.throwIfAborted();
    return this.#publish(target, this.#complete(target.name, markPublished(topic, events, this.#isForRun)));
  }

  async request(topic: string, event: EventInit, options: RequestOptions = {}): Promise<unknown> {
    if (!this.admits(topic, 'request'))
      throw new RequestError('closed', 'the pipelines are stopping or closed, so the request was not sent');
    const { topics, requests } = this.services;
    let sent: readonly CloudEvent[] = [];
    const send = async (request: EventInit): Promise<void> => {
      const target = topics.addressed(topic);
      sent = this.#complete(target.name, [request]);
      await this.#publish(target, sent);
    };
    const reply = await requests.ask(event, { ...options, topic, send, sent: () => sent[0] });
    if (this.services.sharing !== null)
      for (const { config } of requests.handling(topic)) await this.untilKept(config.name, options.signal);
    return reply;
  }

  /**
   * Whether the program may send to a topic now. During a stop, it may as long as the sender could be a running handler. A
   * pipeline's later calls don't count for events that it would have to handle itself: a busy sender could keep it running forever.
   */
  admits(topic: string, by: 'publish' | 'request'): boolean {
    if (!this.draining.signal.aborted) return true;
    if (this.ended.signal.aborted) return false;
    const target = this.catalog.currentTopic(topic);
    return this.all().some((pipeline) => {
      const status = pipeline.status();
      if (!hasCalls(status)) return false;
      const isKept = by === 'publish' && this.#backlog === 'keep' && pipeline.keepsBacklog;
      if (isKept || pipeline.topic.name !== target || (status.tasks?.running ?? 0) > 0) return true;
      return this.#runningSince(pipeline.name, this.#endingMs).events.length > 0;
    });
  }

  readonly #isForRun: IsForRun = (address, { type }) => {
    const topic = this.catalog.currentTopic(address);
    return this.checked.pipelines.some(
      ({ config, handler }) => config.topic === topic && handler?.startOn !== undefined && handler.startOn !== type,
    );
  };

  #complete(topic: string, given: readonly EventInit[]): readonly CloudEvent[] {
    periodicChecks.noteWork();
    const { topics, hooks } = this.services;
    const events = topics.completeAll(given, '/api');
    return hooks.publishing.isUsed() ? events.map((event) => hooks.publishing.call(event, topic)) : events;
  }

  async #publish(topic: Topic, events: readonly CloudEvent[]): Promise<void> {
    if (topic.storesJson) refuseLosses(events);
    if (this.config.tables !== undefined) this.#requireKeys(topic.name, events);
    // A full topic in memory makes no room during a hold, and does not move.
    const counted = topic.canPrepare ? 1 : 0;
    this.publishing += counted;
    topic.hasPublishers = true;
    try {
      const stored = this.#joined.add(topic, events) ?? this.#publishAlone(topic, events);
      this.services.hooks.storing.call(topic.name, stored);
      await stored;
      // After a slow write, all calls of a bulk add are stored at the same moment (E374).
      if (counted > 0 && this.publishing > CALLERS_AT_ONCE) await this.#responses.take(this.services.seams.clock);
    } finally {
      this.publishing -= counted;
    }
  }

  #requireKeys(topic: string, events: readonly CloudEvent[]): void {
    const keyless = events.find(({ partitionkey }) => partitionkey === undefined);
    const table = keyless && topicsOfTables(this.config.tables, 'latest').get(topic);
    if (table !== undefined)
      throw new EventFormatError([
        `partitionkey: expected a key, because table ${table} has a row for each key of topic ${topic}`,
      ]);
  }

  async #publishAlone(topic: Topic, events: readonly CloudEvent[]): Promise<void> {
    const faults = await (topic.schema && topic.faultsOf(events));
    if (faults !== null) throw new EventFormatError(faultTexts(topic.name, events, faults));
    this.lock.checkNotHeld();
    await topic.publish(events, this.ended.signal);
  }

  /** @param sinceMs  an elapsed time */
  #runningSince(pipeline: string, sinceMs: number): RunningEvents {
    const { slots = 0 } = this.byName.get(pipeline)?.status() ?? {};
    const running =
      slots === 0 ? [] : (this.named(pipeline).stages.sink?.sink.report.list({ kind: 'running', limit: slots }) ?? []);
    const { wallMs, elapsedMs } = instantOf(this.services.seams.clock);
    // The list has rounded wall times, which it derives from elapsed ones.
    return { slots, events: running.filter(({ atMs }) => atMs - wallMs + elapsedMs <= sinceMs + 2) };
  }

  #unknown(name: string): RangeError {
    const renamed = this.config.pipelines.find(({ formerNames }) => formerNames.includes(name));
    const hint =
      renamed === undefined
        ? `pipelines: ${[...this.byName.keys()].join(', ') || 'none'}`
        : `it is now called ${renamed.name}`;
    return noSuchPipeline(name, hint);
  }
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
