/** Records that go straight into a batch have the bytes of their events. */

import { closeBatch } from '../../../../../core/events/batch-bytes/batch-buffer.ts';
import { EntryText } from '../../../../../core/events/envelope/short-entry.ts';
import { inputsNote } from '../../../../../core/events/groups/position-note.ts';
import { JoinedChanges } from '../../../../../core/events/operators/joined-changes.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { eventRecords, type OwnRecords, OwnRecordWriter } from '../../../../../core/events/records/own-records.ts';
import { NEVER, type StoreRecord, topicRecords } from '../../../../../core/events/state/record-format.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/records/own-records');
const PRODUCER = { producerId: 7, producerEpoch: 0, baseSequence: 3, isTransactional: false };
const ODD_CHARS = ['\0', '\u0001', '\n', '"', '\\', '\u007f', '\u0080', 'é', 'Ģ', '\uffff', '\ud800', '😀'];

/** Its size is near one at which a length takes another byte. */
function drawText(prng: Prng): string {
  const plain = 'x'.repeat(prng.pick([0, 0, 25, 45, 55, 4000, 8170]) + prng.below(20));
  return Array.from({ length: prng.below(3) }, () => prng.pick(ODD_CHARS)).join(plain.slice(0, 2)) + plain;
}

function drawRecords(prng: Prng): OwnRecords {
  const ids = { prefix: 'k3x-', first: prng.pick([0, 8, 97, 999_998, 2 ** 40]) };
  const stamp = {
    source: `/pipelines/${prng.pick(['p', 'é'.repeat(40)])}`,
    time: `2027-01-0${1 + prng.below(9)}T00:00:00Z`,
  };
  const some = <Item>(draw: (at: number) => Item): Item[] => Array.from({ length: prng.below(6) }, (_, at) => draw(at));
  if (prng.chance(0.1)) return inputsNote({ serial: 'é'.repeat(prng.below(100)) });
  if (prng.chance(0.2)) return eventRecords(some((serial) => inputsNote({ serial })).flatMap((one) => one.events()));
  if (prng.chance(0.5)) {
    const drawRecord = (id: number): StoreRecord => {
      const [name, text] = [drawText(prng), prng.chance(0.3) ? null : drawText(prng)];
      return prng.pick<StoreRecord>([
        { type: 'key', partition: id, key: name, text },
        { type: 'note', partition: id, name, text, expiresMs: prng.pick([NEVER, 12]) },
        { type: 'waiting', partition: 0, id, text },
      ]);
    };
    return topicRecords(some(drawRecord), ids, stamp);
  }
  const joined = new JoinedChanges();
  const drawValue = () => prng.pick([undefined, null, 1, { a: drawText(prng) }, new EntryText('[1,"é"]')]);
  const drawChanges = () => some((at) => ({ key: drawText(prng) + at, value: drawValue() }));
  joined.add(some((at) => ({ partition: at % 2, operator: prng.pick(['steps', 'é"']), changes: drawChanges() })));
  return joined.records(prng.chance(0.2) ? stamp : null, ids);
}

t('a batch of notes, entries and records of the store is the same as that of their events', () => {
  const own = new OwnRecordWriter();
  for (const seed of seedsToPlay(500)) {
    const prng = new Prng(seed);
    const lists = Array.from({ length: 4 }, () => drawRecords(prng));
    const plain = new EventBatchWriter();
    for (const records of lists) {
      assert.is(records.events().length, records.count, `seed ${seed}`);
      for (const event of records.events()) plain.add({ ...event }, 1000 + seed);
    }
    if (plain.count === 0) continue;
    assert.ok(closeBatch(own.batchOf(lists, 1000 + seed), PRODUCER).equals(plain.finish(PRODUCER)), `seed ${seed}`);
  }
});

t('a value that JSON cannot express leaves nothing behind for the next batch', () => {
  const [own, joined] = [new OwnRecordWriter(), new JoinedChanges()];
  const notes = inputsNote({ serial: 1 });
  joined.add([{ partition: 0, operator: 'steps', changes: [{ key: 'a', value: 1n }] }]);
  assert.throws(() => own.batchOf([notes, joined.records(null, { prefix: 'p', first: 1 })], 1000), /BigInt/);
  const [next, first] = [own, new OwnRecordWriter()].map((one) => closeBatch(one.batchOf([notes], 1000), PRODUCER));
  assert.equal(next, first);
});

t.run();
