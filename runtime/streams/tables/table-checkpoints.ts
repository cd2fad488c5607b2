/**
 * Follows a pipeline's commits, and saves the copies of its tables a few seconds after one, with a new position (E570).
 *
 *     find where the change log ends ─▶ wait for the commits on their way ─▶ save each copy with that position
 *
 * The tables then have all of this process's changes before that end. Where processes share the log, the mirror reads up to it, and a
 * partition with a change by another process keeps its old position. In a split log, a copy moves only if this process has written the
 * last change in its partition: nobody else can have written before that without fencing it.
 */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { EntryText } from '../../../core/events/envelope/short-entry.ts';
import { type ChangedTable, countChanges, JoinedChanges } from '../../../core/events/operators/joined-changes.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { readStateEvent } from '../../../core/events/operators/state-log.ts';
import { problemOfEntry } from '../../../core/events/operators/state-values.ts';
import { anchorOf, type StorePosition, TAIL_OFFSETS } from '../../../core/events/state/store-trust.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import { type Seams, systemTimer } from '../../events/shared/seams.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { BatchChanges } from '../../pipelines/base/handler/outcome.ts';
import type { PipelineStore } from '../../pipelines/base/state/pipeline-store.ts';
import type { OwnWrite } from '../../pipelines/base/topics/topics.ts';
import type { LoadedCopy, TablesOptions } from './partition-copy.ts';
import { type RewritePage, Rewrites } from './table-rewrites.ts';

/** After a kill, a start reads this much of the log again, and what was written during the last save. */
const SAVE_MS = 4000;
/** How long a stop waits for the end of the log. Without it, the next start reads more. */
const CLOSE_MS = 1000;

/** What one batch writes to the change log. */
export interface LoggedChanges extends BatchChanges {
  /** Live entries that are among them. */
  readonly page: RewritePage | null;
}

/** What a transaction writes for one partition. */
interface Written {
  readonly records: number;
  /** The number of the last one. */
  readonly last: number;
}

type LogEnd = Pick<StorePosition, 'anchor' | 'next'>;

interface CheckpointsOptions {
  readonly store: PipelineStore;
  /** Those that are loaded. */
  readonly copies: () => readonly LoadedCopy[];
  readonly tables: TablesOptions;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class Checkpoints {
  readonly #options: CheckpointsOptions;
  readonly #queue = new SerialQueue();
  /** Our events have this prefix and a number as their id. */
  readonly #idPrefix: string;
  /** The highest number that was given out, is committed, and is known to be before the end that was found last. */
  readonly #numbers = { given: 0, committed: 0, read: 0 };
  readonly #batches = { staged: 0, settled: 0 };
  /** By batch: what its transaction writes for each partition. */
  readonly #written = new WeakMap<BatchChanges, Map<number, Written>>();
  #waiting: (() => void)[] = [];
  /** By partition, the last change that the mirror has seen from somebody else. */
  readonly #foreignOffsets = new Map<number, number>();
  readonly #rewrites: Rewrites;
  #stopTimer: (() => void) | null = null;

  constructor(options: CheckpointsOptions) {
    const { random, clock } = options.seams;
    this.#options = options;
    this.#rewrites = new Rewrites({ ...options, topic: options.store.topic });
    this.#idPrefix = `${Math.floor(random() * 2 ** 48).toString(36)}${Math.floor(clock.now()).toString(36)}.`;
    options.store.mirror.onEvent = this.#onEvent;
  }

  changesOf(states: Iterable<PartitionState>): LoggedChanges {
    const all = [...states];
    const tables = all.flatMap((state) => state.changedTables());
    const page = this.#rewrites.pageOf(all, this.#options.store.topic.batchMax - countChanges(tables));
    return { tables: page === null ? tables : [...tables, ...tablesOf(page)], log: this, page };
  }

  /** For the batches of one transaction. If that is refused and halved, each half asks again. */
  recordsOf(batches: readonly BatchChanges[], joined = joinedOf(batches)): OwnWrite {
    const { store, tables } = this.#options;
    const ids = { prefix: this.#idPrefix, first: this.#numbers.given + 1 };
    const byPartition = new Map<number, Written>();
    for (const batch of batches) {
      if (tables.guardsValues) refuseChangedValues(batch.tables);
      this.#written.set(batch, byPartition);
    }
    for (const [partition, size] of joined.sizes()) {
      if (size === 0) continue;
      this.#numbers.given += size;
      const records = size + (byPartition.get(partition)?.records ?? 0);
      byPartition.set(partition, { records, last: this.#numbers.given });
    }
    // Only a stream has raised the format, so only its entries may be short.
    return { topic: store.topic.name, build: (stamp) => joined.records(tables.hasParts ? null : stamp, ids) };
  }

  /** A batch is on its way to its commit. @returns what to call once it is committed or refused */
  onStaged(copies: readonly LoadedCopy[], changes: LoggedChanges): (isCommitted: boolean) => void {
    const onRewritten = this.#rewrites.onStaged(changes.page);
    this.#batches.staged += 1;
    return (isCommitted) => {
      if (isCommitted) for (const copy of copies) this.#onCommitted(copy, this.#written.get(changes));
      onRewritten(isCommitted);
      this.#batches.settled += 1;
      for (const wake of this.#waiting.splice(0)) wake();
    };
  }

  /** The batches of a transaction are committed in one go, so the first that has a partition reports all of its records. */
  #onCommitted(copy: LoadedCopy, unreported: Map<number, Written> | undefined): void {
    const { partition } = copy.state;
    const written = unreported?.get(partition);
    if (written === undefined) return;
    unreported?.delete(partition);
    this.#numbers.committed = Math.max(this.#numbers.committed, written.last);
    copy.onCommitted(this.#idPrefix + written.last);
    this.#rewrites.onWritten(copy, written.records);
    this.saveSoon();
  }

  /** Resolves once the batches that are on their way are committed or refused. @throws the signal's reason */
  async untilSettled(signal: AbortSignal): Promise<void> {
    const { staged } = this.#batches;
    while (this.#batches.settled < staged)
      await raceAbort(new Promise<void>((resolve) => this.#waiting.push(resolve)), signal);
  }

  saveSoon(): void {
    const { seams, signal, copies } = this.#options;
    if (this.#stopTimer !== null || signal.aborted || !copies().some(({ hasStore }) => hasStore)) return;
    this.#stopTimer = (seams.startTimer ?? systemTimer)(SAVE_MS, () => {
      this.#stopTimer = null;
      if (this.#queue.size < 2) void this.#queue.run(() => this.#save(signal));
    });
  }

  /** Saves for the last time. Call it after the signal is aborted. Never rejects. */
  async close({ saves }: { readonly saves: boolean }): Promise<void> {
    const { mirror } = this.#options.store;
    this.#stopTimer?.();
    await this.#queue.settled();
    const late = new AbortController();
    const isSettled = this.#batches.settled === this.#batches.staged;
    // A commit that is on its way never reports back.
    if (!isSettled) late.abort();
    const stopTimer = systemTimer(CLOSE_MS, () => late.abort());
    if (saves) await this.#save(late.signal);
    stopTimer();
    if (mirror.onEvent === this.#onEvent) mirror.onEvent = null;
  }

  async #save(signal: AbortSignal): Promise<void> {
    const { copies, store } = this.#options;
    const before = copies().filter(({ hasStore }) => hasStore);
    if (before.length === 0) return;
    // The pipeline reports a topic that cannot be read. A copy is right with its old position too.
    if (store.topic.hasOffsets) await this.#moveAll(before, signal).catch(() => this.saveSoon());
    for (const copy of before) await copy.save();
    if (before.some(({ problem }) => problem !== null)) this.saveSoon();
  }

  async #moveAll(copies: readonly LoadedCopy[], signal: AbortSignal): Promise<void> {
    const { changeLog } = this.#options.store.topic;
    const partitions = copies.map(({ state }) => state.partition);
    // The log may have been split since they were loaded.
    const mayHaveMoved = changeLog?.isSplit === true && copies.some(({ logPartition }) => logPartition === 0);
    const logPartitions = mayHaveMoved
      ? await changeLog.logPartitionsOf(partitions, signal)
      : copies.map(({ logPartition }) => logPartition);
    const sharing = copies.filter((_, at) => logPartitions[at] === 0);
    const alone = copies.map((copy, at) => this.#moveAlone(copy, logPartitions[at] ?? 0, signal));
    const moves = [...alone, this.#moveToEnd(sharing, signal)];
    // If one fails, the save still has to wait for the others.
    await raceAbort(Promise.allSettled(moves), signal);
    await Promise.all(moves);
  }

  async #moveAlone(copy: LoadedCopy, logPartition: number, signal: AbortSignal): Promise<void> {
    if (logPartition === 0 || copy.reached?.unreadId == null) return;
    const atMs = this.#options.seams.clock.now();
    const { anchor, next } = await this.#readTail(logPartition, signal);
    const read = this.#numberOf(anchor?.id ?? '');
    await this.untilSettled(signal);
    signal.throwIfAborted();
    const { reached } = copy;
    if (
      read === 0 ||
      reached === null ||
      copy.mayLackCommit ||
      (copy.logPartition === logPartition && next < reached.next)
    )
      return;
    const unreadId = this.#numberOf(reached.unreadId ?? '') > read ? reached.unreadId : null;
    copy.moveTo({ ...reached, home: logPartition, anchor, next, atMs, unreadId });
  }

  async #moveToEnd(before: readonly LoadedCopy[], signal: AbortSignal): Promise<void> {
    const { copies, seams } = this.#options;
    const [numbers, atMs] = [this.#numbers, seams.clock.now()];
    const { committed } = numbers;
    signal.throwIfAborted();
    const end = await raceAbort(this.#findEnd(signal), signal);
    const read = Math.max(committed, numbers.read);
    await this.untilSettled(signal);
    for (const copy of copies()) {
      const { reached, state } = copy;
      if (reached === null || copy.mayLackCommit || !before.includes(copy) || end.next < reached.next) continue;
      if ((this.#foreignOffsets.get(state.partition) ?? -1) >= reached.next) continue;
      const unreadId = this.#numberOf(reached.unreadId ?? '') > read ? reached.unreadId : null;
      copy.moveTo({ ...reached, anchor: end.anchor ?? reached.anchor, next: end.next, atMs, unreadId });
    }
  }

  /** A mirror that has the topic needs the new position too. On a broker it would read the whole topic at the next start. */
  async #findEnd(signal: AbortSignal): Promise<LogEnd> {
    const { topic, mirror, isShared } = this.#options.store;
    if (isShared || topic.isExternal) await topic.own.create();
    return topic.own.current === null ? await this.#readTail(0, signal) : await mirror.saveAtEnd();
  }

  async #readTail(partition: number, signal: AbortSignal): Promise<LogEnd> {
    const start = { offset: -TAIL_OFFSETS, isTakeover: false, partition };
    let end: LogEnd = { anchor: null, next: 0 };
    for await (const { events, next } of this.#options.store.topic.scanChanges(start, signal)) {
      if (partition === 0) for (const { offset, event } of events) this.#onEvent(offset, event);
      end = { anchor: anchorOf(events.at(-1)) ?? end.anchor, next };
    }
    return end;
  }

  readonly #onEvent = (offset: number, event: CloudEvent): void => {
    const number = this.#numberOf(event.id);
    this.#numbers.read = Math.max(this.#numbers.read, number);
    const change = number > 0 ? null : readStateEvent(event);
    if (change === null) return;
    this.#foreignOffsets.set(change.partition, Math.max(offset, this.#foreignOffsets.get(change.partition) ?? -1));
  };

  /** 0 for an id that is not ours. */
  #numberOf(id: string): number {
    return id.startsWith(this.#idPrefix) ? Number(id.slice(this.#idPrefix.length)) : 0;
  }
}

function joinedOf(batches: readonly BatchChanges[]): JoinedChanges {
  const joined = new JoinedChanges();
  for (const { tables } of batches) joined.add(tables);
  return joined;
}

function tablesOf({ state: { partition }, entries }: RewritePage): readonly ChangedTable[] {
  return Array.from(new Set(entries.map(({ operator }) => operator)), (operator) => ({
    partition,
    operator,
    changes: entries.filter((one) => one.operator === operator),
  }));
}

/**
 * Only the commit sees all that a user's operator has stored, also in place, and once for each batch. Its refusal finds the event.
 * @throws TypeError for a value that would be another after a restart
 */
function refuseChangedValues(tables: readonly ChangedTable[]): void {
  for (const { operator, changes } of tables)
    for (const { key, value } of changes) {
      const problem = value instanceof EntryText ? value.problem : problemOfEntry(operator, key, value);
      if (problem === null) continue;
      const advice =
        'State has to be plain JSON: store a list for a Set, an object for a Map or an instance, and a number for a Date';
      throw Object.assign(new TypeError(`${problem}. ${advice}`), { retryable: false });
    }
}
