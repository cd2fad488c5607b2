/** Adler-32 beside zlib, which ends what it compresses with the sum. */

import { deflateSync } from 'node:zlib';
import { adler32 } from '../../../../../core/ensemble/jute/adler32.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('jute/adler32');

const sumOfZlib = (bytes: Uint8Array): number => deflateSync(bytes).subarray(-4).readUInt32BE();

t('sums are those of zlib for every length, place and value', () => {
  const mixed = Buffer.from(Array.from({ length: 12_000 }, (_, index) => (index * 2_654_435_761) >>> 24));
  for (const bytes of [mixed, Buffer.alloc(12_000, 0xff)]) {
    for (const size of [0, 1, 7, 8, 9, 15, 16, 17, 100, 4095, 4096, 4097, 5551, 5552, 5553, 11_104, 11_900]) {
      for (const start of [0, 1, 13]) {
        const expected = sumOfZlib(bytes.subarray(start, start + size));
        assert.is(adler32(bytes, start, start + size), expected, `${start}+${size}`);
      }
    }
  }
});

t('a sum continues where the one before it ended', () => {
  const bytes = Buffer.alloc(20_000, 0xfe);
  for (const cut of [1, 8, 4000, 5552, 19_999]) {
    assert.is(adler32(bytes, cut, bytes.length, adler32(bytes, 0, cut)), sumOfZlib(bytes), `${cut}`);
  }
});

t.run();
