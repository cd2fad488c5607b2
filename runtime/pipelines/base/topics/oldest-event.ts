/** How far back a partition reaches. */

import { firstStoredMs } from '../../../../core/hooks/topic-rewind.ts';
import type { Topic } from './topic.ts';

/** When the partition's first record was stored. Retention goes by its timestamp, if another program has set that. Null if it has none. */
export async function oldestMs(
  { propagator }: Topic,
  { partition, offset }: Record<'partition' | 'offset', number>,
  signal: AbortSignal,
): Promise<number | null> {
  for await (const { events } of propagator.scanPartition(partition, offset, signal))
    if (events[0] !== undefined)
      return firstStoredMs({ ...events[0], partition }, propagator.rewind) ?? events[0].timeMs ?? null;
  return null;
}
