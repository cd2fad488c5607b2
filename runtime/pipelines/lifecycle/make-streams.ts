/** Connects a pipeline's operators, or the steps of its stream, to their inputs, threads and feeders, and to a topic's growth. */

import { inputsOf } from '../../../core/events/plan/config-shape.ts';
import { isMergedStream } from '../../../core/events/plan/outline.ts';
import { mixerOf } from '../../../core/events/plan/upstream.ts';
import type { MergeRequest } from '../../../core/hooks/merge-access.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { PluginError } from '../../../core/kit/errors.ts';
import type { NoticeBoard } from '../../events/shared/notice-board.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { AroundCall } from '../../streams/calls/call-slots.ts';
import type { Feeders } from '../../streams/feeders/feeders.ts';
import { PipelineHold } from '../../streams/feeders/hold.ts';
import { withOutputRules } from '../../streams/feeders/merge-outputs.ts';
import type { Merges } from '../../streams/feeders/merges.ts';
import { Corrections, hasCorrections } from '../../streams/inputs/corrections.ts';
import { feedSteps } from '../../streams/inputs/feed-steps.ts';
import { InputsTopic } from '../../streams/inputs/inputs-topic.ts';
import type { CopyServices } from '../../streams/inputs/old-merged-topic.ts';
import type { StreamLoop } from '../../streams/loop/stream-loop.ts';
import type { DiscardsByPipeline } from '../../streams/operators/discards.ts';
import { InputGaps } from '../../streams/operators/input-gaps.ts';
import { followRetention } from '../../streams/operators/input-retention.ts';
import { makeOperatorRunner } from '../../streams/operators/make-operator-runner.ts';
import type { OperatorRunner } from '../../streams/operators/operator-runner.ts';
import type { StepThreads } from '../../streams/operators/runner-parts.ts';
import type { OperatorStates } from '../../streams/tables/operator-states.ts';
import { type CheckedPipeline, stepThreadsOf } from '../base/config/check-pipelines.ts';
import { checkMeeting } from '../base/config/merged-operators.ts';
import type { GeneratorLease } from '../base/config/sharing.ts';
import type { Topic } from '../base/topics/topic.ts';
import type { Intake } from '../event-path/intake/intake.ts';
import type { Limiters } from '../event-path/limiters.ts';
import type { TimelineClock } from '../event-path/timeline-writer.ts';
import type { Sink } from '../sink/sink.ts';
import type { SinkStage } from './pipeline.ts';
import { replayClockOf } from './round-time.ts';
import type { Rounds } from './rounds.ts';
import { type StepServices, type WriterServices, writerOf } from './services.ts';
import { noteRun } from './stateless-runs.ts';

export interface StreamServices extends StepServices, WriterServices {
  /** Those that run. A reload replaces the list. */
  readonly pipelines: () => readonly CheckedPipeline[];
  /** Both are created at their first use. */
  readonly feeders: () => Feeders;
  readonly merges: () => Merges;
  readonly rounds: Rounds;
  readonly discards: DiscardsByPipeline;
  readonly aroundCall?: AroundCall | undefined;
  /** Only at a start: a stream calls it while its threads load, and continues once it resolves. */
  readonly letOthersGo?: () => Promise<void>;
  readonly storedCopy: CopyServices['storedCopy'];
  /** The pipelines with a handler use these four too. */
  readonly hooks: HookTable;
  readonly limiters: Limiters;
  readonly timeline: TimelineClock;
  readonly notices: NoticeBoard;
}

/** The check of the configuration refuses topics in memory. What a user's own propagator can do shows only once it is open. */
export function checkMergedTopics({ config }: CheckedPipeline, plugin: string, { topics }: StreamServices): void {
  const inputs = inputsOf(config);
  if (inputs.length === 0) return;
  const unfit = [config.topic, ...inputs]
    .map((name) => topics.get(name))
    .find((topic) => topic && !topic.propagator.bounds);
  if (unfit) throw new PluginError(plugin, 'generate', new Error(`merge needs topic ${unfit.name} on log or kafka`));
}

interface MergeParts {
  readonly checked: CheckedPipeline;
  readonly topic: Topic;
  readonly lease: GeneratorLease | null;
  readonly batchSize: number;
}

/** Reads the pipeline's inputs in the order of time: straight into a stream's steps, or into its topic. */
export function runMerge(
  request: MergeRequest,
  { checked, topic, lease, batchSize }: MergeParts,
  services: StreamServices,
) {
  const { config, operators } = checked;
  const { seams } = services;
  const facts = { topic: topic.name, round: services.rounds.of(config.storedName), pipelines: services.pipelines };
  const storesState = operators.some(({ recipe }) => recipe.stateless !== true || recipe.keptTables?.length);
  if (topic instanceof InputsTopic)
    return feedSteps({ config, request, topic, lease, storesState, round: facts.round }, services);
  void warnOfAppendTime(topic, seams);
  // A hook's throw fails its whole batch, and the events that it adds need room in the same transaction.
  const eventsMax = services.hooks.generated.isUsed()
    ? batchSize
    : (topic.propagator.bounds?.commitMax ?? topic.batchMax);
  return services.merges().run(config, withOutputRules(request, facts), { seams, topic, eventsMax });
}

/** A plain record has no other time than its timestamp. */
async function warnOfAppendTime({ name, propagator }: Topic, { log }: Seams): Promise<void> {
  // A broker that does not respond shows in the merge itself.
  if (await propagator.rewind?.stampsRecords().catch(() => false))
    log.warn(
      `merge: topic ${name} has LogAppendTime, so records from Kafka clients get the time of the merge instead of their own. Use CreateTime for it`,
    );
}

interface RunnerParts {
  readonly checked: CheckedPipeline;
  readonly intake: Intake;
  readonly context: StepContext;
  /** State of the previous operators, if they are the same ones. */
  readonly states: OperatorStates | null;
}

export async function makeStreamRunner(
  { checked, intake, context, states }: RunnerParts,
  services: StreamServices,
): Promise<OperatorRunner> {
  const { config } = checked;
  checkMeeting(config, services.topics.partitionCountOf(config.topic) ?? 1);
  const all = () => services.pipelines().map((one) => one.config);
  const mixedBy = () => mixerOf(config, all(), services.topics.partitionCountOf);
  const isWritten = (topic: string) => services.merges().isWritten(topic);
  const inputsKeepMs = followRetention(config, services);
  const statelessRuns = await noteRun(checked, intake.store, services);
  const gaps = await openGaps(checked, intake, services);
  intake.subscription.beforePassingGaps(gaps && (() => gaps.remember()));
  const countsLate = services.rounds.countsLate(config.storedName);
  const corrections = hasCorrections(checked)
    ? await new Corrections(config, services).follow(intake.store, context.round)
    : null;
  const own = { ...context, ...corrections?.context(), mixedBy, isWritten, inputsKeepMs, statelessRuns, countsLate };
  const wanted =
    stepThreadsOf(checked) > 0 && services.seams.clock.isVirtual !== true
      ? (await import('../../streams/threads/step-threads.ts')).threadsFor(
          { checked, intake, context: own, corrections },
          services,
        )
      : undefined;
  return await makeRunnerOn(wanted, services, (threads) =>
    makeOperatorRunner(
      {
        checked,
        intake,
        countsLate: () => services.rounds.countsLate(config.storedName),
        replayClock: replayClockOf(config, services),
        context: own,
        threads,
        gaps,
        states,
        // While a reprocess waits at a growth, a key's later events may be in another partition.
        isSourceDown: async (isIdling) =>
          services.rounds.stopsOf(config.storedName) !== null ||
          (await services.feeders().isSourceDown(config, isIdling)),
        holdOf: (clocks, signal) => {
          const feeders = services.feeders();
          return new PipelineHold({ host: feeders.host, feeders, config, clocks, signal });
        },
      },
      services,
    ),
  );
}

/** Null unless it is a stream with a table. */
async function openGaps({ config, operators }: CheckedPipeline, intake: Intake, services: StreamServices) {
  const { backfill, keptTables = [] } = operators[0]?.recipe ?? {};
  if (backfill === undefined || keptTables.length === 0 || intake.store.kind !== 'durable') return null;
  const isMerged = isMergedStream(config);
  const runOf = () => {
    const pipeline = services.feeders().host.byName.get(config.name);
    return pipeline && services.merges().runOf(pipeline);
  };
  const { aheadMs, graph } = backfill(isMerged);
  const gaps = new InputGaps({
    ...services,
    config,
    round: services.rounds.of(config.storedName) ?? '',
    aheadMs,
    graph,
    removed: () => (isMerged ? runOf() : intake.subscription)?.latestRemoved() ?? [],
    assignments: intake.subscription.assignments,
    signal: services.closing,
  });
  await gaps.open();
  return gaps;
}

/** Only a runner's threads can tell whether they get the same steps. If not, it is replaced before it has loaded any state. */
async function makeRunnerOn(
  threads: StepThreads | undefined,
  { letOthersGo }: StreamServices,
  make: (threads: StepThreads | undefined) => Promise<OperatorRunner>,
): Promise<OperatorRunner> {
  const runner = await make(threads);
  if (threads?.fallback === undefined) return runner;
  const [fallback] = await Promise.all([threads.fallback(), letOthersGo?.()]);
  if (fallback === null) return runner;
  await runner.close();
  return await make(fallback);
}

/** Null unless the operators have a change log, and their topic can grow. */
export async function growthOf(
  { config }: CheckedPipeline,
  { sink, loop }: { readonly sink: Sink; readonly loop: StreamLoop },
  services: StreamServices,
): Promise<SinkStage['growth']> {
  const { subscription, store, topic } = sink.intake;
  const { links, states } = loop.runner;
  const hasChangeLog = store.kind === 'durable' && links.some(({ isStateless }) => isStateless !== true);
  if (!hasChangeLog || !subscription.hasAssignments || topic.propagator.bounds === undefined) return null;
  // The topic of a merge never grows, but the deploy that begins the merge has tables to join.
  const { StateGrowth } = await import('../../streams/growth/state-growth.ts');
  const part = `growth${services.sharing === null ? '' : `@${services.sharing.process}`}`;
  const writer = writerOf(config.storedName, services, { part, subscription });
  const round = services.rounds.of(config.storedName) ?? null;
  const isReplaying = (): boolean => services.rounds.stopsOf(config.storedName) !== null;
  return new StateGrowth({ config, sink, loop, links, states, writer, round, isReplaying, services });
}
