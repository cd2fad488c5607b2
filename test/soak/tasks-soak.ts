/** `npm run soak -- tasks` and `tasks-kafka`: the run of faults/tasks.test.ts with more kills, and as many events as asked for. */

import { tasksRun } from '../kills/tasks-run.ts';
import type { SoakOptions } from './options.ts';

/** Each kind of kill comes at least once for so many events. */
const EVENTS_PER_ROUND = 10_000;
const KEYS = 100;

export async function tasksSoak(over: 'log' | 'kafka', { events, seed }: SoakOptions): Promise<string | null> {
  const rounds = Math.ceil(events / EVENTS_PER_ROUND);
  const { faults, counts } = await tasksRun({
    over,
    seed,
    events,
    keys: KEYS,
    kills: {
      process: 2 * rounds,
      reload: 2 * rounds,
      start: rounds,
      handler: rounds,
      leader: rounds,
      deleteStore: rounds,
      restore: rounds,
    },
    onKill: (kind, jobs, open) => process.stdout.write(`${jobs} of ${events} tasks, ${open} open, kill: ${kind}\n`),
  });
  process.stdout.write(
    `${Object.entries(counts)
      .map(([what, count]) => `${what}: ${count}`)
      .join(', ')}\n`,
  );
  if (faults.length > 0) return faults.join('\n');
  process.stdout.write(`exact: ${events} tasks had one outcome each, and entries and labels are the model's\n`);
  return null;
}
