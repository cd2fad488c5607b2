/**
 * Feeds a table from a handler's state, a kept table or its history. It notes which keys and windows each commit changes, and then reads
 * them from the pipeline's store of keys, as `states` does. So it has no position, and each start builds it from that store.
 */

import type { Subscription } from 'rxjs';
import { keyOfEntryRecord, StoredEntries } from '../../core/events/entries/stored-entries.ts';
import { placeOfKey } from '../../core/events/state/kept-values.ts';
import type { KeyStore } from '../../core/events/state/key-store.ts';
import { isPartialRecord, windowIn } from '../../core/events/state/partial-mark.ts';
import { keyInNoteName, keyNoteRange, type StoreRecord } from '../../core/events/state/record-format.ts';
import { type Row, rowOfState } from '../../core/events/tables/rows.ts';
import { CHOOSE_ROWS } from '../../core/events/tables/spec.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { splitTableName } from '../../core/kit/table-names.ts';
import { raceAbort } from '../kit/race-abort.ts';
import type { KeptTable } from '../pipelines/base/state/kept-table.ts';
import type { Pipelines } from '../pipelines/pipelines.ts';
import { type FedTable, type Feed, TableRefusal } from './follower.ts';

const PAGE_NAMES = 256;
/** The notes of all entries. */
const ENTRIES = { from: 'e/', before: 'e0' };

type StateSource = Pick<Pipelines, 'keys' | 'config'>;

export class StateFeed implements Feed {
  readonly #table: FedTable;
  readonly #pipelines: StateSource;
  #followed: { readonly states: KeptTable['all']; readonly subscription: Subscription } | null = null;
  /** Stored keys, or for a history the names of its notes. */
  #changed = new Set<string>();
  /** False until all keys are read, and again when any may have changed. */
  #isListed = false;

  constructor(table: FedTable, pipelines: StateSource) {
    this.#table = table;
    this.#pipelines = pipelines;
  }

  async catchUp({ signal }: Parameters<Feed['catchUp']>[0]): Promise<void> {
    const source = this.#open();
    // It waits for the store, and for what other processes have committed.
    await raceAbort(
      source.all.show(null, () => {}),
      signal,
    );
    const [changed, wasListed] = [this.#changed, this.#isListed];
    [this.#changed, this.#isListed] = [new Set(), true];
    try {
      if (!wasListed) return await this.#list(source, signal);
      for (const names of pagesOf([...changed])) await this.#copy(source, signal, () => names);
    } catch (error) {
      this.#changed = changed.union(this.#changed);
      this.#isListed &&= wasListed;
      throw error;
    }
  }

  status(): ReturnType<Feed['status']> {
    return { lag: this.#changed.size };
  }

  close(): void {
    this.#followed?.subscription.unsubscribe();
  }

  /** A reload may replace the pipeline's state. @throws TableRefusal */
  #open(): KeptTable {
    const source = this.#find();
    if (this.#followed?.states === source.all && !this.#followed.subscription.closed && this.#table.state.isBuilt)
      return source;
    this.close();
    this.#isListed = false;
    const next = (record: StoreRecord | null): void => {
      const name = record && this.#nameOf(source, record);
      if (record === null) this.#isListed = false;
      else if (name === null) return;
      else this.#changed.add(name);
      this.#table.wake();
    };
    // The next round meets the same error.
    this.#followed = { states: source.all, subscription: source.all.records$().subscribe({ next, error: () => {} }) };
    return source;
  }

  #find(): KeptTable {
    const { kind, source: name } = this.#table.spec;
    const [pipeline] = splitTableName(name);
    if (!this.#pipelines.config.pipelines.some((one) => one.name === pipeline))
      throw new TableRefusal(
        `this process runs no pipeline ${pipeline}: start its worker. For a topic, set rows to ${CHOOSE_ROWS}`,
        pipeline,
      );
    let source: KeptTable;
    try {
      source = this.#pipelines.keys.tableOf(name);
    } catch (error) {
      throw new TableRefusal(`${messageOf(error)}. To read a topic, set rows to ${CHOOSE_ROWS}`);
    }
    if (source.all.view?.runs !== undefined)
      throw new TableRefusal(`${name} is a job or a workflow, whose runs no table can read: use its list`);
    if (kind === 'history' && source.outline?.hasHistory !== true)
      throw new TableRefusal(`${name} has no history: give its keep a historyMs`);
    return source;
  }

  /** What the record changes in this table, or null. A handler's view may show its entries as a part of its state. */
  #nameOf(source: KeptTable, record: StoreRecord): string | null {
    const isHistory = this.#table.spec.kind === 'history';
    const hasEntries = isHistory || source.outline === null;
    const key = record.type === 'key' && !isHistory ? record.key : hasEntries ? keyOfEntryRecord(record) : null;
    if (key === null || !isOf(source, key)) return null;
    return isHistory && record.type === 'note' ? record.name : key;
  }

  async #list(source: KeptTable, signal: AbortSignal): Promise<void> {
    await this.#table.write({ clears: true });
    let after: string | null = null;
    do {
      const last = after;
      const names = await this.#copy(source, signal, (records) =>
        this.#table.spec.kind === 'history'
          ? records.noteNames({ ...ENTRIES, ...(last !== null && { from: `${last}\0` }), limit: PAGE_NAMES })
          : records.keyNames(source.rangeOf({ prefix: '', after: last, limit: PAGE_NAMES })),
      );
      after = names[PAGE_NAMES - 1] ?? null;
    } while (after !== null);
    await this.#table.write({ isBuilt: true });
  }

  /** @returns the names that it has copied */
  async #copy(source: KeptTable, signal: AbortSignal, namesIn: (records: KeyStore) => readonly string[]) {
    const read = (records: KeyStore) => {
      const names = namesIn(records);
      const rowsOf = this.#table.spec.kind === 'history' ? this.#windowRows : this.#keyRows;
      return { names, rows: names.flatMap((name) => rowsOf.call(this, source, records, name)) };
    };
    const { names, rows } = await raceAbort(source.all.query(read, 'local'), signal);
    if (rows.length > 0) await this.#table.write({ rows });
    return names;
  }

  #keyRows(source: KeptTable, records: KeyStore, stored: string): readonly Row[] {
    if (!isOf(source, stored)) return [];
    const isKept = source.outline !== null;
    const partial = isKept && isPartialRecord(records.key(stored)?.text ?? null);
    const key = isKept ? placeOfKey(stored).key : stored;
    return [rowOfState(this.#table.spec, { key, value: source.all.stateIn(records, stored), partial })];
  }

  /** @param note  that of one window, or the one that replaces all entries of its key */
  #windowRows(source: KeptTable, records: KeyStore, note: string): readonly Row[] {
    const stored = keyInNoteName(note) ?? '';
    if (!isOf(source, stored)) return [];
    const { spec } = this.#table;
    const { key } = placeOfKey(stored);
    const entries = new StoredEntries(records, stored);
    const rowOf = (window: string): Row => {
      const [text, [start = '', end = '']] = [entries.text(window), window.split('/')];
      return rowOfState(spec, {
        key,
        start,
        end,
        ...(text === null ? { value: undefined } : windowIn(JSON.parse(text))),
      });
    };
    const { from } = keyNoteRange('e', stored);
    if (note.startsWith(from)) return [rowOf(note.slice(note.indexOf('/', from.length) + 1))];
    return [rowOfState(spec, { key, value: undefined }), ...entries.names({}).map(rowOf)];
  }
}

/** All tables of a stream share one store. */
function isOf({ outline }: KeptTable, storedKey: string): boolean {
  return outline === null || placeOfKey(storedKey).table === outline.name;
}

function* pagesOf(names: readonly string[]): Generator<readonly string[]> {
  for (let at = 0; at < names.length; at += PAGE_NAMES) yield names.slice(at, at + PAGE_NAMES);
}
