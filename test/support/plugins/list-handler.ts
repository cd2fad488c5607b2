/** A handler whose state is the list of its key's events and timers. `slow` takes a while, and everything fails after `poison`. */

import { setTimeout as delay } from 'node:timers/promises';
import { defineHandler } from 'threadkeeper/plugin';

const validate = (value: unknown) =>
  Array.isArray(value) ? { value: value as unknown[] } : { issues: [{ message: 'expected a list' }] };

export default defineHandler<undefined, unknown[]>({
  name: 'list-handler',
  state: { '~standard': { version: 1, vendor: 'test', validate } },
  create: () => ({
    async handle({ data }, { state = [] }) {
      if (data === 'slow') await delay(100);
      if (state.includes('poison')) throw new Error('the state is poisoned');
      return { state: [...state, data] };
    },
    onTimer: ({ name }, { state = [] }) => ({ state: [...state, `timer ${name}`] }),
  }),
});
