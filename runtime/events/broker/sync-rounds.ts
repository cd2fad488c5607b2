/**
 * Syncs the partitions of one thread in rounds: one sync of the journal for those with few new bytes, and one for each of the others, all
 * at the same time. Batches that come during a round wait for the next one. A round is answered as a whole: the disk syncs its files
 * together, and separate answers would each wake up the thread that waits for them.
 */

import { asError } from '../../../core/kit/errors.ts';
import { PartitionLog } from '../storage/partition/partition-log.ts';
import type { Journal, JournaledPartition, Piece } from './journal.ts';

/** The part of a partition that its syncs need. */
export interface SyncedPartition extends JournaledPartition {
  /** Whether a sync takes time. */
  readonly waitsForDisk: boolean;
  /** Called after each sync, before the answers. Must not throw. */
  onSynced(): void;
}

type OnSynced = (failure: Error | null) => void;

export class SyncRounds {
  readonly #journal: Journal | null;
  /** The partitions of the next round, with the answers that wait for it. */
  #touched = new Map<SyncedPartition, OnSynced[]>();
  #isSyncing = false;
  #isScheduled = false;

  constructor(journal: Journal | null) {
    this.#journal = journal;
  }

  /** Calls back once everything that was appended so far is durable, or with the error of a failed sync. */
  afterSync(partition: SyncedPartition, answer: OnSynced): void {
    if (!partition.waitsForDisk) return void syncOne(partition, [answer]);
    const waiting = this.#touched.get(partition);
    if (waiting === undefined) this.#touched.set(partition, [answer]);
    else waiting.push(answer);
    if (this.#isScheduled || this.#isSyncing) return;
    this.#isScheduled = true;
    // Other requests that have arrived together with this one are appended first.
    queueMicrotask(() => {
      this.#isScheduled = false;
      void this.#run();
    });
  }

  /** For a partition that is about to be closed: does not wait for a round. */
  async syncNow(partition: SyncedPartition): Promise<void> {
    const waiting = this.#touched.get(partition) ?? [];
    this.#touched.delete(partition);
    await syncOne(partition, waiting);
  }

  async #run(): Promise<void> {
    this.#isSyncing = true;
    while (this.#touched.size > 0) {
      const round = this.#touched;
      this.#touched = new Map();
      const failures = await this.#sync([...round.keys()]);
      for (const [partition, waiting] of round) answerAll(partition, waiting, failures.get(partition.log) ?? null);
    }
    this.#isSyncing = false;
  }

  /** Never rejects. @returns the errors of those that failed */
  async #sync(round: readonly SyncedPartition[]): Promise<ReadonlyMap<PartitionLog, Error>> {
    const failures = new Map<PartitionLog, Error>();
    if (round.length > 1) PartitionLog.syncNames(round);
    const pieces = this.#journal?.choose(round) ?? [];
    const inJournal = new Set(pieces.map(({ log }) => log));
    const where = round.length > 1 ? 'pool' : undefined;
    const others = round
      .filter(({ log }) => !inJournal.has(log))
      .map(({ log }) => log.sync(where).catch((error: unknown) => failures.set(log, asError(error))));
    if (pieces.length > 0 && (await this.#journal?.write(pieces)) !== true) {
      await Promise.allSettled(pieces.map(({ log }) => log.flush()));
    }
    markDurable(pieces, failures);
    await Promise.all(others);
    return failures;
  }
}

/** A log whose flush has failed gives its error here. */
function markDurable(pieces: readonly Piece[], failures: Map<PartitionLog, Error>): void {
  for (const piece of pieces) {
    try {
      piece.log.journaled(piece);
    } catch (error) {
      failures.set(piece.log, asError(error));
    }
  }
}

/** Never rejects. */
function syncOne(partition: SyncedPartition, waiting: readonly OnSynced[]): Promise<void> {
  return partition.log.sync().then(
    () => answerAll(partition, waiting, null),
    (error: unknown) => answerAll(partition, waiting, asError(error)),
  );
}

function answerAll(partition: SyncedPartition, waiting: readonly OnSynced[], failure: Error | null): void {
  if (failure === null) partition.onSynced();
  for (const answer of waiting) answer(failure);
}
