/**
 * What a move of a topic between two logs knows of their records, and how it judges a copy: every record of the source is in the
 * copy once, in its order, as it was, and nothing else is. Excused is only what either side's own settings, or an erase, may have deleted since.
 */

import type { RawRecord } from '../envelope/carried-record.ts';
import type { TopicSettings } from '../topics/topic-settings.ts';

/** A record where it stands. */
export interface RecordAtOffset {
  readonly offset: number;
  /** When it was appended first, milliseconds since 1970: retention goes by it. */
  readonly timeMs: number;
  /** As it is stored. */
  readonly record: RawRecord;
  /** The offset in the source that the copy was made from; null where a copy does not say it. */
  readonly origin: number | null;
}

/** The settings by which a topic deletes records. */
export type Deletion = Pick<TopicSettings, 'retentionMs' | 'retentionBytes' | 'keepHandledMs' | 'cleanup'>;

export function deletesAnything({ retentionMs, retentionBytes, keepHandledMs, cleanup }: Deletion): boolean {
  return retentionMs !== null || retentionBytes !== null || keepHandledMs != null || cleanup !== 'delete';
}

/** The age below which no event is removed for its age. Null if none ever is. */
export function keptForMs({ retentionMs, keepHandledMs }: Deletion): number | null {
  const keepMs = Math.min(retentionMs ?? Infinity, keepHandledMs ?? Infinity);
  return keepMs === Infinity ? null : keepMs;
}

export function isSameRecord(a: RecordAtOffset, b: RecordAtOffset): boolean {
  const { key, value, headers } = a.record;
  if (a.timeMs !== b.timeMs || !isSameBytes(key, b.record.key) || !isSameBytes(value, b.record.value)) return false;
  const others = b.record.headers;
  if (headers.length !== others.length) return false;
  return headers.every(([name, text], at) => others[at]?.[0] === name && isSameBytes(text, others[at][1]));
}

function isSameBytes(a: Buffer | null, b: Buffer | null): boolean {
  return a === null || b === null ? a === b : a.equals(b);
}

/** For a checksum: the same for the same records only. */
export function recordBytes({ timeMs, record: { key, value, headers } }: RecordAtOffset): Buffer {
  const size = headers.reduce((sum, [name, text]) => sum + 8 + Buffer.byteLength(name) + (text?.length ?? 0), 0);
  const bytes = Buffer.allocUnsafe(16 + (key?.length ?? 0) + (value?.length ?? 0) + size);
  let at = bytes.writeDoubleBE(timeMs);
  const put = (part: Buffer | string | null): void => {
    const from = at + 4;
    const length = part === null ? -1 : typeof part === 'string' ? bytes.write(part, from) : part.copy(bytes, from);
    at = bytes.writeInt32BE(length, at) + Math.max(0, length);
  };
  put(key);
  put(value);
  for (const [name, text] of headers) {
    put(name);
    put(text);
  }
  return bytes;
}

/**
 * `same`      the copy has it
 * `extra`     the copy has something before it that the source has not, or not any more
 * `missing`   the copy does not have it
 * `changed`   the copy has something else in its place
 */
type Relation = 'same' | 'extra' | 'missing' | 'changed';

export interface Pair {
  readonly source: RecordAtOffset;
  /** The next one of the copy; null after its last. */
  readonly copy: RecordAtOffset | null;
  /** Their bytes are the same. */
  readonly isEqual: boolean;
  /** The settings of the copy's topic may have deleted the source's record there. */
  readonly mayBeDeleted: boolean;
}

export function relate({ source, copy, isEqual, mayBeDeleted }: Pair): Relation {
  if (copy === null) return 'missing';
  if (copy.origin === null) return isEqual ? 'same' : mayBeDeleted ? 'missing' : 'extra';
  if (copy.origin === source.offset) return isEqual ? 'same' : 'changed';
  return copy.origin < source.offset ? 'extra' : 'missing';
}

interface Circumstances {
  readonly nowMs: number;
  /** No record before it was found. */
  readonly isFirst: boolean;
  /** The topic has deleted its records up to the place where this one would be. It went by its own clock at that time, not by `nowMs`. */
  readonly isTrimmed?: boolean;
}

/** Whether a topic with these settings may have deleted the record by now. */
export function mayDelete(
  { retentionMs, retentionBytes, keepHandledMs, cleanup }: Deletion,
  { record: { key }, timeMs }: RecordAtOffset,
  { nowMs, isFirst, isTrimmed = false }: Circumstances,
): boolean {
  if (cleanup !== 'delete' && key !== null) return true;
  if (cleanup === 'compact') return false;
  const keepMs = Math.min(retentionMs ?? Infinity, keepHandledMs ?? Infinity);
  return timeMs < nowMs - keepMs || (keepMs < Infinity && isTrimmed) || (retentionBytes !== null && isFirst);
}
