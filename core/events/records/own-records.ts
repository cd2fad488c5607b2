/**
 * Writes the records of a pipeline's state topic straight into the batch of their commit, without an event for each. The bytes are the
 * same as those of their events: short-entry.ts has the form of an entry, and kafka-binding.ts that of a text.
 *
 * They are encoded before they are queued, so their exact size is known, and the batch gets its producer when it is sent.
 */

import { BatchBuffer, ONE_BYTE, type OpenBatch, TWO_BYTES } from '../batch-bytes/batch-buffer.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { ATTRIBUTE_PREFIX, CONTENT_TYPE } from '../envelope/kafka-binding.ts';
import { EntryText, type RecordStamp } from '../envelope/short-entry.ts';
import { EventBatchWriter } from './event-batch-writer.ts';
import { SHORT_LEAD } from './header-writer.ts';

/** Records that the runtime builds for a topic of its own. They are complete, and need no check. */
export interface OwnRecords {
  readonly count: number;
  writeTo(writer: OwnRecordWriter): void;
  /** For a broker, an observer of the topic, or more than one batch takes. */
  events(): readonly CloudEvent[];
}

/** What the ids of one writer's records begin with, and the number that follows in the first of a list. */
export interface RecordIds {
  readonly prefix: string;
  readonly first: number;
}

const [QUOTE, BACKSLASH, CLOSE_LIST] = [0x22, 0x5c, 0x5d];
/** How JSON spells each ASCII character; undefined for most, which stand for themselves. */
const ESCAPES = Array.from({ length: 0x80 }, (_, unit) => {
  const json = JSON.stringify(String.fromCharCode(unit)).slice(1, -1);
  return unit < 0x20 || unit === QUOTE || unit === BACKSLASH ? json : undefined;
});

/** As in `\u0000`. */
const ESCAPED_MAX = 6;
/** What JSON adds to most names of a stream's entries: the quotes, the bracket, and the escapes of three separators. */
const USUAL_ESCAPES = 18;

/** Each text with its length, as a record has the names and values of its headers. @param count  of the headers, if these are the first */
export function headerBytes(texts: readonly string[], count?: number): Uint8Array {
  const bytes = texts.flatMap((text) => [2 * text.length, ...Buffer.from(text)]);
  return Uint8Array.from(count === undefined ? bytes : [2 * count, ...bytes]);
}

const FIRST_ATTRIBUTES = [`${ATTRIBUTE_PREFIX}specversion`, '1.0', `${ATTRIBUTE_PREFIX}id`];
const BEFORE_TEXT_ID = headerBytes(FIRST_ATTRIBUTES, 7);
const BEFORE_TOMBSTONE_ID = headerBytes(FIRST_ATTRIBUTES, 6);
const TEXT_TYPE = headerBytes([CONTENT_TYPE, 'text/plain']);

/** The headers of a text between its time and its key. @param type  ASCII, and shorter than 64 characters */
export function typeHeadersOf(type: string): Uint8Array {
  return headerBytes([`${ATTRIBUTE_PREFIX}type`, type, `${ATTRIBUTE_PREFIX}partitionkey`]);
}

export class OwnRecordWriter {
  readonly #buffer = new BatchBuffer();
  readonly #events = new EventBatchWriter(this.#buffer);
  #timeMs = 0;
  #idPrefix = '';
  #idNumber = 0;
  #stamp: RecordStamp = { source: '', time: '' };
  /** Where an earlier text has the headers of that stamp. Empty if there is no such text. */
  #stampFrom = 0;
  #stampTo = 0;

  /** @throws BatchTooLargeError; TypeError for data that JSON cannot express */
  batchOf(lists: readonly OwnRecords[], timeMs: number): OpenBatch {
    this.#timeMs = timeMs;
    this.#events.forgetLast();
    try {
      for (const records of lists) records.writeTo(this);
      return this.#buffer.take();
    } finally {
      this.#buffer.reset();
    }
  }

  addEvent(event: CloudEvent): void {
    this.#events.add(event, this.#timeMs);
  }

  /** Call it before a list of entries or texts. Their ids count up. */
  begin({ prefix, first }: RecordIds, stamp = this.#stamp): void {
    this.#idPrefix = prefix;
    this.#idNumber = first;
    this.#stamp = stamp;
    this.#stampTo = this.#stampFrom;
  }

  /** @param lead  a record's key is this, the JSON of the entry's key, and `]` */
  addEntries(lead: string, entries: readonly { readonly key: string; readonly value: unknown }[]): void {
    const buffer = this.#buffer;
    for (let index = 0; index < entries.length; index += 1) {
      const { key, value } = entries[index] as (typeof entries)[number];
      const json: string | undefined = value instanceof EntryText ? value.text : JSON.stringify(value);
      const valueAt = putEntryKey(buffer, buffer.beginRecord(this.#timeMs, buffer.count), lead, key);
      const at = json === undefined ? buffer.putCount(valueAt, -1) : buffer.putText(valueAt, json);
      buffer.endRecord(buffer.putNumbered(at, SHORT_LEAD, this.#idPrefix, this.#idNumber++), this.#timeMs);
    }
  }

  /** @param type  from `typeHeadersOf` @param text  null deletes the key */
  addText(type: Uint8Array, key: string, text: string | null): void {
    const buffer = this.#buffer;
    const keyAt = buffer.beginRecord(this.#timeMs, buffer.count);
    const valueAt = buffer.putText(keyAt, key);
    let at = text === null ? buffer.putCount(valueAt, -1) : buffer.putText(valueAt, text);
    const lead = text === null ? BEFORE_TOMBSTONE_ID : BEFORE_TEXT_ID;
    const stampAt = buffer.putNumbered(at, lead, this.#idPrefix, this.#idNumber++);
    const isKnown = this.#stampTo > this.#stampFrom;
    const typeAt = isKnown ? buffer.repeat(stampAt, this.#stampFrom, this.#stampTo) : this.#putStamp(stampAt);
    at = buffer.repeat(buffer.putRaw(typeAt, type), keyAt, valueAt);
    if (text !== null) at = buffer.putRaw(at, TEXT_TYPE);
    buffer.endRecord(at, this.#timeMs);
    // The record has moved if its length needs more room.
    this.#stampFrom = stampAt + buffer.end - at;
    this.#stampTo = typeAt + buffer.end - at;
  }

  /** For a record whose headers never change. @param headers  from `headerBytes` */
  addFixed(key: string, text: string, headers: Uint8Array): void {
    const buffer = this.#buffer;
    const valueAt = buffer.putText(buffer.beginRecord(this.#timeMs, buffer.count), key);
    buffer.endRecord(buffer.putRaw(buffer.putText(valueAt, text), headers), this.#timeMs);
  }

  #putStamp(begin: number): number {
    const buffer = this.#buffer;
    const at = buffer.putText(buffer.putText(begin, `${ATTRIBUTE_PREFIX}source`), this.#stamp.source);
    return buffer.putText(buffer.putText(at, `${ATTRIBUTE_PREFIX}time`), this.#stamp.time);
  }
}

/** Writes the key without building it. */
function putEntryKey(buffer: BatchBuffer, begin: number, lead: string, name: string): number {
  const endMax = begin + 2 + lead.length + ESCAPED_MAX * name.length + '""]'.length;
  const bytes = endMax > buffer.bytes.length ? buffer.reach(endMax) : buffer.bytes;
  // We guess how many bytes its length needs, and move the key if that is wrong.
  const reserved = lead.length + name.length + USUAL_ESCAPES < ONE_BYTE ? 1 : 2;
  let at = begin + reserved;
  let all = 0;
  for (let index = 0; index < lead.length; index++) {
    all |= lead.charCodeAt(index);
    bytes[at++] = lead.charCodeAt(index);
  }
  bytes[at++] = QUOTE;
  for (let index = 0; index < name.length; index++) {
    const unit = name.charCodeAt(index);
    const spelling = ESCAPES[unit & 0x7f];
    all |= unit;
    if (spelling === undefined) bytes[at++] = unit;
    else for (let one = 0; one < spelling.length; one++) bytes[at++] = spelling.charCodeAt(one);
  }
  if (all > 0x7f) return buffer.putText(begin, `${lead}${JSON.stringify(name)}]`);
  bytes[at++] = QUOTE;
  bytes[at++] = CLOSE_LIST;
  const size = at - begin - reserved;
  if (size >= TWO_BYTES || size < ONE_BYTE !== (reserved === 1)) return buffer.putBefore(begin, reserved, at, size);
  bytes[begin] = reserved === 1 ? size << 1 : (size << 1) | 0x80;
  if (reserved === 2) bytes[begin + 1] = size >>> 6;
  return at;
}

/** Events, such as position notes, beside such records. */
export function eventRecords(events: readonly CloudEvent[]): OwnRecords {
  return {
    count: events.length,
    writeTo(writer) {
      for (const event of events) writer.addEvent(event);
    },
    events: () => events,
  };
}
