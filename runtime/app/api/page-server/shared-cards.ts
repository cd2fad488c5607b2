/** Adds up what several processes show of the same pipeline. */

import { sumCounts } from '../../services/health/combined-flows.ts';
import type { PipelineCard } from '../../services/health/pipeline-cards.ts';
import { combineStreams } from '../../services/health/stream-flows.ts';

export function mergeCard(own: PipelineCard, others: readonly PipelineCard[]): PipelineCard {
  const all = [own, ...others.filter(({ name }) => name === own.name)];
  if (all.length === 1) return own;
  const queues = all.flatMap(({ progress }) => progress ?? []);
  const partitionProblem = all.find((one) => one.partitionProblem !== undefined)?.partitionProblem;
  return {
    ...own,
    ...(partitionProblem && { partitionProblem }),
    ...sumCounts(all),
    ...combineStreams(all),
    problemKeys: all.reduce((total, { problemKeys = 0 }) => total + problemKeys, 0),
    lag: sum(all, 'lag'),
    rate: sum(all, 'rate'),
    ...(own.progress && {
      progress: { ...own.progress, handled: sum(queues, 'handled') ?? 0, rate: sum(queues, 'rate') },
    }),
    outputs: [...new Set(all.flatMap(({ outputs }) => outputs))].sort(),
  };
}

/** Null if no process knows it. */
function sum<Name extends string>(all: readonly Readonly<Record<Name, number | null>>[], of: Name): number | null {
  return all.every((one) => one[of] === null) ? null : all.reduce((total, one) => total + (one[of] ?? 0), 0);
}
