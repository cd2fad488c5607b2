/**
 * Writes the values of `keep` in the commit of their steps, and its `setState` in a commit of its own (kept-values.ts).
 *
 * Where processes share the pipeline, only the owner of a key's home compares ranks and writes. Any other process commits the change as
 * a note instead. All follow the state topic, so the owner finds that note, and one commit applies and removes it.
 *
 * A key's home is the partition of its record. A new key's hash chooses among the partitions that the topic had at the first write, so
 * processes agree on it even while the topic grows.
 */

import { importedEntries } from '../../../core/compat/kept-deletions.ts';
import { mayUndoEdit, noteOfEdit } from '../../../core/events/backfill/manual-edits.ts';
import { parseEntryChanges } from '../../../core/events/entries/entries.ts';
import { StoredEntries } from '../../../core/events/entries/stored-entries.ts';
import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import {
  effectOf,
  type KeptChange,
  type KeptChanges,
  type KeptEffect,
} from '../../../core/events/results/kept-changes.ts';
import type { Reply } from '../../../core/events/results/reply.ts';
import {
  DELETION_MS,
  deletionNameOf,
  deletionNote,
  FORWARDED_NOTES,
  forwardedName,
  HOMES_NOTE,
  placeOfKey,
} from '../../../core/events/state/kept-values.ts';
import type { KeyStore } from '../../../core/events/state/key-store.ts';
import { asPartialWindow } from '../../../core/events/state/partial-mark.ts';
import { keyInNoteName, keyNoteRange, NEVER } from '../../../core/events/state/record-format.ts';
import type { Ended } from '../../../core/events/timeline/entry.ts';
import { backoffMs } from '../../../core/kit/retry.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { retry } from '../../kit/retry.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';
import {
  type Commit,
  type CommitPart,
  type Commits,
  type RecordsCommit,
  valueRecordsOf,
} from '../event-path/commit/commit.ts';
import type { Draft } from '../event-path/commit/draft.ts';
import type { Intake } from '../event-path/intake/intake.ts';
import type { TimelineWriter } from '../event-path/timeline-writer.ts';

/** For the forwarded changes of one commit. */
const RECORDS_MAX = 1000;
const NO_REPLIES: readonly Reply[] = [];
const DELETION_NOTES = 'd/';
const NO_DELETION = (): null => null;
const LOOKS = { delayMs: 5, maxDelayMs: 250 };

interface KeptRecordsOptions extends SinkContext {
  readonly intake: Pick<Intake, 'store' | 'topic' | 'loads' | 'partitionOf' | 'stillOwns'>;
  readonly commits: Pick<Commits, 'add'>;
  readonly timeline: TimelineWriter;
}

/** A key as the earlier commits of a transaction have left it. */
interface DraftedKey {
  readonly key: string;
  readonly home: number;
  text: string | null;
  /** The name of its last forwarded change. Later changes must not overtake that. */
  lastForwarded: string | undefined;
  entries: StoredEntries | undefined;
  /** Only inside the read that has drafted it, or a later one of the same step. */
  readonly records: KeyStore;
}

type SetChange = Extract<KeptChange, { type: 'set' }>;
type EndedChange = Pick<Ended, 'event' | 'outcome' | 'attempts' | 'record'> & Partial<Pick<Ended, 'entries'>>;

export class KeptRecords implements CommitPart {
  readonly #options: KeptRecordsOptions;
  readonly #drafted = new WeakMap<Draft, Map<string, DraftedKey>>();
  /** False only if the store has no forwarded change. */
  #hasForwarded = true;
  /** Whether one may have arrived for this process since the last search, which was after so many loads. */
  #mayBeDue = true;
  #loads = -1;
  #isApplying = false;
  /** Whether it has drafted the note of a deletion, which the store may not have yet. */
  #hasDeleted = false;

  constructor(options: KeptRecordsOptions) {
    const { intake, signal, onChange } = options;
    const onForwarded = (): void => {
      this.#hasForwarded = true;
      if (!this.#mayBeDue) queueMicrotask(onChange);
      this.#mayBeDue = true;
    };
    const stop = intake.store.listen({ onLoaded: onForwarded, notes: FORWARDED_NOTES.from, onRecord: onForwarded });
    signal.addEventListener('abort', stop, { once: true });
    this.#options = options;
  }

  /** Call it once the sink runs. */
  start(): void {
    const { intake, seams, signal } = this.#options;
    const { topic, mirror, isShared } = intake.store;
    const follow = () => topic.follow(signal, () => mirror.catchUp());
    if (isShared) retry(follow, { time: seams, signal, passes: () => true }).catch(() => {}); // closed
  }

  /** A key has one record in a transaction, unless its changes may be forwarded. */
  countOf(commit: Commit, keys: Set<string>): number {
    const mayForward = this.#options.intake.store.isShared || this.#hasForwarded;
    let count = 0;
    const kept = commit.batch?.kept;
    // An iterator would allocate for each key and change.
    kept?.forEach(({ changes }, key) => {
      let hasRecord = false;
      for (let at = 0; at < changes.length; at += 1) {
        count += this.#recordsOf(changes[at] as KeptChange);
        hasRecord ||= changes[at]?.type !== 'window';
      }
      if (mayForward || !hasRecord) return;
      if (keys.has(key)) count -= 1;
      else keys.add(key);
    });
    return count;
  }

  addRecords(commit: Commit, draft: Draft): void {
    const { kept, staged } = commit.batch ?? {};
    // Its last try may have been fenced by another partition than its own.
    const only = commit.events[0]?.isSolitary ? staged?.partitions : undefined;
    if (kept !== undefined) this.#read((records) => this.#addKept(kept, draft, records, only));
    this.#options.timeline.endValues(draft);
  }

  #addKept(kept: KeptChanges, draft: Draft, records: KeyStore, only: readonly number[] | undefined): void {
    const { isShared } = this.#options.intake.store;
    kept.forEach(({ from, changes }, key) => {
      const drafted = this.#keyIn(draft, key, records);
      const isHere = drafted.lastForwarded === undefined && (!isShared || this.#claim(drafted.home, draft, only));
      for (let at = 0; at < changes.length; at += 1) {
        if (isHere) this.#apply(changes[at] as KeptChange, drafted, draft);
        else this.#forward(changes[at] as KeptChange, String(from), drafted, draft);
      }
    });
  }

  /** The reply follows the commit that applies it. @returns whether it is committed, here or on its way home */
  set(key: string, change: SetChange): Promise<boolean> {
    const { signal, onChange } = this.#options;
    const settled = new Promise<boolean>((onSettled) => {
      this.#commit({ what: 'a setState', isRetried: false, onSettled }, this.#recordsOf(change), (draft, records) => {
        const drafted = this.#keyIn(draft, key, records);
        if (drafted.lastForwarded === undefined && this.#claim(drafted.home, draft))
          return this.#apply(change, drafted, draft);
        this.#forward(change, change.replyId, drafted, draft);
        return [];
      });
    });
    onChange();
    return raceAbort(settled, signal);
  }

  /**
   * For a backfill. @returns whether these changes are committed, here or on their way home
   * @param from  the partitions that it has computed them from. They count only while this process has those
   * @param edits  `spare` leaves out each change that could undo a `setState`
   */
  replace(
    changes: readonly { readonly key: string; readonly change: KeptChange }[],
    from: readonly number[],
    edits: 'overrule' | 'spare' = 'overrule',
  ): Promise<boolean> {
    const count = changes.reduce((sum, { change }) => sum + 1 + this.#recordsOf(change), 0);
    const settled = new Promise<boolean>((onSettled) => {
      this.#commit({ what: 'the values of a backfill', isRetried: false, onSettled }, count, (draft, records) => {
        if (!from.every((partition) => this.#claim(partition, draft))) throw new FencedError('a partition has moved');
        for (const { key, change } of changes) {
          const drafted = this.#keyIn(draft, key, records);
          if (edits === 'spare' && mayUndoEdit(key, change, drafted.text, draft)) continue;
          if (drafted.lastForwarded === undefined && this.#claim(drafted.home, draft))
            this.#apply(change, drafted, draft);
          else this.#forward(change, String(from[0]), drafted, draft);
        }
        return [];
      });
    });
    this.#options.onChange();
    return raceAbort(settled, this.#options.signal);
  }

  /** Applies the changes that were forwarded to this process. */
  step(): void {
    const { store, loads } = this.#options.intake;
    if (this.#isApplying || !(this.#mayBeDue || (this.#hasForwarded && loads !== this.#loads))) return;
    const found = store.mirror.attempt(() => this.#findOwnForwarded());
    if (found === undefined) return;
    this.#mayBeDue = found.names.length > 0;
    this.#isApplying = found.names.length > 0;
    this.#loads = loads;
    if (!this.#isApplying) return;
    const onSettled = (): void => {
      this.#isApplying = false;
    };
    this.#commit({ what: 'forwarded values of keep', isRetried: true, onSettled }, found.count, (draft, records) =>
      found.names.flatMap((name) => {
        const [note, drafted] = [draft.noteOf(name), this.#keyIn(draft, keyInNoteName(name) ?? '', records)];
        if (note === null || !this.#claim(drafted.home, draft)) return [];
        draft.add({ ...note, type: 'note', text: null });
        return this.#apply(JSON.parse(note.text), drafted, draft);
      }),
    );
  }

  #findOwnForwarded(): { readonly names: readonly string[]; readonly count: number } {
    const { intake } = this.#options;
    const { store } = intake;
    const all = this.#read((records) => records.noteNames(FORWARDED_NOTES));
    const names: string[] = [];
    let count = 0;
    this.#hasForwarded = all.length > 0;
    for (const name of all) {
      const key = keyInNoteName(name) ?? '';
      const home = this.#read((records) => records.key(key))?.partition ?? this.#newHomeOf(key, store);
      if (store.isShared && intake.partitionOf(home) === null) continue;
      names.push(name);
      count += 1 + this.#recordsOf(JSON.parse(store.noteOf(name)?.text ?? ''));
      if (count >= RECORDS_MAX) break;
    }
    return { names, count };
  }

  /** @param write  returns the replies */
  #commit(
    about: Pick<RecordsCommit, 'what' | 'isRetried' | 'onSettled'>,
    count: number,
    write: (draft: Draft, records: KeyStore) => readonly Reply[],
  ): void {
    const replies: Reply[] = [];
    const addRecords = (_: Commit, draft: Draft) =>
      void replies.splice(0, Infinity, ...this.#read((records) => write(draft, records)));
    const writer = { countOf: () => count, addRecords };
    this.#options.commits.add({ ...about, type: 'records', events: [], result: { replies }, writer });
  }

  #keyIn(draft: Draft, key: string, records: KeyStore): DraftedKey {
    const keys = this.#drafted.get(draft) ?? this.#drafted.getOrInsert(draft, new Map());
    const known = keys.get(key);
    if (known !== undefined) return known;
    const stored = records.keptKey(key);
    const drafted = {
      key,
      home: stored?.partition ?? this.#newHomeOf(key, draft),
      // An erase may come earlier in this transaction.
      text: draft.changesKey(key) ? null : (stored?.text ?? null),
      lastForwarded: this.#hasForwarded ? this.#lastForwardedOf(key) : undefined,
      entries: undefined,
      records,
    };
    keys.set(key, drafted);
    return drafted;
  }

  #lastForwardedOf(key: string): string | undefined {
    return this.#read((records) => records.noteNames({ ...keyNoteRange('f', key), limit: 1, reverse: true }))[0];
  }

  #newHomeOf(storedKey: string, notes: Pick<Draft, 'noteOf'> & Partial<Pick<Draft, 'add'>>): number {
    const { store, topic } = this.#options.intake;
    const noted = store.isShared ? notes.noteOf(HOMES_NOTE) : null;
    const count = noted === null ? topic.propagator.partitionCount() : Number(noted.text);
    if (store.isShared && noted === null && count !== null)
      notes.add?.({ type: 'note', partition: 0, name: HOMES_NOTE, text: String(count), expiresMs: NEVER });
    return partitionOfKey(placeOfKey(storedKey).key, count ?? 1);
  }

  /**
   * Makes the transaction depend on the home, if this process has it.
   * @param only  the partitions on which it may depend. Default: all
   */
  #claim(home: number, draft: Draft, only?: readonly number[]): boolean {
    const { intake } = this.#options;
    if (!intake.store.isShared) return true;
    const partition = intake.partitionOf(home);
    if (partition === null || only?.includes(partition) === false) return false;
    if (!draft.guards.has(partition)) draft.conditions.push(intake.stillOwns([partition]));
    draft.guards.add(partition);
    return true;
  }

  /** @param sender  no other process uses it at the same time */
  #forward(change: KeptChange, sender: string, drafted: DraftedKey, draft: Draft): void {
    const name = forwardedName(drafted.key, drafted.lastForwarded, sender);
    drafted.lastForwarded = name;
    draft.add({ type: 'note', partition: drafted.home, name, text: JSON.stringify(change), expiresMs: NEVER });
  }

  #apply(change: KeptChange, drafted: DraftedKey, draft: Draft): readonly Reply[] {
    if (change.type === 'window') {
      const entry = this.#entriesOf(drafted).recordOf(change.name, change.text, drafted.home);
      if (entry.text !== null || draft.noteOf(entry.name) !== null) draft.add(entry);
      return NO_REPLIES;
    }
    if (change.type === 'partial') this.#markWindow(change.name, drafted, draft);
    const mayBeDeleted = drafted.text === null && (this.#hasDeleted || drafted.records.mayHaveNotes(DELETION_NOTES));
    const effect = effectOf(change, drafted.text, mayBeDeleted ? deletionOf(drafted.key, draft) : NO_DELETION);
    if (change.type === 'set') return this.#applySet(change, effect, drafted, draft);
    const record = this.#write(effect, drafted, draft);
    if (change.event !== undefined)
      this.#addToTimeline({ event: change.event, outcome: 'handled', attempts: 1, record }, drafted, draft);
    return NO_REPLIES;
  }

  #applySet({ change, event }: SetChange, effect: KeptEffect, drafted: DraftedKey, draft: Draft): readonly Reply[] {
    const { reply } = effect;
    if (reply?.error !== undefined) return [reply];
    const imported = importedEntries(change);
    const edit = noteOfEdit(drafted.key, change);
    if (edit !== null && draft.noteOf(edit) === null)
      draft.add({ type: 'note', partition: 0, name: edit, text: '1', expiresMs: NEVER });
    const record = this.#write({ ...effect, deletedMs: imported.deletedMs }, drafted, draft);
    const entries = parseEntryChanges(imported.entries, 'JSON forms', Infinity);
    if (entries !== undefined)
      for (const one of this.#entriesOf(drafted).recordsOf(entries, drafted.home)) draft.add(one);
    if (event !== undefined)
      this.#addToTimeline({ event, outcome: 'set', attempts: 0, record, entries }, drafted, draft);
    return reply === undefined ? NO_REPLIES : [reply];
  }

  /** @returns the key's record, if that has changed */
  #write({ text, deletedMs }: KeptEffect, drafted: DraftedKey, draft: Draft): string | null | undefined {
    const { key, home: partition } = drafted;
    const record = text === drafted.text ? undefined : text;
    if (record !== undefined) {
      draft.add({ type: 'key', partition, key, text: record });
      drafted.text = record;
    }
    const deletion = deletedMs === null ? draft.noteOf(deletionNameOf(key)) : null;
    if (deletion !== null) draft.add({ ...deletion, type: 'note', text: null });
    this.#hasDeleted ||= typeof deletedMs === 'number';
    if (typeof deletedMs === 'number')
      draft.add(deletionNote({ partition, key }, { rankMs: deletedMs, expiresMs: draft.nowMs + DELETION_MS }));
    return record;
  }

  #addToTimeline(ended: EndedChange, { key: storedKey, home }: DraftedKey, draft: Draft): void {
    const { table, key } = placeOfKey(storedKey);
    this.#options.timeline.addValue(
      key,
      home,
      { entries: undefined, ...ended, error: undefined, emitted: [], table },
      draft,
    );
  }

  #markWindow(name: string, drafted: DraftedKey, draft: Draft): void {
    const entry = this.#entriesOf(drafted).recordOf(name, null, drafted.home);
    const stored = draft.noteOf(entry.name);
    if (stored !== null) draft.add({ ...entry, text: asPartialWindow(stored.text) });
  }

  #entriesOf(drafted: DraftedKey): StoredEntries {
    drafted.entries ??= new StoredEntries(drafted.records, drafted.key);
    return drafted.entries;
  }

  /** At most. */
  #recordsOf(change: KeptChange): number {
    const ofTimeline = Number(change.event !== undefined && this.#options.timeline.isOn);
    if (change.type === 'partial') return 2;
    if (change.type === 'set')
      return (
        3 + ofTimeline + Object.keys(change.change.entries ?? {}).length + valueRecordsOf(JSON.stringify(change).length)
      );
    return (
      1 + ofTimeline + (change.type === 'expiry' ? 0 : change.text === null ? 1 : valueRecordsOf(change.text.length))
    );
  }

  #read<Result>(use: (records: KeyStore) => Result): Result {
    return this.#options.intake.store.mirror.read(use);
  }
}

/** @returns a function that reads the rank of the key's last deletion */
function deletionOf(key: string, draft: Draft): () => number | null {
  return () => {
    const deletion = draft.noteOf(deletionNameOf(key));
    return deletion && Number(deletion.text);
  };
}

/** Resolves once the changes that are on their way home now have been applied. */
export async function untilHome(store: PipelineStore, signal: AbortSignal): Promise<void> {
  let left = await store.query(() => store.notes(FORWARDED_NOTES));
  for (let looks = 1; left.length > 0; looks += 1) {
    await store.clock.wait(backoffMs(LOOKS, looks), signal);
    left = await store.query(() => left.filter(({ name, text }) => store.noteOf(name)?.text === text));
  }
}
