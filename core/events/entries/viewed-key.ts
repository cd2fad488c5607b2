/** A key as a handler's view reads it. */

import type { Delivery } from '../contracts.ts';
import type { Labels } from '../labels/labels.ts';
import { type KeyRecord, parseKeyRecord } from '../state/key-record.ts';
import type { KeyStore } from '../state/key-store.ts';
import { keyNoteRange } from '../state/record-format.ts';
import { isInBackoff, refRange, type StoredTask, type TaskStage, taskIn } from '../tasks/task-record.ts';
import type { EntriesOptions, Entry } from './entries.ts';
import { StoredEntries } from './stored-entries.ts';

const TASKS_READ_MAX = 1000;

/** A key as a view reads it. Use it only during the call, and don't catch what `entries` throws. */
export interface ViewedKey {
  readonly key: string;
  /** As it is stored, without a schema's check. Undefined if the key has none. */
  readonly state: unknown;
  readonly labels: Labels;
  /** Like a handler's `entries`, but synchronous. */
  readonly entries: {
    get<Value = unknown>(name: string): Value | undefined;
    list<Value = unknown>(options?: EntriesOptions): Entry<Value>[];
  };
  /** The key's committed task of this name, until `onTask` has handled it. */
  task(name: string): ViewedTask | undefined;
  /** @internal Whether one of its tasks waits because an attempt has failed. */
  hasBackoff?(nowMs: number): boolean;
  /** @internal When one of its tasks last began to wait after a failure; 0 if none has. */
  lastFailedMs?(): number;
}

/** The attempts of a task. Times are in milliseconds since 1970. */
export interface ViewedTask {
  /** The number of its current or next attempt. */
  readonly attempt: number;
  /** The message of its last failure. */
  readonly lastFailure: string | undefined;
  /** When its backoff ends; 0 if it had none. */
  readonly dueAtMs: number;
  /** Set while it throws `UnavailableError`. */
  readonly unavailableSinceMs: number | undefined;
}

/** A key with what is not committed yet. */
export interface CurrentKey extends ViewedKey {
  /** As in the handler's context. */
  readonly pipeline: string;
  readonly pipelineNames: readonly string[];
  /** In milliseconds since 1970. */
  readonly nowMs: number;
  /** The key's events that are stored and due, and that `state` does not reflect yet, oldest first. */
  readonly unhandled: readonly Delivery[];
  /** Whether the `unhandled` events may wait for a long time, because of a pause or a backlog. */
  readonly isBehind: boolean;
  /** How far the key's latest task of this name has come. */
  stageOf(name: string): TaskStage;
}

export function viewedKey(key: string, { state, labels = {} }: KeyRecord, stored: StoredEntries): ViewedKey {
  const get = (name: string) => JSON.parse(stored.text(name) ?? 'null') ?? undefined;
  const list = (options: EntriesOptions = {}) => stored.names(options).map((name) => ({ name, value: get(name) }));
  return {
    key,
    state,
    labels,
    entries: { get, list },
    task: (name) => viewedTask(stored.records, key, name),
    hasBackoff: (nowMs) => tasksOf(stored.records, key).some((task) => isInBackoff(task, nowMs)),
    lastFailedMs: () => Math.max(0, ...tasksOf(stored.records, key).map(({ failedMs = 0 }) => failedMs)),
  };
}

export function committedKey(records: KeyStore, key: string): ViewedKey {
  return viewedKey(key, parseKeyRecord(records.key(key)?.text ?? null), new StoredEntries(records, key));
}

function tasksOf(records: KeyStore, key: string): StoredTask[] {
  const refs = records.noteNames({ ...keyNoteRange('j', key), limit: TASKS_READ_MAX });
  return refs.flatMap((ref) => taskIn(records.note(ref)) ?? []);
}

function viewedTask(records: KeyStore, key: string, name: string): ViewedTask | undefined {
  const [ref] = records.noteNames({ ...refRange(key, name), limit: 1, reverse: true });
  const task = ref === undefined ? null : taskIn(records.note(ref));
  if (task === null) return undefined;
  return {
    attempt: task.attempt,
    lastFailure: task.failure,
    dueAtMs: task.dueMs,
    unavailableSinceMs: task.outage?.sinceMs,
  };
}
