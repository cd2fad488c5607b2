/**
 * Loads the tables of partitions: opens their copies, and reads what those lack from the change log.
 *
 * In a split change log, each has its own partition, and begins where the live entries were last written (E574). Otherwise copies at the
 * same position share one read, and reads run side by side. So a partition whose copy has to be rebuilt holds up no
 * other. A failed attempt is repeated for as long as the pipeline lives, because waiting is better than working with a part of the state.
 */

import { type LoggedChange, readStateEvent, removalNotice } from '../../../core/events/operators/state-log.ts';
import { StateFullError } from '../../../core/events/operators/state-table.ts';
import {
  anchorOf,
  findingsAfter,
  firstUnreadOf,
  NEW_STORE,
  NO_FINDINGS,
  progressOf,
  reasonToRebuild,
  startOffsetOf,
  type TopicFindings,
  type TopicRead,
} from '../../../core/events/state/store-trust.ts';
import { type OrderedStore, StoreDamageError, StoreReadError } from '../../../core/events/store/ordered-store.ts';
import { asError, messageOf } from '../../../core/kit/errors.ts';
import type { ScannedChunk } from '../../events/shared/scanned-chunk.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { pauseAfter, retry } from '../../kit/retry.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import type { StateTopic } from '../../pipelines/base/state/state-topic.ts';
import {
  canContinue,
  isFaultOfStore,
  type LoadedCopy,
  type LogPlace,
  PartitionCopy,
  removedIn,
  type TablesOptions,
} from './partition-copy.ts';
import { type CopyPlan, type TableHost, ThreadLostError } from './table-host.ts';
import { tableMemory } from './table-memory.ts';

const PROGRESS_MS = 5000;
const WHOLE_LOG: LogPlace = { logPartition: 0, offset: 0 };

export interface RestoreOptions extends TablesOptions {
  /** The pipeline's stored name. */
  readonly pipeline: string;
  readonly topic: StateTopic;
  /** Where the stores of all pipelines are. Null: in memory. */
  readonly directory: string | null;
  readonly signal: AbortSignal;
  /** Default: the tables are on this thread. */
  readonly host?: TableHost | undefined;
}

/** One partition that is being loaded. */
export class Restore {
  readonly partition: number;
  readonly sinceMs: number;
  /** From 0 to 1. */
  share = 0;
  /** Why its copy is rebuilt, if it is. */
  reason: string | null = null;
  /** Why the last attempt has failed. */
  problem: string | null = null;
  /** What its store needs at the next attempt. After a fault, a rebuild follows a second one, and memory alone a third. */
  repair: CopyPlan['repair'] = 'none';
  /** The operators whose entries its copy had, and that the pipeline no longer has. */
  removed: readonly string[] = [];
  /** Gets null if the pipeline has closed. */
  onEnd: (copy: LoadedCopy | null) => void = () => {};

  constructor(partition: number, sinceMs: number) {
    this.partition = partition;
    this.sinceMs = sinceMs;
  }

  onFault(error: Error): void {
    const isFirstReadError = error instanceof StoreReadError && this.repair === 'none';
    this.repair = isFirstReadError ? 'reopen' : ['clear', 'avoid'].includes(this.repair) ? 'avoid' : 'clear';
    if (!isFirstReadError) this.reason = error.message;
  }
}

/** Says what is restored, and how far it is. */
export function describeRestores(restores: readonly Restore[], topic: string): string {
  const partitions = restores.map(({ partition }) => partition).sort((a, b) => a - b);
  const which = `partition${partitions.length === 1 ? '' : 's'} ${partitions.join(', ')}`;
  const percent = Math.floor(100 * Math.min(...restores.map(({ share }) => share)));
  const reason = restores.find((one) => one.reason !== null)?.reason;
  const why = reason == null ? '' : `, because its copy cannot be used: ${reason}`;
  return `it is restoring the state of its operators in ${which} from topic ${topic} (${percent} %)${why}`;
}

/** Ends each of them. Never rejects. @param failures  how many attempts have just failed */
export async function restoreAll(restores: readonly Restore[], options: RestoreOptions, failures = 0): Promise<void> {
  const { seams, signal } = options;
  if (failures > 0) await pauseAfter(failures, seams, signal).catch(() => {}); // closed
  const places = await placesOf(restores, options);
  const groups = new Map<string, Reading[]>();
  for (const [at, restore] of restores.entries()) {
    const place = places[at] ?? WHOLE_LOG;
    const host = signal.aborted ? undefined : options.host;
    const store = signal.aborted || host ? null : await openCopy(restore, options, place);
    const copy = host ? await host.open(restore, place) : new PartitionCopy(restore.partition, store, options);
    const reading = new Reading(restore, copy, place, seams.clock.now());
    const name = `${place.logPartition}/${reading.start}`;
    groups.set(name, [...(groups.get(name) ?? []), reading]);
  }
  for (const name of new Set(restores.flatMap(({ removed }) => removed))) seams.log.warn(removalNotice(name));
  const restoreGroup = async (readings: readonly Reading[]): Promise<void> => {
    await readLog(readings, options);
    const failed = readings.filter(({ error }) => error !== null);
    for (const { restore, copy, error } of readings) if (error === null) restore.onEnd(copy);
    for (const reading of failed) await giveUp(reading, options);
    const again = failed.map(({ restore }) => restore);
    if (signal.aborted) for (const restore of again) restore.onEnd(null);
    else if (again.length > 0)
      await restoreAll(again, options, again.some(({ problem }) => problem !== null) ? failures + 1 : 0);
  };
  await Promise.all([...groups.values()].map(restoreGroup));
}

/** Never rejects. @returns none if the change log cannot be split, or the pipeline has closed */
async function placesOf(restores: readonly Restore[], options: RestoreOptions): Promise<readonly LogPlace[]> {
  const { topic, stateful, seams, signal } = options;
  const { changeLog } = topic;
  if (changeLog === undefined) return [];
  const placeIn = async (logPartition: number): Promise<LogPlace> => {
    const start = logPartition === 0 ? null : await changeLog.startOf(logPartition);
    // An operator that returns finds the entries that it had before.
    const isComplete = start !== null && stateful.every((name) => start.operators.includes(name));
    return { logPartition, offset: isComplete ? start.offset : 0 };
  };
  const partitions = restores.map(({ partition }) => partition);
  const find = async () => await Promise.all((await changeLog.logPartitionsOf(partitions, signal)).map(placeIn));
  const onFailure = (error: unknown): void => {
    if (restores[0]?.problem === null)
      seams.log.warn(`cannot read topic ${topic.name} yet; retrying: ${String(error)}`);
    for (const restore of restores) restore.problem = String(error);
  };
  const attempt = () => raceAbort(find(), signal);
  return await retry(attempt, { time: seams, signal, passes: () => true, onFailure }).catch(() => []); // closed
}

/** @returns why there is no store, as a string. Null if there is to be none */
export async function openCopy(
  restore: CopyPlan,
  options: TablesOptions & Pick<RestoreOptions, 'directory' | 'pipeline'>,
  inLog: LogPlace | null = null,
): Promise<OrderedStore | string | null> {
  const { directory, pipeline } = options;
  if (directory === null) return null;
  const { openPartitionStore } = await import('../../pipelines/base/state/store-folders.ts');
  const place = { directory, pipeline, partition: restore.partition };
  let store: OrderedStore | null = null;
  try {
    if (restore.repair === 'avoid') throw new Error(`${restore.reason}`);
    store = await openPartitionStore(place, (damage) => (restore.reason = damage.message));
    restore.removed = removedIn(store, options);
    if (restore.repair === 'clear' || !canContinue(store, options, inLog)) await store.clear();
    return store;
  } catch (error) {
    await store?.close().catch(() => {}); // it is not used
    return `the state of its operators stays in memory, because its copy in ${directory} cannot be used: ${messageOf(error)}`;
  }
}

async function readLog(readings: readonly Reading[], options: RestoreOptions): Promise<void> {
  const { topic, seams, signal } = options;
  const restores = readings.map(({ restore }) => restore);
  const { start: offset = 0, copy: { logPartition = 0 } = {} } = readings[0] ?? {};
  const log = (): void => seams.log.warn(describeRestores(restores, topic.name));
  const isRebuilt = restores.some(({ reason, problem }) => reason !== null && problem === null);
  const startMs = seams.clock.elapsedMs();
  let loggedMs = startMs;
  if (isRebuilt && !signal.aborted) log();
  try {
    signal.throwIfAborted();
    for await (const chunk of topic.scanChanges({ offset, isTakeover: true, partition: logPartition }, signal)) {
      const changes = chunk.events.map(({ event }) => readStateEvent(event));
      for (const reading of readings) reading.take(chunk, changes, topic.hasOffsets);
      if (readings.every(({ error }) => error !== null)) return;
      if (seams.clock.elapsedMs() - loggedMs >= PROGRESS_MS) {
        loggedMs = seams.clock.elapsedMs();
        log();
      }
      await tableMemory.makeRoom();
      if (options.host) await Promise.all(readings.map(({ copy }) => copy.catchUp?.()));
      if (isTurnOver(seams.clock)) await takeTurn();
      signal.throwIfAborted();
    }
    if (logPartition === 0) await requireUnmoved(restores, options);
    await Promise.all(readings.map((reading) => reading.end(topic.hasOffsets)));
  } catch (error) {
    for (const reading of readings) reading.error ??= asError(error);
  }
  if ((isRebuilt || loggedMs > startMs) && readings.some(({ error }) => error === null))
    seams.log.warn(`the state of its operators is restored, after ${Math.round(seams.clock.elapsedMs() - startMs)} ms`);
}

/** A split deletes the entries in partition 0. The next attempt empties the copy, which has taken that for the truth. */
async function requireUnmoved(restores: readonly Restore[], { topic, signal }: RestoreOptions): Promise<void> {
  const partitions = restores.map(({ partition }) => partition);
  const logPartitions = (await topic.changeLog?.logPartitionsOf(partitions, signal)) ?? [];
  if (logPartitions.some((logPartition) => logPartition > 0)) throw new Error('it was split meanwhile');
}

/** Closes the copy of a failed attempt, and plans the next one. */
async function giveUp({ restore, copy, error }: Reading, { topic, seams, signal }: RestoreOptions): Promise<void> {
  // The next start continues a long restore.
  if (signal.aborted && !isFaultOfStore(error)) await copy.save();
  await copy.close();
  if (signal.aborted) return;
  if (error !== null && isFaultOfStore(error)) {
    restore.onFault(error);
    restore.problem = null;
    return;
  }
  const isFull = error instanceof StateFullError;
  const isLost = error instanceof ThreadLostError;
  const problem = isLost
    ? error.message
    : isFull
      ? [copy.problem ?? [], error.message].flat().join('; ')
      : String(error);
  if (restore.problem === null && !isLost)
    seams.log.warn(`cannot ${isFull ? 'restore from' : 'read'} topic ${topic.name} yet; retrying: ${problem}`);
  restore.problem = problem;
  if (restore.repair === 'avoid') restore.repair = 'clear';
}

/** One attempt to bring a copy to the end of the change log. */
class Reading {
  readonly restore: Restore;
  readonly copy: LoadedCopy;
  /** The offset at which the read begins. */
  readonly start: number;
  error: Error | null = null;
  readonly #read: TopicRead;
  #found = NO_FINDINGS;

  constructor(restore: Restore, copy: LoadedCopy, { logPartition, offset }: LogPlace, nowMs: number) {
    this.restore = restore;
    this.copy = copy;
    copy.firstOffset = offset;
    if (copy.logPartition !== logPartition)
      copy.moveTo({ ...NEW_STORE, home: logPartition, next: offset, atMs: nowMs });
    this.#read = { purpose: 'load', from: copy.reached ?? NEW_STORE, firstOffset: offset, nowMs, isRetry: false };
    this.start = startOffsetOf(this.#read);
  }

  /** @param changes  for each event of the chunk */
  take(chunk: ScannedChunk, changes: readonly (LoggedChange | null)[], hasOffsets: boolean): void {
    this.#attempt(() => {
      const { copy, restore } = this;
      const { events, next, end } = chunk;
      this.#found = findingsAfter(this.#found, chunk);
      this.#requireTrust(this.#found, hasOffsets);
      const { unreadId: awaited } = copy.reached ?? NEW_STORE;
      const unreadId = events.some(({ event }) => event.id === awaited) ? null : awaited;
      const [last, firstUnread] = [anchorOf(events.at(-1)), firstUnreadOf(this.#read)];
      // Before the changes: a save of only some of them has to name a record too, or it would fit any log.
      if (last !== null && last.offset >= firstUnread) copy.onCommitted(unreadId ?? last.id);
      for (const [at, { offset }] of events.entries()) {
        const change = changes[at];
        if (change?.partition === restore.partition && offset >= firstUnread) copy.state.restore(change);
      }
      const progress = progressOf(this.#read, this.#found, { last, next });
      const reached = { ...(copy.reached ?? this.#read.from), ...progress, losses: this.#found.losses };
      copy.moveTo(hasOffsets ? { ...reached, unreadId } : null);
      restore.share = (next - this.start) / Math.max(1, end - this.start);
      restore.problem = null;
    });
  }

  async end(hasOffsets: boolean): Promise<void> {
    this.#attempt(() => {
      const { reached } = this.copy;
      const hasLastCommit = reached?.unreadId == null;
      this.#requireTrust({ ...this.#found, isComplete: true, hasLastCommit }, hasOffsets);
      this.copy.moveTo(hasOffsets && reached !== null ? { ...reached, atMs: this.#read.nowMs } : null);
    });
    if (this.error === null) await this.copy.summarize?.();
    this.error ??= this.copy.failure;
  }

  #requireTrust(found: TopicFindings, hasOffsets: boolean): void {
    const hasLostOffsets = !hasOffsets && this.#read.from.next > 0;
    const reason = hasLostOffsets ? 'the topic has several partitions' : reasonToRebuild(this.#read, found);
    if (reason !== null) throw new StoreDamageError(reason);
  }

  #attempt(step: () => void): void {
    try {
      this.error ??= this.copy.failure;
      if (this.error === null) step();
    } catch (error) {
      this.error = asError(error);
    }
  }
}
