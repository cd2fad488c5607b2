/** Two plugins: a generator, which the rc file uses by its name, and a hook. */

import { defineGenerator, type Plugin } from 'threadkeeper/plugin';
import { z } from 'zod';

/** Uploads a few documents, so that a new service has something to show. The checkpoint keeps a restart from repeating them. */
export const samples = defineGenerator({
  name: 'samples',
  options: z.object({ count: z.number().int() }),
  async *generate({ count }, { checkpoint }) {
    for (let number = Number(checkpoint ?? 0) + 1; number <= count; number += 1) {
      const data = { id: `samples/${number}`, text: `Sample ${number}` };
      yield { events: [{ type: 'upload', partitionkey: 'samples', data }], checkpoint: number };
    }
  },
});

/** Put the call of your paging service here. The tap may be async. */
export const pager: Plugin = {
  name: 'pager',
  apply({ hooks }) {
    hooks.problem.tap(({ pipeline, key, cause }) => console.log(`paged: ${pipeline} ${key}: ${cause}`));
  },
};
