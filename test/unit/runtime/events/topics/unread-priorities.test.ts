import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../core/events/topics/topic-settings.ts';
import { MapZnodes } from '../../../../../runtime/app/testing.ts';
import type { NotingSubscription } from '../../../../../runtime/events/shared/batch-commits.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { EventLogWorld } from '../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/event-log/unread-priorities');
const signal = new AbortController().signal;

t('a member rules out a priority at once for unread events that this process has written without one', async () => {
  const parts = { files: memoryFileSystem(), directory: '/events', znodes: new MapZnodes() };
  let { log } = new EventLogWorld(parts);
  let count = 0;
  const publish = async (more: Partial<CloudEvent> = {}): Promise<void> => {
    const event: CloudEvent = { specversion: '1.0', source: '/t', type: 't', id: String(count++), ...more };
    await (await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 1 })).publish([event], signal);
  };
  await publish();
  await publish();
  await log.close();
  ({ log } = new EventLogWorld(parts));
  await log.openTopic('t');
  const member: NotingSubscription = await log.join('t', 'g', { from: 'start' });
  const afterPull = async (): Promise<unknown> => await member.pull(1).then(() => member.mayHavePriority?.(() => 0));
  try {
    await publish();
    await publish();
    assert.equal([await afterPull(), await afterPull()], [true, false], 'an earlier process has written two');
    await publish({ priority: 1 });
    await publish();
    assert.equal([await afterPull(), await afterPull(), await afterPull()], [true, true, false]);
  } finally {
    await log.close();
  }
});

t.run();
