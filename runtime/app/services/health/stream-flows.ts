/** Makes one pipeline of a stream's shares in several processes, for `status` and the page. */

import type { CallCounts, StateSize, StepStatus } from '../../../../core/events/operators/stream-status.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';

export type Stream = Pick<PipelineStatus, 'steps' | 'eventTime' | 'threads' | 'discarded'>;

/** During a deploy, the processes may have different steps. Those of the first one count. @param flows  one pipeline in all processes */
export function combineStreams(flows: readonly Stream[]): Stream {
  const steps = flows.find((flow) => flow.steps !== undefined)?.steps;
  if (steps === undefined) return {};
  const all = flows.flatMap((flow) => flow.steps ?? []);
  const times = flows.flatMap(({ eventTime = [] }) => eventTime).sort((a, b) => a.partition - b.partition);
  return {
    steps: steps.map((step) => all.filter(({ name }) => name === step.name).reduce(addSteps)),
    discarded: flows.map(({ discarded = {} }) => discarded).reduce(addCauses),
    ...(flows.some(({ eventTime }) => eventTime !== undefined) && { eventTime: times }),
    ...(flows.some(({ threads }) => threads !== undefined) && {
      threads: flows.flatMap(({ threads = [] }) => threads),
    }),
  };
}

function addSteps(one: StepStatus, other: StepStatus): StepStatus {
  return {
    ...one,
    in: one.in + other.in,
    out: one.out + other.out,
    discarded: addCauses(one.discarded, other.discarded),
    ...(one.state !== undefined && { state: addSizes(one.state, other.state ?? null) }),
    ...(one.calls && other.calls && { calls: addCalls(one.calls, other.calls) }),
  };
}

function addCalls(one: CallCounts, other: CallCounts): CallCounts {
  const sums = { ...one };
  for (const name of Object.keys(one) as (keyof CallCounts)[]) sums[name] += other[name] ?? 0;
  return sums;
}

function addSizes(one: StateSize | null, other: StateSize | null): StateSize | null {
  if (one === null || other === null) return one ?? other;
  return { entries: one.entries + other.entries, bytes: one.bytes + other.bytes };
}

function addCauses(one: StepStatus['discarded'], other: StepStatus['discarded']): StepStatus['discarded'] {
  const sums = new Map(Object.entries(one));
  for (const [cause, count] of Object.entries(other)) sums.set(cause, (sums.get(cause) ?? 0) + count);
  return Object.fromEntries(sums);
}
