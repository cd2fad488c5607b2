/** The compiler checks these handlers. */

import { defineHandler, type Task } from '../../../../core/hooks/index.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('core/hooks/task types');

t('onTask gets the types of runTask, and a setting has to match them', () => {
  const runTask = async ({ data }: Task<{ urls: string[] }>) => data.urls.length;
  const plugins = [
    defineHandler({
      name: 'right',
      tasks: true,
      create: () => ({
        handle: ({ type }) =>
          type === 'stop' ? { tasks: { load: null } } : { tasks: { [type]: { data: { urls: ['a'] } } } },
        async runTask({ data }: Task<{ urls: string[] }>, { attempt }) {
          return data.urls.length + attempt;
        },
        onTask: ({ data, result, error }) => ({ state: error ? error.isUncertain : result.toFixed(data.urls.length) }),
      }),
    }),
    // @ts-expect-error: the data has another type
    defineHandler({
      name: 'wrong',
      tasks: true,
      create: () => ({ runTask, handle: () => ({ tasks: { load: { data: { urls: 1 } } } }) }),
    }),
    defineHandler({ name: 'undeclared', create: () => ({ handle: () => ({ reply: 1, tasks: ['wash', 'dry'] }) }) }),
  ];
  assert.is(plugins.length, 3);
});

t.run();
