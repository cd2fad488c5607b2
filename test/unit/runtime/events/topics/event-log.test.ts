/** The event log over znodes in a Map: parts of transactions, repetitions, disks that are full or damaged. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../core/events/topics/topic-settings.ts';
import { PublishRefusedError } from '../../../../../runtime/events/shared/publish-refused-error.ts';
import { systemClock } from '../../../../../runtime/events/shared/seams.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { readEvents } from '../../../../../runtime/events/topics/batches.ts';
import type { EventLog } from '../../../../../runtime/events/topics/event-log.ts';
import { PUBLISH_EVENTS_MAX } from '../../../../../runtime/events/topics/topic-log.ts';
import { type FileSystem, nodeFileSystem } from '../../../../../runtime/kit/files/file-system.ts';
import { EventLogWorld } from '../../../../support/event-log-world.ts';
import { eventually } from '../../../../support/eventually.ts';
import { faultyDisk, systemError } from '../../../../support/storage.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../support/temporary-directory.ts';

const t = suite('runtime/events/topics');
const signal = new AbortController().signal;
let world: EventLogWorld | null = null;

t.after.each(async () => {
  await world?.log.close();
  world = null;
});

function begin(): EventLogWorld {
  world = new EventLogWorld({ files: memoryFileSystem(), directory: '/events' });
  return world;
}

/** The same znodes and files after the process has ended. */
async function beginAgain(files: ConstructorParameters<typeof EventLogWorld>[0]): Promise<EventLogWorld> {
  await world?.log.close();
  world = new EventLogWorld(files);
  return world;
}

function events(...ids: readonly string[]): readonly CloudEvent[] {
  return ids.map((id) => ({ specversion: '1.0', source: '/t', type: 't', id, partitionkey: 'k' }));
}

/** An event with a key of its own. */
function keyed(id: string, key = `k${id}`): CloudEvent {
  return { specversion: '1.0', source: '/t', type: 't', id, partitionkey: key };
}

/** Waits until a topic of one partition has these, in this order: the end of a transaction is written behind its decision. */
async function untilIn(log: EventLog, name: string, ids: readonly string[]): Promise<void> {
  await eventually(async () => isDeepStrictEqual(await idsIn(log, name), ids));
}

/** The ids of all events that are visible in a topic of one partition, in order. */
async function idsIn(log: EventLog, name: string): Promise<readonly string[]> {
  const partition = (await log.openTopic(name)).partition(0);
  const ids: string[] = [];
  for (let from = partition.start; from < partition.highWater;) {
    const reply = await partition.read(from, 1 << 20);
    assert.ok(reply !== null && reply.next > from && reply.problem === null);
    const place = { topic: name, partition: 0, from };
    const read = readEvents(reply, { ...place, onProblem: (text) => assert.unreachable(text) });
    for (let next = read.next(); next.done !== true; next = read.next()) ids.push(next.value.event().id);
    from = reply.next;
  }
  return ids;
}

t('what is published to several partitions at once is seen, whichever answer comes first', async () => {
  // Real files: requests that come while these are synced share the next round of syncs.
  const directory = makeTemporaryDirectory('event-answers');
  const { log } = await beginAgain({ files: nodeFileSystem, directory: directory.path });
  const topic = await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 4 });
  const publishing: Promise<void>[] = [];
  let count = 0;
  const publish = (keys: readonly string[]): void => {
    // Enough for each partition that its batch leaves while others are under way.
    const some = keys.flatMap((key) => Array.from({ length: 300 }, (_, index) => keyed(`${index}`, key)));
    count += some.length;
    publishing.push(topic.publish(some, signal));
  };
  for (let round = 0; round < 20; round += 1) {
    publish(['a', 'b', 'c', 'd', 'e', 'f']);
    await nextTurn();
    publish(['a']);
    await nextTurn();
  }
  await Promise.all(publishing);
  const seen = () => topic.partitions.reduce((sum, { highWater }) => sum + highWater, 0);
  await eventually(() => seen() === count);
  directory.remove();
});

t('small publishes of one turn share a batch, in the order of the calls', async () => {
  const topic = await begin().log.openTopic('t', TOPIC_DEFAULTS);
  await topic.publish(events('opened'), signal);
  const batches: string[][] = [];
  topic.partition(0).follow(
    (batch) => batches.push(batch.copyEvents()?.map(({ id }) => id) ?? []),
    () => true,
  );
  await Promise.all(['a', 'b', 'c'].map((id) => topic.publish(events(id), signal)));
  assert.equal(batches, [['a', 'b', 'c']]);
});

t('a part is seen with its transaction and not before, nor what is behind it; an aborted one never', async () => {
  const { log, znodes } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  const aborted = await topic.prepare(events('no'), signal);
  const part = await topic.prepare(events('a', 'b'), signal);
  await topic.publish(events('c'), signal);
  assert.is(topic.partition(0).highWater, 0);
  aborted.aborted();
  assert.is(await znodes.commit([...part.ops, { type: 'create', path: '/done', data: Buffer.from('1') }]), 'committed');
  part.committed();
  await untilIn(log, 't', ['a', 'b', 'c']);
  assert.is(znodes.text('/done'), '1');
});

t(
  'a transaction that was decided when the process ended is completed by the next one, and any other is aborted',
  async () => {
    for (const isApplied of [true, false]) {
      const files = { files: memoryFileSystem(), directory: '/events' };
      const first = await beginAgain(files);
      const topic = await first.log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 2 });
      const part = await topic.prepare([keyed('1'), keyed('2'), keyed('3'), keyed('4')], signal);
      if (isApplied) await first.znodes.commit(part.ops);
      const { log, znodes } = await beginAgain({ ...files, znodes: first.znodes });
      const again = await log.openTopic('t');
      assert.is(await znodes.commit(part.ops), 'conflict', 'what the first one has on its way comes too late');
      await Promise.all(again.partitions.map((partition) => partition.visibleEnd()));
      const reader = await log.join('t', 'readers');
      await again.publish([keyed('last')], signal);
      const expected = isApplied ? ['1', '2', '3', '4', 'last'] : ['last'];
      const ids: string[] = [];
      while (ids.length < expected.length) ids.push(...((await reader.pull(10)) ?? []).map(({ event }) => event.id));
      assert.equal(ids.toSorted(), expected);
      await eventually(() => znodes.paths.every((path) => !path.startsWith('/threadkeeper/transactions/')));
    }
  },
);

t('a part whose holder falls silent is decided: applied it stays, not applied it never will be', async () => {
  for (const isApplied of [true, false]) {
    const { log, znodes } = begin();
    const topic = await log.openTopic('t', TOPIC_DEFAULTS);
    const holder = new AbortController();
    const part = await topic.prepare(events('a'), holder.signal);
    if (isApplied) await znodes.commit(part.ops);
    holder.abort(new Error('closed'));
    await topic.publish(events('b'), signal);
    if (!isApplied) assert.is(await znodes.commit(part.ops), 'conflict', 'what is on its way still comes too late');
    await untilIn(log, 't', isApplied ? ['a', 'b'] : ['b']);
    await log.close();
  }
});

t(
  'an event with the same source and id is there once, also when it is repeated at once, in a part, or after a restart',
  async () => {
    const files = { files: memoryFileSystem(), directory: '/events' };
    const first = await beginAgain(files);
    const settings = { ...TOPIC_DEFAULTS, dedupeMs: 60_000 };
    const topic = await first.log.openTopic('t', settings);
    await Promise.all([topic.publish(events('a', 'b'), signal), topic.publish(events('b', 'c'), signal)]);
    const part = await topic.prepare(events('c', 'd'), signal);
    await first.znodes.commit(part.ops);
    part.committed();
    assert.is(topic.counts.repeated, 2);
    const { log } = await beginAgain({ ...files, znodes: first.znodes });
    await (await log.openTopic('t', settings)).publish(events('a', 'd', 'e'), signal);
    await untilIn(log, 't', ['a', 'b', 'c', 'd', 'e']);
  },
);

t('an id that was just published stays a repetition, whatever the wall clock is set to', async () => {
  let aheadMs = 0;
  const clock = { ...systemClock, now: () => systemClock.now() + aheadMs };
  const { log } = await beginAgain({ files: memoryFileSystem(), directory: '/events', clock });
  const topic = await log.openTopic('t', { ...TOPIC_DEFAULTS, dedupeMs: 60_000 });
  for (aheadMs of [0, 3_600_000, -3_600_000]) await topic.publish(events('a'), signal);
  await untilIn(log, 't', ['a']);
});

t('an event whose transaction was aborted is no repetition when it comes again', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', { ...TOPIC_DEFAULTS, dedupeMs: 60_000 });
  const part = await topic.prepare(events('a'), signal);
  const again = topic.publish(events('a'), signal);
  again.catch(() => undefined);
  await nextTurn();
  part.aborted();
  await assert.rejects(again, /aborted/);
  await topic.publish(events('a'), signal);
  await untilIn(log, 't', ['a']);
});

t('a full disk is an error to the producer; what is there can be read, and with room it goes on', async () => {
  const directory = makeTemporaryDirectory('event-full-disk');
  const { fileSystem, faults } = faultyDisk();
  world = new EventLogWorld({ files: fileSystem, directory: directory.path });
  try {
    const topic = await world.log.openTopic('t', TOPIC_DEFAULTS);
    await topic.publish(events('a'), signal);
    faults.room = 10;
    await assert.rejects(topic.publish(events('b'), signal), /disk is full/);
    await untilIn(world.log, 't', ['a']);
    faults.room = Number.POSITIVE_INFINITY;
    await topic.publish(events('c'), signal);
    await untilIn(world.log, 't', ['a', 'c']);
  } finally {
    await world.log.close();
    directory.remove();
  }
});

t('of a publish that a full disk refuses in part, the error names what is to be sent again', async () => {
  const files = memoryFileSystem();
  const paths = new Map<number, string>();
  let full = '';
  const faulty: FileSystem = {
    ...files,
    open: (path, mode) => {
      const fd = files.open(path, mode);
      paths.set(fd, path);
      return fd;
    },
    write: (fd, ...rest) => {
      if (full !== '' && paths.get(fd)?.startsWith(full)) throw systemError('ENOSPC');
      return files.write(fd, ...rest);
    },
  };
  world = new EventLogWorld({ files: faulty, directory: '/events' });
  const topic = await world.log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 2 });
  const batch = Array.from({ length: 12 }, (_, index) => keyed(`${index}`));
  full = '/events/t/1/';
  const failure = await topic.publish(batch, signal).catch((error: unknown) => error);
  assert.ok(failure instanceof PublishRefusedError, String(failure));
  assert.equal([failure.code, failure.retryable], ['DISK_FULL', true]);
  const there = (): readonly number[] => topic.partitions.map(({ highWater }) => highWater);
  assert.equal(there(), [12 - failure.refused.length, 0]);
  assert.ok(failure.refused.length > 0 && failure.refused.length < 12);
  full = '';
  await topic.publish(failure.refused, signal);
  assert.equal(there(), [12 - failure.refused.length, failure.refused.length]);

  // More than a call may bring: what was not tried any more is named as well.
  full = '/events/t/1/';
  const many = Array.from({ length: PUBLISH_EVENTS_MAX + 10 }, (_, index) => keyed(`many-${index}`));
  const before = there();
  const first = await world.log.publish('t', many).catch((error: unknown) => error);
  assert.ok(first instanceof PublishRefusedError, String(first));
  assert.equal(
    first.refused.slice(-10).map(({ id }) => id),
    many.slice(-10).map(({ id }) => id),
  );
  const added = there().reduce((sum, end, index) => sum + end - (before[index] ?? 0), 0);
  assert.is(added + first.refused.length, many.length);
});

t('after a failed sync the log is reopened, and has the affected events once', async () => {
  const directory = makeTemporaryDirectory('event-sync');
  const { fileSystem, faults } = faultyDisk();
  world = new EventLogWorld({ files: fileSystem, directory: directory.path });
  try {
    const topic = await world.log.openTopic('t', TOPIC_DEFAULTS);
    await topic.publish(events('a'), signal);
    const { epoch } = topic.partition(0).owned;
    faults.sync = 'EIO';
    const publishing = topic.publish(events('b'), signal);
    await eventually(() => topic.partition(0).owned.epoch > epoch);
    faults.sync = null;
    await publishing;
    await topic.publish(events('c'), signal);
    await untilIn(world.log, 't', ['a', 'b', 'c']);
  } finally {
    await world.log.close();
    directory.remove();
  }
});

t('a damaged batch is reported with file and place, and everything else is read', async () => {
  const directory = makeTemporaryDirectory('event-damage');
  const files = { files: nodeFileSystem, directory: directory.path };
  try {
    const first = await beginAgain(files);
    const topic = await first.log.openTopic('t', TOPIC_DEFAULTS);
    for (const id of ['a', 'b', 'c']) await topic.publish(events(id), signal);
    await first.log.close();
    const folder = join(directory.path, 't', '0');
    const [segment = ''] = readdirSync(folder).filter((name) => name.endsWith('.log'));
    const bytes = readFileSync(join(folder, segment));
    const at = readBatchHeader(bytes, 0).bytes;
    bytes.writeUInt8(bytes.readUInt8(at + 80) ^ 0xff, at + 80);
    writeFileSync(join(folder, segment), bytes);

    const { log, lines } = await beginAgain({ ...files, znodes: first.znodes });
    const member = await log.join('t', 'readers');
    const ids: string[] = [];
    while (ids.length < 2) ids.push(...((await member.pull(10)) ?? []).map(({ event }) => event.id));
    assert.equal(ids, ['a', 'c']);
    assert.match(lines.join('\n'), /group readers: segment .*\.log is damaged at byte \d+.*offsets 1 to 1 are lost/);
  } finally {
    await world?.log.close();
    directory.remove();
  }
});

t('data that no log can hold fails only its own publisher', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  let deep: unknown = 'deep';
  for (let depth = 0; depth < 70; depth += 1) deep = [deep];
  const unfit = [1n, () => 1, Symbol('s'), deep, 'x'.repeat(17 << 20)];
  const [fit] = events('fit');
  assert.ok(fit);
  const publishing = unfit.flatMap((data) => [{ ...fit, data }, fit].map((event) => topic.publish([event], signal)));
  const outcomes = await Promise.allSettled(publishing);
  assert.equal(
    outcomes.map(({ status }) => status),
    unfit.flatMap(() => ['rejected', 'fulfilled']),
  );
  for (const data of unfit) assert.match(topic.faultOf({ ...fit, data }) ?? '', /^data: |is too large: its data/);
  assert.is(topic.faultOf(fit), null);
  assert.is((await idsIn(log, 't')).length, unfit.length);
});

t('a call that is larger than a batch of the log may be is taken in several, in its order', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  const ids = Array.from({ length: 90 }, (_, index) => `${index}`);
  const data = 'x'.repeat(200_000);
  await topic.publish(
    events(...ids).map((event) => ({ ...event, data })),
    signal,
  );
  await untilIn(log, 't', ids);
});

t('a waiting pull ends when the event log closes', async () => {
  const { log } = begin();
  await log.openTopic('t', TOPIC_DEFAULTS);
  const member = await log.join('t', 'readers');
  const pulling = member.pull(1);
  await log.close();
  assert.is(await pulling, null);
  assert.is(await member.pull(1), null);
});

t('what was delivered before a seek, or settled before, takes no part in a transaction', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  await topic.publish(events('a', 'b'), signal);
  const member = await log.join('t', 'readers');
  const pulled = (await member.pull(10)) ?? [];
  await log.seek('t', 'readers', 'end');
  await assert.rejects(member.progress(pulled), /no longer .* this member/);
  await log.seek('t', 'readers', 'start');
  const again = (await member.pull(10)) ?? [];
  assert.is(again.length, 2);
  await member.settle(again.slice(0, 1));
  await assert.rejects(member.progress(again), /no longer .* this member/);
  const part = await member.progress(again.slice(1));
  part.aborted();
});

t(
  'a topic is made in few transactions, however many partitions it has, and a creation that was cut short is completed',
  async () => {
    const { log, znodes } = begin();
    const { commits } = znodes;
    await log.openTopic('wide', { ...TOPIC_DEFAULTS, partitions: 600 });
    assert.ok(znodes.commits - commits < 15, `${znodes.commits - commits} transactions`);
    znodes.remove('/threadkeeper/topics/wide/partitions/7');
    const again = await beginAgain({ files: memoryFileSystem(), directory: '/events', znodes });
    assert.is((await again.log.openTopic('wide')).partitions.length, 600);
    assert.ok(znodes.text('/threadkeeper/topics/wide/partitions/7') !== null);
  },
);

t('a topic keeps its number of partitions, and an invalid name is refused', async () => {
  const { log } = begin();
  await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 3 });
  await assert.rejects(log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 4 }), /has 3 partitions, not 4/);
  await assert.rejects(log.openTopic('a/b', TOPIC_DEFAULTS), /is not a valid name for a topic/);
  const changed = await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 3, retentionMs: 1000 });
  assert.is(changed.settings.retentionMs, 1000);
  assert.is((await log.topics())[0]?.settings.retentionMs, 1000);
});

t('settings that cannot be are refused before anything is written, and leave the name free', async () => {
  const { log } = begin();
  await assert.rejects(
    log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 2000 }),
    /topic t: 2000 partitions are more/,
  );
  await assert.rejects(log.openTopic('t', { ...TOPIC_DEFAULTS, dedupeCount: 0 }), /topic t: dedupeCount is 0/);
  await log.openTopic('t', TOPIC_DEFAULTS);
  await assert.rejects(log.openTopic('t', { ...TOPIC_DEFAULTS, segmentBytes: 0.5 }), /topic t: segmentBytes is 0.5/);
  assert.equal(
    (await log.topics()).map(({ topic, settings }) => [topic, settings]),
    [['t', TOPIC_DEFAULTS]],
  );
});

t('events that are under way are bounded: who finds no room waits, and giving up takes nothing', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  const huge = (id: string): CloudEvent => ({
    specversion: '1.0',
    source: '/t',
    type: 't',
    id,
    data: 'x'.repeat(12 << 20),
  });
  const part = await topic.prepare([huge('a')], signal);
  const others = [topic.publish([huge('b')], signal)];
  const impatient = new AbortController();
  const given = topic.publish([huge('c')], impatient.signal);
  impatient.abort(new Error('no patience'));
  await assert.rejects(given, /no patience/);
  part.aborted();
  await Promise.all(others);
  await untilIn(log, 't', ['b']);
});

t('what a transaction holds in one topic keeps neither that topic nor another from its next owner', async () => {
  const { log, znodes } = begin();
  const a = await log.openTopic('a', TOPIC_DEFAULTS);
  const b = await log.openTopic('b', TOPIC_DEFAULTS);
  const first = await a.prepare(events('a'), signal);
  for (const replica of [1, 2]) world?.kill(replica);
  const asked = b.prepare(events('b'), signal);
  await eventually(() => a.partition(0).servedBy === null && b.partition(0).servedBy === null);
  world?.revive(1);
  const second = await asked;
  assert.is(a.partition(0).servedBy, 1);
  assert.is(await znodes.commit([...first.ops, ...second.ops]), 'committed');
  first.committed();
  world?.kill(1);
  world?.revive(2);
  second.committed();
  await a.publish(events('d'), signal);
  await untilIn(log, 'a', ['a', 'd']);
  await untilIn(log, 'b', ['b']);
});

t(
  'a transaction finds room for its next part, although what waits behind its first has taken all that there is',
  async () => {
    const { log } = begin();
    const a = await log.openTopic('a', TOPIC_DEFAULTS);
    const b = await log.openTopic('b', TOPIC_DEFAULTS);
    const [event] = events('large');
    assert.ok(event !== undefined);
    const first = await a.prepare(events('a'), signal);
    const waiting = [1, 2, 3, 4].map((number) => {
      return a.publish([{ ...event, id: `${number}`, data: 'x'.repeat(8 << 20) }], signal);
    });
    const second = await b.prepare(events('b'), signal);
    for (const part of [first, second]) part.aborted();
    await Promise.all(waiting);
    await untilIn(log, 'a', ['1', '2', '3', '4']);
  },
);

t.run();
