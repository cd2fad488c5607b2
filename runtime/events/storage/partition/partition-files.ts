/**
 * The small files of a partition next to its segments: its leader epochs, facts about the segments, and its producers. All can be
 * rebuilt from the segments, so a damaged one counts as missing. So does the file of accepted losses: the operator is asked again.
 *
 * They also protect against a replaced owner that does not know it yet. Each owner takes its steps in this order, so at least one of
 * them notices the other:
 * 1. A new owner first writes its epoch, and then reads the directory.
 * 2. Before it writes, an owner first leaves a sign (`removeCleanShutdown`, a new segment), and then looks for a later epoch
 *    (`checkFence`).
 */

import {
  decodeMetadata,
  encodeMetadata,
  FILE_NAMES,
  type OffsetFile,
  type OffsetFileKind,
  offsetFileName,
  parseOffsetFileName,
} from '../../../../core/events/log/partition/file-names.ts';
import { LeaderEpochs } from '../../../../core/events/log/partition/leader-epochs.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../../core/events/log/partition/producer-snapshot.ts';
import type { ProducerState } from '../../../../core/events/log/partition/producer-states.ts';
import {
  decodeCheckpoint,
  encodeCheckpoint,
  type SegmentCheckpoint,
  type SegmentFacts,
} from '../../../../core/events/log/partition/segment-checkpoint.ts';
import {
  decodeSyncedEnd,
  encodeMarkers,
  encodeSyncedEnd,
  type SyncedEnd,
} from '../../../../core/events/log/partition/synced-end.ts';
import { OffsetRanges } from '../../../../core/events/records/offset-ranges.ts';
import { type FileSystem, placeFile, readSmallFile, replaceFile, writeFully } from '../../../kit/files/file-system.ts';
import { systemCodeOf } from '../../../kit/files/storage-errors.ts';
import { EpochFencedError, ForeignPartitionError } from '../segments/errors.ts';

export interface PartitionFilesOptions {
  readonly directory: string;
  /** The owner's epoch. */
  readonly epoch: number;
  /** Whether files are synced before others rely on them. */
  readonly isSynced: boolean;
}

export class PartitionFiles {
  readonly files: FileSystem;
  readonly directory: string;
  readonly #epoch: number;
  readonly #isSynced: boolean;
  #accepted: OffsetRanges | null = null;

  constructor(files: FileSystem, { directory, epoch, isSynced }: PartitionFilesOptions) {
    this.files = files;
    this.directory = directory;
    this.#epoch = epoch;
    this.#isSynced = isSynced;
  }

  pathOf(offset: number, kind: OffsetFileKind): string {
    return `${this.directory}/${offsetFileName(offset, kind)}`;
  }

  /** The name of a file while it is written; different for each owner. */
  temporaryOf(path: string): string {
    return `${path}.${this.#epoch}.tmp`;
  }

  /** Null if the file is missing, or the disk cannot read it. */
  read(name: string): Buffer | null {
    try {
      return readSmallFile(this.files, `${this.directory}/${name}`);
    } catch (error) {
      if (systemCodeOf(error) === 'EIO') return null;
      throw error;
    }
  }

  /** The size of a segment's file. @throws a system error */
  sizeOf(baseOffset: number): number {
    const fd = this.files.open(this.pathOf(baseOffset, 'log'), 'read');
    try {
      return this.files.size(fd);
    } finally {
      this.files.close(fd);
    }
  }

  /** Whether the partition has a segment, or a sign that it had one. */
  hasHistory(): boolean {
    const signs: readonly string[] = [FILE_NAMES.segments, FILE_NAMES.cleanShutdown, FILE_NAMES.syncedEnd];
    return this.files
      .list(this.directory)
      .some((name) => signs.includes(name) || parseOffsetFileName(name)?.kind === 'log');
  }

  /** Removes the index files first: if a crash comes in between, they are rebuilt. */
  removeSegment(baseOffset: number): void {
    this.removeIndex(baseOffset);
    for (const kind of ['txnindex', 'log'] as const) this.files.remove(this.pathOf(baseOffset, kind));
  }

  /** The next reader of the segment rebuilds it. */
  removeIndex(baseOffset: number): void {
    for (const kind of ['index', 'timeindex'] as const) this.files.remove(this.pathOf(baseOffset, kind));
  }

  /** All files with an offset in their name, ascending. */
  list(): OffsetFile[] {
    return offsetFilesIn(this.files.list(this.directory));
  }

  /** The same, after removing unfinished files of a crash or an earlier owner. */
  tidy(): OffsetFile[] {
    const names = this.files.list(this.directory);
    for (const name of names) if (name.endsWith('.tmp')) this.files.remove(`${this.directory}/${name}`);
    return offsetFilesIn(names);
  }

  /** Replaces a file as a whole. Its name is durable with the next sync of the directory. */
  write(name: string, bytes: Uint8Array): void {
    const path = `${this.directory}/${name}`;
    placeFile(this.files, path, bytes, { temporary: this.temporaryOf(path), isSynced: this.#isSynced });
  }

  /** Writes a file that has a checksum and may be missing, so directly: replacing it by a rename would take the disk milliseconds. */
  writeSelfChecked(name: string, bytes: Uint8Array): void {
    const path = `${this.directory}/${name}`;
    this.files.remove(path);
    const fd = this.files.open(path, 'create');
    try {
      writeFully(this.files, fd, bytes, 0);
    } finally {
      this.files.close(fd);
    }
  }

  /** The topic's id; null if its file is missing or damaged. */
  readTopic(): string | null {
    const bytes = this.read(FILE_NAMES.metadata);
    return bytes === null ? null : decodeMetadata(bytes);
  }

  /** @throws ForeignPartitionError */
  checkTopic(topicId: string): void {
    const found = this.readTopic();
    if (found !== null && found !== topicId) throw new ForeignPartitionError(this.directory, { topicId, found });
  }

  /** Not synced: each opening writes it again if a power cut has emptied it. */
  writeTopic(topicId: string): void {
    if (this.readTopic() === null) this.writeSelfChecked(FILE_NAMES.metadata, encodeMetadata(topicId));
  }

  /** Read once: only the owner changes it. */
  get accepted(): OffsetRanges {
    this.#accepted ??=
      OffsetRanges.decode(this.read(FILE_NAMES.acceptedLosses) ?? Buffer.alloc(0)) ?? new OffsetRanges();
    return this.#accepted;
  }

  /** Durable on return. */
  writeAccepted(accepted: OffsetRanges): void {
    const path = `${this.directory}/${FILE_NAMES.acceptedLosses}`;
    replaceFile(this.files, path, accepted.encode(), { temporary: this.temporaryOf(path) });
    this.#accepted = accepted;
  }

  readEpochs(): LeaderEpochs | null {
    const bytes = this.read(FILE_NAMES.leaderEpochs);
    return bytes === null ? null : LeaderEpochs.decode(bytes);
  }

  writeEpochs(epochs: LeaderEpochs): void {
    this.writeSelfChecked(FILE_NAMES.leaderEpochs, epochs.encode());
  }

  /** @throws EpochFencedError if a later owner has opened the partition */
  checkFence(): void {
    const latest = this.readEpochs()?.latest ?? this.#epoch;
    if (latest > this.#epoch) throw new EpochFencedError(this.directory, { epoch: this.#epoch, fencedBy: latest });
  }

  readCheckpoint(): SegmentCheckpoint | null {
    const bytes = this.read(FILE_NAMES.segments);
    return bytes === null ? null : decodeCheckpoint(bytes);
  }

  writeCheckpoint(checkpoint: SegmentCheckpoint): void {
    this.write(FILE_NAMES.segments, encodeCheckpoint(checkpoint));
  }

  /** The last segment, if its owner has closed it, and nothing was written since. */
  readCleanShutdown(): SegmentFacts | null {
    const bytes = this.read(FILE_NAMES.cleanShutdown);
    return (bytes === null ? null : decodeCheckpoint(bytes))?.segments[0] ?? null;
  }

  writeCleanShutdown(segment: SegmentFacts): void {
    const checkpoint = { startOffset: 0, seen: { offset: 0, sinceMs: 0 }, segments: [segment] };
    this.writeSelfChecked(FILE_NAMES.cleanShutdown, encodeCheckpoint(checkpoint));
  }

  removeCleanShutdown(): void {
    this.files.remove(`${this.directory}/${FILE_NAMES.cleanShutdown}`);
  }

  readSyncedEnd(): SyncedEnd | null {
    const bytes = this.read(FILE_NAMES.syncedEnd);
    return bytes === null ? null : decodeSyncedEnd(bytes);
  }

  /** Takes the file away from a replaced owner that still has it open. */
  replaceSyncedEnd(synced: SyncedEnd | null): void {
    this.files.remove(`${this.directory}/${FILE_NAMES.syncedEnd}`);
    if (synced === null) return;
    const bytes = Buffer.concat([encodeSyncedEnd(synced), encodeMarkers(synced.markers ?? [])]);
    quietly(() => this.writeSelfChecked(FILE_NAMES.syncedEnd, bytes));
  }

  /** The latest usable snapshot at or before an offset. */
  readSnapshot(offsetMax: number): { readonly offset: number; readonly producers: ProducerState[] } | null {
    for (const { offset } of this.#snapshots().reverse()) {
      const bytes = offset > offsetMax ? null : this.read(offsetFileName(offset, 'snapshot'));
      const producers = bytes === null ? null : decodeSnapshot(bytes);
      if (producers !== null) return { offset, producers };
    }
    return null;
  }

  /** At the end of a sealed segment. Compaction relies on it: removed batches can no longer be replayed. */
  writeSnapshot(offset: number, baseOffset: number, producers: readonly ProducerState[]): void {
    this.write(offsetFileName(offset, 'snapshot'), encodeSnapshot(producers));
    this.#removeSnapshots(offset, baseOffset);
  }

  /** Within a segment that may continue to grow. After a crash, that segment is read from its beginning. */
  writeRestingSnapshot(offset: number, baseOffset: number, producers: readonly ProducerState[]): void {
    this.writeSelfChecked(offsetFileName(offset, 'snapshot'), encodeSnapshot(producers));
    this.#removeSnapshots(offset, baseOffset);
  }

  /** Keeps this one, and the last one at or before the beginning of its segment. */
  #removeSnapshots(offset: number, baseOffset: number): void {
    const others = this.#snapshots().filter((one) => one.offset !== offset);
    const kept = others.findLast((one) => one.offset <= baseOffset);
    for (const one of others) if (one !== kept) this.files.remove(this.pathOf(one.offset, 'snapshot'));
  }

  #snapshots(): OffsetFile[] {
    return this.list().filter(({ kind }) => kind === 'snapshot');
  }
}

/** For writes that a partition can do without, on a full disk for example. @returns false after an error of the system */
export function quietly(write: () => void): boolean {
  try {
    write();
    return true;
  } catch (error) {
    if (systemCodeOf(error) === 'UNKNOWN') throw error;
    return false;
  }
}

function offsetFilesIn(names: readonly string[]): OffsetFile[] {
  return names.flatMap((name) => parseOffsetFileName(name) ?? []).sort((a, b) => a.offset - b.offset);
}
