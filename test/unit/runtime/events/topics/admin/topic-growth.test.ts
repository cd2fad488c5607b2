/** More partitions: what a group reads across the change, when it is refused, and what becomes of one that is cut short. */

import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { storeEvent } from '../../../../../../core/events/state/store-records.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { TopicInUseError } from '../../../../../../runtime/events/topics/admin/topic-deletion.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/event-log/topic-growth');
const signal = new AbortController().signal;
const SETTINGS = { ...TOPIC_DEFAULTS, partitions: 2 };
const KEYS = 9;
const worlds: EventLogWorld[] = [];

t.after.each(async () => {
  await Promise.all(worlds.splice(0).map(({ log }) => log.close()));
});

function begin(znodes = new MapZnodes(), files = memoryFileSystem()): EventLogWorld {
  const world = new EventLogWorld({ files, directory: '/events', znodes });
  worlds.push(world);
  return world;
}

/** Numbers `from` on, dealt out to keys. */
function numbers(from: number, count: number): readonly CloudEvent[] {
  return Array.from({ length: count }, (_, index) => {
    const data = from + index;
    return { specversion: '1.0', source: '/t', type: 't', id: `${data}`, partitionkey: `k${data % KEYS}`, data };
  });
}

async function read({ log }: EventLogWorld, group: string, count: number, from: 'start' | 'end' = 'start') {
  const member = await log.join('t', group, { from });
  const byKey = new Map<string, number[]>();
  const partitions = new Set<number>();
  for (let seen = 0; seen < count; ) {
    const pulled = (await member.pull(100)) ?? [];
    for (const { key, event, partition } of pulled) {
      byKey.set(key ?? '', [...(byKey.get(key ?? '') ?? []), Number(event.data)]);
      partitions.add(partition);
    }
    seen += pulled.length;
    await member.settle(pulled);
  }
  await member.close();
  return { byKey, partitions };
}

function isAscending(values: readonly number[]): boolean {
  return values.every((value, index) => index === 0 || value > (values[index - 1] ?? 0));
}

t('a group that had read all reads on in all partitions, each event once and each key in order', async () => {
  const world = begin();
  const { log } = world;
  await (await log.openTopic('t', SETTINGS)).publish(numbers(0, 90), signal);
  const before = await read(world, 'g', 90);
  await log.growTopic('t', 6);
  await (await log.openTopic('t')).publish(numbers(90, 180), signal);
  const after = await read(world, 'g', 180);
  for (let key = 0; key < KEYS; key += 1) {
    const values = [...(before.byKey.get(`k${key}`) ?? []), ...(after.byKey.get(`k${key}`) ?? [])];
    assert.equal([values.length, isAscending(values)], [270 / KEYS, true], `k${key}`);
  }
  assert.ok(
    [...after.partitions].some((partition) => partition >= 2),
    'some keys have moved',
  );
  assert.is((await log.groups('t'))[0]?.lag, 0);
});

t('a group that begins at the end, and was there before, misses nothing in the partitions that are new', async () => {
  const world = begin();
  const { log } = world;
  await (await log.openTopic('t', { ...SETTINGS, partitions: 1 })).publish(numbers(0, 5), signal);
  const member = await log.join('t', 'late', { from: 'end' });
  // It has its place once it is told that there is nothing to read.
  const pulled = member.pull(10);
  await (await log.openTopic('t')).publish(numbers(5, 1), signal);
  await member.settle((await pulled) ?? []);
  await member.close();
  await log.growTopic('t', 8);
  await (await log.openTopic('t')).publish(numbers(6, 40), signal);
  const { byKey } = await read(world, 'late', 40, 'end');
  assert.is([...byKey.values()].flat().length, 40);
});

t(
  'it is refused while a group has not read all, is in use, or keeps state by partition; the topic goes on as it was',
  async () => {
    const world = begin();
    const { log } = world;
    const propagator = await log.topic('t', SETTINGS, { from: 'start', prefetchBytes: 1 << 16 });
    await propagator.publish(numbers(0, 30), signal);
    await assert.rejects(log.growTopic('t', 4), /in use by a pipeline: stop/);
    await propagator.close();
    await read(world, 'quick', 30);
    const member = await log.join('t', 'slow');
    await member.settle((await member.pull(10)) ?? []);
    await assert.rejects(log.growTopic('t', 4), /in use by group slow: stop/);
    await member.close();
    const error = await assert.rejects(log.growTopic('t', 4), TopicInUseError);
    assert.match(error.message, /topic t cannot grow: group slow has not read \d+ events, whose keys would move/);
    await read(world, 'slow', (await log.groups('t')).find(({ group }) => group === 'slow')?.lag ?? 0);
    await log.openTopic('quick.state', { cleanup: 'compact' });
    await log.publish('quick.state', [storeEvent({ type: 'key', partition: 0, key: 'k', text: '[1]' })]);
    await assert.rejects(log.growTopic('t', 4), /pipeline quick keeps state, timers or waiting events by partition/);
    await assert.rejects(log.growTopic('quick.state', 2), /a pipeline builds its state from it/);
    await log.publish('t', numbers(30, 1));
    assert.is((await log.openTopic('t')).partitions.length, 2);
  },
);

t(
  'invalid counts, missing topics and topics that cannot grow are refused; the same count changes nothing',
  async () => {
    const { log } = begin();
    await log.openTopic('t', SETTINGS);
    await log.openTopic('table', { ...SETTINGS, cleanup: 'compact' });
    await assert.rejects(log.growTopic('t', 1), /has 2 partitions, and can only grow, not to 1/);
    await assert.rejects(log.growTopic('t', 2000), /2000 partitions are outside 1 … 1024/);
    await assert.rejects(log.growTopic('t', 2.5), /2.5 partitions are outside/);
    await log.growTopic('table', 3);
    await log.reader('table');
    await assert.rejects(log.growTopic('table', 4), /is compacted, and a pipeline builds its state from it/);
    await assert.rejects(log.growTopic('none', 4), /there is no topic none/);
    await log.growTopic('t', 2);
    await log.openTopic('t', SETTINGS);
  },
);

t('a topic grows once all entries in the state topic of its pipeline are deleted', async () => {
  const world = begin();
  const { log } = world;
  await (await log.openTopic('t', SETTINGS)).publish(numbers(0, 3), signal);
  await read(world, 'g', 3);
  await log.openTopic('g.state', { cleanup: 'compact' });
  const entry = { type: 'waiting', partition: 0, id: 1 } as const;
  await log.publish('g.state', [storeEvent({ ...entry, text: '[1]' }), storeEvent({ ...entry, text: null })]);
  await log.growTopic('t', 4);
  assert.is((await log.openTopic('t', {})).partitions.length, 4);
});

t('a configuration that names the number has to name the new one afterwards', async () => {
  const { log } = begin();
  await log.openTopic('t', SETTINGS);
  await assert.rejects(
    log.openTopic('t', { ...SETTINGS, partitions: 3 }),
    /use growTopic once all events are consumed/,
  );
  await log.growTopic('t', 3);
  await assert.rejects(log.openTopic('t', SETTINGS), /has 3 partitions, not 2.*it cannot shrink/);
  assert.is((await log.openTopic('t', { ...SETTINGS, partitions: 3 })).partitions.length, 3);
});

t('cut short at any transaction by a crash, it has grown or not, and the next one grows', async () => {
  let cuts = 0;
  for (let cutAt = 1; ; cutAt += 1) {
    const znodes = new MapZnodes();
    const files = memoryFileSystem();
    const world = begin(znodes, files);
    await (await world.log.openTopic('t', SETTINGS)).publish(numbers(0, 18), signal);
    await read(world, 'g', 18);
    const before = znodes.commits;
    let isCut = false;
    znodes.faultOf = (commit) => {
      if (commit < before + cutAt) return 'none';
      if (!isCut) queueMicrotask(() => void world.log.close());
      isCut = true;
      return cutAt % 2 === 0 ? 'request lost' : 'reply lost';
    };
    await world.log.growTopic('t', 5).catch(() => undefined);
    await world.log.close();
    znodes.faultOf = () => 'none';
    if (!isCut) break;
    cuts += 1;
    const next = begin(znodes, files);
    await next.log.growTopic('t', 5);
    await (await next.log.openTopic('t')).publish(numbers(18, 45), signal);
    const { byKey } = await read(next, 'g', 45);
    assert.ok([...byKey.values()].every(isAscending), `cut at ${cutAt}`);
    await next.log.close();
  }
  assert.ok(cuts >= 3, `${cuts} transactions`);
});

t.run();
