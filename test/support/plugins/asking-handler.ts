/** `ask` sends a typed request to the key in its data. That key streams 1, waits for `go`, streams 2, and then replies. */

import { setTimeout as pause } from 'node:timers/promises';
import { defineHandler, defineTopic } from 'threadkeeper/plugin';

const jobs = defineTopic('jobs', {
  '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) },
});

export default defineHandler<undefined, unknown>({
  name: 'asking',
  tasks: true,
  entries: true,
  concurrency: 20,
  create: () => ({
    handle({ type, data, partitionkey = '' }, { replyLater }) {
      if (type === 'go') return { entries: { go: true } };
      if (type === 'work') return { state: replyLater(), tasks: { work: { data } } };
      const event = { type: 'work', partitionkey: String(data), data: partitionkey };
      return { tasks: { ask: { request: { topic: jobs, event } } } };
    },
    async runTask({ data }, { signal, entries, write }) {
      write(1);
      while (!(await entries.get('go'))) await pause(50, undefined, { signal });
      write(2);
      return `for ${data}`;
    },
    onTask: ({ name, result, error }, { state }) =>
      name === 'ask' ? { state: result ?? error?.message } : { replies: [{ to: String(state), reply: result }] },
  }),
});
