/** A handler that greets the subject of each event in a znode. Run by `07-reload.ts`. */

import { defineHandler, fields, text } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'greeter',
  options: fields({ greeting: text('hello') }),
  create: ({ greeting }) => ({
    // A handler returns its effects as data, and the runtime applies them exactly once, together with those of other events.
    handle({ subject }) {
      if (subject === undefined) throw new Error('nobody to greet');
      return { znodes: [{ type: 'put', path: `/greetings/${subject}`, data: `${greeting}, ${subject}` }] };
    },
  }),
});
