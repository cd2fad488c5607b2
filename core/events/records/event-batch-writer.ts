/**
 * Writes events into record batches by the CloudEvents Kafka protocol binding: the same bytes as `writeKafkaRecord` of
 * kafka-binding.ts, which has the rules, but straight into the batch. An event that carries a record is written as
 * passed-record.ts decides.
 */

import { BatchBuffer, type ProducerStamp } from '../batch-bytes/batch-buffer.ts';
import { RECORD } from '../envelope/carried-record.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { kindOf, recordValue, type UsualKind, usualKindOf } from '../envelope/kafka-binding.ts';
import { recordToWrite } from '../envelope/passed-record.ts';
import { EncodedEntry } from '../envelope/short-entry.ts';
import { dataTextOf, withoutText } from '../envelope/text-data.ts';
import { HeaderWriter } from './header-writer.ts';

const USUAL_WITHOUT_TYPE = { contentType: undefined, kind: usualKindOf(undefined) };

export class EventBatchWriter {
  readonly #buffer: BatchBuffer;
  readonly #headers: HeaderWriter;
  /** What data of the last content type usually is. */
  #usual: { readonly contentType: string | undefined; readonly kind: UsualKind } = USUAL_WITHOUT_TYPE;

  /** @param buffer  others may add records to it too */
  constructor(buffer = new BatchBuffer()) {
    this.#buffer = buffer;
    this.#headers = new HeaderWriter(buffer);
  }

  /** Call it when another writer begins a batch in its buffer. */
  forgetLast(): void {
    this.#headers.forget();
  }

  get count(): number {
    return this.#buffer.count;
  }

  /** The batch's size so far, including the header. */
  get bytes(): number {
    return this.#buffer.end;
  }

  /**
   * Adds an event. One that is refused leaves the batch as it was.
   * @param timeMs  the record's timestamp: when it is written, not when it happened. A record that is passed on keeps its own
   * @throws RangeError for a time that is not whole or beyond TIME_MS_MAX
   * @throws BatchTooLargeError
   * @throws TypeError for data that JSON cannot say
   */
  add(given: CloudEvent, timeMs: number): void {
    if (given instanceof EncodedEntry) return this.#addEntry(given, timeMs);
    if (RECORD in given) return this.#addPassed(given, timeMs);
    const json = dataTextOf(given);
    const event = json === undefined ? given : withoutText(given);
    const buffer = this.#buffer;
    const { partitionkey, datacontenttype: contentType } = event;
    if (contentType !== this.#usual.contentType) this.#usual = { contentType, kind: usualKindOf(contentType) };
    const kind = kindOf(event, this.#usual.kind);
    const keyAt = buffer.beginRecord(timeMs, buffer.count);
    const valueAt = partitionkey === undefined ? buffer.putBytes(keyAt, null) : buffer.putText(keyAt, partitionkey);
    const value = json ?? recordValue(event, kind);
    const at = typeof value === 'string' ? buffer.putText(valueAt, value) : buffer.putBytes(valueAt, value);
    const dataType = value === null || kind === this.#usual.kind ? null : kind;
    buffer.endRecord(this.#headers.put(at, event, dataType), timeMs);
  }

  #addEntry({ id, partitionkey, json }: EncodedEntry, timeMs: number): void {
    const buffer = this.#buffer;
    const valueAt = buffer.putText(buffer.beginRecord(timeMs, buffer.count), partitionkey);
    const at = json === undefined ? buffer.putBytes(valueAt, null) : buffer.putText(valueAt, json);
    buffer.endRecord(this.#headers.putShort(at, id), timeMs);
  }

  #addPassed(event: CloudEvent, nowMs: number): void {
    const buffer = this.#buffer;
    const record = recordToWrite(event);
    const timeMs = record.timeMs ?? nowMs;
    this.#headers.forget();
    buffer.endRecord(buffer.putContent(buffer.beginRecord(timeMs, buffer.count), record), timeMs);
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
}
