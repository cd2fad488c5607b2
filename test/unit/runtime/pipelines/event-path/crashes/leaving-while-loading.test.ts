/** A partition that leaves while it loads is no crash for its next owner (E87). The test plays the group. */

import type { Subscription } from '../../../../../../core/hooks/steps.ts';
import { PathRig } from '../../../../../support/path-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipeline/leaving while loading');
const STARTS = '/threadkeeper/pipelines/p/starts';

/** A member without partitions. Partition 0 has a backlog that is never delivered. */
async function member() {
  const assignments = new Map<number, number>();
  const listeners = new Set<() => void>();
  const gates = { offsets: Promise.resolve(), record: Promise.resolve() };
  let finish = async (_partition: number): Promise<void> => {};
  let count = 0;
  const members: Partial<Subscription> = {
    assignments: () => assignments,
    onAssigned: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    offsetsOf: () => gates.offsets.then(() => ({ unsettled: 0, next: 0, end: 5, topicId: 'in' })),
    handovers: { onLeaving: (given) => (finish = given), restart() {}, notice: () => null },
  };
  const rig = await PathRig.start({ handler: () => ({}), onSubscribed: (one) => void Object.assign(one, members) });
  rig.znodes.beforeCommit = () => gates.record;
  const settle = () => rig.clock.advance(0);
  const tell = async (): Promise<void> => {
    for (const listener of listeners) listener();
    await settle();
  };
  const starts = () => (rig.znodes.json(STARTS) as { starts?: number }[] | null)?.[0]?.starts ?? 0;
  const revoke = () => (assignments.delete(0) ? tell() : settle());
  return {
    rig,
    starts,
    revoke,
    grant: () => {
      assignments.set(0, ++count);
      return tell();
    },
    /** @returns the starts that the next owner finds */
    handOver: async (): Promise<number> => {
      await finish(0);
      const found = starts();
      await revoke();
      return found;
    },
    /** @returns a function that lets the load continue */
    hold: (step: keyof typeof gates) => {
      let open = (): void => {};
      gates[step] = new Promise((resolve) => (open = resolve));
      return () => settle().then(open).then(settle);
    },
  };
}

t.after.each(() => PathRig.closeAll());

t('a handover during the write of a start clears it before the next owner reads', async () => {
  const { rig, hold, grant, handOver, starts } = await member();
  const open = hold('record');
  await grant();
  const [found] = await Promise.all([handOver(), open()]);
  assert.equal([found, starts()], [0, 0]);
  assert.is(rig.znodes.history.get(STARTS)?.length, 2, 'it was recorded once, and cleared');
  await grant();
  assert.is(starts(), 1, 'it loads again when it comes back');
});

t('a revocation without a handover clears it too', async () => {
  const { hold, grant, revoke, starts } = await member();
  const open = hold('record');
  await grant();
  await revoke();
  await open();
  assert.is(starts(), 0);
});

for (const leave of ['handOver', 'revoke'] as const) {
  t(`nothing is recorded for a partition that has left earlier in its load: ${leave}`, async () => {
    const group = await member();
    const open = group.hold('offsets');
    await group.grant();
    await group[leave]();
    await open();
    assert.is(group.rig.znodes.text(STARTS), null);
  });
}

t('a crash still counts', async () => {
  const { rig, grant, starts } = await member();
  await grant();
  await rig.restart();
  assert.is(starts(), 2);
});

t.run();
