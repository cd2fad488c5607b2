/**
 * A handler that does what each event's data says: `ok`, `throw`, `hang`, `eat` (memory), `exit`, `nonsense`, `never`
 * (a failure that no attempt can fix), `leak` (8 MiB outside the heap that nobody gives back), `late` (answers after
 * 300 ms), `wait` (for its signal), `deaf` (waits for ever), `stray` (leaves a rejected promise), `nothing` (has no
 * effect). What it handles it counts by key, and shows which threads were at it.
 */

import { setTimeout as wait } from 'node:timers/promises';
import { threadId } from 'node:worker_threads';
import { defineHandler, NonRetryableError } from 'threadkeeper/plugin';

const leaked: Buffer[] = [];
const NEVER = new Int32Array(new SharedArrayBuffer(4));
/** Ids of events that were answered late; seen by tests that run the handler inline. */
export const lateAnswers: string[] = [];

function doAs(order: unknown): unknown {
  switch (order) {
    case 'throw':
      throw new RangeError('told to throw');
    case 'hang':
      // An endless loop that leaves the processor to others.
      for (;;) Atomics.wait(NEVER, 0, 0, 10);
    case 'eat': {
      const eaten: unknown[] = [];
      // Bit by bit, as leaks go. Memory that runs out inside one built-in call may end the whole process.
      for (;;) eaten.push({ eaten: [eaten.length] });
    }
    case 'exit':
      process.exit(7);
      break;
    case 'never':
      throw new NonRetryableError('told never to do it');
    case 'leak':
      leaked.push(Buffer.alloc(8 * 1024 * 1024, 1));
      return undefined;
    case 'stray':
      void Promise.reject(new Error('forgotten'));
      return undefined;
    case 'nothing':
      return {};
    case 'nonsense':
      return { znodes: [{ type: 'put', path: 'no-slash', data: '' }] };
    default:
      return undefined;
  }
}

export default defineHandler({
  name: 'faulty',
  create: (_options, { pipeline }) => ({
    async handle(event, { signal }) {
      const told = event.data as { readonly do?: string };
      if (told.do === 'wait') await wait(60_000, undefined, { signal });
      if (told.do === 'deaf') await new Promise(() => {});
      if (told.do === 'late') {
        await wait(300);
        lateAnswers.push(event.id);
      }
      const wrong = doAs(told.do) as Record<string, never> | undefined;
      if (wrong !== undefined) return wrong;
      const field = event.partitionkey ?? 'none';
      return {
        znodes: [
          { type: 'combine', path: `/handled/${pipeline}`, fields: { [field]: { by: 'sum', value: 1 } } },
          { type: 'put', path: `/last/${pipeline}`, data: event.id },
          { type: 'put', path: `/threads/${pipeline}/${threadId}`, data: event.id },
        ],
      };
    },
  }),
});
