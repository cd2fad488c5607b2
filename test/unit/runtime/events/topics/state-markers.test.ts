/** Markers in a state topic share the sync of the next batch, and never keep a reader waiting. */

import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../core/events/topics/topic-settings.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { FileSystem } from '../../../../../runtime/kit/files/file-system.ts';
import { VirtualClock } from '../../../../../runtime/testing/virtual-clock.ts';
import { EventLogWorld } from '../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/events/topics/state markers');
const EVENT: CloudEvent = { specversion: '1.0', id: '1', source: '/test', type: 'state', partitionkey: 'ada' };

async function open(name: string) {
  const disk = memoryFileSystem();
  const counts = { syncs: 0 };
  const files: FileSystem = {
    ...disk,
    datasync(...args) {
      counts.syncs += 1;
      disk.datasync(...args);
    },
  };
  const clock = new VirtualClock();
  const { log, znodes } = new EventLogWorld({ files, directory: '/events', clock });
  const topic = await log.openTopic(name, { ...TOPIC_DEFAULTS, partitions: 1 });
  const partition = topic.partition(0);
  await partition.visibleEnd();
  const commit = async (to = topic): Promise<void> => {
    const part = await to.prepare([EVENT], new AbortController().signal);
    assert.is(await znodes.commit(part.ops), 'committed');
    part.committed();
  };
  return { log, partition, clock, counts, commit };
}

t('transactions in a row take one sync each, and a reader that asks for the end sees them all', async () => {
  const { log, partition, counts, commit } = await open('carts.state');
  for (let count = 0; count < 10; count += 1) await commit();
  assert.is(counts.syncs, 10);
  assert.is(await partition.visibleEnd(), 20);
  await log.close();
});

t('without another batch, the marker follows after a pause, or when the log closes', async () => {
  const { log, partition, clock, counts, commit } = await open('carts.state');
  await commit();
  await clock.advance(25);
  await partition.until(() => partition.highWater === 2);
  await commit();
  await log.close();
  assert.is(counts.syncs, 4);
});

t('it goes along with the marker of another topic, without the pause', async () => {
  const { log, partition, commit } = await open('carts.state');
  const orders = await log.openTopic('orders', { ...TOPIC_DEFAULTS, partitions: 1 });
  await commit();
  await commit(orders);
  await partition.until(() => partition.highWater === 2);
  await log.close();
});

t('in any other topic, the marker does not wait', async () => {
  const { log, partition, commit } = await open('orders');
  await commit();
  await partition.until(() => partition.highWater === 2);
  assert.is(partition.highWater, 2);
  await log.close();
});

t.run();
