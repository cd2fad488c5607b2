/**
 * A job's record as it is stored. It leaves out what the key and the job's own times already say, so the usual job is:
 *
 *     { "phase": "done", "id": "…", "partition": 0, "offset": 7, "event": { "id": "…", "time": -2 },
 *       "data": …, "atMs": 1798761600000, "ms": 5, "result": … }
 *
 * `recordOf` gives back exactly what `storedOf` was given. It also takes the long form, which a repair stores.
 */

import type { CloudEvent } from '../../core/hooks/index.ts';
import { HANDLE_SOURCE } from '../runs/ids.ts';
import { timeMsOf, timeText } from '../runs/time-text.ts';
import type { Calls, Job, JobRecord, Start } from './record.ts';

const USUAL_TYPE = 'start';
/** The fields that each conversion handles by name. */
const LONG_FIELDS = new Set(['phase', 'number', 'start', 'startedAtMs', 'endedAtMs', 'run', 'task', 'result']);
const SHORT_FIELDS = new Set([
  'phase',
  'number',
  'id',
  'partition',
  'offset',
  'event',
  'data',
  'atMs',
  'ms',
  'run',
  'task',
  'result',
]);
/** `filledtime` is not stored, because only windows and joins go by it. */
const ATTRIBUTES = new Set(['specversion', 'id', 'source', 'type', 'partitionkey', 'time', 'filledtime']);

export interface StoredRecord extends Omit<JobRecord, 'job'> {
  readonly job?: ShortJob | Job | undefined;
}

interface ShortJob extends Omit<Job, 'number' | 'start' | 'startedAtMs' | 'endedAtMs' | 'run'>, Omit<Start, 'event'> {
  /** Default 0. */
  readonly number: number | undefined;
  readonly event: ShortEvent;
  /** When the job was started, and how much later it ended. */
  readonly atMs: number;
  readonly ms: number | undefined;
  /** Default: `usualRun`. Null if the job has none. */
  readonly run: Calls | null | undefined;
}

/** An attribute that is left out has the value that a handle gives it. */
interface ShortEvent {
  readonly id: string;
  readonly source: string | undefined;
  readonly type: string | undefined;
  /** Null if the event has none. */
  readonly partitionkey: string | null | undefined;
  /** A number counts milliseconds from the job's `atMs`. */
  readonly time: string | number | undefined;
}

type OwnEvent = { -readonly [Name in keyof CloudEvent]: CloudEvent[Name] };

export function isStoredRecord(state: unknown): state is StoredRecord {
  return typeof state === 'object' && state !== null && 'queue' in state && 'order' in state;
}

export function storedOf(record: JobRecord, key: string): StoredRecord {
  if (record.job === undefined) return record;
  const { phase, number, start, startedAtMs, endedAtMs, run, task, result } = record.job;
  const job: ShortJob = {
    phase,
    number: unless(0, number),
    id: start.id,
    partition: start.partition,
    offset: start.offset,
    event: shortEventOf(start.event, key, startedAtMs),
    data: start.data,
    atMs: startedAtMs,
    ms: endedAtMs === undefined ? undefined : endedAtMs - startedAtMs,
    run: shortRunOf(run, usualRun(startedAtMs, endedAtMs)),
    task,
    result,
  };
  return { ...record, job: withRest(job, record.job, LONG_FIELDS) };
}

export function recordOf(stored: StoredRecord, key: string): JobRecord {
  if (stored.job === undefined || 'start' in stored.job) return { ...stored, job: stored.job };
  const { phase, number = 0, id, partition, offset, event, data, atMs, ms, run, task, result } = stored.job;
  const endedAtMs = ms === undefined ? undefined : atMs + ms;
  const job: Job = {
    phase,
    number,
    start: { id, partition, offset, event: eventOf(event, key, atMs), data },
    startedAtMs: atMs,
    endedAtMs,
    run: run === null ? undefined : (run ?? usualRun(atMs, endedAtMs)),
    task,
    result,
  };
  return { ...stored, job: withRest(job, stored.job, SHORT_FIELDS) };
}

/** Adds the fields that both forms have in common. The usual job has no more, and `...rest` would cost it several times as much. */
function withRest<Form extends object>(form: Form, source: object, converted: ReadonlySet<string>): Form {
  for (const name in source) {
    const value: unknown = converted.has(name) ? undefined : Reflect.get(source, name);
    if (value !== undefined) Reflect.set(form, name, value);
  }
  return form;
}

/** The calls of a job that is queued at its start, and succeeds in its first attempt. */
function usualRun(startedAtMs: number, endedAtMs: number | undefined): Calls {
  if (endedAtMs === undefined) return { status: 'pending', startedAtMs, dueAtMs: startedAtMs };
  return { status: 'done', startedAtMs, endedAtMs, attempts: 1 };
}

function shortRunOf(run: Calls | undefined, usual: Calls): ShortJob['run'] {
  if (run === undefined) return null;
  return hasFieldsOf(run, usual) && hasFieldsOf(usual, run) ? undefined : run;
}

function hasFieldsOf(one: object, other: object): boolean {
  for (const name in other) if (Reflect.get(one, name) !== Reflect.get(other, name)) return false;
  return true;
}

function shortEventOf(event: CloudEvent, key: string, atMs: number): ShortEvent {
  const { id, source, type, partitionkey = null, time } = event;
  const short = {
    id,
    source: unless(HANDLE_SOURCE, source),
    type: unless(USUAL_TYPE, type),
    partitionkey: unless(key, partitionkey),
    time: time && shortTimeOf(time, atMs),
  };
  return withRest(short, event, ATTRIBUTES);
}

function eventOf(short: ShortEvent, key: string, atMs: number): CloudEvent {
  const { id, source = HANDLE_SOURCE, type = USUAL_TYPE, partitionkey = key, time } = short;
  const event: OwnEvent = { specversion: '1.0', id, source, type };
  if (time !== undefined) event.time = timeOf(time, atMs);
  if (partitionkey !== null) event.partitionkey = partitionkey;
  return withRest(event, short, ATTRIBUTES);
}

/** A copy of the event with its data. Its attributes are in the order that `recordOf` gives them. */
export function eventWith(event: CloudEvent, data: unknown): CloudEvent {
  const { id, source, type, partitionkey = null, time } = event;
  const copy: OwnEvent = withRest(eventOf({ id, source, type, partitionkey, time }, '', 0), event, ATTRIBUTES);
  copy.data = data;
  return copy;
}

/** A time stays a string if a number would change it, as with a time zone or microseconds. */
function shortTimeOf(time: string, atMs: number): string | number {
  const ms = timeMsOf(time) - atMs;
  return timeOf(ms, atMs) === time ? ms : time;
}

function timeOf(time: string | number, atMs: number): string {
  return typeof time === 'string' ? time : timeText(atMs + time);
}

function unless<Value>(usual: Value, value: Value): Value | undefined {
  return value === usual ? undefined : value;
}
