/** Decides which records of a topic belong to the keys of an erase. A rule is plain data, because it travels to a partition's owner. */

import type { CloudEvent } from '../envelope/envelope.ts';
import { keyText } from '../envelope/kafka-binding.ts';
import { KeySelection, type SelectedKeys } from '../envelope/key-selection.ts';
import { isShared, keysIn, mayBeShared } from '../operators/shared-entries.ts';
import { readStateEvent } from '../operators/state-log.ts';
import { eventIn, type RecordOrigin } from '../records/event-reader.ts';
import type { RecordView } from '../records/record-view.ts';
import { removalFor } from '../reprocess/discarded-records.ts';
import { deadLetterIn } from '../results/dead-letter.ts';
import { keyOfReplyNote } from '../results/earlier-reply.ts';
import { placeOfKey, tableLeadsIn } from '../state/kept-values.ts';
import type { KeyStore, StoredKey } from '../state/key-store.ts';
import { eventTextsIn, lineCountOf } from '../state/packs.ts';
import {
  deliveryIn,
  KEY_NOTE_KINDS,
  keyInNoteName,
  keyNoteRange,
  type Note,
  type NoteChange,
  readStoreEvent,
  type StoreRecord,
  usualKeyIn,
} from '../state/record-format.ts';
import { eventOfStateKey } from '../state/state-keys.ts';
import { pageRange } from '../store/ordered-store.ts';

export type TopicContent =
  | { readonly type: 'events' }
  /** Pipelines may share a topic of dead letters. A letter has the name that its pipeline had at the time. */
  | { readonly type: 'letters'; readonly pipelines: readonly string[] }
  /** A part of a state topic that a reprocess has deleted. Its records go, whatever their keys. */
  | { readonly type: 'emptied' }
  /** Only an operator knows which of its entries belong to a key, so they are listed, by their keys in the topic. */
  | {
      readonly type: 'state';
      readonly entries: readonly string[];
      /** The operators that have erased the keys. Their earlier records that the keys share with others go too. */
      readonly operators?: readonly string[];
      /** The ids of such records that stay, because they are the latest of their entry, and other keys need them. */
      readonly inUse?: readonly string[];
      /** No pipeline has taken the keys' events out of their packs, so other keys still need those. */
      readonly keepsPacks?: boolean;
    };

/** How many keys an erase takes as a list, and counts for a prefix. */
export const ERASE_KEYS_MAX = 100_000;

export interface EraseRule extends SelectedKeys {
  readonly content: TopicContent;
}

export type RecordSelector = (record: RecordView, isAborted: boolean) => boolean;

/** @param found  gets the keys of the records that it selects */
export function recordSelector(rule: EraseRule, origin: RecordOrigin, found?: Set<string>): RecordSelector {
  const isErased = eventSelector(rule, found);
  const mayBeErased = keySelector(rule);
  return (record, isAborted) => {
    // Most records need no decoding. One without a key may still have it in its CloudEvent.
    if (record.keySize > 0 && !mayBeErased(keyText(record.key), isAborted)) return false;
    return isErased(eventIn(record, origin), isAborted);
  };
}

/** Gives false if the key of a record shows that it stays. */
function keySelector(rule: EraseRule): (topicKey: string, isAborted: boolean) => boolean {
  const { content } = rule;
  const erased = new KeySelection(rule);
  if (content.type === 'emptied') return () => true;
  if (content.type !== 'state') return (topicKey) => erased.has(topicKey);
  const entries = new Set(content.entries);
  return (topicKey, isAborted) => {
    const event = eventOfStateKey(topicKey);
    if (event === null || isAborted) return true;
    const stored = readStoreEvent(event);
    if (stored === null) return entries.has(topicKey) || mayBeShared(topicKey);
    return keyOfStored(stored) === null || isOfKeys(stored, erased);
  };
}

export function eventSelector(
  rule: EraseRule,
  found?: Set<string>,
): (event: CloudEvent, isAborted?: boolean) => boolean {
  const { keys, prefix, content } = rule;
  const erased = new KeySelection(rule);
  const select = (key: string | null | undefined): true => {
    if (typeof key === 'string' && found && (prefix === undefined || found.size < ERASE_KEYS_MAX)) found.add(key);
    return true;
  };
  if (content.type === 'emptied') return ({ partitionkey = '' }) => removalFor(partitionkey) !== null;
  if (content.type === 'events') return ({ partitionkey }) => erased.has(partitionkey) && select(partitionkey);
  if (content.type === 'letters')
    return (event) =>
      erased.has(event.partitionkey) &&
      content.pipelines.includes(deadLetterIn(event)?.pipeline ?? '') &&
      select(event.partitionkey);
  const [entries, inUse] = [new Set(content.entries), new Set(content.inUse)];
  return (event, isAborted) => {
    const stored = readStoreEvent(event);
    if (stored?.type === 'waiting') {
      if (content.keepsPacks === true && lineCountOf(stored.text ?? '') > 1) return false;
      const theirs = eventTextsIn(stored.text).map((text) => usualKeyIn(text) ?? deliveryIn(text).key);
      return theirs.filter((key) => erased.has(key) && select(key)).length > 0;
    }
    if (stored !== null) return isOfKeys(stored, erased) && select(placeOfKey(keyOfStored(stored) ?? '').key);
    if (entries.has(event.partitionkey ?? '')) return true;
    const change = readStateEvent(event);
    if (change !== null && isShared(change.key) && content.operators?.includes(change.operator))
      return !inUse.has(event.id) && keysIn(change.value).filter((key) => erased.has(key) && select(key)).length > 0;
    // Aborted entries are not listed. No reader ever sees them, so a guess does no harm.
    const name = isAborted === true ? change?.key : undefined;
    return name !== undefined && (prefix === undefined ? keys : [prefix]).some((key) => name.includes(key));
  };
}

/** The older of a key's two states is kept under a name of its own: see `olderKeyOf`. */
const OLDER_STATE = / \(older state from partition \d+\)$/;

function isOfKeys(record: StoreRecord, keys: KeySelection): boolean {
  const has = (key: string) => keys.has(key) || (record.type === 'key' && keys.has(key.replace(OLDER_STATE, '')));
  const stored = keyOfStored(record);
  return stored !== null && (has(stored) || has(placeOfKey(stored).key));
}

/** The key that a key's record or a note belongs to. Null if it has none. */
function keyOfStored(record: StoreRecord): string | null {
  if (record.type === 'key') return record.key;
  return record.type === 'note' ? keyOfNote(record) : null;
}

/** Notes of replies are named by a hash, and have the key in their text. */
const REPLY_NOTES = { from: 'r/', before: 'r0' };
/** Small, because a reply can have 256 KiB. */
const PAGE = 64;
/** A busy key has millions of timeline entries, and the host needs its thread, so an erase reads so much in one round. */
export const ROUND_READS_MAX = 1000;
/** Of the keys of a prefix that have waiting events. */
export const ROUND_KEYS_MAX = 5000;

function keyOfNote({ name, text }: Pick<NoteChange, 'name' | 'text'>): string | null {
  return keyInNoteName(name) ?? (text === null ? null : keyOfReplyNote({ name, text }));
}

/** One scan of the key records and the notes that a store has of these keys. The store may change between its rounds. */
export class TombstoneScan {
  readonly records: KeyStore;
  isDone = false;
  readonly #keys: KeySelection;
  readonly #candidates: Generator<StoreRecord | null, void>;

  constructor(records: KeyStore, keys: KeySelection) {
    this.records = records;
    this.#keys = keys;
    this.#candidates = candidatesIn(records, keys);
  }

  /** After an error, begin a new scan. @param isOwn  whether this process can commit for a partition */
  nextRound(isOwn: (partition: number) => boolean): readonly StoreRecord[] {
    const found: StoreRecord[] = [];
    for (let reads = 0; reads < ROUND_READS_MAX && !this.isDone; reads += 1) {
      const { done = false, value: record } = this.#candidates.next();
      this.isDone = done;
      if (record && isOwn(record.partition) && isOfKeys(record, this.#keys)) found.push({ ...record, text: null });
    }
    return found;
  }
}

/** Null stands for a search, which takes time even if it finds nothing. */
function* candidatesIn(records: KeyStore, { prefix, listed }: KeySelection): Generator<StoreRecord | null, void> {
  for (const lead of ['', ...tableLeadsIn(records)])
    yield* namedBy(records, {
      prefix: prefix === null ? null : lead + prefix,
      listed: [...listed].map((key) => lead + key),
    });
  for (const note of notesIn(records, REPLY_NOTES)) yield { type: 'note', ...note };
}

interface StoredKeys {
  readonly prefix: string | null;
  readonly listed: readonly string[];
}

function* namedBy(records: KeyStore, keys: StoredKeys): Generator<StoreRecord | null, void> {
  for (const entry of keys.prefix === null ? [] : keysWith(records, keys.prefix)) yield { type: 'key', ...entry };
  for (const key of keys.listed) {
    const older = records.keys({ from: `${key} (`, before: `${key} )`, limit: Infinity });
    for (const entry of [records.key(key) ?? [], older].flat()) yield { type: 'key', ...entry };
    yield null;
  }
  for (const note of candidateNotes(records, keys)) yield note && { type: 'note', ...note };
}

function* keysWith(records: KeyStore, prefix: string): Generator<StoredKey> {
  for (let after: string | null | undefined = null; after !== undefined;) {
    const page = records.keys(pageRange({ prefix, after, limit: PAGE }));
    yield* page;
    after = page.at(-1)?.key;
  }
}

function* candidateNotes(records: KeyStore, keys: StoredKeys): Generator<Note | null> {
  for (const kind of keys.prefix === null ? [] : KEY_NOTE_KINDS)
    yield* notesIn(records, pageRange({ prefix: `${kind}/${JSON.stringify(keys.prefix).slice(0, -1)}`, limit: PAGE }));
  for (const key of keys.listed) {
    for (const kind of KEY_NOTE_KINDS) {
      yield* notesIn(records, keyNoteRange(kind, key));
      yield null;
    }
  }
}

function* notesIn(records: KeyStore, range: { readonly from: string; readonly before: string }): Generator<Note> {
  for (let from: string | null = range.from; from !== null;) {
    const notes: Note[] = records
      .noteNames({ ...range, from, limit: PAGE })
      .flatMap((name) => records.noteHead(name) ?? []);
    yield* notes;
    from = notes.length < PAGE ? null : `${notes.at(-1)?.name}\0`;
  }
}
