/** One state for each customer: the address, and how many mails went there. It prints the mails instead of sending them. */

import { defineHandler, NonRetryableError } from 'threadkeeper/plugin';
import { z } from 'zod';
import { mail } from './topics.ts';

export default defineHandler({
  name: 'mailer',
  topic: mail,
  state: z.object({ address: z.string(), sent: z.int() }),
  create: () => ({
    handle({ data }, { key, state = { address: `${key}@example.org`, sent: 0 } }) {
      if ('address' in data) return { state: { ...state, address: data.address } };
      // A retry cannot help, so the mail becomes a dead letter at once.
      if (!/@.+\./.test(state.address)) throw new NonRetryableError(`550 no such domain: ${state.address}`);
      console.log(`mail to ${state.address}: ${data.text}`);
      return { state: { ...state, sent: state.sent + 1 } };
    },
  }),
});
