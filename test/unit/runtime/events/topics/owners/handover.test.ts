/** Partitions that move from a running owner to another one. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { FileSystem } from '../../../../../../runtime/kit/files/file-system.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/owners/handover');
const signal = new AbortController().signal;
const SETTINGS = { ...TOPIC_DEFAULTS, partitions: 2, placement: 'modulo' } as const;
/** Without keys: one for each partition. */
const EVENTS = ['a', 'b'].map((id): CloudEvent => ({ specversion: '1.0', source: '/t', type: 't', id }));
let world: EventLogWorld | null = null;

t.after.each(async () => await world?.log.close());

/** Replica 1 has both partitions, until replica 2 is revived. */
async function begin(files: FileSystem) {
  const begun = new EventLogWorld({ files, directory: '/events' });
  world = begun;
  begun.kill(2);
  const topic = await eventually(async () => {
    const opened = await begun.log.openTopic('t', SETTINGS);
    return opened.partitions.every(({ servedBy }) => servedBy === 1) ? opened : null;
  });
  assert.ok(topic);
  await topic.publish(EVENTS, signal);
  return { world: begun, topic };
}

t('requests and events that come while the old owner closes wait for the new one', async () => {
  const files = memoryFileSystem();
  let held: (() => void)[] | null = null;
  const datasync: FileSystem['datasync'] = (fd, done) => {
    if (held === null) files.datasync(fd, done);
    else held.push(() => files.datasync(fd, done));
  };
  const { world, topic } = await begin({ ...files, datasync });
  // These are in the journal, so the close has to sync.
  await topic.publish(EVENTS, signal);
  const syncs: (() => void)[] = [];
  held = syncs;
  world.revive(2);
  await eventually(() => syncs.length > 0);
  const publishing = topic.publish(EVENTS, signal);
  publishing.catch(() => undefined); // awaited below
  const ends = topic.partitions.map((partition) => partition.latestEnd());
  // The owner answers in order, so the question about the partition that leaves would have its answer by now.
  await Promise.race(ends);
  await topic
    .partition(0)
    .offsetAt(0)
    .then(() => nextTurn());
  held = null;
  for (const sync of syncs) sync();
  await Promise.all([publishing, ...ends]);
  assert.equal(world.lines, []);
  assert.equal(await Promise.all(topic.partitions.map((partition) => partition.latestEnd())), [3, 3]);
});

t(
  'a partition that moves while its settings change is closed at the old owner, where Kafka clients could still write',
  async () => {
    const files = memoryFileSystem();
    const open = new Set<number>();
    const { world, topic } = await begin({
      ...files,
      open: (path, mode) => {
        const fd = files.open(path, mode);
        // The owner's journal belongs to no partition, and stays open.
        if (path.startsWith('/events/t/')) open.add(fd);
        return fd;
      },
      close: (fd) => {
        open.delete(fd);
        files.close(fd);
      },
    });
    const commit = world.znodes.commit.bind(world.znodes);
    // The move is decided only after the settings have changed.
    world.znodes.commit = async (ops) => {
      const isMove = ops.some(({ path }) => path === topic.partition(1).path);
      if (isMove) await eventually(() => topic.partition(1).servedBy === null);
      return await commit(ops);
    };
    world.revive(2);
    await world.log.openTopic('t', { ...SETTINGS, retentionMs: 3_600_000 });
    await eventually(() => topic.partitions.some(({ servedBy }) => servedBy === 2));
    assert.is(open.size, 0);
  },
);

t.run();
