/**
 * What a pipeline keeps in its topic `<pipeline>.state`, beside the change log of operators. The topic is compacted by key, and
 * an event without data deletes its key.
 *
 *     type                    key                      data, as text/plain
 *     threadkeeper.waiting    w/<partition>/<id>       [dueMs, attempt, seek, delivery, Kafka record?]; attempt 0: a delayed event
 *     threadkeeper.key        k/<partition>/<key>      the key's state and timers: see key-record.ts
 *     threadkeeper.note       n/<partition>/<name>     <expiresMs>:<text>
 *
 * Where tenants or priorities decide the order, a queued event ends with its priority and its stamp, and may share its record: see packs.ts.
 * Its delivery is usually a list: see short-delivery.ts.
 * A delivery with `isBackoff` waits for `dueMs` because it has failed. Any other has asked for that wait.
 * A waiting delivery with the offset -1 is a timer in its key's queue, or a redriven dead letter. The latter arrives with a negative id.
 *
 * The data is a string with its numbers first, so that a restart can keep a million records without parsing them.
 */

import { ownString } from '../../kit/own-string.ts';
import type { Delivery } from '../contracts.ts';
import type { CloudEvent, EventInit } from '../envelope/envelope.ts';
import { recordJsonOf, withRecordJson } from '../envelope/record-json.ts';
import type { RecordStamp } from '../envelope/short-entry.ts';
import {
  canStayText,
  dataTextOf,
  TEXT_CHARS_MIN,
  withoutText,
  withTextData,
  withTextIn,
} from '../envelope/text-data.ts';
import { outlivesSeeks, type SeeksBack } from '../groups/seeks-back.ts';
import { type OwnRecords, type RecordIds, typeHeadersOf } from '../records/own-records.ts';
import type { Rank } from '../tenants/lane.ts';
import { fullDeliveryOf, isShort, shortDeliveryOf } from './short-delivery.ts';

const WAITING = 'threadkeeper.waiting';
const KEY = 'threadkeeper.key';
const NOTE = 'threadkeeper.note';
const EVENT_TYPES = { waiting: WAITING, key: KEY, note: NOTE } as const;
const TYPE_HEADERS = { waiting: typeHeadersOf(WAITING), key: typeHeadersOf(KEY), note: typeHeadersOf(NOTE) };
const TYPES_BY_KEY: Readonly<Record<string, string>> = { 'w/': WAITING, 'k/': KEY, 'n/': NOTE };
const ZERO = 0x30;
const NO_STAMP: RecordStamp = { source: '', time: '' };

/** `as` of a delayed event. Those in the queue of their key are stored with the number of their attempt. */
export const AS_DELAYED = 0;
/** What a waiting event costs in memory beside its text. */
export const EVENT_BYTES = 200;
/** The `seek` of a redriven event. No seek clears it, because its topic would not deliver it again. */
export const ANY_SEEK = -1;

export interface WaitingHead {
  /** Wall time before which it does not start; 0: none. */
  readonly dueMs: number;
  /** The number of its next attempt; 0 for a delayed event. */
  readonly as: number;
  /** The partition's last seek when it was stored: see `Subscription.seekOf`. -1 for a redriven event. */
  readonly seek: number;
  /** With a rank, a queued event can leave memory: see backlog-index.ts. */
  readonly rank?: Rank | undefined;
  /** Whether it waits for `dueMs` after a failure. */
  readonly isBackoff?: boolean;
}

export interface WaitingEntry {
  readonly partition: number;
  readonly id: number;
  readonly text: string;
}

/** What the index of waiting events has of an event. */
export interface StoredEvent extends Omit<WaitingHead, 'seek' | 'isBackoff'> {
  /** The partition in its record's key. It differs from the event's if the pipeline now reads a topic with fewer partitions. */
  readonly home: number;
  /** Unique in its partition. The events of a key wait in the order of their ids. */
  readonly id: number;
  /** Null if the index is in memory only, and the delivery is kept as it is. */
  readonly text: string | null;
  readonly bytes: number;
}

/** An event from the index. */
export interface WaitingEvent {
  readonly partition: number;
  readonly stored: StoredEvent;
  /** Needed if it has no text. */
  readonly delivery?: Delivery;
}

/** A record of the runtime's own, committed with a result. Its name is unique in the pipeline, and begins with its kind. */
export interface Note {
  readonly partition: number;
  readonly name: string;
  readonly text: string;
  /** In wall time, or `NEVER`. */
  readonly expiresMs: number;
}

/** The `expiresMs` of a note that stays until it is removed. */
export const NEVER = Infinity;

/** The kinds of notes that belong to a key, and are erased with it in this order: tasks, their values, their calls in
 * other processes, their stream, entries, their generation, large changes of `setState`, deletions and
 * forwarded changes of kept values, cancels and the timeline. */
export const KEY_NOTE_KINDS = ['j', 'u', 'o', 's', 'g', 'h', 'e', 'x', 'v', 'd', 'f', 'c', 't'] as const;
const KEY_IN_NAME = /^(?:\+[\d.]+\/)?\w+\/("(?:[^"\\]|\\.)*")\//s;

/** The names of a key's notes of one kind. Each begins with `from`. Such a note may be large: see large-notes.ts. */
export function keyNoteRange(
  kind: (typeof KEY_NOTE_KINDS)[number],
  key: string,
): { readonly from: string; readonly before: string } {
  const stem = `${kind}/${JSON.stringify(key)}`;
  return { from: `${stem}/`, before: `${stem}0` };
}

/** Null unless it is the name of such a note, or of one of its pieces. */
export function keyInNoteName(name: string): string | null {
  const json = KEY_IN_NAME.exec(name)?.[1];
  if (json === undefined) return null;
  return json.includes('\\') ? JSON.parse(json) : json.slice(1, -1);
}

/** The name of a timeline note ends in a stamp of this length. */
export const STAMP_DIGITS = 11;

/** Such a note is written only once. */
export function isTimelineNote(name: string): boolean {
  return name.startsWith('t/');
}

/** A name that up to 36² timeline notes with neighbouring stamps share, whatever their keys. No note has it. */
export function timelineGroupOf(name: string): string {
  return `t/${name.slice(-STAMP_DIGITS, -2)}`;
}

/** A null text removes the note. */
export interface NoteChange extends Omit<Note, 'text'> {
  readonly text: string | null;
  /** Set only for an entry whose writer knows the key in its name. It is not stored. */
  readonly ofKey?: string;
}

export interface WaitingRecord {
  readonly type: 'waiting';
  readonly partition: number;
  readonly id: number;
  readonly text: string | null;
  /** The ids of the events with a rank that it removes. It is not stored. */
  readonly ended?: readonly number[];
}

export type StoreRecord =
  | (NoteChange & { readonly type: 'note' })
  | WaitingRecord
  | {
      readonly type: 'key';
      readonly partition: number;
      readonly key: string;
      readonly text: string | null;
      /** Set if the same commit removes the key's record in another partition. It is not stored. */
      readonly replaces?: { readonly partition: number; readonly isOlder: boolean };
    };

/** @throws TypeError, RangeError for an event that JSON cannot express */
export function waitingText(head: WaitingHead, pulled: Delivery): string {
  const { dueMs, as, seek, rank, isBackoff } = head;
  const json = dataTextOf(pulled.event);
  if (json !== undefined) {
    // The data comes last, where `deliveryIn` can find its end.
    const { data, ...attributes } = withoutText(pulled.event);
    return withTextIn(waitingText(head, { ...pulled, event: { ...attributes, data } }), json);
  }
  const record = recordJsonOf(pulled.event) ?? null;
  const short = rank !== undefined && record === null && !isBackoff ? shortDeliveryOf(pulled) : null;
  const delivery = short ?? { ...pulled, assignment: undefined, ...(isBackoff && { isBackoff }) };
  if (rank !== undefined) return JSON.stringify([dueMs, as, seek, delivery, record, rank.priority, rank.stamp]);
  return JSON.stringify(record === null ? [dueMs, as, seek, delivery] : [dueMs, as, seek, delivery, record]);
}

export function headOf(text: string): Omit<WaitingHead, 'rank'> {
  const first = text.indexOf(',');
  const second = text.indexOf(',', first + 1);
  return {
    dueMs: Number(text.slice(1, first)),
    as: Number(text.slice(first + 1, second)),
    seek: Number(text.slice(second + 1, text.indexOf(',', second + 1))),
  };
}

export function isBackoffIn(text: string | null): boolean {
  return text !== null && JSON.parse(text)[3].isBackoff === true;
}

export function hasRank(text: string): boolean {
  return !text.endsWith('}]');
}

/** `Number` is slow for so many digits. */
export function rankIn(text: string): Rank {
  let stamp = 0;
  let at = text.length - 2;
  for (let weight = 1; text.charCodeAt(at) >= ZERO; at -= 1, weight *= 10)
    stamp += weight * (text.charCodeAt(at) - ZERO);
  return { priority: text.charCodeAt(at - 1) - ZERO, stamp };
}

export function storedEventOf({ partition: home, id, text }: WaitingEntry): StoredEvent {
  const { as, dueMs } = headOf(text);
  const stored = { id, home, as, dueMs, text, bytes: EVENT_BYTES + text.length };
  return hasRank(text) ? Object.assign(stored, { rank: rankIn(text) }) : stored;
}

/** Whether a seek has cleared the event: it was stored before, and is neither redriven nor kept (see `CommittedOffset`). */
export function isCleared(
  { text, partition: home }: WaitingEntry,
  seek: number,
  keptBelow: number,
  back?: SeeksBack,
): boolean {
  const { seek: itsSeek, as } = headOf(text);
  if (seek === 0 || itsSeek === seek || itsSeek === ANY_SEEK) return false;
  const mayOutlive = as === AS_DELAYED && back !== undefined;
  if ((keptBelow === 0 && !mayOutlive) || text === '') return true;
  const delivery = deliveryIn(text);
  if (delivery.partition !== home || delivery.offset < 0) return true;
  return delivery.offset >= keptBelow && !(mayOutlive && outlivesSeeks(back, itsSeek, delivery));
}

export function deliveryIn(text: string): Delivery {
  const range = text.length > TEXT_CHARS_MIN ? dataRangeIn(text) : null;
  const json = range === null ? '' : text.slice(range.from, range.to);
  if (range === null || !canStayText(json)) return parseDelivery(text);
  const delivery = parseDelivery(`${text.slice(0, range.from)}{}${text.slice(range.to)}`);
  return { ...delivery, event: withTextData(delivery.event, json) };
}

/** The end of a short delivery whose last member is an object or a list. Only `data` can be one. */
const AFTER_DATA = /(?<=[\]}])\}\],null,\d,\d+\]$/;
const AFTER_DATA_CHARS_MAX = 40;
const BEFORE_DATA = /[{,]"data":/;

/** Where a waiting event has its data. Null if only parsing can tell. */
function dataRangeIn(text: string): { readonly from: number; readonly to: number } | null {
  const after = AFTER_DATA.exec(text.slice(-AFTER_DATA_CHARS_MAX));
  const before = after && BEFORE_DATA.exec(text);
  if (after === null || before === null) return null;
  return { from: before.index + before[0].length, to: text.length - after[0].length };
}

function parseDelivery(text: string): Delivery {
  const [, , , delivery, record = null] = JSON.parse(text);
  if (isShort(delivery)) return fullDeliveryOf(delivery);
  delete delivery.isBackoff;
  return record === null ? delivery : { ...delivery, event: withRecordJson(delivery.event, record) };
}

const USUAL_START = /^\[[^[{]*(?:\[|\{"topic":"[^"\\]*","partition":\d+,"offset":\d+,"key":)"([^"\\]*)"/;

/** The key of an ordinary event from a topic, without parsing it. Undefined: ask `deliveryIn`. */
export function usualKeyIn(text: string): string | undefined {
  const key = USUAL_START.exec(text)?.[1];
  return key && ownString(key);
}

export function storeEvent(record: StoreRecord, id: string): EventInit {
  const { specversion: _, source: _source, time: _time, ...event } = completeStoreEvent(record, id, NO_STAMP);
  return event;
}

/** The records of one commit, for their topic. */
export function topicRecords(records: readonly StoreRecord[], ids: RecordIds, stamp: RecordStamp): OwnRecords {
  return {
    count: records.length,
    writeTo(writer) {
      writer.begin(ids, stamp);
      for (const record of records) writer.addText(TYPE_HEADERS[record.type], topicKeyOf(record), dataOf(record));
    },
    events: () => records.map((record, at) => completeStoreEvent(record, ids.prefix + (ids.first + at), stamp)),
  };
}

/** The same as `completeEvent` makes of `storeEvent`, without a copy or a check. */
function completeStoreEvent(record: StoreRecord, id: string, { source, time }: RecordStamp): CloudEvent {
  const type = EVENT_TYPES[record.type];
  const partitionkey = topicKeyOf(record);
  const data = dataOf(record);
  if (data === null) return { specversion: '1.0', id, source, time, type, partitionkey };
  return { specversion: '1.0', id, source, time, type, partitionkey, datacontenttype: 'text/plain', data };
}

function dataOf(record: StoreRecord): string | null {
  return record.type === 'note' && record.text !== null ? `${record.expiresMs}:${record.text}` : record.text;
}

function topicKeyOf(record: StoreRecord): string {
  const { partition } = record;
  if (record.type === 'note') return `n/${partition}/${record.name}`;
  return record.type === 'waiting' ? `w/${partition}/${record.id}` : `k/${partition}/${record.key}`;
}

/** The type of the events with this key. Undefined if those are no records of the store. */
export function storeTypeOf(topicKey: string): string | undefined {
  return TYPES_BY_KEY[topicKey.slice(0, 2)];
}

/** Null for any other event, such as a change of an operator's state. */
export function readStoreEvent({ type, partitionkey, data }: EventInit): StoreRecord | null {
  if ((type !== WAITING && type !== KEY && type !== NOTE) || partitionkey === undefined) return null;
  const slash = partitionkey.indexOf('/', 2);
  const partition = Number(partitionkey.slice(2, slash));
  const name = partitionkey.slice(slash + 1);
  const text = typeof data === 'string' ? data : null;
  if (type === NOTE) {
    const colon = text?.indexOf(':') ?? 0;
    return {
      type: 'note',
      partition,
      name,
      text: text?.slice(colon + 1) ?? null,
      expiresMs: Number(text?.slice(0, colon) ?? 0),
    };
  }
  return type === KEY
    ? { type: 'key', partition, key: name, text }
    : { type: 'waiting', partition, id: Number(name), text };
}
