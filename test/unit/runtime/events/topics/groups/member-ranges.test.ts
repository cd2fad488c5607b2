/** A member of the event log hands out a backlog as undecoded ranges, to a subscriber that asks for them. */

import type { Delivery } from '../../../../../../core/events/contracts.ts';
import { countOf } from '../../../../../../core/events/records/event-range.ts';
import { StoredRange } from '../../../../../../core/events/records/stored-range.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import type { NotingSubscription } from '../../../../../../runtime/events/shared/batch-commits.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { completeSubscription } from '../../../../../../runtime/pipelines/base/plugins/complete-propagator.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/event-log/ranges of a member');
const signal = new AbortController().signal;
const EVENT = { specversion: '1.0', source: '/t', type: 't', id: '1' } as const;
let world: EventLogWorld | null = null;

t.after.each(() => world?.log.close());

/** One batch of ten events, of which the eighth can expire. @returns how to join their group */
async function backlog(): Promise<() => NotingSubscription> {
  world = new EventLogWorld({ files: memoryFileSystem(), directory: '/events' });
  const reading = { from: 'start', prefetchBytes: 1 << 20 } as const;
  const topic = await world.log.topic('t', { ...TOPIC_DEFAULTS, partitions: 1 }, reading);
  const expiring = { ...EVENT, expiresat: '2100-01-01T00:00:00Z' };
  await topic.publish(Array(10).fill(EVENT).with(7, expiring), signal);
  return () => topic.subscribe('g');
}

async function pulled(subscription: NotingSubscription, max: number): Promise<readonly Delivery[]> {
  return (await completeSubscription(subscription).pullRanges(max)) ?? [];
}

function shown(deliveries: readonly Delivery[]): string {
  return deliveries.map((one) => (one instanceof StoredRange ? `${one.offset}+${countOf(one)}` : one.offset)).join(' ');
}

t('ranges keep to the size of the pull, and end at an event with its own fate', async () => {
  const member = (await backlog())();
  assert.equal([shown(await pulled(member, 4)), shown(await pulled(member, 99))], ['0+4', '4+3 7 8 9']);
});

t('a part of a range settles exactly its events, and the next member gets the others', async () => {
  const join = await backlog();
  const member = join();
  const [range] = (await pulled(member, 6)) as [StoredRange];
  await member.settle([range.slice(0, 2), range.slice(3, 5)]);
  assert.is(await member.lag?.(), 6);
  await member.close();
  assert.is(shown(await pulled(join(), 99)), '2 5 6 7 8 9');
});

t('a plugin that wraps settle gets no range', async () => {
  const member = (await backlog())();
  const settle = member.settle.bind(member);
  member.settle = (deliveries) => settle(deliveries);
  assert.is(shown(await pulled(member, 3)), '0 1 2');
});

t.run();
