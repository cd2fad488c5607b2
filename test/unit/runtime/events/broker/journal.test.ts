/** The owners' journals under a whole event log: what they save, when they are replayed, and what happens when the disk fails. */
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { JOURNAL_FOLDER } from '../../../../../core/events/log/journal-record.ts';
import { TOPIC_DEFAULTS } from '../../../../../core/events/topics/topic-settings.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { scanTopic } from '../../../../../runtime/events/topics/consume/topic-scan.ts';
import type { TopicLog } from '../../../../../runtime/events/topics/topic-log.ts';
import { type FileSystem, readFully, writeFully } from '../../../../../runtime/kit/files/file-system.ts';
import { CrashDisk } from '../../../../support/crash-disk.ts';
import { type EventLogParts, EventLogWorld } from '../../../../support/event-log-world.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/event-log/owner/journal');
const signal = new AbortController().signal;
const SETTINGS = { ...TOPIC_DEFAULTS, partitions: 8 };
const JOURNALS = `/events/${JOURNAL_FOLDER}`;
const worlds: EventLogWorld[] = [];
let published: string[] = [];

t.after.each(async () => {
  for (const { log } of worlds.splice(0)) await log.close();
  published = [];
});

/** Counts the syncs by the kind of file, and fails when told to. */
class WatchedDisk {
  readonly synced = { journal: 0, log: 0 };
  /** How many calls on such a file fail from now on. */
  readonly failing = { journalWrite: 0, journalSync: 0, logSync: 0 };
  readonly files: FileSystem;

  constructor(files = memoryFileSystem()) {
    const paths = new Map<number, string>();
    const onDisk = new Map<string, Buffer>();
    const kindOf = (fd: number) => (['journal', 'log'] as const).find((kind) => paths.get(fd)?.endsWith(`.${kind}`));
    this.files = {
      ...files,
      open: (path, mode) => {
        const fd = files.open(path, mode);
        paths.set(fd, path.replace(/\.\d+\.tmp$/, ''));
        return fd;
      },
      write: (fd, ...rest) => {
        if (kindOf(fd) === 'journal' && this.failing.journalWrite-- > 0) throw systemError('ENOSPC');
        return files.write(fd, ...rest);
      },
      datasync: (fd, done) => {
        const [kind, path = ''] = [kindOf(fd), paths.get(fd)];
        if (kind !== undefined && this.failing[`${kind}Sync`]-- > 0) {
          // The kernel drops the pages that it could not write.
          files.truncate(fd, 0);
          writeFully(files, fd, onDisk.get(path) ?? Buffer.alloc(0), 0);
          return void setImmediate(done, systemError('EIO'));
        }
        if (kind !== undefined) this.synced[kind] += 1;
        onDisk.set(path, readFully(files, fd, 0, files.size(fd)));
        files.datasync(fd, done);
      },
    };
  }
}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code, syscall: 'test' });
}

async function open(parts: Omit<EventLogParts, 'directory'>): Promise<{ world: EventLogWorld; topic: TopicLog }> {
  const world = new EventLogWorld({ directory: '/events', ...parts });
  worlds.push(world);
  return { world, topic: await world.log.openTopic('t', SETTINGS) };
}

/** Events without keys go to the partitions in turn. */
async function publish(topic: TopicLog, count: number, data = ''): Promise<void> {
  const ids = Array.from({ length: count }, (_, index) => `e${published.length + index}`);
  published.push(...ids);
  const events = ids.map((id): CloudEvent => ({ specversion: '1.0', source: '/t', type: 't', id, data }));
  await topic.publish(events, signal);
}

async function journaled(files: FileSystem) {
  const opened = await open({ files });
  for (let round = 0; round < 4; round++) await publish(opened.topic, 8);
  assert.is(files.list(JOURNALS).length, 2);
  return opened;
}

async function assertWhole(topic: TopicLog): Promise<void> {
  const ids: string[] = [];
  for await (const events of scanTopic(topic.partitions, signal)) ids.push(...events.map(({ id }) => id));
  assert.equal(ids.sort(), published.toSorted());
}

t(
  'small batches of many partitions take one sync of each owner; large and single ones are synced where they are',
  async () => {
    const { files, synced } = new WatchedDisk();
    const { topic } = await journaled(files);
    assert.equal(synced, { journal: 8, log: 0 });
    await publish(topic, 1);
    assert.equal(synced, { journal: 8, log: 1 });
    await publish(topic, 8, 'x'.repeat(70_000));
    assert.equal(synced, { journal: 8, log: 9 });
  },
);

t('an end in order syncs the segments, and leaves no journal', async () => {
  const { files, synced } = new WatchedDisk();
  const { world } = await journaled(files);
  assert.ok(files.list(JOURNALS).length > 0);
  await world.log.close();
  await eventually(() => files.list(JOURNALS).length === 0);
  assert.is(synced.log, 8);
});

t('after a power failure the next start replays the journals', async () => {
  // It keeps nothing that was not synced.
  const disk = new CrashDisk({ below: (count) => count - 1, chance: () => false });
  const { world } = await journaled(disk.files());
  disk.restart();
  await world.log.close();
  const files = disk.files();
  const { topic } = await open({ files, znodes: world.znodes });
  await assertWhole(topic);
  assert.equal(files.list(JOURNALS), []);
});

for (const fsync of [true, false]) {
  const what = fsync ? 'share a sync of the journal' : 'are synced in their segments, with what fsync: false has left';
  t(`the first batches after an opening ${what}`, async () => {
    const disk = new CrashDisk({ below: (count) => count - 1, chance: () => false });
    const { files, synced } = new WatchedDisk(disk.files());
    const { world, topic } = await open({ files });
    await world.log.openTopic('t', { ...SETTINGS, fsync });
    await publish(topic, 8);
    await world.log.openTopic('t', { ...SETTINGS, retentionMs: 3_600_000 });
    Object.assign(synced, { journal: 0, log: 0 });
    await publish(topic, 8);
    assert.equal(synced, fsync ? { journal: 2, log: 0 } : { journal: 0, log: 8 });
    disk.restart();
    await world.log.close();
    await assertWhole((await open({ files: disk.files(), znodes: world.znodes })).topic);
  });
}

t('a first batch whose folder cannot be synced is acknowledged only once the next opening has synced it', async () => {
  const inner = memoryFileSystem();
  const synced = new Set<string>();
  let failures = SETTINGS.partitions;
  const syncDirectorySync = (path: string): void => {
    if (path === '/events/t' && failures-- > 0) throw systemError('EIO');
    synced.add(path);
  };
  const { topic } = await open({ files: { ...inner, syncDirectorySync } });
  await publish(topic, 8);
  for (const parent of ['/events/t', '/events', '/']) assert.ok(synced.has(parent), parent);
  await assertWhole(topic);
});

t('a segment whose sync fails gets the acknowledged events back from the journal', async () => {
  const { files, failing } = new WatchedDisk();
  const { world, topic } = await journaled(files);
  failing.logSync = 1;
  await publish(topic, 1);
  await assertWhole(topic);
  assert.match(world.lines.join('\n'), /the owner of partitions has failed.*EIO/);
});

t('so does one whose sync fails when its owner opens it again, with other settings', async () => {
  const { files, failing } = new WatchedDisk();
  const { world, topic } = await journaled(files);
  failing.logSync = 1;
  await world.log.openTopic('t', { ...SETTINGS, retentionMs: 3_600_000 });
  await assertWhole(topic);
});

t('a segment that does not take its journal stops only its partition, which loses nothing', async () => {
  const disk = new CrashDisk({ below: (count) => count - 1, chance: () => false });
  const before = await journaled(disk.files());
  disk.restart();
  await before.world.log.close();
  const inner = disk.files();
  let isRefused = true;
  const files: FileSystem = {
    ...inner,
    open: (path, mode) => {
      if (isRefused && mode === 'update' && path.startsWith('/events/t/3/')) throw systemError('EACCES');
      return inner.open(path, mode);
    },
  };
  const { world, topic } = await open({ files, znodes: before.world.znodes });
  const stopped = topic.partitions.filter(({ servedBy }) => servedBy === null);
  assert.equal(
    stopped.map(({ index }) => index),
    [3],
  );
  assert.match(stopped[0]?.stoppedFor ?? '', /cannot be replayed into t\/3\/0+\.log: .*EACCES/);
  // What is held back survives another power failure.
  disk.restart();
  await world.log.close();
  isRefused = false;
  const last = disk.files();
  await assertWhole((await open({ files: last, znodes: world.znodes })).topic);
  assert.equal(last.list(`${JOURNALS}/held/t/3`), []);
});

t('a journal that is damaged is put aside', async () => {
  const disk = new CrashDisk({ below: (count) => count - 1, chance: () => false });
  const before = await journaled(disk.files());
  disk.restart();
  await before.world.log.close();
  const files = disk.files();
  const [name] = files.list(JOURNALS);
  writeFully(files, files.open(`${JOURNALS}/${name}`, 'update'), Buffer.from('damage'), 100);
  const { world } = await open({ files, znodes: before.world.znodes });
  assert.equal(files.list(JOURNALS), [`${name}.damaged`]);
  assert.match(world.lines.join('\n'), `${name} cannot be read at byte 0`);
});

t('a partition is not opened while its replay fails', async () => {
  const { files, failing } = new WatchedDisk();
  const { world, topic } = await journaled(files);
  failing.logSync = Number.POSITIVE_INFINITY;
  const publishing = publish(topic, 1);
  await eventually(() =>
    world.lines.some((line) => /cannot be opened: journal .* cannot be replayed into .*\.log: .*EIO/.test(line)),
  );
  assert.is(topic.partition(0).servedBy, null);
  failing.logSync = 0;
  await publishing;
  await assertWhole(topic);
});

for (const fault of ['journalWrite', 'journalSync'] as const) {
  t(`where the journal fails, the segments are synced (${fault})`, async () => {
    const disk = new CrashDisk({ below: (count) => count - 1, chance: () => false });
    const { files, failing } = new WatchedDisk(disk.files());
    const { world, topic } = await journaled(files);
    failing[fault] = 2;
    await publish(topic, 8);
    assert.is(world.lines.filter((line) => line.includes('each partition is synced by itself')).length, 2);
    disk.restart();
    await world.log.close();
    await assertWhole((await open({ files: disk.files(), znodes: world.znodes })).topic);
  });
}

t('no journal outlives a deleted topic', async () => {
  const files = memoryFileSystem();
  const { world } = await journaled(files);
  await world.log.deleteTopic('t');
  assert.equal(files.list(JOURNALS), []);
});

t.run();
