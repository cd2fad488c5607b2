/**
 * A task as it is stored: two notes of its key.
 *
 *     j/"<key>"/"<name>"/<number>     its fields as JSON, a newline, and its data
 *     u/"<key>"/"<name>"/<number>     its checkpoint, and after its end its `TaskEnd`
 *
 *     blocked ──▶ ready ──▶ ended ──▶ removed with the result of onTask
 *                             └──▶ dead ──▶ removed by a redrive or a discard
 *
 * Tasks of one name have consecutive numbers, and each is blocked until the one before has ended. A task is also `ready` while it runs,
 * because a start needs no commit.
 *
 * A *note* is a named record in the pipeline's state topic. A task's *home* is the partition of its notes.
 */

import { isoTime } from '../../kit/iso-time.ts';
import type { RetryPolicy } from '../../kit/retry.ts';
import type { Delivery } from '../contracts.ts';
import { type CloudEvent, isRecord } from '../envelope/envelope.ts';
import { type Lineage, ORDER_DIGITS, orderText } from './lineage.ts';

export const TASK_EVENT = 'threadkeeper.task';
/** Characters of a result or a checkpoint, as JSON. */
export const TASK_VALUE_MAX = 4 * 1024 * 1024;

/** What is left out comes from the handler. */
export interface AttemptSettings {
  readonly timeoutMs?: number | undefined;
  readonly retry?: Partial<RetryPolicy & { readonly unavailableMs: number }> | undefined;
}

/** A checked setting. */
export interface NewTask extends AttemptSettings {
  readonly id: string;
  /** JSON; empty if it has none. */
  readonly data: string;
  readonly limiter?: string | undefined;
  readonly lineage: Lineage;
  /** Orders the tasks of one lineage. */
  readonly order: string;
  /** A request on its way to the commit: which of the result's events it is, and the `pipeline` of its setting. */
  readonly unsent?: { readonly eventIndex: number; readonly pipeline: string | undefined; readonly repeat: number };
  /** Set for a request. It never runs, and its `dueMs` is when it times out. */
  readonly request?: SentRequest;
}

export interface SentRequest {
  /** Stored names: of the task's own pipeline, and of the one that replies. */
  readonly caller: string;
  readonly pipeline: string;
  /** Of its event. */
  readonly topic: string;
  readonly key: string | null;
  /** How many the topic had, or 0. Absent after an import and in data format 7, where the request may have no receipt. */
  readonly partitions?: number;
  /** In wall time. */
  readonly sentMs: number;
}

/** Aborts the key's task of this name, and may start another. */
export interface TaskChange {
  readonly name: string;
  readonly task: NewTask | null;
  /** The `priority` that the result names. The aborted task's outcome is at least as urgent, because its key waits for it. */
  readonly priority?: number;
  /** The task may begin before this change is committed. */
  readonly isEager?: true;
  /** It continues the stream of the last task of its name. */
  readonly resumes?: true;
  /** Instead, redrives the dead letter of its request, or discards it if false. */
  readonly redrives?: boolean;
  /** Instead, lets the task run now if it is in a backoff. */
  readonly endsBackoff?: true;
  /** Its key needs no outcome, so a task that only waits is removed at once. */
  readonly discards?: true;
  /** For a task from an export: how far it had come, and the text of its second note. */
  readonly imported?: Pick<StoredTask, 'id' | 'attempt' | 'dueMs' | 'isAborted' | 'isUncertain'> & {
    readonly hasEnded: boolean;
    readonly value: string;
    /** Its chunks up to its checkpoint, as JSON lines. */
    readonly lines?: string;
  };
}

/** What its attempts leave behind. */
export interface TaskProgress extends AttemptSettings {
  /** The number of its current or next attempt. */
  readonly attempt: number;
  /** In wall time: when its backoff ends, or 0. After its end: when that was. */
  readonly dueMs: number;
  /** In wall time: when its last backoff or wait began. Data formats before 19 lack it. */
  readonly failedMs?: number;
  /** After its first attempt: its last call has used none, so `dueMs` ends a wait, and not a backoff. */
  readonly isWaiting?: boolean;
  /** In wall time: until when an aborted call of an earlier handler may still run. */
  readonly lingersMs?: number;
  /** The beginning of its last failure's message. */
  readonly failure?: string | undefined;
  readonly isUncertain?: boolean | undefined;
  /** Since when its target has been unavailable, in wall time. */
  readonly outage?: { readonly sinceMs: number; readonly tries: number } | undefined;
  /** For a request that stays open: the last dead letter that `onTask` was told of. */
  readonly letter?: { readonly id: string; readonly isToRedrive?: true; readonly discards?: boolean };
  /** How often a thread or a process has ended while it ran. */
  readonly crashes?: number | undefined;
  /** How often it has outlived its isolation, which resets `crashes`. */
  readonly cleared?: number;
  /** Recorded before an attempt that may end the process. */
  readonly started?: { readonly process: string; readonly load: string; readonly atMs: number } | undefined;
  /** The last end of a process in `crashes`. It may yet turn out to have been a rebalance. */
  readonly lastCrash?: { readonly load: string; readonly weight: number } | undefined;
}

export interface StoredTask extends NewTask, TaskProgress {
  /** The name and the partition of its note. */
  readonly ref: string;
  readonly home: number;
  readonly key: string;
  readonly name: string;
  readonly status: 'blocked' | 'ready' | 'ended' | 'dead';
  readonly isAborted?: boolean;
  /** Whether it has its second note. */
  readonly hasValue?: boolean;
  /** The load of its partition that has last made it ready. Only that one knows whether it has started. */
  readonly load: string;
}

/** Whether the task waits for its next attempt because the last one has failed (E471). */
export function isInBackoff(task: StoredTask, nowMs: number): boolean {
  if (task.status !== 'ready' || task.isAborted || task.request !== undefined) return false;
  return task.attempt > 1 && !task.isWaiting && task.dueMs > nowMs && task.dueMs !== task.lingersMs;
}

/** An error as plain data. */
export interface PlainError {
  readonly name: string;
  readonly message: string;
  readonly code?: string | number;
  readonly status?: number;
  readonly stack?: string;
  readonly cause?: PlainError;
}

/** A result is JSON, or empty for undefined. */
export type TaskEnd =
  | { readonly type: 'done'; readonly result: string }
  | {
      readonly type: 'failed' | 'cancelled';
      readonly error: PlainError;
      readonly checkpoint?: string;
      /** An earlier call has failed without using up the first attempt, as in an outage. */
      readonly wasTried?: true;
    };

/** What `onTask` is called for. */
export interface EndedTask<Task = Pick<StoredTask, 'id' | 'name' | 'key' | 'attempt' | 'data' | 'isUncertain'>> {
  readonly task: Task;
  readonly end: TaskEnd;
}

const FIRST_NUMBER = orderText(0);
const REF = /^j\/("(?:[^"\\]|\\.)*")\/(".*")\/\w+$/s;
/** Its names have nothing escaped, so they need no parsing. */
const PLAIN_REF = /^j\/"([^"\\]*)"\/"([^"\\]*)"\/\w+$/;

export function isTaskNote(name: string): boolean {
  return name.startsWith('j/');
}

export function isOpen({ status }: Pick<StoredTask, 'status'>): boolean {
  return status === 'blocked' || status === 'ready';
}

/** The refs of a key's tasks of one name. */
export function refRange(key: string, name: string): { readonly from: string; readonly before: string } {
  const stem = `j/${JSON.stringify(key)}/${JSON.stringify(name)}`;
  return { from: `${stem}/`, before: `${stem}0` };
}

/** The same range, from one of its refs. */
export function rangeOfRef(ref: string): ReturnType<typeof refRange> {
  const from = ref.slice(0, -ORDER_DIGITS);
  return { from, before: `${from.slice(0, -1)}0` };
}

export function firstRef(key: string, name: string): string {
  return refRange(key, name).from + FIRST_NUMBER;
}

export function nextRef(ref: string): string {
  return ref.slice(0, -ORDER_DIGITS) + orderText(Number.parseInt(ref.slice(-ORDER_DIGITS), 36) + 1);
}

export function valueNameOf(ref: string): string {
  return `u${ref.slice(1)}`;
}

/** A note which says that this load of a partition has ended in a rebalance. */
export function rebalanceNoteName(home: number, load: string): string {
  return `rebalanced/${home}/${load}`;
}

export function namesIn(ref: string): { readonly key: string; readonly name: string } {
  const plain = PLAIN_REF.exec(ref);
  if (plain !== null) return { key: plain[1] ?? '', name: plain[2] ?? '' };
  const [, key = '""', name = '""'] = REF.exec(ref) ?? [];
  return { key: JSON.parse(key), name: JSON.parse(name) };
}

/** `waiting`: it has never begun. `begun`: it may have run, and waits to run again. `running`: until `onTask` has its outcome. */
export type TaskStage = 'waiting' | 'begun' | 'running';

export function taskText(task: StoredTask): string {
  const fields = { ...task, ref: undefined, home: undefined, key: undefined, name: undefined, data: undefined };
  return `${JSON.stringify(fields)}\n${task.data}`;
}

interface TaskNote {
  readonly partition: number;
  readonly name: string;
  readonly text: string | null;
  /** On a record that this process has made, so that it need not parse it again. */
  readonly task?: StoredTask;
}

export function taskIn(note: TaskNote | null): StoredTask | null {
  if (note === null || note.text === null) return null;
  if (note.task !== undefined) return note.task;
  const { partition: home, name: ref, text } = note;
  const newline = text.indexOf('\n');
  return Object.assign(JSON.parse(text.slice(0, newline)), namesIn(ref), { ref, home, data: text.slice(newline + 1) });
}

export function endText(end: TaskEnd): string {
  return end.type === 'done' ? `=${end.result}` : JSON.stringify(end);
}

export function endIn(text: string): TaskEnd {
  return text.startsWith('=') ? { type: 'done', result: text.slice(1) } : JSON.parse(text);
}

/** For data, results and checkpoints. */
export function valueIn(text: string): unknown {
  return text === '' ? undefined : JSON.parse(text);
}

/** Stands for an outcome in its key's queue and in a dead letter. It has no result, which may be larger than a record. */
export function taskEvent({ id, key, name, ref, dueMs, failure, lineage }: StoredTask, pipeline: string): CloudEvent {
  const data = failure === undefined ? { name, ref } : { name, ref, failure };
  const source = `/pipelines/${pipeline}`;
  return {
    specversion: '1.0',
    id,
    source,
    type: TASK_EVENT,
    time: isoTime(dueMs),
    partitionkey: key,
    data,
    ...lineage,
  };
}

/** The task of such an event, or of its redrive; null for any other event. */
export function taskOfEvent(event: CloudEvent): Pick<StoredTask, 'ref' | 'id' | 'name'> | null {
  if (event.type !== TASK_EVENT) return null;
  const { data, id, redriveof } = event;
  if (!isRecord(data) || typeof data.ref !== 'string' || !isTaskNote(data.ref)) return null;
  return { ref: data.ref, id: String(redriveof ?? id), name: String(data.name) };
}

/** False for a published event of this type. */
export function isOutcome({ offset, event }: Delivery): boolean {
  return offset < 0 && taskOfEvent(event) !== null;
}
