/**
 * Takes the values of `keep` from the pipeline `<name>.handler` to the stream's own store of keys. They are copied, because `setState`
 * and retention would make a new computation differ. Then what that pipeline has not handled yet is applied, by the same ranks.
 *
 * Each commit has at most a piece of the data, and notes where the next begins.
 */

import { importedEntries } from '../../../../core/compat/kept-deletions.ts';
import { parseMark } from '../../../../core/compat/old-records.ts';
import type { DeadLetter, Delivery } from '../../../../core/events/contracts.ts';
import { type EntryChanges, parseEntryChanges } from '../../../../core/events/entries/entries.ts';
import { StoredEntries } from '../../../../core/events/entries/stored-entries.ts';
import { partitionOfKey } from '../../../../core/events/envelope/partitioner.ts';
import { ERASE_NOTES, EraseMarks } from '../../../../core/events/erase/erase-marks.ts';
import { eventTimeMs } from '../../../../core/events/operators/event-clock.ts';
import { handlerPipelineOf } from '../../../../core/events/plan/config-shape.ts';
import { effectOf, type KeptChange } from '../../../../core/events/results/kept-changes.ts';
import { deliveryFor } from '../../../../core/events/results/redrive.ts';
import { CANCEL_NOTES, CancelMarks } from '../../../../core/events/scheduling/cancel-marks.ts';
import {
  DELETION_MS,
  deletionNameOf,
  deletionNote,
  EXPIRY_RANK,
  HOMES_NOTE,
  keptText,
  storedKeyOf,
} from '../../../../core/events/state/kept-values.ts';
import { keyRecordText, parseKeyRecord, timerIn } from '../../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import {
  deliveryIn,
  keyInNoteName,
  keyNoteRange,
  NEVER,
  type StoreRecord,
} from '../../../../core/events/state/record-format.ts';
import { isSet, noteOfChange } from '../../../../core/events/state/set-state.ts';
import { checkKeyLength } from '../../../../core/events/state/state-pages.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { erasedKeyHash } from '../../../events/shared/erased-key-hash.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { takeTurn } from '../../../kit/take-turn.ts';
import { PipelineStore } from '../../../pipelines/base/state/pipeline-store.ts';
import { partitionsOf } from '../../../pipelines/lifecycle/open-topics.ts';
import type { Conversion, ConversionStep } from './conversion-step.ts';
import { deleteOldKeep, KeepLetters, readLeft } from './kept-letters.ts';
import { oldKeepEntryOf, storeOptionsOf } from './old-keep.ts';

const PIECE = { keys: 1000, chars: 1 << 19 };
/** The name of the entry with the rank of a key's last deletion, and of the timer that removed it. */
const DELETED = 'deleted';
const RANK_ATTRIBUTE = 'streamrank';
const ENTRY_NOTES = { from: 'e/', before: 'e0' };
const TIMELINE_NOTES = { from: 't/', before: 't0' };

export const VALUES_STEP: ConversionStep = {
  name: 'values',
  doing: 'its kept values are copied',
  isNeeded: (stored) => oldKeepEntryOf(stored) !== undefined,
  run: (conversion) => NewKeep.use(conversion, (target) => copyValues(target, conversion)),
  cleanUp: deleteOldKeep,
};

export const TIMELINE_STEP: ConversionStep = {
  name: 'timeline',
  doing: 'the timeline of its kept values is copied',
  isNeeded: VALUES_STEP.isNeeded,
  run: (conversion) => NewKeep.use(conversion, (target) => copyTimeline(target, conversion)),
};

export const BACKLOG_STEP: ConversionStep = {
  name: 'backlog',
  doing: 'the values that were on their way to keep are stored',
  isNeeded: VALUES_STEP.isNeeded,
  run: (conversion) => NewKeep.use(conversion, (target) => new Backlog(target, conversion).apply()),
};

/** The stream's store of keys, and the piece that is about to be committed there. */
class NewKeep {
  readonly store: PipelineStore;
  readonly letters: KeepLetters;
  readonly #conversion: Conversion;
  #homes = 1;
  #records: StoreRecord[] = [];
  #chars = 0;

  private constructor(conversion: Conversion) {
    this.store = new PipelineStore(storeOptionsOf(conversion.config.storedName, conversion));
    this.letters = new KeepLetters(conversion);
    this.#conversion = conversion;
  }

  static async use(conversion: Conversion, act: (target: NewKeep) => Promise<void>): Promise<void> {
    const target = new NewKeep(conversion);
    const acting = target.#load().then(() => act(target));
    await raceAbort(acting, conversion.services.draining).finally(() => target.store.mirror.close());
  }

  /** A takeover also finishes the last commit of a process that has died. */
  async #load(): Promise<void> {
    const { config, services, oldKeep } = this.#conversion;
    await this.store.topic.own.create();
    await Promise.all([this.store.mirror.catchUp('takeover'), oldKeep?.mirror.catchUp('takeover')]);
    const noted = await this.read((records) => records.note(HOMES_NOTE));
    this.#homes = noted === null ? await partitionsOf(services.topics.named(config.topic)) : Number(noted.text);
    if (noted === null && this.store.isShared)
      this.add({ type: 'note', partition: 0, name: HOMES_NOTE, text: String(this.#homes), expiresMs: NEVER });
  }

  /** With room for one more key, whose value and deletion take two records. */
  get isFull(): boolean {
    const recordsMax = Math.min(PIECE.keys, this.store.topic.batchMax - 2);
    return this.#chars + this.letters.chars >= PIECE.chars || this.#records.length + this.letters.count >= recordsMax;
  }

  get isEmpty(): boolean {
    return this.#records.length === 0;
  }

  /** @param key  the user's */
  placeOf(key: string): { readonly partition: number; readonly key: string } {
    return { partition: partitionOfKey(key, this.#homes), key: storedKeyOf('', key) };
  }

  read<Result>(use: (records: KeyStore) => Result): Promise<Result> {
    return this.store.mirror.whenReady(() => this.store.mirror.read(use));
  }

  add(record: StoreRecord): void {
    this.#records.push(record);
    this.#chars += (record.text?.length ?? 0) + (record.type === 'key' ? record.key.length : 0);
  }

  /** @param key  the user's */
  async addEntries(key: string, changes: Pick<EntryChanges, 'texts'>): Promise<void> {
    const place = this.placeOf(key);
    const stored = await this.read((records) => new StoredEntries(records, place.key));
    for (const record of stored.recordsOf(changes, place.partition)) this.add(record);
  }

  async commit(reached: unknown): Promise<void> {
    const records = this.#records;
    [this.#records, this.#chars] = [[], 0];
    if (records.length === 0) await this.letters.commit(reached);
    else await this.store.mirror.commit(records, (publishes) => this.letters.commit(reached, publishes));
    await takeTurn(this.#conversion.services.seams.clock);
  }
}

async function readOld<Result>({ oldKeep }: Conversion, use: (records: KeyStore) => Result): Promise<Result> {
  if (oldKeep === null) throw new Error('its old values were not found at the start: restart this process');
  return await oldKeep.mirror.whenReady(() => oldKeep.mirror.read(use));
}

async function copyValues(target: NewKeep, conversion: Conversion): Promise<void> {
  let after = (conversion.reached ?? null) as string | null;
  await copyEntries(target, conversion);
  for (;;) {
    const keys = await readOld(conversion, (records) => records.keyNames(pageRange({ after, limit: PIECE.keys })));
    if (keys.length === 0) return;
    for (const key of keys) {
      for (const record of await readOld(conversion, (records) => copyOfKey(records, key, target))) target.add(record);
      after = key;
      if (target.isFull) break;
    }
    await target.commit(after);
  }
}

/**
 * Copies what `setState` or an import has stored beside the values, also for a key without a value. Its commits leave the step's position
 * as it is, in the form that release 0.1.3 reads. So after a crash it begins again, and skips what it has copied.
 */
async function copyEntries(target: NewKeep, conversion: Conversion): Promise<void> {
  const reached = conversion.reached ?? null;
  for await (const { key, name, text } of oldEntries(conversion)) {
    const stored = target.placeOf(key).key;
    if (await target.read((records) => new StoredEntries(records, stored).text(name) !== null)) continue;
    await target.addEntries(key, { texts: new Map([[name, text]]) });
    if (target.isFull) await target.commit(reached);
  }
  if (!target.isEmpty) await target.commit(reached);
}

async function* oldEntries(conversion: Conversion): AsyncGenerator<{ key: string; name: string; text: string }> {
  for (let from = ENTRY_NOTES.from; ;) {
    const [first = ''] = await readOld(conversion, (records) => records.noteNames({ ...ENTRY_NOTES, from, limit: 1 }));
    const key = keyInNoteName(first);
    if (key === null) return;
    for (let after: string | undefined, isLast = false; !isLast;) {
      const page = await readOld(conversion, (old) => new StoredEntries(old, key).page({ after, limit: PIECE.keys }));
      for (const { name, value } of page.entries) if (name !== DELETED) yield { key, name, text: value };
      [after, isLast] = [page.next ?? undefined, page.next === null];
    }
    from = keyNoteRange('e', key).before;
    await takeTurn(conversion.services.seams.clock);
  }
}

function copyOfKey(old: KeyStore, key: string, target: NewKeep): readonly StoreRecord[] {
  const place = target.placeOf(key);
  const { state, timers } = parseKeyRecord(old.key(key)?.text ?? null);
  const text = keyRecordText({ state, timers: [], dead: [] });
  const value: StoreRecord[] = text === null ? [] : [{ type: 'key', ...place, text }];
  const deleted = new StoredEntries(old, key).text(DELETED);
  if (deleted === null) return value;
  const expiresMs = timers.find(({ name }) => name === DELETED)?.atMs ?? target.store.clock.now();
  return [...value, deletionNote(place, { rankMs: Number(deleted), expiresMs })];
}

async function copyTimeline(target: NewKeep, conversion: Conversion): Promise<void> {
  let from = String(conversion.reached ?? TIMELINE_NOTES.from);
  for (;;) {
    const notes = await readOld(conversion, (records) => records.notes({ ...TIMELINE_NOTES, from, limit: PIECE.keys }));
    if (notes.length === 0) return;
    for (const note of notes) {
      target.add({ ...note, type: 'note', partition: target.placeOf(keyInNoteName(note.name) ?? '').partition });
      from = `${note.name}\0`;
      if (target.isFull) break;
    }
    await target.commit(from);
  }
}

/** How many of the waiting events are applied, and the next offset of each partition. */
interface BacklogPosition {
  waiting: number;
  readonly offsets: Record<number, number>;
}

/** A key's waiting events come before its unread ones. */
class Backlog {
  readonly #target: NewKeep;
  readonly #conversion: Conversion;
  readonly #position: BacklogPosition;
  readonly #erased = new EraseMarks(erasedKeyHash);
  readonly #cancelled = new CancelMarks();
  /** What the piece does to each key. Only the last record of a key is committed. */
  readonly #changed = new Map<string, { readonly text: string | null; readonly deletedMs: number | undefined }>();
  #chars = 0;

  constructor(target: NewKeep, conversion: Conversion) {
    this.#target = target;
    this.#conversion = conversion;
    this.#position = { waiting: 0, offsets: {}, ...(conversion.reached as Partial<BacklogPosition>) };
  }

  async apply(): Promise<void> {
    const [conversion, position] = [this.#conversion, this.#position];
    const { config, services } = conversion;
    const name = handlerPipelineOf(config.storedName);
    this.#erased.load(await readOld(conversion, (records) => records.notes(ERASE_NOTES)));
    for (const { text } of await readOld(conversion, (records) => records.notes(CANCEL_NOTES)))
      this.#cancelled.add(parseMark(text));
    let seen = 0;
    for await (const text of this.#waiting()) {
      if (++seen <= position.waiting) continue;
      const delivery = text === '' ? null : deliveryIn(text);
      // Its entries may fill a transaction, and they build on those that are committed.
      if (delivery !== null && isSet(delivery)) await this.#commit();
      position.waiting = seen;
      if (delivery !== null) await this.#take(delivery);
    }
    const place = { topic: name, propagator: config.propagator.use };
    await readLeft(conversion, { place, group: name, offsets: position.offsets }, async (delivery) => {
      const [decoded = delivery] = (await services.topics.get(name)?.read([delivery])) ?? [];
      const own = deliveryFor(name, decoded);
      if (own !== null && !this.#erased.cover(own)) await this.#take(own);
    });
    await this.#commit();
  }

  /** Always in the same order, because nothing changes the old store any more. */
  async *#waiting(): AsyncGenerator<string> {
    const conversion = this.#conversion;
    for (const home of await readOld(conversion, (records) => Object.keys(records.counts.partitions).map(Number))) {
      for (const { text } of await readOld(conversion, (records) => records.queued(home))) yield text;
      for (let from: string | null = ''; from !== null;) {
        const at: string = from;
        // No seek has this number, so these are all that are delayed or ranked.
        const { entries, next } = await readOld(conversion, (records) => records.unseekedIn(home, -1, at));
        for (const { text } of entries) yield text;
        from = next;
      }
    }
  }

  async #take(delivery: Delivery): Promise<void> {
    if (timerIn(delivery.event) !== null || this.#cancelled.cover(delivery)) return;
    const note = isSet(delivery) ? noteOfChange(delivery) : undefined;
    const noted = note === undefined ? null : await readOld(this.#conversion, (records) => records.note(note));
    const change = changeOf(delivery, noted?.text);
    if (typeof change === 'string') this.#target.letters.addNew(this.#letterOf(delivery, change));
    else await this.#change(delivery.key ?? '', change);
    const isFull = this.#changed.size >= this.#keysMax || this.#chars >= PIECE.chars || this.#target.isFull;
    if (isFull) await this.#commit();
  }

  get #keysMax(): number {
    return Math.min(PIECE.keys, this.#target.store.topic.batchMax / 2 - 1);
  }

  async #change(key: string, change: KeptChange): Promise<void> {
    const stored = this.#target.placeOf(key).key;
    const before = this.#changed.get(key);
    const [text, deletion] = await this.#target.read((records) => [
      before === undefined ? (records.key(stored)?.text ?? null) : before.text,
      records.note(deletionNameOf(stored))?.text ?? null,
    ]);
    const effect = effectOf(
      change,
      text ?? null,
      () => before?.deletedMs ?? (deletion == null ? null : Number(deletion)),
    );
    if (change.type === 'set' && effect.reply?.error === undefined) {
      const entries = parseEntryChanges(importedEntries(change.change).entries, 'JSON forms', Infinity);
      if (entries !== undefined) await this.#target.addEntries(key, entries);
    }
    if (effect.text === undefined) return;
    this.#changed.set(key, { text: effect.text, deletedMs: effect.deletedMs ?? before?.deletedMs });
    this.#chars += key.length + (effect.text?.length ?? 0) - (before?.text?.length ?? 0);
  }

  async #commit(): Promise<void> {
    const nowMs = this.#target.store.clock.now();
    for (const [key, { text, deletedMs: rankMs }] of this.#changed) {
      const place = this.#target.placeOf(key);
      this.#target.add({ type: 'key', ...place, text });
      if (rankMs !== undefined) this.#target.add(deletionNote(place, { rankMs, expiresMs: nowMs + DELETION_MS }));
    }
    this.#changed.clear();
    this.#chars = 0;
    await this.#target.commit(this.#position);
  }

  #letterOf({ topic, event }: Delivery, problem: string): DeadLetter {
    const { config, services } = this.#conversion;
    const cause = { plugin: config.name, hook: 'operator steps', message: `step keep: ${problem}` };
    const time = new Date(services.seams.clock.now()).toISOString();
    return { pipeline: config.storedName, topic, partition: 0, offset: null, event, attempts: 1, time, cause };
  }
}

/** @param noted  a large change of `setState`. @returns why the value cannot be kept, as a string */
function changeOf(delivery: Delivery, noted: string | undefined): KeptChange | string {
  const { key, event } = delivery;
  if (isSet(delivery)) return { type: 'set', change: JSON.parse(noted ?? JSON.stringify(event.data)), replyId: '' };
  const [value = null, rankMs] = [event.data, Number(event[RANK_ATTRIBUTE] ?? eventTimeMs(event, Number.NaN))];
  if (key === null) return 'its event has no key';
  if (rankMs === EXPIRY_RANK && value === null) return { type: 'expiry' };
  try {
    checkKeyLength(key);
    return { type: 'value', text: keptText({ value, rankMs }), rankMs };
  } catch (error) {
    return messageOf(error);
  }
}
