import zlib from 'node:zlib';
import { crc32, useNativeCrc32 } from '../../../../core/kit/crc32.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/crc32');

t.after(() => useNativeCrc32(undefined));

t('sums are those of gzip, also when continued, with and without the native function', () => {
  const bytes = Buffer.from(Array.from({ length: 3000 }, (_, index) => (index * 2_654_435_761) >>> 24));
  for (const native of [undefined, zlib.crc32]) {
    useNativeCrc32(native);
    for (const middle of [5, 6, 7, 8, 260, 261, 1000, 2990, 3000]) {
      const expected = zlib.gzipSync(bytes.subarray(5)).subarray(-8).readInt32LE();
      assert.is(crc32(bytes, middle, bytes.length, crc32(bytes, 5, middle, 0)), expected, `split at ${middle}`);
    }
  }
});

t.run();
