/** Reads one table of a stream's `keep`. All its tables share one store of keys, so this translates keys (kept-values.ts). */

import type { Observable } from 'rxjs';
import type { EntriesRange, EntryPage } from '../../../../core/events/entries/stored-entries.ts';
import { type KeptTableOutline, placeOfKey, storedKeyOf } from '../../../../core/events/state/kept-values.ts';
import {
  checkString,
  type PageRequest,
  type StatePage,
  type StatePageRequest,
} from '../../../../core/events/state/state-pages.ts';
import type { StatesItem } from '../../../../core/events/state/state-updates.ts';
import { type KeyRange, pageRange } from '../../../../core/events/store/ordered-store.ts';
import { withCode } from '../../../../core/kit/errors.ts';
import { tableNameOf } from '../../../../core/kit/table-names.ts';
import { filter, map } from '../../../kit/rxjs.ts';
import type { FeedOutlet, OnPosition } from '../../../kit/shared-feeds.ts';
import type { KeyStates } from './key-states.ts';
import type { StatesSelection } from './selected-states.ts';
import { statesFeed } from './states-feed.ts';

/** The keys of a handler are one table too. */
export class KeptTable {
  readonly all: KeyStates;
  readonly pipeline: string;
  /** Null for a handler. */
  readonly outline: KeptTableOutline | null;

  /** @throws RangeError if the pipeline has no such table */
  constructor(all: KeyStates, pipeline: string, table: string) {
    this.all = all;
    this.pipeline = pipeline;
    this.outline = all.tables.find(({ name }) => name === table) ?? null;
    if (this.outline !== null || (table === '' && all.tables.length === 0)) return;
    const names = all.tables.map(({ name }) => tableNameOf(pipeline, name)).join(', ') || pipeline;
    const lacked = table === '' ? 'keep without a name' : `keep with the name ${table}`;
    throw withCode('NO_RUNS', new RangeError(`pipeline ${pipeline} has no ${lacked}. You can read: ${names}`));
  }

  storedKeyOf(key: string): string {
    if (this.outline === null) return key;
    checkString(key, 'key');
    return storedKeyOf(this.outline.name, key);
  }

  /** The stored keys of a page. @param after  a stored key */
  rangeOf({ prefix, after, limit }: PageRequest): KeyRange {
    return pageRange({ prefix: this.storedKeyOf(prefix), after, limit });
  }

  /** How many keys of a `keep` have a value. */
  async count(): Promise<number> {
    const partitions = await this.all.query(({ counts }) => Object.values(counts.partitions));
    const named = partitions.flatMap(({ tables = [] }) => tables);
    const sum = (parts: readonly { readonly keys: number }[]) => parts.reduce((all, { keys }) => all + keys, 0);
    const table = this.outline?.name ?? '';
    return table === '' ? sum(partitions) - sum(named) : sum(named.filter(({ name }) => name === table));
  }

  async stateOf(key: string): Promise<unknown> {
    return await this.all.stateOf(this.storedKeyOf(key));
  }

  stateOf$(key: string, onPosition?: OnPosition): Observable<unknown> {
    return this.all.stateOf$(this.storedKeyOf(key), onPosition);
  }

  async entriesOf(key: string, options: EntriesRange & { readonly limit: number }): Promise<EntryPage<unknown>> {
    return await this.all.entriesOf(this.storedKeyOf(key), options);
  }

  /** See `KeyStates.entries`. */
  async entries(request: StatePageRequest): Promise<StatePage> {
    if (this.outline === null) return await this.all.entries(request);
    const [prefix, after] = [this.storedKeyOf(request.prefix), request.after && this.storedKeyOf(request.after)];
    const { entries, next } = await this.all.entries({ ...request, prefix, after });
    return {
      entries: entries.filter(({ key }) => this.#has(key)).map((one) => ({ ...one, key: placeOfKey(one.key).key })),
      next: next !== null && this.#has(next) ? placeOfKey(next).key : null,
    };
  }

  /** See `statesFeed`. */
  feed(selection: StatesSelection, outlet?: FeedOutlet): Observable<StatesItem> {
    if (this.outline === null) return statesFeed(this.all, selection, outlet);
    return statesFeed(this.all, { ...selection, prefix: this.storedKeyOf(selection.prefix) }, outlet).pipe(
      filter((item) => !('key' in item) || this.#has(item.key)),
      map((item) => ('key' in item ? { ...item, key: placeOfKey(item.key).key } : item)),
    );
  }

  #has(storedKey: string): boolean {
    return placeOfKey(storedKey).table === this.outline?.name;
  }
}
