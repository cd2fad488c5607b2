/**
 * Scanning a whole topic, and a group member's partition assignments: what operators rebuild their state from.
 */
import { join } from 'node:path';
import type { CloudEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { FencedError } from '../../../../../../core/events/results/failure.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { hasAllOffsets } from '../../../../../../runtime/events/topics/batches.ts';
import { scanPartition, scanTopic } from '../../../../../../runtime/events/topics/consume/topic-scan.ts';
import type { TopicLog } from '../../../../../../runtime/events/topics/topic-log.ts';
import { nodeFileSystem } from '../../../../../../runtime/kit/files/file-system.ts';
import { damageLog } from '../../../../../support/damaged-log.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';

const t = suite('runtime/event-log/topic-scan');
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

function event(id: string, partitionkey = 'k', data: unknown = id): CloudEvent {
  return { specversion: '1.0', source: '/t', type: 't', id, partitionkey, data };
}

async function scanned(topic: TopicLog, until: AbortSignal = signal): Promise<readonly string[]> {
  const ids: string[] = [];
  for await (const events of scanTopic(topic.partitions, until)) ids.push(...events.map(({ id }) => id));
  return ids;
}

t('a scan reads all that is visible when it begins, in many pieces, and nothing that is prepared', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 3 });
  assert.equal(await scanned(topic), []);
  const ids = Array.from({ length: 40 }, (_, index) => `e${index}`);
  for (const [index, id] of ids.entries())
    await topic.publish([event(id, `k${index % 7}`, 'x'.repeat(40_000))], signal);
  const part = await topic.prepare([event('prepared')], signal);
  let pieces = 0;
  const seen: string[] = [];
  for await (const events of scanTopic(topic.partitions, signal)) {
    pieces += 1;
    seen.push(...events.map(({ id }) => id));
  }
  part.aborted();
  assert.equal([...seen].sort(), [...ids].sort());
  assert.ok(pieces > 3, `${pieces} pieces of 1.6 MB`);
});

t('a scan ends with its signal, and with a topic that is closed: never with half of it', async () => {
  const { log } = begin();
  const topic = await log.openTopic('t', TOPIC_DEFAULTS);
  await topic.publish([event('a')], signal);
  const gone = new AbortController();
  gone.abort(new Error('no one waits'));
  await assert.rejects(scanned(topic, gone.signal), /no one waits/);
  await log.close();
  await assert.rejects(scanned(topic), /was closed while it was read/);
});

t('a damaged batch ends a scan with an error: a state without it would be wrong', async () => {
  const directory = makeTemporaryDirectory('scan-damage');
  const files = { files: nodeFileSystem, directory: directory.path };
  try {
    world = new EventLogWorld(files);
    const { znodes } = world;
    const first = await world.log.openTopic('t', TOPIC_DEFAULTS);
    for (const id of ['first', 'second', 'third']) await first.publish([event(id)], signal);
    await world.log.close();
    damageLog(join(directory.path, 't', '0'), 'second');
    world = new EventLogWorld({ ...files, znodes });
    await assert.rejects(scanned(await world.log.openTopic('t')), /topic t, partition 0 cannot be read: .*damaged/);
  } finally {
    await world?.log.close();
    directory.remove();
  }
});

t('a reassigned partition gets a new number, regardless of who had it in between', async () => {
  const { log } = begin();
  await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 2 });
  const first = await log.join('t', 'g');
  await eventually(() => first.assignments().size === 2);
  const before = new Map(first.assignments());
  const second = await log.join('t', 'g');
  await eventually(() => first.assignments().size === 1 && second.assignments().size === 1);
  const [kept = -1] = first.assignments().keys();
  assert.is(first.assignments().get(kept), before.get(kept), 'what did not move is what it was');
  await second.close();
  await eventually(() => first.assignments().size === 2);
  const moved = 1 - kept;
  assert.is.not(first.assignments().get(moved), before.get(moved));
});

t('a transaction that guards a partition holds only while it is the member’s, and moves no offset', async () => {
  const { log, znodes } = begin();
  const topic = await log.openTopic('t', { ...TOPIC_DEFAULTS, partitions: 2 });
  await topic.publish([event('a', 'k0'), event('b', 'k1')], signal);
  const first = await log.join('t', 'g');
  await eventually(() => first.assignments().size === 2);
  const part = await first.progress([], [0, 1]);
  assert.is(part.ops.length, 2);
  assert.is(await znodes.commit(part.ops), 'committed');
  part.committed();
  assert.is(first.lag(), 2);
  const second = await log.join('t', 'g');
  await eventually(() => second.assignments().size === 1);
  const [lost = -1] = second.assignments().keys();
  await assert.rejects(first.progress([], [lost]), FencedError);
});

t('an aborted transaction is no gap, but a missing batch is, wherever it was', async () => {
  const topic = await begin().log.openTopic('t', TOPIC_DEFAULTS);
  const partition = topic.partition(0);
  const batches: Buffer[] = [];
  for (const offset of [0, 1, 2]) {
    await topic.publish([event(`e${offset}`)], signal);
    batches.push(Buffer.from((await partition.read(offset, 1 << 20))?.bytes ?? []));
  }
  const without = (missing: number) => Buffer.concat(batches.filter((_, offset) => offset !== missing));
  assert.equal(
    [-1, 0, 1, 2].map((missing) => hasAllOffsets(without(missing), { from: 0, next: 3 })),
    [true, false, false, false],
  );
  (await topic.prepare([event('aborted')], signal)).aborted();
  await eventually(async () => (await partition.visibleEnd()) === 5);
  for await (const { isGapless } of scanPartition(partition, signal)) assert.ok(isGapless);
});

t.run();
