/** Logs on which thread it is created, called and closed. An event of the type `exit` ends the thread. */

import { threadId } from 'node:worker_threads';
import { defineHandler } from '../../../core/hooks/define.ts';

let created = 0;

export default defineHandler({
  name: 'idle',
  create(_, { log, pipeline }) {
    created += 1;
    if (pipeline === 'broken' || (pipeline === 'loner' && created > 1)) throw new Error(`${pipeline} cannot load`);
    const note = (what: string): void => log.info(`${what} ${pipeline} on ${threadId}`);
    note('created');
    return {
      handle: ({ type }) => (type === 'exit' ? process.exit(1) : note('called')),
      close: () => note('closed'),
    };
  },
});
