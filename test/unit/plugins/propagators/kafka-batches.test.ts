/** How the `kafka` propagator unpacks what it has fetched. */

import { unpackBatches } from '../../../../plugins/propagators/kafka/fetch-response.ts';
import { compressBatch, decompressForeign } from '../../../../runtime/events/storage/records/batch-compression.ts';
import { batch } from '../../../support/partition-records.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/propagators/kafka: batches');
const VALUES = Array.from({ length: 10 }, (_, index) => String(index).repeat(1000));

function read(packed: Buffer, { from = 0, bytes = Infinity, batchBytesMax = 1 << 20 }) {
  return unpackBatches(packed, { decompress: decompressForeign, batchBytesMax, from, budget: { bytes } });
}

for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
  const packed = compressBatch(batch(VALUES.map((value) => ({ value, timeMs: 1 }))), codec);

  t(`${codec}: a batch ends early at the budget, and the next read continues in it`, () => {
    const parts: string[][] = [];
    for (let from = 0; from < VALUES.length;) {
      const [part] = read(packed, { from, bytes: 4000 });
      parts.push(part?.records.map(({ value }) => String(value)) ?? []);
      from = (part?.lastOffsetDelta ?? Infinity) + 1;
    }
    assert.equal(parts, [VALUES.slice(0, 4), VALUES.slice(4, 8), VALUES.slice(8)]);
    assert.is(read(Buffer.concat([packed, packed.subarray(0, -1)]), {}).length, 1);
  });

  if (codec === 'none') continue;
  t(`${codec}: a batch that unpacks to more than batchBytesMax is refused, and the error names the option`, () => {
    const message = /offset 0 unpacks to more than 5000 bytes: raise the option batchBytesMax/;
    assert.throws(() => read(packed, { batchBytesMax: 5000 }), message);
  });
}

t.run();
