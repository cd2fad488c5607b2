/** Adds up what several processes show of the same pipeline. */

import { sumCounts } from '../../services/health/combined-flows.ts';
import type { PipelineCard } from '../../services/health/pipeline-cards.ts';

export function mergeCard(own: PipelineCard, others: readonly PipelineCard[]): PipelineCard {
  const all = [own, ...others.filter(({ name }) => name === own.name)];
  if (all.length === 1) return own;
  const sum = (of: 'lag' | 'rate'): number | null =>
    all.every((one) => one[of] === null) ? null : all.reduce((total, one) => total + (one[of] ?? 0), 0);
  const partitionProblem = all.find((one) => one.partitionProblem !== undefined)?.partitionProblem;
  return {
    ...own,
    ...(partitionProblem && { partitionProblem }),
    ...sumCounts(all),
    problemKeys: all.reduce((total, { problemKeys = 0 }) => total + problemKeys, 0),
    lag: sum('lag'),
    rate: sum('rate'),
    outputs: [...new Set(all.flatMap(({ outputs }) => outputs))].sort(),
  };
}
