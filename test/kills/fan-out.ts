/** An upload that fans out to a child for each chunk. Each child notes its start and its end in a ledger. */

import { appendFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { Plugin } from '../../core/hooks/index.ts';
import { defineWorkflow } from '../../plugins/workflow/index.ts';

const upload = defineWorkflow({
  name: 'upload',
  startOn: 'uploaded',
  run({ data }, { key, call, map }) {
    const embed = (n: number) => call(`embed ${n}`, 'chunks', { type: 'chunk', partitionkey: `${key}/${n}`, data: n });
    return map(data as number[], embed, { concurrency: 10 });
  },
});

const chunk = defineWorkflow({
  name: 'chunk',
  startOn: 'chunk',
  run: ({ data }, { step }) =>
    step('embed', async () => {
      appendFileSync('ledger', `+${data}\n`);
      await delay(20);
      appendFileSync('ledger', `-${data}\n`);
      return data;
    }),
});

export default {
  name: 'fan-out',
  apply(host) {
    for (const plugin of [upload, chunk]) plugin.apply(host);
  },
} satisfies Plugin;
