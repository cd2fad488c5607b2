/**
 * Creates a pipeline from its checked configuration: its steps, source, sink and writers. Nothing flows yet.
 *
 * Resources are acquired in the order of the flow: checkpoint, generator, subscription, handler threads. The caller closes
 * what it got, even if a later pipeline fails. Source and sink are made separately, because a reload can replace each alone.
 */

import type { EventInit } from '../../../core/events/envelope/envelope.ts';
import { isReader } from '../../../core/events/plan/config-shape.ts';
import { deadLetterTopicOf } from '../../../core/events/results/dead-letter.ts';
import type { RequestOptions } from '../../../core/events/results/reply.ts';
import { CREDITS_PER_SLOT } from '../../../core/events/scheduling/store-plan.ts';
import { stateTopicOf } from '../../../core/events/state/state-log.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { BrokerGroups, EventLogAccess, StepContext, Subscription } from '../../../core/hooks/steps.ts';
import type { TreeAccess, WatchZnode } from '../../../core/hooks/tree-access.ts';
import { PluginError } from '../../../core/kit/errors.ts';
import { sharedAbort, sharedSignal } from '../../kit/shared-abort.ts';
import { namedLog } from '../shared/pipeline-log.ts';
import type { Seams } from '../shared/seams.ts';
import type { Znodes } from '../shared/znodes.ts';
import { type CheckedPipeline, lostStateWarning, makeStep } from './config/check-pipelines.ts';
import { DeadLetters, type LettersTopic, writeDeadLetters } from './dead-letters/dead-letters.ts';
import { EffectWriter } from './effects/effect-writer.ts';
import type { HandlerRunner } from './handler/handler-runner.ts';
import type { StepName } from './handler/outcome.ts';
import { makeOperatorRunner } from './operators/operator-runner.ts';
import { OwnTopic } from './own-topic.ts';
import { Pipeline, type SinkStage, type SourceStage } from './pipeline.ts';
import { type Requests, replyTopicFor } from './requests.ts';
import { fenceOf, type GeneratorLease, placeOf, runsHere, type Sharing } from './sharing.ts';
import { GroupMembership } from './sink/group-membership.ts';
import { Sink } from './sink/sink.ts';
import type { SinkReplies } from './sink/sink-parts.ts';
import { Checkpoint, checkpointPath, readCheckpoint } from './source/checkpoint.ts';
import { GeneratorHealth, Source } from './source/source.ts';
import { KeyStates } from './state/key-states.ts';
import type { OperatorStates } from './state/operator-states.ts';
import { PipelineStore } from './state/pipeline-store.ts';
import type { Topic } from './topic.ts';
import type { Topics } from './topics.ts';

const BATCH_SIZE = 256;
const DURABLE_BATCH_SIZE = 1024;
/** The default of `inFlightMax` is within these. Each credit may be a gap in the offset's znode, which ends at a MiB. */
const IN_FLIGHT = { min: 1024, max: 25_000 };
/** Operators commit thousands of events at once, and run the next batches meanwhile. */
const OPERATORS_IN_FLIGHT = 4096;

/** What all pipelines of a process share. */
export interface PipelineServices {
  readonly directory: string;
  readonly znodes: Znodes;
  /** For propagators that use the durable event log; null without an ensemble. */
  readonly eventLog: EventLogAccess | null;
  /** For propagators that use an external broker. Null without an ensemble. */
  readonly brokerGroups: (() => Promise<BrokerGroups>) | null;
  /** For generators that watch znodes; null without an ensemble. */
  readonly tree: TreeAccess | null;
  /** For handlers; null without an ensemble. */
  readonly watch: WatchZnode | null;
  readonly frameBytesMax: number;
  readonly hooks: HookTable;
  readonly seams: Seams;
  readonly topics: Topics;
  /** Opens one more topic with a pipeline's propagator, or finds it open. */
  readonly openTopic: (pipeline: CheckedPipeline, name: string, purpose: 'letters' | 'state') => Promise<Topic>;
  readonly requests: Requests;
  /** The key states of the pipelines whose handler has state, by name. */
  readonly keyStates: Map<string, KeyStates>;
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
  const { name, topic: topicName } = checked.config;
  const { hooks, seams, topics } = services;
  const topic = topics.named(topicName);
  const log = namedLog(seams.log, name);
  const letters = new DeadLetters({ hooks, log, topic: lettersTopicOf(checked, services) });
  const pipeline = new Pipeline({ name, topic, letters, log });
  pipeline.take(await makeStages(checked, { topic, letters, membership: joinGroup(checked, topic) }, services));
  return pipeline;
}

interface StageParts {
  readonly topic: Topic;
  readonly letters: DeadLetters;
  /** Null: the pipeline does not read its topic. */
  readonly membership: GroupMembership | null;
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

function ownTopic(
  checked: CheckedPipeline,
  { name, purpose }: { readonly name: string; readonly purpose: 'letters' | 'state' },
  { openTopic, znodes, seams, closing }: PipelineServices,
): OwnTopic {
  return new OwnTopic({ name, open: () => openTopic(checked, name, purpose), znodes, seams, signal: closing });
}

/** Joins the pipeline's consumer group; null if the pipeline does not read its topic. */
export function joinGroup({ config }: CheckedPipeline, topic: Topic): GroupMembership | null {
  return isReader(config) ? new GroupMembership(topic.propagator.subscribe(config.storedName), topic) : null;
}

/** Nothing flows yet. If one stage fails, the other is closed. */
export async function makeStages(
  checked: CheckedPipeline,
  { topic, letters, membership, stages = ['source', 'sink'], states = null }: StageParts,
  shared: PipelineServices,
): Promise<{ readonly source: SourceStage | null; readonly sink: SinkStage | null }> {
  const { generator, config } = checked;
  const services = logsFor(config.name, shared);
  const source =
    generator === null || !stages.includes('source') || !runsHere(checked, shared.sharing)
      ? null
      : await makeSource({ checked, generator, topic, letters }, services);
  try {
    const sink =
      membership === null || !stages.includes('sink')
        ? null
        : await makeSink({ checked, topic, letters, membership, states }, services);
    return { source, sink };
  } catch (error) {
    source?.end();
    source?.release();
    throw error;
  }
}

/** The services with a log that names the pipeline. */
export function logsFor(pipeline: string, services: PipelineServices): PipelineServices {
  const { seams } = services;
  return { ...services, seams: { ...seams, log: namedLog(seams.log, pipeline) } };
}

/** The context of a step, without the checkpoint of a generator. */
export function contextOf(
  pipeline: string,
  topic: string,
  { directory, seams, draining, eventLog, brokerGroups, tree, watch, sharing }: PipelineServices,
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
    ...(brokerGroups === null ? {} : { brokerGroups }),
    ...(tree === null ? {} : { tree }),
    ...(watch === null ? {} : { watch }),
    ...(sharing === null ? {} : { neighbours: sharing.neighbours }),
  };
}

/** A writer of transactions. Each has its own marker below the pipeline's. */
export function writerOf(
  pipeline: string,
  services: PipelineServices,
  { part, subscription = null, lease = null }: WriterParts,
): EffectWriter {
  const { znodes, run, frameBytesMax, seams, sharing } = services;
  // Writers in several processes would wait for each other at one marker.
  const own = part ?? (sharing === null ? null : `effects@${sharing.process}`);
  const marker = own === null ? {} : { marker: `/threadkeeper/pipelines/${pipeline}/${own}` };
  const fence = lease === null ? null : () => fenceOf(lease);
  return new EffectWriter({ znodes, pipeline, run, frameBytesMax, seams, subscription, fence, ...marker });
}

interface WriterParts {
  readonly part: string | null;
  readonly subscription?: Subscription | null;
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
  const { name: pipeline, storedName, overflow, overflowMax, overflowBytesMax } = checked.config;
  const { znodes, seams, hooks, run, topics, sharing } = services;
  const lease = sharing?.leases.get(storedName) ?? null;
  const place = placeOf(checked, sharing);
  const path = checkpointPath(storedName, place);
  // What waits for room in the topic must not get there once another process may run the generator.
  const lost = lease === null ? [] : [lease.signal];
  const closing = sharedSignal(services.closing, ...lost);
  const ending = sharedAbort();
  const signal = sharedSignal(services.draining, ending.signal, ...lost);
  const reached = await readCheckpoint({ znodes, path, seams, signal: closing });
  const health = new GeneratorHealth({ pipeline, generator: generator.name, log: seams.log });
  const context = {
    ...contextOf(storedName, topic.name, { ...services, draining: signal }),
    report: health.report,
    checkpoint: reached,
    batchSize: batchSizeFor(topic, checked.config),
    ...(lease === null ? {} : { standbySince: lease.standbySince }),
    faultsOf: (events: readonly EventInit[]) => topics.faultsFor(topic, events),
    request: async (event: EventInit, options: RequestOptions, send: (event: EventInit) => Promise<void>) => {
      const { name } = services.requests.replierOf(topic.name, options.pipeline, pipeline).config;
      return await services.requests.ask(event, { ...options, pipeline: name, topic: topic.name, send });
    },
  };
  const writer = writerOf(storedName, services, { part: `generator${place}`, lease });
  const gone = sharedAbort();
  closing.addEventListener('abort', () => writer.close(), { once: true, signal: gone.signal });
  const report = (error: unknown): void => {
    if (!closing.aborted) seams.log.warn(`the generator's checkpoint was not written: ${String(error)}`);
  };
  const source = new Source({
    pipeline,
    storedName,
    topic,
    plugin: generator.plugin,
    generator: await makeStep(generator, 'generator', context),
    health,
    checkpoint: new Checkpoint({ path, topic, seams, writer, lease, report }),
    overflow,
    overflowMax,
    overflowBytesMax,
    hooks,
    seams,
    run,
    signal,
    closing,
    writeDeadLetters: (lost) => writeDeadLetters(lost, { pipeline, topics, letters, seams, signal: closing }),
  });
  return {
    source,
    end: () => ending.abort(new Error(`the generator of ${pipeline} is being replaced`)),
    release: () => {
      writer.close();
      gone.abort();
    },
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
  readonly membership: GroupMembership;
  readonly states: OperatorStates | null;
}

async function makeSink(
  { checked, topic, letters, membership, states }: SinkParts,
  services: PipelineServices,
): Promise<SinkStage> {
  const { name: pipeline, storedName, handling } = checked.config;
  const { hooks, seams, topics } = services;
  const subscription = membership.hold();
  const store = membership.store ?? makeStore(checked, { topic, subscription }, services);
  membership.store = store;
  const { plugin, hook } = stepOf(checked);
  const hasState = checked.handler?.hasState === true;
  if (hasState) {
    await requireStore(store).catch((cause: unknown) => {
      throw new PluginError(plugin, hook, cause);
    });
  }
  const { runner, states: known } = await makeRunner(checked, { subscription, states }, services);
  const sink = new Sink({
    pipeline,
    storedName,
    topic: topic.name,
    step: { plugin, hook },
    handler: handling,
    hasState,
    inFlightMax: inFlightMaxOf(checked),
    store,
    subscription,
    runner,
    writer: writerOf(storedName, services, { part: null, subscription }),
    topics,
    letters,
    replies: repliesOf(checked, topic, services),
    hooks,
    seams,
  });
  if (hasState) showKeys(checked.config, { sink, topic }, services);
  const ready = async (): Promise<void> => {
    await runner.ready().catch((cause: unknown) => {
      throw new PluginError(plugin, hook, cause);
    });
  };
  return { sink, membership, states: known, ready };
}

function repliesOf(
  checked: CheckedPipeline,
  { canPrepare }: Topic,
  { requests, seams, closing }: PipelineServices,
): SinkReplies {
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
  return { topic: name, open, deliver: (reply) => requests.deliver(reply) };
}

/** Lets programs read the keys of the new sink. */
function showKeys(
  { name: pipeline, storedName }: CheckedPipeline['config'],
  { sink, topic }: { readonly sink: Sink; readonly topic: Topic },
  { keyStates, topics, sharing, seams }: PipelineServices,
): void {
  const known = keyStates.get(pipeline);
  if (known !== undefined) return known.attach(sink, topic);
  keyStates.set(pipeline, new KeyStates(storedName, { sink, topic }, { topics, isShared: sharing !== null }));
  if (sink.store.kind === 'memory') seams.log.warn(lostStateWarning(topic.name));
}

function makeStore(
  checked: CheckedPipeline,
  { topic: { canPrepare, propagator }, subscription }: { readonly topic: Topic; readonly subscription: Subscription },
  services: PipelineServices,
): PipelineStore {
  const { storedName: pipeline } = checked.config;
  const isDurable = canPrepare && propagator.scan !== undefined && subscription.progress !== undefined;
  const kind = isDurable ? 'durable' : propagator.guarantee === 'at-most-once' ? 'memory' : 'none';
  const topic = ownTopic(checked, { name: stateTopicOf(pipeline), purpose: 'state' }, services);
  return new PipelineStore({ pipeline, kind, topic, topics: services.topics, seams: services.seams });
}

/** Rejects state on a topic that cannot store it. */
async function requireStore({ kind, topic }: PipelineStore): Promise<void> {
  if (kind === 'none')
    throw new Error('it has state, which needs a propagator with prepare, scan and progress, such as log');
  if (kind === 'durable') await topic.open();
}

function inFlightMaxOf({ config, handler, operators }: CheckedPipeline): number {
  const slots = handler === null ? 1 : handler.concurrency * Math.max(1, handler.config.threads);
  const least = operators.length > 0 && handler === null ? OPERATORS_IN_FLIGHT : IN_FLIGHT.min;
  return config.inFlightMax ?? Math.max(least, Math.min(IN_FLIGHT.max, CREDITS_PER_SLOT * slots));
}

/** Names for failures that no plugin is to blame for. */
function stepOf({ config, handler }: CheckedPipeline): StepName {
  if (handler === null) return { plugin: config.name, hook: 'operators' };
  return { plugin: handler.plugin, hook: `handler ${handler.name}` };
}

async function makeRunner(
  checked: CheckedPipeline,
  { subscription, states }: { readonly subscription: Subscription; readonly states: OperatorStates | null },
  services: PipelineServices,
): Promise<{ readonly runner: HandlerRunner; readonly states: OperatorStates | null }> {
  const { config, handler, operators } = checked;
  const context = contextOf(config.storedName, config.topic, services);
  if (operators.length > 0) {
    const runner = await makeOperatorRunner({ checked, subscription, context, states }, services);
    return { runner, states: runner.states };
  }
  if (handler === null) throw new Error(`pipeline ${config.name} has neither operators nor a handler`);
  return { runner: await handler.open(context), states: null };
}
