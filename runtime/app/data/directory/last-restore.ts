/** What a data directory remembers of the restore that it comes from. Backups don't include it: each restore writes its own. */

import { dirname, join } from 'node:path';
import { offsetAfterRestore } from '../../../../core/events/records/restore-offset.ts';
import type { Restore } from '../../../../core/hooks/steps.ts';
import { wallMs } from '../../../kit/clock.ts';
import { nodeFileSystem, readSmallFile, replaceFile } from '../../../kit/files/file-system.ts';
import { DataDirectoryError } from '../../../kit/files/storage-errors.ts';
import type { Manifest } from './folder.ts';

/** No topic can have this name. */
const RESTORE_FILE = 'events/@restored.json';

/** @param reserved  by an earlier restore, whose own records may not be in the backup */
export function firstOffsetAfter({ endOffsets }: Pick<Manifest, 'endOffsets'>, reserved = 0): number {
  const used = Object.values(endOffsets).reduce((most, end) => Math.max(most, end), reserved);
  return offsetAfterRestore(used, wallMs());
}

/** Durable on return. */
export function noteRestore(dataDir: string, manifest: Manifest): void {
  const { firstOffset = firstOffsetAfter(manifest), time } = manifest;
  const restore: Restore = { firstOffset, backupMs: Date.parse(time), restoredMs: wallMs() };
  const path = join(dataDir, RESTORE_FILE);
  nodeFileSystem.makeDirectory(dirname(path));
  replaceFile(nodeFileSystem, path, Buffer.from(`${JSON.stringify(restore)}\n`));
}

/** Null if the directory does not come from a backup. @throws DataDirectoryError */
export function readRestore(dataDir: string): Restore | null {
  const bytes = readSmallFile(nodeFileSystem, join(dataDir, RESTORE_FILE));
  if (bytes === null) return null;
  try {
    const { firstOffset, backupMs, restoredMs } = JSON.parse(bytes.toString());
    if ([firstOffset, backupMs, restoredMs].every(Number.isFinite)) return { firstOffset, backupMs, restoredMs };
  } catch {
    // Reported below.
  }
  const advice = 'restore again, or remove the file if every partition has had an event since the last restore';
  throw new DataDirectoryError(dataDir, `its ${RESTORE_FILE} is damaged: ${advice}`);
}

export function whatIsUndone(backupMs: number): string {
  const lost = `whatever was acknowledged after ${new Date(backupMs).toISOString()} is lost`;
  const ids =
    'What they emit in handleBatch, or after cron, forward or operators, may get new ids, unless you set idFrom';
  return `${lost}, and handlers repeat their work from there. ${ids}. Keys that were erased since then are back: erase them again`;
}
