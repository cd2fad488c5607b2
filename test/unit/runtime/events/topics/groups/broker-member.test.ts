/** A member of a group whose partitions a broker elsewhere assigns; the broker is played by the test. */

import type { BrokerMembership } from '../../../../../../core/hooks/steps.ts';
import { MapZnodes, VirtualClock } from '../../../../../../runtime/app/testing.ts';
import type { NotingSubscription } from '../../../../../../runtime/events/shared/batch-commits.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { openBrokerGroups } from '../../../../../../runtime/events/topics/groups/broker-member.ts';
import { NEVER } from '../../../../../../runtime/kit/shared-abort.ts';
import { withChildren } from '../../../../../support/map-tree.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/broker member');

const eventAt = (offset: number) => ({
  offset,
  event: { specversion: '1.0', source: '/t', type: 't', id: `${offset}` } as const,
});

const MEMBERSHIP: BrokerMembership = {
  broker: () => 'elsewhere',
  topic: 'orders',
  group: 'billing',
  setElsewhere: async () => new Map(),
  confirm: async () => undefined,
  begin: async () => new Map([[0, 0]]),
  ends: async () => new Map([[0, 6]]),
  onCommitted: () => undefined,
  onClose: async () => undefined,
};

t('the lag counts unsettled events, and no ends of transactions once they are passed', async () => {
  const member = openBrokerGroups(withChildren(new MapZnodes()), SYSTEM_SEAMS, NEVER).join(MEMBERSHIP);
  await member.assign([0]);
  assert.is(await member.lag?.(), 6, 'before they are read, all offsets count');
  member.offer({ partition: 0, from: 0, events: [eventAt(0), eventAt(2)], next: 4 });
  const deliveries = (await member.pull(10)) ?? [];
  assert.is(await member.lag?.(), 2 + 2);
  await member.settle(deliveries.slice(1));
  assert.is(await member.lag?.(), 1 + 2);
  await member.settle(deliveries);
  assert.is(await member.lag?.(), 2);
  await member.close();
});

t('a member waits until another one in the same process has finished its work on the partition', async () => {
  const clock = new VirtualClock();
  const groups = openBrokerGroups(withChildren(new MapZnodes()), { ...SYSTEM_SEAMS, clock }, NEVER);
  const [first, second] = [groups.join(MEMBERSHIP), groups.join(MEMBERSHIP)];
  await first.assign([0]);
  first.offer({ partition: 0, from: 0, events: [eventAt(0)], next: 1 });
  const running = (await first.pull(10)) ?? [];
  first.handovers?.onLeaving(async () => {
    await clock.wait(30_000, NEVER);
    await first.settle(running);
  });
  const handedOver = Promise.all([first.assign([]), second.assign([0])]);
  await clock.advance(29_000);
  assert.equal([...second.wanted()], []);
  await clock.advance(2000);
  await handedOver;
  assert.equal([...second.wanted()], [[0, 1]]);
  await Promise.all([first.close(), second.close()]);
});

t('a partition that no member has taken yet has the position at which its first member will begin', async () => {
  const member = openBrokerGroups(withChildren(new MapZnodes()), SYSTEM_SEAMS, NEVER).join({
    ...MEMBERSHIP,
    setElsewhere: async () => new Map([[1, 4]]),
    begin: async (partitions) => new Map(partitions.map((one) => [one, 2])),
  });
  await member.assign([]);
  const subscription: NotingSubscription = member;
  const positions = await Promise.all([0, 1].map((partition) => subscription.positionOf?.(partition)));
  assert.equal(
    positions.map((position) => position?.offset),
    [2, 4],
  );
  await member.close();
});

t('a process warns only if none of its groups gives it a partition', async () => {
  const warnings: string[] = [];
  const log = { info() {}, warn: (text: string) => void warnings.push(text) };
  const groups = openBrokerGroups(withChildren(new MapZnodes()), { ...SYSTEM_SEAMS, log }, NEVER);
  const [billing, mail] = [groups.join(MEMBERSHIP), groups.join({ ...MEMBERSHIP, group: 'mail' })];
  for (const member of [billing, mail]) member.handovers?.onLeaving(async () => {});
  await billing.assign([]);
  await mail.assign([0]);
  assert.equal([warnings, billing.handovers?.notice()], [[], null]);
  await mail.assign([]);
  assert.is(warnings.length, 1);
  assert.match(String(billing.handovers?.notice()), /no partition of topic orders, so it gets no work/);
  await Promise.all([billing.close(), mail.close()]);
});

t.run();
