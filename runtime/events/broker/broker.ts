/**
 * The owner of partitions on a replica's thread, as a broker of Kafka's protocol: appends, syncs and reads for all kinds of clients.
 *
 *     the event log (bus), Kafka clients (sockets) ─▶ handlers ─▶ PartitionLog ─▶ one sync for all that came together ─▶ answers
 *
 * It does not decide about ownership: the event log on the main thread opens and closes partitions here, with epochs that it has
 * committed. After a failed sync, it is unknown what is on the disk: the log refuses batches, clients get KAFKA_STORAGE_ERROR, and
 * the partition has to be opened again, with the next epoch.
 *
 * In this folder, a *home* is one open partition on its owner's thread: its log, and the requests that wait for it.
 */

import { type EraseRule, recordSelector } from '../../../core/events/erase/erased-records.ts';
import type { RequestOf } from '../../../core/events/kafka/api.ts';
import type { apis } from '../../../core/events/kafka/apis.ts';
import { JOURNAL_FOLDER } from '../../../core/events/log/journal-record.ts';
import { checkName } from '../../../core/events/topics/names.ts';
import type { TopicSettings } from '../../../core/events/topics/topic-settings.ts';
import type { FileSystem } from '../../kit/files/file-system.ts';
import { periodicChecks } from '../../kit/periodic-checks.ts';
import type { ApiHandlers, ServeRequest } from '../shared/api-handlers.ts';
import type { ErasedRecords } from '../storage/partition/erase-pass.ts';
import { settled } from '../storage/partition/group-sync.ts';
import { PartitionLog } from '../storage/partition/partition-log.ts';
import { segmentSettingsOf } from '../storage/partition/segment-settings.ts';
import { WrittenPartitions } from '../storage/partition/written-partitions.ts';
import { MissingPartitionError } from '../storage/segments/errors.ts';
import { appendRecords } from './append.ts';
import { CleaningRounds } from './cleaning-rounds.ts';
import { fetchRecords } from './fetch.ts';
import { Journal } from './journal.ts';
import { offsetHandlers } from './offset-handlers.ts';
import { type HomeOptions, PartitionHome } from './partition-home.ts';
import { ReadAhead } from './read-ahead.ts';
import { SyncRounds } from './sync-rounds.ts';
import { gated, type JoiningBatch } from './transaction-gate.ts';

const CLEAN_EVERY_MS = 1000;

export interface BrokerOptions {
  /** Holds a folder for each topic, with one for each partition. */
  readonly directory: string;
  readonly files: FileSystem;
  /** Milliseconds since 1970. */
  readonly nowMs: () => number;
  readonly warn: (text: string) => void;
  /** See `JournalOptions.name`. Default: no journal. */
  readonly journal?: string;
}

export interface OpenRequest {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly epoch: number;
  /** See `PartitionOwner`. */
  readonly highWater: number | null;
  /** See `PartitionLogOptions`. */
  readonly firstOffset?: number | undefined;
  readonly settings: TopicSettings;
  /** Why Kafka clients may not write to it. Default: they may. */
  readonly refusal?: string | null;
}

export interface EraseRequest {
  readonly rule: EraseRule;
  /** Records from this offset on stay. */
  readonly before: number;
  readonly isDryRun: boolean;
}

export class Broker {
  readonly #options: BrokerOptions;
  readonly #homes = new Map<string, PartitionHome>();
  readonly #topicNames = new Map<string, string>();
  readonly #onFailed: (error: unknown) => void;
  readonly #journal: Journal | null;
  readonly #rounds: SyncRounds;
  readonly #written: WrittenPartitions;
  readonly #ahead = new ReadAhead();
  readonly #stopCleaning: () => void;
  readonly #cleaning = new CleaningRounds<PartitionHome>({
    clean: (home) => this.#cleanStep(home),
    onFailure: ({ topic, partition }, error) =>
      this.#options.warn(`${topic}/${partition} could not be cleaned: ${String(error)}`),
  });
  #isClosed = false;

  /** @param onFailed  its journal has to be replayed: ends this owner at once */
  constructor(options: BrokerOptions, onFailed: (error: unknown) => void) {
    const { journal: name, files, warn } = options;
    const directory = `${options.directory}/${JOURNAL_FOLDER}`;
    this.#options = options;
    this.#onFailed = (error) => {
      this.#isClosed = true;
      this.#journal?.keep();
      onFailed(error);
    };
    this.#journal = name === undefined ? null : new Journal({ directory, name, files, warn, onFailed: this.#onFailed });
    this.#rounds = new SyncRounds(this.#journal);
    this.#written = new WrittenPartitions(files, options.directory);
    this.#stopCleaning = periodicChecks.add(CLEAN_EVERY_MS, () => this.#clean());
  }

  /** The partitions that are open. */
  get homes(): readonly PartitionHome[] {
    return [...this.#homes.values()];
  }

  /**
   * Answers the requests that concern partitions of this owner.
   * @param from  batches of clients are checked; those of the runtime's own writer are valid
   * @param ask   asks the controller about transactions of clients
   */
  handlersFor(from: 'client' | 'runtime', ask: ServeRequest | null = null): ApiHandlers {
    const find = (topic: string, partition: number): PartitionHome | null => {
      const home = this.#find(topic, partition);
      if (from === 'runtime') home?.news.onAsked();
      return home;
    };
    const nameOf = (topicId: string): string | null => this.#topicNames.get(topicId) ?? null;
    const place = {
      find,
      nameOf,
      rounds: this.#rounds,
      ahead: this.#ahead,
      from,
      homes: () => this.homes,
    };
    const produce = (request: RequestOf<typeof apis.produce>) => {
      periodicChecks.noteWork();
      return appendRecords(request, place);
    };
    const isClosed = ({ topic, partition, producerId }: JoiningBatch): boolean =>
      this.#find(topic, partition)?.log.hasOpenTransaction(producerId) === false;
    return {
      produce: ask === null ? produce : gated(produce, { ask, isClosed }),
      fetch: (request, { context }) => {
        periodicChecks.noteWork();
        return fetchRecords(place, request, context.signal);
      },
      ...offsetHandlers(place, this.#options),
    };
  }

  /** Takes a partition over. @throws a system error, or an error of `PartitionLog.open` */
  async open(request: OpenRequest, onMoved: HomeOptions['onMoved']): Promise<PartitionHome> {
    const { topic, topicId, partition, epoch, highWater, settings } = request;
    const { directory, files, nowMs, warn } = this.#options;
    const before = this.#find(topic, partition);
    if (before !== null) await this.close(before);
    // If that has failed, the journal must be replayed first.
    if (this.#isClosed) throw new Error('the owner is closing');
    const missing = this.#written.findMissing(request);
    if (missing !== null) throw new MissingPartitionError(missing);
    const segmentSettings = segmentSettingsOf(settings);
    const log = await PartitionLog.open({
      directory: `${directory}/${topic}/${partition}`,
      epoch,
      topicId,
      firstOffset: request.firstOffset,
      settings: segmentSettings,
      files,
      nowMs,
      warn,
      onJournalNeeded: this.#onFailed,
      version1: highWater === null ? null : { highWater },
    });
    if (this.#isClosed) {
      await log.close();
      throw new Error('the owner is closing');
    }
    const home = new PartitionHome({
      topic,
      topicId,
      partition,
      epoch,
      log,
      refusal: request.refusal ?? null,
      waitsForDisk: segmentSettings.forceSync,
      onMoved,
    });
    this.#homes.set(keyOf(topic, partition), home);
    this.#topicNames.set(topicId, topic);
    this.#noteFirstRecord(home);
    return home;
  }

  #noteFirstRecord(home: PartitionHome): void {
    const note = (): void => {
      if (home.log.durableOffset === 0) return;
      stop();
      this.#written.note(home);
    };
    const stop = home.watch(note);
    note();
  }

  /** Syncs and answers everything that was appended, and closes the files. */
  async close(home: PartitionHome): Promise<void> {
    const key = keyOf(home.topic, home.partition);
    if (this.#homes.get(key) === home) this.#homes.delete(key);
    if (home.isClosed) return;
    await this.#rounds.syncNow(home);
    home.close();
    await home.log.close();
  }

  /** Forgets the batches that it has in memory, which would hide damage in their files. */
  uncache(home: PartitionHome): void {
    home.log.uncache();
    this.#ahead.forget(home);
  }

  /** See `PartitionLog.erase`. It also empties the journal, which has copies of recent batches. */
  async erase(home: PartitionHome, { rule, before, isDryRun }: EraseRequest): Promise<ErasedRecords | null> {
    const keys = new Set<string>();
    const erased = await home.log.erase({ isErased: recordSelector(rule, home, keys), before, isDryRun });
    this.#ahead.forget(home);
    if (!isDryRun) await this.#journal?.empty();
    return erased && { ...erased, keys: [...keys] };
  }

  /** Closes all files of a topic. */
  async forget(topic: string): Promise<void> {
    const theirs = [...this.#homes.values()].filter((home) => home.topic === topic);
    for (const { topicId } of theirs) this.#topicNames.delete(topicId);
    await Promise.all(theirs.map((home) => this.close(home)));
    // A replay must not put its batches into a new topic of this name.
    await this.#journal?.empty();
  }

  /** Removes the files of a topic, also those of earlier owners. They must not be open. */
  async remove(topic: string): Promise<void> {
    const { directory, files } = this.#options;
    await this.#written.forget(checkName('topic', topic));
    if (!files.exists(`${directory}/${topic}`)) return;
    await settled((done) => files.removeTree(`${directory}/${topic}`, done));
    // The parent is synced too: after a power failure, the files could come back, and appear in a new topic of this name.
    await settled((done) => files.syncDirectory(directory, done));
  }

  /** Syncs everything that was appended, and closes all files. Idempotent. */
  async closeAll(): Promise<void> {
    this.#isClosed = true;
    this.#stopCleaning();
    this.#cleaning.stop();
    await Promise.all([...this.#homes.values()].map((home) => this.close(home)));
    await this.#journal?.empty();
  }

  /** Ends without closing anything, like a killed thread. */
  abandon(): void {
    this.#isClosed = true;
    this.#stopCleaning();
    this.#cleaning.stop();
    this.#homes.clear();
    this.#journal?.keep();
  }

  #find(topic: string, partition: number): PartitionHome | null {
    return this.#homes.get(keyOf(topic, partition)) ?? null;
  }

  #clean(): void {
    this.#ahead.dropUnused();
    this.#journal?.tick();
    this.#cleaning.begin(this.#homes.values());
  }

  /** @returns whether the partition has more to clean */
  #cleanStep(home: PartitionHome): boolean {
    // It may have been closed while it waited for its turn.
    if (this.#find(home.topic, home.partition) !== home) return false;
    const { hasMore, compactedBytes } = home.log.clean();
    if (compactedBytes > 0) this.#ahead.forget(home);
    home.onSynced();
    return hasMore;
  }
}

function keyOf(topic: string, partition: number): string {
  return `${topic}/${partition}`;
}
