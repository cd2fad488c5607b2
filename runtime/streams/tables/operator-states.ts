/**
 * The operator state of this member's partitions: loaded when a partition arrives, and dropped when another member may have changed it.
 *
 *     absent ──▶ restoring ──▶ ready ──partition moved, batch fenced, or copy damaged──▶ absent
 *                              ▲   │ memory is full, and the copy cannot be written
 *                              └─ outage
 *
 * Each state is stored with the number of its partition's assignment, which differs for a partition that went away and came
 * back. Only the events of a partition that is not ready wait. Without a change log, state starts empty and lives in memory only.
 */

import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { StateFullError } from '../../../core/events/operators/state-table.ts';
import type { RestoreStatus } from '../../../core/events/scheduling/stall.ts';
import { InvariantViolation } from '../../../core/kit/assert.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { pauseAfter } from '../../kit/retry.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import { reportToTests } from '../../kit/test-checks.ts';
import type { LargeState } from '../../pipelines/base/pipeline-status.ts';
import type { CompleteSubscription } from '../../pipelines/base/plugins/complete-propagator.ts';
import type { PipelineStore } from '../../pipelines/base/state/pipeline-store.ts';
import { type LoadedCopy, largeStateOf, PartitionCopy, type TablesOptions } from './partition-copy.ts';
import { Checkpoints, type LoggedChanges } from './table-checkpoints.ts';
import { type TableHost, ThreadLostError } from './table-host.ts';
import { tableMemory } from './table-memory.ts';
import { describeRestores, openCopy, Restore, type RestoreOptions, restoreAll } from './table-restore.ts';

/** Faults of a copy with less time between them count as one lasting problem. */
const FAULTS_MS = 60_000;
const NO_CHANGES: LoggedChanges = { tables: [], log: null, page: null };

interface OperatorStatesOptions extends TablesOptions {
  readonly subscription: CompleteSubscription;
  /** Whether the intake has loaded the partition. Before that, a reprocess may still be deleting its state. */
  readonly isLoaded: (partition: number) => boolean;
  /** Its topic is the change log. Null: the state is kept in memory only. */
  readonly store: PipelineStore | null;
  /** Default: the tables are on this thread. */
  readonly host?: TableHost | undefined;
}

interface Slot {
  readonly partition: number;
  /** Null: the partition was not assigned to this member, so a transaction with this state will be refused. */
  readonly assignment: number | null;
  /** Null while it is restored. */
  copy: LoadedCopy | null;
  restore: Restore | null;
  /** Null if it is ready. Never rejects. */
  wait: Promise<void> | null;
  isFenced: boolean;
  /** Why its last event has found no room, and how often in a row. */
  outage: { readonly problem: string; readonly count: number } | null;
}

/** A batch's changes between its end and its commit. */
export interface StagedTables {
  committed(): void;
  aborted(why: 'refused' | 'fenced'): void;
}

export class OperatorStates {
  readonly #options: OperatorStatesOptions;
  readonly #slots = new Map<number, Slot>();
  readonly #closing = sharedAbort();
  /** Both are null without a change log. */
  readonly #restoring: RestoreOptions | null;
  readonly #checkpoints: Checkpoints | null;
  readonly #faults = new Map<number, { readonly plan: Pick<Restore, 'repair' | 'reason'>; readonly atMs: number }>();
  /** Copies that are being opened or closed. */
  readonly #busy = new Set<Promise<void>>();
  /** Resolves once the copies of dropped slots are closed. */
  #dropped: Promise<void> = Promise.resolve();
  readonly #stopListening: () => void;
  /** Why no partition may continue, until these states are closed. */
  #held: { readonly problem: string; readonly wait: Promise<void> } | null = null;
  /** Where the next partitions are loaded. */
  #host: TableHost | undefined;
  #hasWarned = false;
  #closed: Promise<void> | null = null;

  constructor(options: OperatorStatesOptions) {
    const { store, seams, subscription } = options;
    const { signal } = this.#closing;
    this.#options = options;
    this.#host = options.host;
    this.#restoring = store && { ...options, ...store.place, topic: store.topic, signal };
    this.#checkpoints = store && new Checkpoints({ store, copies: () => this.#copies, tables: options, seams, signal });
    this.#stopListening = store === null ? () => {} : subscription.onAssigned(() => this.#pauseUnready());
    this.#pauseUnready();
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  get #copies(): readonly LoadedCopy[] {
    return [...this.#slots.values()].flatMap(({ copy }) => copy ?? []);
  }

  get #ownCopies(): readonly PartitionCopy[] {
    return this.#copies.filter((copy) => copy instanceof PartitionCopy);
  }

  get isOnThreads(): boolean {
    return this.#options.host !== undefined;
  }

  /** A test's clock would run on while events wait outside the runner. */
  get #waitsInBatch(): boolean {
    return this.#options.seams.clock.isVirtual === true;
  }

  /**
   * The states that are ready, of these partitions and of all that are assigned to this member. Call it only between batches.
   * @throws the signal's reason on closing
   */
  async of(partitions: readonly number[]): Promise<ReadonlyMap<number, PartitionState>> {
    const room = tableMemory.makeRoom();
    if (room !== null) await room;
    if (this.#waitsInBatch) return await this.all(partitions);
    this.#update(partitions);
    return this.ready();
  }

  /** Like `of`, but it waits until all are ready. */
  async all(partitions: readonly number[] = []): Promise<ReadonlyMap<number, PartitionState>> {
    for (;;) {
      this.#closing.signal.throwIfAborted();
      this.#update([...partitions, ...this.#options.subscription.assignments().keys()]);
      const waits = [...this.#slots.values()].flatMap(({ wait }) => wait ?? []);
      if (waits.length === 0) return this.ready();
      await raceAbort(Promise.all(waits), this.#closing.signal);
    }
  }

  /** The states that are ready. A batch may be running on them. */
  ready(): ReadonlyMap<number, PartitionState> {
    const states = new Map<number, PartitionState>();
    for (const { partition, copy, wait } of this.#slots.values()) {
      if (copy !== null && wait === null) states.set(partition, copy.state);
    }
    return states;
  }

  /** False once the state is dropped. */
  has(state: PartitionState): boolean {
    return this.#slots.get(state.partition)?.copy?.state === state;
  }

  /** @returns what the events of this partition have to wait for. It never rejects */
  waitFor(partition: number): Promise<void> | null {
    if (this.#held !== null) return this.#held.wait;
    return this.#waitsInBatch ? null : (this.#slots.get(partition)?.wait ?? null);
  }

  /** Stops the events of all partitions, because an operator cannot read its state. An erase still works. */
  hold(problem: string): void {
    if (this.#held !== null) return;
    const { signal } = this.#closing;
    const wait = new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
    this.#held = { problem, wait };
    this.#options.seams.log.warn(`the pipeline is blocked: ${problem}`);
    this.#pauseUnready();
  }

  /** Null unless `hold` was called. */
  get heldBecause(): string | null {
    return this.#held?.problem ?? null;
  }

  /**
   * Loads all partitions again, because a growth has moved their entries. Call it only between batches.
   * @param where  the move itself needs all tables on this thread
   */
  reload(where: 'as usual' | 'on this thread' = 'as usual'): void {
    this.#host = where === 'as usual' ? this.#options.host : undefined;
    for (const slot of this.#slots.values()) slot.isFenced = true;
    this.#update([]);
  }

  /** Begins to load the partitions that have arrived. Call it only between batches. */
  follow(): void {
    this.#update(null);
  }

  /**
   * For a look from outside, at any time: the current states of this member's partitions. A paused pipeline may not have loaded them.
   * @param until  ends the wait for those that are not ready
   */
  async toRead(
    until: Promise<void>,
  ): Promise<{ readonly states: readonly PartitionState[]; readonly missing: number }> {
    const { subscription, isLoaded } = this.#options;
    const absent = [...subscription.assignments().keys()].filter((one) => !this.#slots.has(one) && isLoaded(one));
    if (absent.length > 0 && !this.isClosed) this.#load(absent.map((partition) => this.#addSlot(partition)));
    await Promise.race([Promise.all([...this.#slots.values()].map(({ wait }) => wait)), until]);
    const assignments = subscription.assignments();
    const isCurrent = ({ partition }: PartitionState): boolean =>
      !subscription.hasAssignments || this.#slots.get(partition)?.assignment === assignments.get(partition);
    const states = [...this.ready().values()].filter(isCurrent);
    return { states, missing: Math.max(0, assignments.size - states.length) };
  }

  /** Follows the assignments, and repairs what has failed. @param needed  by a batch, also if they are not assigned */
  #update(needed: readonly number[] | null): void {
    const { subscription, isLoaded } = this.#options;
    if (this.#closing.signal.aborted) return;
    const assignments = subscription.assignments();
    const absent: Slot[] = [];
    const add = (partition: number): void => {
      if (!this.#slots.has(partition)) absent.push(this.#addSlot(partition));
    };
    for (const slot of this.#slots.values()) {
      if (slot.wait !== null) continue;
      const assignment = assignments.get(slot.partition) ?? (needed?.includes(slot.partition) ? null : undefined);
      const hasMoved = subscription.hasAssignments && assignment !== slot.assignment;
      const failure = slot.copy?.failure ?? null;
      if (failure instanceof ThreadLostError) this.#drop(slot);
      // A fault comes first, or a growth would open the same damaged copy again at each attempt.
      else if (failure !== null && !(failure instanceof StateFullError)) this.#onFault(slot, failure);
      // The next owner of a fenced partition may still write, so its state is read as late as possible.
      else if (hasMoved || (slot.isFenced && needed !== null)) this.#drop(slot);
      else if (failure !== null) this.#setWait(slot, this.#waitForRoom(slot, failure));
    }
    for (const partition of assignments.keys()) if (!this.#slots.has(partition) && isLoaded(partition)) add(partition);
    for (const partition of needed ?? []) add(partition);
    if (absent.length > 0) this.#load(absent);
  }

  #addSlot(partition: number): Slot {
    const assignment = this.#options.subscription.assignments().get(partition) ?? null;
    const slot = { partition, assignment, copy: null, restore: null, wait: null, isFenced: false, outage: null };
    this.#slots.set(partition, slot);
    return slot;
  }

  #setWait(slot: Slot, wait: Promise<void>): void {
    slot.wait = wait.then(() => {
      slot.wait = null;
      this.#pauseUnready();
    });
    this.#pauseUnready();
  }

  /** Otherwise the events of these partitions would take the credits of all others. */
  #pauseUnready(): void {
    const { subscription, store } = this.#options;
    if (store === null || this.#waitsInBatch || this.#closing.signal.aborted) return;
    const unready = [...subscription.assignments()].filter(([partition, assignment]) => {
      const slot = this.#slots.get(partition);
      // A slot that has moved is replaced at the next `#update`, which an event brings about.
      return this.#held !== null || slot === undefined || (slot.assignment === assignment && slot.wait !== null);
    });
    subscription.pausePartitions(new Set(unready.map(([partition]) => partition)));
  }

  #load(slots: readonly Slot[]): void {
    const options = this.#restoring;
    if (options === null) {
      for (const slot of slots)
        slot.copy = this.#host?.empty(slot.partition) ?? new PartitionCopy(slot.partition, null, this.#options);
      return;
    }
    const restores = slots.map((slot) => this.#restoreOf(slot));
    this.#track(this.#dropped.then(() => restoreAll(restores, { ...options, host: this.#host })));
  }

  #restoreOf(slot: Slot): Restore {
    const nowMs = this.#options.seams.clock.elapsedMs();
    let onEnd = (): void => {};
    const restore = this.#newRestore(slot.partition, nowMs);
    restore.onEnd = (copy) => {
      slot.copy = copy;
      slot.restore = null;
      this.#onRestored(copy);
      onEnd();
    };
    slot.restore = restore;
    this.#setWait(slot, new Promise((resolve) => (onEnd = resolve)));
    return restore;
  }

  #newRestore(partition: number, nowMs: number): Restore {
    const restore = new Restore(partition, nowMs);
    const fault = this.#faults.get(partition);
    if (fault !== undefined && nowMs - fault.atMs < FAULTS_MS) Object.assign(restore, fault.plan);
    return restore;
  }

  #onRestored(copy: LoadedCopy | null): void {
    if (copy?.hasUnsaved) this.#checkpoints?.saveSoon();
    if (copy?.problem == null || this.#hasWarned) return;
    this.#hasWarned = true;
    this.#options.seams.log.warn(copy.problem);
  }

  #onFault(slot: Slot, failure: Error): void {
    const { log, clock } = this.#options.seams;
    if (failure instanceof InvariantViolation) {
      reportToTests(failure);
      log.warn('Threadkeeper has found a bug in itself. Please report it', failure.stack);
    }
    const atMs = clock.elapsedMs();
    const next = this.#newRestore(slot.partition, atMs);
    next.onFault(failure);
    if (next.repair === 'reopen')
      log.warn(`the copy of its operators' state is opened again, after a read error: ${failure.message}`);
    this.#faults.set(slot.partition, { plan: { repair: next.repair, reason: next.reason }, atMs });
    this.#drop(slot);
  }

  /** The next state of the partition has to see the commits that are still on their way. */
  #drop({ partition, copy }: Slot): void {
    const checkpoints = this.#checkpoints;
    this.#slots.delete(partition);
    if (copy === null) return;
    const close = async (): Promise<void> => {
      await checkpoints?.untilSettled(this.#closing.signal).catch(() => {}); // closed
      await copy.save();
      await copy.close();
    };
    this.#dropped = Promise.all([this.#dropped, close()]).then(() => {});
  }

  async #waitForRoom(slot: Slot, full: Error): Promise<void> {
    const { seams } = this.#options;
    const { copy, partition } = slot;
    if (copy === null || this.#restoring === null) return;
    const problem = `partition ${partition} waits, because ${full.message}. Besides, ${copy.problem}`;
    if (slot.outage === null) seams.log.warn(problem);
    slot.outage = { problem, count: (slot.outage?.count ?? 0) + 1 };
    await pauseAfter(slot.outage.count, seams, this.#closing.signal).catch(() => {}); // closed
    if (this.#closing.signal.aborted) return;
    copy.forget(full);
    if (copy.hasStore) return await copy.save();
    const store = await openCopy(new Restore(partition, 0), this.#restoring);
    if (store === null || typeof store === 'string') return;
    await store.close().catch(() => {}); // the restore opens it again
    slot.isFenced = true;
  }

  #track(work: Promise<void>): void {
    this.#busy.add(work);
    void work.then(() => this.#busy.delete(work));
  }

  /** The changes of the running batch, for the change log. */
  changesOf(states: Iterable<PartitionState>): LoggedChanges {
    return this.#checkpoints?.changesOf(states) ?? NO_CHANGES;
  }

  /** Ends the running batch. The next one builds on it. */
  stage(states: readonly PartitionState[], changes: LoggedChanges): StagedTables {
    const slots = states.flatMap(({ partition }) => this.#slots.get(partition) ?? []);
    const onSettled = this.#checkpoints?.onStaged(
      slots.flatMap(({ copy }) => copy ?? []),
      changes,
    );
    for (const state of states) state.seal();
    return {
      committed: () => {
        for (const state of states) state.commit();
        for (const slot of slots) if (slot.wait === null && slot.copy?.failure === null) slot.outage = null;
        onSettled?.(true);
      },
      aborted: (why) => {
        for (const state of states) state.rollback();
        // Another member may have changed these states, even if the partitions are back here by now.
        for (const slot of why === 'fenced' ? slots : []) {
          slot.isFenced = true;
          if (slot.copy !== null) slot.copy.mayLackCommit = true;
        }
        onSettled?.(false);
      },
    };
  }

  /** Null if all partitions are ready. */
  get restoring(): RestoreStatus | null {
    const slots = [...this.#slots.values()];
    const restores = slots.flatMap(({ restore }) => restore ?? []);
    const problem =
      this.heldBecause ?? slots.map(({ restore, outage }) => restore?.problem ?? outage?.problem).find(Boolean) ?? null;
    if (this.#restoring === null || (restores.length === 0 && problem === null)) return null;
    const nowMs = this.#options.seams.clock.elapsedMs();
    return {
      detail: problem ?? describeRestores(restores, this.#restoring.topic.name),
      problem,
      forMs: nowMs - Math.min(nowMs, ...restores.map(({ sinceMs }) => sinceMs)),
      isRebuild: restores.some(({ reason }) => reason !== null),
      isComplete: restores.length === slots.length,
    };
  }

  /** Null unless its tables that cannot leave memory near the heap's limit. */
  get largeState(): LargeState | null {
    return this.#host?.largeState ?? largeStateOf(this.#ownCopies, { hasLog: this.#options.store !== null });
  }

  /** Removes the bytes of deleted entries from the copies that are open. @throws Error if they may still be there */
  async purge(): Promise<void> {
    await Promise.all([this.#dropped, ...this.#busy]);
    for (const copy of this.#copies) await copy.purge();
    await Promise.all([this.#dropped, ...this.#busy]);
  }

  /**
   * Saves and closes the copies. State without a change log stays. Never rejects. Idempotent.
   * @param saves  false if the tables cannot be trusted
   */
  close({ saves }: { readonly saves: boolean }): Promise<void> {
    this.#options.host?.onClosing();
    if (this.#checkpoints !== null) this.#closed ??= this.#close(this.#checkpoints, saves);
    return this.#closed ?? Promise.resolve();
  }

  /** Its runner has ended. In a reload, the next one may `takeOver` the state that has no change log. */
  async release(): Promise<void> {
    await this.close({ saves: true });
    for (const copy of this.#ownCopies) tableMemory.leave(copy);
  }

  takeOver(): this {
    for (const copy of this.#ownCopies) tableMemory.join(copy);
    return this;
  }

  async #close(checkpoints: Checkpoints, saves: boolean): Promise<void> {
    this.#closing.abort(new Error('the pipeline was closed'));
    this.#stopListening();
    this.#options.subscription.pausePartitions(new Set());
    await Promise.all([this.#dropped, ...this.#busy]);
    await checkpoints.close({ saves });
    for (const copy of this.#copies) await copy.close();
  }
}
