/**
 * Applies a lowered `keepMs` to the runs that have already ended (E440).
 *
 * An ended run has a timer that deletes it. The note `keep/<partition>` has the longest times with which those timers can have been
 * set, so a start sees without a scan whether any may be too late. A missing note stands for no limit.
 *
 *     a time is raised or removed   the note follows in the partition's next commit, and needs no sync of its own
 *     a time is lowered             a scan moves the timers forward, a page at a time. It writes the note last, so a crash repeats it
 *
 * The scan does not use the keys' queues, because a full disk may hold those. It only moves timers, which overtake such a backlog.
 */

import { ENDED_STATUSES, type RunExpiry } from '../../../core/events/entries/run-kind.ts';
import { StoredEntries } from '../../../core/events/entries/stored-entries.ts';
import { viewedKey } from '../../../core/events/entries/viewed-key.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import {
  dueMsOf,
  keyRecordText,
  parseKeyRecord,
  TIME_MAX_MS,
  withChange,
} from '../../../core/events/state/key-record.ts';
import type { KeyStore, StoredKey } from '../../../core/events/state/key-store.ts';
import { NEVER, type StoreRecord } from '../../../core/events/state/record-format.ts';
import { pageRange } from '../../../core/events/store/ordered-store.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { Commit, CommitPart, Commits } from '../event-path/commit/commit.ts';
import type { Draft } from '../event-path/commit/draft.ts';
import type { Intake } from '../event-path/intake/intake.ts';

const PAGE = { keys: 250, chars: 256 * 1024, pauseMs: 1 };
/** A page waits this long for the runs of the last one to be deleted. Moving a timer takes disk space, and only the deletion frees it. */
const DELETION = { waitMs: 5000, lookMs: 20 };
const REPEAT_AFTER_MS = 1000;
/** A workflow sets its timer a moment after the end that it records. */
const SLACK_MS = 1000;

interface KeepTimesOptions {
  readonly intake: Pick<Intake, 'store' | 'loads' | 'partitionOf' | 'isUpToDate' | 'stillOwns'>;
  readonly expiry: RunExpiry;
  readonly commits: Pick<Commits, 'add'>;
  readonly isPaused: () => boolean;
  readonly seams: Seams;
}

interface Scan {
  readonly homes: readonly number[];
  /** The statuses that are left. It has read the first of them up to the key `after`. */
  readonly statuses: string[];
  after: string | null;
  /** Whether it has left out a key, because that was changing, or its commit was refused. */
  hasGaps: boolean;
  /** The keys of the last page, and the elapsed time until which the next one waits for them. */
  moved?: { readonly keys: readonly string[]; readonly untilMs: number };
}

export class KeepTimes implements CommitPart {
  readonly #options: KeepTimesOptions;
  /** The partitions whose notes cover the present times. */
  readonly #noted = new Set<number>();
  /** `intake.loads` when it last compared the notes. */
  #loads = 0;
  #scan: Scan | null = null;
  /** The elapsed time of the next page. Infinity during a commit. */
  #nextMs = 0;
  /** Since the last line in the log. */
  #movedCount = 0;

  constructor(options: KeepTimesOptions) {
    this.#options = options;
  }

  countOf(commit: Commit): number {
    return this.#unnotedHomeOf(commit) === undefined ? 0 : 1;
  }

  addRecords(commit: Commit, draft: Draft): void {
    const home = this.#unnotedHomeOf(commit);
    if (home === undefined) return;
    const { expiry, intake } = this.#options;
    const noted = notedTimes(draft, home);
    const isEmpty = !intake.store.mirror.counts.partitions[home]?.keys;
    const done = Math.max(expiry.keepMs.done, isEmpty ? 0 : noted.done);
    const failed = Math.max(expiry.keepMs.failed, isEmpty ? 0 : noted.failed);
    if (done !== noted.done || failed !== noted.failed) draft.add(noteOf(home, { done, failed }));
  }

  onCommitted(commit: Commit): void {
    const home = this.#unnotedHomeOf(commit);
    if (home !== undefined) this.#noted.add(home);
  }

  #unnotedHomeOf(commit: Commit): number | undefined {
    const home = commit.events[0]?.partition;
    return home === undefined || this.#noted.has(home) || commit.record === undefined ? undefined : home;
  }

  step({ elapsedMs }: Instant): void {
    const { intake } = this.#options;
    if (this.#loads !== intake.loads) intake.store.mirror.attempt(this.#compareNotes);
    if (!this.#mayContinue || elapsedMs < this.#nextMs) return;
    this.#nextMs = elapsedMs + PAGE.pauseMs;
    intake.store.mirror.attempt(this.#continuePass);
  }

  waitMs({ elapsedMs }: Instant): number | null {
    return this.#mayContinue ? Math.max(0, this.#nextMs - elapsedMs) : null;
  }

  get #mayContinue(): boolean {
    const { intake, isPaused } = this.#options;
    return this.#scan !== null && intake.isUpToDate && intake.store.mirror.isReady && !isPaused();
  }

  readonly #compareNotes = (): void => {
    const { intake, expiry } = this.#options;
    const { partitions } = intake.store.mirror.counts;
    const isLowered = (home: number): boolean => {
      if (intake.partitionOf(home) === null || !partitions[home]?.keys) return false;
      const { done, failed } = notedTimes(intake.store, home);
      return expiry.keepMs.done < done || expiry.keepMs.failed < failed;
    };
    const homes = Object.keys(partitions).map(Number).filter(isLowered);
    this.#scan = homes.length === 0 ? null : { homes, statuses: [...ENDED_STATUSES], after: null, hasGaps: false };
    this.#loads = intake.loads;
    // Another process may have had these partitions, with other times.
    this.#noted.clear();
  };

  readonly #continuePass = (): void => {
    const scan = this.#scan;
    if (scan === null) return;
    const [status] = scan.statuses;
    if (status === undefined) return this.#finish(scan);
    if (this.#isDeleting(scan)) {
      this.#nextMs += DELETION.lookMs;
      return;
    }
    const { intake, seams } = this.#options;
    const keys = intake.store.mirror.read((records) => this.#takePage(records, scan, status));
    scan.moved = { keys, untilMs: seams.clock.elapsedMs() + DELETION.waitMs };
    if (keys.length > 0) this.#commit(scan, keys.length, (draft) => this.#moveTimers(scan, keys, draft));
  };

  #isDeleting({ moved }: Scan): boolean {
    const { intake, seams } = this.#options;
    if (moved === undefined || seams.clock.elapsedMs() >= moved.untilMs) return false;
    return moved.keys.some((key) => (dueMsOf(intake.store.keys.committed(key)) ?? Infinity) <= seams.clock.now());
  }

  /** @returns the keys whose timers are too late */
  #takePage(records: KeyStore, scan: Scan, status: string): string[] {
    const keys: string[] = [];
    let [after, chars]: [string | null, number] = [null, 0];
    for (const key of records.labels.candidates({ status }, pageRange({ after: scan.after, limit: PAGE.keys }))) {
      const stored = records.key(key);
      if (stored !== null && scan.homes.includes(stored.partition) && this.#shortened(records, stored)) keys.push(key);
      after = key;
      chars += stored?.text.length ?? 0;
      if (chars >= PAGE.chars) break;
    }
    scan.after = after;
    if (after === null) scan.statuses.shift();
    return keys;
  }

  /** It reads each key again, because earlier commits may have changed or erased it. */
  #moveTimers(scan: Scan, keys: readonly string[], draft: Draft): StoreRecord[] {
    const { store } = this.#options.intake;
    return keys.flatMap((key): StoreRecord[] => {
      const stored = store.mirror.read((records) => records.key(key));
      if (stored === null) return [];
      if (draft.changesKey(key) || store.keys.latest(key) !== stored.text) {
        scan.hasGaps = true;
        return [];
      }
      const text = store.mirror.read((records) => this.#shortened(records, stored));
      return text === null ? [] : [{ type: 'key', ...stored, text }];
    });
  }

  /** The key's record with an earlier timer. Null if it needs none. */
  #shortened(records: KeyStore, { key, text }: StoredKey): string | null {
    const { expiry } = this.#options;
    const { timer } = expiry;
    const record = parseKeyRecord(text);
    const at = expiry.dueMsOf(viewedKey(key, record, new StoredEntries(records, key))) ?? Infinity;
    const setMs = record.timers.find(({ name }) => name === timer)?.atMs ?? Infinity;
    // A repair can have stored any number as the run's end.
    const isEarlier = at >= 0 && at + SLACK_MS < Math.min(setMs, TIME_MAX_MS);
    return isEarlier
      ? keyRecordText(withChange(record, { timers: { [timer]: { at } } }, 0), undefined, Infinity)
      : null;
  }

  #finish(scan: Scan): void {
    const { expiry, seams } = this.#options;
    if (scan.hasGaps) {
      this.#nextMs += REPEAT_AFTER_MS;
      return this.#compareNotes();
    }
    const runs = this.#movedCount === 1 ? '1 run that had' : `${this.#movedCount} runs that had`;
    if (this.#movedCount > 0) seams.log.warn(`keepMs was lowered, and now also covers ${runs} already ended`);
    this.#movedCount = 0;
    this.#scan = null;
    this.#commit(scan, scan.homes.length, () => scan.homes.map((home) => noteOf(home, expiry.keepMs)));
  }

  #commit(scan: Scan, count: number, recordsFor: (draft: Draft) => readonly StoreRecord[]): void {
    const { intake, commits } = this.#options;
    const { loads } = intake;
    let movedCount = 0;
    const addRecords = (_: Commit, draft: Draft): void => {
      movedCount = 0;
      for (const record of loads === intake.loads ? recordsFor(draft) : []) {
        const partition = intake.partitionOf(record.partition);
        if (partition === null) continue;
        draft.guards.add(partition);
        draft.conditions.push(intake.stillOwns([partition]));
        draft.add(record);
        if (record.type === 'key') movedCount += 1;
      }
    };
    const onSettled = (isCommitted: boolean): void => {
      if (isCommitted) this.#movedCount += movedCount;
      else scan.hasGaps = true;
      this.#nextMs = 0;
    };
    const writer = { countOf: () => count, addRecords };
    this.#nextMs = Infinity;
    commits.add({
      type: 'records',
      what: 'a lower keepMs',
      events: [],
      result: {},
      writer,
      isRetried: true,
      onSettled,
    });
  }
}

function noteOf(partition: number, times: RunExpiry['keepMs']): StoreRecord {
  return { type: 'note', partition, name: `keep/${partition}`, text: JSON.stringify(times), expiresMs: NEVER };
}

/** JSON has null for Infinity. */
function notedTimes(notes: Pick<Draft, 'noteOf'>, partition: number): RunExpiry['keepMs'] {
  const { done, failed } = JSON.parse(notes.noteOf(`keep/${partition}`)?.text ?? '{}');
  return { done: done ?? Infinity, failed: failed ?? Infinity };
}
