/**
 * Writes the attributes of events as the headers of their records.
 *
 * Most events have the same attributes as the previous one, often with the same values: source, type, time. Whatever is
 * the same is copied from that record, in as few pieces as possible.
 */

import type { BatchBuffer } from '../batch-bytes/batch-buffer.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import {
  ATTRIBUTE_PREFIX,
  CONTENT_TYPE,
  DATA_MEMBERS,
  type DataKind,
  impliesJson,
  JSON_TYPE,
  TRACE_HEADERS,
  TYPES,
} from '../envelope/kafka-binding.ts';
import { ENTRY_HEADER, isShortEntry } from '../envelope/short-entry.ts';

/** An attribute as the last record has it. */
interface LastAttribute {
  readonly name: string;
  readonly nameBytes: number;
  /** The header `threadkeeper-types` depends on it. */
  readonly type: string;
  value: unknown;
  valueBytes: number;
}

const OTHER_ATTRIBUTES = -1;
/** The count of headers and the length of the name, as zigzag varints, and the name. */
export const SHORT_LEAD = Uint8Array.of(2, 2 * ENTRY_HEADER.length, ...Buffer.from(ENTRY_HEADER));

export class HeaderWriter {
  readonly #buffer: BatchBuffer;
  #attributes: LastAttribute[] = [];
  #contentType: string | undefined;
  #dataType: DataKind | null = null;
  #hasData = false;
  /** Bytes of the headers including their count, and of what comes before the attributes. The headers end the record. */
  #bytes = 0;
  #leadBytes = 0;
  /** Index of the record that may copy from the one before; never reached if that one was refused. */
  #nextRecord = -1;

  constructor(buffer: BatchBuffer) {
    this.#buffer = buffer;
  }

  /** Writes the headers with their count. @param dataType  the data's kind, where a reader could not tell it by the content type */
  put(at: number, event: CloudEvent, dataType: DataKind | null): number {
    if (isShortEntry(event)) return this.putShort(at, event.id);
    const { count } = this.#buffer;
    const mayCopy =
      count === this.#nextRecord &&
      event.datacontenttype === this.#contentType &&
      dataType === this.#dataType &&
      (event.data !== undefined) === this.#hasData;
    this.#nextRecord = -1;
    let end = mayCopy ? this.#putLikeLast(at, event) : OTHER_ATTRIBUTES;
    if (end === OTHER_ATTRIBUTES) end = this.#putAll(at, event, dataType);
    this.#bytes = end - at;
    this.#nextRecord = count + 1;
    return end;
  }

  /** Call it before a record is written in another way. */
  forget(): void {
    this.#nextRecord = -1;
  }

  /** The one header of a short entry. */
  putShort(at: number, id: string): number {
    this.#nextRecord = -1;
    return this.#buffer.putText(this.#buffer.putRaw(at, SHORT_LEAD), id);
  }

  #putLikeLast(begin: number, event: CloudEvent): number {
    const buffer = this.#buffer;
    const attributes = this.#attributes;
    let at = begin;
    let place = 0;
    // The part of the last record that is still to be copied.
    let from = buffer.end - this.#bytes;
    let to = from + this.#leadBytes;
    for (const name in event) {
      const value = event[name];
      const last = attributes[place];
      // The last record has shown that this name is a header.
      if (value === undefined || (last?.name !== name && DATA_MEMBERS.has(name))) continue;
      place += 1;
      if (last === undefined || last.name !== name) return OTHER_ATTRIBUTES;
      const valueAt = to + last.nameBytes;
      to = valueAt + last.valueBytes;
      if (value === last.value) continue;
      // The trace is repeated among the headers that are copied as a whole.
      if (typeof value !== last.type || name === 'traceparent' || name === 'tracestate') return OTHER_ATTRIBUTES;
      const start = buffer.repeat(at, from, valueAt);
      at = buffer.putText(start, typeof value === 'string' ? value : String(value));
      from = to;
      last.value = value;
      last.valueBytes = at - start;
    }
    return place === attributes.length ? buffer.repeat(at, from, buffer.end) : OTHER_ATTRIBUTES;
  }

  #putAll(begin: number, event: CloudEvent, dataType: DataKind | null): number {
    const buffer = this.#buffer;
    const { datacontenttype: contentType } = event;
    const attributes: LastAttribute[] = [];
    let types = '';
    const isImplied = impliesJson(event);
    const first = isImplied ? buffer.putText(buffer.putText(begin + 1, CONTENT_TYPE), JSON_TYPE) : begin + 1;
    let at = first;
    for (const name in event) {
      const value = event[name];
      if (value === undefined || DATA_MEMBERS.has(name)) continue;
      const valueAt = buffer.putText(at, ATTRIBUTE_PREFIX + name);
      const end = buffer.putText(valueAt, String(value));
      attributes.push({ name, nameBytes: valueAt - at, type: typeof value, value, valueBytes: end - valueAt });
      if (typeof value !== 'string') types += ` ${name}=${typeof value}`;
      at = end;
    }
    if (dataType !== null) types += ` data=${dataType}`;
    const traced = TRACE_HEADERS.filter((name) => event[name] !== undefined);
    for (const name of traced) at = buffer.putText(buffer.putText(at, name), String(event[name]));
    if (contentType !== undefined) at = buffer.putText(buffer.putText(at, CONTENT_TYPE), contentType);
    if (types !== '') at = buffer.putText(buffer.putText(at, TYPES), types.slice(1));
    const count =
      attributes.length + traced.length + Number(contentType !== undefined || isImplied) + Number(types !== '');
    const end = buffer.putBefore(begin, 1, at, count);
    this.#leadBytes = first - begin + end - at;
    this.#hasData = event.data !== undefined;
    this.#attributes = attributes;
    this.#contentType = contentType;
    this.#dataType = dataType;
    return end;
  }
}
