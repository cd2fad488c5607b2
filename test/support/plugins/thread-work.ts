/** Jobs and workflows for worker threads, which say where they ran. With `{ block }`, a call blocks its thread until that file is gone. */

import { existsSync, writeFileSync } from 'node:fs';
import { threadId } from 'node:worker_threads';
import { defineJob, defineWorkflow } from 'threadkeeper/workflow';

const place = { file: import.meta.url, threads: 2 };

export function blockFor(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

function work(data: unknown): number {
  const { block, ms } = (data ?? {}) as { readonly block?: string; readonly ms?: number };
  if (ms !== undefined) blockFor(ms);
  if (block === undefined) return threadId;
  writeFileSync(block, '');
  while (existsSync(block)) blockFor(10);
  return threadId;
}

export const narrow = defineJob({ name: 'narrow', ...place, concurrency: 1, run: ({ data }) => work(data) });
export const wide = defineJob({ name: 'wide', ...place, run: ({ data }) => work(data) });

const begun: string[] = [];
/** Returns the keys whose jobs its only thread has begun. */
export const single = defineJob({
  name: 'single',
  ...place,
  threads: 1,
  run({ data }, { key }) {
    begun.push(key);
    work(data);
    return begun;
  },
});

/** Each step returns one more than the step before it, so a stale cache would show in the count. */
export const steps = defineWorkflow({
  name: 'steps',
  version: 1,
  ...place,
  concurrency: 2,
  async run({ data }, { step }) {
    const threads: number[] = [];
    let count = 0;
    for (let n = 0; n < 5; n += 1) {
      const done = await step(`step ${n}`, () => ({ thread: work(n === 2 ? data : null), count: count + 1 }));
      threads.push(done.thread);
      count = done.count;
    }
    return { count, threads };
  },
});
