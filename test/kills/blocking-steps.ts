/** A workflow on one worker thread, whose only step waits and blocks as its data says. Each call adds its key to a file. */

import { appendFileSync, existsSync } from 'node:fs';
import { defineWorkflow } from '../../plugins/workflow/index.ts';
import { eventually } from '../support/eventually.ts';

export interface Order {
  readonly file: string;
  readonly timeoutMs: number;
  readonly waitsForFile?: string;
  readonly blocksMs?: number;
}

export const blocking = defineWorkflow({
  name: 'blocking',
  version: 1,
  file: import.meta.url,
  threads: 1,
  concurrency: 10,
  run({ data, partitionkey }, { step }) {
    const { file, timeoutMs, waitsForFile, blocksMs = 0 } = data as Order;
    const work = async () => {
      appendFileSync(file, `${partitionkey} `);
      if (waitsForFile) await eventually(() => existsSync(waitsForFile), { withinMs: 100_000 });
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, blocksMs);
      return 'done';
    };
    return step('work', work, { timeoutMs, attempts: 1, onExhausted: 'throw' }).catch(String);
  },
});
