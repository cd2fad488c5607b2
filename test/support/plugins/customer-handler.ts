/** Keeps each event's data in its key's state, and takes the path that the event's type names. */

import { setTimeout as pause } from 'node:timers/promises';
import { defineHandler, NonRetryableError, RetryLaterError } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'customer',
  state: true,
  create: () => ({
    async handle({ type, data, partitionkey = '' }, { state = [], signal }) {
      if (type === 'fail') throw new NonRetryableError('it fails');
      if (type === 'retry') throw new RetryLaterError('not now', 3_600_000);
      // It returns a result although it was aborted.
      if (type === 'hang') await pause(3_600_000, undefined, { signal }).catch(() => {});
      return {
        state: [...(state as unknown[]), data].slice(-3),
        timers: { idle: { afterMs: type === 'loop' ? 0 : 3_600_000, data } },
        events: type === 'mail' ? [{ topic: 'mails', event: { type: 'sent', partitionkey, data } }] : [],
        reply: data,
      };
    },
    onTimer: ({ name, data }) => (data === 'loop' ? { timers: { [name]: { afterMs: 0, data } } } : {}),
  }),
});
