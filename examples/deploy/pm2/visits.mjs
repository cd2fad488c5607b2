import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'visits',
  state: true,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: state + 1, reply: state + 1 }) }),
});
