/** Counts the events of each key, and replies from a timer. The type of an event says how it fails, and its data how `onFailure` does. */

import { defineHandler } from 'threadkeeper/plugin';

function misbehave(how: unknown, signal: AbortSignal, more = ''): Promise<never> | undefined {
  if (how === 'throw') throw new Error(`it threw${more}`);
  if (how === 'exit') process.exit(1);
  while (how === 'block');
  if (how !== 'hang') return undefined;
  return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
}

export default defineHandler<undefined, number>({
  name: 'patient',
  state: true,
  failures: true,
  create: () => ({
    async handle({ type }, { state = 0, replyLater, signal }) {
      await misbehave(type, signal);
      return { state: state + 1, timers: { [`reply ${state}`]: { afterMs: 20, data: [replyLater(), state + 1] } } };
    },
    onTimer: ({ data }) => {
      const [to, reply] = data as [string, string];
      return { replies: [{ to, reply }] };
    },
    async onFailure({ event, error }, { signal }) {
      await misbehave(event?.data, signal, ' again');
      return { handled: true, reply: error.message };
    },
  }),
});
