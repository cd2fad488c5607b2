/** Lets a handler that spreads a value over state and entries show it to programs as one state. */

import type { Delivery, EmittedEvent } from '../contracts.ts';
import { type CloudEvent, isRecord } from '../envelope/envelope.ts';
import type { Labels } from '../labels/labels.ts';
import { type KeyChange, type KeyRecord, labelsTextOf } from '../state/key-record.ts';
import type { KeyStore } from '../state/key-store.ts';
import type { StoreRecord } from '../state/record-format.ts';
import { isTaskNote, namesIn, refRange, type TaskStage, taskIn } from '../tasks/task-record.ts';
import type { EntriesOptions, Entry } from './entries.ts';
import { keyOfEntryRecord, type StoredEntries } from './stored-entries.ts';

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

/** What a view's `read` returns. */
export interface Reading {
  /** The response, as JSON. */
  readonly value: unknown;
  /** Set if the response is not final: the query for the next read, after the key has changed. */
  readonly next?: unknown;
  /** @internal With `next`: the response stays the same while the key keeps this label `status`, and nothing writes this entry. */
  readonly dependsOn?: { readonly status: string; readonly entry: string } | undefined;
}

/** Translates between what a handler stores and what programs see. Its methods are synchronous, and run on the main thread. */
export interface StateView {
  /** Returns the JSON that `stateOf`, `stateOf$`, `states` and `ifState` see, for a key that has a state. Keep it below 256 KiB. */
  show(state: unknown, key: ViewedKey): unknown;
  /**
   * Turns the `state` of a `setState`, also `null`, into a result. Timers, entries and labels that the caller has passed take
   * precedence. Throw to refuse the change.
   */
  store(shown: unknown, key: ViewedKey): KeyChange;
  /** Estimates the memory that a call for this key takes, with the entries that it reads. Fewer large keys then run at once. */
  bytesOf?(state: unknown): number;
  /** Responds to the `query` of `peek`, `peek$`, `peekChanges$` or `states`. The query is JSON from the caller, so check it. */
  read?(key: CurrentKey, query: unknown): Reading;
  /** The label `status` as it will be after the unhandled events. With it, a stream's `untilStatus` need not wait for a backlog. */
  statusOf?(key: CurrentKey): string | undefined;
  /**
   * Whether the event may abort its key's tasks, as a cancel does. While such an event is stored and not yet handled, no task of its
   * key starts.
   */
  stopsTasks?(event: CloudEvent): boolean;
  /**
   * An erase removes a key's open requests without calling `onTask`. To tell the other side, it first calls this with each request's
   * `data`, and emits what this returns.
   */
  onErasedRequest?(data: unknown): EmittedEvent | undefined;
  /** @internal Set for jobs and workflows, whose own calls are bookkeeping, and whose tasks call the user's code. */
  readonly attempts?: RunAttempts;
  /** @internal Set for jobs and workflows. */
  readonly expiry?: RunExpiry;
}

/** When ended runs are deleted. A time that the definition does not set counts as Infinity, so that a default deletes nothing early. */
export interface RunExpiry {
  /** The name of the timer that deletes a run. */
  readonly timer: string;
  readonly keepMs: Readonly<Record<'done' | 'failed', number>>;
  /** When that timer is due by these times. Undefined unless the key's run has ended. */
  dueMsOf(key: ViewedKey): number | undefined;
}

interface RunAttempts {
  /** The definition's name. */
  readonly name: string;
  /** The error code of a task that its run no longer needs. */
  readonly skippedCode: string;
  /** What a task calls; null if it calls nothing. `earlier` counts the attempts of the tasks before it. */
  describe(
    task: string,
    data: unknown,
  ): { kind: 'job' | 'step' | 'undo' | 'onFailure'; name: string; earlier?: number | undefined } | null;
  /** The error behind the label `problem`. */
  problemOf(state: unknown, key: string): Error | undefined;
}

export function viewedKey(key: string, { state, labels = {} }: KeyRecord, stored: StoredEntries): ViewedKey {
  const get = (name: string) => JSON.parse(stored.text(name) ?? 'null') ?? undefined;
  const list = (options: EntriesOptions = {}) => stored.names(options).map((name) => ({ name, value: get(name) }));
  return { key, state, labels, entries: { get, list }, task: (name) => viewedTask(stored.records, key, name) };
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

/** The key whose view this note may change, or null. */
export function viewedKeyOf(record: StoreRecord): string | null {
  return record.type === 'note' && isTaskNote(record.name) ? namesIn(record.name).key : keyOfEntryRecord(record);
}

/** Whether this record of a key changes what a response depends on. It does not parse the key's state. */
export function outdates(record: StoreRecord, { status, entry }: NonNullable<Reading['dependsOn']>): boolean {
  if (record.type !== 'key') return record.type === 'note' && record.name.endsWith(`/${entry}`);
  const labels: Labels = JSON.parse(labelsTextOf(record.text) || '{}');
  return labels.status !== status;
}

export function shownState(view: StateView, key: ViewedKey): unknown {
  return key.state === undefined ? undefined : (asJson(view.show(key.state, key)) ?? undefined);
}

export function storedChange(view: StateView, key: ViewedKey, { state, ...given }: KeyChange): KeyChange {
  if (state === undefined) return given;
  const change: Record<string, unknown> = { ...asJson(view.store(state, key)) };
  for (const [name, value] of Object.entries(given)) {
    const own = change[name];
    change[name] = name !== 'labels' && isRecord(own) && isRecord(value) ? { ...own, ...value } : value;
  }
  return change;
}

function asJson<Value>(value: Value): Value {
  if (isRecord(value) && typeof value.then === 'function')
    throw new TypeError("a view's show and store must be synchronous");
  return JSON.parse(JSON.stringify(value) ?? 'null');
}

/** What the view's `bytesOf` says, or 0. The call itself reports a state that it cannot read. */
export function estimateBytes(view: StateView | undefined, state: unknown): number {
  if (view?.bytesOf === undefined || state === undefined || state === null) return 0;
  try {
    const bytes = Math.ceil(view.bytesOf(state));
    return Number.isSafeInteger(bytes) ? bytes : 0;
  } catch {
    return 0;
  }
}
