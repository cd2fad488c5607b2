/**
 * Writes events into record batches by the CloudEvents Kafka protocol binding: the same bytes as `writeKafkaRecord` of
 * kafka-binding.ts, which has the rules, but straight into the batch.
 *
 * Most texts repeat from event to event: source, type, content type. Their headers are copied from the event before.
 */

import type { CloudEvent } from '../envelope.ts';
import {
  ATTRIBUTE_PREFIX,
  CONTENT_TYPE,
  type DataKind,
  kindOf,
  recordValue,
  TYPES,
  usualKindOf,
} from '../kafka-binding.ts';
import { BatchBuffer, type ProducerStamp } from './batch-buffer.ts';
import { putJson } from './json-value.ts';

const USUAL_WITHOUT_TYPE = { contentType: undefined, kind: usualKindOf(undefined) };

export class EventBatchWriter {
  readonly #buffer = new BatchBuffer();
  readonly #headers = new HeaderWriter(this.#buffer);
  /** What data of the last content type usually is. */
  #usual: { readonly contentType: string | undefined; readonly kind: DataKind } = USUAL_WITHOUT_TYPE;

  get count(): number {
    return this.#buffer.count;
  }

  /** Of the batch as far as it goes, header included. */
  get bytes(): number {
    return this.#buffer.at;
  }

  /**
   * Adds an event. One that is refused leaves the batch as it was.
   * @param timeMs  the record's timestamp: when it is written, not when it happened
   * @throws RangeError for a time that is not whole or beyond TIME_MS_MAX
   * @throws BatchTooLargeError
   * @throws TypeError for data that JSON cannot say
   */
  add(event: CloudEvent, timeMs: number): void {
    const buffer = this.#buffer;
    const begin = buffer.at;
    try {
      this.#headers.begin();
      buffer.beginRecord(timeMs, buffer.count);
      this.#putEvent(event);
      buffer.endRecord(begin, timeMs);
    } catch (error) {
      buffer.dropRecord(begin);
      this.#headers.forget();
      throw error;
    }
  }

  /** The batch; the writer begins the next one. @throws RangeError when nothing was added */
  finish(producer: ProducerStamp | null): Buffer {
    if (this.count === 0) throw new RangeError('a batch needs at least one event');
    return this.#buffer.finish(producer ?? {});
  }

  /** Forgets what was added. */
  reset(): void {
    this.#buffer.reset();
  }

  #putEvent(event: CloudEvent): void {
    const buffer = this.#buffer;
    const { partitionkey } = event;
    if (partitionkey === undefined) buffer.putBytes(null);
    else buffer.putText(partitionkey);
    const dataType = this.#putData(event);
    buffer.room(1);
    const countAt = buffer.at++;
    this.#putHeaders(event, dataType);
    buffer.putBefore(countAt, 1, this.#headers.end());
  }

  /** Returns the data's kind where a reader could not tell it by the content type. */
  #putData(event: CloudEvent): DataKind | null {
    const { datacontenttype: contentType } = event;
    if (contentType !== this.#usual.contentType) this.#usual = { contentType, kind: usualKindOf(contentType) };
    const { kind: usual } = this.#usual;
    const kind = kindOf(event, usual);
    if (kind === 'json' && putJson(this.#buffer, event.data)) return kind === usual ? null : kind;
    const value = recordValue(event, kind);
    if (typeof value === 'string') this.#buffer.putText(value);
    else this.#buffer.putBytes(value);
    return value === null || kind === usual ? null : kind;
  }

  #putHeaders(event: CloudEvent, dataType: DataKind | null): void {
    const headers = this.#headers;
    let types = '';
    for (const name in event) {
      const value = event[name];
      if (value === undefined || name === 'data' || name === 'data_base64' || name === 'datacontenttype') continue;
      headers.put(ATTRIBUTE_PREFIX, name, typeof value === 'string' ? value : String(value));
      if (typeof value !== 'string') types += ` ${name}=${typeof value}`;
    }
    if (event.datacontenttype !== undefined) headers.put('', CONTENT_TYPE, event.datacontenttype);
    if (dataType !== null) types += ` data=${dataType}`;
    if (types !== '') headers.put('', TYPES, types.slice(1));
  }
}

/** A header as the last record has it. */
interface WrittenHeader {
  readonly prefix: string;
  readonly name: string;
  readonly fullName: string;
  text: string;
  nameBytes: number;
  textBytes: number;
}

/** Writes the headers of a record. What is the same as in the record before is copied from there, in as few pieces as possible. */
class HeaderWriter {
  readonly #buffer: BatchBuffer;
  readonly #headers: WrittenHeader[] = [];
  /** How many of them the last record has, and the bytes that they take at its end. */
  #lastCount = 0;
  #lastBytes = 0;
  #count = 0;
  #bytes = 0;
  /** The part of the last record that is still to be copied. That record's next header starts at `#to`. */
  #from = 0;
  #to = 0;

  constructor(buffer: BatchBuffer) {
    this.#buffer = buffer;
  }

  /** Call it before anything of the next record is written. */
  begin(): void {
    if (this.#buffer.count === 0) this.forget();
    this.#count = 0;
    this.#bytes = 0;
    this.#from = this.#buffer.at - this.#lastBytes;
    this.#to = this.#from;
  }

  put(prefix: string, name: string, text: string): void {
    const place = this.#count++;
    const known = this.#headers[place];
    const isNamed = known !== undefined && known.name === name && known.prefix === prefix;
    if (isNamed && place < this.#lastCount && known.text === text) {
      this.#to += known.nameBytes + known.textBytes;
      this.#bytes += known.nameBytes + known.textBytes;
      return;
    }
    const next =
      place < this.#lastCount && known !== undefined ? this.#to + known.nameBytes + known.textBytes : this.#to;
    const header = isNamed ? known : { prefix, name, fullName: prefix + name, text, nameBytes: 0, textBytes: 0 };
    const hasName = isNamed && place < this.#lastCount;
    if (hasName) this.#to += header.nameBytes;
    this.#copyAndSkipTo(next);
    if (!hasName) header.nameBytes = this.#putText(header.fullName);
    header.text = text;
    header.textBytes = this.#putText(text);
    this.#headers[place] = header;
    this.#bytes += header.nameBytes + header.textBytes;
  }

  /** @returns how many headers the record has */
  end(): number {
    this.#copyAndSkipTo(this.#to);
    this.#lastCount = this.#count;
    this.#lastBytes = this.#bytes;
    return this.#count;
  }

  /** The next record copies nothing. */
  forget(): void {
    this.#lastCount = 0;
  }

  /** Copies what is pending, and goes on at `next`. */
  #copyAndSkipTo(next: number): void {
    if (this.#to > this.#from) this.#buffer.repeat(this.#from, this.#to);
    this.#from = next;
    this.#to = next;
  }

  #putText(text: string): number {
    const { at } = this.#buffer;
    this.#buffer.putText(text);
    return this.#buffer.at - at;
  }
}
