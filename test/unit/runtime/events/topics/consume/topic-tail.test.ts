/**
 * A topic as a viewer sees it: from a position, in order, up to now or beyond, even if parts are unreadable.
 */
import { join } from 'node:path';
import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import {
  TAIL_LAST_MAX,
  type TailOptions,
  tailTopic,
} from '../../../../../../runtime/events/topics/consume/topic-tail.ts';
import type { TopicLog } from '../../../../../../runtime/events/topics/topic-log.ts';
import { nodeFileSystem } from '../../../../../../runtime/kit/files/file-system.ts';
import { damageLog } from '../../../../../support/damaged-log.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const tailing = suite('runtime/event-log/topic-tail');
const forever = new AbortController().signal;
let world: EventLogWorld;

tailing.before.each(() => {
  world = new EventLogWorld({ files: memoryFileSystem(), directory: '/events' });
});
tailing.after.each(async () => {
  await world.log.close();
});

function event(id: string, partitionkey = 'k', data: unknown = id): CloudEvent {
  return { specversion: '1.0', source: '/t', type: 't', id, partitionkey, data };
}

async function openTopic(partitions: number): Promise<TopicLog> {
  return await world.log.openTopic('t', { ...TOPIC_DEFAULTS, partitions });
}

/** Forty events of seven keys, one after another, each a batch of its own and at a time of its own. */
async function publishForty(topic: TopicLog): Promise<readonly string[]> {
  const ids = Array.from({ length: 40 }, (_, index) => `e${index}`);
  for (const [index, id] of ids.entries()) {
    await topic.publish([event(id, `k${index % 7}`)], forever);
    const appendedMs = Date.now();
    await eventually(() => Date.now() > appendedMs, { everyMs: 1 });
  }
  return ids;
}

async function idsOf(topic: TopicLog, options: Omit<TailOptions, 'signal'>): Promise<readonly string[]> {
  const ids: string[] = [];
  for await (const piece of tailTopic(topic, { signal: forever, ...options })) {
    assert.is(piece.type, 'event');
    if (piece.type === 'event') ids.push(piece.event.id);
  }
  return ids;
}

tailing('events of several partitions come in the order in which they were appended, each with its place', async () => {
  const topic = await openTopic(3);
  const ids = await publishForty(topic);
  assert.equal(await idsOf(topic, { from: 'start' }), ids);
  const offsets = new Map<number, number>();
  for await (const piece of tailTopic(topic, { from: 'start', signal: forever })) {
    if (piece.type !== 'event') continue;
    assert.is(piece.offset, offsets.get(piece.partition) ?? 0);
    offsets.set(piece.partition, piece.offset + 1);
  }
  assert.equal(
    [...offsets.values()].reduce((sum, count) => sum + count),
    40,
  );
});

tailing(
  'the last so many are the newest of all partitions together; as many as there are when there are fewer',
  async () => {
    const topic = await openTopic(3);
    assert.equal(await idsOf(topic, { from: { last: 5 } }), []);
    const ids = await publishForty(topic);
    for (const last of [1, 5, 39, 40, 1000]) assert.equal(await idsOf(topic, { from: { last } }), ids.slice(-last));
    assert.equal(await idsOf(topic, { from: { last: 0 } }), []);
  },
);

tailing('the last so many counts events, not the offsets that transactions take', async () => {
  const topic = await openTopic(1);
  for (const id of ['a', 'b', 'c']) {
    const part = await topic.prepare([event(id)], forever);
    assert.is(await world.znodes.commit(part.ops), 'committed');
    await part.committed();
  }
  for (let count = 0; count < 5; count++) (await topic.prepare([event('aborted')], forever)).aborted();
  await topic.publish([event('d')], forever);
  await eventually(async () => (await idsOf(topic, { from: 'start' })).length === 4);
  for (const last of [1, 2, 3, 9])
    assert.equal(await idsOf(topic, { from: { last } }), ['a', 'b', 'c', 'd'].slice(-last));
});

tailing('a place is an offset of each partition, a time, or the end; a partition can be read alone', async () => {
  const topic = await openTopic(3);
  const ids = await publishForty(topic);
  assert.equal(await idsOf(topic, { from: 'end' }), []);
  const seen: { id: string; timeMs: number; partition: number; offset: number }[] = [];
  for await (const piece of tailTopic(topic, { from: 'start', signal: forever })) {
    if (piece.type === 'event') seen.push({ ...piece, id: piece.event.id });
  }
  const since = seen[25]?.timeMs ?? 0;
  assert.equal(await idsOf(topic, { from: { timeMs: since } }), ids.slice(25));
  const alone = seen.filter(({ partition, offset }) => partition === 1 && offset >= 4).map(({ id }) => id);
  assert.ok(alone.length > 0);
  assert.equal(await idsOf(topic, { from: { offset: 4 }, partition: 1 }), alone);
});

tailing('what is asked for and is not there is refused by number', async () => {
  const topic = await openTopic(3);
  await assert.rejects(() => idsOf(topic, { from: 'start', partition: 3 }), /partitions 0 to 2, not 3/);
  await assert.rejects(
    () => idsOf(topic, { from: { last: TAIL_LAST_MAX + 1 } }),
    /last 10001 events are more than 10000/,
  );
});

tailing('a follower gets new events from every partition until it has enough', async () => {
  const topic = await openTopic(3);
  await topic.publish([event('before', 'k0')], forever);
  const stop = new AbortController();
  const ids: string[] = [];
  const following = (async () => {
    for await (const piece of tailTopic(topic, { from: { last: 1 }, follow: true, signal: stop.signal })) {
      if (piece.type === 'event') ids.push(piece.event.id);
    }
  })();
  await eventually(() => ids.length === 1);
  for (let index = 0; index < 9; index++) await topic.publish([event(`e${index}`, `k${index}`)], forever);
  await eventually(() => ids.length === 10);
  assert.equal([...ids].sort(), ['before', ...Array.from({ length: 9 }, (_, index) => `e${index}`)]);
  stop.abort();
  await following;
});

tailing('a follower gets an error when the topic closes, instead of hanging', async () => {
  const topic = await openTopic(2);
  const following = idsOf(topic, { from: 'end', follow: true });
  const ended = assert.rejects(following, /topic t was closed/);
  await world.log.close();
  await ended;
});

tailing('nothing that is prepared is shown before it is committed', async () => {
  const topic = await openTopic(1);
  await topic.publish([event('seen')], forever);
  const part = await topic.prepare([event('prepared')], forever);
  assert.equal(await idsOf(topic, { from: 'start' }), ['seen']);
  part.aborted();
});

tailing('a batch that does not read is told of where it stands, and the rest is shown', async () => {
  const directory = makeTemporaryDirectory('topic-tail');
  const files = { files: nodeFileSystem, directory: directory.path };
  let damaged = new EventLogWorld(files);
  try {
    const first = await damaged.log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 1 });
    for (const id of ['first', 'second', 'third']) await first.publish([event(id)], forever);
    await damaged.log.close();
    damageLog(join(directory.path, 't', '0'), 'second');
    damaged = new EventLogWorld({ ...files, znodes: damaged.znodes });
    const topic = await damaged.log.openTopic('t');
    const seen: string[] = [];
    for await (const piece of tailTopic(topic, { from: 'start', signal: forever })) {
      seen.push(piece.type === 'event' ? piece.event.id : piece.problem);
    }
    assert.equal([seen[0], seen.at(-1), seen.length], ['first', 'third', 3]);
    assert.match(seen[1] ?? '', /checksum/);
  } finally {
    await damaged.log.close();
    directory.remove();
  }
});

tailing(
  'batches and events beyond the share of a partition are read in parts, and nothing is missed or repeated',
  async () => {
    // Each of 256 partitions may keep 64 KiB.
    const topic = await openTopic(256);
    const ids: string[] = [];
    for (const key of ['a', 'b', 'a']) {
      const sizes = [20_000, 20_000, 200_000, 10, 20_000, 20_000, 20_000, 20_000, 200_000];
      const events = sizes.map((size, index) => event(`e${ids.length + index}`, key, 'x'.repeat(size)));
      await topic.publish(events, forever);
      ids.push(...events.map(({ id }) => id));
      const appendedMs = Date.now();
      await eventually(() => Date.now() > appendedMs, { everyMs: 1 });
    }
    assert.equal(await idsOf(topic, { from: 'start' }), ids);
    assert.equal(await idsOf(topic, { from: { last: 12 } }), ids.slice(-12));
  },
);

tailing('viewers that stand still lose what they have read ahead to others, and continue without a gap', async () => {
  const topic = await openTopic(1);
  const ids = ['e0', 'e1', 'e2', 'e3'];
  await topic.publish(
    ids.map((id) => event(id, 'k', 'x'.repeat(900_000))),
    forever,
  );
  const partition = topic.partition(0);
  const read = partition.read.bind(partition);
  const offsets: number[] = [];
  partition.read = (from, bytes) => {
    offsets.push(from);
    return read(from, bytes);
  };
  const [first, ...others] = Array.from({ length: 20 }, () => tailTopic(topic, { from: 'start', signal: forever }));
  for (const viewer of [first, ...others]) await viewer?.next();
  const rest: string[] = [];
  for await (const piece of first ?? []) rest.push(piece.type === 'event' ? piece.event.id : piece.problem);
  for (const viewer of others) await viewer.return(undefined);
  assert.equal([rest, offsets.slice(20)], [ids.slice(1), [1]]);
});

tailing.run();
