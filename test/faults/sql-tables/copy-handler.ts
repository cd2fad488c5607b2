/** Keeps each key's last value as its state. */

import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'copy',
  topic: 'items',
  state: true,
  create: () => ({ handle: ({ data }) => ({ state: data ?? null }) }),
});
