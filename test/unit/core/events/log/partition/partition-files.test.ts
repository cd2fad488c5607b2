/** The small files beside the segments of a partition, and what becomes of them when they are damaged. */

import {
  type BatchHeader,
  nextOffsetOf,
  readBatchHeader,
  stampPlace,
} from '../../../../../../core/events/batch-bytes/batch-header.ts';
import { LeaderEpochs, NOWHERE } from '../../../../../../core/events/log/partition/leader-epochs.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../../../../../core/events/log/partition/segment-checkpoint.ts';
import { SegmentIndex } from '../../../../../../core/events/log/partition/segment-index.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { batch } from '../../../../../support/partition-records.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const files = suite('events/log/partition: files');

files('leader epochs ascend, and those in which nothing was written are forgotten', () => {
  const epochs = new LeaderEpochs();
  assert.equal(epochs.endOf(0, 0), { epoch: -1, endOffset: -1 });
  assert.ok(epochs.begin(2, 0));
  assert.not.ok(epochs.begin(2, 10));
  epochs.begin(4, NOWHERE);
  assert.is(epochs.latest, 4);
  epochs.begin(4, 10);
  epochs.begin(5, 10);
  assert.is(epochs.encode().toString(), '0\n2\n2 0\n5 10\n');
  assert.equal(LeaderEpochs.decode(epochs.encode())?.endOf(4, 30), { epoch: 2, endOffset: 10 });
  for (const text of ['', '0\n', '1\n1\n2 0\n', '0\n2\n2 0\n', '0\n2\n2 0\n2 10\n', '0\n1\nx y\n', '\0\0\0\0']) {
    assert.is(LeaderEpochs.decode(Buffer.from(text)), null, JSON.stringify(text));
  }
});

files('a checkpoint reads back as it was written, or not at all', () => {
  const segment = { baseOffset: 0, endOffset: 10, bytes: 700, maxTimeMs: -1, atMs: 5, cleanTo: -1 };
  for (const segments of [[], [segment, { ...segment, baseOffset: 10, endOffset: 2 ** 50 }]]) {
    const checkpoint = { startOffset: 3, seen: { offset: 7, sinceMs: 8 }, segments };
    const bytes = encodeCheckpoint(checkpoint);
    assert.equal(decodeCheckpoint(bytes), checkpoint);
    for (let at = 0; at < bytes.length; at++) {
      const spoiled = Buffer.from(bytes);
      spoiled[at] = (spoiled[at] as number) ^ 1;
      assert.is(decodeCheckpoint(spoiled), null, `byte ${at}`);
      assert.is(decodeCheckpoint(bytes.subarray(0, at)), null, `cut at ${at}`);
    }
  }
});

files('an index leads to the batch of each offset and time, as a search from the beginning does', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const prng = new Prng(seed);
    const intervalBytes = prng.pick([1, 200, 5000]);
    const baseOffset = prng.below(1000);
    const index = new SegmentIndex(baseOffset, intervalBytes);
    const batches: { readonly header: BatchHeader; readonly position: number }[] = [];
    let position = 0;
    let offset = baseOffset;
    for (let count = prng.below(60); count > 0; count--) {
      const words = Array.from({ length: prng.between(1, 3) }, () => ({ value: 'x', timeMs: prng.below(100) }));
      const bytes = batch(words);
      stampPlace(bytes, 0, { baseOffset: offset, leaderEpoch: 0 });
      const header = readBatchHeader(bytes, 0);
      index.note(header, position);
      batches.push({ header, position });
      position += bytes.length;
      // Compaction leaves gaps.
      offset = nextOffsetOf(header) + (prng.chance(0.2) ? 3 : 0);
    }
    const stored = { offsets: index.encodeOffsets(), times: index.encodeTimes() };
    const read = SegmentIndex.decode(stored, { baseOffset, intervalBytes, bytes: position });
    assert.ok(read !== null, `seed ${seed}`);
    for (const one of [index, read]) {
      for (let wanted = baseOffset; wanted < offset; wanted++) {
        const found = batches.find(({ header }) => nextOffsetOf(header) > wanted)?.position ?? position;
        const from = one.positionOf(wanted);
        assert.ok(from <= found && found - from <= intervalBytes + 300, `seed ${seed}: offset ${wanted}`);
      }
      for (let timeMs = 0; timeMs <= 100; timeMs++) {
        const found = batches.find(({ header }) => header.maxTimeMs >= timeMs)?.position ?? position;
        assert.ok(one.positionOfTime(timeMs) <= found, `seed ${seed}: time ${timeMs}`);
      }
    }
    // A sector that a crash left out.
    if (stored.offsets.length > 16) {
      const offsets = Buffer.from(stored.offsets).fill(0, 8, 16);
      assert.is(SegmentIndex.decode({ ...stored, offsets }, { baseOffset, intervalBytes, bytes: position }), null);
    }
  }
});

files.run();
