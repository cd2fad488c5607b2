/**
 * Feeds a table from a handler's state, a kept table or its history. It notes which keys and windows each commit changes, and then reads
 * them from the pipeline's store of keys, as `states` does. After a restart, the state topic says which keys have changed since the table's
 * position, and the table trusts that position by the same rules as the store does.
 */

import type { Subscription } from 'rxjs';
import { keyOfEntryRecord, StoredEntries } from '../../core/events/entries/stored-entries.ts';
import { KEPT_VIEW } from '../../core/events/results/kept-changes.ts';
import { placeOfKey } from '../../core/events/state/kept-values.ts';
import type { KeyStore } from '../../core/events/state/key-store.ts';
import {
  keyInNoteName,
  keyNoteRange,
  readStoreEvent,
  type StoreRecord,
} from '../../core/events/state/record-format.ts';
import {
  findingsAfter,
  NO_FINDINGS,
  reasonToRebuild,
  type StorePosition,
  startOffsetOf,
  type TopicRead,
} from '../../core/events/state/store-trust.ts';
import { CHOOSE_ROWS } from '../../core/events/tables/spec.ts';
import type { StatePosition, StateText } from '../../core/events/tables/state-rows.ts';
import { messageOf } from '../../core/kit/errors.ts';
import { splitTableName } from '../../core/kit/table-names.ts';
import { raceAbort } from '../kit/race-abort.ts';
import type { KeptTable } from '../pipelines/base/state/kept-table.ts';
import type { Pipelines } from '../pipelines/pipelines.ts';
import { type FedTable, type Feed, TableRefusal } from './follower.ts';

const PAGE_NAMES = 256;
/** The notes of all entries. */
const ENTRIES = { from: 'e/', before: 'e0' };

type StateSource = Pick<Pipelines, 'keys' | 'config' | 'services'>;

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
    const reached = source.all.store.mirror.position;
    try {
      const outdated = wasListed ? changed : (await this.#changedSincePosition(source, signal))?.union(changed);
      if (outdated === undefined) await this.#list(source, signal);
      for (const names of pagesOf([...(outdated ?? [])])) await this.#copy(source, signal, () => names);
      const [stored, statePosition] = [this.#table.state.statePosition, this.#positionAt(source, reached)];
      if (statePosition !== undefined && (stored === undefined || stored.anchor?.id !== statePosition.anchor?.id))
        await this.#table.write({ statePosition });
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

  /** Undefined if the table has to be built again. */
  async #changedSincePosition(source: KeptTable, signal: AbortSignal): Promise<Set<string> | undefined> {
    const { topic, mirror } = source.all.store;
    const from = this.#table.state.statePosition;
    if (from?.form !== this.#formOf(source) || mirror.position === null) return undefined;
    const read: TopicRead = {
      purpose: 'load',
      from,
      nowMs: this.#pipelines.services.seams.clock.now(),
      isRetry: false,
    };
    const changed = new Set<string>();
    let [found, hasLastCommit] = [NO_FINDINGS, from.unreadId === null];
    for await (const chunk of topic.scanChanges({ offset: startOffsetOf(read), isTakeover: false }, signal)) {
      found = findingsAfter(found, chunk);
      if (reasonToRebuild(read, found) !== null) return undefined;
      for (const { event } of chunk.events) {
        hasLastCommit ||= event.id === from.unreadId;
        const record = event.id === from.anchor?.id ? null : readStoreEvent(event);
        const name = record && this.#nameOf(source, record);
        if (name !== null) changed.add(name);
      }
    }
    return reasonToRebuild(read, { ...found, isComplete: true, hasLastCommit }) === null ? changed : undefined;
  }

  /** Undefined for a handler with a view. That is code, which may show the same records differently after the next start. */
  #positionAt(source: KeptTable, reached: StorePosition | null | undefined): StatePosition | undefined {
    const [form, now] = [this.#formOf(source), source.all.store.mirror.position];
    if (form === 'shown' || !reached || now === null) return undefined;
    // The rows may be newer than the anchor, so the topic also has to keep the store's last record.
    return { ...reached, form, unreadId: now.unreadId ?? now.anchor?.id ?? null };
  }

  #formOf({ all: { view } }: KeptTable): StateText['form'] {
    if (this.#table.spec.kind === 'history') return 'window';
    return view === undefined ? 'record' : view === KEPT_VIEW ? 'kept' : 'shown';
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
  }

  /** @returns the names that it has copied */
  async #copy(source: KeptTable, signal: AbortSignal, namesIn: (records: KeyStore) => readonly string[]) {
    const read = (records: KeyStore) => {
      const names = namesIn(records);
      const form = this.#formOf(source);
      const states = names.flatMap((name) =>
        form === 'window' ? windowTexts(source, records, name) : keyTexts(source, records, name, form),
      );
      return { names, states, statePosition: this.#positionAt(source, this.#table.state.statePosition) };
    };
    const { names, ...change } = await raceAbort(source.all.query(read, 'local'), signal);
    if (change.states.length > 0) await this.#table.write(change);
    return names;
  }
}

function keyTexts(source: KeptTable, records: KeyStore, stored: string, form: StateText['form']): readonly StateText[] {
  if (!isOf(source, stored)) return [];
  const text = form === 'shown' ? JSON.stringify(source.all.stateIn(records, stored)) : records.key(stored)?.text;
  return [{ key: form === 'kept' ? placeOfKey(stored).key : stored, form, text: text ?? null }];
}

/** @param note  that of one window, or the one that replaces all entries of its key */
function windowTexts(source: KeptTable, records: KeyStore, note: string): readonly StateText[] {
  const stored = keyInNoteName(note) ?? '';
  if (!isOf(source, stored)) return [];
  const { key } = placeOfKey(stored);
  const entries = new StoredEntries(records, stored);
  const textOf = (window: string): StateText => {
    const [start = '', end = ''] = window.split('/');
    return { key, start, end, form: 'window', text: entries.text(window) };
  };
  const { from } = keyNoteRange('e', stored);
  if (note.startsWith(from)) return [textOf(note.slice(note.indexOf('/', from.length) + 1))];
  return [{ key, form: 'window', text: null }, ...entries.names({}).map(textOf)];
}

/** All tables of a stream share one store. */
function isOf({ outline }: KeptTable, storedKey: string): boolean {
  return outline === null || placeOfKey(storedKey).table === outline.name;
}

function* pagesOf(names: readonly string[]): Generator<readonly string[]> {
  for (let at = 0; at < names.length; at += PAGE_NAMES) yield names.slice(at, at + PAGE_NAMES);
}
