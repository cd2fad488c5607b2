/**
 * Finds what a commit changes for each selection of `states$`.
 *
 * It reads a changed key's labels and state once before the commit and once after it, however many selections there are.
 */

import { createHash } from 'node:crypto';
import type { Observer } from 'rxjs';
import type { LabelFilter, Labels } from '../../../../core/events/labels/labels.ts';
import { labelsTextOf } from '../../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import type { StatesItem } from '../../../../core/events/state/state-updates.ts';

export interface StatesSelection {
  readonly prefix: string;
  readonly where: LabelFilter;
}

interface StateReader {
  /** Returns undefined while the store loads. Each selection is listed again after that. */
  read<Result>(use: (records: KeyStore) => Result): Result | undefined;
  shownIn(records: KeyStore, key: string): Shown;
}

interface Follower {
  readonly prefix: string;
  readonly wanted: readonly { readonly name: string; readonly value: string | true }[];
  readonly observer: Observer<StatesItem>;
}

interface Shown {
  readonly json: string | undefined;
  readonly isPartial: boolean;
}

/** A key's state at one moment, and the followers that select it. */
interface Look extends Shown {
  readonly selecting: ReadonlySet<Follower>;
}

const UNSELECTED: Look = { selecting: new Set(), json: undefined, isPartial: false };

export class SelectedStates {
  readonly #reader: StateReader;
  /** Each change replaces the list, so a commit keeps the followers that it began with. */
  #followers: readonly Follower[] = [];
  /** The keys that the current commit changes, each with the followers that compare it already. */
  readonly #changing = new Map<string, readonly Follower[]>();

  constructor(reader: StateReader) {
    this.#reader = reader;
  }

  /** @returns a function that removes the observer */
  add({ prefix, where }: StatesSelection, observer: Observer<StatesItem>): () => void {
    const follower = { prefix, wanted: Object.entries(where).map(([name, value]) => ({ name, value })), observer };
    this.#followers = [...this.#followers, follower];
    return () => {
      this.#followers = this.#followers.filter((one) => one !== follower);
    };
  }

  /** Call it before a record of the key changes the store. */
  onApplying(key: string): void {
    const [all, comparing] = [this.#followers, this.#changing.get(key)];
    if (all.length === 0 || all === comparing) return;
    const followers: Follower[] = [];
    for (const one of all) if (key.startsWith(one.prefix) && !comparing?.includes(one)) followers.push(one);
    if (followers.length === 0) return;
    const before = this.#look(key, followers);
    this.#changing.set(key, all);
    queueMicrotask(() => {
      this.#changing.delete(key);
      const after = before && this.#look(key, followers);
      if (before !== undefined && after !== undefined) emitChanges(key, before, after);
    });
  }

  /** If a view throws, only the followers that select the key fail. */
  #look(key: string, followers: Follower[]): Look | undefined {
    let selecting = followers;
    try {
      return this.#reader.read((records) => {
        selecting = withLabels(selecting, records, key);
        if (selecting.length === 0) return UNSELECTED;
        return { selecting: new Set(selecting), ...this.#reader.shownIn(records, key) };
      });
    } catch (error) {
      for (const { observer } of selecting) observer.error(error);
      return UNSELECTED;
    }
  }
}

function withLabels(followers: Follower[], records: KeyStore, key: string): Follower[] {
  if (followers.every(({ wanted }) => wanted.length === 0)) return followers;
  const parsed: Labels = JSON.parse(labelsTextOf(records.key(key)?.text ?? null) || '{}');
  const labels = new Map(Object.entries(parsed));
  return followers.filter(({ wanted }) =>
    wanted.every(({ name, value }) => (value === true ? labels.has(name) : labels.get(name) === value)),
  );
}

function emitChanges(key: string, before: Look, after: Look): void {
  let digest: string | undefined;
  for (const follower of new Set([...before.selecting, ...after.selecting])) {
    const [old, now] = [shownTo(follower, before), shownTo(follower, after)];
    if (now.json === old.json && now.isPartial === old.isPartial) continue;
    if (now.json !== undefined) digest ??= digestOf(now);
    follower.observer.next(itemOf(key, now, digest));
  }
}

function shownTo(follower: Follower, look: Look): Shown {
  return look.selecting.has(follower) ? look : UNSELECTED;
}

export function itemOf(key: string, shown: Shown, digest?: string): StatesItem {
  if (shown.json === undefined) return { type: 'gone', key };
  const mark = shown.isPartial && ({ partial: true } as const);
  return { type: 'state', key, state: JSON.parse(shown.json), digest: digest ?? digestOf(shown), ...mark };
}

function digestOf({ json = '', isPartial }: Shown): string {
  const hash = createHash('sha256').update(json);
  return (isPartial ? hash.update('partial') : hash).digest().toString('base64', 0, 15);
}
