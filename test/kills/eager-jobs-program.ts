/**
 * One life of a worker with short jobs, for faults/eager-tasks. It prints a line of JSON
 * for each call that begins, and for each result that a caller gets.
 */

import { writeSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineJob, runsOf } from 'threadkeeper/workflow';

export interface Life {
  readonly dataDir: string;
  /** Names the life. It is the result of each job that runs in it. */
  readonly name: string;
  /** Keys to start, and keys whose results it waits for. */
  readonly starts: readonly string[];
  readonly awaits: readonly string[];
  /** The call with this key kills its process, or stops the app. */
  readonly endsAt?: readonly [key: string, how: 'SIGKILL' | 'stop'];
}

/** `isEarly`: the job's start was not committed yet. */
export type Line = { readonly key: string } & ({ readonly isEarly: boolean } | { readonly result: string });

const { dataDir, name, starts, awaits, endsAt }: Life = JSON.parse(process.argv[2] ?? '');
const print = (line: Line): void => void writeSync(1, `${JSON.stringify(line)}\n`);

const WARM_UP = 'warm-up';
let isStopping = false;

const job = defineJob({
  name: 'short',
  retry: { attempts: 1 },
  async run(_, { key }): Promise<string> {
    if (key === WARM_UP) return name;
    print({ key, isEarly: !isStopping && (await app.stateOf('short', key)) === undefined });
    if (key === endsAt?.[0] && endsAt[1] === 'SIGKILL') process.kill(process.pid, 'SIGKILL');
    if (key === endsAt?.[0]) {
      isStopping = true;
      void app.stop();
    }
    return await pause(key === endsAt?.[0] ? 200 : 1, name);
  },
});
const app = defineApp({ handlers: [job], config: { ensemble: { dataDir } } });
const jobs = runsOf(app, job);

// A pause would race with the jobs that are left over. If it takes back a job's first recorded start, the next crash is not counted.
if (starts.length > 0) {
  // A new worker stores every start until it has searched its topic for cancels. A finished job shows that this is over.
  await jobs.start(undefined, { key: WARM_UP });
  await jobs.result(WARM_UP);
  await app.pause('short');
}
await Promise.all(starts.map((key) => jobs.start(undefined, { key })));
const results = awaits.map(async (key) => {
  const result = await jobs.result(key).catch((error: Error) => `error: ${error.message}`);
  print({ key, result });
});
await app.resume('short');
await Promise.all(results);
if (endsAt?.[1] !== 'stop') await app.stop();
