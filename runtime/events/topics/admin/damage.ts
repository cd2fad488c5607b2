/** The damaged partitions of the event log, for the status, the metrics and the page. */

import type { DamagedPartition } from '../../../ensemble/admin/metrics/runtime-report.ts';
import type { Partition } from '../partition.ts';

export function damageIn(topics: Iterable<{ readonly partitions: readonly Partition[] }>): DamagedPartition[] {
  const damaged: DamagedPartition[] = [];
  for (const { partitions } of topics) {
    for (const { topic, index: partition, stoppedFor, losses } of partitions) {
      if (stoppedFor !== null || losses.length > 0) damaged.push({ topic, partition, stoppedFor, losses });
    }
  }
  return damaged;
}
