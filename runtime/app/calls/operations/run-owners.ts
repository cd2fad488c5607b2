/** Connects a removal of runs with all processes that own their keys. */

import type { RunOwners } from '../../../pipelines/operations/keys/removal.ts';
import type { OperationHost } from './operation.ts';

export function runOwnersOf({ pipelines: { keys }, allProcesses }: OperationHost): RunOwners {
  return {
    async awaitedAmong(page) {
      const others = (await allProcesses?.awaitedRuns(page)) ?? [];
      return [...keys.awaitedAmong(page), ...others];
    },
    async remove(page, cutoff) {
      const [own, others] = await Promise.all([keys.removeOwn(page, cutoff), allProcesses?.removeRuns(page, cutoff)]);
      return { fates: [own, ...(others?.fates ?? [])], problem: others?.problem ?? '' };
    },
  };
}
