/**
 * A set of offsets. A partition's file `accepted-losses` has one: the lost offsets that an operator has given up on. Lost offsets
 * are never reused, so a range holds for good, and covers no later damage.
 *
 *     file = "0" { first next } checksum        one a line; the checksum is CRC-32C of all before it
 */

import { crc32c } from '../../kit/crc32.ts';
import type { Loss } from './loss.ts';

export type OffsetRange = Pick<Loss, 'first' | 'next'>;

export class OffsetRanges {
  /** Ascending, with a gap between any two. */
  readonly #ranges: OffsetRange[] = [];

  constructor(ranges: readonly OffsetRange[] = []) {
    for (const { first, next } of ranges.toSorted((a, b) => a.first - b.first)) {
      const last = this.#ranges.at(-1);
      if (last === undefined || last.next < first) this.#ranges.push({ first, next });
      else this.#ranges.splice(-1, 1, { first: last.first, next: Math.max(last.next, next) });
    }
  }

  /** Null for damaged bytes. */
  static decode(bytes: Buffer): OffsetRanges | null {
    const lines = bytes.toString('latin1').split('\n').slice(1, -2);
    const ranges = lines.map((line) => line.split(' ').map(Number)).map(([first = 0, next = 0]) => ({ first, next }));
    const decoded = new OffsetRanges(ranges);
    return decoded.encode().equals(bytes) ? decoded : null;
  }

  covers({ first, next }: OffsetRange): boolean {
    return this.#ranges.some((range) => range.first <= first && range.next >= next);
  }

  with(ranges: readonly OffsetRange[]): OffsetRanges {
    return new OffsetRanges([...this.#ranges, ...ranges]);
  }

  encode(): Buffer {
    const bytes = Buffer.from(['0', ...this.#ranges.map(({ first, next }) => `${first} ${next}`), ''].join('\n'));
    return Buffer.concat([bytes, Buffer.from(`${(crc32c(bytes, 0, bytes.length) >>> 0).toString(16)}\n`)]);
  }
}
