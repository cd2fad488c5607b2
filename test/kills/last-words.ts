/** A job that logs, and then exits or hangs without another turn of its event loop. A worker thread loads this file. */

import { defineJob } from 'threadkeeper/workflow';

export interface LastWords {
  readonly lines: number;
  readonly end: 'exit' | 'hang';
}

export default defineJob({
  name: 'last-words',
  file: import.meta.url,
  threads: 1,
  timeoutMs: 3000,
  retry: { attempts: 1 },
  run({ data }, { log }) {
    const { lines, end } = data as LastWords;
    for (let line = 1; line <= lines; line += 1) log.warn(`line ${line}`);
    if (end === 'exit') process.exit(3);
    for (;;);
  },
});
