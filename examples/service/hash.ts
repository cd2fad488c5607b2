/** A job that only computes, so it runs on worker threads. They import this file. */

import { pbkdf2Sync } from 'node:crypto';
import { threadId } from 'node:worker_threads';
import { NonRetryableError } from 'threadkeeper/plugin';
import { defineJob } from 'threadkeeper/workflow';
import { Document, settings } from './model.ts';

export const hash = defineJob({
  name: 'hash',
  file: import.meta.url,
  threads: 2,
  concurrency: 1,
  input: Document,
  async run({ data: { id, text } }, { get }) {
    if (text === '') throw new NonRetryableError('the document is empty');
    const { rounds } = await get(settings);
    return { seal: pbkdf2Sync(text, id, rounds, 32, 'sha256').toString('hex'), rounds, threadId };
  },
});
