/** An event's data is the `tasks` of its result, and a task's name says what it does. The state has each task's outcome. */

import { setTimeout as pause } from 'node:timers/promises';
import { threadId } from 'node:worker_threads';
import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler<undefined, Record<string, unknown>>({
  name: 'tasks',
  tasks: true,
  entries: true,
  concurrency: 20,
  create: () => ({
    handle({ type, data }) {
      if (type === 'exit') return pause(1).then(() => process.exit(1));
      return type === 'go' ? { entries: { go: true } } : { tasks: data, entries: { thread: threadId } };
    },
    async runTask({ name }, { signal, entries, checkpoint, resumed, attempt, id }) {
      if (name === 'exit') process.exit(1);
      if (name === 'large') return 'é'.repeat(4_000_000);
      if (name !== 'wait') return (await entries.get('thread')) === threadId;
      await checkpoint(id);
      while (!(await entries.get('go'))) await pause(20, undefined, { signal });
      return `attempt ${attempt}${resumed === id ? ', resumed' : ''}`;
    },
    onTask: ({ name, result, error }, { state }) => ({
      state: { ...state, [name]: error?.code ?? (name === 'large' ? String(result).length : result) },
    }),
  }),
});
