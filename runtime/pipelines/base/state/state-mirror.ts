/**
 * Keeps a local store equal to the topic `<pipeline>.state`, which stays the truth (E160).
 *
 * Commits of this process are applied directly; all other records are read from the topic. A start reads on from where the store was
 * saved, unless store-trust.ts finds a reason to rebuild it.
 *
 * This is the one place that handles a store that fails (E172). Damage costs a rebuild, and so does a broken invariant, which a restart
 * would find again in the saved store. After a read error of the machine, the store is opened again at its last save. Meanwhile every read
 * throws, so no caller can mistake that for a missing record. Read inside a step, before the step changes anything:
 * `whenReady` repeats an interrupted step, and `attempt` leaves it to `onLoaded`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { hasOldBacklog, OLD_BACKLOG, STORE_FORMAT } from '../../../../core/compat/old-records.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { OwnRecords } from '../../../../core/events/records/own-records.ts';
import { KeyStore, noRecords, type RecordCounts } from '../../../../core/events/state/key-store.ts';
import type { StandingRule } from '../../../../core/events/state/phase-index.ts';
import { readStoreEvent, type StoreRecord, topicRecords } from '../../../../core/events/state/record-format.ts';
import { checkKeyStore } from '../../../../core/events/state/store-invariants.ts';
import {
  anchorOf,
  findingsAfter,
  firstUnreadOf,
  NEW_STORE,
  NO_FINDINGS,
  progressOf,
  reasonToRebuild,
  type StorePosition,
  startOffsetOf,
  type TopicFindings,
  type TopicRead,
} from '../../../../core/events/state/store-trust.ts';
import {
  memoryStore,
  type OrderedStore,
  StoreDamageError,
  StoreReadError,
} from '../../../../core/events/store/ordered-store.ts';
import { UnsavedChanges } from '../../../../core/events/store/unsaved-changes.ts';
import { InvariantViolation } from '../../../../core/kit/assert.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { TransientSet } from '../../../../core/kit/transient-map.ts';
import type { ScannedChunk } from '../../../events/shared/scanned-chunk.ts';
import { type Seams, systemTimer } from '../../../events/shared/seams.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { pauseAfter, retry } from '../../../kit/retry.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { Recounts, reportToTests, runsExpensiveChecks } from '../../../kit/test-checks.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import type { TopicEvents } from '../effects/transaction.ts';
import { OwnEvents, type Topics } from '../topics/topics.ts';
import { ClockGap } from './clock-gap.ts';
import type { StateTopic } from './state-topic.ts';

const MIB = 1024 * 1024;
/** When to save. A crash rereads the topic since the last save, but rare saves are cheaper: many changes share one page write. */
const SAVE = {
  everyMs: 5000,
  usefulBytes: () => Math.min(72 * MIB, threadBudget.workBytesMax / 2),
  atShare: 1 / 3,
  pieceBytes: MIB / 8,
};
/** The indexes gather the changes of about a thousand keys. A save takes them in so many pieces, or in more for kept rows. */
const FLUSH = { pieces: 32, keys: 32 };
/** A quiet process that shares the topic reads it this often. Otherwise its next read could not rule out missed tombstones. */
const REFRESH_MS = 3_600_000;
const PROGRESS_MS = 5000;
const CLOSE_MS = 1000;
/** Read errors with less time between them count as one lasting problem. */
const READ_ERRORS_MS = 60_000;

const unsavedChanges = new UnsavedChanges();

/** What is saved with the store. */
interface Saved extends StorePosition {
  /** The position for which the phase index is right. It is no flag, because an older release keeps it while it moves on. */
  readonly phasesAt: string | undefined;
  readonly counts: RecordCounts;
}

export interface MirrorOptions {
  readonly pipeline: string;
  /** Null if nothing is durable. */
  readonly topic: StateTopic | null;
  /** Where the stores of all pipelines are. Null: in memory. */
  readonly directory: string | null;
  /** Whether other processes write to the topic. */
  readonly isShared: boolean;
  readonly topics: Topics;
  readonly seams: Seams;
}

export interface MirrorListener {
  /** Committed records are about to change the store. */
  onApplying?(records: readonly StoreRecord[]): void;
  /** Records were committed, here or by another process. */
  onRecords(records: readonly StoreRecord[]): void;
  onDue: KeyStore['onDue'];
  /** The store has been opened or rebuilt, and is ready. */
  onLoaded(): void;
  /** The pipeline has halted, so no more records follow. */
  onHalted?(cause: Error): void;
}

type Write = (publishes: TopicEvents[]) => Promise<void>;

class OutdatedStore extends Error {}

/** Interrupts a step. */
class StoreUnavailable extends Error {}

export class StateMirror {
  /** Why the topic or the store cannot be read or written; null if all is well. */
  problem: string | null = null;
  /** Null unless the store is being loaded. */
  loading: { readonly sinceMs: number; readonly reason: string | null; share: number } | null = null;
  isOnDisk = false;
  /** Set if it was closed because its pipeline has halted. */
  halted: Error | null = null;
  /** Gets each event that is read from the topic, also the changes of operators. */
  onEvent: ((offset: number, event: CloudEvent) => void) | null = null;
  readonly clockGap = new ClockGap();
  readonly #options: MirrorOptions;
  readonly #listener: MirrorListener;
  readonly #closing = sharedAbort();
  readonly #memory = threadBudget.workAccount(SAVE.usefulBytes(), this.#closing.signal);
  readonly #recounts = new Recounts(1);
  #store: OrderedStore = memoryStore();
  #records: KeyStore;
  #standingOf: StandingRule | undefined;
  #status: Status = 'unopened';
  /** Only this class sets it. */
  isReady = false;
  /** What the store needs before it is loaded. */
  #repair: 'clear' | 'reopen' | null = null;
  #readErrors = { count: 0, lastMs: -Infinity };
  /** Calls of `catchUp` for partitions that have arrived, which no read has served yet. */
  #takeovers = 0;
  #position = NEW_STORE;
  #savedNext = 0;
  /** The id prefix of the events that this process has applied directly. */
  #idPrefix = '';
  #idCount = 0;
  #loggedMs = 0;
  /** Reads of the topic, and saves. */
  readonly #queue = new SerialQueue();
  /** A read that has not begun. */
  #nextRead: Promise<void> | null = null;
  readonly #commits = new TransientSet<Promise<unknown>>();
  #saving: Promise<void> | null = null;
  /** The last part of a save's preparation, for which large commits wait. */
  #lastRound: Promise<void> | null = null;
  #stopTimer: (() => void) | null = null;
  #stopRefresh = (): void => {};
  #closed: Promise<void> | null = null;
  #onClosed = (): void => {};

  constructor(options: MirrorOptions, listener: MirrorListener) {
    this.#options = options;
    this.#listener = listener;
    this.#enter(options.topic === null ? 'ready' : 'unopened');
    this.#records = this.#recordsOf(noRecords());
  }

  #enter(status: Status): void {
    this.#status = status;
    this.isReady = status === 'ready' || status === 'absent';
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /** Whether the unsaved changes are far more than the disk should take in one save. */
  get isSaveLate(): boolean {
    return this.unsavedBytes > 2 * (this.#store.unsavedBytesMax ?? Infinity);
  }

  get unsavedBytes(): number {
    return this.#store.unsavedBytes + this.#records.rows.unsavedBytes;
  }

  /** The store has all records up to it. Null unless it follows a topic that has offsets. */
  get position(): StorePosition | null {
    return this.#status === 'ready' && this.#options.topic?.hasOffsets === true ? this.#position : null;
  }

  get counts(): RecordCounts {
    return this.#records.counts;
  }

  /** Call it for each new handler. @param standingOf  undefined unless that is a job or a workflow */
  indexPhases(standingOf: StandingRule | undefined): void {
    this.#standingOf = standingOf;
    this.#records.phases.setRule(standingOf);
    // For a new store, this is the whole repair. Otherwise the next list finishes it.
    this.readIfReady(({ phases }) => phases.repairSome());
  }

  /** Call it inside a step. It interrupts the step if the store is not ready, or fails. */
  read<Result>(use: (records: KeyStore) => Result): Result {
    try {
      if (this.isReady) return use(this.#records);
    } catch (error) {
      this.#onFailure(error);
    }
    throw new StoreUnavailable(`pipeline ${this.#options.pipeline} is loading its store of keys`);
  }

  /** A step that only reads. @returns like `attempt` */
  readIfReady<Result>(use: (records: KeyStore) => Result): Result | undefined {
    try {
      return this.isReady ? use(this.#records) : undefined;
    } catch (error) {
      if (!(error instanceof StoreUnavailable)) this.#onFailure(error);
      return undefined;
    }
  }

  /** Runs a step that is due again after `onLoaded` anyway. @returns undefined if the store is not ready, or interrupts the step */
  attempt<Result>(step: () => Result): Result | undefined {
    try {
      return this.isReady ? step() : undefined;
    } catch (error) {
      if (error instanceof StoreUnavailable) return undefined;
      throw error;
    }
  }

  /** Runs a step within this call if the store is ready, or else once it is, and again if it is interrupted. @throws Error once it is closed */
  async whenReady<Result>(step: () => Result): Promise<Result> {
    for (;;) {
      if (this.halted !== null) throw this.halted;
      const done = this.attempt(() => ({ result: step() }));
      if (done !== undefined) return done.result;
      await this.catchUp();
    }
  }

  /** Resolves once the store has all that was committed before the call. Waits while that is impossible. @throws Error once it is closed */
  catchUp(why?: 'takeover'): Promise<void> {
    if (why === 'takeover') this.#takeovers += 1;
    if (this.#options.topic === null) return Promise.resolve();
    this.#nextRead ??= this.#queue.run(() => {
      this.#nextRead = null;
      return this.#patiently(() => this.#catchUp(this.#closing.signal));
    });
    return this.#nextRead;
  }

  /**
   * Commits records, and applies them.
   * @param write  commits a transaction with these events
   * @param onWritten  called right before they are applied
   */
  commit(wanted: readonly StoreRecord[], write: Write, onWritten?: () => void): Promise<void> {
    return this.#commit(wanted, (stored) => stored.toCommit(wanted), write, onWritten);
  }

  /** Like `commit`, for records in the form that the topic has: each pack, and each piece of a note, is one. */
  commitAsStored(records: readonly StoreRecord[], write: Write): Promise<void> {
    return this.#commit(records, () => records, write);
  }

  async #commit(
    wanted: readonly StoreRecord[],
    asStored: (stored: KeyStore) => readonly StoreRecord[],
    write: Write,
    onWritten?: () => void,
  ): Promise<void> {
    const { own } = this.#options.topic ?? {};
    const topic = own?.current ?? (await own?.create());
    if (this.#status === 'absent') await this.catchUp();
    while (this.#memory.room < 0 && this.#hasUnsaved(1) && this.isReady && !this.#mayFixSave(wanted))
      await this.#save();
    // The save reports its own failure.
    if (this.#lastRound !== null && wanted.length > FLUSH.keys) await this.#lastRound.catch(() => {});
    const atOnce = this.halted === null ? this.readIfReady(asStored) : undefined;
    const records = atOnce ?? (await this.whenReady(() => this.read(asStored)));
    const publishes = topic === undefined ? [] : [new OwnEvents(topic, this.#numbered(records))];
    const unreadId = topic === undefined || records.length === 0 ? null : this.#idPrefix + this.#idCount;
    const commit = write(publishes).then(() => {
      this.#move({ unreadId });
      onWritten?.();
      this.apply(records);
    });
    this.#commits.add(commit);
    await commit.finally(() => this.#commits.delete(commit));
  }

  /** Resolves once the commits that are on their way have been applied, or have failed. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#commits);
  }

  /** Takes records without writing them to the topic. */
  apply(records: readonly StoreRecord[]): void {
    this.#listener.onApplying?.(records);
    // A store that is being loaded gets them from the topic.
    this.readIfReady((stored) => {
      for (let at = 0; at < records.length; at += 1) stored.apply(records[at] as StoreRecord);
    });
    this.#listener.onRecords(records);
    // A store on disk is checked when it closes. Earlier reads would fill its cache, and find the damage that a test has planted.
    if (!this.isOnDisk && this.#recounts.isDue()) this.#recount();
    this.#saveSoon();
  }

  #recount(): void {
    try {
      if (this.isReady) this.#recounts.onChecked(checkKeyStore(this.#records, this.#store));
    } catch (error) {
      if (!(error instanceof StoreDamageError || error instanceof StoreReadError)) this.#onFailure(error);
    }
  }

  /** Removes the bytes of deleted records from the store's files. */
  async purge(): Promise<void> {
    const purge = async (): Promise<void> => {
      if (!this.isOnDisk || !this.isReady) return;
      await this.#write();
      if (this.isReady) await this.#store.purge();
    };
    do {
      await this.catchUp();
      await this.#queue.run(purge).catch((error: unknown) => this.#onFailure(error));
    } while (!this.isReady);
  }

  /**
   * For operators, whose changes fill the topic and change nothing here: saves that the store is at the topic's end, so that the next
   * start does not read them. @throws Error once it is closed
   */
  async saveAtEnd(): Promise<StorePosition> {
    await this.catchUp();
    const position = this.#position;
    const write = async (): Promise<void> => {
      if (this.isOnDisk && this.isReady && position.next !== this.#savedNext) await this.#write();
    };
    // The next save reports a full disk.
    await this.#queue.run(write).catch((error: unknown) => error instanceof StoreDamageError && this.#onFailure(error));
    return position;
  }

  /** Opens the folder only after the mirror that this one replaces has closed. */
  openAfter(other: StateMirror): void {
    const closed = other.#closed ?? new Promise<void>((resolve) => (other.#onClosed = resolve));
    void this.#queue.run(() => raceAbort(closed, this.#closing.signal));
  }

  /** Saves the store, so that the next start reads nothing. Never rejects. Idempotent. */
  close(halted: Error | null = null): Promise<void> {
    this.#closed ??= this.#close(halted).then(() => this.#onClosed());
    return this.#closed;
  }

  async #close(halted: Error | null): Promise<void> {
    this.halted = halted;
    this.#closing.abort(halted ?? new Error(`pipeline ${this.#options.pipeline} was closed`));
    this.#countUnsaved();
    if (halted !== null) this.#listener.onHalted?.(halted);
    this.#stopTimer?.();
    this.#stopRefresh();
    await this.#queue.settled();
    if (!this.isOnDisk) return;
    if (this.isReady && this.#position.unreadId !== null) {
      const late = AbortSignal.timeout(CLOSE_MS);
      const isLate = new Promise((resolve) => late.addEventListener('abort', resolve));
      await Promise.race([this.#readOn(late), isLate]).catch(() => {}); // the next start reads the rest
    }
    if (runsExpensiveChecks()) this.#recount();
    if (this.isReady && this.unsavedBytes > 0) await this.#write().catch(() => {}); // the same
    this.#enter('unopened');
    await this.#store.close().catch(() => {});
  }

  // Reading the topic

  async #catchUp(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    if (this.#status === 'unopened' || this.#status === 'absent') {
      if ((await this.#options.topic?.own.find()) == null) {
        this.#enter('absent');
        return;
      }
      this.#beginLoading(null);
    }
    try {
      if (!this.isReady) {
        await this.#open();
        await this.#repairPhases(signal);
      }
      await this.#readOn(signal);
    } catch (error) {
      const wasRepaired = this.loading?.reason != null;
      this.#planRepair(error);
      // The caller tries again after a pause.
      if (wasRepaired || error instanceof StoreReadError) throw error;
    }
    if (this.isReady) return;
    if (this.#repair !== null) return await this.#catchUp(signal);
    const { reason, sinceMs } = this.loading ?? { reason: null, sinceMs: 0 };
    const { log, clock } = this.#options.seams;
    if (reason !== null) log.warn(`its store of keys is rebuilt, after ${Math.round(clock.elapsedMs() - sinceMs)} ms`);
    const homes = this.#options.isShared ? null : Object.keys(this.counts.partitions).map(Number);
    const gap = this.clockGap.onLoaded(clock.now(), homes);
    if (gap !== null) log.warn(gap);
    this.#enter('ready');
    this.loading = null;
    this.#listener.onLoaded();
  }

  /** @param reason  why the store has to be rebuilt; null if it is only opened */
  #beginLoading(reason: string | null): void {
    const { seams, topic } = this.#options;
    this.#enter('loading');
    this.loading = { sinceMs: seams.clock.elapsedMs(), reason, share: 0 };
    if (reason !== null) seams.log.warn(`rebuilding its store of keys from topic ${topic?.name}: ${reason}`);
  }

  #onFailure(error: unknown): void {
    this.#planRepair(error);
    this.catchUp().catch(() => {}); // closed
  }

  /** @throws the error, unless it comes from the store */
  #planRepair(error: unknown): void {
    if (error instanceof InvariantViolation) {
      reportToTests(error);
      const { log } = this.#options.seams;
      log.warn('Threadkeeper has found a bug in itself. Please report it', error.stack);
      // Without a topic, there is nothing to rebuild the store from.
      if (this.#options.topic === null) throw error;
    }
    if (error instanceof InvariantViolation || error instanceof OutdatedStore || error instanceof StoreDamageError) {
      this.#repair = 'clear';
      return this.#beginLoading(error.message);
    }
    if (!(error instanceof StoreReadError)) throw error;
    const { seams, directory } = this.#options;
    const nowMs = seams.clock.elapsedMs();
    const count = nowMs - this.#readErrors.lastMs < READ_ERRORS_MS ? this.#readErrors.count + 1 : 1;
    this.#readErrors = { count, lastMs: nowMs };
    this.#repair ??= 'reopen';
    this.problem = `its store of keys in ${directory} cannot be read: ${error.message}`;
    if (count === 1)
      seams.log.warn(`${this.problem}. It is opened again. If this lasts, check the disk and free memory`);
    if (this.loading === null) this.#beginLoading(null);
  }

  /** Discards the unsaved changes, because a read error may have interrupted one. */
  async #closeForReopening(): Promise<void> {
    await pauseAfter(this.#readErrors.count, this.#options.seams, this.#closing.signal);
    await this.#store.close().catch(() => {}); // opening it reports a lasting problem
    this.#store = memoryStore();
    this.isOnDisk = false;
    this.#repair = null;
    this.#continueAt(null);
  }

  async #open(): Promise<void> {
    const { directory, pipeline, seams } = this.#options;
    if (this.#repair === 'reopen') await this.#closeForReopening();
    await Promise.allSettled(this.#commits);
    this.#idPrefix = `${Math.floor(seams.random() * 2 ** 48).toString(36)}${Math.floor(seams.clock.now()).toString(36)}-`;
    if (!this.isOnDisk && directory !== null) {
      const { openPipelineStore } = await import('./store-folders.ts');
      const opened = await openPipelineStore({ directory, pipeline, log: seams.log });
      if (this.#closing.signal.aborted) await opened?.close();
      this.#closing.signal.throwIfAborted();
      this.isOnDisk = opened !== null;
      this.#store = opened ?? this.#store;
      const saved: Saved | null = JSON.parse(this.#store.mark ?? 'null');
      this.#continueAt(saved);
      if (hasOldBacklog(saved, Object.values(this.counts.partitions))) throw new OutdatedStore(OLD_BACKLOG);
    }
    if (this.#repair !== 'clear') return;
    this.#continueAt(null);
    await this.#store.clear();
    this.#repair = null;
  }

  #continueAt(saved: Saved | null): void {
    this.#position = { ...NEW_STORE, ...saved };
    this.#savedNext = this.#position.next;
    this.#records = this.#recordsOf(saved?.counts ?? noRecords());
    if (saved !== null && saved.phasesAt !== this.#phasesAt) this.#records.phases.distrust();
  }

  get #phasesAt(): string | undefined {
    if (this.#records.phases.needsRepair) return 'nowhere';
    const { next, unreadId, atMs } = this.#position;
    return this.#standingOf && `${next} ${unreadId} ${atMs}`;
  }

  async #repairPhases(signal: AbortSignal): Promise<void> {
    const { phases } = this.#records;
    for (phases.repairSome(); phases.needsRepair; phases.repairSome()) {
      if (this.#hasUnsaved(1)) await this.#write();
      await takeTurn(this.#options.seams.clock);
      signal.throwIfAborted();
    }
  }

  #move(change: Partial<StorePosition>): void {
    this.#position = { ...this.#position, ...change };
  }

  /** Reads the topic from the position to its end. @throws OutdatedStore, StoreDamageError, or any error from the propagator */
  async #readOn(signal: AbortSignal): Promise<void> {
    const { topic, isShared, seams } = this.#options;
    if (topic === null) return;
    const purpose = !this.isReady ? 'load' : !topic.hasOffsets ? 'rescan' : isShared ? 'follow' : 'anchor';
    const read: TopicRead = { purpose, from: this.#position, nowMs: seams.clock.now(), isRetry: this.problem !== null };
    const takeovers = this.#takeovers;
    // A start does not wait for a save, nor do the partitions that arrive once the store has loaded.
    const saveAtShare = purpose === 'load' || takeovers > 0 ? 1 : SAVE.atShare;
    let found = NO_FINDINGS;
    for await (const chunk of topic.scanFrom({ offset: startOffsetOf(read), isTakeover: takeovers > 0 }, signal)) {
      const { events, next, end } = chunk;
      found = findingsAfter(found, chunk);
      requireTrust(read, found);
      // A commit of ours may come before these records, and has to be applied first.
      if (this.#commits.size > 0) await Promise.allSettled(this.#commits);
      signal.throwIfAborted();
      if (purpose !== 'load' && !this.isReady) return;
      this.#take(chunk, read);
      this.#move(progressOf(read, found, { last: anchorOf(events.at(-1)), next }));
      if (this.#hasUnsaved(saveAtShare)) await this.#write();
      this.#reportProgress(next / Math.max(1, end));
      // A port delivers all messages that come meanwhile in one turn, so waiting for the next chunk is no pause.
      if (this.isOnDisk && next < end) await nextTurn();
    }
    const { anchor, unreadId } = this.#position;
    requireTrust(read, { ...found, isComplete: true, hasLastCommit: unreadId === null });
    if (purpose === 'anchor' && anchor !== read.from.anchor && unreadId === read.from.unreadId)
      this.#move({ unreadId: null });
    this.#takeovers -= takeovers;
    this.#move({ atMs: read.nowMs });
    if (this.unsavedBytes > 0) this.#saveSoon();
    if (isShared) this.#refreshLater();
  }

  #take({ events, losses = '' }: ScannedChunk, read: TopicRead): void {
    const [{ purpose }, firstUnread] = [read, firstUnreadOf(read)];
    if (purpose === 'load') this.#move({ losses });
    for (const { offset, event } of events) {
      this.onEvent?.(offset, event);
      if (purpose === 'load') this.clockGap.lastTime = event.time;
      if (event.id === this.#position.unreadId) this.#move({ unreadId: null });
      const isNew = offset >= firstUnread && purpose !== 'anchor' && !event.id.startsWith(this.#idPrefix);
      const record = isNew ? readStoreEvent(event) : null;
      if (record === null) continue;
      if (purpose !== 'load') this.#listener.onApplying?.([record]);
      this.#records.apply(record);
      if (purpose !== 'load') this.#listener.onRecords([record]);
    }
  }

  #reportProgress(share: number): void {
    const { seams, topic } = this.#options;
    if (this.loading === null) return;
    this.loading.share = share;
    if (seams.clock.elapsedMs() - Math.max(this.#loggedMs, this.loading.sinceMs) < PROGRESS_MS) return;
    this.#loggedMs = seams.clock.elapsedMs();
    seams.log.warn(`its store of keys has ${Math.floor(100 * share)} % of topic ${topic?.name}`);
  }

  // Saving

  /** @returns `unsavedBytes` */
  #countUnsaved(): number {
    const { unsavedBytes } = this;
    const { growthBytes = 0 } = this.#store;
    this.#memory.bytes = unsavedBytes;
    unsavedChanges.update(this, this.#closing.signal.aborted ? { unsavedBytes: 0 } : { unsavedBytes, growthBytes });
    return unsavedBytes;
  }

  /** Counts them towards the thread's budget. A small disk lowers the limit. @param share  of what the budget allows them */
  #hasUnsaved(share: number): boolean {
    const { unsavedBytesMax = Infinity } = this.#store;
    const unsavedBytes = this.#countUnsaved();
    return unsavedBytes > Math.min(share * (unsavedBytes + this.#memory.room), unsavedBytesMax);
  }

  /** A save that fails on a full disk may fit after an erase or an expiry, so those must not wait for it. */
  #mayFixSave(records: readonly StoreRecord[]): boolean {
    return this.problem !== null && records.every(({ text }) => text === null);
  }

  #saveSoon(): void {
    if (!this.isOnDisk || this.#saving !== null || this.#closing.signal.aborted) return void this.#countUnsaved();
    const { startTimer = systemTimer } = this.#options.seams;
    const save = (): void => void this.#save().catch(() => {}); // closed
    const isDue = this.#hasUnsaved(SAVE.atShare) || unsavedChanges.shouldSave(this);
    if (isDue && this.isReady) save();
    else this.#stopTimer ??= startTimer(SAVE.everyMs, save);
  }

  #refreshLater(): void {
    if (this.#closing.signal.aborted) return;
    const { startTimer = systemTimer } = this.#options.seams;
    this.#stopRefresh();
    this.#stopRefresh = startTimer(REFRESH_MS, () => void this.#save().catch(() => {})); // closed
  }

  /** Waits out a full disk. @throws Error once it is closed */
  #save(): Promise<void> {
    const { signal } = this.#closing;
    this.#stopTimer?.();
    this.#stopTimer = null;
    const save = async (): Promise<void> => {
      if (this.#options.topic?.hasOffsets === true) await this.#catchUp(signal);
      if (this.isReady) await this.#write().catch((error: unknown) => this.#onFailure(error));
    };
    this.#saving ??= this.#queue
      .run(() => this.#patiently(save))
      .finally(() => {
        this.#saving = null;
        if (this.unsavedBytes > 0) this.#saveSoon();
      });
    return this.#saving;
  }

  async #write(): Promise<void> {
    await this.#prepareSave();
    // A flood of commits adds changes faster than a save takes them, so they wait for its second round.
    this.#lastRound = this.#prepareSave();
    await this.#lastRound.finally(() => (this.#lastRound = null));
    if (this.#repair !== null) return;
    this.#records.flush();
    const saved: Saved = { ...this.#position, counts: this.counts, ...STORE_FORMAT, phasesAt: this.#phasesAt };
    await this.#store.save(JSON.stringify(saved));
    this.#savedNext = saved.next;
    this.#countUnsaved();
  }

  /** Does a save's work ahead, in pieces. Commits may add changes meanwhile, so the number of pieces is fixed. */
  async #prepareSave(): Promise<void> {
    const { clock } = this.#options.seams;
    const flushes = Math.max(FLUSH.pieces, Math.ceil(this.#records.rows.unsavedCount / FLUSH.keys));
    const pieces = 2 * flushes + Math.floor(this.unsavedBytes / SAVE.pieceBytes);
    // After a failed read, a change may be incomplete, and must not be saved.
    for (let piece = 0; piece < pieces && this.#repair === null; piece += 1) {
      if (piece < flushes) this.#records.flush(FLUSH.keys);
      else if (this.#store.prepareSave?.(SAVE.pieceBytes) !== true) return;
      if (isTurnOver(clock)) await takeTurn(clock);
    }
  }

  /** Waiting is better than working with a part of the state. */
  async #patiently(call: () => Promise<void>): Promise<void> {
    const { seams, topic } = this.#options;
    const { signal } = this.#closing;
    const onFailure = (error: unknown): void => {
      const what = this.isReady ? 'update its store of keys' : `read topic ${topic?.name}`;
      if (this.problem === null) seams.log.warn(`cannot ${what} yet; retrying: ${String(error)}`);
      this.problem = String(error);
    };
    await retry(() => raceAbort(call(), signal), { time: seams, signal, passes: () => true, onFailure }).finally(
      () => (this.problem = null),
    );
  }

  #numbered(records: readonly StoreRecord[]): OwnRecords {
    const ids = { prefix: this.#idPrefix, first: this.#idCount + 1 };
    this.#idCount += records.length;
    return topicRecords(records, ids, this.#options.topics.stampOf(this.#options.pipeline));
  }

  #recordsOf(counts: RecordCounts): KeyStore {
    const records = new KeyStore(this.#store, counts, this.#standingOf);
    records.onDue = (kind, partition, at, dueMs) => this.isReady && this.#listener.onDue(kind, partition, at, dueMs);
    return records;
  }
}

function requireTrust(read: TopicRead, found: TopicFindings): void {
  const reason = reasonToRebuild(read, found);
  if (reason !== null) throw new OutdatedStore(reason);
}

type Status = 'unopened' | 'absent' | 'loading' | 'ready';
