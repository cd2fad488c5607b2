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
import { type EntryChanges, parseEntryChanges } from '../../../core/events/entries/entries.ts';
import { StoredEntries } from '../../../core/events/entries/stored-entries.ts';
import { partitionOfKey } from '../../../core/events/envelope/partitioner.ts';
import { FencedError } from '../../../core/events/results/failure.ts';
import { effectOf, type KeptChange } from '../../../core/events/results/kept-changes.ts';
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
import { keyInNoteName, keyNoteRange, NEVER, type StoreRecord } from '../../../core/events/state/record-format.ts';
import { backoffMs } from '../../../core/kit/retry.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { retry } from '../../kit/retry.ts';
import type { SinkContext } from '../base/handler/sink-context.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';
import {
  batchOf,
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
  entries?: StoredEntries;
}

export class KeptRecords implements CommitPart {
  readonly #options: KeptRecordsOptions;
  readonly #drafted = new WeakMap<Draft, Map<string, DraftedKey>>();
  /** False only if the store has no forwarded change. */
  #hasForwarded = true;
  /** Whether one may have arrived for this process since the last search, which was after so many loads. */
  #mayBeDue = true;
  #loads = -1;
  #isApplying = false;

  constructor(options: KeptRecordsOptions) {
    const { intake, signal, onChange } = options;
    const onForwarded = (): void => {
      this.#hasForwarded = true;
      if (!this.#mayBeDue) queueMicrotask(onChange);
      this.#mayBeDue = true;
    };
    const stop = intake.store.listen({
      onLoaded: onForwarded,
      onRecord: (one) => one.type === 'note' && one.name.startsWith(FORWARDED_NOTES.from) && onForwarded(),
    });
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
    for (const [key, { changes }] of batchOf(commit)?.kept ?? []) {
      for (const change of changes) count += this.#recordsOf(change);
      if (mayForward || changes.every(({ type }) => type === 'window')) continue;
      if (keys.has(key)) count -= 1;
      else keys.add(key);
    }
    return count;
  }

  addRecords(commit: Commit, draft: Draft): void {
    const { kept, staged } = batchOf(commit) ?? {};
    // Its last try may have been fenced by another partition than its own.
    const only = commit.events[0]?.isSolitary ? staged?.partitions : undefined;
    for (const [key, { from, changes }] of kept ?? []) {
      const drafted = this.#keyIn(draft, key);
      const isHere = drafted.lastForwarded === undefined && this.#claim(drafted.home, draft, only);
      for (const change of changes) {
        if (isHere) this.#apply(change, drafted, draft);
        else this.#forward(change, String(from), drafted, draft);
      }
    }
    this.#options.timeline.endValues(draft);
  }

  /** The reply follows the commit that applies it. @returns whether it is committed, here or on its way home */
  set(key: string, change: Extract<KeptChange, { type: 'set' }>): Promise<boolean> {
    const { signal, onChange } = this.#options;
    const settled = new Promise<boolean>((onSettled) => {
      this.#commit({ what: 'a setState', isRetried: false, onSettled }, this.#recordsOf(change), (draft) => {
        const drafted = this.#keyIn(draft, key);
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
      this.#commit({ what: 'the values of a backfill', isRetried: false, onSettled }, count, (draft) => {
        if (!from.every((partition) => this.#claim(partition, draft))) throw new FencedError('a partition has moved');
        for (const { key, change } of changes) {
          const drafted = this.#keyIn(draft, key);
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
    this.#commit({ what: 'forwarded values of keep', isRetried: true, onSettled }, found.count, (draft) =>
      found.names.flatMap((name) => {
        const [note, drafted] = [draft.noteOf(name), this.#keyIn(draft, keyInNoteName(name) ?? '')];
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
    write: (draft: Draft) => readonly Reply[],
  ): void {
    const replies: Reply[] = [];
    const addRecords = (_: Commit, draft: Draft) => void replies.splice(0, Infinity, ...write(draft));
    const writer = { countOf: () => count, addRecords };
    this.#options.commits.add({ ...about, type: 'records', events: [], result: { replies }, writer });
  }

  #keyIn(draft: Draft, key: string): DraftedKey {
    const keys = this.#drafted.get(draft) ?? new Map<string, DraftedKey>();
    const known = keys.get(key);
    if (known !== undefined) return known;
    const stored = this.#read((records) => records.key(key));
    const lastIn = (records: KeyStore) => records.noteNames({ ...keyNoteRange('f', key), limit: 1, reverse: true })[0];
    const drafted = {
      key,
      home: stored?.partition ?? this.#newHomeOf(key, draft),
      // An erase may come earlier in this transaction.
      text: draft.changesKey(key) ? null : (stored?.text ?? null),
      lastForwarded: this.#hasForwarded ? this.#read(lastIn) : undefined,
    };
    this.#drafted.set(draft, keys.set(key, drafted));
    return drafted;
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
    const { key, home: partition } = drafted;
    if (change.type === 'window') {
      for (const one of this.#entryRecords(drafted, { texts: new Map([[change.name, change.text]]) }))
        if (one.text !== null || (one.type === 'note' && draft.noteOf(one.name) !== null)) draft.add(one);
      return [];
    }
    if (change.type === 'partial') this.#markWindow(change.name, drafted, draft);
    const imported = change.type === 'set' ? importedEntries(change.change) : undefined;
    const {
      text,
      deletedMs = imported?.deletedMs,
      reply,
    } = effectOf(change, drafted.text, () => {
      const deletion = draft.noteOf(deletionNameOf(key));
      return deletion && Number(deletion.text);
    });
    if (reply?.error !== undefined) return [reply];
    const edit = change.type === 'set' ? noteOfEdit(key, change.change) : null;
    if (edit !== null && draft.noteOf(edit) === null)
      draft.add({ type: 'note', partition: 0, name: edit, text: '1', expiresMs: NEVER });
    const record = text === drafted.text ? undefined : text;
    if (record !== undefined) draft.add({ type: 'key', partition, key, text: record });
    if (record !== undefined) drafted.text = record;
    const deletion = deletedMs === null ? draft.noteOf(deletionNameOf(key)) : null;
    if (deletion !== null) draft.add({ ...deletion, type: 'note', text: null });
    if (typeof deletedMs === 'number')
      draft.add(deletionNote({ partition, key }, { rankMs: deletedMs, expiresMs: draft.nowMs + DELETION_MS }));
    const entries = imported && parseEntryChanges(imported.entries, 'JSON forms', Infinity);
    if (entries !== undefined) for (const one of this.#entryRecords(drafted, entries)) draft.add(one);
    const { event, type } = change;
    const outcome = type === 'set' ? 'set' : 'handled';
    const ended = {
      outcome,
      attempts: Number(type !== 'set'),
      error: undefined,
      emitted: [],
      record,
      entries,
    } as const;
    const { table, key: shown } = placeOfKey(key);
    if (event !== undefined) this.#options.timeline.addValue(shown, partition, { ...ended, event, table }, draft);
    return reply === undefined ? [] : [reply];
  }

  #markWindow(name: string, drafted: DraftedKey, draft: Draft): void {
    for (const entry of this.#entryRecords(drafted, { texts: new Map([[name, null]]) })) {
      const stored = entry.type === 'note' ? draft.noteOf(entry.name) : null;
      if (stored !== null) draft.add({ ...entry, text: asPartialWindow(stored.text) });
    }
  }

  #entryRecords(drafted: DraftedKey, changes: Pick<EntryChanges, 'texts'>): readonly StoreRecord[] {
    drafted.entries ??= this.#read((records) => new StoredEntries(records, drafted.key));
    return drafted.entries.recordsOf(changes, drafted.home);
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

/** Resolves once the changes that are on their way home now have been applied. */
export async function untilHome(store: PipelineStore, signal: AbortSignal): Promise<void> {
  let left = await store.query(() => store.notes(FORWARDED_NOTES));
  for (let looks = 1; left.length > 0; looks += 1) {
    await store.clock.wait(backoffMs(LOOKS, looks), signal);
    left = await store.query(() => left.filter(({ name, text }) => store.noteOf(name)?.text === text));
  }
}
