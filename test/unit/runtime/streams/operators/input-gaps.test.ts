/** The processes of a stream share its gaps through a znode (E970). */

import type { RemovedRange } from '../../../../../core/events/progress/removed-offsets.ts';
import type { Znodes } from '../../../../../runtime/events/shared/znodes.ts';
import { InputGaps } from '../../../../../runtime/streams/operators/input-gaps.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('unit/runtime/streams/operators/input-gaps');

function znodesInMemory(): Znodes {
  const values = new Map<string, { data: Uint8Array; version: number }>();
  return {
    read: async (path) => unchecked(values.get(path) ?? null),
    async commit(ops) {
      for (const op of ops) if ('data' in op) values.set(op.path, { data: op.data, version: 0 });
      return 'committed';
    },
  };
}

/** Its topic has no events, so each gap lasts until the time at which it is met. */
async function processOn(znodes: Znodes) {
  const own = { nowMs: 0, removed: [] as RemovedRange[], assignments: new Map<number, number>() };
  const gaps = new InputGaps(
    unchecked({
      config: { name: 'p', storedName: 'p', topic: 'numbers', propagator: { options: {} } },
      round: '',
      aheadMs: 0,
      removed: () => own.removed,
      assignments: () => own.assignments,
      topics: { named: () => ({ propagator: {} }) },
      znodes,
      seams: { clock: { now: () => own.nowMs } },
      signal: new AbortController().signal,
    }),
  );
  await gaps.open();
  const meet = (partition: number, nowMs: number): Promise<void> => {
    own.nowMs = nowMs;
    own.removed = [{ topic: 'numbers', partition, from: 0, end: nowMs }];
    return gaps.remember();
  };
  return { gaps, meet, assignments: own.assignments };
}

t('the next owner of a partition has its gap, also after a later gap in another partition', async () => {
  const znodes = znodesInMemory();
  const [first, next] = [await processOn(znodes), await processOn(znodes)];
  await first.meet(0, 10);
  await first.meet(1, 20);
  assert.not.ok(next.gaps.hasAny);
  next.assignments.set(0, 1);
  assert.ok(next.gaps.hasAny);
  await next.gaps.update();
  assert.equal(next.gaps.of(0), [{ topic: 'numbers', untilMs: 10 }]);
});

t.run();
