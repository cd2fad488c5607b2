/** More partitions: what a group reads across the change, when it is refused, and what becomes of one that is cut short. */

import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { stateEvent } from '../../../../../../core/events/operators/state-log.ts';
import { storeEvent } from '../../../../../../core/events/state/record-format.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { systemClock } from '../../../../../../runtime/events/shared/seams.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { TopicInUseError } from '../../../../../../runtime/events/topics/admin/topic-deletion.ts';
import { tailTopic } from '../../../../../../runtime/events/topics/consume/topic-tail.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/event-log/topic-growth');
const signal = new AbortController().signal;
const SETTINGS = { ...TOPIC_DEFAULTS, partitions: 2 };
const KEYS = 9;
const READING = { from: 'start', prefetchBytes: 1 << 16 } as const;
const worlds: EventLogWorld[] = [];

t.after.each(async () => {
  await Promise.all(worlds.splice(0).map(({ log }) => log.close()));
});

function begin(znodes = new MapZnodes(), files = memoryFileSystem(), clock = systemClock): EventLogWorld {
  const world = new EventLogWorld({ files, directory: '/events', znodes, clock });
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
  for (let seen = 0; seen < count;) {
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
  'it is refused while a group has not read all, or keeps state by partition; the topic goes on as it was',
  async () => {
    const world = begin();
    const { log } = world;
    const propagator = await log.topic('t', SETTINGS, READING);
    await propagator.publish(numbers(0, 30), signal);
    await read(world, 'quick', 30);
    const member = await log.join('t', 'slow');
    await member.settle((await member.pull(10)) ?? []);
    await member.close();
    const error = await assert.rejects(log.growTopic('t', 4), TopicInUseError);
    assert.match(error.message, /topic t cannot grow: group slow has not read \d+ events, whose keys would move/);
    await read(world, 'slow', (await log.groups('t')).find(({ group }) => group === 'slow')?.lag ?? 0);
    await log.openTopic('quick.state', { cleanup: 'compact' });
    await log.publish('quick.state', [stateEvent({ partition: 0, operator: 'count', key: 'k', value: 1 })]);
    await assert.rejects(log.growTopic('t', 4), /the operators of pipeline quick keep state by partition/);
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

/** A topic with 30 events that a member has not read. Its growth waits for the member until `expire` is called. */
async function beginGrowth() {
  let expire = (): void => {};
  const expired = new Promise<void>((resolve) => {
    expire = resolve;
  });
  const wait: typeof systemClock.wait = (ms, ended) => (ms === 5000 ? expired : systemClock.wait(ms, ended));
  const { log } = begin(new MapZnodes(), memoryFileSystem(), { ...systemClock, wait });
  const topic = await log.openTopic('t', SETTINGS);
  await topic.publish(numbers(0, 30), signal);
  const member = await log.join('t', 'g');
  const first = (await member.pull(1)) ?? [];
  const group = (await log.groups('t'))[0];
  assert.is(group?.lag, 30);
  let isPaused = false;
  const pauseWrites = topic.pauseWrites.bind(topic);
  topic.pauseWrites = () => {
    isPaused = true;
    return pauseWrites();
  };
  const growing = log.growTopic('t', 6);
  await eventually(() => isPaused);
  return { topic, member, first, growing, expire };
}

t('writes wait while a running member catches up; then it reads all partitions, each key in order', async () => {
  const { topic, member, first, growing } = await beginGrowth();
  const writes = [30, 60, 90].map((from) => topic.publish(numbers(from, 30), signal));
  assert.is(topic.writes, 0);
  const seen = [...first];
  await member.settle(first);
  while (seen.length < 120) {
    const pulled = (await member.pull(7)) ?? [];
    seen.push(...pulled);
    await member.settle(pulled);
  }
  await Promise.all([growing, ...writes]);
  for (let key = 0; key < KEYS; key += 1)
    assert.ok(isAscending(seen.filter((one) => one.key === `k${key}`).map(({ event }) => Number(event.data))));
  assert.ok(seen.some(({ partition }) => partition >= 2));
  assert.equal([...member.partitions].sort(), [0, 1, 2, 3, 4, 5]);
});

t('a running member that does not catch up in time keeps the topic as it is, and writes resume', async () => {
  const { topic, growing, expire } = await beginGrowth();
  const writing = topic.publish(numbers(30, 30), signal);
  expire();
  await assert.rejects(growing, TopicInUseError);
  await writing;
  assert.equal([topic.partitions.length, topic.counts.published], [2, 60]);
});

t('a tail that follows the topic reads the new partitions too', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', SETTINGS);
  await topic.publish(numbers(0, 1), signal);
  const tail = tailTopic(topic, { from: 'start', follow: true, signal });
  await tail.next();
  const second = tail.next();
  await log.growTopic('t', 6);
  await topic.publish(numbers(1, 30), signal);
  const pieces = [await second];
  while (pieces.length < 30) pieces.push(await tail.next());
  await tail.return(undefined);
  assert.ok(pieces.some(({ value }) => value?.type === 'event' && value.partition >= 2));
});

t('a topic grows with keys that have state, once the entries of its operators are deleted', async () => {
  const world = begin();
  const { log } = world;
  await (await log.openTopic('t', SETTINGS)).publish(numbers(0, 3), signal);
  await read(world, 'g', 3);
  await log.openTopic('g.state', { cleanup: 'compact' });
  const entry = { partition: 0, operator: 'count', key: 'k' };
  await log.publish('g.state', [
    stateEvent({ ...entry, value: 1 }),
    stateEvent({ ...entry, value: undefined }),
    storeEvent({ type: 'key', partition: 0, key: 'k', text: '[null,1]' }, '1'),
  ]);
  await log.growTopic('t', 4);
  assert.is((await log.openTopic('t', {})).partitions.length, 4);
});

t('a pipeline that names the earlier number gets all partitions, and a warning', async () => {
  const { log, lines } = begin();
  await log.openTopic('t', SETTINGS);
  await assert.rejects(
    log.openTopic('t', { ...SETTINGS, partitions: 3 }),
    /start with \d+, and then run "threadkeeper events grow"/,
  );
  await log.growTopic('t', 3);
  await assert.rejects(log.openTopic('t', SETTINGS), /has 3 partitions, not 2.*it cannot shrink/);
  assert.is((await log.topic('t', SETTINGS, READING)).partitionCount?.(), 3);
  assert.match(lines.join(), /topic t has 3 partitions, not 2/);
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
