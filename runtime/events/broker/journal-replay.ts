/**
 * Copies the journals of stopped owners into the segments, syncs those, and removes the journals. It comes before any of their
 * partitions is opened again.
 *
 * A piece has the bytes that its owner wrote to that place, and they never change while the segment grows. So a replay may be interrupted
 * and repeated, and the order does not matter. What lies before a later segment or a snapshot of the producers was synced, and may have been
 * compacted since: it is left alone. The checkpoint cannot tell that, because compaction takes a segment out of it for a moment.
 * Nor does a replaced owner's piece count: its successor has synced what it found, and may have a new file of the same name.
 */

import {
  decodeJournal,
  JOURNAL_EXTENSION,
  JOURNAL_FOLDER,
  type JournalPiece,
} from '../../../core/events/log/journal-record.ts';
import { offsetFileName } from '../../../core/events/log/partition/file-names.ts';
import { readBatchHeader } from '../../../core/events/records/batch-header.ts';
import { systemCodeOf } from '../../ensemble/storage/errors.ts';
import { type FileSystem, readSmallFile, writeFully } from '../../ensemble/storage/file-system.ts';
import { settled } from '../storage/partition/group-sync.ts';
import { PartitionFiles } from '../storage/partition/partition-files.ts';

export interface ReplayPlace {
  /** Of the topics. */
  readonly directory: string;
  readonly files: FileSystem;
  readonly warn: (text: string) => void;
}

/** @param prefix  of the journals' names @throws a system error: the journal stays */
export async function replayJournals(prefix: string, place: ReplayPlace): Promise<void> {
  const { files, warn } = place;
  const folder = `${place.directory}/${JOURNAL_FOLDER}`;
  const names = files.list(folder).filter((name) => name.startsWith(prefix) && name.endsWith(JOURNAL_EXTENSION));
  for (const name of names) {
    const path = `${folder}/${name}`;
    const { pieces, unreadAt } = decodeJournal(unlessGone(() => readSmallFile(files, path)) ?? Buffer.alloc(0));
    for (const at of unreadAt) {
      const meaning =
        'after a crash that is an unfinished write; otherwise the disk is damaged, and recent events may be lost';
      warn(`journal ${path} cannot be read at byte ${at}: ${meaning}`);
    }
    for (const ofSegment of bySegment(pieces)) {
      await restore(ofSegment, place).catch((cause: unknown) => {
        const [{ topic, partition, baseOffset }] = ofSegment;
        const segment = `${topic}/${partition}/${offsetFileName(baseOffset, 'log')}`;
        const error = new Error(`journal ${path} cannot be replayed into ${segment}: ${String(cause)}`, { cause });
        // An error of the system, which is no event's fault.
        throw Object.assign(error, { syscall: 'write' });
      });
    }
    files.remove(path);
  }
  if (names.length > 0) await settled((done) => files.syncDirectory(folder, done));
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
async function restore(pieces: Pieces, { directory, files }: ReplayPlace): Promise<void> {
  const [{ topic, partition, baseOffset }] = pieces;
  const folder = new PartitionFiles(files, {
    directory: `${directory}/${topic}/${partition}`,
    epoch: 0,
    isSynced: true,
  });
  // Opened first: if a running owner seals and compacts it meanwhile, this is still the old file.
  const fd = unlessGone(() => files.open(folder.pathOf(baseOffset, 'log'), 'update'));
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

/** Retention removes segments, and an owner that is still closing removes its journal. */
function unlessGone<Result>(use: () => Result): Result | null {
  try {
    return use();
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return null;
    throw error;
  }
}
