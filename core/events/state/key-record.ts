/**
 * What a handler remembers of one key: its state and its timers, and how a result changes them.
 *
 *     [dueMs, state, timers, dead]     dueMs: of the earliest timer, or null; parts that are empty are left out at the end
 *     [ … dead, labels, length]        with labels; the length of their JSON finds them without parsing the state
 *     [name, atMs, data]               a timer; with [atMs, setBy, lineage?] in place of atMs if the call that has set it is known
 *
 * A record is one JSON string. So it crosses threads and reaches its topic as it is, and a handler that changes its
 * `state` in place changes nothing. Null means a key without state and timers.
 */

import { epochMsOf } from '../../kit/given-time.ts';
import { isoTime } from '../../kit/iso-time.ts';
import { faultInJson, losslessJson, type Takes } from '../../kit/lossless-json.ts';
import { checkOptionNames } from '../../kit/option-names.ts';
import { parseTime } from '../../kit/written-time.ts';
import type { Delivery, TimerSetting } from '../contracts.ts';
import { type CloudEvent, isRecord } from '../envelope/envelope.ts';
import type { LabelSettings, Labels } from '../labels/labels.ts';
import { importedLineage, type Lineage } from '../tasks/lineage.ts';

/** Characters of one key's state and timers together. */
export const KEY_RECORD_MAX = 256 * 1024;
export const TIMER_EVENT = 'threadkeeper.timer';

/** A timer that is set. */
export interface KeyTimer {
  readonly name: string;
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly data?: unknown;
}

/** The id of a call, and what its timers inherit from it. */
export type Setter = readonly [cause: string, lineage?: Lineage];

export interface KeyRecord {
  /** Undefined: none. */
  readonly state: unknown;
  /** The earliest first. */
  readonly timers: readonly KeyTimer[];
  /** Timers that became dead letters, and were neither set nor cancelled since. A redrive sets them again. */
  readonly dead: readonly KeyTimer[];
  /** By a timer's name, the call that has set it. What the timer emits derives its id from that. */
  readonly setBy?: ReadonlyMap<string, Setter> | undefined;
  readonly labels?: Labels | undefined;
}

/** The parts of a handler's result that concern its key. */
export interface KeyChange {
  readonly state?: unknown;
  readonly timers?: Readonly<Record<string, TimerSetting | null | undefined>>;
  /** A value sets an entry, and `null` deletes it. `entries: null` deletes all. */
  readonly entries?: Readonly<Record<string, unknown>> | null | undefined;
  /** They replace all labels of the key. */
  readonly labels?: LabelSettings | undefined;
  /** By name: a `TaskSetting` starts a task, and `null` aborts one. */
  readonly tasks?: Readonly<Record<string, object | null | undefined>> | undefined;
}

const EMPTY: KeyRecord = Object.freeze({ state: undefined, timers: [], dead: [] });

type TimerTuple = readonly [name: string, atMs: number | readonly [atMs: number, ...Setter], data?: unknown];

export function parseKeyRecord(text: string | null): KeyRecord {
  if (text === null) return EMPTY;
  const parts: [dueMs: unknown, state: unknown, TimerTuple[]?, TimerTuple[]?, Labels?] = JSON.parse(text);
  const { 1: state, 2: timers = [], 3: dead = [], 4: labels } = parts;
  const record = { state: state ?? undefined, timers: timers.map(timerOf), dead: dead.map(timerOf) };
  if (labels !== undefined) Object.assign(record, { labels });
  if (timers.length === 0) return record;
  const setBy = timers.flatMap(([name, at]) =>
    typeof at === 'number' ? [] : [[name, setterOf(at[1], at[2])] as const],
  );
  return setBy.length === 0 ? record : Object.assign(record, { setBy: new Map(setBy) });
}

/** Like `parseKeyRecord(text).state`, but does not parse the labels. */
export function parseState(text: string | null): unknown {
  if (text === null) return undefined;
  const labels = labelsTextOf(text);
  const parts = labels === '' ? text : `${text.slice(0, -`,${labels},${labels.length}]`.length)}]`;
  return JSON.parse(parts)[1] ?? undefined;
}

/** @throws RangeError if it is too large; TypeError for a value that JSON cannot express */
export function keyRecordText(record: KeyRecord, takes?: Takes, max = KEY_RECORD_MAX): string | null {
  const { state, timers, dead, setBy, labels } = record;
  if (state === undefined && timers.length + dead.length === 0 && labels === undefined) return null;
  let text = `[${timers[0]?.atMs ?? null},${losslessJson(state, 'state and timers', takes) ?? 'null'}`;
  const hasDeadPart = dead.length > 0 || labels !== undefined;
  if (hasDeadPart || timers.length > 0) text += `,${timersText(timers, setBy)}`;
  if (hasDeadPart) text += `,${timersText(dead, undefined)}`;
  if (labels !== undefined) {
    const labelsText = JSON.stringify(labels);
    text += `,${labelsText},${labelsText.length}`;
  }
  text += ']';
  if (text.length <= max) return text;
  // The limit is all the handler's. Its timers are then identified by their times.
  if (setBy !== undefined) return keyRecordText({ ...record, setBy: undefined }, takes, max);
  throw new RangeError(`the state and timers of one key take ${text.length} characters, more than ${KEY_RECORD_MAX}`);
}

function timersText(timers: readonly KeyTimer[], setBy: KeyRecord['setBy']): string {
  if (timers.length === 0) return '[]';
  for (const { name, data } of timers) {
    const fault = data === undefined ? null : faultInJson({ data });
    if (fault !== null) throw new TypeError(`state and timers hold JSON, and timers.${name}.${fault}`);
  }
  return JSON.stringify(timers.map((timer) => rowOf(timer, setBy?.get(timer.name))));
}

/** When the record's earliest timer is due; null if it has none. */
export function dueMsOf(text: string | null): number | null {
  return text === null || text[1] === 'n' ? null : Number(text.slice(1, text.indexOf(',')));
}

/** True only for a record without timers and labels. It may be false for one whose state is no object. */
export function isStateAlone(text: string): boolean {
  return text.endsWith('}]');
}

/** The JSON of the record's labels; empty if it has none. */
export function labelsTextOf(text: string | null): string {
  if (text === null) return '';
  // Without labels, a record ends in a list, or its state follows its time.
  const lastDigit = text.charAt(text.length - 2);
  if (lastDigit < '0' || lastDigit > '9') return '';
  const end = text.lastIndexOf(',');
  return text[end - 1] === '}' ? text.slice(end - Number(text.slice(end + 1, -1)), end) : '';
}

/** The timers as an export has them: each with the trace and priority that it has inherited, as its `origin`. */
export function exportedTimers({ timers, setBy }: KeyRecord): readonly KeyTimer[] {
  return timers.map((timer) => {
    const { taskorder: _, ...origin } = setBy?.get(timer.name)?.[1] ?? {};
    return Object.keys(origin).length === 0 ? timer : { ...timer, origin };
  });
}

const TIMER_OPTIONS = ['afterMs', 'at', 'data'];
const IMPORTED_TIMER_OPTIONS = [...TIMER_OPTIONS, 'origin'];

/**
 * @param cause  identifies the call
 * @param by  only `setState` may give a timer its `origin`
 * @throws TypeError that names an invalid timer
 */
export function withChange(
  record: KeyRecord,
  { state, timers: settings }: KeyChange,
  nowMs: number,
  cause?: () => string,
  lineage?: Lineage,
  by?: 'setState',
): KeyRecord {
  if (typeof state === 'function' || typeof state === 'symbol')
    throw new TypeError(`state and timers hold JSON, and the state is a ${typeof state}`);
  const kept = state === undefined ? record.state : (state ?? undefined);
  if (settings === undefined) return { ...record, state: kept };
  if (!isRecord(settings)) throw new TypeError('timers: expected an object with a setting or null for each name');
  let { timers, dead } = record;
  let setBy: Map<string, Setter> | undefined;
  let call: string | undefined;
  for (const name in settings) {
    const setting = settings[name];
    if (setting === undefined || !Object.hasOwn(settings, name)) continue;
    if (timers.length > 0) timers = without(timers, name);
    if (dead.length > 0) dead = without(dead, name);
    if (setting === null) continue;
    const timer = parseTimer(name, setting, nowMs);
    checkOptionNames('a timer', setting, by === 'setState' ? IMPORTED_TIMER_OPTIONS : TIMER_OPTIONS);
    timers = withTimer(timers, timer);
    // Naming a timer's time again changes nothing, and needs no write.
    if ('at' in setting && includes(record.timers, timer)) continue;
    call ??= cause?.();
    const origin = by === 'setState' && 'origin' in setting ? setting.origin : null;
    const inherited = isRecord(origin) ? importedLineage(origin, lineage?.taskorder) : lineage;
    if (call === undefined) continue;
    setBy ??= new Map(record.setBy);
    setBy.set(name, setterOf(call, inherited));
  }
  return { state: kept, timers, dead, setBy: setBy ?? record.setBy, labels: record.labels };
}

/** The timer has fired, or was given up. @param how  `dead`: a redrive may set it again */
export function withoutTimer(record: KeyRecord, timer: KeyTimer, how: 'gone' | 'dead'): KeyRecord {
  const { name, atMs } = timer;
  const dead = how === 'dead' ? [...without(record.dead, name), { name, atMs }] : record.dead;
  return { ...record, timers: without(record.timers, name), dead };
}

/**
 * The dead letter of a timer was redriven or discarded. A redrive sets the timer again, unless its name was set or cancelled since it
 * was given up.
 */
export function withoutDead(record: KeyRecord, timer: KeyTimer, how: 'redriven' | 'discarded'): KeyRecord {
  if (!includes(record.dead, timer)) return record;
  const timers = how === 'redriven' ? withTimer(record.timers, timer) : record.timers;
  return { ...record, timers, dead: without(record.dead, timer.name) };
}

/** A firing in its key's queue. It stands for the key's earliest timer, if that was due by `atMs`. */
export function firingOf(
  { topic, partition, key }: Pick<Delivery, 'topic' | 'partition' | 'key'>,
  atMs: number,
): Delivery {
  const event: CloudEvent = { specversion: '1.0', id: '', source: '', type: TIMER_EVENT, data: { name: '', atMs } };
  return { topic, partition, offset: -1, key, event };
}

export function firingMsOf({ event }: Delivery): number {
  return timerIn(event)?.atMs ?? 0;
}

/** False for the redrive of a timer's dead letter. */
export function isFiring({ offset, event }: Delivery): boolean {
  return offset < 0 && event.type === TIMER_EVENT && event.redriveof === undefined;
}

/**
 * What a firing delivers, now that it is next in its key's queue, so that it can fail and become a dead letter like an event.
 * @returns null if the events before it have cancelled or moved the timer
 */
export function timerDelivery(firing: Delivery, pipeline: string, record: string | null): Delivery | null {
  const { topic, partition, key } = firing;
  const { timers, setBy } = parseKeyRecord(record);
  const [timer] = timers;
  if (timer === undefined || timer.atMs > firingMsOf(firing)) return null;
  const event: CloudEvent = {
    specversion: '1.0',
    id: `${key}/${timer.name}/${timer.atMs}`,
    source: `/pipelines/${pipeline}`,
    type: TIMER_EVENT,
    time: isoTime(timer.atMs),
    partitionkey: key ?? '',
    data: timer,
    ...setBy?.get(timer.name)?.[1],
  };
  return { topic, partition, offset: -1, key, event };
}

/** The timer of a firing or of its redrive; null for any other event. */
export function timerIn(event: CloudEvent): KeyTimer | null {
  if (event.type !== TIMER_EVENT) return null;
  const { data } = event;
  if (!isRecord(data)) return null;
  const { name, atMs } = data;
  return typeof name === 'string' && typeof atMs === 'number' ? timerOf([name, atMs, data.data]) : null;
}

/** The last moment that RFC 3339 can write. */
export const TIME_MAX_MS = 253_402_300_799_999;

function parseTimer(name: string, setting: unknown, nowMs: number): KeyTimer {
  const { afterMs, at, data } = isRecord(setting) ? setting : { afterMs: null, at: null, data: null };
  let atMs = Number.NaN;
  if (at === undefined && typeof afterMs === 'number') atMs = nowMs + afterMs;
  else if (afterMs === undefined && at !== undefined && at !== null) atMs = millisecondsOf(at);
  if (atMs >= 0 && atMs <= TIME_MAX_MS) return timerOf([name, Math.ceil(atMs), data]);
  throw new TypeError(`timers.${name}: expected { afterMs: a number }, { at: a time } or null`);
}

function millisecondsOf(at: unknown): number {
  try {
    if (typeof at === 'object') return epochMsOf(at);
    return typeof at === 'string' ? parseTime(at) : Number(at);
  } catch {
    return Number.NaN;
  }
}

function withTimer(timers: readonly KeyTimer[], timer: KeyTimer): readonly KeyTimer[] {
  if (timers.length === 0) return [timer];
  return [...timers, timer].sort((a, b) => a.atMs - b.atMs);
}

function without(timers: readonly KeyTimer[], name: string): readonly KeyTimer[] {
  return timers.filter((timer) => timer.name !== name);
}

function includes(timers: readonly KeyTimer[], { name, atMs }: KeyTimer): boolean {
  return timers.some((one) => one.name === name && one.atMs === atMs);
}

function timerOf([name, at, data]: TimerTuple): KeyTimer {
  const atMs = typeof at === 'number' ? at : at[0];
  return data === undefined ? { name, atMs } : { name, atMs, data };
}

function rowOf({ name, atMs, data }: KeyTimer, setBy?: Setter): TimerTuple {
  const at = setBy === undefined ? atMs : ([atMs, ...setBy] as const);
  return data === undefined ? [name, at] : [name, at, data];
}

function setterOf(cause: string, lineage: Lineage | undefined): Setter {
  return lineage === undefined ? [cause] : [cause, lineage];
}
