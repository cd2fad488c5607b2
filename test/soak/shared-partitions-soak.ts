/** `npm run soak -- shared-partitions`: the run of shared-partitions.test.ts with as many events as asked for. */

import { sharedPartitionsRun } from '../kills/shared-partitions-run.ts';
import type { SoakOptions } from './options.ts';

const EVENTS_A_KILL = 25_000;
const KILL_EVERY_MS = 3000;

export async function sharedPartitionsSoak({ events }: SoakOptions): Promise<string | null> {
  const { faults, longestPauseMs, kills, perSecond } = await sharedPartitionsRun({
    events,
    kills: Math.ceil(events / EVENTS_A_KILL),
    killEveryMs: KILL_EVERY_MS,
    onProgress: ({ handled, kills: done }) => {
      process.stdout.write(`${handled} of ${events} events, ${done} kills\n`);
    },
  });
  process.stdout.write(
    `${kills} kills, ${perSecond} events a second, longest pause of a partition ${longestPauseMs} ms\n`,
  );
  if (faults.length > 0) return faults.join('\n');
  process.stdout.write(`exact: ${events} events counted once each, each key in its order\n`);
  return null;
}
