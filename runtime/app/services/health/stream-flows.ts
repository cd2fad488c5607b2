/** Makes one pipeline of a stream's parts, for `status` and the page: of its shares in several processes, and of the handler of its `keep`. */

import type { StateSize, StepStatus } from '../../../../core/events/operators/stream-status.ts';
import { sumWork } from '../../../../core/events/scheduling/work.ts';
import type { PipelineStatus } from '../../../pipelines/base/pipeline-status.ts';

export type Stream = Pick<PipelineStatus, 'steps' | 'eventTime' | 'discarded' | 'partOf'>;

/** During a deploy, the processes may have different steps. Those of the first one count. @param flows  one pipeline in all processes */
export function combineStreams(flows: readonly Stream[]): Stream {
  const partOf = flows.find((flow) => flow.partOf !== undefined)?.partOf;
  const steps = flows.find((flow) => flow.steps !== undefined)?.steps;
  if (steps === undefined) return partOf === undefined ? {} : { partOf };
  const all = flows.flatMap((flow) => flow.steps ?? []);
  const times = flows.flatMap(({ eventTime = [] }) => eventTime).sort((a, b) => a.partition - b.partition);
  return {
    steps: steps.map((step) => all.filter(({ name }) => name === step.name).reduce(addSteps)),
    discarded: flows.map(({ discarded = {} }) => discarded).reduce(addCauses),
    ...(flows.some(({ eventTime }) => eventTime !== undefined) && { eventTime: times }),
  };
}

function addSteps(one: StepStatus, other: StepStatus): StepStatus {
  return {
    ...one,
    in: one.in + other.in,
    out: one.out + other.out,
    discarded: addCauses(one.discarded, other.discarded),
    ...(one.state !== undefined && { state: addSizes(one.state, other.state ?? null) }),
  };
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

type Foldable = Pick<PipelineStatus, 'name' | 'partOf' | 'work' | 'keys' | 'timers'>;

/**
 * A definition has one name, so the handler of its `keep` is shown as a part of it. A handler with a finding or with failed work stays
 * listed, because its events are repaired under its own name.
 */
export function foldKeepers<Flow extends Foldable>(
  flows: readonly Flow[],
  findings: readonly { readonly pipeline?: string | undefined }[],
): readonly Flow[] {
  const keepers = flows.filter(
    ({ name, partOf, work }) =>
      flows.some((one) => one.name === partOf) &&
      work.failed === 0 &&
      findings.every(({ pipeline }) => pipeline !== name),
  );
  return flows.flatMap((flow) => {
    const keeper = keepers.find(({ partOf }) => partOf === flow.name);
    if (keeper === undefined) return keepers.includes(flow) ? [] : flow;
    const { keys, timers, work } = keeper;
    return { ...flow, keys, timers, work: { ...flow.work, ...sumWork([flow.work, { ...work, running: 0 }]) } };
  });
}
