/** Kills its process once the merges have yielded some hundred events, while the transactions of several pipelines are open. */

import { definePlugin } from 'threadkeeper/plugin';

export default definePlugin({
  name: 'dies-while-merging',
  apply({ hooks }) {
    let left = 500;
    hooks.generated.tap((events, { pipeline }) => {
      if (pipeline !== 'source') left -= events.length;
      if (left <= 0) setTimeout(() => process.kill(process.pid, 'SIGKILL'), 1);
      return events;
    });
  },
});
