/**
 * Copies the journals of stopped owners into the segments, syncs those, and removes the journals. It comes before any of their
 * partitions is opened again.
 *
 * A piece has the bytes that its owner wrote to that position, and they never change while the segment grows. So a
 * replay may be interrupted and repeated, and the order does not matter. What lies before a later segment or a snapshot
 * of the producers was synced, and may have been compacted since: it is left alone. The checkpoint cannot tell that,
 * because compaction takes a segment out of it for a moment. Nor does a replaced owner's piece count: its successor has
 * synced what it found, and may have a new file of the same name.
 *
 * Pieces that a segment does not take are held back in a journal of their partition, so that only this partition waits for them.
 */

import { readBatchHeader } from '../../../core/events/batch-bytes/batch-header.ts';
import {
  decodeJournal,
  encodeRecord,
  HELD_FOLDER,
  JOURNAL_EXTENSION,
  JOURNAL_FOLDER,
  type JournalContent,
  type JournalPiece,
} from '../../../core/events/log/journal-record.ts';
import { offsetFileName } from '../../../core/events/log/partition/file-names.ts';
import { checkName } from '../../../core/events/topics/names.ts';
import type { TopicPartition } from '../../../core/events/topics/outcome.ts';
import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { type FileSystem, readSmallFile, replaceFile, writeFully } from '../../kit/files/file-system.ts';
import { systemCodeOf } from '../../kit/files/storage-errors.ts';
import { settled } from '../storage/partition/group-sync.ts';
import { PartitionFiles } from '../storage/partition/partition-files.ts';

export interface JournalReplayOptions {
  /** The directory of the topics. */
  readonly directory: string;
  readonly files: FileSystem;
  readonly warn: (text: string) => void;
}

/** @param prefix  of the journals' names @throws a system error: the journal stays */
export async function replayJournals(prefix: string, place: JournalReplayOptions): Promise<void> {
  const { files } = place;
  const folder = `${place.directory}/${JOURNAL_FOLDER}`;
  const names = journalsIn(files, folder).filter((name) => name.startsWith(prefix));
  for (const name of names) {
    await replayFile(`${folder}/${name}`, place, (pieces, error) => {
      try {
        hold(name, pieces, place);
      } catch {
        throw error;
      }
    });
  }
  if (names.length > 0) await settled((done) => files.syncDirectory(folder, done));
}

/** Replays what was held back for a partition. It comes before the partition is opened. @throws a system error: it stays held */
export async function replayHeld(partition: TopicPartition, place: JournalReplayOptions): Promise<void> {
  const { files } = place;
  const folder = heldFolderOf(partition, place);
  const names = journalsIn(files, folder);
  for (const name of names) {
    await replayFile(`${folder}/${name}`, place, (_, error) => {
      throw error;
    });
  }
  if (names.length > 0) await settled((done) => files.syncDirectory(folder, done));
}

/** A replay must not put the batches of a deleted topic into a new one of this name. */
export async function removeHeld(topic: string, { directory, files }: JournalReplayOptions): Promise<void> {
  const folder = `${directory}/${JOURNAL_FOLDER}/${HELD_FOLDER}`;
  if (!files.exists(`${folder}/${checkName('topic', topic)}`)) return;
  await settled((done) => files.removeTree(`${folder}/${topic}`, done));
  await settled((done) => files.syncDirectory(folder, done));
}

function journalsIn(files: FileSystem, folder: string): string[] {
  return files.list(folder).filter((name) => name.endsWith(JOURNAL_EXTENSION));
}

function heldFolderOf({ topic, partition }: TopicPartition, { directory }: JournalReplayOptions): string {
  return `${directory}/${JOURNAL_FOLDER}/${HELD_FOLDER}/${topic}/${partition}`;
}

/** @param onFailed  gets the pieces that a segment does not take. If it throws, the journal stays */
async function replayFile(
  path: string,
  place: JournalReplayOptions,
  onFailed: (pieces: Pieces, error: Error) => void,
): Promise<void> {
  const { files, warn } = place;
  const { pieces, unreadAt } = readJournal(files, path);
  for (const ofSegment of bySegment(pieces)) {
    await restore(ofSegment, place).catch((cause: unknown) => {
      const [{ topic, partition, baseOffset }] = ofSegment;
      const segment = `${topic}/${partition}/${offsetFileName(baseOffset, 'log')}`;
      const error = new Error(`journal ${path} cannot be replayed into ${segment}: ${String(cause)}`, { cause });
      // A system error, which is not the event's fault.
      onFailed(ofSegment, Object.assign(error, { syscall: 'write' }));
    });
  }
  if (unreadAt.length === 0) return files.remove(path);
  unlessGone(() => files.rename(path, `${path}.damaged`));
  const meaning =
    'after a crash that is an unfinished write; otherwise the disk is damaged, and recent events may be lost';
  warn(`journal ${path} cannot be read at byte ${unreadAt.join(', ')}: ${meaning}. It is put aside as ${path}.damaged`);
}

/** @throws a system error */
export function readJournal(files: FileSystem, path: string): JournalContent {
  try {
    return decodeJournal(unlessGone(() => readSmallFile(files, path)) ?? Buffer.alloc(0));
  } catch (error) {
    if (systemCodeOf(error) === 'EIO') return { pieces: [], unreadAt: [0], readTo: Number.POSITIVE_INFINITY };
    throw error;
  }
}

/** Writes the pieces of one segment durably to a journal of their partition. */
function hold(name: string, pieces: Pieces, place: JournalReplayOptions): void {
  const { files } = place;
  const folder = heldFolderOf(pieces[0], place);
  const sized = pieces.map((piece) => ({ ...piece, size: piece.bytes.length }));
  const record = encodeRecord(new JuteWriter(), sized, ({ bytes }, target) => bytes.copy(target));
  files.makeDirectory(folder);
  replaceFile(files, `${folder}/${pieces[0].baseOffset}.${name}`, record);
}

type Pieces = [JournalPiece, ...JournalPiece[]];

function bySegment(pieces: readonly JournalPiece[]): Iterable<Pieces> {
  const groups = new Map<string, Pieces>();
  for (const piece of pieces) {
    const key = `${piece.topic}/${piece.partition}/${piece.baseOffset}`;
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [piece]);
    else group.push(piece);
  }
  return groups.values();
}

/** Writes even what the file seems to have: after a failed sync, the page cache shows bytes that the disk lacks. */
async function restore(pieces: Pieces, { directory, files }: JournalReplayOptions): Promise<void> {
  const [{ topic, partition, baseOffset }] = pieces;
  const folder = new PartitionFiles(files, {
    directory: `${directory}/${topic}/${partition}`,
    epoch: 0,
    isSynced: true,
  });
  // Opened first: if a running owner seals and compacts it meanwhile, this is still the old file.
  const fd = unlessGone(() => files.open(folder.pathOf(baseOffset, 'log'), 'update')) ?? recreate(folder, baseOffset);
  if (fd === null) return;
  try {
    const listed = folder.list();
    if (listed.some(({ kind, offset }) => kind === 'log' && offset > baseOffset)) return;
    const syncedTo = listed.findLast(({ kind }) => kind === 'snapshot')?.offset ?? 0;
    const epochs = folder.readEpochs();
    for (const { bytes, position } of pieces) {
      const { baseOffset: first, leaderEpoch } = readBatchHeader(bytes, 0);
      if (first >= syncedTo && epochs?.isOver(leaderEpoch) !== true) writeFully(files, fd, bytes, position);
    }
    await settled((done) => files.datasync(fd, done, 'pool'));
  } finally {
    files.close(fd);
  }
}

/** Creates the growing segment if it is missing: the journal has its last batches, and says how far it reached. Null for any other. */
function recreate(folder: PartitionFiles, baseOffset: number): number | null {
  const isLast = !folder.list().some(({ kind, offset }) => kind === 'log' && offset > baseOffset);
  if (!isLast || folder.readSyncedEnd()?.baseOffset !== baseOffset) return null;
  const { files, directory } = folder;
  const path = folder.pathOf(baseOffset, 'log');
  files.close(files.open(path, 'create'));
  files.syncDirectorySync(directory);
  return files.open(path, 'update');
}

/** Retention removes segments, and an owner that is still closing removes its journal. */
function unlessGone<Result>(use: () => Result): Result | null {
  try {
    return use();
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return null;
    throw error;
  }
}
