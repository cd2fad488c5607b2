/**
 * How far the halves of a pipeline have come in this process. Other processes ask for it too, so only add members.
 */

import { flowOf, type PipelineShape } from '../../../../core/events/plan/config-shape.ts';
import type { TopicExtent } from '../../../../core/hooks/merge-access.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import { hasBacklog } from '../../key-features/unhandled/stored-backlog.ts';
import type { HostedPipeline } from './host.ts';

export interface FeederRequest {
  readonly pipeline: string;
  /** Asks whether its reader has come this far in each partition. Empty to ask only about its generator. */
  readonly ends: readonly number[];
  /** Asks where these topics end. Another pool does not have them open. */
  readonly topics?: readonly string[];
}

export interface FeederReport {
  /** The partitions in which it has. */
  readonly passed: readonly number[];
  /** Null if the generator does not run in this process. */
  readonly source: SourceReport | null;
  readonly extents: Extents;
}

export type Extents = readonly (TopicExtent & { readonly topic: string })[];

export interface SourceReport {
  /** Why it stores nothing now, although it will bring the missed events later. Otherwise null. */
  readonly down: string | null;
  /** See `SourceProgress`. */
  readonly silentMs: number | null;
  readonly reachedMs: number | null;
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

export async function passedPartitions(
  { intake, reprocess }: HostedPipeline,
  ends: readonly number[],
  clock: Clock,
): Promise<readonly number[]> {
  if (intake === null || reprocess !== null || intake.loadingSinceMs !== null) return [];
  const own = [...ends.entries()].filter(
    ([partition]) => !intake.subscription.hasAssignments || intake.subscription.assignments().has(partition),
  );
  // A partition may move meanwhile, and its next owner then reports it.
  const answers = await Promise.all(
    own.map(([partition, end]) => hasPassed(intake, partition, end, clock).catch(() => false)),
  );
  return own.flatMap(([partition], at) => (answers[at] ? partition : []));
}

/** Parked and delayed events may wait for ever, and don't count. */
async function hasPassed(intake: Intake, partition: number, end: number, clock: Clock): Promise<boolean> {
  const { scheduler, subscription } = intake;
  if (scheduler.parked.stoppedPartitions.includes(partition)) return true;
  const { unsettled, next } = await subscription.offsetsOf(partition);
  if (next < end || (unsettled < end && scheduler.totals.creditsAside === 0)) return false;
  // A topic in memory calls an event settled once it is pulled.
  if (unsettled < end || !subscription.isTransactional) {
    // What was just pulled is not in the scheduler yet.
    await takeTurn(clock);
    if (
      intake.arriving > 0 ||
      scheduler.unfinished.countCredits((one) => one.partition === partition && one.offset < end) > 0
    )
      return false;
  }
  return !(await hasBacklog(intake, { [partition]: end }));
}
