import {
  BATCH_HEADER_SIZE,
  type BatchHeader,
  readBatchHeader,
  writeBatchHeader,
} from '../../../../../../core/events/batch-bytes/batch-header.ts';
import { type BatchRules, checkClientBatch } from '../../../../../../core/events/log/partition/batch-checks.ts';
import { encodeMarker } from '../../../../../../core/events/records/transaction-marker.ts';
import { compressBatch, decompress } from '../../../../../../runtime/events/storage/records/batch-compression.ts';
import { batch, TIME_MS } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const checks = suite('events/log/batch-checks');

const RULES: BatchRules = { batchBytesMax: 500, needsKeys: false, timesMs: { from: TIME_MS - 10, to: TIME_MS + 10 } };

/** Kafka's error code and the record that is to blame; null if the batch is taken. */
function check(bytes: Buffer, rules: Partial<BatchRules> = {}): readonly [number, number | null] | null {
  const refusal = checkClientBatch(bytes, { ...RULES, ...rules }, decompress);
  return refusal === null ? null : [refusal.errorCode, refusal.recordIndexes[0] ?? null];
}

checks('a batch is taken or refused with the error that Kafka has for it', () => {
  const sound = batch(['a', 'b']);
  const spoiled = Buffer.from(sound);
  spoiled[70] = 7;
  const old = Buffer.from(sound);
  old[16] = 1;
  const marker = encodeMarker({
    producerId: 1,
    producerEpoch: 0,
    isCommit: true,
    coordinatorEpoch: 0,
    timeMs: TIME_MS,
  });
  const INVALID = [87, null];
  assert.is(check(sound), null);
  assert.equal(check(spoiled), [2, null], 'checksum');
  assert.equal(check(sound.subarray(0, -1)), [2, null], 'cut off');
  assert.equal(check(old), INVALID, 'an old format');
  assert.equal(check(Buffer.alloc(0)), INVALID, 'no batch');
  assert.equal(check(Buffer.concat([sound, sound])), INVALID, 'two batches');
  assert.equal(check(batch(['x'.repeat(500)])), [10, null], 'too large');
  assert.equal(check(marker), INVALID, 'a marker');
  assert.equal(check(batch([])), INVALID, 'no record');
  assert.equal(check(batch(['a'], { lastOffsetDelta: 3 })), INVALID, 'more offsets than records');
  assert.equal(check(batch(['a'], { producerId: 3, producerEpoch: 0 })), INVALID, 'a producer without a sequence');
  assert.equal(check(batch(['a'], { isTransactional: true })), INVALID, 'a transaction of nobody');
  for (const [timeMs, code] of [
    [-1, null],
    [TIME_MS + 10, null],
    [TIME_MS + 11, 32],
    [TIME_MS - 11, 32],
  ] as const) {
    const found = check(batch([{ value: 'a', timeMs }]));
    assert.is(found?.[0] ?? null, code, `time ${timeMs}`);
  }
  assert.is(check(batch([{ value: 'a', timeMs: 5 }]), { timesMs: null }), null);
});

checks('a refusal names every record without a key, up to a thousand', () => {
  const rules = { ...RULES, needsKeys: true, batchBytesMax: 1 << 20 };
  const named = (bytes: Buffer) => checkClientBatch(bytes, rules, decompress)?.recordIndexes;
  assert.equal(named(batch(['a', { value: 'b', key: 'k' }, 'c'])), [0, 2]);
  assert.is(named(batch(Array.from({ length: 1500 }, () => 'a')))?.length, 1000);
});

checks('in a compacted topic each record needs a key, packed or not', () => {
  const words = [{ value: 'a', key: 'k' }, { value: null, key: 'k' }, 'b'];
  for (const codec of ['none', 'gzip', 'snappy', 'lz4'] as const) {
    assert.equal(check(compressBatch(batch(words), codec), { needsKeys: true }), [87, 2], codec);
    assert.is(check(compressBatch(batch(words), codec)), null);
    assert.is(check(compressBatch(batch(words.slice(0, 2)), codec), { needsKeys: true }), null);
  }
});

/** The batch with other records or another header, and a right checksum. */
function forged(sound: Buffer, changes: Partial<BatchHeader>, records = sound.subarray(BATCH_HEADER_SIZE)): Buffer {
  const bytes = Buffer.concat([sound.subarray(0, BATCH_HEADER_SIZE), records]);
  writeBatchHeader(bytes, 0, { ...readBatchHeader(sound, 0), ...changes, bytes: bytes.length });
  return bytes;
}

for (const codec of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
  checks(`refuses a ${codec} batch that does not unpack or whose count is false`, () => {
    const sound = compressBatch(batch(['a', 'b', 'c'].map((letter) => letter.repeat(100))), codec);
    assert.is(check(forged(sound, {})), null);
    assert.equal(check(forged(sound, { codec }, Buffer.from('\x05no batch'))), [87, null]);
    assert.equal(check(forged(sound, {}, sound.subarray(BATCH_HEADER_SIZE, -9))), [87, null], 'cut off');
    for (const recordCount of [2, 4, 2 ** 31 - 1]) {
      assert.equal(check(forged(sound, { recordCount, lastOffsetDelta: recordCount - 1 })), [87, null]);
    }
  });

  checks(`refuses a ${codec} batch that unpacks to more than 16 MiB, unless the topic allows that size`, () => {
    const large = compressBatch(batch(['a'.repeat(16 << 20)]), codec);
    assert.equal(check(large, { batchBytesMax: 1 << 20 }), [10, null]);
    assert.is(check(large, { batchBytesMax: 17 << 20 }), null);
  });
}

checks('refuses a record whose count of headers is false', () => {
  const sound = batch(['a']);
  for (const count of [2, 1]) {
    const records = Buffer.concat([sound.subarray(BATCH_HEADER_SIZE, -1), Buffer.from([count])]);
    assert.equal(check(forged(sound, {}, records)), [87, null]);
  }
});

checks.run();
