/**
 * Decides what a subscriber of `states$` gets.
 *
 * Its feed lists the keys, with the changes of that time mixed in, and then continues with the changes. Whenever it may have missed a
 * change, as after a reconnect, it lists the keys again. The subscriber gets only the difference, which includes the keys that are gone.
 */

import type { LabelFilter } from '../labels/labels.ts';

/** What `states$` emits: a key with its committed state. */
export interface StateUpdate<State = unknown> {
  readonly key: string;
  /** Undefined if the key is deleted or erased, or no longer matches. */
  readonly state: State | undefined;
  /** Only for a value of `keep` that may lack events. The key is emitted again when that ends. */
  readonly partial?: true;
}

/** The options of `states$`. */
export interface StateUpdatesOptions {
  /** Only keys that start with this string. */
  readonly prefix?: string | undefined;
  /** Only keys that have all these labels. `true` matches any value. */
  readonly where?: LabelFilter | undefined;
  /** Called once for each subscription, when it has emitted all keys. If it throws, the observable errors. */
  readonly onCaughtUp?: (() => void) | undefined;
}

export type StatesItem =
  | { readonly type: 'listing' }
  | (StateUpdate & { readonly type: 'state'; readonly digest: string })
  | { readonly type: 'gone'; readonly key: string }
  | { readonly type: 'listed' };

/** The keys that one subscriber has. It keeps a digest for each, so that large states cost no memory here. */
export class KnownStates {
  readonly #digests = new Map<string, string>();
  /** The known keys that the current listing has not named yet. */
  #unconfirmed = new Set<string>();

  /** @returns what is new for the subscriber */
  take(item: StatesItem): readonly StateUpdate[] {
    switch (item.type) {
      case 'listing':
        this.#unconfirmed = new Set(this.#digests.keys());
        return [];
      case 'state':
        this.#unconfirmed.delete(item.key);
        if (this.#digests.get(item.key) === item.digest) return [];
        this.#digests.set(item.key, item.digest);
        return [{ key: item.key, state: item.state, ...(item.partial && { partial: true }) }];
      case 'gone':
        return this.#remove(item.key);
      case 'listed':
        return [...this.#unconfirmed].flatMap((key) => this.#remove(key));
    }
  }

  #remove(key: string): readonly StateUpdate[] {
    this.#unconfirmed.delete(key);
    return this.#digests.delete(key) ? [{ key, state: undefined }] : [];
  }
}
