/** What another topic costs, counted: it must not depend on how many there are. */
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { JOURNAL_FOLDER } from '../../../../../core/events/log/journal-record.ts';
import { TOPIC_DEFAULTS } from '../../../../../core/events/topics/topic-settings.ts';
import { MapZnodes } from '../../../../../runtime/app/testing.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { TopicLog } from '../../../../../runtime/events/topics/topic-log.ts';
import type { FileSystem } from '../../../../../runtime/kit/files/file-system.ts';
import { EventLogWorld } from '../../../../support/event-log-world.ts';
import { eventually } from '../../../../support/eventually.ts';
import { assert, suite } from '../../../../support/suite.ts';

const topics = suite('runtime/event-log/many-topics');
const signal = new AbortController().signal;
const SETTINGS = { ...TOPIC_DEFAULTS, partitions: 8 };
const EVENT: CloudEvent = { specversion: '1.0', source: '/t', type: 't', id: '1', partitionkey: 'k' };

let world: EventLogWorld | null = null;

topics.after.each(async () => {
  await world?.log.close();
  world = null;
});

/** Counts the calls by name; `open` less `close` is what is open. */
function counted(files: FileSystem): { readonly files: FileSystem; readonly calls: Map<string, number> } {
  const calls = new Map<string, number>();
  const proxy = new Proxy(files, {
    get(target, name) {
      calls.set(String(name), (calls.get(String(name)) ?? 0) + 1);
      return Reflect.get(target, name);
    },
  });
  return { files: proxy, calls };
}

function openAll(log: EventLogWorld['log'], count: number): Promise<readonly TopicLog[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => log.openTopic(`t${index}`, SETTINGS)));
}

topics('to open a topic, nobody looks at those that are open', async () => {
  world = new EventLogWorld({ files: memoryFileSystem(), directory: '/events' });
  const first = await world.log.openTopic('first', SETTINGS);
  let looks = 0;
  Object.defineProperty(first, 'settings', {
    get() {
      looks += 1;
      return SETTINGS;
    },
  });
  for (let count = 0; count < 20; count += 1) await world.log.openTopic(`t${count}`, SETTINGS);
  assert.is(looks, 0);
});

topics('topics without events have no file open', async () => {
  const { files, calls } = counted(memoryFileSystem());
  world = new EventLogWorld({ files, directory: '/events' });
  await openAll(world.log, 20);
  assert.is((calls.get('open') ?? 0) - (calls.get('close') ?? 0), 0);
});

topics('a topic is made by one transaction, joined by one, and opened again by none of its own', async () => {
  const files = memoryFileSystem();
  const znodes = new MapZnodes();
  const commits: string[] = [];
  const commit = znodes.commit.bind(znodes);
  znodes.commit = (ops) => {
    const creations = ops.filter(({ type }) => type === 'create').length;
    commits.push(`${creations} of ${ops.length}`);
    return commit(ops);
  };
  world = new EventLogWorld({ files, directory: '/events', znodes });
  await world.log.openTopic('first', SETTINGS);
  const first = await world.log.join('first', 'g');
  await eventually(() => first.partitions.length === 8);
  commits.length = 0;
  await world.log.openTopic('t', SETTINGS);
  // The topic with its 8 partitions, then their owners.
  assert.equal(commits.splice(0), ['10 of 11', '0 of 8']);
  const member = await world.log.join('t', 'g');
  await eventually(() => member.partitions.length === 8);
  assert.equal(commits.splice(0), ['9 of 9']);
  await world.log.close();
  world = new EventLogWorld({ files, directory: '/events', znodes });
  await Promise.all([world.log.openTopic('first', SETTINGS), world.log.openTopic('t', SETTINGS)]);
  // One for the numbers of producers, two for owners.
  assert.ok(commits.length <= 3 && commits.every((one) => one.startsWith('0 of')), commits.join());
});

topics('a restart leaves the files as they are, with events and without', async () => {
  const kept = memoryFileSystem();
  world = new EventLogWorld({ files: kept, directory: '/events' });
  const { znodes, log } = world;
  const opened = await openAll(log, 20);
  await Promise.all(opened.map((topic) => topic.publish([EVENT], signal)));
  await log.close();
  // The owners close after their links, and remove their journals last.
  await eventually(() => kept.list(`/events/${JOURNAL_FOLDER}`).length === 0);
  for (let restart = 0; restart < 2; restart += 1) {
    const { files, calls } = counted(kept);
    world = new EventLogWorld({ files, directory: '/events', znodes });
    const [topic] = await openAll(world.log, 20);
    await world.log.close();
    assert.is(
      topic?.partitions.every(({ owned }) => owned.epoch === 1),
      true,
    );
    const changes = ['rename', 'remove', 'syncDirectorySync', 'syncDirectory'].map((name) => calls.get(name) ?? 0);
    assert.equal(changes, [0, 0, 0, 0]);
  }
});

topics('opening many partitions does not block the thread', async () => {
  const kept = memoryFileSystem();
  let openings = 0;
  let most = 0;
  const files: FileSystem = {
    ...kept,
    list(path) {
      if (openings === 0) {
        setImmediate(() => {
          most = Math.max(most, openings);
          openings = 0;
        });
      }
      openings += 1;
      return kept.list(path);
    },
  };
  world = new EventLogWorld({ files, directory: '/events' });
  await openAll(world.log, 20);
  assert.ok(most > 0 && most <= 16, `${most} in one turn`);
});

topics.run();
