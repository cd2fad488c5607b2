/**
 * Gives the scheduler the timers and delayed events of the store as they come due, and no more than it has room for (E161).
 * It also finds the records to clean up: expired notes, deleted entries, events that a seek has cleared, and keys with two states.
 *
 * A record belongs to the partition in its key, its home. If the pipeline now reads a topic that lacks this partition, a single process
 * runs the record in another one.
 *
 * What is not due costs no memory, so nothing is evicted. While timers are overdue, each event costs a read to find its key's
 * timer.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { oldEntriesIn, startsGeneration } from '../../../../core/events/entries/stored-entries.ts';
import type { Instant } from '../../../../core/events/envelope/event-times.ts';
import type { SeeksBack } from '../../../../core/events/groups/seeks-back.ts';
import { batchesExpiringWith } from '../../../../core/events/key-streams/stream-notes.ts';
import { PROBLEM_LABEL } from '../../../../core/events/labels/labels.ts';
import { Backlog } from '../../../../core/events/scheduling/fair/backlog.ts';
import { PendingEvent, StatusCounts } from '../../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../../core/events/scheduling/scheduler.ts';
import type { UnfinishedEvent } from '../../../../core/events/scheduling/unfinished.ts';
import { DueCursors } from '../../../../core/events/state/due-cursors.ts';
import { dueMsOf, parseKeyRecord } from '../../../../core/events/state/key-record.ts';
import {
  type DueEntry,
  type DueKind,
  type KeyStore,
  olderKeyOf,
  type PartitionCounts,
} from '../../../../core/events/state/key-store.ts';
import {
  AS_DELAYED,
  deliveryIn,
  isCleared,
  type StoredEvent,
  type StoreRecord,
  storedEventOf,
  type WaitingEntry,
} from '../../../../core/events/state/record-format.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { ringHash } from '../../../../core/kit/placement/hash-ring.ts';
import { instantOf, type Seams } from '../../../events/shared/seams.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';
import { DueTimers } from './due-timers.ts';
import type { Homes } from './homes.ts';
import { SeekSweep } from './seek-sweep.ts';

/** How many entries of a partition it takes at a time. It takes more timers once half of these have left. */
const TAKE_MAX = 1024;
/** A partition may take this much of its delayed events even without room, so that it keeps moving. */
const TAKE_BYTES_MIN = 256 * 1024;
/** Notes that expire one after another are removed together. */
const EXPIRY_STEP_MS = 10_000;
/** In one commit. The store adds up to 19 tombstones for the pieces of each. */
const OLD_ENTRIES_MAX = 200;
/** A cancel reads this many of its key's events in the backlog. It drops the others when they come up. */
const CANCEL_MAX = 1000;
/** The first events of so many lanes are recorded, to find one that ends the process. */
const LANES_MAX = 256;
const WARNINGS_MAX = 10;

interface StoreFeedOptions {
  readonly store: PipelineStore;
  readonly scheduler: Scheduler;
  /** The loaded partition that runs the records of a home; null if another process does, or none yet. */
  readonly partitionOf: (home: number) => number | null;
  readonly seekOf: (partition: number) => number;
  readonly keptBelowOf: (partition: number) => number;
  readonly seeksBackOf: (partition: number) => SeeksBack | undefined;
  /** Null unless keys have fixed homes. */
  readonly homes: () => Pick<Homes, 'divert'> | null;
  /** What `stateMiB` leaves. */
  readonly roomBytes: () => number;
  readonly seams: Seams;
}

export class StoreFeed {
  /** Keys that were found with two states, and events that came from another partition than their key's where processes share the pipeline. */
  splitKeys = 0;
  readonly backlog: Backlog;
  readonly timers: DueTimers;
  readonly #options: StoreFeedOptions;
  readonly #cursors: { readonly timer: DueTimers; readonly delayed: DueCursors; readonly note: DueCursors };
  /** By home: the ids of the stored delayed events that the scheduler has. */
  readonly #taken = new Map<number, Set<number>>();
  readonly #sweep: SeekSweep;
  #maySplit = false;
  #hasOldEntries = false;
  /** Whether the backlog has a firing, as deliveries arrive. If not, they need no read to find their key's. */
  #hasFirings = false;
  /** Wall time at which it has more to give. */
  #nextMs = Infinity;
  #expiryMs = Infinity;

  constructor(options: StoreFeedOptions) {
    this.#options = options;
    this.#sweep = new SeekSweep({ ...options, onSwept: () => options.scheduler.findBacklog() });
    this.backlog = new Backlog({
      ...options,
      store: options.store.mirror,
      isSweeping: (home) => this.#sweep.has(home),
    });
    const cursorsOf = (kind: DueKind): DueCursors =>
      new DueCursors((home, range) =>
        options.partitionOf(home) === null ? [] : this.#read((records) => records.due(kind, home, range)),
      );
    this.timers = new DueTimers({
      store: options.store,
      clock: options.seams.clock,
      newCursors: () => cursorsOf('timer'),
      onExpiry: (home, { name: key, dueMs }) =>
        options.scheduler.timers.awaitClock({ partition: options.partitionOf(home) ?? home, key }, dueMs),
    });
    this.#cursors = { timer: this.timers, delayed: cursorsOf('delayed'), note: cursorsOf('note') };
    options.scheduler.timers.stored = {
      timesOf: (key) => this.#timesOf(key),
      firingsOf: (key) => this.#firingsOf(key),
    };
    options.store.listen({
      onDue: (kind, home, at, dueMs) => {
        if (options.partitionOf(home) === null) return;
        this.#cursors[kind].rewind(home, at, dueMs);
        if (kind === 'note') this.#expiryMs = Math.min(this.#expiryMs, dueMs + EXPIRY_STEP_MS);
      },
      onRecords: (records) => this.#onRecords(records),
      onLoaded: () => this.restart(),
    });
  }

  /** The sums over this process's partitions. `delayed` counts only what the scheduler does not have. */
  get counts(): Required<Omit<PartitionCounts, 'held' | 'tasks' | 'backlog' | 'tables'>> {
    const { isShared, mirror } = this.#options.store;
    const { partitions } = mirror.counts;
    const sum = { keys: 0, timers: 0, delayed: 0, bytes: 0, problems: 0, failed: 0, delayedKeys: 0 };
    for (const home of isShared ? this.#homes() : Object.keys(partitions).map(Number)) {
      const { keys = 0, timers = 0, delayed = 0, bytes = 0, problems = 0, failed = 0 } = partitions[home] ?? {};
      sum.keys += keys;
      sum.timers += timers;
      sum.delayed += Math.max(0, delayed - (this.#taken.get(home)?.size ?? 0));
      sum.bytes += bytes;
      sum.problems += problems;
      sum.failed += failed;
      sum.delayedKeys += partitions[home]?.delayedKeys ?? 0;
    }
    sum.delayed = Math.max(0, sum.delayed - this.#sweep.delayedCount);
    return sum;
  }

  /** `counts.delayed` without those that are due and wait for room. It cannot tell them apart if there are many of both. */
  delayedAfter(wallMs: number): number {
    const { delayed } = this.counts;
    if (this.#cursors.delayed.nextMs > wallMs) return delayed;
    let later = 0;
    for (const home of this.#homes()) {
      later += this.#read((records) => records.countDelayedAfter(home, wallMs, TAKE_MAX - later));
      if (later === TAKE_MAX) return delayed;
    }
    return Math.min(delayed, later);
  }

  /** The keys of a stream's `keep` in this process's partitions, and their memory. @param table  '' for the unnamed one */
  sizeOfTable(table: string): { readonly entries: number; readonly bytes: number } {
    const { isShared, mirror } = this.#options.store;
    const { partitions } = mirror.counts;
    const own = isShared ? [...this.#homes()].map((home) => partitions[home]) : Object.values(partitions);
    const sum = table === '' ? this.counts : { keys: 0, bytes: 0 };
    for (const { name, keys, bytes } of own.flatMap((counts) => counts?.tables ?? [])) {
      const sign = table === '' ? -1 : Number(name === table);
      sum.keys += sign * keys;
      sum.bytes += sign * bytes;
    }
    return { entries: sum.keys, bytes: mirror.isOnDisk ? 0 : sum.bytes };
  }

  /** The count of held keys in this process's partitions, and why one is held. */
  get held(): { readonly heldKeys?: number; readonly heldCause?: string } {
    const { isShared, mirror } = this.#options.store;
    const { partitions } = mirror.counts;
    const own = isShared ? [...this.#homes()].map((home) => partitions[home]) : Object.values(partitions);
    const heldKeys = own.reduce((sum, counts) => sum + (counts?.held ?? 0), 0);
    if (heldKeys <= 0) return {};
    const causeIn = ({ labels }: KeyStore) =>
      labels.labelOf(labels.candidates({ status: 'held' }, pageRange({ limit: 1 }))[0] ?? '', PROBLEM_LABEL);
    const heldCause = mirror.attempt(() => this.#read(causeIn));
    return heldCause ? { heldKeys, heldCause } : { heldKeys };
  }

  /** Whether delayed events are due, and about to be taken. New deliveries would overtake them. */
  isOverdue(wallMs: number): boolean {
    return this.#cursors.delayed.nextMs <= wallMs && this.#options.roomBytes() > 0;
  }

  /** Milliseconds until `step` has something to do; null if nothing waits for a time. */
  waitMs({ wallMs }: Instant): number | null {
    return this.#nextMs === Infinity ? null : Math.max(0, this.#nextMs - wallMs);
  }

  /** Call it before `Scheduler.wake`. */
  step(now: Instant): void {
    this.#nextMs = Infinity;
    this.#options.store.mirror.attempt(() => this.#takeDue(now));
  }

  #takeDue(now: Instant): void {
    const { scheduler, partitionOf } = this.#options;
    const { timer, delayed } = this.#cursors;
    const dueMs = Math.min(timer.nextWorkMs, delayed.nextMs);
    if (dueMs > now.wallMs) {
      this.#nextMs = dueMs;
      return;
    }
    const timersMs = timer.takeWork(
      now,
      (home) => (scheduler.timers.overdueTimersIn(partitionOf(home) ?? home) > TAKE_MAX / 2 ? 0 : TAKE_MAX),
      (home, { name: key, dueMs }) => scheduler.timers.set({ partition: partitionOf(home) ?? home, key }, dueMs),
    );
    const { due, nextMs } = this.#takeDelayed(now);
    this.#nextMs = Math.min(timersMs, nextMs);
    this.#restore(due, now);
  }

  /** Events can be large, so each partition takes only its share of the room. */
  #takeDelayed({ wallMs }: Instant): { readonly due: readonly WaitingEntry[]; readonly nextMs: number } {
    const { scheduler, roomBytes } = this.#options;
    const { delayed } = this.#cursors;
    if (delayed.nextMs > wallMs) return { due: [], nextMs: delayed.nextMs };
    const room = roomBytes();
    const share = Math.max(TAKE_BYTES_MIN, room / this.#homes().length);
    const due: WaitingEntry[] = [];
    const bytesByHome = new Map<number, number>();
    const nextMs = delayed.take(
      wallMs,
      (home) => (!scheduler.isCrowded && (room > 0 || !this.#taken.get(home)?.size) ? TAKE_MAX : 0),
      (home, { name }) => {
        const entry = this.#read((records) => records.delayed(home, Number(name)));
        if (entry === null) return;
        due.push(entry);
        bytesByHome.set(home, (bytesByHome.get(home) ?? 0) + entry.text.length);
      },
      (home) => (bytesByHome.get(home) ?? 0) >= share,
    );
    return { due, nextMs };
  }

  /** Takes what these deliveries must not overtake. @returns the moment at which to offer them */
  takeDueBefore(deliveries: readonly Delivery[]): Instant {
    const now = instantOf(this.#options.seams.clock);
    this.#takeDue(now);
    this.#takeTimersOf(deliveries, now);
    const mayHaveFirings = this.#options.scheduler.fair !== null && this.counts.timers > 0;
    this.#hasFirings = mayHaveFirings && this.#read(({ backlog }) => backlog.keysWithFirings('', 1)).length > 0;
    return now;
  }

  #timesOf(key: string): readonly number[] {
    const stored = this.#options.store.mirror.attempt(() => this.#read((records) => records.key(key)));
    return parseKeyRecord(stored?.text ?? null).timers.map(({ atMs }) => atMs);
  }

  #firingsOf(key: string): readonly number[] {
    if (!this.#hasFirings) return [];
    const times = this.#options.store.mirror.attempt(() => this.#read(({ backlog }) => backlog.firingsOf(key))) ?? [];
    // A seek may have cleared them, so they stand for no timer.
    return times.length > 0 && this.backlog.isSweeping ? times.fill(Number.NEGATIVE_INFINITY) : times;
  }

  /** While overdue timers wait in the store, those of these keys are taken first, so that their events don't overtake them. */
  #takeTimersOf(deliveries: readonly Delivery[], { wallMs }: Instant): void {
    const { scheduler, partitionOf } = this.#options;
    if (!this.timers.hasUntaken(wallMs)) return;
    for (const { key } of deliveries) {
      const stored = key === null || scheduler.timers.has(key) ? null : this.#read((records) => records.key(key));
      if (stored === null || this.#read((records) => records.hasFiring(stored))) continue;
      const [partition, dueMs] = [partitionOf(stored.partition), dueMsOf(stored.text)];
      if (partition !== null && dueMs !== null && dueMs <= wallMs)
        scheduler.timers.set({ partition, key: stored.key }, dueMs);
    }
  }

  /** By partition: the ids of the stored work that starts first. In a backlog, that need not be the oldest. */
  firstWorkIn(partitions: readonly number[], nowMs: number): ReadonlyMap<number, readonly string[]> {
    const found = new Map(partitions.map((partition) => [partition, this.#oldestIn(partition, nowMs)]));
    const firstsIn = (isOwn: (home: number) => boolean, limit: number) =>
      this.#read(({ backlog }) => backlog.lanes.firstRound(isOwn, limit));
    const firsts = firstsIn((home) => found.has(home), LANES_MAX);
    // The next events of those lanes run beside the first ones, and may be in any partition.
    const counts = this.#options.store.mirror.counts.partitions;
    for (const partition of partitions.filter((one) => counts[one]?.backlog?.events))
      if (!firsts.some(({ home }) => home === partition)) firsts.push(...firstsIn((home) => home === partition, 1));
    for (const { home, at } of firsts) found.get(home)?.push(`ranked ${at}`);
    return found;
  }

  #oldestIn(partition: number, nowMs: number): string[] {
    const first = (kind: DueKind) =>
      this.#read((records) => records.due(kind, partition, { limit: 1 })).find(({ dueMs }) => dueMs <= nowMs);
    const queued = this.#read((records) => records.queued(partition)).find((one) => storedEventOf(one).dueMs <= nowMs);
    const [waiting, timer] = [queued?.id ?? first('delayed')?.name, first('timer')];
    const ended = this.#options.store.mirror.read(({ tasks }) =>
      tasks.timed('outcome', partition, { from: '', limit: 1 }),
    );
    return [
      ...(waiting === undefined ? [] : [`waiting ${waiting}`]),
      // These ids go to a znode, from which no erase could remove the key.
      ...(timer === undefined ? [] : [`timer ${timer.dueMs} ${ringHash(timer.name)}`]),
      ...ended.map(({ at }) => `outcome ${ringHash(at)}`),
    ];
  }

  /**
   * Reads what waits in the queues of keys, for partitions that have arrived.
   * @param partitionOf  like the option, for these partitions only
   * @returns a function that gives it to the scheduler. Call it once they are loaded.
   */
  prepare(partitionOf: (home: number) => number | null): () => void {
    const { store, seekOf, keptBelowOf, seeksBackOf, scheduler, seams } = this.#options;
    const queued: { readonly partition: number; readonly stored: StoredEvent }[] = [];
    const sweeps: (() => void)[] = [];
    for (const home of Object.keys(store.mirror.counts.partitions).map(Number)) {
      const partition = partitionOf(home);
      if (partition === null) continue;
      const [seek, keptBelow] = [seekOf(partition), keptBelowOf(partition)];
      const cleared: WaitingEntry[] = [];
      for (const entry of this.#read((records) => records.queued(home))) {
        if (isCleared(entry, seek, keptBelow)) cleared.push(entry);
        else queued.push({ partition, stored: storedEventOf(entry) });
      }
      sweeps.push(this.#sweep.prepare(home, { partition, seek, keptBelow, back: seeksBackOf(partition) }, cleared));
    }
    return () => {
      for (const startSweep of sweeps) startSweep();
      scheduler.gapOf = store.mirror.clockGap.ofEventsBelow(store.mirror.counts.nextId);
      scheduler.restore(
        queued.sort((a, b) => a.stored.id - b.stored.id),
        instantOf(seams.clock),
      );
      this.restart();
    };
  }

  /** Looks at all partitions again, after some have come or gone, or the store was rebuilt. */
  restart(): void {
    const homes = this.#homes();
    for (const cursors of Object.values(this.#cursors)) this.#options.store.mirror.attempt(() => cursors.reset(homes));
    for (const home of this.#taken.keys()) if (!homes.includes(home)) this.#taken.delete(home);
    this.#sweep.keep((home) => homes.includes(home));
    this.#expiryMs = this.#cursors.note.nextMs + EXPIRY_STEP_MS;
    this.#maySplit = true;
    this.#options.scheduler.findBacklog();
    this.#hasOldEntries = this.#options.store.mirror.attempt(() => this.#oldEntries(1).length > 0) ?? true;
  }

  /** @param name  of the timer that deletes an ended run, if the handler has runs */
  setExpiryTimer(name: string | undefined): void {
    if (name === this.timers.expiryTimer) return;
    this.timers.expiryTimer = name;
    this.#options.store.mirror.attempt(() => this.timers.reset(this.#homes()));
  }

  /** The partition's events have left the scheduler. */
  dropPartition(): void {
    this.backlog.forgetOthers();
    for (const home of this.#taken.keys()) if (this.#options.partitionOf(home) === null) this.#taken.delete(home);
    this.#sweep.keep((home) => this.#options.partitionOf(home) !== null);
  }

  /** Call it right after an event was committed to the store. */
  onStored(event: PendingEvent, { as, home, id, text }: StoredEvent): void {
    this.#options.store.mirror.clockGap.onStored({ home, id });
    if (as !== AS_DELAYED || text === null || event.status === 'done') return;
    if (!this.#options.scheduler.unload(event)) this.#takenIn(home).add(id);
  }

  /** Gives the scheduler a key's delayed events that match, also those that are not due, so that they can be cancelled. */
  loadDelayedOf(key: string | null, matches: (delivery: Delivery) => boolean): void {
    const { store, seams } = this.#options;
    this.#restore(
      store.delayedOf(key, ({ text }) => matches(deliveryIn(text))),
      instantOf(seams.clock),
    );
  }

  /** Whether stored events wait that will start without an operator's help, or that a seek has cleared. */
  get hasBacklog(): boolean {
    const { fair } = this.#options.scheduler;
    return fair !== null && (fair.hasBacklog || this.#sweep.waitMs() !== null);
  }

  /** Reads the key's first events in the backlog, for a cancel. */
  backlogOf(key: string | null) {
    const events = this.backlog.eventsOf(key, CANCEL_MAX);
    return events.map((event) => ({ ...event, delivery: deliveryIn(event.stored.text ?? '') }));
  }

  /** Gives the scheduler those that its marks cover, and it drops them. @returns how many */
  cancelBacklog(events: ReturnType<StoreFeed['backlogOf']>): number {
    const { scheduler, seams } = this.#options;
    const covered = events.filter(({ delivery, stored }) => scheduler.marks.cover(delivery, stored));
    scheduler.restore(covered, instantOf(seams.clock));
    return covered.length;
  }

  /** Whether the key's marks may still cover events in the backlog. */
  needsMarks(key: string | null): boolean {
    const events = this.backlogOf(key);
    return this.cancelBacklog(events) > 0 || events.length === CANCEL_MAX;
  }

  /** Copies of a key's first events that are only in the backlog. */
  queuedOf(key: string, limit: number): PendingEvent[] {
    return this.backlog.eventsOf(key, limit).map(({ stored }) => copyOf(stored, 'join'));
  }

  /** Copies of a key's delayed events that the scheduler does not have, the earliest first. */
  delayedOf(key: string): PendingEvent[] {
    const entries = this.#options.store.delayedOf(key, ({ partition, id }) => !this.#taken.get(partition)?.has(id));
    return entries.map((entry) => copyOf(storedEventOf(entry), 'delay')).sort((a, b) => a.dueMs - b.dueMs);
  }

  /** The earliest delayed events that the scheduler does not have. */
  delayed(limit: number): UnfinishedEvent[] {
    const entriesOf = (records: KeyStore, home: number): WaitingEntry[] =>
      records
        .due('delayed', home, { limit: limit + (this.#taken.get(home)?.size ?? 0) })
        .filter(({ name }) => !this.#taken.get(home)?.has(Number(name)))
        .flatMap(({ name }) => records.delayed(home, Number(name)) ?? []);
    return this.#read((records) => this.#homes().flatMap((home) => entriesOf(records, home))).map((entry) => {
      const { event, key, partition, offset } = deliveryIn(entry.text);
      const atMs = storedEventOf(entry).dueMs;
      return {
        id: event.id,
        type: event.type,
        key,
        partition,
        offset: offset < 0 ? null : offset,
        attempt: 1,
        atMs,
        failure: null,
      };
    });
  }

  // Cleaning up

  /** Whether deleted entries are still stored. */
  get hasOldEntries(): boolean {
    return this.#hasOldEntries;
  }

  /** Milliseconds until there is something to clean up; null if nothing is expected. */
  cleanUpWaitMs(): number | null {
    const { store, seams } = this.#options;
    if (this.#hasOldEntries || (this.#maySplit && store.mirror.counts.splits > 0)) return 0;
    const expiryMs = this.#expiryMs === Infinity ? null : Math.max(0, this.#expiryMs - instantOf(seams.clock).wallMs);
    return this.#sweep.waitMs() ?? expiryMs;
  }

  /** The next records to commit. Call it between commits, and call `onCleanedUp` afterwards. */
  takeCleanUp(max: number): readonly StoreRecord[] {
    const { seams } = this.#options;
    const cleared = this.#sweep.take(max);
    if (cleared.length > 0) return cleared;
    const old = this.#hasOldEntries ? this.#oldEntries(Math.min(max, OLD_ENTRIES_MAX)) : [];
    if (old.length > 0) return old;
    this.#hasOldEntries = false;
    const joined = this.#maySplit ? this.#joinedKeys(Math.ceil(max / 4)) : [];
    this.#maySplit = joined.length > 0;
    const nowMs = seams.clock.now();
    if (joined.length > 0 || nowMs < this.#expiryMs) return joined;
    const expired: StoreRecord[] = [];
    const unfinished: [partition: number, DueEntry][] = [];
    const { note } = this.#cursors;
    note.take(
      nowMs,
      () => max - expired.length,
      (partition, entry) => {
        const room = max - expired.length;
        const batches = this.#read((records) => batchesExpiringWith(records, entry.name, room));
        if (batches.length === room) unfinished.push([partition, entry]);
        for (const name of [...batches, ...this.#read((records) => records.expiring(entry))].slice(0, room))
          expired.push({ type: 'note', partition, name, text: null, expiresMs: 0 });
      },
      () => expired.length >= max,
    );
    for (const [partition, { at, dueMs }] of unfinished) note.rewind(partition, at, dueMs);
    this.#expiryMs = note.nextMs + (note.nextMs > nowMs ? EXPIRY_STEP_MS : 0);
    return expired;
  }

  onCleanedUp(records: readonly StoreRecord[], isCommitted: boolean): void {
    if (isCommitted) this.#sweep.onCommitted(records);
    else this.restart();
  }

  #oldEntries(max: number): readonly StoreRecord[] {
    return this.#read((records) => oldEntriesIn(records, (home) => this.#options.partitionOf(home) !== null, max));
  }

  /** Committing a key's record removes its older ones. */
  #joinedKeys(max: number): readonly StoreRecord[] {
    const { partitionOf } = this.#options;
    const entries = this.#read((records) => records.splitKeys(TAKE_MAX).flatMap((key) => records.key(key) ?? []));
    return entries
      .filter(({ partition }) => partitionOf(partition) !== null)
      .slice(0, max)
      .map((entry) => ({ type: 'key', ...entry }));
  }

  #onRecords(records: readonly StoreRecord[]): void {
    const { scheduler, store } = this.#options;
    for (let at = 0; at < records.length; at += 1) {
      const record = records[at] as StoreRecord;
      if (record.type === 'note') this.#hasOldEntries ||= startsGeneration(record);
      else if (record.type === 'waiting') {
        if (record.text === null) this.#taken.get(record.partition)?.delete(record.id);
        for (const id of record.ended ?? []) this.backlog.release({ home: record.partition, id });
      } else {
        this.#maySplit ||= store.mirror.counts.splits > 0;
        if (record.replaces !== undefined) this.#onMoved(record, record.replaces);
        if (scheduler.timers.has(record.key)) this.#followTimer(record);
      }
    }
  }

  #followTimer(record: Extract<StoreRecord, { type: 'key' }>): void {
    const { scheduler, partitionOf, seams } = this.#options;
    const { key, text } = record;
    const [partition, dueMs] = [partitionOf(record.partition), dueMsOf(text)];
    // A later timer stays in the store.
    const isDue = partition !== null && dueMs !== null && dueMs <= seams.clock.now();
    scheduler.timers.set({ partition: partition ?? record.partition, key }, isDue ? dueMs : null);
  }

  #onMoved(
    { key, partition }: { readonly key: string; readonly partition: number },
    before: { readonly partition: number; readonly isOlder: boolean },
  ): void {
    const { store, homes } = this.#options;
    const name = JSON.stringify(key);
    if (before.isOlder)
      this.warnOfSplit(
        `key ${name} had two states, in partitions ${before.partition} and ${partition}. It keeps the newer state and the timers of both; the older state is now that of key ${JSON.stringify(olderKeyOf({ key, partition: before.partition }))}`,
      );
    else if (store.isShared && homes() === null)
      this.warnOfSplit(
        `key ${name} has moved from partition ${before.partition} to ${partition}, with its state. Two processes can handle such a key at once: give all producers one partitioner, and let the pipeline catch up before you add partitions`,
      );
  }

  warnOfSplit(problem: string): void {
    this.splitKeys += 1;
    if (this.splitKeys > WARNINGS_MAX) return;
    this.#options.seams.log.warn(
      `${problem}${this.splitKeys === WARNINGS_MAX ? '. status counts further such keys' : ''}`,
    );
  }

  #restore(entries: readonly WaitingEntry[], now: Instant): void {
    const { scheduler, partitionOf, seekOf, keptBelowOf, seeksBackOf } = this.#options;
    const events = entries.flatMap((entry) => {
      const [partition, taken] = [partitionOf(entry.partition), this.#takenIn(entry.partition)];
      if (
        partition === null ||
        taken.has(entry.id) ||
        isCleared(entry, seekOf(partition), keptBelowOf(partition), seeksBackOf(partition))
      )
        return [];
      taken.add(entry.id);
      if (this.#options.homes()?.divert(entry)) return [];
      return { partition, stored: storedEventOf(entry) };
    });
    if (events.length > 0) scheduler.restore(events, now);
  }

  #takenIn(home: number): Set<number> {
    const taken = this.#taken.get(home) ?? new Set();
    this.#taken.set(home, taken);
    return taken;
  }

  /** The home partitions whose records this process runs. */
  #homes(): number[] {
    const { store, partitionOf } = this.#options;
    return Object.keys(store.mirror.counts.partitions)
      .map(Number)
      .filter((home) => partitionOf(home) !== null);
  }

  #read<Result>(use: (records: KeyStore) => Result): Result {
    return this.#options.store.mirror.read(use);
  }
}

function copyOf(stored: StoredEvent, input: 'delay' | 'join'): PendingEvent {
  const [event, counts] = [new PendingEvent(stored.home, null), new StatusCounts()];
  counts.store(event, stored);
  counts.move(event, input);
  event.dueMs = stored.dueMs;
  return event;
}
