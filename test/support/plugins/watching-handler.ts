/** Replies with the text of the znode that its option names; an event of type `exit` ends its thread once. */

import { defineHandler, fields, text } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'watching',
  options: fields({ path: text('/flag') }),
  create: ({ path }, { watch }) => {
    let flag = 'not read yet';
    watch(path).subscribe(({ data }) => {
      flag = data?.toString() ?? 'absent';
    });
    return {
      handle: ({ type }, { attempt }) => {
        if (type === 'exit' && attempt === 1) process.exit(1);
        return { reply: flag };
      },
    };
  },
});
