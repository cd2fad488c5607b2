/** An event that blocks each process until it loses the partition must come under suspicion, like one that ends it (E358). */

import { Scheduler } from '../../../../../core/events/scheduling/scheduler.ts';
import { SerialQueue } from '../../../../../core/kit/serial-queue.ts';
import { MapZnodes } from '../../../../../runtime/app/testing/map-znodes.ts';
import { CrashGuard } from '../../../../../runtime/events/pipeline/event-path/intake/crash-guard.ts';
import { SYSTEM_SEAMS } from '../../../../../runtime/events/shared/seams.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('pipeline/blocked handlers');

/** Two processes take turns at a partition whose oldest event stays unfinished. */
async function hasSuspectsAfterTurns(blockedMs: number | null): Promise<boolean> {
  const closing = new AbortController();
  const common = {
    znodes: new MapZnodes(),
    path: '/starts',
    soloRuns: new SerialQueue(),
    blocks: { longBlockMs: () => blockedMs },
    subscription: unchecked<never>({}),
    scheduler: new Scheduler(),
    seams: { ...SYSTEM_SEAMS, log: { info() {}, warn() {} } },
    signal: closing.signal,
    onChange() {},
  };
  const [a, b] = [new CrashGuard(common), new CrashGuard(common)];
  const found = { offsets: undefined, oldestIn: () => ['offset 7'] };
  for (const [turn, guard] of [a, b, a].entries()) {
    guard.watch(0, (await guard.recordStart([0], found, { inFlightMax: 10, timeoutMs: 1000 })).get(0));
    if (turn < 2) await guard.dropPartition(0);
  }
  closing.abort();
  return a.isActive;
}

t('a partition that is lost after a long block counts as a crash, and a rebalance does not', async () => {
  assert.equal([await hasSuspectsAfterTurns(20_000), await hasSuspectsAfterTurns(null)], [true, false]);
});

t.run();
