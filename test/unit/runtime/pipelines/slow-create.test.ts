/** A `create` that waits for its own app never returns, and holds up the start. */

import { makeStep } from '../../../../runtime/pipelines/base/config/check-pipelines.ts';
import { makeBench } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/pipelines, a slow create');

t('only a create that has not settled is logged', async () => {
  const { context, lines } = makeBench();
  const timers = new Set<() => void>();
  const make = (create: () => Promise<unknown>) =>
    makeStep({ name: 'h', plugin: 'h', options: {}, recipe: { create } }, 'handler', context, (_, onTime) => {
      timers.add(onTime);
      return () => void timers.delete(onTime);
    });
  await Promise.allSettled([make(async () => ({})), make(() => Promise.reject(new Error('down')))]);
  void make(() => new Promise(() => {}));
  for (const onTime of timers) onTime();
  assert.is(lines.length, 1);
  assert.match(lines.join(), /create has not returned.*its own app/);
});

t.run();
