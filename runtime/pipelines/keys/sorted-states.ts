/**
 * The pages of `states` with `orderBy`. There is no index, so a listing reads all keys, a slice at a time. It keeps the entries of its
 * first page, and only the order of the others. A later page reads their present states.
 *
 * That order is a cache: a page that does not find it reads all keys again, and continues at its position.
 */

import { KEPT_VIEW } from '../../../core/events/results/kept-changes.ts';
import { type KeptState, placeOfKey } from '../../../core/events/state/kept-values.ts';
import { parseState } from '../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../core/events/state/key-store.ts';
import {
  checkOrderBy,
  comparing,
  positionIn,
  positionText,
  type Ranked,
  rankReader,
} from '../../../core/events/state/state-order.ts';
import {
  type KeyEntry,
  PAGE_CHARS_MAX,
  PAGE_KEYS_MAX,
  SORTED_PAGE_KEYS_MAX,
  type StatePage,
  type StatePageRequest,
} from '../../../core/events/state/state-pages.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import type { KeptTable } from '../base/state/kept-table.ts';
import type { KeyStates } from '../base/state/key-states.ts';

/** The host waits for a slice. */
const SLICE = { keys: 500, chars: 1 << 20 };
/** The orders of all open listings. A longer one ends early, and its listing reads all keys again there. */
const ORDER_CHARS_MAX = 1 << 25;
/** What a row counts besides its characters. */
const ROW_CHARS = 48;
const LISTINGS_MAX = 8;
/** After such a rest, a listing has probably been given up. */
const REST_MS_MAX = 60_000;

interface Row extends Ranked {
  readonly storedKey: string;
  /** Read at the end of the row's slice, unless better rows have displaced it by then. */
  entry?: KeyEntry | undefined;
  /** Of its entry as JSON. */
  chars?: number;
}

/** What follows a page. */
interface Order {
  /** The next one is last. */
  readonly rows: Row[];
  /** False if more rows follow than it has room for. */
  readonly isWhole: boolean;
  readonly chars: number;
}

interface Listed {
  readonly page: StatePage;
  readonly rest: Order;
}

interface Reading {
  readonly clock: Clock;
  readonly signal: AbortSignal | undefined;
}

export class SortedStates {
  /** By the request for their next page. The oldest is first. */
  readonly #open = new Map<string, { readonly rest: Order; readonly sinceMs: number }>();

  /** @throws TypeError for options that don't fit; RangeError if `after` is a key without a state */
  async page(name: string, table: KeptTable, request: StatePageRequest, reading: Reading): Promise<StatePage> {
    const { prefix, where, orderBy, reverse = false, raw, query } = request;
    if (raw === true || query !== undefined) throw new TypeError('orderBy works neither with raw nor with query');
    const requestAfter = (after: string | null) => JSON.stringify([name, prefix, where, orderBy, reverse, after]);
    const known = this.#take(requestAfter(request.after), reading.clock.elapsedMs());
    const { page, rest } = await (known === undefined
      ? firstPage(table, request, reading)
      : laterPage(table, request, known));
    // An older listing may have stopped at the same position.
    this.#open.delete(requestAfter(page.next));
    if (page.next !== null && rest.rows.length > 0)
      this.#keep(requestAfter(page.next), rest, reading.clock.elapsedMs());
    return page;
  }

  #take(request: string, nowMs: number): Order | undefined {
    for (const [one, { sinceMs }] of this.#open) if (nowMs - sinceMs > REST_MS_MAX) this.#open.delete(one);
    const rest = this.#open.get(request)?.rest;
    this.#open.delete(request);
    return rest;
  }

  #keep(request: string, rest: Order, sinceMs: number): void {
    const chars = () => this.#open.values().reduce((sum, one) => sum + one.rest.chars, rest.chars);
    for (const oldest of this.#open.keys())
      if (this.#open.size >= LISTINGS_MAX || chars() > ORDER_CHARS_MAX) this.#open.delete(oldest);
    this.#open.set(request, { rest, sinceMs });
  }
}

async function firstPage(table: KeptTable, request: StatePageRequest, { clock, signal }: Reading): Promise<Listed> {
  const { orderBy, prefix } = request;
  checkOrderBy(orderBy);
  const rankOf = rankReader(orderBy);
  // A top ten needs no more than its ten rows.
  const mayGoOn = request.limit === SORTED_PAGE_KEYS_MAX || Boolean(request.after);
  const later = new LaterRows(request, mayGoOn ? ORDER_CHARS_MAX : 0);
  const best = new BestRows(request, await startOf(table, request.after, rankOf), later);

  /** @returns the last key that it has read, or null at the end */
  const readSlice = (records: KeyStore, after: string | null): string | null => {
    const filter = records.filter(request.where ?? {});
    const storedKeys = filter.candidates(table.rangeOf({ prefix, after, limit: SLICE.keys }));
    let [count, chars] = [0, 0];
    for (const storedKey of storedKeys) {
      if (chars > SLICE.chars) break;
      count += 1;
      if (!filter.matches(storedKey)) continue;
      const text = records.key(storedKey)?.text ?? null;
      chars += text?.length ?? 0;
      const state = shownState(table.all, records, { storedKey, text });
      if (state === undefined && table.all.view?.listsOnlyStates) continue;
      best.offer({ rank: rankOf(state), key: table.outline ? placeOfKey(storedKey).key : storedKey, storedKey });
    }
    best.readEntries((row) => entryOf(table.all, records, row));
    return count === storedKeys.length && count < SLICE.keys ? null : (storedKeys[count - 1] ?? null);
  };

  let after: string | null = null;
  do {
    if (isTurnOver(clock)) await takeTurn(clock);
    signal?.throwIfAborted();
    after = await table.all.show(null, (records): string | null => readSlice(records, after));
  } while (after !== null);
  return { page: best.page(), rest: later.order() };
}

function laterPage(table: KeptTable, { where = {}, limit }: StatePageRequest, rest: Order): Promise<Listed> {
  return table.all.show(null, (records): Listed => {
    const filter = records.filter(where);
    const entries: KeyEntry[] = [];
    let [last, chars]: [Row | undefined, number] = [undefined, 0];
    for (let count = 0; count < Math.min(limit, PAGE_KEYS_MAX) && chars <= PAGE_CHARS_MAX; count += 1) {
      const row = rest.rows.pop();
      if (row === undefined) break;
      last = row;
      const entry = filter.matches(row.storedKey) ? entryOf(table.all, records, row) : undefined;
      if (entry === undefined) continue;
      entries.push(entry);
      chars += JSON.stringify(entry).length;
    }
    const isEnd = rest.isWhole && rest.rows.length === 0;
    return { page: { entries, next: isEnd || last === undefined ? null : positionText(last) }, rest };
  });
}

async function startOf(
  table: KeptTable,
  after: string | null | undefined,
  rankOf: (state: unknown) => Ranked['rank'],
): Promise<Ranked | null> {
  if (!after) return null;
  const position = positionIn(after);
  if (position !== null) return position;
  const { entries } = await table.entries({ prefix: after, after: null, limit: 1 });
  if (entries[0]?.key === after) return { rank: rankOf(entries[0].state), key: after };
  throw new RangeError(`after: key ${JSON.stringify(after)} is gone, so it has no place in the order: begin again`);
}

/** A kept value needs no view, which would take most of the time. */
function shownState(
  all: KeyStates,
  records: KeyStore,
  { storedKey, text }: { readonly storedKey: string; readonly text: string | null },
): unknown {
  if (all.view === KEPT_VIEW) return (parseState(text) as KeptState | undefined)?.value;
  return all.view === undefined ? parseState(text) : all.stateIn(records, storedKey);
}

function entryOf(all: KeyStates, records: KeyStore, { key, storedKey }: Row): KeyEntry | undefined {
  const onlyKey = { candidates: () => [storedKey], matches: () => true };
  const [entry] = all.pageIn(records, { prefix: '', after: null, limit: 1 }, onlyKey).entries;
  return entry && { ...entry, key };
}

/** The first rows after a position, in order, as far as they fit into one response. */
class BestRows {
  readonly #rows: Row[] = [];
  readonly #compare: (a: Ranked, b: Ranked) => number;
  readonly #limit: number;
  readonly #start: Ranked | null;
  readonly #later: LaterRows;
  /** The first row that has not fitted. */
  #beyond: Ranked | undefined;

  constructor({ limit, reverse }: StatePageRequest, start: Ranked | null, later: LaterRows) {
    this.#later = later;
    this.#compare = comparing({ reverse });
    this.#limit = limit;
    this.#start = start;
  }

  offer(row: Row): void {
    if (this.#start !== null && this.#compare(row, this.#start) <= 0) return;
    if (this.#beyond !== undefined && this.#compare(row, this.#beyond) > 0) {
      this.#later.add(row);
      return;
    }
    let [low, high] = [0, this.#rows.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(this.#rows[middle] ?? row, row) < 0) low = middle + 1;
      else high = middle;
    }
    this.#rows.splice(low, 0, row);
    if (this.#rows.length > this.#limit) this.#endBefore(this.#limit);
  }

  readEntries(read: (row: Row) => KeyEntry | undefined): void {
    let chars = 0;
    const last = this.#rows.findIndex((row) => {
      row.entry ??= read(row);
      row.chars ??= JSON.stringify(row.entry ?? null).length;
      chars += row.chars;
      return chars > PAGE_CHARS_MAX;
    });
    if (last >= 0) this.#endBefore(last + 1);
  }

  #endBefore(index: number): void {
    const dropped = this.#rows.splice(index);
    this.#beyond = dropped[0] ?? this.#beyond;
    for (const row of dropped) this.#later.add(row);
  }

  page(): StatePage {
    const last = this.#beyond && this.#rows.at(-1);
    return { entries: this.#rows.flatMap(({ entry }) => entry ?? []), next: last ? positionText(last) : null };
  }
}

/** The rows after the first page, without their entries. Beyond its bound, it keeps the first half of them. */
class LaterRows {
  readonly #rows: Row[] = [];
  readonly #compare: (a: Ranked, b: Ranked) => number;
  readonly #charsMax: number;
  #chars = 0;
  /** The first row that has not fitted. */
  #beyond: Ranked | undefined;

  constructor({ reverse }: StatePageRequest, charsMax: number) {
    this.#compare = comparing({ reverse });
    this.#charsMax = charsMax;
  }

  add({ rank, key, storedKey }: Row): void {
    const row = { rank, key, storedKey };
    if (this.#beyond !== undefined && this.#compare(row, this.#beyond) > 0) return;
    this.#rows.push(row);
    this.#chars += charsOf(row);
    if (this.#chars <= this.#charsMax) return;
    const dropped = this.#rows.sort(this.#compare).splice(this.#rows.length >> 1);
    this.#beyond = dropped[0];
    for (const one of dropped) this.#chars -= charsOf(one);
  }

  order(): Order {
    const rows = this.#rows.sort((a, b) => this.#compare(b, a));
    return { rows, isWhole: this.#beyond === undefined, chars: this.#chars };
  }
}

function charsOf({ rank, key, storedKey }: Row): number {
  return ROW_CHARS + key.length + storedKey.length + (typeof rank === 'string' ? rank.length : 0);
}
