/**
 * Creates a pipeline from its checked configuration: its steps, source, sink and writers. Nothing flows yet.
 *
 * Resources are acquired in the order of the flow: checkpoint, generator, subscription, handler threads. The caller closes
 * what it got, even if a later pipeline fails. Source and sink are made separately, because a reload can replace each alone.
 */

import { wordForTasks } from '../../../core/events/entries/run-kind.ts';
import type { CloudEvent, EventInit } from '../../../core/events/envelope/envelope.ts';
import { flowOf, inputsOf, isReader } from '../../../core/events/plan/config-shape.ts';
import type { RequestOptions } from '../../../core/events/results/reply.ts';
import { abandonAfterMs } from '../../../core/events/scheduling/generator-rules.ts';
import { deadLetterTopicOf, stateTopicOf } from '../../../core/events/topics/names.ts';
import type { MergeRequest } from '../../../core/hooks/merge-access.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { PluginError } from '../../../core/kit/errors.ts';
import { backedUpReply } from '../../events/shared/backed-up-reply.ts';
import { reportingWait } from '../../kit/plugin-phases.ts';
import { sharedAbort, sharedSignal } from '../../kit/shared-abort.ts';
import { workerLimitOf } from '../../kit/thread-memory.ts';
import { StreamLoop } from '../../streams/loop/stream-loop.ts';
import type { OperatorStates } from '../../streams/tables/operator-states.ts';
import { type CheckedPipeline, hasKeyState, keptTablesOf, perKeyWarning } from '../base/config/check-pipelines.ts';
import { type GeneratorLease, placeOf, runsHere } from '../base/config/sharing.ts';
import { codeDigestOf } from '../base/config/step-facts.ts';
import type { Runner } from '../base/handler/handler-runner.ts';
import type { StepName } from '../base/handler/outcome.ts';
import { HandlerWatches } from '../base/handler/watches.ts';
import type { MemoryWatch } from '../base/memory/memory-watch.ts';
import type { CompleteSubscription } from '../base/plugins/complete-propagator.ts';
import { whyNoStore } from '../base/plugins/propagator-features.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { CrashGuard } from '../event-path/crashes/crash-guard.ts';
import { DeadLetters, type LettersTopic } from '../event-path/dead-letters/dead-letters.ts';
import { redrivesPath } from '../event-path/dead-letters/resend.ts';
import type { Driver } from '../event-path/driver.ts';
import { Executor } from '../event-path/executor.ts';
import { Intake } from '../event-path/intake/intake.ts';
import { Checkpoint, checkpointPath, readCheckpoint } from '../event-path/source/checkpoint.ts';
import { GeneratorHealth } from '../event-path/source/generator-health.ts';
import { GeneratorWait } from '../event-path/source/generator-wait.ts';
import { Source } from '../event-path/source/source.ts';
import { GeneratorSupervisor } from '../event-path/source/supervisor.ts';
import { TimelineWriter } from '../event-path/timeline-writer.ts';
import { batchWarnings } from '../sink/batch-settings.ts';
import type { BlockWatch } from '../sink/block-watch.ts';
import { Sink } from '../sink/sink.ts';
import type { SinkOptions } from '../sink/sink-parts.ts';
import { isFair } from '../tasks/tenants/fairness.ts';
import type { Advances } from './advances.ts';
import type { PendingConversion } from './catalog-access.ts';
import { heldWithoutPosition } from './lost-position.ts';
import { type KeyServices, makeStore, requireStore, showKeys } from './make-keys.ts';
import { peersOf, type RequestServices, repliesOf } from './make-requests.ts';
import { checkMergedTopics, growthOf, makeStreamRunner, runMerge, type StreamServices } from './make-streams.ts';
import type { Pauses } from './pauses.ts';
import { Pipeline, type SinkStage, type SourceStage } from './pipeline.ts';
import { type BaseServices, contextOf, logsFor, ownTopic, writerOf } from './services.ts';
import { inFlightMaxOf, SinkLimits } from './sink-limits.ts';

const BATCH_SIZE = 256;
const DURABLE_BATCH_SIZE = 1024;

/** What all pipelines of a process share. Only what creates stages needs all of it: any other part asks for what it uses. */
export interface PipelineServices extends KeyServices, RequestServices, StreamServices {
  /** For generators, with `backup.acknowledge`. */
  readonly untilBackedUp?: StepContext['untilBackedUp'];
  readonly onPublished: (topic: string, events: readonly CloudEvent[]) => void;
  /** Whether a test records all that is published. */
  readonly isRecorded: boolean;
  readonly memory: MemoryWatch;
  /** Null with a virtual clock. */
  readonly blocks: BlockWatch | null;
  readonly crashGuard: CrashGuard;
  /** By stored name. */
  readonly conversions: Map<string, PendingConversion>;
  readonly pauses: Pauses;
  readonly advances: Advances;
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
export function lettersTopicOf(checked: CheckedPipeline, services: BaseServices): LettersTopic {
  const { storedName, topic, handling } = checked.config;
  if (handling.deadLetter !== null) return services.topics.named(handling.deadLetter.topic);
  const isDurable = services.topics.named(topic).canPrepare;
  return isDurable ? ownTopic(checked, { name: deadLetterTopicOf(storedName), purpose: 'letters' }, services) : null;
}

/** Joins the pipeline's consumer group; null if the pipeline does not read its topic, or not yet. */
export function joinGroup(checked: CheckedPipeline, topic: Topic, shared: PipelineServices): Intake | null {
  const { name, storedName: pipeline } = checked.config;
  if (!isReader(checked.config) || shared.conversions.has(pipeline)) return null;
  const services = logsFor(name, shared);
  const { znodes, seams, watch, sharing, crashGuard } = services;
  const subscription = subscribe(checked, topic, services);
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

function subscribe(checked: CheckedPipeline, topic: Topic, services: PipelineServices): CompleteSubscription {
  const { config } = checked;
  const subscription = topic.propagator.subscribe(config.storedName);
  const isStateful = hasKeyState(checked) || checked.operators.some(({ recipe }) => recipe.stateless !== true);
  // On the event log, the state and the offsets are in one data directory.
  if (!isStateful || topic.propagator.external?.listing === undefined) return subscription;
  const findState = () =>
    ownTopic(checked, { name: stateTopicOf(config.storedName), purpose: 'state' }, services).find();
  return heldWithoutPosition(subscription, {
    config,
    topic,
    findState,
    znodes: services.znodes,
    seams: services.seams,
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

function generatorContextOf(
  checked: CheckedPipeline,
  { topic, lease }: { readonly topic: Topic; readonly lease: GeneratorLease | null },
  services: PipelineServices,
): StepContext {
  const { config } = checked;
  const { topics, requests, untilBackedUp } = services;
  const batchSize = batchSizeFor(topic, config);
  const mergeTopics = (request: MergeRequest) => runMerge(request, { checked, topic, lease, batchSize }, services);
  return {
    ...contextOf(config.storedName, topic.name, services),
    batchSize,
    isTopicDurable: topic.isDurable,
    ...(inputsOf(config).length > 0 && { mergeTopics }),
    ...(lease === null ? {} : { standbySince: lease.standbySince }),
    faultsOf: (events: readonly EventInit[]) => topics.faultsFor(topic, events),
    request: async (event: EventInit, options: RequestOptions, send: (event: EventInit) => Promise<void>) => {
      const { name } = requests.replierOf(topic.name, options.pipeline, config.name).config;
      const reply = requests.ask(event, {
        ...options,
        pipeline: name,
        topic: topic.name,
        send,
        isRelayed: true as const,
      });
      return await backedUpReply(reply, options, untilBackedUp);
    },
    untilBackedUp,
  };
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
  const { runner, driverOf } = await makeRunner(checked, { intake, states }, services);
  const { threads = 0, memoryMiB = 0 } = checked.handler?.config ?? {};
  store.mirror.indexPhases(checked.handler?.view?.runs?.standingOf);
  const options: SinkOptions = {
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
    hasChunkReader: (key) => services.keyStates.get(pipeline)?.hasChunkReader(key) === true,
    areTasksPaused: () => services.pauses.has(storedName, { only: 'tasks' }),
    timeline: new TimelineWriter(services.timeline, store),
    limiters: services.limiters,
    codeDigest: checked.handler === null ? undefined : () => codeDigestOf(checked, seams.clock),
    hooks,
    seams,
  };
  const sink = new Sink(options, driverOf);
  // Using the class loads its module, which an app without operators does not need.
  const loop = checked.operators.length > 0 && sink.driver instanceof StreamLoop ? sink.driver : null;
  const growth = loop && (await growthOf(checked, { sink, loop }, services));
  if (loop !== null) loop.growth = growth;
  const limits = new SinkLimits(sink, checked, contextOf(storedName, topic.name, services));
  await limits.watch().catch(async (cause: unknown) => {
    await sink.close();
    throw new PluginError(plugin, hook, cause);
  });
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
  return {
    sink,
    loop,
    growth,
    limits,
    states: loop?.runner.states ?? null,
    orders: loop?.runner.orders ?? null,
    ready,
  };
}

/** @throws PluginError if its topic does not allow its limits */
export function checkLimits(checked: CheckedPipeline, intake: Intake, { seams }: BaseServices): void {
  const { plugin, hook } = stepOf(checked);
  if (checked.handler !== null && isFair(checked.config.handling) && intake.store.kind === 'none') {
    const why = `limits.perTenant and priorities need an index of waiting events, and so a propagator such as log: ${whyNoStore(intake)}`;
    throw new PluginError(plugin, hook, new Error(why));
  }
  const warning = checked.handler && perKeyWarning(checked.handler);
  for (const text of [warning ?? [], checked.handler?.warnings ?? []].flat()) seams.log.warn(text);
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
): Promise<{ readonly runner: Runner; readonly driverOf: (sink: Sink) => Driver }> {
  const { config, handler, operators } = checked;
  const round = services.rounds.of(config.storedName);
  const context = { ...contextOf(config.storedName, config.topic, services), ...(round && { round }) };
  if (operators.length > 0) {
    const runner = await makeStreamRunner({ checked, intake, context, states }, services);
    return { runner, driverOf: (sink) => new StreamLoop(sink, runner) };
  }
  if (handler === null) throw new Error(`pipeline ${config.name} has neither operators nor a handler`);
  const pipelineNames = [config.name, ...config.formerNames].concat(config.splitFrom ?? []);
  const runner = await handler.open({ ...context, pipelineNames, isShared: intake.store.isShared });
  const driverOf = ({ parts: { path, batchWait, fates }, onOutcomes }: Sink) =>
    new Executor({ ...path, runner, batchWait, hooks: services.hooks }, fates, onOutcomes);
  return { runner, driverOf };
}
