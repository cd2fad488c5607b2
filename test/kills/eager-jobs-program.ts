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

/** Without a result, a call has begun. */
export interface Line {
  readonly key: string;
  readonly result?: string;
}

const { dataDir, name, starts, awaits, endsAt }: Life = JSON.parse(process.argv[2] ?? '');
const print = (line: Line): void => void writeSync(1, `${JSON.stringify(line)}\n`);

const job = defineJob({
  name: 'short',
  retry: { attempts: 1 },
  async run(_, { key }): Promise<string> {
    print({ key });
    if (key === endsAt?.[0] && endsAt[1] === 'SIGKILL') process.kill(process.pid, 'SIGKILL');
    if (key === endsAt?.[0]) void app.stop();
    return await pause(key === endsAt?.[0] ? 200 : 1, name);
  },
});
const app = defineApp({ handlers: [job], config: { ensemble: { dataDir } } });
const jobs = runsOf(app, job);

// A pause would race with the jobs that are left over. If it takes back a job's first recorded start, the next crash is not counted.
if (starts.length > 0) await app.pause('short');
await Promise.all(starts.map((key) => jobs.start(undefined, { key })));
const results = awaits.map(async (key) => {
  const result = await jobs.result(key).catch((error: Error) => `error: ${error.message}`);
  print({ key, result });
});
await app.resume('short');
await Promise.all(results);
if (endsAt?.[1] !== 'stop') await app.stop();
