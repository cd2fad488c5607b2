/** The sweep of barred keys, with the cancels of an emptied queue waiting in the backlog. */

import { TaskBars } from '../../../../../../runtime/pipelines/keys/unhandled/task-bars.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { unchecked } from '../../../../../support/unchecked.ts';

const t = suite('runtime/pipelines/keys/unhandled/task-bars');

t('a sweep checks a share of the barred keys, and frees only those whose cancels have vanished', () => {
  const cancelled = new Set(Array.from({ length: 1000 }, (_, number) => `k${number}`));
  const intake = { loads: 0, store: { mirror: { attempt: (step: () => unknown) => step() } } };
  const bars = new TaskBars(unchecked({ intake, stopsTasks: () => true, signal: new AbortController().signal }));
  let checks = 0;
  bars.unhandled.forgetRead = () => {};
  bars.hasFound = (key) => {
    checks += 1;
    return cancelled.has(key);
  };
  for (const key of cancelled) assert.ok(bars.has(key));
  cancelled.delete('k999');
  checks = 0;
  for (let ms = 0; ms < 5000; ms += 1000) bars.step({ elapsedMs: ms, wallMs: ms });
  assert.equal([checks, [...bars.changed]], [1000, ['k999']]);
});

t.run();
