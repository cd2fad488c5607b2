/**
 * Reads stdin as numbered lines, in batches as they arrive: a typed line comes immediately, a file in large batches. It is read no
 * faster than the lines are used. Empty lines are left out.
 */

import { stdin } from 'node:process';
import { asUtf8 } from '../../../core/hooks/text-stream.ts';
import { hasCode, messageOf } from '../../../core/kit/errors.ts';
import { LineSplitter } from '../../kit/admin/line-splitter.ts';
import { UsageError } from './asking.ts';

export interface InputLine {
  readonly text: string;
  /** Starts at 1. */
  readonly number: number;
}

/** Bytes of the longest line. It has room for the largest event. */
const INPUT_LINE_MAX = 17 << 20;

const NEWLINE = 0x0a;

/**
 * @param onUnreadable  gets each line that is too long or not UTF-8, and reading continues after it
 * @throws LineTooLongError, or UsageError for invalid UTF-8, after yielding the lines before it; not with `onUnreadable`
 */
export async function* readInputLines(
  input: AsyncIterable<Uint8Array | string> = stdin,
  onUnreadable?: (number: number, reason: string) => void,
  bytesMax = INPUT_LINE_MAX,
): AsyncGenerator<readonly InputLine[]> {
  // Null during the rest of an unreadable line.
  let splitter: LineSplitter | null = new LineSplitter(bytesMax);
  let number = 1;
  for await (const chunk of withLastNewline(asUtf8(bytesOf(input)))) {
    const lines: InputLine[] = [];
    for (let from = 0, to = 0; from < chunk.length; from = to) {
      to = chunk.indexOf(NEWLINE, from) + 1 || chunk.length;
      try {
        const [text = ''] = splitter?.push(chunk.subarray(from, to)) ?? [];
        if (text.includes('\0'))
          throw new UsageError(`line ${number} has zeros, as UTF-16 without a byte order mark does`);
        // Concatenated files have byte-order marks in the middle.
        if (text.trim() !== '') lines.push({ text: text.replace(/^\ufeff/, ''), number });
      } catch (error) {
        yield lines.splice(0);
        const isEncoding = hasCode(error, 'ERR_ENCODING_INVALID_ENCODED_DATA');
        if (onUnreadable === undefined) throw isEncoding ? new UsageError(`line ${number} is not valid UTF-8`) : error;
        onUnreadable(number, isEncoding ? 'it is not valid UTF-8' : messageOf(error));
        splitter = null;
      }
      if (chunk[to - 1] !== NEWLINE) continue;
      number += 1;
      splitter ??= new LineSplitter(bytesMax);
    }
    if (lines.length > 0) yield lines;
  }
}

async function* withLastNewline(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* chunks;
  yield Uint8Array.of(NEWLINE);
}

async function* bytesOf(input: AsyncIterable<Uint8Array | string>): AsyncGenerator<Uint8Array> {
  for await (const chunk of input) yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
}
