/** The sorter of a backfill, against a plain sort. */

import { memoryStore } from '../../../../../core/events/store/ordered-store.ts';
import { byRank, type RankedEvent, Sorter } from '../../../../../runtime/streams/backfill/sorter.ts';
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
async function sort(events: readonly RankedEvent[]) {
  const found = { sorted: [] as RankedEvent[], heldMax: 0, hasSpilled: false };
  const open = async () => {
    found.hasSpilled = true;
    return memoryStore();
  };
  const sorter = new Sorter(open, BOUNDS);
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

t.run();
