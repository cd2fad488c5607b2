/** Our handler in the `keys` benchmark. */

import { defineHandler } from 'threadkeeper/plugin';
import { add, type Command, type Counter, onFired, progress } from './work.ts';

export default defineHandler<undefined, Counter>({
  name: 'counter',
  state: true,
  create: () => ({
    handle({ data }, { state }) {
      const command = data as Command;
      if (command.report) return { reply: progress(command) };
      if (command.forward) {
        const events = command.forward.map((next) => ({ type: 'command', partitionkey: next.key, data: next }));
        return { events: events.map((event) => ({ topic: 'commands', event })) };
      }
      const next = add(state, command);
      if (command.dueMs !== undefined) return { state: next, timers: { due: { at: command.dueMs } } };
      return { state: next, reply: next.sum };
    },
    onTimer: ({ atMs }) => onFired(atMs),
  }),
});
