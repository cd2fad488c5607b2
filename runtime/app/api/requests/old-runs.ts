/** Runs of data format 6 get labels at their next turn. Until then no index has them. */

import { type KeyEntry, PAGE_KEYS_MAX, type PageRequest } from '../../../../core/events/state/state-pages.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { OperatorRuns } from './listed-runs.ts';

export function countUnlabeled(host: Runtime, pipeline: string): Promise<number> {
  return host.pipelines.keysOf(pipeline).query(({ counts, labels }) => {
    const all = Object.values(counts.partitions).reduce((sum, { keys }) => sum + keys, 0);
    return [...labels.counts('workflow', PAGE_KEYS_MAX).values()].reduce((left, count) => left - count, all);
  });
}

/** Writes back those in one page of keys, so that the workflow labels them. */
export async function labelRuns(host: Runtime, { pipeline, ...range }: PageRequest & { readonly pipeline: string }) {
  const { entries, next } = await host.pipelines.keysOf(pipeline).entries({ ...range, raw: true });
  const unlabeled = entries.filter(({ labels }) => labels?.workflow === undefined);
  const runs = await new OperatorRuns(host, { pipeline }).listings(unlabeled.map(({ key }) => key));
  const old = unlabeled.filter(({ key }) => runs.some(({ row }) => row.key === key));
  await Promise.all(old.map((one) => writeBack(host, pipeline, one)));
  return { entries: old.map(({ key }) => key), next };
}

async function writeBack(host: Runtime, pipeline: string, { key, state }: KeyEntry): Promise<void> {
  try {
    await host.setState(pipeline, key, { state }, { ifState: state });
  } catch (error) {
    // A run that has changed meanwhile has its labels, or is gone.
    if (propertiesOf(error).reason !== 'conflict') throw error;
  }
}
