/**
 * The present content of `<pipeline>.state` in an ordered store: state by key, and whatever has a time by that time.
 *
 *     k<key>                     <partition> <record>      the key's one home
 *     o<JSON key><partition>     <record>                  an older record of the key, from another partition
 *     q<partition>/<id>          a waiting event in the queue of its key
 *     p, b, R, G, F              the same with a rank: see backlog-index.ts
 *     w<partition>/<id>          a delayed event, and x<JSON key><partition>/<id> to find it by key
 *     n<name>                    <partition> <expiresMs> <text>
 *     E<key>                     how many entries and tasks it has stored, so that a key with nothing else is listed too
 *     d<key>                     it has the note of a deletion by `keep`, which an export lists
 *     L, A, C                    labels: see label-index.ts
 *     J, Y, B, O                 tasks: see task-index.ts
 *     P                          open runs: see phase-index.ts
 *     s<partition>               the seek whose cleared events are gone
 *     T, W, N <partition>/<time>/<key, id or name>         timers, delayed events and notes, by time
 *     N<partition>/<time>/<group>                          the names of timeline entries that expire together, each after a newline
 *
 * Applying the topic's records again, from any earlier offset to its end, gives the same content.
 * Every method throws the store's `StoreDamageError`.
 *
 * A *note* is a named record that can expire, such as a task or an entry. A key's *home* is the partition that has its records.
 */

import { addDelayedKeys } from '../../compat/old-records.ts';
import { invariant } from '../../kit/assert.ts';
import { TransientMap } from '../../kit/transient-map.ts';
import { type KeyFilter, LabelIndex } from '../labels/label-index.ts';
import { DELAYED_LABEL, type LabelFilter, type Labels, PROBLEM_LABEL } from '../labels/labels.ts';
import { firstKeys, type KeyRange, namesIn, type OrderedStore, pageRange } from '../store/ordered-store.ts';
import { StoredCounts } from '../store/stored-counts.ts';
import { type TaskCounts, TaskIndex } from '../tasks/task-index.ts';
import { isTaskNote, type StoredTask, taskIn } from '../tasks/task-record.ts';
import { STAMPS_PER_MS } from '../tenants/lane.ts';
import { BacklogIndex } from './backlog-index.ts';
import { type KeptRow, KeptRows, keyValueOf, noteValueOf, type StoredKey } from './kept-rows.ts';
import { placeOfKey } from './kept-values.ts';
import { dueMsOf, isStateAlone, keyRecordText, labelsTextOf, parseKeyRecord } from './key-record.ts';
import { addNoteRecords, isLarge, pieceNamesOf } from './large-notes.ts';
import { lineCountOf } from './packs.ts';
import { PhaseIndex, type StandingRule } from './phase-index.ts';
import {
  AS_DELAYED,
  deliveryIn,
  hasRank,
  headOf,
  isTimelineNote,
  keyInNoteName,
  keyNoteRange,
  NEVER,
  type Note,
  type NoteChange,
  type StoreRecord,
  timelineGroupOf,
  type WaitingEntry,
  type WaitingRecord,
} from './record-format.ts';

/** What an entry costs beside its characters. */
const ENTRY_BYTES = 160;
const READ_TASKS = { max: 256, dataCharsMax: 1024 };
const PAGE = 1000;
const TIME_DIGITS = 15;

export type DueKind = 'timer' | 'delayed' | 'note';
const DUE_PREFIX = { timer: 'T', delayed: 'W', note: 'N' } as const;

export interface DueEntry {
  /** Its position in the index. */
  readonly at: string;
  readonly dueMs: number;
  /** The key of a timer, the id of a delayed event, or the name of a note or of a group of them. */
  readonly name: string;
}

export type { StoredKey };

export interface PartitionCounts {
  keys: number;
  /** Keys that have timers. */
  timers: number;
  delayed: number;
  bytes: number;
  /** Keys with the label `problem`. */
  problems?: number;
  /** Keys whose label `status` is `failed`. */
  failed?: number;
  /** Keys with the label `delayed`. */
  delayedKeys?: number;
  /** Runs whose label `status` is `held`. */
  held?: number;
  tasks?: TaskCounts;
  /** The part of `keys` and `bytes` that each `keep` with a name has. */
  tables?: { readonly name: string; keys: number; bytes: number }[];
  /** Waiting events with a rank. */
  backlog?: { events: number; bytes: number };
}

/** What is saved with the store. */
export interface RecordCounts {
  readonly partitions: Record<number, PartitionCounts>;
  /** Older records of keys. */
  splits: number;
  /** Above the id of every waiting event. */
  nextId: number;
}

export function noRecords(): RecordCounts {
  return { partitions: {}, splits: 0, nextId: 0 };
}

/** The key under which an operator finds the older of a key's two states. */
export function olderKeyOf({ key, partition }: Omit<StoredKey, 'text'>): string {
  return `${key} (older state from partition ${partition})`;
}

export class KeyStore {
  readonly labels: LabelIndex;
  readonly tasks: TaskIndex;
  readonly phases: PhaseIndex;
  readonly backlog: BacklogIndex;
  readonly rows: KeptRows;
  readonly counts: RecordCounts;
  /** Called for each entry that is put into an index by time, or stays there. */
  onDue: (kind: DueKind, partition: number, at: string, dueMs: number) => void = () => {};
  readonly #store: OrderedStore;
  readonly #noteCounts: StoredCounts;
  /** By the first character of their names: whether it may have such notes. */
  readonly #noteKinds = new Map<string, boolean>();
  /** A stored task is read for its start, for its end and for its removal. So the latest stay parsed, by ref. */
  readonly #readTasks = new TransientMap<string, StoredTask>();
  /** Null: the store has to be searched. */
  #hasTasks: boolean | null = null;

  constructor(store: OrderedStore, counts: RecordCounts = noRecords(), standingOf?: StandingRule) {
    this.#store = store;
    this.rows = new KeptRows(store);
    this.#noteCounts = new StoredCounts(store, 'E');
    this.labels = new LabelIndex(store);
    this.tasks = new TaskIndex(store, (partition) => this.#countsOf(partition));
    this.backlog = new BacklogIndex(store, (key) => this.#listTimer(this.#home(key)));
    const runs = {
      key: (key: string) => this.key(key),
      tasksOf: (key: string) => this.tasksOf(key),
      openKeys: (range: KeyRange) => this.labels.candidates({ status: 'running' }, range),
    };
    this.phases = new PhaseIndex(store, runs, standingOf);
    this.counts = counts;
  }

  /** Gives the store what the rows and the indexes have gathered in memory. Call it before each save. @param keys  for each index. Default: all */
  flush(keys = Infinity): void {
    this.rows.flush(keys);
    this.#noteCounts.flush(keys);
    this.labels.flush(keys);
    this.phases.flush(keys);
    this.tasks.flush();
  }

  // Keys

  /** The key's record. If it has several, this has the newest state and the timers of all. */
  key(key: string): StoredKey | null {
    const home = this.#home(key);
    if (home === null || this.counts.splits === 0) return home;
    return { ...home, text: this.#olderOf(key).reduce(withTimersOf, home.text) };
  }

  /** Like `key`, for one that `keep` is about to write. It stays at hand for later commits and reads. */
  keptKey(key: string): StoredKey | null {
    const row = this.rows.byKey.get(key);
    const home = row === undefined ? this.#home(key) : row.record;
    if (row === undefined) this.rows.add(key, home);
    return this.counts.splits === 0 ? home : this.key(key);
  }

  /** The generation of the key's entries that counts (stored-entries.ts). Null while it has no entry. */
  generationOf(key: string): number | null {
    const row = this.rows.byKey.get(key);
    if (row?.history !== undefined) return row.history.generation;
    const { from, before } = keyNoteRange('e', key);
    const [name] = this.noteNames({ from, before, limit: 1, reverse: row !== undefined });
    const text = this.note(keyNoteRange('x', key).from)?.text ?? name?.slice(from.length);
    const generation = text === undefined ? null : Number.parseInt(text, 10);
    if (row !== undefined) row.history = { generation, last: name === undefined ? null : this.noteHead(name) };
    return generation;
  }

  keys(range: KeyRange): StoredKey[] {
    return namesIn(this.#store, 'k', range).flatMap((key) => this.key(key) ?? []);
  }

  /** The keys that have a record, stored entries or tasks. */
  keyNames(range: KeyRange): string[] {
    this.#noteCounts.flush();
    return firstKeys([...namesIn(this.#store, 'k', range), ...namesIn(this.#store, 'E', range)], range);
  }

  /** Keys that `keep` remembers as deleted. */
  deletedKeys(range: KeyRange): string[] {
    return namesIn(this.#store, 'd', range);
  }

  /** Without labels, it selects all keys. */
  filter(where: LabelFilter): KeyFilter {
    if (Object.keys(where).length > 0) return this.labels.filter(where);
    return { candidates: (range) => this.keyNames(range), matches: () => true };
  }

  /** Keys that have more than one record. */
  splitKeys(limit: number): string[] {
    const names = this.counts.splits === 0 ? [] : this.#store.keys({ ...rangeOf('o'), limit });
    return [...new Set(names.map((name): string => JSON.parse(name.slice(1, name.lastIndexOf('"') + 1))))];
  }

  /** What to commit for these records: with tombstones for what they replace, and with large notes in pieces. */
  toCommit(wanted: readonly StoreRecord[]): StoreRecord[] {
    const records: StoreRecord[] = [];
    const lastNote = (name: string) => wanted.findLast((one) => one.type === 'note' && one.name === name);
    for (const record of this.backlog.toCommit(wanted, this.#mayBeRanked)) {
      if (record.type === 'key') this.#withReplaced(record, records);
      else if (record.type === 'waiting' || (record.text !== null && isTimelineNote(record.name))) records.push(record);
      // Nothing would remove the pieces of a note that the same commit replaces.
      else if (!isLarge(record) || lastNote(record.name) === record)
        addNoteRecords(record, this.#replacedBy(record), records);
    }
    return records;
  }

  #replacedBy(note: NoteChange): Note | null {
    const known = this.rows.replacedBy(note);
    return known === undefined ? this.noteHead(note.name) : known;
  }

  readonly #mayBeRanked = ({ partition, id }: Omit<WaitingEntry, 'text'>): boolean =>
    id >= 0 && id < this.counts.nextId && (this.counts.partitions[partition]?.backlog?.events ?? 0) > 0;

  #withReplaced(record: Extract<StoreRecord, { type: 'key' }>, into: StoreRecord[]): void {
    const { key, partition } = record;
    const home = this.#home(key);
    if (this.counts.splits === 0 && (home === null || home.partition === partition)) return void into.push(record);
    const older = this.#olderOf(key);
    for (const one of older) {
      const text = keyRecordText({ state: parseKeyRecord(one.text).state, timers: [], dead: [] });
      into.push({ type: 'key', ...one, text: null });
      if (text !== null) into.push({ type: 'key', partition, key: olderKeyOf(one), text });
    }
    const left = home !== null && home.partition !== partition ? home : undefined;
    if (left !== undefined) into.push({ type: 'key', ...left, text: null });
    const replaced = older[0] ?? left;
    into.push(
      replaced === undefined
        ? record
        : { ...record, replaces: { partition: replaced.partition, isOlder: older.length > 0 } },
    );
  }

  // Waiting events

  /** The events that wait in the queues of their keys, by ascending id. */
  queued(partition: number): WaitingEntry[] {
    return this.#waitingIn(`q${partition}/`, partition);
  }

  /** Whether the key's timer waits in the backlog. */
  hasFiring({ key, partition }: StoredKey): boolean {
    return this.counts.partitions[partition]?.backlog !== undefined && this.backlog.hasFiring(key);
  }

  delayed(partition: number, id: number): WaitingEntry | null {
    const text = this.#store.get(`w${partition}/${idText(id)}`);
    return text === null ? null : { partition, id, text };
  }

  /** The first keys with a prefix that have delayed events, or events with a rank, in these partitions. */
  waitingKeys(
    kind: 'delayed' | 'ranked',
    prefix: string,
    isOwn: (partition: number) => boolean,
    limit: number,
  ): string[] {
    const range = pageRange({
      prefix: (kind === 'delayed' ? 'x' : 'b') + JSON.stringify(prefix).slice(0, -1),
      limit: 1,
    });
    const keys = new Set<string>();
    for (let [name] = this.#store.keys(range); name !== undefined && keys.size < limit;) {
      const [keyEnd, homeEnd] = [name.lastIndexOf('"') + 1, name.lastIndexOf('/')];
      if (isOwn(Number(name.slice(keyEnd, homeEnd).replace('/', '')))) keys.add(JSON.parse(name.slice(1, keyEnd)));
      [name] = this.#store.keys({ ...range, from: `${name.slice(0, homeEnd)}0` });
    }
    return [...keys];
  }

  /** Only those that match stay in memory: millions may have no key. */
  delayedOf(key: string | null, matches: (entry: WaitingEntry) => boolean = () => true): WaitingEntry[] {
    const prefix = `x${JSON.stringify(key)}`;
    const found: WaitingEntry[] = [];
    for (let from = prefix; ;) {
      const names = this.#store.keys({ ...rangeOf(prefix), from, limit: PAGE });
      for (const name of names) {
        const [partition = '', id = ''] = name.slice(prefix.length).split('/');
        const entry = this.delayed(Number(partition), idIn(id));
        if (entry !== null && matches(entry)) found.push(entry);
      }
      if (names.length < PAGE) return found;
      from = `${names.at(-1)}\0`;
    }
  }

  /**
   * A page of the delayed and then the ranked events of a partition that a seek has yet to be applied to.
   * @param from  '' for the first page
   * @returns also where the next page begins; null after the last
   */
  unseekedIn(partition: number, seek: number, from: string): { entries: WaitingEntry[]; next: string | null } {
    if (seek === 0 || this.#store.get(`s${partition}`) === String(seek)) return { entries: [], next: null };
    if (from.startsWith('p')) return this.#rankedPage(partition, Number(from.slice(1)));
    const page = this.due('delayed', partition, { from, limit: PAGE });
    const entries = page.flatMap(({ name }) => this.delayed(partition, Number(name)) ?? []);
    const rest = this.counts.partitions[partition]?.backlog?.events ? 'p0' : null;
    if (page.length === 0 && rest !== null) return this.#rankedPage(partition, 0);
    return { entries, next: page.length < PAGE ? rest : `${page.at(-1)?.at}\0` };
  }

  #rankedPage(partition: number, fromId: number): { entries: WaitingEntry[]; next: string | null } {
    const entries: WaitingEntry[] = [];
    for (const place of this.backlog.placesIn(partition, fromId)) {
      if (entries.length === PAGE) return { entries, next: `p${place.id}` };
      entries.push({ ...place, text: this.backlog.entry(place)?.text ?? '' });
    }
    return { entries, next: null };
  }

  markSeeked(partition: number, seek: number): void {
    if (seek !== 0) this.#store.set(`s${partition}`, String(seek));
  }

  // Notes

  note(name: string): Note | null {
    const head = this.noteHead(name);
    const pieces = head === null ? [] : pieceNamesOf(head);
    if (head === null || pieces.length === 0) return head;
    return { ...head, text: pieces.map((piece) => this.noteHead(piece)?.text).join('') };
  }

  /** Like `note`, but does not read the text of a large one. */
  noteHead(name: string): Note | null {
    const unsaved = this.rows.unsavedEntries.size === 0 ? undefined : this.rows.unsavedEntries.get(name);
    if (unsaved !== undefined) return { partition: unsaved.partition, name, text: unsaved.text, expiresMs: NEVER };
    const value = this.mayHaveNotes(name) ? this.#store.get(`n${name}`) : null;
    if (value === null) return null;
    const first = value.indexOf(' ');
    const second = value.indexOf(' ', first + 1);
    const [partition, expiresMs] = [Number(value.slice(0, first)), Number(value.slice(first + 1, second))];
    return { partition, name, text: value.slice(second + 1), expiresMs };
  }

  /** False only if no note has this name's kind. Each task asks for notes that most pipelines never have, such as those of streams. */
  mayHaveNotes(name: string): boolean {
    const kind = name.charAt(0);
    if (!this.#noteKinds.has(kind))
      this.#noteKinds.set(kind, this.#store.keys({ ...rangeOf(`n${kind}`), limit: 1 }).length > 0);
    return this.#noteKinds.get(kind) === true;
  }

  get hasTasks(): boolean {
    this.#hasTasks ??= this.#store.keys({ ...rangeOf('nj/'), limit: 1 }).length > 0;
    return this.#hasTasks;
  }

  task(ref: string): StoredTask | null {
    const known = this.#knownTask(ref);
    if (known !== undefined) return known;
    const task = taskIn(this.note(ref));
    if (this.#readTasks.size >= READ_TASKS.max) this.#readTasks.clear();
    if (task !== null && task.data.length <= READ_TASKS.dataCharsMax) this.#readTasks.set(ref, task);
    return task;
  }

  #knownTask(ref: string): StoredTask | undefined {
    return this.tasks.recent(ref) ?? this.#readTasks.get(ref);
  }

  tasksOf(key: string): StoredTask[] {
    return this.noteNames({ ...keyNoteRange('j', key), limit: Infinity }).flatMap((ref) => this.task(ref) ?? []);
  }

  /** Since when the tasks that start next in a partition have been ready, in wall time. Infinity if none waits. */
  taskSinceMs(home: number, isBusy: (ref: string) => boolean): number {
    if (!this.counts.partitions[home]?.tasks?.open) return Infinity;
    const next = [...this.tasks.nextIn(home, isBusy)].flatMap(({ ref }) => this.task(ref) ?? []);
    return Math.min(...next.map(({ order, dueMs }) => Math.max(Number.parseInt(order, 36) / STAMPS_PER_MS, dueMs)));
  }

  notes(range: KeyRange): Note[] {
    return namesIn(this.#store, 'n', range).flatMap((name) => this.note(name) ?? []);
  }

  noteNames(range: KeyRange): string[] {
    return namesIn(this.#store, 'n', range);
  }

  /** The names of the notes that an entry of their index stands for. It is due again if only some of them are removed. */
  expiring({ at, name }: DueEntry): string[] {
    const names = isTimelineNote(name) && this.#store.get(at);
    return names ? names.split('\n').slice(1) : [name];
  }

  /** A partition's entries from a position on, the earliest first. */
  due(
    kind: DueKind,
    partition: number,
    { from = '', limit }: { readonly from?: string; readonly limit: number },
  ): DueEntry[] {
    const prefix = `${DUE_PREFIX[kind]}${partition}/`;
    const range = rangeOf(prefix);
    return this.#store.keys({ ...range, from: from > prefix ? from : prefix, limit }).map((at) => {
      const name = at.slice(prefix.length + TIME_DIGITS + 1);
      const dueMs = Number(at.slice(prefix.length, prefix.length + TIME_DIGITS));
      return { at, dueMs, name: kind === 'delayed' ? String(idIn(name)) : name };
    });
  }

  /** How many delayed events of a partition are due after this time, counted up to a limit. */
  countDelayedAfter(partition: number, wallMs: number, limit: number): number {
    return this.due('delayed', partition, { from: dueKey('delayed', partition, Math.floor(wallMs) + 1, ''), limit })
      .length;
  }

  /** Takes a committed record. */
  apply(record: StoreRecord): void {
    if (record.type === 'key') this.#applyKey(record);
    else if (record.type === 'waiting') this.#applyWaiting(record);
    else this.#applyNote(record);
  }

  #applyKey(record: Extract<StoreRecord, { type: 'key' }>): void {
    const { key, partition, text } = record;
    const row = this.rows.byKey.get(key);
    if (row !== undefined && this.#replaceInRow(row, record)) return;
    const home = this.#home(key);
    if (this.counts.splits > 0) this.#setOlder({ key, partition }, null);
    if (home !== null && home.partition !== partition) {
      if (text === null) return;
      this.#setOlder(home, home.text);
    }
    const next = text === null ? (this.#olderOf(key).at(-1) ?? null) : { key, partition, text };
    if (next !== null && text === null) this.#setOlder(next, null);
    const before = dueMsOf(home?.text ?? null);
    const after = dueMsOf(next?.text ?? null);
    if (home !== null && before !== null && (before !== after || home.partition !== next?.partition))
      this.#store.set(dueKey('timer', home.partition, before, key), null);
    if (after !== null) this.#listTimer(next);
    const timers = Number(after !== null) - Number(before !== null);
    if (home !== null && home.partition === next?.partition)
      this.#count(home, 0, next.text.length - home.text.length, timers);
    else {
      if (home !== null) this.#count(home, -1, -keyBytes(key, home.text), -Number(before !== null));
      if (next !== null) this.#count(next, 1, keyBytes(key, next.text), Number(after !== null));
    }
    this.#relabel(key, home, next);
    const value = next && keyValueOf(next);
    // Reads find a new kept row among the rows, and most such rows are not written again.
    const isAdded = row !== undefined && home === null && value !== null && this.#store.add(`k${key}`, value);
    if (!isAdded && (home !== null || next !== null)) this.#store.set(`k${key}`, value);
    if (row !== undefined) this.rows.onRecord(row, next);
  }

  /** @returns false, and does nothing, unless the record changes only the state of its key. Timers and labels are in indexes */
  #replaceInRow(row: KeptRow, { key, partition, text }: Extract<StoreRecord, { type: 'key' }>): boolean {
    const home = row.record;
    if (text === null || home?.partition !== partition || this.counts.splits > 0) return false;
    if (!this.rows.waitsForSaves || !isStateAlone(home.text) || !isStateAlone(text)) return false;
    if (text.length !== home.text.length) this.#count(home, 0, text.length - home.text.length, 0);
    this.rows.replaceRecord(row, { key, partition, text });
    return true;
  }

  /** A timer whose firing waits in the backlog is not listed, or it would come due again and again. */
  #listTimer(home: StoredKey | null): void {
    const dueMs = dueMsOf(home?.text ?? null);
    if (home === null || dueMs === null) return;
    if (this.hasFiring(home)) this.#store.set(dueKey('timer', home.partition, dueMs, home.key), null);
    else this.#addDue('timer', home.partition, dueMs, home.key);
  }

  #relabel(key: string, home: StoredKey | null, next: StoredKey | null): void {
    const before = labelsTextOf(home?.text ?? null);
    const after = labelsTextOf(next?.text ?? null);
    if (before === '' && after === '') return;
    this.labels.update(key, before, after);
    this.phases.onRecord(key, before, after);
    if (home !== null && before !== '') this.#countLabels(home, before, -1);
    if (next !== null && after !== '') this.#countLabels(next, after, 1);
  }

  #countLabels({ partition }: StoredKey, text: string, sign: 1 | -1): void {
    if (!text.includes(PROBLEM_LABEL) && !text.includes('failed') && !text.includes(DELAYED_LABEL)) return;
    const labels: Labels = JSON.parse(text);
    const counts = this.#countsOf(partition);
    if (labels[PROBLEM_LABEL] !== undefined) counts.problems = (counts.problems ?? 0) + sign;
    if (labels[DELAYED_LABEL] !== undefined) counts.delayedKeys = addDelayedKeys(counts.delayedKeys, sign);
    if (labels.status === 'held' && 'workflow' in labels) counts.held = (counts.held ?? 0) + sign;
    if (labels.status === 'failed') counts.failed = (counts.failed ?? 0) + sign;
  }

  #applyWaiting(record: WaitingRecord): void {
    const { partition, id, text } = record;
    const ranked = this.#mayBeRanked(record) ? this.backlog.textAt(record) : null;
    if (text === null ? ranked !== null : hasRank(text)) return this.#applyRanked(record, ranked);
    const place = `${partition}/${idText(id)}`;
    const counts = this.#countsOf(partition);
    const before = id >= this.counts.nextId ? null : this.#store.get(`w${place}`);
    const isDelayed = text !== null && headOf(text).as === AS_DELAYED;
    this.counts.nextId = Math.max(this.counts.nextId, id + 1);
    if (before !== null) {
      this.#store.set(dueKey('delayed', partition, headOf(before).dueMs, idText(id)), null);
      this.#store.set(`x${JSON.stringify(deliveryIn(before).key)}${place}`, null);
      this.#store.set(`w${place}`, null);
      counts.delayed -= 1;
      invariant(counts.delayed >= 0, 'E323: the store removes only delayed events that it has counted');
      counts.bytes -= ENTRY_BYTES + before.length;
    }
    if (!isDelayed) return this.#store.set(`q${place}`, text);
    this.#store.set(`w${place}`, text);
    this.#store.set(`x${JSON.stringify(deliveryIn(text).key)}${place}`, '');
    this.#addDue('delayed', partition, headOf(text).dueMs, idText(id));
    counts.delayed += 1;
    counts.bytes += ENTRY_BYTES + text.length;
  }

  #applyRanked(record: WaitingRecord, before: string | null): void {
    const counts = this.#countsOf(record.partition);
    counts.backlog ??= { events: 0, bytes: 0 };
    const more = this.backlog.apply(record, before);
    const bytes = more * ENTRY_BYTES + (record.text?.length ?? 0) - (before?.length ?? 0);
    // Also above the ids of a pack's empty lines.
    this.counts.nextId = Math.max(this.counts.nextId, record.id + lineCountOf(record.text ?? ''));
    counts.backlog.events += more;
    invariant(counts.backlog.events >= 0, 'E323: the store removes only waiting events that it has counted');
    counts.backlog.bytes += bytes;
    counts.bytes += bytes;
  }

  #applyNote(note: NoteChange): void {
    const { partition, name, text, expiresMs } = note;
    const known = this.rows.replacedBy(note);
    if (known && this.#replaceInHistory(known, note)) return;
    const value = noteValueOf(note);
    if (value !== null) this.#noteKinds.set(name.charAt(0), true);
    if (value === null || known || !this.#store.add(`n${name}`, value)) {
      const before = known ?? this.noteHead(name);
      if (value === null && before?.partition !== partition) return;
      if (before?.expiresMs === NEVER) this.#countLasting(before, -1);
      else if (before !== null) this.#removeExpiry(before);
      this.#store.set(`n${name}`, value);
      this.#readTasks.delete(name);
    }
    this.#countsOf(partition);
    if (name.startsWith('e/')) this.rows.onEntry(note.ofKey ?? keyInNoteName(name) ?? '', note);
    if (name.startsWith('x/')) this.rows.forgetHistory(keyInNoteName(name) ?? '');
    if (name.startsWith('d/')) this.#store.set(`d${keyInNoteName(name)}`, text === null ? null : '');
    if (text === null) return;
    if (expiresMs === NEVER) this.#countLasting(note, 1);
    else this.#addExpiry(partition, expiresMs, name);
  }

  /** Like `#replaceInRow`, for the newest entry of a kept row. */
  #replaceInHistory(before: Note, note: NoteChange): boolean {
    const { partition, text, ofKey = '' } = note;
    if (text === null || partition !== before.partition || !this.rows.waitsForSaves) return false;
    if (note.expiresMs !== NEVER || before.expiresMs !== NEVER) return false;
    this.#countsOf(partition).bytes += text.length - before.text.length;
    this.rows.replaceEntry(ofKey, note as Note);
    return true;
  }

  #countLasting(note: NoteChange, sign: 1 | -1): void {
    const { partition, name, text } = note;
    this.#countsOf(partition).bytes += sign * keyBytes(name, text);
    const task = isTaskNote(name) ? (this.#knownTask(name) ?? taskIn(note)) : null;
    if (task !== null) this.phases.onChange(task.key);
    if (task !== null) this.#hasTasks = sign > 0 ? true : null;
    if (task !== null) this.tasks[sign > 0 ? 'add' : 'remove'](task);
    else if (!name.startsWith('e/')) return;
    this.#noteCounts.add(task?.key ?? note.ofKey ?? keyInNoteName(name) ?? '', sign);
  }

  /** Timeline entries share index entries, which saves about a fifth of their cost. */
  #addExpiry(partition: number, expiresMs: number, name: string): void {
    if (!isTimelineNote(name)) return this.#addDue('note', partition, expiresMs, name);
    const at = dueKey('note', partition, expiresMs, timelineGroupOf(name));
    this.#store.set(at, `${this.#store.get(at) ?? ''}\n${name}`);
    this.onDue('note', partition, at, Math.ceil(expiresMs));
  }

  #removeExpiry({ partition, expiresMs, name }: Note): void {
    const at = dueKey('note', partition, expiresMs, timelineGroupOf(name));
    const names = (isTimelineNote(name) && this.#store.get(at)) || '';
    const others = names.replace(`\n${name}`, '');
    // Timeline entries from a store with layout 6 are in no group either.
    if (others === names) return this.#store.set(dueKey('note', partition, expiresMs, name), null);
    this.#store.set(at, others || null);
    if (others !== '') this.onDue('note', partition, at, Math.ceil(expiresMs));
  }

  #home(key: string): StoredKey | null {
    const row = this.rows.byKey.size === 0 ? undefined : this.rows.byKey.get(key);
    if (row !== undefined) return row.record;
    const value = this.#store.get(`k${key}`);
    if (value === null) return null;
    const space = value.indexOf(' ');
    return { key, partition: Number(value.slice(0, space)), text: value.slice(space + 1) };
  }

  #olderOf(key: string): readonly StoredKey[] {
    if (this.counts.splits === 0) return NONE;
    const prefix = `o${JSON.stringify(key)}`;
    return this.#store
      .keys(rangeOf(prefix))
      .map((name) => ({ key, partition: Number(name.slice(prefix.length)), text: this.#store.get(name) ?? '' }));
  }

  #setOlder({ key, partition }: Omit<StoredKey, 'text'>, text: string | null): void {
    const name = `o${JSON.stringify(key)}${partition}`;
    this.counts.splits += Number(text !== null) - Number(this.#store.get(name) !== null);
    this.#store.set(name, text);
  }

  #waitingIn(prefix: string, partition: number): WaitingEntry[] {
    return this.#store
      .keys(rangeOf(prefix))
      .map((name) => ({ partition, id: idIn(name.slice(prefix.length)), text: this.#store.get(name) ?? '' }));
  }

  #addDue(kind: DueKind, partition: number, dueMs: number, name: string): void {
    const at = dueKey(kind, partition, dueMs, name);
    this.#store.add(at, '');
    this.onDue(kind, partition, at, Math.ceil(dueMs));
  }

  /** Adds so many keys, bytes and timers to the counts of a key's partition and table. */
  #count({ key, partition }: StoredKey, keys: number, bytes: number, timers: number): void {
    const counts = this.#countsOf(partition);
    counts.keys += keys;
    counts.bytes += bytes;
    counts.timers += timers;
    const { table } = placeOfKey(key);
    if (table !== '') countInTable(counts, table, keys, bytes);
    invariant(counts.keys >= 0, 'E323: the store removes only keys that it has counted');
    invariant(counts.timers >= 0, 'E323: the store removes only timers that it has counted');
  }

  #countsOf(partition: number): PartitionCounts {
    this.counts.partitions[partition] ??= { keys: 0, timers: 0, delayed: 0, bytes: 0 };
    return this.counts.partitions[partition];
  }
}

function countInTable(counts: PartitionCounts, name: string, keys: number, bytes: number): void {
  counts.tables ??= [];
  for (const table of counts.tables) {
    if (table.name !== name) continue;
    table.keys += keys;
    table.bytes += bytes;
    return;
  }
  counts.tables.push({ name, keys, bytes });
}

const NONE: readonly StoredKey[] = [];

export function keyBytes(key: string, text: string | null): number {
  return text === null ? 0 : ENTRY_BYTES + key.length + text.length;
}

/** All names with a prefix that ends in an ASCII character. */
function rangeOf(prefix: string): KeyRange {
  const before = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
  return { from: prefix, before, limit: Infinity };
}

function dueKey(kind: DueKind, partition: number, dueMs: number, name: string): string {
  const time = Math.min(10 ** TIME_DIGITS - 1, Math.max(0, Math.ceil(dueMs)));
  return `${DUE_PREFIX[kind]}${partition}/${String(time).padStart(TIME_DIGITS, '0')}/${name}`;
}

/** In the order of the numbers. Redriven events have negative ids. */
function idText(id: number): string {
  return (id < 0 ? '-' : '0') + (id < 0 ? id + 2 ** 53 : id).toString(36).padStart(11, '0');
}

function idIn(text: string): number {
  return Number.parseInt(text.slice(1), 36) - (text[0] === '-' ? 2 ** 53 : 0);
}

/** Of two timers with one name, that of the newer record stays. The result may be larger than a handler can return. */
function withTimersOf(newer: string, { text }: StoredKey): string {
  const [own, older] = [parseKeyRecord(newer), parseKeyRecord(text)];
  const names = new Set([...own.timers, ...own.dead].map(({ name }) => name));
  const timers = [...own.timers, ...older.timers.filter(({ name }) => !names.has(name))].sort(
    (a, b) => a.atMs - b.atMs,
  );
  const dead = [...own.dead, ...older.dead.filter(({ name }) => !names.has(name))];
  return keyRecordText({ ...own, timers, dead }, undefined, Infinity) ?? newer;
}
