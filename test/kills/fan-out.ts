/** An upload that fans out to a child for each chunk, in three releases. Steps note what they do in a ledger. */

import { appendFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { UnavailableError } from '../../core/hooks/index.ts';
import { defineWorkflow } from '../../plugins/workflow/index.ts';

const note = (line: string): void => appendFileSync('ledger', `${line}\n`);
const UPLOAD = { name: 'upload', startOn: 'uploaded' };

const first = defineWorkflow({
  ...UPLOAD,
  run({ data }, { key, call, map }) {
    const embed = (n: number) => call(`embed ${n}`, 'chunks', { type: 'chunk', partitionkey: `${key}/${n}`, data: n });
    return map(data as number[], embed, { concurrency: 10 });
  },
});

/** Adds a step after the calls. */
const second = defineWorkflow({
  ...UPLOAD,
  async run({ data }, { key, call, map, step }) {
    const embed = (n: number) => call(`embed ${n}`, 'chunks', { type: 'chunk', partitionkey: `${key}/${n}`, data: n });
    const results = await map(data as number[], embed, { concurrency: 10 });
    await step('scan', () => note('scan'));
    return results;
  },
});

/** Gives new children other keys, and adds a last step. */
const third = defineWorkflow({
  ...UPLOAD,
  async run({ data }, { key, call, map, step }) {
    const embed = (n: number) => call(`embed ${n}`, 'chunks', { type: 'chunk', partitionkey: `${key}#${n}`, data: n });
    const results = await map(data as number[], embed, { concurrency: 10 });
    await step('scan', () => note('scan'));
    await step('publish', () => note('publish'));
    return results;
  },
});

export const uploads = [first, second, third];

export default defineWorkflow({
  name: 'chunk',
  startOn: 'chunk',
  run: ({ data }, { step }) =>
    step('embed', async () => {
      // So children are left for each release, however late it comes.
      if (Number(data) >= Number(process.env.CHILDREN_MAX))
        throw new UnavailableError('not yet', { retryAfterMs: 500 });
      note(`+${data}`);
      await delay(20);
      note(`-${data}`);
      return data;
    }),
});
