/**
 * What viewers need to see of a record besides its event: whether its value is JSON, text, bytes or a tombstone, and
 * its headers.
 */

import { utf8In } from '../../kit/saved-text.ts';
import type { RawRecord } from './carried-record.ts';
import type { CloudEvent } from './envelope.ts';
import { looksBinary } from './kafka-binding.ts';

/** Text as a string, other bytes in base 64. */
export type ShownBytes = string | { readonly base64: string } | null;

export interface ShownRecord {
  readonly key: ShownBytes;
  /** `none`: no value, and no key that this could delete. */
  readonly value: 'json' | 'text' | 'bytes' | 'tombstone' | 'none';
  readonly headers: readonly (readonly [name: string, value: ShownBytes])[];
}

export function shownRecord(record: RawRecord, event: CloudEvent): ShownRecord {
  const headers = record.headers.map(([name, bytes]) => [name, shownBytes(bytes)] as const);
  return { key: shownBytes(record.key), value: valueKindOf(record, event), headers };
}

function valueKindOf({ key, value }: RawRecord, { data, data_base64: base64 }: CloudEvent): ShownRecord['value'] {
  if (value === null) return key === null ? 'none' : 'tombstone';
  if (base64 !== undefined) return 'bytes';
  if (typeof data !== 'string') return 'json';
  // A string comes from JSON if it was quoted, or part of a structured event.
  const text = value.toString();
  return text !== data && /^\s*["{]/.test(text) ? 'json' : 'text';
}

function shownBytes(bytes: Buffer | null): ShownBytes {
  if (bytes === null) return null;
  const text = utf8In(bytes);
  return text === null || looksBinary(text) ? { base64: bytes.toString('base64') } : text;
}
