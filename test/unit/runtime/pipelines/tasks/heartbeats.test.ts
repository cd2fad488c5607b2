/** Whether another process is alive must not depend on how the two wall clocks differ. */

import { SYSTEM_SEAMS } from '../../../../../runtime/events/shared/seams.ts';
import { Heartbeats, heartbeat } from '../../../../../runtime/pipelines/tasks/heartbeats.ts';
import type { TaskIntake } from '../../../../../runtime/pipelines/tasks/task-records.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/tasks/heartbeats');

const HOUR_MS = 3_600_000;

for (const aheadMs of [-HOUR_MS, 0, HOUR_MS])
  t(`a writer whose clock is ${aheadMs} ms ahead is alive until it has been silent for ten seconds`, () => {
    let nowMs = 100 * HOUR_MS;
    let note = heartbeat('alive', 0, nowMs + aheadMs);
    const noteOf = () => (note.type === 'note' && note.expiresMs > nowMs ? note : null);
    const heartbeats = new Heartbeats({
      intake: { store: { noteOf } } as unknown as TaskIntake,
      seams: { ...SYSTEM_SEAMS, clock: { ...SYSTEM_SEAMS.clock, elapsedMs: () => nowMs } },
    });
    const isAliveAfter = (ms: number): boolean => {
      nowMs += ms;
      return heartbeats.isAlive('alive');
    };
    for (let second = 0; second < 30; second += 1) {
      note = heartbeat('alive', 0, nowMs + aheadMs);
      assert.ok(isAliveAfter(1000));
    }
    assert.equal([isAliveAfter(9999), isAliveAfter(1)], [true, false]);
  });

t.run();
