import { gzipSync } from 'node:zlib';
import {
  batchFault,
  CODECS,
  type Codec,
  CorruptBatchError,
  readBatchHeader,
  stampPlace,
} from '../../../../../../core/events/batch-bytes/batch-header.ts';
import { EventBatchWriter } from '../../../../../../core/events/records/event-batch-writer.ts';
import { eventIn } from '../../../../../../core/events/records/event-reader.ts';
import { recordsIn } from '../../../../../../core/events/records/record-view.ts';
import { encodeBlock } from '../../../../../../runtime/ensemble/storage/snappy-block.ts';
import { compressBatch, decompress } from '../../../../../../runtime/events/storage/records/batch-compression.ts';
import { packLz4, unpackLz4 } from '../../../../../../runtime/events/storage/records/lz4-frames.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../../support/seeds.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { ZSTD_SAMPLES } from '../../../../../support/zstd-samples.ts';

const t = suite('events/records/batch-compression');

const PLACE = { topic: 'orders', partition: 0 };

function batchOf(count: number): Buffer {
  const writer = new EventBatchWriter();
  for (let index = 0; index < count; index++) {
    writer.add({ specversion: '1.0', id: `${index}`, source: '/s', type: 't', data: { index } }, 1000 + index);
  }
  return writer.finish({ producerId: 5, producerEpoch: 0, baseSequence: 9, isTransactional: false });
}

function eventsOf(batch: Buffer): unknown {
  return Array.from(recordsIn(batch, readBatchHeader(batch, 0), decompress), (record) => [
    record.offset,
    record.timeMs,
    eventIn(record, PLACE),
  ]);
}

t('a batch keeps its events and its place in every codec, and from one to another', () => {
  const plain = batchOf(3000);
  stampPlace(plain, 0, { baseOffset: 70, leaderEpoch: 2 });
  const expected = eventsOf(plain);
  let batch = plain;
  for (const codec of [...CODECS, ...CODECS].reverse()) {
    batch = compressBatch(batch, codec);
    assert.is(batchFault(batch, 0, batch.length), null);
    const { codec: _, bytes: __, ...header } = readBatchHeader(batch, 0);
    const { codec: ___, bytes: ____, ...before } = readBatchHeader(plain, 0);
    assert.equal(header, before);
    assert.equal(eventsOf(batch), expected, codec);
    assert.ok(codec === 'none' ? batch.equals(plain) : batch.length < plain.length / 4, codec);
    assert.is(compressBatch(batch, codec), batch, 'it stays as it is');
  }
});

t('a batch that would grow stays as it is', () => {
  const single = batchOf(1);
  for (const codec of CODECS) assert.is(compressBatch(single, codec), single);
});

t('lz4 brings back whatever was packed', () => {
  for (const seed of seedsToPlay(60)) {
    const prng = new Prng(seed);
    const words = Array.from({ length: prng.between(1, 300) }, () => prng.next().toString(36));
    const size = prng.skewed(0, 200_000);
    let text = '';
    while (text.length < size) text += prng.chance(0.1) ? 'z'.repeat(prng.below(2000)) : prng.pick(words);
    const bytes = Buffer.from(text);
    assert.ok(unpackLz4(packLz4(bytes), bytes.length).equals(bytes), `seed ${seed}`);
  }
});

t('lz4 frames of other writers are read as their flags say', () => {
  const [header, block] = [Buffer.from('04224d18', 'hex'), Buffer.from('056162636465', 'hex')];
  const literals = Buffer.concat([Buffer.from('06000000', 'hex'), Buffer.from([0x50]), block.subarray(1)]);
  // Repeats five characters of the block before, and ends with one more.
  const linked = Buffer.from('05000000' + '010500' + '1066', 'hex');
  const sums = Buffer.from('ffffffff', 'hex');
  const end = Buffer.alloc(4);
  const plainFrame = [header, Buffer.from('404000', 'hex'), literals, linked, end];
  const richFrame = [
    header,
    Buffer.from('5c40', 'hex'),
    Buffer.from('0a00000000000000', 'hex'),
    Buffer.from('00', 'hex'),
    ...[literals, sums, linked, sums, end, sums],
  ];
  assert.is(unpackLz4(Buffer.concat([...plainFrame, ...richFrame]), 100).toString(), 'abcdeabcdefabcdeabcdef');
});

t('snappy comes as one block from some clients', () => {
  const text = Buffer.from('again and again and again and again');
  assert.equal(decompress('snappy', encodeBlock(text), 100), text);
});

t('zstd frames of other writers are read, also several in a row', () => {
  for (const { text, frame } of ZSTD_SAMPLES) {
    assert.is(decompress('zstd', frame, text.length).toString(), text);
    assert.throws(() => decompress('zstd', frame, text.length - 1), CorruptBatchError);
    assert.is(decompress('zstd', Buffer.concat([frame, frame]), 1 << 20).toString(), text + text);
  }
});

t('records that unpack to more than allowed, or not at all, are refused', () => {
  const zeros = Buffer.alloc(1 << 20);
  const bombs: Partial<Record<Codec, readonly Buffer[]>> = {
    gzip: [gzipSync(zeros)],
    snappy: [encodeBlock(zeros.subarray(0, 1 << 16)), Buffer.from('ffffff7f00', 'hex')],
    lz4: [packLz4(zeros)],
    zstd: [
      // Blocks of one repeated byte: 128 KiB each, behind a window of 1 TiB.
      Buffer.from(`28b52ffd00f0${'02001000'.repeat(20)}03001000`, 'hex'),
      // No window, and a content of 2 GiB.
      Buffer.from('28b52ffda0ffffff7f03001000', 'hex'),
    ],
  };
  for (const codec of CODECS) {
    for (const bytes of bombs[codec] ?? []) {
      assert.throws(() => decompress(codec, bytes, 1000), CorruptBatchError, codec);
      assert.throws(() => decompress(codec, bytes.subarray(0, 9), 1 << 21), CorruptBatchError, codec);
    }
  }
});

t.run();
