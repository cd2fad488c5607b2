/** One page of `states` with `orderBy`. There is no index: it reads all keys, a slice at a time, and keeps only the page's rows. */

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
  type StatePage,
  type StatePageRequest,
} from '../../../core/events/state/state-pages.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import type { KeptTable } from '../base/state/kept-table.ts';
import type { KeyStates } from '../base/state/key-states.ts';

/** The host waits for a slice. */
const SLICE = { keys: 500, chars: 1 << 20 };

interface Row extends Ranked {
  readonly storedKey: string;
  /** Read at the end of the row's slice, unless better rows have displaced it by then. */
  entry?: KeyEntry | undefined;
  /** Of its entry as JSON. */
  chars?: number;
}

/** @throws TypeError for options that don't fit; RangeError if `after` is a key without a state */
export async function sortedStates(
  table: KeptTable,
  request: StatePageRequest,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal | undefined },
): Promise<StatePage> {
  const { orderBy, prefix, raw, query } = request;
  checkOrderBy(orderBy);
  if (raw === true || query !== undefined) throw new TypeError('orderBy works neither with raw nor with query');
  const rankOf = rankReader(orderBy);
  const best = new BestRows(request, await startOf(table, request.after, rankOf));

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
  return best.page();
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
  /** The first row that has not fitted. */
  #beyond: Ranked | undefined;

  constructor({ limit, reverse }: StatePageRequest, start: Ranked | null) {
    this.#compare = comparing({ reverse });
    this.#limit = limit;
    this.#start = start;
  }

  offer(row: Row): void {
    if (this.#beyond !== undefined && this.#compare(row, this.#beyond) > 0) return;
    if (this.#start !== null && this.#compare(row, this.#start) <= 0) return;
    let [low, high] = [0, this.#rows.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#compare(this.#rows[middle] ?? row, row) < 0) low = middle + 1;
      else high = middle;
    }
    this.#rows.splice(low, 0, row);
    if (this.#rows.length > this.#limit) this.#beyond = this.#rows.pop();
  }

  readEntries(read: (row: Row) => KeyEntry | undefined): void {
    let chars = 0;
    const last = this.#rows.findIndex((row) => {
      row.entry ??= read(row);
      row.chars ??= JSON.stringify(row.entry ?? null).length;
      chars += row.chars;
      return chars > PAGE_CHARS_MAX;
    });
    if (last >= 0) this.#beyond = this.#rows.splice(last + 1)[0] ?? this.#beyond;
  }

  page(): StatePage {
    const last = this.#beyond && this.#rows.at(-1);
    return { entries: this.#rows.flatMap(({ entry }) => entry ?? []), next: last ? positionText(last) : null };
  }
}
