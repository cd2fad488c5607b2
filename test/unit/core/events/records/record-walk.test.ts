import { readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { RecordWalk } from '../../../../../core/events/records/unread-record.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/records/record-walk');
const EXTRA_BYTES = 1000;

function batchAt(baseOffset: number, count: number) {
  const writer = new EventBatchWriter();
  for (let at = 0; at < count; at += 1) writer.add({ specversion: '1.0', id: `${at}`, source: '/', type: 'n' }, 0);
  const batch = Buffer.from(writer.finish(null));
  return { batch, header: { ...readBatchHeader(batch, 0), baseOffset } };
}

/** Each piece's offsets, and then the offset after it. */
function piecesOf(batches: readonly ReturnType<typeof batchAt>[], from: number, to: number, perPiece = Infinity) {
  const walk = new RecordWalk(batches.values(), {
    from,
    to,
    pieceBytes: perPiece * EXTRA_BYTES,
    extraBytes: EXTRA_BYTES,
    decompress: (_, bytes) => bytes,
    onProblem(text) {
      throw new Error(text);
    },
  });
  const pieces: string[] = [];
  do {
    const offsets: number[] = [];
    for (let record = walk.next(); record !== null; record = walk.next()) offsets.push(record.offset);
    pieces.push(`${offsets} → ${walk.readTo}`);
  } while (walk.beginPiece());
  return pieces;
}

t('it gives the records between its offsets, and passes the gaps', () => {
  const batches = [batchAt(0, 3), batchAt(5, 3)];
  assert.equal(piecesOf(batches, 1, 7), ['1,2,5,6 → 7']);
  assert.equal(piecesOf(batches, 0, 4), ['0,1,2 → 4']);
  assert.equal(piecesOf(batches, 6, 10), ['6,7 → 10']);
  assert.equal(piecesOf([], 6, 10), [' → 10']);
});

t('a full piece ends within a batch, and the next one continues there', () => {
  assert.equal(piecesOf([batchAt(0, 3), batchAt(5, 3)], 0, 9, 2), ['0,1 → 2', '2,5 → 6', '6,7 → 8', ' → 9']);
});

t('a batch whose records differ from its header is reported with its offsets', () => {
  const { batch, header } = batchAt(5, 3);
  const faults = [
    [{ recordCount: 2 }, /offsets 5 to 7 do not decode.*more follows the 2 records/],
    [{ recordCount: 0 }, /offsets 5 to 7 do not decode.*more follows the 0 records/],
    [{ recordCount: 4 }, /offsets 5 to 7 do not decode/],
    [{ lastOffsetDelta: 1 }, /offsets 5 to 6 do not decode.*the offset 7 follows 6/],
  ] as const;
  for (const [fault, message] of faults)
    assert.throws(() => piecesOf([batchAt(0, 2), { batch, header: { ...header, ...fault } }], 0, 20), message);
});

t.run();
