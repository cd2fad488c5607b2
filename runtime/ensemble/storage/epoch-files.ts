/**
 * The files `acceptedEpoch` and `currentEpoch`: a decimal number without a newline. They are replaced atomically, and
 * saving waits for the disk, because a replica must never forget an epoch that it has promised.
 */

import { EPOCH_ZERO, type Epoch, epochOf, toEpoch, type Zxid } from '../../../core/kit/zxid.ts';
import { type FileSystem, readSmallFile, replaceFile } from '../../kit/files/file-system.ts';
import { EpochFileError, StorageWriteError } from '../../kit/files/storage-errors.ts';

type EpochName = 'acceptedEpoch' | 'currentEpoch';

interface Epochs {
  readonly accepted: Epoch;
  readonly current: Epoch;
}

/** Durable on return. @throws StorageWriteError; the old value is then still valid */
export function saveEpoch(fileSystem: FileSystem, directory: string, name: EpochName, epoch: Epoch): void {
  try {
    replaceFile(fileSystem, `${directory}/${name}`, Buffer.from(String(epoch), 'latin1'));
  } catch (cause) {
    throw new StorageWriteError(`${directory}/${name}`, 'saving the epoch in', cause);
  }
}

const NOTE = 'currentEpoch.tmp';

/**
 * Notes an epoch whose txns are about to be logged before it is the current one; file-storage.ts explains why.
 * `saveEpoch` replaces the note.
 * @throws StorageWriteError
 */
export function noteEpoch(fileSystem: FileSystem, directory: string, epoch: Epoch): void {
  try {
    replaceFile(fileSystem, `${directory}/${NOTE}`, Buffer.from(String(epoch), 'latin1'));
  } catch (cause) {
    throw new StorageWriteError(`${directory}/${NOTE}`, 'noting the epoch in', cause);
  }
}

/** Removes the note, when the log has no txns of that epoch any more. @returns the saved current epoch */
export function removeEpochNote(fileSystem: FileSystem, directory: string): Epoch {
  fileSystem.remove(`${directory}/${NOTE}`);
  return readEpoch(fileSystem, directory, 'currentEpoch') ?? EPOCH_ZERO;
}

/** null if there is no such file. @throws EpochFileError when the content is not an epoch */
export function readEpoch(fileSystem: FileSystem, directory: string, name: string): Epoch | null {
  const path = `${directory}/${name}`;
  const text = readSmallFile(fileSystem, path)?.toString('latin1').trim();
  if (text === undefined) return null;
  if (!/^\d{1,19}$/.test(text)) throw new EpochFileError(path, `${JSON.stringify(text.slice(0, 32))} is not an epoch`);
  try {
    return toEpoch(Number(text));
  } catch (cause) {
    throw new EpochFileError(path, `epoch ${text} is too large`, { cause });
  }
}

/**
 * Reads the epochs that a replica starts with when its history ends at `lastZxid`.
 *
 * If a file is missing, the history's epoch is used. After a crash between logging a new leader's proposals and saving
 * its epoch, the history is newer than `currentEpoch`. It is then a prefix of that leader's history, so we can safely
 * set `currentEpoch` to its epoch, provided that `acceptedEpoch` is as high.
 * @throws EpochFileError when the files contradict each other or the log
 */
export function recoverEpochs(fileSystem: FileSystem, directory: string, lastZxid: Zxid): Epochs {
  const logged = epochOf(lastZxid);
  const savedCurrent = readEpoch(fileSystem, directory, 'currentEpoch');
  const savedAccepted = readEpoch(fileSystem, directory, 'acceptedEpoch');
  const accepted = savedAccepted ?? toEpoch(Math.max(savedCurrent ?? 0, logged));
  const current = toEpoch(Math.max(savedCurrent ?? 0, logged));
  if (accepted < current) {
    const reason = `acceptedEpoch is ${accepted}, but ${savedCurrent === current ? 'currentEpoch' : 'the log'} has reached ${current}`;
    throw new EpochFileError(`${directory}/acceptedEpoch`, reason);
  }
  if (savedCurrent !== null && savedCurrent !== current) saveEpoch(fileSystem, directory, 'currentEpoch', current);
  // The note is not needed any more, and would be wrong after a truncation.
  removeEpochNote(fileSystem, directory);
  return { accepted, current };
}
