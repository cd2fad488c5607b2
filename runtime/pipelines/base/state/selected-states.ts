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
  stateIn(records: KeyStore, key: string): unknown;
}

interface Follower {
  readonly prefix: string;
  readonly wanted: readonly { readonly name: string; readonly value: string | true }[];
  readonly observer: Observer<StatesItem>;
}

/** A key's state at one moment, and the followers that select it. */
interface Look {
  readonly selecting: ReadonlySet<Follower>;
  readonly json: string | undefined;
}

const UNSELECTED: Look = { selecting: new Set(), json: undefined };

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
    const followers = comparing === undefined ? all : all.filter((one) => !comparing.includes(one));
    const before = this.#look(key, followers);
    this.#changing.set(key, all);
    queueMicrotask(() => {
      this.#changing.delete(key);
      const after = before && this.#look(key, followers);
      if (before !== undefined && after !== undefined) emitChanges(key, before, after);
    });
  }

  /** If a view throws, only the followers that select the key fail. */
  #look(key: string, followers: readonly Follower[]): Look | undefined {
    let selecting = followers.filter(({ prefix }) => prefix === '' || key.startsWith(prefix));
    if (selecting.length === 0) return UNSELECTED;
    try {
      return this.#reader.read((records) => {
        selecting = withLabels(selecting, records, key);
        if (selecting.length === 0) return UNSELECTED;
        return { selecting: new Set(selecting), json: JSON.stringify(this.#reader.stateIn(records, key)) };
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
    const json = jsonFor(follower, after);
    if (json === jsonFor(follower, before)) continue;
    if (json !== undefined) digest ??= digestOf(json);
    follower.observer.next(itemOf(key, json, digest));
  }
}

function jsonFor(follower: Follower, { selecting, json }: Look): string | undefined {
  return selecting.has(follower) ? json : undefined;
}

export function itemOf(key: string, json: string | undefined, digest?: string): StatesItem {
  if (json === undefined) return { type: 'gone', key };
  return { type: 'state', key, state: JSON.parse(json), digest: digest ?? digestOf(json) };
}

function digestOf(json: string): string {
  return createHash('sha256').update(json).digest().toString('base64', 0, 15);
}
