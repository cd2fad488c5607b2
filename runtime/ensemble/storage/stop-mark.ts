/**
 * Where the log of a single replica with topics ended at its last orderly stop. A zeroed sector, a shortened file and a missing one
 * all look like an unfinished write, and no other replica has the rest. But the topics have kept what followed from it (E392).
 */

import { formatZxid, toZxid, type Zxid } from '../../../core/kit/zxid.ts';
import { type FileSystem, readSmallFile, replaceFile } from '../../kit/files/file-system.ts';
import { LogCorruptionError } from '../../kit/files/storage-errors.ts';
import type { HistoryDirectories } from './replica-place.ts';

export function stopMarkPath({ snapshots }: HistoryDirectories): string {
  return `${snapshots}/stoppedAt`;
}

export function writeStopMark(files: FileSystem, place: HistoryDirectories, zxid: Zxid): void {
  try {
    replaceFile(files, stopMarkPath(place), Buffer.from(String(zxid)));
  } catch {
    // A full disk must not fail the stop, and the mark before still holds.
  }
}

interface LogEnd {
  readonly path: string;
  readonly offset: number;
  readonly zxid: Zxid;
}

/** @throws LogCorruptionError if the log ends before the mark */
export function checkStopMark(files: FileSystem, place: HistoryDirectories, { path, offset, zxid }: LogEnd): void {
  const reached = Number(readSmallFile(files, stopMarkPath(place))?.toString());
  if (!Number.isSafeInteger(reached) || zxid >= reached) return;
  const lost = `it ends at ${formatZxid(zxid)}, but had reached ${formatZxid(toZxid(reached))} at the last stop`;
  const wayOut = `delete ${stopMarkPath(place)}: pipelines keep their state, but the last changes of znodes are lost, so generators and pipelines without state may repeat events, and emit them again`;
  throw new LogCorruptionError(path, offset, `${lost}. To start without a backup, ${wayOut}`);
}
