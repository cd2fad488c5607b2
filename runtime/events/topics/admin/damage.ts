/** The damaged partitions of the event log, for the status, the metrics, the page and `/readyz`. */

import { stateTopicOf } from '../../../../core/events/topics/names.ts';
import type { DamagedPartition } from '../../../ensemble/admin/metrics/runtime-report.ts';
import type { Partition } from '../partition.ts';

/** @param isUsed  whether a pipeline has the topic open */
export function damageIn(
  topics: Iterable<{ readonly partitions: readonly Partition[] }>,
  isUsed: (topic: string) => boolean,
): DamagedPartition[] {
  const damaged: DamagedPartition[] = [];
  for (const { partitions } of topics) {
    for (const { topic, index: partition, stoppedFor, losses, scanProblem } of partitions) {
      if (stoppedFor === null && losses.length === 0) continue;
      // A loss does not count while the pipeline has its state in memory.
      const stateProblem = topic.endsWith(stateTopicOf('')) && isUsed(topic) ? (stoppedFor ?? scanProblem) : null;
      damaged.push({ topic, partition, stoppedFor, losses, ...(stateProblem === null ? {} : { stateProblem }) });
    }
  }
  return damaged;
}
