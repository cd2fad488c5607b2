/** A topic read by partition and offset, for no group: what is visible, from where, and what becomes of what does not read. */

import { join } from 'node:path';
import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import type { TopicReader } from '../../../../../../core/hooks/topic-access.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { topicReader } from '../../../../../../runtime/events/topics/consume/topic-reader.ts';
import { nodeFileSystem } from '../../../../../../runtime/kit/files/file-system.ts';
import { damageLog } from '../../../../../support/damaged-log.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('runtime/event-log/topic-reader');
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

function event(id: string): CloudEvent {
  return { specversion: '1.0', source: '/t', type: 't', id, partitionkey: 'k', data: 'x'.repeat(1000) };
}

async function readAll(reader: TopicReader, bytesMax: number): Promise<readonly { ids: string[]; next: number }[]> {
  const pieces: { ids: string[]; next: number }[] = [];
  for (let from = 0, end = await reader.offsetAt(0, 'end'); from < end;) {
    const { events, next, problems } = await reader.read(0, from, bytesMax);
    assert.equal(problems, []);
    pieces.push({ ids: events.map(({ event: { id } }) => id), next });
    from = next;
  }
  return pieces;
}

t('pieces follow each other without a hole, and end with what is visible', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  const ids = Array.from({ length: 30 }, (_, index) => `e${index}`);
  const before = Date.now();
  for (const id of ids) await topic.publish([event(id)], signal);
  const part = await topic.prepare([event('prepared')], signal);
  const reader = await log.reader('t');
  const pieces = await readAll(reader, 4000);
  assert.ok(pieces.length > 3, `${pieces.length} pieces`);
  assert.equal(
    pieces.flatMap((piece) => piece.ids),
    ids,
  );
  assert.equal(await reader.read(0, 30, 4000), { events: [], next: 30, problems: [] });
  const { events } = await reader.read(0, 7, 1);
  assert.is(events[0]?.offset, 7);
  assert.ok((events[0]?.timeMs ?? 0) >= before, 'the time at which it was appended');
  part.aborted();
});

t('places are offsets of the moment, never beyond what is visible', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  await topic.publish([event('a'), event('b')], signal);
  const reader = await log.reader('t');
  assert.is(reader.partitions, 1);
  assert.equal(
    await Promise.all(
      (['start', 'end', { offset: 1 }, { offset: 9 }, { timeMs: 0 }, { timeMs: Date.now() + 60_000 }] as const).map(
        (place) => reader.offsetAt(0, place),
      ),
    ),
    [0, 2, 1, 2, 0, 2],
  );
});

t('what is not there is named', async () => {
  const { log } = begin();
  await assert.rejects(log.reader('none'), /there is no topic none/);
  await log.openTopic('t', TOPIC_DEFAULTS);
  const reader = await log.reader('t');
  await assert.rejects(reader.read(3, 0, 1000), /topic t has the partitions 0 to 0, not 3/);
});

t('a batch that does not read is left out with its place, and the rest is read', async () => {
  const directory = makeTemporaryDirectory('topic-reader');
  const files = { files: nodeFileSystem, directory: directory.path };
  world = new EventLogWorld(files);
  const { znodes } = world;
  const topic = await world.log.openTopic('t', TOPIC_DEFAULTS);
  for (const id of ['first', 'second', 'third']) await topic.publish([event(id)], signal);
  await world.log.close();
  damageLog(join(directory.path, 't', '0'), 'second');
  world = new EventLogWorld({ ...files, znodes });
  const reader = await world.log.reader('t');
  const ids: string[] = [];
  const problems: string[] = [];
  for (let from = 0; from < 3;) {
    const piece = await reader.read(0, from, 1);
    ids.push(...piece.events.map(({ event: { id } }) => id));
    problems.push(...piece.problems);
    from = piece.next;
  }
  await world.log.close();
  directory.remove();
  assert.equal(ids, ['first', 'third']);
  assert.is(problems.length, 1);
  assert.match(problems[0] ?? '', /^t\/0: .* is damaged at byte .*offsets 1 to 1 are lost$/);
});

t('compressed batches are read and scanned in pieces of bounded size, without a hole', async () => {
  const { log } = begin();
  const topic = await log.topic(
    't',
    { ...TOPIC_DEFAULTS, compression: 'gzip' },
    { from: 'start', prefetchBytes: 1 << 20 },
  );
  const ids = Array.from({ length: 20 }, (_, index) => String(index));
  for (const id of ids) await topic.publish([{ ...event(id), data: 'x'.repeat(1 << 20) }], signal);
  const expected = [ids.slice(0, 16), ids.slice(16)];
  const pieces = await readAll(
    topicReader(await log.openTopic('t', { ...TOPIC_DEFAULTS, compression: 'gzip' })),
    1 << 20,
  );
  assert.equal(
    pieces.map((piece) => piece.ids),
    expected,
  );
  const scanned: string[][] = [];
  for await (const events of topic.scan?.(signal) ?? []) scanned.push(events.map(({ id }) => id));
  assert.equal(scanned, expected);
});

t.run();
