/** Reports the steps and the event time of a pipeline's operators. It changes nothing, and reads nothing from disk. */

import { loggedNames } from '../../../core/events/operators/state-log.ts';
import type { PartitionTime, StateSize, StepStatus } from '../../../core/events/operators/stream-status.ts';
import { partitionTimeOf } from '../../../core/events/time/partition-time.ts';
import type { PipelineStatus } from '../../pipelines/base/pipeline-status.ts';
import type { RunnerParts } from './runner-parts.ts';

export type StreamReport = Pick<PipelineStatus, 'steps' | 'eventTime' | 'threads'>;

/** What the report needs to know of the rest of its pipeline. */
export interface StreamFacts {
  readonly isPaused: boolean;
  /** Operators keep the order of a partition, so any parked event blocks it. */
  readonly parkedPartitions: readonly number[];
  /** Why its merge waits, and why its silence does not count. Null if that is not so. */
  readonly mergeWait: string | null;
  readonly idleWait: string | null;
  /** The values of a stream's `keep`, which are in the store of keys. */
  keptBy(step: string): StateSize;
}

export function streamReportOf(parts: RunnerParts, facts: StreamFacts): StreamReport {
  const { threads } = parts.site;
  return {
    steps: stepsOf(parts, facts),
    ...(threads && { threads }),
    ...(parts.clocks !== null && { eventTime: timesOf(parts, facts) }),
  };
}

function stepsOf({ chain, states, discards, calls }: RunnerParts, { keptBy }: StreamFacts): readonly StepStatus[] {
  const loaded = [...states.ready().values()];
  return chain.steps.shown.map(({ outline: { hasState, ...outline }, sizeIn }) => {
    const own = calls?.events.counts.get(outline.name);
    const step = { ...outline, ...discards.steps.of(outline.name), ...(own && { calls: own }) };
    const sizes = hasState ? loaded.map(({ tables }) => sizeIn(tables)) : [];
    if (outline.kind === 'keep') return { ...step, state: sum([keptBy(outline.name), ...sizes]) };
    return hasState ? { ...step, state: sizes.length === 0 ? null : sum(sizes) } : step;
  });
}

function sum(sizes: readonly StateSize[]): StateSize {
  return sizes.reduce((all, one) => ({ entries: all.entries + one.entries, bytes: all.bytes + one.bytes }));
}

function timesOf(parts: RunnerParts, facts: StreamFacts): readonly PartitionTime[] {
  const { pipeline, links, clocks, orders, subscription } = parts;
  const names = loggedNames(links);
  const held = new Map(clocks?.heldTimes().map(({ partition, cause }) => [partition, cause]));
  const reprocess = orders.heldTimes(pipeline)?.[0]?.cause;
  const assigned = subscription.assignments();
  return (clocks?.readings() ?? [])
    .filter(({ partition }) => !subscription.hasAssignments || assigned.has(partition))
    .sort((a, b) => a.partition - b.partition)
    .map(({ at, holds, ...clock }) => {
      const { partition, outlook } = clock;
      // With `lateMs`, results are prompt, and the hold only keeps their windows open to revisions.
      const isHeld = holds === 'watermark';
      const unpinnedMs = isHeld ? clock.watermarkMs : outlook?.freeMs;
      const watermarkMs = (reprocess === undefined ? unpinnedMs : outlook?.finalMs) ?? -Infinity;
      return partitionTimeOf(
        { partition, outlook, watermarkMs, operator: names[at] ?? '' },
        {
          pause: facts.isPaused ? 'the pipeline is paused' : null,
          parked: facts.parkedPartitions.includes(partition) ? 'a parked event blocks the partition' : null,
          reprocess,
          pipeline: isHeld ? held.get(partition) : null,
          merge: facts.mergeWait && `its merge waits, because ${facts.mergeWait}`,
          source: outlook?.idleMs == null ? null : facts.idleWait && `idleMs does not count, because ${facts.idleWait}`,
        },
      );
    });
}
