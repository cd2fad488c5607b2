/** An event that blocks each process until it loses the partition must come under suspicion, like one that ends it (E358). */

import { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import { SYSTEM_SEAMS } from '../../../../runtime/events/shared/seams.ts';
import { CrashGuard } from '../../../../runtime/pipelines/event-path/crashes/crash-guard.ts';
import { EventSuspects } from '../../../../runtime/pipelines/event-path/crashes/event-suspects.ts';
import { MapZnodes } from '../../../../runtime/testing/map-znodes.ts';
import { VirtualClock } from '../../../../runtime/testing/virtual-clock.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('pipeline/blocked handlers');

const DELIVERY = { topic: 'in', partition: 0, offset: 7, key: 'ada', event: { type: 'report' } };

/**
 * Two processes take turns at a partition whose oldest event stays unfinished. Each notices its loss only after the other has started.
 * @returns why the event was given up; null if it still runs after ten turns
 */
async function playTurns(blockedMs: number | null): Promise<string | null> {
  const closing = new AbortController();
  const clock = new VirtualClock();
  const common = {
    znodes: new MapZnodes(),
    path: '/starts',
    blocks: { longBlockMs: () => blockedMs },
    subscription: unchecked<never>({}),
    scheduler: new Scheduler(),
    seams: { ...SYSTEM_SEAMS, clock, log: { info() {}, warn() {} } },
    signal: closing.signal,
  };
  const guardOf = () => new EventSuspects({ ...common, crashGuard: new CrashGuard(common.seams), onChange() {} });
  const found = { offsets: undefined, oldestIn: () => ['offset 7'] };
  try {
    for (
      let [turn, owner, before] = [0, guardOf(), guardOf()];
      turn < 10;
      [turn, owner, before] = [turn + 1, before, owner]
    ) {
      owner.watch(0, (await owner.recordStart([0], found, { inFlightMax: 10, timeoutMs: 1000 })).get(0));
      const verdict = owner.check(new PendingEvent(0, unchecked(DELIVERY)));
      if (typeof verdict !== 'string') return verdict.message;
      if (verdict === 'wait') await clock.advance(2000);
      before.step();
      await before.dropPartition(0);
      await clock.advance(0);
    }
    return null;
  } finally {
    closing.abort();
  }
}

t('an event that blocks each process until it loses the partition is given up, with that reason', async () => {
  assert.match(String(await playTurns(20_000)), /2 times .* was blocked/);
});

t('rebalances do not count against an event', async () => {
  assert.is(await playTurns(null), null);
});

t.run();
