/** The end of a topic: what is left of it, who keeps it, and what becomes of a deletion that is cut short at any point. */

import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { type CommitFault, MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { TopicInUseError } from '../../../../../../runtime/events/topics/admin/topic-deletion.ts';
import type { FileSystem } from '../../../../../../runtime/kit/files/file-system.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/event-log/topic-deletion');
const signal = new AbortController().signal;
const READING = { from: 'start', prefetchBytes: 1 << 16 } as const;
const SETTINGS = { ...TOPIC_DEFAULTS, partitions: 2 };
const worlds: EventLogWorld[] = [];

t.after.each(async () => {
  await Promise.all(worlds.splice(0).map(({ log }) => log.close()));
});

interface DeletionFixture {
  readonly files: FileSystem;
  readonly znodes: MapZnodes;
}

function makePlace(files = memoryFileSystem()): DeletionFixture {
  return { files, znodes: new MapZnodes() };
}

function begin({ files, znodes }: DeletionFixture): EventLogWorld {
  const world = new EventLogWorld({ files, directory: '/events', znodes });
  worlds.push(world);
  return world;
}

function events(...ids: readonly string[]): readonly CloudEvent[] {
  return ids.map((id) => ({ specversion: '1.0', source: '/t', type: 't', id, partitionkey: id }));
}

/** A topic with events, of which a group has consumed one that left again. */
async function fill({ log }: EventLogWorld, topic: string): Promise<void> {
  await (await log.openTopic(topic, SETTINGS)).publish(events('a', 'b', 'c'), signal);
  const member = await log.join(topic, 'g');
  await member.settle((await member.pull(1)) ?? []);
  await member.close();
}

async function idsIn({ log }: EventLogWorld, topic: string, count: number): Promise<readonly string[]> {
  const member = await log.join(topic, 'g');
  const ids: string[] = [];
  while (ids.length < count) ids.push(...((await member.pull(10)) ?? []).map(({ event }) => event.id));
  await member.close();
  return ids.sort();
}

function left({ znodes }: DeletionFixture, topic: string): readonly string[] {
  return znodes.paths.filter((path) => path.includes(`/${topic}`));
}

t('nothing is left of a deleted topic, and the others have lost nothing', async () => {
  const place = makePlace();
  const world = begin(place);
  await fill(world, 'orders');
  await fill(world, 'other');
  await world.log.deleteTopic('orders');
  assert.equal(left(place, 'orders'), []);
  assert.equal([place.files.exists('/events/orders'), place.files.exists('/events/other')], [false, true]);
  assert.equal(place.files.list('/events/orders/0'), []);
  assert.equal(
    (await world.log.topics()).map(({ topic }) => topic),
    ['other'],
  );
  assert.equal((await world.log.groups('other'))[0]?.lag, 2);
  await assert.rejects(world.log.publish('orders', events('d')), /there is no topic orders/);
});

t('a recreated topic starts empty, with groups that have read nothing', async () => {
  const world = begin(makePlace());
  await fill(world, 'orders');
  await world.log.deleteTopic('orders');
  await (await world.log.openTopic('orders', { ...SETTINGS, partitions: 3 })).publish(events('x', 'y'), signal);
  const [summary] = await world.log.topics();
  assert.equal(
    [summary?.partitions.length, summary?.partitions.reduce((sum, { highWater }) => sum + highWater, 0)],
    [3, 2],
  );
  assert.equal(await idsIn(world, 'orders', 2), ['x', 'y']);
});

t('it is refused while a pipeline has the topic or a group reads it, and nothing has changed then', async () => {
  const place = makePlace();
  const { log } = begin(place);
  const propagator = await log.topic('orders', SETTINGS, READING);
  const member = await log.join('orders', 'billing');
  await propagator.publish(events('a'), signal);
  const before = place.znodes.text('/threadkeeper/topics/orders');
  const error = await assert.rejects(log.deleteTopic('orders'), TopicInUseError);
  assert.equal([error.code, error.topic], ['TOPIC_IN_USE', 'orders']);
  assert.match(error.message, /topic orders is in use by a pipeline, group billing: stop them first/);
  await member.close();
  await assert.rejects(log.deleteTopic('orders'), /in use by a pipeline: stop/);
  assert.is(place.znodes.text('/threadkeeper/topics/orders'), before);
  await propagator.publish(events('b'), signal);
  await propagator.close();
  await propagator.close();
  await log.deleteTopic('orders');
  assert.equal(left(place, 'orders'), []);
});

t('a missing topic cannot be deleted, and an invalid name is not looked up', async () => {
  const { log } = begin(makePlace());
  await assert.rejects(log.deleteTopic('none'), /there is no topic none/);
  await assert.rejects(log.deleteTopic('../orders'), /is not a valid name for a topic/);
});

t('what a producer still has under way is rejected, and a later call says that there is no topic', async () => {
  const world = begin(makePlace());
  const topic = await world.log.openTopic('orders', SETTINGS);
  const part = await topic.prepare(events('held'), signal);
  // It stands behind the part, which is committed by nobody.
  const waiting = topic.publish(events('held'), signal);
  const rejected = assert.rejects(waiting, /topic orders was closed/);
  await world.log.deleteTopic('orders');
  await rejected;
  part.aborted();
  await assert.rejects(world.log.publish('orders', events('x')), /there is no topic orders/);
});

t('who opens the topic while it is deleted comes behind that', async () => {
  const world = begin(makePlace());
  await fill(world, 'orders');
  const deletion = world.log.deleteTopic('orders');
  const again = world.log.openTopic('orders', SETTINGS);
  const absent = assert.rejects(world.log.openTopic('gone'), /there is no topic gone/);
  await deletion;
  await (await again).publish(events('new'), signal);
  await absent;
  assert.equal(await idsIn(world, 'orders', 1), ['new']);
});

t('while its files cannot be removed it is no topic any more, and the next call goes on', async () => {
  const disk = memoryFileSystem();
  let isBroken = true;
  const place = makePlace({
    ...disk,
    removeTree: (path, callback) => {
      if (isBroken) queueMicrotask(() => callback(new Error('EIO: injected')));
      else disk.removeTree(path, callback);
    },
  });
  const world = begin(place);
  await fill(world, 'orders');
  await assert.rejects(world.log.deleteTopic('orders'), /EIO: injected/);
  assert.equal(await world.log.topics(), []);
  await assert.rejects(world.log.publish('orders', events('x')), /topic orders is being deleted/);
  isBroken = false;
  await world.log.deleteTopic('orders');
  assert.equal(left(place, 'orders'), []);
});

t('it waits for an owner that can remove the files', async () => {
  const place = makePlace();
  const world = begin(place);
  await fill(world, 'orders');
  world.kill(1);
  world.kill(2);
  const deletion = world.log.deleteTopic('orders');
  await eventually(() => place.znodes.text('/threadkeeper/topics/orders')?.includes('isBeingDeleted') === true);
  assert.ok(place.files.exists('/events/orders'));
  world.revive(2);
  await deletion;
  assert.equal([left(place, 'orders'), place.files.exists('/events/orders')], [[], false]);
});

/** The log's process ends at the n-th transaction of the deletion, which is applied or not. @returns whether it got there */
async function cutShort(place: DeletionFixture, cutAt: number, fault: CommitFault): Promise<boolean> {
  const world = begin(place);
  await fill(world, 'orders');
  const before = place.znodes.commits;
  let isCut = false;
  place.znodes.faultOf = (commit) => {
    if (commit < before + cutAt) return 'none';
    if (!isCut) queueMicrotask(() => void world.log.close());
    const now = isCut ? 'request lost' : fault;
    isCut = true;
    return now;
  };
  await world.log.deleteTopic('orders').catch(() => undefined);
  await world.log.close();
  place.znodes.faultOf = () => 'none';
  return isCut;
}

for (const fault of ['request lost', 'reply lost'] as const) {
  t(
    `a deletion that a crash cuts short at any transaction (${fault}) is completed by the next one, or by a new topic`,
    async () => {
      let cuts = 0;
      for (let at = 1; ; at += 1) {
        const place = makePlace();
        if (!(await cutShort(place, at, fault))) break;
        cuts += 1;
        const second = begin(place);
        const isTopic = (await second.log.topics()).length > 0;
        // Only before the decision, or behind the end, is it anything else than a topic that is being deleted.
        if (at > 1) assert.not.ok(isTopic, `cut at ${at}`);
        if (isTopic || at % 2 === 0)
          await second.log.deleteTopic('orders').catch((error) => assert.instance(error, RangeError));
        await (await second.log.openTopic('orders', SETTINGS)).publish(events('new'), signal);
        assert.equal(await idsIn(second, 'orders', 1), ['new'], `cut at ${at}`);
        await second.log.close();
      }
      assert.ok(cuts >= 6, `${cuts} transactions`);
    },
  );
}

t.run();
