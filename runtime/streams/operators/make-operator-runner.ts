/** Creates the parts of a pipeline's operator runner from its configuration. */

import type { EventInit } from '../../../core/events/envelope/envelope.ts';
import { BusyThread } from '../../../core/events/notices/busy-thread.ts';
import { completing, type FollowNotices } from '../../../core/events/notices/remarks.ts';
import { loggedNames } from '../../../core/events/operators/state-log.ts';
import { flowOf } from '../../../core/events/plan/config-shape.ts';
import { definedSteps } from '../../../core/events/plan/outline.ts';
import { stateTopicOf } from '../../../core/events/topics/names.ts';
import type { OperatorHost, OperatorLink } from '../../../core/hooks/operator-host.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import type { NoticeBoard } from '../../events/shared/notice-board.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import { type CheckedPipeline, makeStep, stepThreadsOf } from '../../pipelines/base/config/check-pipelines.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import { roomCheckOf } from '../../pipelines/event-path/commit/key-records.ts';
import type { Intake, StoreView } from '../../pipelines/event-path/intake/intake.ts';
import type { Limiters } from '../../pipelines/event-path/limiters.ts';
import type { TimelineClock } from '../../pipelines/event-path/timeline-writer.ts';
import { CallReports } from '../calls/call-reports.ts';
import type { AroundCall } from '../calls/call-slots.ts';
import { OperatorStates } from '../tables/operator-states.ts';
import { BadResults } from './bad-results.ts';
import { Discards, type DiscardsByPipeline } from './discards.ts';
import { FailedEvents } from './failed-events.ts';
import { Gathering } from './gathering.ts';
import { HandlerStage } from './handler-stage.ts';
import { HeldClocks, type Hold, type Timers } from './held-clocks.ts';
import type { EntryKeyFinders } from './inspection.ts';
import { hostOf, makeLinks, tablesOf, timedLinksOf } from './links.ts';
import { OperatorRunner } from './operator-runner.ts';
import { RefusedResults } from './refused-results.ts';
import type { ReplayClock } from './replay-clock.ts';
import type { RunnerParts, StepThreads } from './runner-parts.ts';
import { StepReports } from './step-reports.ts';
import { LocalSite } from './step-site.ts';
import { TimeOrders } from './time-orders.ts';
import { WaitingResults } from './waiting-results.ts';

/** The maximum outputs and changed keys per transaction, unless a topic takes fewer events at once. */
const CHANGES_MAX = 2000;

interface OperatorParts {
  readonly checked: CheckedPipeline;
  readonly intake: Pick<Intake, 'subscription' | 'store' | 'partitionOf' | 'haltIfBug' | 'scheduler' | 'guard'> &
    StoreView;
  readonly context: StepContext;
  readonly isSourceDown: (isIdling: boolean) => Promise<boolean>;
  /** Default: nothing holds the time. */
  readonly holdOf?: (clocks: HeldClocks, signal: AbortSignal) => Hold;
  /** Whether a reprocess pins the watermarks. Default: never. */
  readonly countsLate?: () => boolean;
  /** Default: the operators run on this thread. */
  readonly threads?: StepThreads | undefined;
  readonly gaps?: RunnerParts['gaps'];
  /** Default: the pipeline was never reprocessed. */
  readonly replayClock?: ReplayClock | null;
  /** State of the previous runner of the same operators: used if there is no change log. */
  readonly states?: OperatorStates | null;
}

interface OperatorServices {
  readonly limiters: Limiters;
  readonly hooks: HookTable;
  readonly seams: Seams;
  readonly topics: Topics;
  readonly notices: NoticeBoard;
  /** Default: it is off. */
  readonly timeline?: TimelineClock;
  readonly aroundCall?: AroundCall | undefined;
  /** Where `status` finds the counts. */
  readonly discards?: DiscardsByPipeline;
}

/**
 * Creates the operator runner of a pipeline: its operators, their state and change log, and the handler after them.
 * @throws PluginError if one of them cannot be created
 */
export async function makeOperatorRunner(parts: OperatorParts, services: OperatorServices): Promise<OperatorRunner> {
  const { checked, intake, context } = parts;
  const { subscription } = intake;
  const { name: pipeline, storedName, topic, to } = checked.config;
  const { seams, topics } = services;
  const closing = sharedAbort();
  const misses = { count: 0 };
  const onMissingRow = (count = 1): void => {
    misses.count += count;
  };
  const waitingResults = new WaitingResults(checked.config.handling, seams);
  const follow = completing(services.notices.until(closing.signal), (remark) => ({ ...remark, pipeline }));
  const own = { ...context, onMissingRow, waitAlone: waitingResults.waitAlone, followNotices: follow };
  const links = await makeLinks(checked.operators, own, async (step, given) => {
    const operator = await makeStep(step, 'operator', given);
    return parts.threads?.standIn?.(operator) ?? operator;
  });
  const stage = await makeStage(parts, services, closing.signal);
  const discards = services.discards?.get(pipeline) ?? new Discards();
  services.discards?.set(pipeline, discards);
  const badResults = new BadResults({ config: checked.config, topic: topics.named(topic), links, seams });
  const complete = (event: EventInit) => topics.complete(event, `/pipelines/${storedName}`);
  const chain = hostOf(links, { complete, resultsFailAlone: badResults.areGivenUp });
  const steps = {
    storedName,
    round: context.round,
    topic,
    links,
    chain,
    badResults,
    waitingResults,
    refused:
      chain.ticks && badResults.areGivenUp
        ? new RefusedResults({ topics, chain, to: stage === null ? to : null })
        : null,
    haltIfBug: (error: unknown) => intake.haltIfBug(error),
    states: makeStates(parts, links, services),
    misses,
    hasTimeline: () => (services.timeline?.keepMs() ?? 0) > 0,
    clocks: clocksOf(parts, links, { clock: seams.clock, signal: closing.signal }),
    replayClock: parts.replayClock ?? null,
    stage,
    to,
    changesMax: Math.min(CHANGES_MAX, topics.named(topic).batchMax),
    seams,
    closing,
    calls: await makeCalls(parts, links, services),
    newRoomCheck: () => roomCheckOf(intake),
  };
  const site = parts.threads?.siteOf(steps) ?? new LocalSite({ ...steps, busy: watchBusy(parts, services, follow) });
  return new OperatorRunner({
    ...steps,
    pipeline,
    site,
    reports:
      chain.inner === undefined ? null : new StepReports({ pipeline, hooks: services.hooks, clock: seams.clock }),
    failedEvents: new FailedEvents({ config: checked.config, topic: topics.named(topic), clock: seams.clock }),
    entryKeyFinders: entryKeyFindersOf(links),
    subscription,
    ranges: intake.scheduler.ranges,
    gathering: gatheringOf(parts, links, chain),
    gaps: parts.gaps ?? null,
    discards,
    isSourceDown: parts.isSourceDown,
    orders: new TimeOrders({ links, site, countsLate: parts.countsLate ?? (() => false) }),
    batchMax: checked.config.handling.batchMax,
  });
}

function gatheringOf(
  { checked, intake }: OperatorParts,
  links: readonly OperatorLink[],
  chain: OperatorHost,
): Gathering {
  return new Gathering({
    grows: chain.inner !== undefined && checked.config.inFlightMax === null,
    hasCalls: links[0]?.operator.calls !== undefined,
    hasLeftovers: () => intake.guard?.hasLeftovers === true,
  });
}

async function makeCalls(
  { checked, intake }: OperatorParts,
  links: readonly OperatorLink[],
  services: OperatorServices,
) {
  const calls = links[0]?.operator.calls;
  if (calls === undefined) return null;
  const { CallsAhead } = await import('../calls/calls-ahead.ts');
  const { name: pipeline, handling } = checked.config;
  const { seams, hooks, aroundCall } = services;
  return new CallsAhead(calls, {
    pipeline,
    handling,
    scheduler: intake.scheduler,
    seams,
    aroundCall,
    reports: await CallReports.open({ pipeline, hooks, seams, remoteContexts: calls.remoteContexts }),
  });
}

function watchBusy({ checked, intake }: OperatorParts, { seams, topics }: OperatorServices, follow: FollowNotices) {
  if (definedSteps(checked.config) === null || stepThreadsOf(checked) > 0) return undefined;
  const { subscription } = intake;
  const use = () => ({
    partitions: partitionsHere(subscription, topics.named(checked.config.topic)),
    storesState: checked.operators[0]?.recipe.stateless === true || logsChanges(checked, subscription, topics),
  });
  return new BusyThread(() => seams.clock.elapsedMs(), follow, use);
}

/** How many of the topic's partitions this process has. */
export function partitionsHere(subscription: Intake['subscription'], { propagator }: Topic): number {
  return subscription.hasAssignments ? subscription.assignments().size : (propagator.partitionCount() ?? 0);
}

function clocksOf({ checked, holdOf }: OperatorParts, links: readonly OperatorLink[], timers: Timers) {
  const timed = timedLinksOf(links);
  if (holdOf === undefined || timed.length === 0) return null;
  const retimes = checked.config.operators
    .slice(0, (timed[0]?.position ?? 0) + 1)
    .some((step) => flowOf(step).timeFrom === 'part');
  return new HeldClocks(timed, retimes, (clocks) => holdOf(clocks, timers.signal), timers);
}

function makeStates(
  { checked, intake, states, threads }: OperatorParts,
  links: readonly OperatorLink[],
  { seams, topics }: OperatorServices,
): OperatorStates {
  const { subscription } = intake;
  const hasChangeLog = logsChanges(checked, subscription, topics);
  if (!hasChangeLog && states?.isOnThreads === false && threads?.host === undefined) return states.takeOver();
  return new OperatorStates({
    ...tablesOf(checked.operators, links),
    subscription,
    isLoaded: (partition) => intake.partitionOf(partition) !== null,
    store: hasChangeLog ? intake.store : null,
    host: threads?.host,
    seams,
  });
}

export function logsChanges(
  { config }: CheckedPipeline,
  subscription: Intake['subscription'],
  topics: Topics,
): boolean {
  return subscription.isTransactional && topics.get(stateTopicOf(config.storedName)) !== undefined;
}

async function makeStage(
  { checked, context }: OperatorParts,
  { seams, limiters, hooks }: OperatorServices,
  signal: AbortSignal,
) {
  const { config, handler } = checked;
  if (handler === null) return null;
  const { plugin, name, config: settings } = handler;
  const step = { plugin, hook: `handler ${name}` };
  const runner = await handler.open(context);
  return new HandlerStage({ pipeline: config.name, step, handler: settings, runner, limiters, hooks, seams, signal });
}

function entryKeyFindersOf(links: readonly OperatorLink[]): EntryKeyFinders {
  const names = loggedNames(links);
  return new Map(
    links.flatMap(({ operator, isStateless }, at) =>
      isStateless === true ? [] : [[names[at] ?? '', operator.keyOfEntry?.bind(operator) ?? null] as const],
    ),
  );
}
