/** The short form of `npm run soak -- tasks`, and proof that its model finds what it is meant to find. */

import { TasksModel } from '../kills/tasks-model.ts';
import { tasksRun } from '../kills/tasks-run.ts';
import type { CallLine } from '../support/plugins/task-work.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('faults/tasks');

t(
  'through a reload, and kills of a thread and the process, each task has one outcome, and entries and labels are exact',
  async () => {
    const { faults } = await tasksRun({
      over: 'log',
      seed: 1,
      events: 96,
      keys: 8,
      kills: { process: 1, handler: 1, reload: 1 },
    });
    assert.equal(faults, []);
  },
);

t('the model finds a second outcome, an early start, an overlap, a result after an abort, and a repeated task', () => {
  const faultsOf = (ends: string[], calls: Partial<CallLine>[]): string => {
    const [model, start] = [new TasksModel(), { n: 8, nonce: 'committed' }];
    for (const what of ['started', ...ends]) model.takeStep('k', { ...start, what, result: 'a' });
    for (const call of calls)
      model.takeCall({ ...start, what: 'begun', call: 'a', pid: 1, mayBeUndone: false, ...call });
    return [...model.faultsOf(8)].join();
  };
  assert.is(faultsOf(['done'], [{}, { what: 'returned' }]), '');
  assert.match(faultsOf(['done', 'done'], []), 'not a start and its outcome');
  assert.match(faultsOf(['cancelled'], []), 'has ended as cancelled');
  assert.match(faultsOf(['done'], [{ nonce: 'other' }]), 'without a commit');
  assert.match(faultsOf(['done'], [{}, { call: 'b' }, { what: 'late' }]), 'twice at once');
  assert.match(faultsOf(['done'], [{}, { what: 'aborted' }]), 'aborted call');
  assert.match(faultsOf(['done'], [{}, { what: 'returned' }, { call: 'b', pid: 2 }]), 'has run again');
});

t.run();
