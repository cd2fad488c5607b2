/** A handover waits while a call is unannounced (E351), so that must last until the note is really committed. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { SYSTEM_SEAMS } from '../../../../../runtime/events/shared/seams.ts';
import type { Commit } from '../../../../../runtime/pipelines/event-path/commit/commit.ts';
import { LingeringCalls } from '../../../../../runtime/pipelines/sink/lingering-calls.ts';
import type { TaskIntake } from '../../../../../runtime/pipelines/tasks/task-records.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/sink/lingering calls');

/** Announces a call. No time passes, so only `settle` lets it continue. */
function announce(isRunning: () => boolean) {
  const commits: Commit[] = [];
  const calls = new LingeringCalls({
    intake: { pipeline: 'p' } as TaskIntake,
    commits: { add: (commit) => void commits.push(commit) },
    seams: { ...SYSTEM_SEAMS, clock: { ...SYSTEM_SEAMS.clock, wait: async () => {} } },
    signal: new AbortController().signal,
    onChange() {},
  });
  void calls.announce({ ref: 'event "a"', home: 0 }, isRunning);
  /** @returns how many calls are unannounced afterwards */
  return async function settle(isCommitted: boolean): Promise<number> {
    commits.shift()?.onSettled?.(isCommitted);
    await nextTurn();
    return calls.unannounced;
  };
}

t('a call stays unannounced while its note is refused', async () => {
  const settle = announce(() => true);
  assert.equal([await settle(false), await settle(false), await settle(true)], [1, 1, 0]);
});

t('a call that has returned no longer waits for its refused note', async () => {
  let isRunning = true;
  const settle = announce(() => isRunning);
  assert.is(await settle(false), 1);
  isRunning = false;
  assert.is(await settle(false), 0);
});

t.run();
