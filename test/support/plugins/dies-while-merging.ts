/** Kills its process once the queries have got some hundred events, while the transactions of several pipelines are open. */

import { definePlugin } from 'threadkeeper/plugin';

export default definePlugin({
  name: 'dies-while-merging',
  apply({ hooks }) {
    let left = 500;
    hooks.handling.tap((events, { pipeline }) => {
      if (/^q\d/.test(pipeline)) left -= events.length;
      if (left <= 0) setTimeout(() => process.kill(process.pid, 'SIGKILL'), 1);
    });
  },
});
