/** A handler that counts each user's uploads, and passes on those within the quota. */

import { defineHandler } from 'threadkeeper/plugin';
import { z } from 'zod';
import { accepted, DEFAULTS, settings, uploads } from './model.ts';

export const quota = defineHandler({
  name: 'quota',
  topic: uploads,
  state: z.number(),
  create(_, { watch }) {
    let current = DEFAULTS;
    watch(settings).subscribe((value) => (current = value));
    return {
      handle({ data }, { state: used = 0 }) {
        if (used >= current.quota) return { reply: { isAccepted: false } };
        const event = { type: 'accepted', partitionkey: data.id, data };
        return { state: used + 1, events: [{ topic: accepted, event }], reply: { isAccepted: true } };
      },
    };
  },
});
