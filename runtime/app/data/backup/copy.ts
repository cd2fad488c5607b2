/**
 * The command's part of a backup: copies the files of a moment (moment.ts) into a folder (folder.ts). It runs in the command's process,
 * so it takes no time from the threads of the running one. Nothing is copied before the moment has passed its check (check.ts).
 *
 * A file whose source is unchanged since the last backup is not read. A changed one is compared with its copy: if it has only grown,
 * only its new end is copied. Pieces of an interrupted run are compared in the same way, and continued.
 */

import fs from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { formatZxid } from '../../../../core/kit/zxid.ts';
import { readLog } from '../../../ensemble/files.ts';
import { wallMs } from '../../../kit/clock.ts';
import { type DirectoryLock, lockDirectory } from '../../../kit/files/directory-lock.ts';
import { nodeFileSystem } from '../../../kit/files/file-system.ts';
import { isStorageError } from '../../../kit/files/storage-errors.ts';
import {
  BackupError,
  type BackupFile,
  CHUNK_BYTES,
  commitRun,
  finishRun,
  MANIFEST_FILE,
  PARTIAL_FOLDER,
  piecePath,
  readManifest,
  sizeOf,
} from '../directory/folder.ts';
import { type CheckedFile, checkContinues, checkMoment, damageError, historyAdvice } from './check.ts';
import type { BackupPoint, MomentFile } from './moment.ts';
import { requireOwnFolders } from './own-folders.ts';

/** Files that are copied at the same time: most are small, and wait for their sync. */
const FILES_AT_ONCE = 4;
/** What a folder without a backup may contain. */
const HARMLESS_NAMES = /^(\..*|lost\+found|threadkeeper\.lock\..*)$/;

export interface CopyProgress {
  /** The size of the backup. */
  readonly bytes: number;
  /** Of segments, before the copying begins. */
  readonly checkedBytes: number;
  /** Copied, or found in the folder. */
  readonly doneBytes: number;
  readonly copiedBytes: number;
}

interface FileToCopy extends CheckedFile {
  readonly stamp: string;
}

/** One run into a folder, which is locked until `close`. */
export class BackupRun {
  readonly #folder: string;
  readonly #lock: DirectoryLock;
  #progress: CopyProgress = { bytes: 0, checkedBytes: 0, doneBytes: 0, copiedBytes: 0 };
  #failure: { readonly error: unknown } | null = null;

  /** Creates the folder if necessary. @throws BackupError, DirectoryInUseError, a system error */
  constructor(folder: string) {
    checkFolder(folder);
    makePrivateFolder(folder);
    // Before the lock, so that the folder never looks like a new data directory.
    if (!fs.existsSync(join(folder, MANIFEST_FILE))) makePrivateFolder(join(folder, PARTIAL_FOLDER));
    const onLost = (): void => {
      this.#failure ??= { error: new BackupError(`another process has taken over ${folder}`) };
    };
    this.#folder = folder;
    this.#lock = lockDirectory(folder, { onLost, now: wallMs });
  }

  get progress(): CopyProgress {
    return this.#progress;
  }

  /** Resolves once the folder holds the moment, durably. After a failure it still holds the backup before, or this one. */
  async copy(moment: BackupPoint): Promise<void> {
    const folder = this.#folder;
    // Again: before the lock, a process could start on it.
    checkFolder(folder);
    await this.#finish();
    const before = readManifest(folder);
    if (before !== null && before.origin !== moment.origin) {
      const advice = 'choose another folder, or remove this one if you no longer need it';
      throw new BackupError(`${folder} holds the backup of another data directory, from ${before.time}: ${advice}`);
    }
    if (before !== null) checkContinues(before, moment);
    requireOwnFolders(
      folder,
      moment.files.map(({ path }) => path),
    );
    const known = new Map(before?.files.map((file) => [file.path, file]));
    const sources = sourcesOf(moment).map((source) => ({
      ...source,
      isNew: !this.#has(source, known.get(source.path)),
    }));
    this.#progress = { ...this.#progress, bytes: sources.reduce((sum, { bytes }) => sum + bytes, 0) };
    await checkMoment(moment, sources, (checked) => this.#advance({ checked }));
    makePrivateFolder(join(folder, PARTIAL_FOLDER));
    const files = await this.#copyAll(sources, known);
    const { origin, timeMs, zxid, ends } = moment;
    const endOffsets = Object.fromEntries(ends.map((end) => [end.folder, end.endOffset]));
    const topicIds = Object.fromEntries(ends.map((end) => [end.folder, end.topicId]));
    const time = new Date(timeMs).toISOString();
    commitRun(folder, { origin, time, zxid: formatZxid(zxid), files, endOffsets, topicIds });
    await this.#finish();
  }

  /** Idempotent. */
  close(): void {
    this.#lock.release();
  }

  async #finish(): Promise<void> {
    // The lock's timer needs turns.
    for (const _ of finishRun(this.#folder)) {
      await nextTurn();
      this.#checkRunning();
    }
  }

  async #copyAll(
    sources: readonly FileToCopy[],
    before: ReadonlyMap<string, BackupFile>,
  ): Promise<readonly BackupFile[]> {
    const files: BackupFile[] = [];
    const waiting = sources.entries();
    const work = async (): Promise<void> => {
      try {
        for (const [index, source] of waiting) {
          this.#checkRunning();
          const { path, bytes, stamp } = source;
          files[index] = { path, bytes, stamp, keptBytes: await this.#copyFile(source, before.get(path)) };
        }
      } catch (error) {
        this.#failure ??= { error };
      }
    };
    await Promise.all(Array.from({ length: FILES_AT_ONCE }, work));
    this.#checkRunning();
    return files;
  }

  #has({ path, stamp, bytes }: Omit<FileToCopy, 'isNew'>, before: BackupFile | undefined): boolean {
    return before?.stamp === stamp && before.bytes === bytes && sizeOf(join(this.#folder, path)) === bytes;
  }

  /** @returns `BackupFile.keptBytes` */
  async #copyFile(source: FileToCopy, before: BackupFile | undefined): Promise<number | null> {
    const target = join(this.#folder, source.path);
    const isThere = before !== undefined && before.bytes <= source.bytes && sizeOf(target) === before.bytes;
    if (!source.isNew) {
      this.#advance({ found: source.bytes });
      return null;
    }
    return await withFile(source.link, 'r', async (from) => {
      const range = { start: 0, end: before?.bytes ?? 0 };
      const hasGrown = isThere && (await withFile(target, 'r', (copy) => sameUpTo(from, copy, range))) === range.end;
      const keptBytes = hasGrown ? range.end : 0;
      this.#advance({ found: keptBytes });
      if (hasGrown && keptBytes === source.bytes) return null;
      const path = piecePath(this.#folder, source.path, keptBytes);
      await withFile(path, 'a+', (piece) => this.#copyPiece(from, piece, { start: keptBytes, end: source.bytes }));
      return keptBytes;
    });
  }

  async #copyPiece(from: FileHandle, piece: FileHandle, { start, end }: Range): Promise<void> {
    const same = await sameUpTo(from, piece, { start, end });
    await piece.truncate(same - start);
    this.#advance({ found: same - start });
    for (let at = same; at < end;) {
      this.#checkRunning();
      const chunk = await readChunk(from, at, end);
      if (chunk.length === 0) throw new BackupError('a file was shortened while it was copied: run the backup again');
      await piece.appendFile(chunk);
      at += chunk.length;
      this.#advance({ copied: chunk.length });
    }
    await piece.datasync();
  }

  #advance({ checked = 0, found = 0, copied = 0 }: Partial<Record<'checked' | 'found' | 'copied', number>>): void {
    const { bytes, checkedBytes, doneBytes, copiedBytes } = this.#progress;
    this.#progress = {
      bytes,
      checkedBytes: checkedBytes + checked,
      doneBytes: doneBytes + found + copied,
      copiedBytes: copiedBytes + copied,
    };
  }

  #checkRunning(): void {
    if (this.#failure !== null) throw this.#failure.error;
  }
}

/** @throws BackupError unless the folder is missing, empty, or a backup */
function checkFolder(folder: string): void {
  if (fs.statSync(folder, { throwIfNoEntry: false })?.isDirectory() === false) {
    throw new BackupError(`${folder} is not a directory`);
  }
  const names = nodeFileSystem.list(folder).filter((name) => !HARMLESS_NAMES.test(name));
  if (names.length === 0 || names.includes(MANIFEST_FILE) || names.includes(PARTIAL_FOLDER)) return;
  const found = `${folder} holds files (${names.slice(0, 3).join(', ')}) and is not a backup, or a process was started on it`;
  throw new BackupError(`${found}: choose a new or empty folder`);
}

function makePrivateFolder(path: string): void {
  nodeFileSystem.makeDirectory(path, 0o700);
}

function sourcesOf(moment: BackupPoint): readonly Omit<FileToCopy, 'isNew'>[] {
  // All replicas have the same history.
  const known = new Map<string, Pick<FileToCopy, 'link' | 'bytes' | 'stamp'>>();
  return moment.files.map((file) => {
    const source = file.source ?? join(moment.dataDir, file.path);
    const content = known.getOrInsertComputed(file.link, () => contentOf({ ...file, source }, moment));
    return { ...content, path: file.path, source };
  });
}

function contentOf(file: Required<MomentFile>, moment: BackupPoint): Pick<FileToCopy, 'link' | 'bytes' | 'stamp'> {
  const { link, end } = file;
  const { ino, mtimeNs, size } = fs.statSync(link, { bigint: true });
  const bytes = end === 'zxid' ? endOfTxn(file, moment) : (end ?? Number(size));
  return { link, bytes, stamp: `${ino}.${mtimeNs}` };
}

/** Where a txn log ends in a moment. @throws BackupError */
export function endOfTxn({ link, source }: Required<MomentFile>, { zxid, dataDir }: BackupPoint): number {
  let problem = `it lacks txn ${formatZxid(zxid)}`;
  try {
    const { lastZxid, end } = readLog(nodeFileSystem, link, () => {}, { upTo: zxid });
    if (lastZxid === zxid) return end;
  } catch (error) {
    if (!isStorageError(error)) throw error;
    problem = error.message.replace(link, source);
  }
  throw damageError([{ path: source, problem, advice: historyAdvice(dataDir) }]);
}

/** Bytes of a source. */
interface Range {
  readonly start: number;
  readonly end: number;
}

/** Compares a range with a copy of it, in chunks. @returns a position in the source up to which they are the same */
async function sameUpTo(source: FileHandle, copy: FileHandle, { start, end }: Range): Promise<number> {
  for (let at = start; at < end;) {
    const copied = await readChunk(copy, at - start, end - start);
    if (copied.length === 0 || !copied.equals(await readChunk(source, at, at + copied.length))) return at;
    at += copied.length;
  }
  return end;
}

/** May return less; nothing at the end of the file. */
async function readChunk(file: FileHandle, position: number, end: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, end - position));
  const { bytesRead } = await file.read(buffer, 0, buffer.length, position);
  return buffer.subarray(0, bytesRead);
}

async function withFile<Result>(
  path: string,
  flags: 'r' | 'a+',
  use: (file: FileHandle) => Promise<Result>,
): Promise<Result> {
  const file = await fs.promises.open(path, flags, 0o600);
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}
