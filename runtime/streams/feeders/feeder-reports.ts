/**
 * How far the halves of a pipeline have come in this process.
 */

import { flowOf, type PipelineShape } from '../../../core/events/plan/config-shape.ts';
import type { SourceReport } from '../../../core/events/time/feeder-verdict.ts';
import type { Calls } from '../../../core/events/time/survey.ts';
import type { TimeHabits, Timing } from '../../../core/events/time/time-habits.ts';
import type { TopicExtent } from '../../../core/hooks/merge-access.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import type { HeldClocks } from '../operators/held-clocks.ts';
import { finishedIn } from './finished.ts';
import type { HostedPipeline, HostedSink } from './host.ts';

/** JSON has no Infinity, so a report has this in its place. */
export const ENDLESS = Number.MAX_SAFE_INTEGER;

export interface FeederRequest {
  readonly pipeline: string;
  /** Asks whether its reader has come this far in each partition. Empty to ask only about its generator. */
  readonly ends: readonly number[];
  /** Asks where these topics end. Another pool does not have them open. */
  readonly topics?: readonly string[];
  /** Asks for the routes to these topics. */
  readonly outputs?: readonly string[];
  readonly wantsWatermarks?: boolean;
}

export interface FeederReport {
  /** The partitions in which it has. */
  readonly passed: readonly number[];
  /** Null if the generator does not run in this process. */
  readonly source: SourceReport | null;
  readonly extents: Extents;
  /** A process may not know the request for them. */
  readonly lanes?: readonly RouteReport[];
  /** Its reader is paused, and commits nothing more. */
  readonly isPaused?: boolean;
  readonly watermarks?: Watermarks;
}

/** For each partition, one for each of its clocks. Null if that has not begun to move. */
export type Watermarks = readonly (readonly [partition: number, watermarksMs: readonly (number | null)[]])[];

export type Extents = readonly (TopicExtent & { readonly topic: string })[];

/** See `Route`. */
export interface RouteReport {
  readonly partition: number;
  readonly output: string;
  readonly finished: number;
  readonly horizonMs: number;
  readonly lastMs: number;
  readonly emitted: number;
  readonly emissions: number;
  /** Null if no event has shown it yet. */
  readonly timing: Timing | null;
  readonly isUnproven: boolean;
  /** Its events only wait for those of other partitions, so it is not stuck while those emit. */
  readonly isInLine: boolean;
  readonly pending: readonly [timeMs: number, fromMs: number] | null;
  /** Absent if it is known not to take its times from the clock. `isProven`: an event has shown that it does. */
  readonly calls?: Calls & { readonly isProven: boolean };
}

/** Ticks are made in the present, so nothing waits for their generators. */
export function mayBringOldEvents({ generator }: PipelineShape): boolean {
  return generator !== null && flowOf(generator).ticks === undefined;
}

export function sourceReportOf({ name, state, stages }: HostedPipeline, clock: Clock): SourceReport | null {
  if (stages.source === null || stages.source.supervisor.isStopped) return null;
  const {
    supervisor,
    source: { progress },
  } = stages.source;
  const { reachedMs } = progress;
  const isOver = supervisor.state !== 'running' || state === 'draining' || state === 'drained';
  const condition = state === 'paused' ? state : supervisor.condition.generator;
  const isStopped = condition === 'paused' || condition === 'failing';
  if (isOver || (isStopped && !supervisor.canCatchUp)) return { down: null, silentMs: null, reachedMs };
  if (!isStopped) return { down: null, silentMs: progress.silentMs(clock.elapsedMs()), reachedMs };
  return { down: `the generator of ${name} is ${condition}`, silentMs: 0, reachedMs };
}

/** @returns the offset of the first unfinished event, for each partition that this process reads */
export async function finishedPartitions(
  { intake, reprocess }: HostedPipeline,
  clock: Clock,
): Promise<ReadonlyMap<number, number>> {
  if (intake === null || reprocess !== null || intake.loadingSinceMs !== null) return new Map();
  const { subscription, scheduler } = intake;
  const own = subscription.hasAssignments ? [...subscription.assignments().keys()] : intake.partitions;
  const finishedOf = async (partition: number) => {
    const isStopped = scheduler.parked.stoppedPartitions.includes(partition);
    return [partition, isStopped ? ENDLESS : await finishedIn(intake, partition, clock)] as const;
  };
  // A partition may move meanwhile, and its next owner then reports it.
  const found = await Promise.allSettled(own.map(finishedOf));
  return new Map(found.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : [])));
}

export function routeReportOf(
  stage: HostedSink,
  config: PipelineShape,
  { partition, output, finished }: Pick<RouteReport, 'partition' | 'output' | 'finished'>,
): RouteReport {
  const { sink, loop } = stage;
  const times = sink.parts.emissions.to(output);
  const { habits } = times;
  const { horizonMs, lastMs, emitted } = times.of(partition, finished);
  const { fair, unfinished } = sink.intake.scheduler;
  // With tenants or priorities, an event's turn may never come.
  const isInLine = fair === null && !unfinished.hasBegunIn(partition);
  const clocks = loop?.clocks ?? null;
  const keepsTime = config.handler === null && config.operators.every((step) => flowOf(step).keepsTime);
  const place = { partition, output, finished, ...(keepsTime ? {} : callsMember(stage, partition, habits)) };
  const route = { ...place, isInLine, lastMs: bounded(lastMs), emitted, emissions: times.count };
  const retimes = (steps: PipelineShape['operators']) => steps.some((step) => flowOf(step).timeFrom === 'part');
  if (clocks === null) {
    const isUnproven = !keepsTime && !habits.hasEmitted && !retimes(config.operators);
    const timing = keepsTime ? 'kept' : habits.timing;
    return { ...route, horizonMs: bounded(horizonMs), timing, isUnproven, pending: null };
  }
  const { horizon, pending } = clocks.storedTimesIn(partition);
  if (clocks.hasBackdated) habits.note('backdated');
  // A later step may take the start of a window as its time.
  const changing = config.operators.slice(clocks.firstPosition).filter((step) => !flowOf(step).keepsTime);
  const mayBackdate = config.handler !== null || changing.length > 0;
  const backdates = habits.has('backdated') || retimes(changing) || (changing.length > 0 && times.count > 0);
  return {
    ...route,
    horizonMs: bounded(horizon[mayBackdate ? 'fromMs' : 'timeMs']),
    timing: mayBackdate && habits.timing === 'stamped' ? 'stamped' : clocks.keepsTime ? 'kept' : 'changed',
    isUnproven: mayBackdate && !backdates,
    pending: [bounded(pending[backdates ? 'fromMs' : 'timeMs']), bounded(pending.fromMs)],
  };
}

function callsMember({ sink, loop }: HostedSink, partition: number, habits: TimeHabits): Pick<RouteReport, 'calls'> {
  const { readsClock } = habits;
  if (readsClock === false) return {};
  const nowMs = sink.parts.options.seams.clock.now();
  const firstStartMs = (status: 'running' | 'committing'): number =>
    sink.intake.scheduler.unfinished
      .eventsIn(partition, status)
      .reduce((first, { started }) => Math.min(first, started?.wallMs ?? Infinity), Infinity);
  const startedMs = firstStartMs('running');
  // A tick may call the handler too, and has no event that says since when.
  const usualMs = habits.earliestOfCallMs(loop?.clocks?.isTicking ? -Infinity : startedMs, nowMs);
  const runningMs = Math.min(usualMs, Math.max(startedMs, nowMs - habits.patienceMs));
  const earliestMs = Math.min(nowMs, runningMs, firstStartMs('committing'));
  return { calls: { nowMs, earliestMs, isProven: readsClock === true } };
}

export function watermarksOf({ outlooks }: HeldClocks): Watermarks {
  return Array.from(outlooks, ([partition, own]) => [
    partition,
    own.map((one) => (one !== null && one.finalMs > -Infinity ? one.finalMs : null)),
  ]);
}

function bounded(ms: number): number {
  return Math.max(-ENDLESS, Math.min(ENDLESS, ms));
}
