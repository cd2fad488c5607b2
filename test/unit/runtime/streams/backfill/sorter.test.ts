/** The sorter of a backfill, against a plain sort. */

import { readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { recordsIn } from '../../../../../core/events/records/record-view.ts';
import { UnreadRecord } from '../../../../../core/events/records/unread-record.ts';
import { memoryStore } from '../../../../../core/events/store/ordered-store.ts';
import { byRank, type RankedEvent, RankedRecord, Sorter } from '../../../../../runtime/streams/backfill/sorter.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('backfill/sorter');
const BOUNDS = { eventsMax: 256, bytesMax: 1 << 20, runsMax: 4 };
const PIECE = 50;

function eventsAt(timeOf: (offset: number) => number): readonly RankedEvent[] {
  return Array.from({ length: 5000 }, (_, offset) => {
    const event = { specversion: '1.0', id: `${offset}`, source: '/', type: 'n', data: new Date(offset) } as const;
    return { sortMs: timeOf(offset), lane: offset % 3, offset, event };
  });
}

/** @returns also the most events that were added and not taken, and whether it has opened its store */
async function sort(events: readonly RankedEvent[], bounds = BOUNDS) {
  const found = { sorted: [] as RankedEvent[], heldMax: 0, hasSpilled: false };
  const open = async () => {
    found.hasSpilled = true;
    return memoryStore();
  };
  const sorter = new Sorter(open, bounds);
  for (let at = 0; at < events.length; at += PIECE) {
    await sorter.add(events.slice(at, at + PIECE));
    found.heldMax = Math.max(found.heldMax, at + PIECE - found.sorted.length);
    const [earliest = null] = events.slice(at + PIECE).sort(byRank);
    for (const taken of sorter.take(earliest)) found.sorted.push(...taken);
  }
  return found;
}

t('shuffled events come out in order and unchanged, through more runs than it keeps', async () => {
  const events = eventsAt((offset) => (offset * 7919) % 1009);
  const { sorted, hasSpilled } = await sort(events);
  assert.equal([sorted, hasSpilled], [events.toSorted(byRank), true]);
});

t('nearly sorted events pass through without the disk', async () => {
  const events = eventsAt((offset) => offset + (offset % 7) * 10);
  const { sorted, hasSpilled, heldMax } = await sort(events);
  assert.equal([sorted, hasSpilled], [events.toSorted(byRank), false]);
  assert.ok(heldMax < 3 * PIECE, `${heldMax}`);
});

function recordsAt(timeOf: (offset: number) => number): readonly RankedRecord[] {
  const writer = new EventBatchWriter();
  for (const { event, offset } of eventsAt(timeOf)) writer.add({ ...event, data: offset }, 0);
  const batch = writer.finish(null);
  return Array.from(
    recordsIn(batch, readBatchHeader(batch, 0), (_, bytes) => bytes),
    (view) => {
      return new RankedRecord(new UnreadRecord(view, { topic: 't', partition: 0 }), timeOf(view.offset), 0);
    },
  );
}

t('shuffled records come back from the disk as their events', async () => {
  const records = recordsAt((offset) => (offset * 7919) % 1009);
  const { sorted } = await sort(records);
  const plain = ({ offset, event }: RankedEvent) => ({ offset, event });
  assert.equal(sorted.map(plain), records.toSorted(byRank).map(plain));
});

t('a few records that wait for long keep no fetch in memory, and the others stay bytes', async () => {
  const records = recordsAt((offset) => (offset % 100 === 0 ? 1e6 : offset));
  const { sorted, hasSpilled } = await sort(records, { ...BOUNDS, bytesMax: 50_000 });
  const stillBytes = sorted.filter((one) => one instanceof RankedRecord);
  assert.is(hasSpilled, false);
  assert.equal(
    stillBytes.filter(({ sortMs, offset }) => sortMs === 1e6 && offset < 4000),
    [],
  );
  assert.ok(stillBytes.length > 4500, `${stillBytes.length}`);
});

t.run();
