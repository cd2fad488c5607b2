/** Which moment answers a call under `backup.acknowledge`. */

import { WaitingCalls } from '../../../../../../runtime/app/data/continuous-backup/waiting-calls.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('backup/waiting calls');
const HOUR_MS = 3_600_000;

t('a moment that was begun before a call does not answer it, and any later one does', async () => {
  const calls = new WaitingCalls(() => null);
  const early = calls.wait(HOUR_MS);
  const onSafe = calls.beginMoment();
  const late = calls.wait(HOUR_MS);
  onSafe();
  await early;
  assert.equal([calls.count, calls.wanted.aborted], [1, true]);
  calls.beginMoment(); // it fails
  calls.beginMoment()();
  await late;
  assert.equal([calls.count, calls.wanted.aborted], [0, false]);
});

t('a timeout and the end reject with an unknown outcome and the cause', async () => {
  const calls = new WaitingCalls(() => '503 SlowDown');
  await assert.rejects(calls.wait(0), /outcome is unknown.*in time \(503 SlowDown\)/);
  const waiting = calls.wait(HOUR_MS);
  calls.close();
  await assert.rejects(waiting, /outcome is unknown: the process has stopped/);
  await assert.rejects(calls.wait(HOUR_MS), /outcome is unknown: the process has stopped/);
});

t.run();
