import {
  BATCH_HEADER_SIZE,
  batchFault,
  CorruptBatchError,
  clearAppendTime,
  nextOffsetOf,
  readBatchHeader,
  stampAppendTime,
  stampPlace,
  writeBatchHeader,
} from '../../../../../core/events/batch-bytes/batch-header.ts';
import { batchOf, RecordBatchWriter } from '../../../../../core/events/records/record-batch-writer.ts';
import { encodeMarker, readMarker } from '../../../../../core/events/records/transaction-marker.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { contentOf } from './record-content.ts';

const t = suite('events/records/record-batches');

// Two batches of a log that Apache Kafka 4.4.0 wrote: a transactional record, and the marker that commits it.
const WRITTEN = bytes(`000000000000000f 00000042 00000000 02 58011d14 0010 00000000 000001a28f9f359f 000001a28f9f359f
  0000000000000005 0000 00000000 00000001 20000000026112636f6d6d697474656400`);
const COMMITTED = bytes(`0000000000000010 00000042 00000000 02 2683cee8 0030 00000000
  000001a28f9f3ab6 000001a28f9f3ab6 0000000000000005 0001 ffffffff 00000001 2000000008000000010c00000000000000`);

function bytes(hex: string): Buffer {
  return Buffer.from(hex.replace(/\s/g, ''), 'hex');
}

function plainBatch(): Buffer {
  const writer = new RecordBatchWriter();
  for (const [index, key] of ['a', 'b', 'c'].entries()) {
    writer.add({ timeMs: 1000 - index, key: Buffer.from(key), value: null, headers: [['h', null]] });
  }
  return writer.finish();
}

t('batches of Apache Kafka are read, and written byte for byte', () => {
  assert.is(batchFault(WRITTEN, 0, WRITTEN.length), null);
  const header = readBatchHeader(WRITTEN, 0);
  assert.equal(header, {
    baseOffset: 15,
    bytes: 78,
    leaderEpoch: 0,
    codec: 'none',
    isLogAppendTime: false,
    isTransactional: true,
    isControl: false,
    hasDeleteHorizon: false,
    lastOffsetDelta: 0,
    baseTimeMs: 0x1a28f9f359f,
    maxTimeMs: 0x1a28f9f359f,
    producerId: 5,
    producerEpoch: 0,
    baseSequence: 0,
    recordCount: 1,
  });
  assert.is(nextOffsetOf(header), 16);
  const [record] = contentOf(WRITTEN);
  assert.equal([record?.key?.toString(), record?.value?.toString(), record?.headers], ['a', 'committed', []]);
  const writer = new RecordBatchWriter();
  writer.add({ timeMs: 0x1a28f9f359f, key: Buffer.from('a'), value: Buffer.from('committed') });
  const producer = { producerId: 5, producerEpoch: 0, baseSequence: 0, isTransactional: true };
  assert.equal(writer.finish({ ...producer, baseOffset: 15, leaderEpoch: 0 }), WRITTEN);
});

t('the end of a transaction is written and read like Apache Kafka’s', () => {
  const marker = { producerId: 5, producerEpoch: 1, isCommit: true, coordinatorEpoch: 0 };
  assert.equal(readMarker(COMMITTED, readBatchHeader(COMMITTED, 0)), marker);
  const own = encodeMarker({ ...marker, timeMs: 0x1a28f9f3ab6 });
  stampPlace(own, 0, { baseOffset: 16, leaderEpoch: 0 });
  assert.equal(own, COMMITTED);
  const abort = encodeMarker({ ...marker, isCommit: false, coordinatorEpoch: 9, timeMs: 1 });
  assert.equal(readMarker(abort, readBatchHeader(abort, 0)), { ...marker, isCommit: false, coordinatorEpoch: 9 });
});

t('a place in the log needs no new checksum, and the time of the append gets one', () => {
  const batch = plainBatch();
  stampPlace(batch, 0, { baseOffset: 2 ** 40 + 7, leaderEpoch: 3 });
  assert.is(batchFault(batch, 0, batch.length), null);
  stampAppendTime(batch, 0, 5000);
  assert.is(batchFault(batch, 0, batch.length), null);
  assert.equal(
    contentOf(batch).map(({ offset, timeMs }) => [offset - 2 ** 40, timeMs]),
    [
      [7, 5000],
      [8, 5000],
      [9, 5000],
    ],
  );
  clearAppendTime(batch, 0);
  assert.is(batchFault(batch, 0, batch.length), null);
  assert.equal(
    contentOf(batch).map(({ timeMs }) => timeMs),
    [1000, 999, 998],
  );
});

t('compaction keeps offsets, times and the producer of what it leaves', () => {
  const batch = plainBatch();
  stampPlace(batch, 0, { baseOffset: 20, leaderEpoch: 1 });
  const header = readBatchHeader(batch, 0);
  const kept = batchOf(
    header,
    contentOf(batch).filter(({ offset }) => offset !== 21),
  );
  assert.is(batchFault(kept, 0, kept.length), null);
  assert.equal(
    contentOf(kept).map(({ offset, timeMs, key }) => [offset, timeMs, key?.toString()]),
    [
      [20, 1000, 'a'],
      [22, 998, 'c'],
    ],
  );
  assert.is(nextOffsetOf(readBatchHeader(kept, 0)), 23);
  const empty = batchOf(header, []);
  assert.equal([batchFault(empty, 0, empty.length), contentOf(empty), empty.length], [null, [], BATCH_HEADER_SIZE]);
});

t('a record with many headers and a long value is read back', () => {
  const writer = new RecordBatchWriter();
  const headers = Array.from({ length: 100 }, (_, index) => [`n${index}`, Buffer.alloc(index)] as const);
  const value = Buffer.alloc(100_000, 'x');
  writer.add({ timeMs: -1, key: null, value, headers, offsetDelta: 5 });
  const [record] = contentOf(writer.finish());
  assert.equal([record?.offset, record?.timeMs, record?.key], [5, -1, null]);
  assert.ok(record?.value?.equals(value));
  assert.equal(record?.headers, headers);
});

t('damage is found, and every byte but the place counts', () => {
  const batch = plainBatch();
  for (let at = 12; at < batch.length; at++) {
    const damaged = Buffer.from(batch);
    damaged[at] = (damaged[at] as number) ^ 1;
    const isPlace = at < 16;
    assert.is(batchFault(damaged, 0, damaged.length) === null, isPlace, `byte ${at}`);
  }
  for (let end = 0; end < batch.length; end++) assert.match(batchFault(batch, 0, end) ?? '', /cut off/);
});

t('a right checksum does not make a batch right', () => {
  const header = readBatchHeader(plainBatch(), 0);
  const forged = (changes: Partial<typeof header>): Buffer => {
    const batch = plainBatch();
    writeBatchHeader(batch, 0, { ...header, ...changes });
    return batch;
  };
  const faults = [
    [{ recordCount: 4 }, /4 records/],
    [{ recordCount: -1 }, /-1 records/],
    [{ baseOffset: -1 }, /base offset/],
    [{ baseOffset: 2 ** 53 }, /base offset/],
    [{ producerId: 2 ** 54 }, /producer id/],
    [{ maxTimeMs: -(2 ** 60) }, /max timestamp/],
  ] as const;
  for (const [changes, fault] of faults) assert.match(batchFault(forged(changes), 0, 1000) ?? '', fault);
  for (const changes of [{ recordCount: 2 }, { lastOffsetDelta: 1, recordCount: 2 }, { bytes: header.bytes - 1 }]) {
    const batch = forged(changes);
    assert.is(batchFault(batch, 0, batch.length), null);
    assert.throws(() => contentOf(batch), CorruptBatchError);
  }
});

t.run();
