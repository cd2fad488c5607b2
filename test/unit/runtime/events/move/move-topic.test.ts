/** A topic is copied from one event log to another: the engine of `events move`, without Kafka. */

import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { TOPIC_DEFAULTS, type TopicSettings } from '../../../../../core/events/topics/topic-settings.ts';
import { LogTarget, LogTopic } from '../../../../../runtime/events/move/log-topic.ts';
import type { CopiedRecords } from '../../../../../runtime/events/move/move-sides.ts';
import {
  type MoveProgress,
  type MoveReport,
  moveTopic,
  TopicCopy,
} from '../../../../../runtime/events/move/move-topic.ts';
import { memoryFileSystem } from '../../../../../runtime/events/storage/segments/memory-file-system.ts';
import type { EventLog } from '../../../../../runtime/events/topics/event-log.ts';
import type { IntakeSource } from '../../../../../runtime/events/topics/produce/topic-intake.ts';
import { EventLogWorld } from '../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/events/move/move-topic');
const { signal } = new AbortController();
const logs = new Set<EventLog>();
const FROM: IntakeSource = { source: 'life-1', partitions: 3, placeBehind: async () => null };
/** Two of them fill a slice. */
const DATA = 'x'.repeat(300 << 10);

t.after.each(async () => {
  await Promise.all([...logs].map((log) => log.close()));
  logs.clear();
});

function begin(
  znodes?: EventLogWorld['znodes'],
  files = memoryFileSystem(),
): EventLogWorld & { readonly files: typeof files } {
  const world = new EventLogWorld({ files, directory: '/events', ...(znodes === undefined ? {} : { znodes }) });
  logs.add(world.log);
  return Object.assign(world, { files });
}

async function fill(log: EventLog, count: number, settings: Partial<TopicSettings> = {}): Promise<LogTopic> {
  const topic = await log.openTopic('orders', { ...TOPIC_DEFAULTS, partitions: 3, ...settings });
  // Without a key they go to the partitions in turn, which no copy could guess.
  const events = Array.from({ length: count }, (_, index): CloudEvent => {
    return { specversion: '1.0', source: '/t', type: 't', id: `${index}`, size: index, data: DATA };
  });
  for (const event of events) await topic.publish([event], signal);
  return new LogTopic(log, topic);
}

async function target(log: EventLog, from = FROM): Promise<LogTarget> {
  return new LogTarget(log, await log.intake('copy', from), 'orders');
}

async function runMove(source: LogTopic, to: LogTarget): Promise<MoveReport> {
  let last: MoveProgress | MoveReport | null = null;
  for await (const piece of moveTopic({ source, target: to, nowMs: () => 0, signal })) last = piece;
  if (last?.type !== 'report') throw new Error('no report');
  return last;
}

/** In their order. The copy has other offsets: behind each slice stands the marker of its transaction. */
async function recordsOf(side: LogTopic) {
  const records: unknown[] = [];
  for (const [partition, end] of (await side.ends()).entries()) {
    for await (const piece of side.scan(partition, 0, end)) {
      records.push(...piece.map(({ timeMs, record }) => ({ partition, timeMs, record })));
    }
  }
  return records;
}

t(
  'a copy that ends in the middle is completed by the next one: all there once, in order, with partition and time',
  async () => {
    const source = await fill(begin().log, 20);
    const first = begin();
    const moving = moveTopic({ source, target: await target(first.log), nowMs: () => 0, signal });
    const { value } = await moving.next();
    assert.equal([value?.type, value !== undefined && 'done' in value && value.done], ['progress', 3]);
    await first.log.close();

    const second = begin(first.znodes, first.files);
    const copy = await target(second.log);
    const report = await runMove(source, copy);
    assert.equal([report.copied, report.events, report.behind], [17, 20, 0]);
    assert.equal(await recordsOf(copy), await recordsOf(source));
  },
);

t('groups go on at the same event, never back, and stay where they have members', async () => {
  const { log } = begin();
  const source = await fill(log, 9);
  for (const group of ['billing', 'audit', 'active']) await log.seek('orders', group, { offset: 2 });
  const there = begin().log;
  const copy = await target(there);
  // Each event is a slice, and has a marker behind it: offset 2 is 4 there.
  await runMove(source, copy);
  await there.seek('copy', 'audit', { offset: 6 });
  await log.seek('orders', 'billing', { offset: 3 }, 1);
  copy.close();
  const member = await there.join('copy', 'active');
  await there.groups('copy');
  const groups = async () => {
    const known = await there.groups('copy');
    return known.map(({ group, partitions }) => [group, partitions.map(({ offset }) => offset).join(' ')].join(': '));
  };
  assert.equal(await groups(), ['active: 4 4 4', 'audit: 6 6 6', 'billing: 4 4 4']);
  await member.close();
  const again = await runMove(source, await target(there));
  assert.equal(
    again.groups.map(({ problem }) => problem),
    [null, null, null],
  );
  assert.equal(await groups(), ['active: 4 4 4', 'audit: 6 6 6', 'billing: 4 6 4']);
});

t('in a large topic that is copied in two rounds, a group has the same events left on both sides', async () => {
  const [{ log }, there] = [begin(), begin().log];
  const source = new LogTopic(log, await log.openTopic('orders', {}));
  const to = await target(there, { ...FROM, partitions: 1 });
  const copy = new TopicCopy({ source, target: to, nowMs: () => 0, signal });
  for (const first of [0, 11_000]) {
    await log.publish(
      'orders',
      Array.from({ length: 11_000 }, (_, index) => ({ type: 't', id: `${first + index}` })),
    );
    for await (const _ of copy.copy());
  }
  const ahead = [
    [10_006, 10_999],
    [11_001, 19_999],
    [20_001, 21_998],
    [21_999, 22_000],
  ] as const;
  await log.continueAt('orders', 'billing', [{ offset: 10_005, ahead }]);
  await copy.finish('exact');
  const { offset = 0, ahead: done = [] } = (await to.groups())[0]?.positions[0] ?? {};
  const left: string[] = [];
  for await (const records of to.scan(0, offset, (await to.ends())[0] ?? 0)) {
    for (const { offset: at, record } of records)
      if (!done.some(([first, next]) => at >= first && at < next))
        left.push(String(new Map(record.headers).get('ce_id')));
  }
  assert.equal(left, ['10005', '10999', '11000', '19999', '20000', '21998']);
});

t('a topic in use, one with other events and one of another copy are refused and stay as they are', async () => {
  const source = await fill(begin().log, 3);
  const { log } = begin();
  const copy = await target(log);
  await assert.rejects(target(log), /topic copy is in use by/);
  await runMove(source, copy);
  copy.close();
  await assert.rejects(target(log, { ...FROM, source: 'life-2' }), /topic copy has other events: delete it/);
  await log.publish('copy', [{ type: 'own' }]);
  await assert.rejects(target(log), /topic copy has other events/);
  await assert.rejects(target(log, { ...FROM, partitions: 2 }), /has 3 partitions, not 2/);
});

t('a topic that comes back goes on behind the events that are here', async () => {
  const { log } = begin();
  const source = await fill(log, 9);
  const there = begin().log;
  await runMove(source, await target(there));
  // The copy has gone on; its first three events of each partition came from here.
  await there.publish('copy', [{ type: 'new' }, { type: 'new' }]);
  const opened = new LogTopic(there, await there.openTopic('copy'));
  // Each has a marker behind it there.
  const from = { source: 'life-2', partitions: 3, placeBehind: async (_: number, highWater: number) => 2 * highWater };
  const back = new LogTarget(log, await log.intake('orders', from), 'copy');
  const { copied, events } = await runMove(opened, back);
  assert.equal([copied, events], [2, 11]);
});

class Spoiled extends LogTarget {
  spoil: (copied: readonly CopiedRecords[]) => readonly CopiedRecords[] = (copied) => copied;

  override async append(copied: readonly CopiedRecords[]): Promise<void> {
    await super.append(this.spoil(copied));
  }
}

const spoilt: Readonly<Record<string, Spoiled['spoil']>> = {
  'a record that is missing': (copied) => copied.slice(1),
  'a record that is there twice': (copied) =>
    copied.map((one) => ({ ...one, records: [...one.records, ...one.records] })),
  'a record that was changed': (copied) =>
    copied.map((one) => ({
      ...one,
      records: one.records.map((placed) => ({ ...placed, timeMs: 1 })),
    })),
};
for (const [what, spoil] of Object.entries(spoilt)) {
  t(`${what} ends the move with its place`, async () => {
    const source = await fill(begin().log, 6);
    const { log } = begin();
    const copy = new Spoiled(log, await log.intake('copy', FROM), 'orders');
    copy.spoil = spoil;
    await assert.rejects(runMove(source, copy), /partition 0.*(offset \d+ of topic orders|from offset \d+ on)/);
  });
}

t.run();
