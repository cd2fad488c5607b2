/** Prints each call. The event `huge` ends the whole process, as the kernel's out-of-memory killer would. */

import { writeSync } from 'node:fs';
import { defineHandler } from '../../../core/hooks/define.ts';

export default defineHandler({
  name: 'process-ending',
  create: () => ({
    handle({ id }, { attempt }) {
      writeSync(1, `call ${id} ${attempt}\n`);
      if (id === 'huge') process.kill(process.pid, 'SIGKILL');
    },
  }),
});
