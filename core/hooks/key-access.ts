/** The types with which a handler declares, reads and returns entries and labels. */

import type { EntriesOptions, Entry, EntrySettings } from '../events/entries/entries.ts';
import type { StateView } from '../events/entries/state-view.ts';
import type { LabelSettings, Labels } from '../events/labels/labels.ts';
import type { TaskStage } from '../events/tasks/task-record.ts';

/** What a handler's keys have beside state and timers. */
export interface KeyDeclarations<HasEntries extends boolean = boolean, HasLabels extends boolean = boolean> {
  /** Gives each key an ordered map of JSON values. `defineHandler` then enables state too. Default false. */
  readonly entries?: HasEntries | undefined;
  /** Gives each key labels, by which you can list and count keys. `defineHandler` then enables state too. Default false. */
  readonly labels?: HasLabels | undefined;
  /**
   * How programs see a key's state. Default: as it is stored.
   *
   * Exports and the timeline ignore it, and so do `states` and `setState` with `raw: true`.
   */
  readonly view?: StateView | undefined;
}

/** Reads the entries of a call's key: what is committed, and what the key's earlier results have changed. */
export interface Entries {
  /** Resolves with undefined if there is no such entry. */
  get<Value = unknown>(name: string): Promise<Value | undefined>;
  /**
   * Resolves with entries in the order of their names.
   *
   * It loads all that you select, so page through a large key with `after` and `limit`.
   */
  list<Value = unknown>(options?: EntriesOptions): Promise<Entry<Value>[]>;
}

/** What each call gets beside the key's state. */
export interface KeyAccess {
  /** Its methods reject unless the handler declares `entries`. */
  readonly entries: Entries;
  /** The key's current labels. Empty unless the handler declares `labels`. */
  readonly labels: Labels;
}

export type { TaskStage };

/** What each call of a handler with tasks gets too. */
export interface TaskAccess {
  /** How far the key's latest task of this name has come. Without such a task, it is `waiting`. */
  stageOf(name: string): Promise<TaskStage>;
}

/** Each call of a handler with tasks gets this too. */
export interface TaskPause {
  /** Whether `pause` with `only: 'tasks'` keeps the pipeline's tasks from starting. */
  areTasksPaused(): Promise<boolean>;
}

/** An event without a key never reaches a handler that declares tasks, entries or labels. */
export type KnownKey<IsDeclared> = [IsDeclared] extends [true] ? { readonly key: string } : unknown;

type Wrong<Result, Name extends string, Expected> = Result extends { readonly [_ in Name]?: infer Found }
  ? unknown extends Found
    ? never
    : Exclude<Found, Expected | undefined>
  : never;

type Matches<IsDeclared, Result, Name extends string, Expected> = [IsDeclared] extends [true]
  ? [Wrong<Result, Name, Expected>] extends [never]
    ? unknown
    : { readonly [_ in `a result has invalid ${Name}`]: { expected: Expected; found: Wrong<Result, Name, Expected> } }
  : unknown;

/** Like `EmitsMatch`. Only a handler that declares entries or labels is checked: others may use these names for anything. */
export type KeyChangesMatch<HasEntries, HasLabels, Result> = Matches<HasEntries, Result, 'entries', EntrySettings> &
  Matches<HasLabels, Result, 'labels', LabelSettings>;
