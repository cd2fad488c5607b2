import zlib from 'node:zlib';
import { crc32, crc32c } from '../../../../core/kit/crc32.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/crc32');

t('CRC-32 is that of gzip, also when continued', () => {
  const bytes = Buffer.from(Array.from({ length: 3000 }, (_, index) => (index * 2_654_435_761) >>> 24));
  for (const middle of [5, 6, 7, 8, 260, 261, 1000, 2990, 3000]) {
    const expected = zlib.gzipSync(bytes.subarray(5)).subarray(-8).readInt32LE();
    assert.is(crc32(bytes, middle, bytes.length, crc32(bytes, 5, middle, 0)), expected, `split at ${middle}`);
  }
});

/** Bit by bit, as the polynomial says. */
function plainSum(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc;
}

t('CRC-32C is that of the standard', () => {
  assert.is(crc32c(Buffer.from('123456789'), 0, 9) >>> 0, 0xe3069283);
  // RFC 3720, appendix B.4.
  assert.is(crc32c(Buffer.alloc(32), 0, 32) >>> 0, 0x8a9136aa);
  assert.is(crc32c(Buffer.alloc(32, 0xff), 0, 32) >>> 0, 0x62a8ab43);
});

t('CRC-32C is right for every length and position', () => {
  const bytes = Buffer.from(Array.from({ length: 140_000 }, (_, index) => (index * 2_654_435_761) >>> 24));
  for (const size of [0, 1, 7, 8, 15, 16, 255, 256, 257, 5000, 131_100]) {
    for (const start of [0, 1, 13]) {
      assert.is(crc32c(bytes, start, start + size), plainSum(bytes.subarray(start, start + size)), `${start}+${size}`);
    }
  }
});

t.run();
