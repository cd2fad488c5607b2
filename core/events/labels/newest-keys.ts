/**
 * Finds one page of keys in the descending order of a label, such as a time. Keys without that label come last.
 *
 * No index has both the order and the filter. So two searches take turns, and the first to finish wins: one walks the order until
 * the page is full, which is quick if many keys match. The other sorts all keys that match, which is quick if few do.
 */

import { pageRange } from '../store/ordered-store.ts';
import { type KeyFilter, keyAt, type LabelIndex, positionOf } from './label-index.ts';
import type { LabelFilter } from './labels.ts';

const STEP_KEYS = 250;
/** Above every position. */
const END = '#';

export interface NewestRequest {
  readonly by: string;
  /** At least one label. */
  readonly where: LabelFilter;
  readonly prefix: string;
  /** Values of the label: from this one on, and before that one. */
  readonly since: string | null;
  readonly until: string | null;
  /** The `next` of the page before. */
  readonly after: string | null;
  readonly limit: number;
}

export class NewestKeys {
  readonly #request: NewestRequest;
  readonly #from: string;
  readonly #before: string;
  readonly #walked: string[] = [];
  #walkedTo: string;
  #sorted: string[] = [];
  #sortedTo: string | undefined;

  constructor(request: NewestRequest) {
    const { since, until, after } = request;
    const end = until === null ? END : positionOf(until);
    this.#request = request;
    this.#from = positionOf(since ?? '');
    this.#before = after !== null && after < end ? after : end;
    this.#walkedTo = this.#before;
  }

  /** Does a bounded amount of work. @returns null if it needs another step */
  step(
    labels: LabelIndex,
    filter = labels.filter(this.#request.where),
  ): { readonly keys: readonly string[]; readonly next: string | null } | null {
    const found = this.#walk(labels, filter) ?? this.#sort(labels, filter);
    if (found === null) return null;
    const page = found.slice(0, this.#request.limit);
    return { keys: page.map(keyAt), next: found.length > page.length ? (page.at(-1) ?? null) : null };
  }

  #walk(labels: LabelIndex, filter: KeyFilter): readonly string[] | null {
    const { by, prefix, since, limit } = this.#request;
    const positions = labels.positions(by, {
      from: this.#from,
      before: this.#walkedTo,
      limit: STEP_KEYS,
      reverse: true,
    });
    for (const position of positions) {
      const key = keyAt(position);
      this.#walkedTo = position;
      if (key.startsWith(prefix) && filter.matches(key) && this.#walked.push(position) > limit) return this.#walked;
    }
    // Only the other search finds the keys without the label.
    return positions.length < STEP_KEYS && since !== null ? this.#walked : null;
  }

  #sort(labels: LabelIndex, filter: KeyFilter): readonly string[] | null {
    const { by, prefix, limit } = this.#request;
    const keys = filter.candidates(pageRange({ prefix, after: this.#sortedTo, limit: STEP_KEYS }));
    const positions = keys
      .filter((key) => filter.matches(key))
      .map((key) => positionOf(labels.labelOf(key, by) ?? '', key))
      .filter((position) => position >= this.#from && position < this.#before);
    this.#sorted = [...this.#sorted, ...positions]
      .sort()
      .reverse()
      .slice(0, limit + 1);
    this.#sortedTo = keys.at(-1);
    return keys.length < STEP_KEYS ? this.#sorted : null;
  }
}
