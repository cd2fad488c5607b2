import { TOPIC_DEFAULTS } from '../../../../core/events/topics/topic-settings.ts';
import type { TransactionPart } from '../../../../core/hooks/steps.ts';
import { MapZnodes, VirtualClock } from '../../../../runtime/app/testing.ts';
import { MemoryEventLog } from '../../../../runtime/testing/memory-event-log.ts';
import { ModelTopic } from '../../../../runtime/testing/model-topic.ts';
import { CHECKS } from '../../../../runtime/testing/propagator-checks.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/model-topic');
const never = new AbortController().signal;

function eventOf(id: string) {
  return { specversion: '1.0', id, source: '/test', type: 'order', time: '2024-01-01T00:00:00Z' } as const;
}

for (const fault of ['request lost', 'reply lost'] as const) {
  t(`a publish whose ${fault.replace(' lost', '')} is lost leaves each event once`, async () => {
    const znodes = new MapZnodes();
    const pauses: number[] = [];
    const clock = { wait: async (ms: number) => void pauses.push(ms) };
    const topic = new ModelTopic({ topic: 'orders', znodes, partitions: 3, time: { clock, random: () => 0 } });
    znodes.faultOf = (commit) => (commit <= 2 ? fault : 'none');
    await topic.publish([eventOf('a'), eventOf('b'), eventOf('c')], never);
    await topic.publish([eventOf('d')], never);
    const ids = topic.disk.flat().map(({ id }) => id);
    assert.equal(ids.toSorted(), ['a', 'b', 'c', 'd']);
    const visible = [0, 1, 2].reduce((sum, partition) => sum + topic.highWater(partition), 0);
    assert.is(visible, 4);
    // After a lost reply there is no pause, because the transaction was applied.
    assert.equal(pauses, fault === 'request lost' ? [10, 20] : []);
  });
}

t('a concurrent change to a partition costs a retry, but no event', async () => {
  const znodes = new MapZnodes();
  const topic = new ModelTopic({ topic: 'orders', znodes });
  let disturbed = 0;
  znodes.beforeCommit = () => {
    if (disturbed === 3) return;
    disturbed += 1;
    topic.disturb();
  };
  await topic.publish([eventOf('a')], never);
  assert.is(disturbed, 3);
  assert.equal([topic.highWater(0), topic.disk[0]?.length], [1, 1]);
});

t('more events than eventsMax are refused', async () => {
  const topic = new ModelTopic({ topic: 'orders', znodes: new MapZnodes(), eventsMax: 2 });
  await topic.publish([eventOf('a'), eventOf('b')], never);
  await assert.rejects(topic.publish([eventOf('c')], never), /is full: it keeps 2 events in memory/);
});

t('what is kept behind one unsettled event does not grow with the events that pass it', async () => {
  const znodes = new MapZnodes();
  const topic = new ModelTopic({ topic: 'orders', znodes });
  await topic.publish(
    Array.from({ length: 1000 }, (_, index) => eventOf(`${index}`)),
    never,
  );
  const group = topic.subscribe('g');
  const [, ...others] = (await group.pull(1000)) ?? [];
  for (const one of others) await group.settle([one]);
  assert.equal([znodes.json('/model/groups/g/orders/0'), group.lag()], [{ offset: 0, beyond: [[1, 1000]] }, 1]);
});

t('a member hears of new assignments until it stops listening', () => {
  const group = new ModelTopic({ topic: 'orders', znodes: new MapZnodes() }).subscribe('g');
  const seen: unknown[] = [];
  const stop = group.onAssigned(() => seen.push(group.assignments().get(0)));
  group.redeliver();
  stop();
  group.redeliver();
  assert.equal(seen, [2]);
});

for (const [name, check] of Object.entries(CHECKS)) {
  t(`the log of test topologies passes the check of propagators: ${name}`, async () => {
    const znodes = new MapZnodes();
    const log = new MemoryEventLog(znodes, new VirtualClock());
    const apply = async ({ ops }: TransactionPart) => assert.is(await znodes.commit(ops), 'committed');
    await check({
      open: () => log.topic('checks', { ...TOPIC_DEFAULTS, partitions: 3 }, { from: 'start' }),
      apply,
      commit: (part) => apply(part).then(() => part.committed()),
    });
  });
}

t.run();
