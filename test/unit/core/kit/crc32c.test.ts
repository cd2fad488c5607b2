import { crc32c } from '../../../../core/kit/crc32c.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/crc32c');

/** Bit by bit, as the polynomial says. */
function plainSum(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc;
}

t('sums are those of the standard', () => {
  assert.is(crc32c(Buffer.from('123456789'), 0, 9) >>> 0, 0xe3069283);
  // RFC 3720, appendix B.4.
  assert.is(crc32c(Buffer.alloc(32), 0, 32) >>> 0, 0x8a9136aa);
  assert.is(crc32c(Buffer.alloc(32, 0xff), 0, 32) >>> 0, 0x62a8ab43);
});

t('sums are right for every length and place, also where they are made in pieces', () => {
  const bytes = Buffer.from(Array.from({ length: 140_000 }, (_, index) => (index * 2_654_435_761) >>> 24));
  for (const size of [
    0, 1, 7, 8, 15, 16, 511, 512, 513, 527, 528, 5000, 32_767, 32_768, 32_769, 33_279, 33_280, 131_100,
  ]) {
    for (const start of [0, 1, 13]) {
      assert.is(crc32c(bytes, start, start + size), plainSum(bytes.subarray(start, start + size)), `${start}+${size}`);
    }
  }
});

t.run();
