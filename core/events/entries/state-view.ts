/** Lets a handler that spreads a value over state and entries show it to programs as one state. */

import type { EmittedEvent } from '../contracts.ts';
import { type CloudEvent, isRecord } from '../envelope/envelope.ts';
import type { Labels } from '../labels/labels.ts';
import { type KeyChange, labelsTextOf } from '../state/key-record.ts';
import type { StoreRecord } from '../state/record-format.ts';
import { isTaskNote, namesIn } from '../tasks/task-record.ts';
import type { AwaitedRun, RunKind } from './run-kind.ts';
import { keyOfEntryRecord } from './stored-entries.ts';
import type { CurrentKey, ViewedKey } from './viewed-key.ts';

/** What a view's `read` returns. */
export interface Reading {
  /** The response, as JSON. */
  readonly value: unknown;
  /** Set if the response is not final: the query for the next read, after the key has changed. */
  readonly next?: unknown;
  /** @internal With `next`: the response stays the same while the key keeps this label `status`, and nothing writes this entry. */
  readonly dependsOn?: { readonly status: string; readonly entry: string } | undefined;
  /** @internal With `next`: the run whose end is the final response. See `RunKind.resultIn`. */
  readonly awaits?: AwaitedRun | undefined;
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
  /** @internal A key's timers and entries are the handler's own business, so only an export lists a key without a state. */
  readonly listsOnlyStates?: boolean;
  /** @internal Set for jobs and workflows. */
  readonly runs?: RunKind;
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
