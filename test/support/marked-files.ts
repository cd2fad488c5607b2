/** Searches all files of a data directory for a mark, also inside compressed batches. */

import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { BATCH_HEADER_SIZE, readBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';
import { decodeJournal } from '../../core/events/log/journal-record.ts';
import { UNPACKED_BYTES_MAX } from '../../core/events/records/record-view.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { decompress } from '../../runtime/events/storage/records/batch-compression.ts';

/** The paths, relative to the directory. It may be in use. */
export function filesWith(directory: string, mark: string): readonly string[] {
  const forms = [Buffer.from(mark), Buffer.from(mark, 'utf16le')];
  const hasMark = (bytes: Buffer): boolean => forms.some((form) => bytes.includes(form));
  return [...filesIn(directory)]
    .filter((path) => path.includes(mark) || contentsOf(path).some(hasMark))
    .map((path) => relative(directory, path));
}

function* filesIn(directory: string): Generator<string> {
  for (const entry of unlessGone(() => readdirSync(directory, { withFileTypes: true })) ?? []) {
    if (entry.isDirectory()) yield* filesIn(join(directory, entry.name));
    else if (entry.isFile()) yield join(directory, entry.name);
  }
}

function contentsOf(path: string): readonly Buffer[] {
  const file = unlessGone(() => readFileSync(path)) ?? Buffer.alloc(0);
  if (path.endsWith('.journal')) return [file, ...decodeJournal(file).pieces.flatMap(({ bytes }) => unpacked(bytes))];
  return path.endsWith('.log') && /\d{20}/.test(path) ? [file, ...unpacked(file)] : [file];
}

/** Stops at reserved space, and at a batch that is being written. */
function unpacked(batches: Buffer): readonly Buffer[] {
  const found: Buffer[] = [];
  for (let at = 0; at + BATCH_HEADER_SIZE <= batches.length && batches[at + 16] === 2;) {
    const { codec, bytes } = readBatchHeader(batches, at);
    if (at + bytes > batches.length) break;
    found.push(decompress(codec, batches.subarray(at + BATCH_HEADER_SIZE, at + bytes), UNPACKED_BYTES_MAX));
    at += bytes;
  }
  return found;
}

function unlessGone<Result>(read: () => Result): Result | null {
  try {
    return read();
  } catch (error) {
    if (propertiesOf(error).code === 'ENOENT') return null;
    throw error;
  }
}
