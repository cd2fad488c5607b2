/**
 * Creates a pipeline from its checked configuration: its steps, source, sink and writers. Nothing flows yet.
 *
 * Resources are acquired in the order of the flow: checkpoint, generator, subscription, handler threads. The caller closes
 * what it got, even if a later pipeline fails. Source and sink are made separately, because a reload can replace each alone.
 */

import { GROUPS_FORMAT } from '../../../../core/compat/formats.ts';
import { wordForTasks } from '../../../../core/events/entries/run-kind.ts';
import type { CloudEvent, EventInit } from '../../../../core/events/envelope/envelope.ts';
import { flowOf, inputsOf, isReader } from '../../../../core/events/plan/config-shape.ts';
import { isMergedDefinition } from '../../../../core/events/plan/outline.ts';
import { mixerOf } from '../../../../core/events/plan/upstream.ts';
import { KEPT_VIEW } from '../../../../core/events/results/kept-changes.ts';
import type { RequestOptions } from '../../../../core/events/results/reply.ts';
import { abandonAfterMs } from '../../../../core/events/scheduling/generator-rules.ts';
import { deadLetterTopicOf, stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { MergeRequest } from '../../../../core/hooks/merge-access.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { BrokerGroups, EventLogAccess, StepContext } from '../../../../core/hooks/steps.ts';
import type { TreeAccess, WatchZnode } from '../../../../core/hooks/tree-access.ts';
import type { ZnodeSource } from '../../../../core/hooks/znode-definition.ts';
import { PluginError } from '../../../../core/kit/errors.ts';
import { merged } from '../../../../core/kit/merged.ts';
import type { KeepTopics } from '../../../compat/pipelines/keep-topics.ts';
import { type CopyServices, withTags } from '../../../compat/pipelines/merged-topic.ts';
import { backedUpReply } from '../../../events/shared/backed-up-reply.ts';
import type { NoticeBoard } from '../../../events/shared/notice-board.ts';
import { pipelineLog } from '../../../events/shared/pipeline-log.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { throttling } from '../../../events/shared/seams.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';
import { LogThrottle } from '../../../kit/log-throttle.ts';
import { reportingWait } from '../../../kit/plugin-phases.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import { threadBudget, workerLimitOf } from '../../../kit/thread-memory.ts';
import {
  type CheckedPipeline,
  hasKeyState,
  keptTablesOf,
  lostStateWarning,
  perKeyWarning,
  stepThreadsOf,
} from '../../base/config/check-pipelines.ts';
import { fenceOf, type GeneratorLease, placeOf, runsHere, type Sharing } from '../../base/config/sharing.ts';
import { codeDigestOf } from '../../base/config/step-facts.ts';
import { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { HandlerRunner } from '../../base/handler/handler-runner.ts';
import type { StepName } from '../../base/handler/outcome.ts';
import { HandlerWatches } from '../../base/handler/watches.ts';
import type { MemoryWatch } from '../../base/memory/memory-watch.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import { whyNoStore } from '../../base/plugins/propagator-features.ts';
import { FormatGate, type RaiseFormat } from '../../base/state/format-gate.ts';
import { KeyStates } from '../../base/state/key-states.ts';
import type { OperatorStates } from '../../base/state/operator-states.ts';
import { PipelineStore } from '../../base/state/pipeline-store.ts';
import { StateTopic } from '../../base/state/state-topic.ts';
import { OwnTopic } from '../../base/topics/own-topic.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { Topics } from '../../base/topics/topics.ts';
import type { AroundCall } from '../../event-path/calls/call-slots.ts';
import type { Replies } from '../../event-path/commit/committer.ts';
import type { CrashGuard } from '../../event-path/crashes/crash-guard.ts';
import { DeadLetters, type LettersTopic } from '../../event-path/dead-letters/dead-letters.ts';
import { redrivesPath } from '../../event-path/dead-letters/resend.ts';
import { Intake } from '../../event-path/intake/intake.ts';
import type { Limiters } from '../../event-path/limiters.ts';
import { makeOperatorRunner } from '../../event-path/operators/make-operator-runner.ts';
import { OperatorRunner } from '../../event-path/operators/operator-runner.ts';
import type { StepThreads } from '../../event-path/operators/runner-parts.ts';
import { Checkpoint, checkpointPath, readCheckpoint } from '../../event-path/source/checkpoint.ts';
import { GeneratorHealth } from '../../event-path/source/generator-health.ts';
import { GeneratorWait } from '../../event-path/source/generator-wait.ts';
import { Source } from '../../event-path/source/source.ts';
import { GeneratorSupervisor } from '../../event-path/source/supervisor.ts';
import { type TimelineClock, TimelineWriter } from '../../event-path/timeline-writer.ts';
import type { RequestPeers } from '../../key-features/task-requests/request-peers.ts';
import { isFair } from '../../key-features/tenants/fairness.ts';
import type { Feeders } from '../feeders/feeders.ts';
import { PipelineHold } from '../feeders/hold.ts';
import { withOutputRules } from '../feeders/merge-outputs.ts';
import type { Merges } from '../feeders/merges.ts';
import { feedSteps } from '../inputs/feed-steps.ts';
import { InputsTopic } from '../inputs/inputs-topic.ts';
import { type Requests, replyTopicFor } from '../requests.ts';
import { batchWarnings } from '../sink/batch-settings.ts';
import type { BlockWatch } from '../sink/block-watch.ts';
import { Sink } from '../sink/sink.ts';
import type { Advances } from './advances.ts';
import type { PendingConversion } from './catalog-access.ts';
import { followKept } from './follow-kept.ts';
import type { Pauses } from './pauses.ts';
import { Pipeline, type SinkStage, type SourceStage } from './pipeline.ts';
import { replayClockOf } from './round-time.ts';
import type { Rounds } from './rounds.ts';
import { inFlightMaxOf, SinkLimits } from './sink-limits.ts';

const BATCH_SIZE = 256;
const DURABLE_BATCH_SIZE = 1024;

/** What all pipelines of a process share. */
export interface PipelineServices {
  readonly directory: string;
  /** Where the stores of keys are; null: in memory. */
  readonly storeDirectory: string | null;
  /** For generators, with `backup.acknowledge`. */
  readonly untilBackedUp?: StepContext['untilBackedUp'];
  readonly aroundCall?: AroundCall | undefined;
  readonly memory: MemoryWatch;
  /** Null with a virtual clock. */
  readonly blocks: BlockWatch | null;
  readonly znodes: Znodes;
  /** For propagators that use the durable event log; null without an ensemble. */
  readonly eventLog: EventLogAccess | null;
  /** For propagators that use an external broker. Null without an ensemble. */
  readonly brokerGroups: (() => Promise<BrokerGroups>) | null;
  /** For generators that watch znodes; null without an ensemble. */
  readonly tree: TreeAccess | null;
  /** For handlers; null without an ensemble. */
  readonly watch: WatchZnode | null;
  readonly znodeSource: ZnodeSource | undefined;
  readonly frameBytesMax: number;
  readonly hooks: HookTable;
  readonly seams: Seams;
  readonly topics: Topics;
  /** Opens one more topic with a pipeline's propagator, or finds it open. */
  readonly openTopic: (
    pipeline: CheckedPipeline,
    name: string,
    purpose: 'letters' | 'state' | 'replies',
  ) => Promise<Topic>;
  readonly raiseFormat: RaiseFormat;
  readonly storedCopy: CopyServices['storedCopy'];
  readonly onPublished: (topic: string, events: readonly CloudEvent[]) => void;
  readonly requests: Requests;
  readonly redriveRequests: RequestPeers['redrive'];
  readonly otherPools: RequestPeers['otherPools'];
  /** The key states of the pipelines that have a handler with state or `keep`, by name. */
  readonly keyStates: Map<string, KeyStates>;
  /** By stored name. */
  readonly conversions: Map<string, PendingConversion>;
  readonly keepTopics: KeepTopics;
  readonly pauses: Pauses;
  readonly rounds: Rounds;
  readonly advances: Advances;
  /** Those that run. A reload replaces the list. */
  readonly pipelines: () => readonly CheckedPipeline[];
  /** Both are created at their first use. */
  readonly feeders: () => Feeders;
  readonly merges: () => Merges;
  readonly limiters: Limiters;
  readonly timeline: TimelineClock;
  readonly crashGuard: CrashGuard;
  readonly notices: NoticeBoard;
  /** Distinguishes this run of the process from earlier ones, and new stages from those that they replaced. */
  readonly run: string;
  /** Null: no other process runs these pipelines. */
  readonly sharing: Sharing | null;
  /** Aborted to stop the generators. */
  readonly draining: AbortSignal;
  /** Aborted to end all waiting. */
  readonly closing: AbortSignal;
}

export async function makePipeline(checked: CheckedPipeline, services: PipelineServices): Promise<Pipeline> {
  const topic = services.topics.named(checked.config.topic);
  const pipeline = emptyPipeline(checked, topic, services);
  const { letters } = pipeline;
  letters.redirect(lettersTopicOf(checked, services));
  pipeline.take(await makeStages(checked, { topic, letters, intake: joinGroup(checked, topic, services) }, services));
  return pipeline;
}

/** A pipeline without stages. */
export function emptyPipeline(
  { config, handler }: CheckedPipeline,
  topic: Topic,
  services: PipelineServices,
): Pipeline {
  const { name, storedName } = config;
  const { hooks, seams, topics, pauses } = logsFor(name, services);
  const letters = new DeadLetters({ pipeline: storedName, hooks, topics, seams, topic: null });
  const pipeline = new Pipeline({ name, topic, letters, log: seams.log, clock: seams.clock });
  if (services.rounds.pendingOf(storedName) !== undefined) pipeline.holdForReprocess();
  if (pauses.has(storedName)) {
    pipeline.pause();
    seams.log.warn(`it starts paused, as it was left. To resume it: threadkeeper events resume ${name}`);
  } else if (pauses.has(storedName, { only: 'tasks' }))
    seams.log.warn(
      `its ${wordForTasks(handler?.view?.runs)} are still paused. To resume them: threadkeeper events resume ${name}`,
    );
  return pipeline;
}

interface StageParts {
  readonly topic: Topic;
  readonly letters: DeadLetters;
  /** Null: the pipeline does not read its topic. */
  readonly intake: Intake | null;
  /** Which stages to create. Default: both. */
  readonly stages?: readonly ('source' | 'sink')[];
  /** State of the previous operators, if they are the same ones. */
  readonly states?: OperatorStates | null;
}

/** The topic of the pipeline's dead letters; null: they are kept in memory only. @throws RangeError if it is not open */
export function lettersTopicOf(checked: CheckedPipeline, services: PipelineServices): LettersTopic {
  const { storedName, topic, handling } = checked.config;
  if (handling.deadLetter !== null) return services.topics.named(handling.deadLetter.topic);
  const isDurable = services.topics.named(topic).canPrepare;
  return isDurable ? ownTopic(checked, { name: deadLetterTopicOf(storedName), purpose: 'letters' }, services) : null;
}

export function ownTopic(
  checked: CheckedPipeline,
  { name, purpose }: { readonly name: string; readonly purpose: 'letters' | 'state' },
  { openTopic, topics, znodes, seams, closing }: PipelineServices,
): OwnTopic {
  const isOnBroker = async (): Promise<boolean> =>
    (await topics.get(checked.config.topic)?.broker?.hasTopic?.(name, closing)) === true;
  return new OwnTopic({
    name,
    open: () => openTopic(checked, name, purpose),
    isOnBroker,
    znodes,
    seams,
    signal: closing,
  });
}

/** Joins the pipeline's consumer group; null if the pipeline does not read its topic, or not yet. */
export function joinGroup(checked: CheckedPipeline, topic: Topic, shared: PipelineServices): Intake | null {
  const { name, storedName: pipeline } = checked.config;
  if (!isReader(checked.config) || shared.conversions.has(pipeline)) return null;
  const services = logsFor(name, shared);
  const { znodes, seams, watch, sharing, crashGuard } = services;
  const subscription = topic.propagator.subscribe(pipeline);
  const stops = services.rounds.stopsOf(pipeline);
  if (stops !== null) subscription.stopAt(stops);
  const onRedrives = (listener: () => void): (() => void) => {
    if (watch === null) return () => {};
    const watches = new HandlerWatches(watch, seams);
    watches.watch(redrivesPath(pipeline)).subscribe(({ type }) => type === 'present' && listener());
    return () => watches.close();
  };
  return new Intake({
    pipeline,
    topic,
    subscription,
    store: makeStore(checked, { topic, subscription }, services),
    crashes: {
      znodes,
      path: `/threadkeeper/pipelines/${pipeline}/starts`,
      crashGuard,
      blocks: sharing && services.blocks,
    },
    onRedrives: sharing === null ? null : onRedrives,
    guardRound: sharing && services.rounds.guardOf(pipeline),
    moves: sharing && {
      writer: writerOf(pipeline, services, { part: `homes@${sharing.process}`, subscription }),
      noticePath: redrivesPath(pipeline),
    },
    seams,
  });
}

/** Nothing flows yet. If one stage fails, the other is closed. */
export async function makeStages(
  checked: CheckedPipeline,
  { topic, letters, intake, stages = ['source', 'sink'], states = null }: StageParts,
  shared: PipelineServices,
): Promise<{ readonly source: SourceStage | null; readonly sink: SinkStage | null }> {
  const { generator, config } = checked;
  const services = logsFor(config.name, shared);
  const source =
    generator === null ||
    !stages.includes('source') ||
    !runsHere(checked, shared.sharing) ||
    sourceWaits(checked, shared)
      ? null
      : await makeSource({ checked, generator, topic, letters }, services);
  try {
    const sink =
      intake === null || !stages.includes('sink')
        ? null
        : await makeSink({ checked, topic, letters, intake, states }, services);
    return { source, sink };
  } catch (error) {
    source?.end();
    source?.release();
    throw error;
  }
}

/** During a conversion, only a generator that reads the inputs waits. The events of any other just stay in the topic. */
export function sourceWaits({ config }: CheckedPipeline, { conversions }: PipelineServices): boolean {
  return conversions.has(config.storedName) && inputsOf(config).length > 0;
}

/** The services with a log that names the pipeline. */
export function logsFor(pipeline: string, services: PipelineServices): PipelineServices {
  const { seams, closing } = services;
  const log = pipelineLog(seams.log, pipeline, new LogThrottle(throttling(seams, closing)));
  return { ...services, seams: { ...seams, log } };
}

/** The context of a step, without the checkpoint of a generator. */
export function contextOf(
  pipeline: string,
  topic: string,
  { directory, seams, draining, eventLog, brokerGroups, tree, watch, znodeSource, sharing }: PipelineServices,
): StepContext {
  const { log, clock } = seams;
  return {
    pipeline,
    topic,
    directory,
    log,
    clock,
    signal: draining,
    checkpoint: null,
    ...(eventLog === null ? {} : { eventLog }),
    workAccount: () => threadBudget.workAccount(),
    ...(brokerGroups === null ? {} : { brokerGroups }),
    ...(tree === null ? {} : { tree }),
    ...(watch === null ? {} : { watch, znodeSource }),
    ...(sharing === null ? {} : { neighbours: sharing.neighbours }),
  };
}

/** A writer of transactions. Each has its own marker below the pipeline's. */
export function writerOf(
  pipeline: string,
  services: PipelineServices,
  { part, subscription = null, lease = null }: WriterParts,
): TransactionWriter {
  const { znodes, run, frameBytesMax, seams, sharing } = services;
  // Writers in several processes would wait for each other at one marker.
  const own = part ?? (sharing === null ? null : `effects@${sharing.process}`);
  const marker = own === null ? {} : { marker: `/threadkeeper/pipelines/${pipeline}/${own}` };
  const fence = lease === null ? null : () => fenceOf(lease);
  return new TransactionWriter({ znodes, pipeline, run, frameBytesMax, seams, subscription, fence, ...marker });
}

interface WriterParts {
  readonly part: string | null;
  readonly subscription?: CompleteSubscription | null;
  /** Only its holder may write. Default null: every process may. */
  readonly lease?: GeneratorLease | null;
}

interface SourceParts extends Pick<StageParts, 'topic' | 'letters'> {
  readonly checked: CheckedPipeline;
  readonly generator: NonNullable<CheckedPipeline['generator']>;
}

async function makeSource(
  { checked, generator, topic, letters }: SourceParts,
  services: PipelineServices,
): Promise<SourceStage> {
  const { name: pipeline, storedName } = checked.config;
  const { znodes, seams, hooks, run, sharing, untilBackedUp } = services;
  checkMergedTopics(checked, generator.plugin, services);
  const lease = sharing?.leases.get(storedName) ?? null;
  const place = placeOf(checked, sharing);
  const path = checkpointPath(storedName, place);
  // What waits for room in the topic must not get there once another process may run the generator.
  const lost = lease === null ? [] : [lease.signal];
  const closing = sharedSignal(services.closing, ...lost);
  const ending = sharedAbort();
  const signal = sharedSignal(services.draining, ending.signal, ...lost);
  const reached = await readCheckpoint({ znodes, path, seams, signal: closing });
  const { repeats } = flowOf(checked.config.generator);
  if (repeats !== undefined && topic.isDurable) seams.log.warn(repeats);
  const writer = writerOf(storedName, services, { part: `generator${place}`, lease });
  const gone = sharedAbort();
  closing.addEventListener('abort', () => writer.close(), { once: true, signal: gone.signal });
  const report = (error: unknown): void => {
    if (!closing.aborted) seams.log.warn(`the generator's checkpoint was not written: ${String(error)}`);
  };
  const { restart = false, acknowledges = false } = generator.recipe;
  const lossy = acknowledges && [topic, letters.topic].find((one) => one?.isDurable === false);
  if (lossy)
    seams.log.warn(
      `its generator acknowledges events that topic ${lossy.name} may lose: use the propagator log or kafka`,
    );
  if (acknowledges && letters.place === null)
    seams.log.warn(
      'its generator acknowledges invalid events, whose dead letters a restart loses: use the propagator log or kafka, or a deadLetter.topic',
    );
  const commitMax = inputsOf(checked.config).length > 0 ? topic.propagator.bounds?.commitMax : undefined;
  const source = new Source({
    pipeline,
    storedName,
    topic,
    plugin: generator.plugin,
    checkpoint: new Checkpoint({ path, topic, commitMax, seams, writer, lease, report }),
    hooks,
    seams,
    run,
    closing,
    writeDeadLetters: (lost) => letters.write(lost, closing, { wholeOrFail: acknowledges }),
  });
  const wait = new GeneratorWait(seams.log);
  const supervisor = new GeneratorSupervisor({
    step: generator,
    traits: { restart, acknowledges },
    config: checked.config,
    context: { ...generatorContextOf(checked, { topic, lease }, services), signal, checkpoint: reached },
    readCheckpoint: () => readCheckpoint({ znodes, path, seams, signal }),
    health: new GeneratorHealth({ pipeline, generator: generator.name, seams }),
    wait,
    source,
    untilBackedUp,
    seams,
  });
  await supervisor.ready();
  return {
    source,
    supervisor,
    wait,
    endWithinMs: abandonAfterMs(checked.config.handling.stopTimeoutMs),
    end: () => ending.abort(new Error(`the generator of ${pipeline} is being replaced`)),
    release: () => {
      writer.close();
      gone.abort();
    },
  };
}

/** The check of the configuration refuses topics in memory. What a user's own propagator can do shows only once it is open. */
function checkMergedTopics({ config }: CheckedPipeline, plugin: string, { topics }: PipelineServices): void {
  const inputs = inputsOf(config);
  if (inputs.length === 0) return;
  const unfit = [config.topic, ...inputs]
    .map((name) => topics.get(name))
    .find((topic) => topic && !topic.propagator.bounds);
  if (unfit) throw new PluginError(plugin, 'generate', new Error(`merge needs topic ${unfit.name} on log or kafka`));
}

function generatorContextOf(
  { config, operators }: CheckedPipeline,
  { topic, lease }: { readonly topic: Topic; readonly lease: GeneratorLease | null },
  services: PipelineServices,
): StepContext {
  const { topics, requests, untilBackedUp, seams } = services;
  const batchSize = batchSizeFor(topic, config);
  const mergeTopics = (request: MergeRequest) => {
    const facts = { topic: topic.name, round: services.rounds.of(config.storedName), pipelines: services.pipelines };
    const storesState = operators.some(({ recipe }) => recipe.stateless !== true || recipe.keptTables?.length);
    if (topic instanceof InputsTopic)
      return feedSteps({ config, request, topic, lease, storesState, round: facts.round }, services);
    void warnOfAppendTime(topic, seams);
    // A hook's throw fails its whole batch, and the events that it adds need room in the same transaction.
    const eventsMax = services.hooks.generated.isUsed()
      ? batchSize
      : (topic.propagator.bounds?.commitMax ?? topic.batchMax);
    const copied = isMergedDefinition(config) ? withTags(request) : request;
    return services.merges().run(config, withOutputRules(copied, facts), { seams, topic, eventsMax });
  };
  return {
    ...contextOf(config.storedName, topic.name, services),
    batchSize,
    ...(inputsOf(config).length > 0 && { mergeTopics }),
    ...(lease === null ? {} : { standbySince: lease.standbySince }),
    faultsOf: (events: readonly EventInit[]) => topics.faultsFor(topic, events),
    request: async (event: EventInit, options: RequestOptions, send: (event: EventInit) => Promise<void>) => {
      const { name } = requests.replierOf(topic.name, options.pipeline, config.name).config;
      const reply = requests.ask(event, merged(options, { pipeline: name, topic: topic.name, send }));
      return await backedUpReply(reply, options, untilBackedUp);
    },
    untilBackedUp,
  };
}

/** A plain record has no other time than its timestamp. */
async function warnOfAppendTime({ name, propagator }: Topic, { log }: Seams): Promise<void> {
  // A broker that does not respond shows in the merge itself.
  if (await propagator.rewind?.stampsRecords().catch(() => false))
    log.warn(
      `merge: topic ${name} has LogAppendTime, so records from Kafka clients get the time of the merge instead of their own. Use CreateTime for it`,
    );
}

/** A durable topic takes each batch with a sync or a transaction, which costs as much as a thousand events. */
function batchSizeFor({ canPrepare, batchMax }: Topic, { overflow, overflowMax }: CheckedPipeline['config']): number {
  const waitingMax = overflow === 'wait' ? Number.POSITIVE_INFINITY : Math.min(BATCH_SIZE, overflowMax);
  // What exceeds `batchMax` would be published before the transaction of its checkpoint.
  return Math.min(waitingMax, canPrepare ? Math.min(DURABLE_BATCH_SIZE, batchMax) : BATCH_SIZE);
}

interface SinkParts extends Pick<StageParts, 'topic' | 'letters'> {
  readonly checked: CheckedPipeline;
  readonly intake: Intake;
  readonly states: OperatorStates | null;
}

async function makeSink(
  { checked, topic, letters, intake, states }: SinkParts,
  services: PipelineServices,
): Promise<SinkStage> {
  const { name: pipeline, storedName, handling } = checked.config;
  const { hooks, seams, topics } = services;
  const { subscription, store } = intake;
  const { plugin, hook } = stepOf(checked);
  const hasState = checked.handler?.hasState === true;
  if (hasKeyState(checked)) {
    await requireStore(intake).catch((cause: unknown) => {
      throw new PluginError(plugin, hook, cause);
    });
  }
  checkLimits(checked, intake, services);
  const { runner, states: known, orders } = await makeRunner(checked, { intake, states }, services);
  const { threads = 0, memoryMiB = 0 } = checked.handler?.config ?? {};
  store.mirror.indexPhases(checked.handler?.view?.runs?.standingOf);
  const sink = new Sink({
    pipeline,
    step: { plugin, hook },
    handler: handling,
    hasState,
    keeps: keptTablesOf(checked).length > 0,
    memory: services.memory,
    poolBytes: threads === 0 ? Infinity : threads * workerLimitOf(memoryMiB),
    blocks: services.blocks,
    view: checked.handler?.view,
    timeoutMs: checked.handler?.config.timeoutMs ?? 0,
    inFlightMax: inFlightMaxOf(checked),
    intake,
    runner,
    writer: writerOf(storedName, services, { part: null, subscription }),
    topics,
    letters,
    replies: repliesOf(checked, topic, services),
    peers: peersOf(services),
    topicsOpening: () => services.keepTopics.opening,
    hasStreamReader: (key) => services.keyStates.get(pipeline)?.hasStreamReader(key) === true,
    areTasksPaused: () => services.pauses.has(storedName, { only: 'tasks' }),
    timeline: new TimelineWriter(services.timeline, store),
    limiters: services.limiters,
    codeDigest: checked.handler === null ? undefined : () => codeDigestOf(checked, seams.clock),
    hooks,
    seams,
  });
  // Using the class loads its module, which an app without operators does not need.
  const hasOperators = checked.operators.length > 0 && runner instanceof OperatorRunner;
  const growth = hasOperators ? await growthOf(checked, { sink, runner }, services) : null;
  sink.growth = growth;
  const limits = new SinkLimits(sink, checked, contextOf(storedName, topic.name, services));
  await limits.watch().catch(async (cause: unknown) => {
    await sink.close();
    throw new PluginError(plugin, hook, cause);
  });
  if (keptTablesOf(checked).length > 0) followKept(pipeline, store, services.notices.until(sink.closing));
  if (hasKeyState(checked)) showKeys(checked, sink, services);
  const ready = async (): Promise<void> => {
    const report = (seconds: number): void =>
      seams.log.warn(`still waiting for the module and the create of ${hook} on its threads after ${seconds} s`);
    await reportingWait(runner.ready(), report).catch((cause: unknown) => {
      throw new PluginError(plugin, hook, cause);
    });
    for (const text of batchWarnings({ handler: handling, inFlightMax: inFlightMaxOf(checked), intake, runner }))
      seams.log.warn(text);
  };
  return { sink, growth, limits, states: known, orders, ready };
}

/** Null unless the operators have a change log, and their topic can grow. */
async function growthOf(
  { config }: CheckedPipeline,
  { sink, runner: { links, states } }: { readonly sink: Sink; readonly runner: OperatorRunner },
  services: PipelineServices,
): Promise<SinkStage['growth']> {
  const { subscription, store, topic } = sink.intake;
  const hasChangeLog = store.kind === 'durable' && links.some(({ isStateless }) => isStateless !== true);
  if (!hasChangeLog || !subscription.hasAssignments || !topic.isStored || topic.propagator.bounds === undefined)
    return null;
  const { StateGrowth } = await import('../growth/state-growth.ts');
  const part = `growth${services.sharing === null ? '' : `@${services.sharing.process}`}`;
  const writer = writerOf(config.storedName, services, { part, subscription });
  const round = services.rounds.of(config.storedName) ?? null;
  const isReplaying = (): boolean => services.rounds.stopsOf(config.storedName) !== null;
  return new StateGrowth({ config, sink, links, states, writer, round, isReplaying, services });
}

/** @throws PluginError if its topic does not allow its limits */
export function checkLimits(checked: CheckedPipeline, intake: Intake, { seams }: PipelineServices): void {
  const { plugin, hook } = stepOf(checked);
  if (checked.handler !== null && isFair(checked.config.handling) && intake.store.kind === 'none') {
    const why = `limits.perTenant and priorities need an index of waiting events, and so a propagator such as log: ${whyNoStore(intake)}`;
    throw new PluginError(plugin, hook, new Error(why));
  }
  const warning = checked.handler && perKeyWarning(checked.handler);
  for (const text of [warning ?? [], checked.handler?.warnings ?? []].flat()) seams.log.warn(text);
}

export function peersOf({ requests, redriveRequests, otherPools, znodes, watch }: PipelineServices): RequestPeers {
  return {
    all: () => requests.sinks(),
    stagesOf: (pipeline) => requests.sinksOf(pipeline).map(({ intake }) => intake),
    replierOf: (topic, wanted) => requests.replierForTask(topic, wanted),
    redrive: redriveRequests,
    isKnown: async (pipeline) => (await znodes.read(`/threadkeeper/pipelines/${pipeline}`)) !== null,
    watch,
    otherPools,
  };
}

function repliesOf(
  checked: CheckedPipeline,
  { canPrepare }: Topic,
  { requests, seams, closing }: PipelineServices,
): Replies {
  const name = replyTopicFor(checked);
  let hasWarned = false;
  const open = async (): Promise<Topic | null> => {
    try {
      const topic = canPrepare ? await requests.topicOf(checked) : null;
      return topic?.canPrepare === true ? topic : null;
    } catch (error) {
      // Otherwise one request would stop the pipeline.
      if (!hasWarned && !closing.aborted)
        seams.log.warn(`replies reach only this process, because topic ${name} cannot be created: ${String(error)}`);
      hasWarned = true;
      return null;
    }
  };
  return {
    topic: name,
    dedupeMs: () => requests.dedupeMsOf(name),
    needsTopic: (reply) => requests.needsTopic(reply),
    open,
    deliver: (reply) => requests.deliver(reply),
    onErased: (keys) => requests.onErased(name, keys),
  };
}

/** Lets programs read the keys of the new sink. */
function showKeys(
  { config: { name: pipeline, storedName }, handler, operators }: CheckedPipeline,
  sink: Sink,
  { keyStates, seams }: PipelineServices,
): void {
  // Readers follow a rename. Both names stay until the reload ends, because it may fail.
  const known = keyStates.get(pipeline) ?? [...keyStates.values()].find((keys) => keys.storedName === storedName);
  const view = handler === null ? KEPT_VIEW : handler.view;
  const states = known ?? new KeyStates(storedName, sink.intake.store, view);
  states.tables = keptTablesOf({ operators });
  keyStates.set(pipeline, states);
  if (known !== undefined) return known.attach(sink.intake.store, view);
  if (sink.intake.store.kind === 'memory') seams.log.warn(lostStateWarning(sink.intake.topic.name));
}

function makeStore(
  checked: CheckedPipeline,
  {
    topic: { canPrepare, propagator },
    subscription,
  }: { readonly topic: Topic; readonly subscription: CompleteSubscription },
  services: PipelineServices,
): PipelineStore {
  const { storedName: pipeline } = checked.config;
  const isDurable = canPrepare && propagator.canScan && subscription.isTransactional;
  const kind = isDurable ? 'durable' : propagator.guarantee === 'at-most-once' ? 'memory' : 'none';
  const topic = new StateTopic(
    ownTopic(checked, { name: stateTopicOf(pipeline), purpose: 'state' }, services),
    services,
  );
  const { storeDirectory: directory, sharing, topics, seams } = services;
  const format = new FormatGate(
    (request) =>
      services.raiseFormat(request.format === GROUPS_FORMAT ? { ...request, definition: pipeline } : request),
    seams,
  );
  return new PipelineStore({ pipeline, kind, topic, format, directory, isShared: sharing !== null, topics, seams });
}

/** Rejects state on a topic that cannot store it. */
async function requireStore(intake: Intake): Promise<void> {
  const { kind, topic } = intake.store;
  if (kind === 'none') throw new Error(`it has state, which needs a propagator such as log: ${whyNoStore(intake)}`);
  if (kind === 'durable') await topic.own.open();
}

/** Names for failures that no plugin is to blame for. */
function stepOf({ config, handler }: CheckedPipeline): StepName {
  if (handler === null) return { plugin: config.name, hook: 'operators' };
  return { plugin: handler.plugin, hook: `handler ${handler.name}` };
}

async function makeRunner(
  checked: CheckedPipeline,
  { intake, states }: { readonly intake: Intake; readonly states: OperatorStates | null },
  services: PipelineServices,
): Promise<{ readonly runner: HandlerRunner } & Pick<SinkStage, 'states' | 'orders'>> {
  const { config, handler, operators } = checked;
  const round = services.rounds.of(config.storedName);
  const context = { ...contextOf(config.storedName, config.topic, services), ...(round && { round }) };
  if (operators.length > 0) {
    const { format, kind } = intake.store;
    format?.forgetAskers();
    const all = () => services.pipelines().map((one) => one.config);
    const mixedBy = () => mixerOf(config, all(), services.topics.partitionCountOf);
    const isWritten = (topic: string) => services.merges().isWritten(topic);
    const own = { ...context, mixedBy, isWritten, ...(kind === 'durable' && { newFormat: format?.ask }) };
    const wanted =
      stepThreadsOf(checked) > 0 && services.seams.clock.isVirtual !== true
        ? (await import('../threads/step-threads.ts')).threadsFor({ checked, intake, context: own }, services)
        : undefined;
    const runner = await makeRunnerOn(wanted, (threads) =>
      makeOperatorRunner(
        {
          checked,
          intake,
          countsLate: () => services.rounds.countsLate(config.storedName),
          wrap: (operator) => threads?.standIn?.(operator) ?? services.keepTopics.copying(checked, operator),
          replayClock: replayClockOf(config, services),
          context: own,
          threads,
          states,
          // While a reprocess waits at a growth, a key's later events may be in another partition.
          isSourceDown: async () =>
            services.rounds.stopsOf(config.storedName) !== null || (await services.feeders().isSourceDown(config)),
          holdOf: (clocks, signal) => {
            const feeders = services.feeders();
            return new PipelineHold({ host: feeders.host, feeders, config, clocks, signal });
          },
        },
        services,
      ),
    );
    return { runner, states: runner.states, orders: runner.orders };
  }
  if (handler === null) throw new Error(`pipeline ${config.name} has neither operators nor a handler`);
  const pipelineNames = [config.name, ...config.formerNames].concat(config.splitFrom ?? []);
  return {
    runner: await handler.open({ ...context, pipelineNames, isShared: intake.store.isShared }),
    states: null,
    orders: null,
  };
}

/** Only a runner's threads can tell whether they get the same steps. If not, it is replaced before it has loaded any state. */
async function makeRunnerOn(
  threads: StepThreads | undefined,
  make: (threads: StepThreads | undefined) => Promise<OperatorRunner>,
): Promise<OperatorRunner> {
  const runner = await make(threads);
  const fallback = await threads?.fallback?.();
  if (fallback == null) return runner;
  await runner.close();
  return await make(fallback);
}
