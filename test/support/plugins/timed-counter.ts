/** The bench's work, in a handler that counts each key's events in its state. */

import { defineHandler } from 'threadkeeper/plugin';
import { type Job, work } from './timed-handler.ts';

export default defineHandler<undefined, { readonly count: number }>({
  name: 'timed-counter',
  state: true,
  create: () => ({
    async handle({ data }, { state }) {
      await work(data as Job);
      return { state: { count: (state?.count ?? 0) + 1 } };
    },
  }),
});
