/**
 * Refuses a backup with topics such as `sendEmail` and `sendemail` on a disk that ignores case, where their files would overwrite each
 * other.
 */

import { ignoresCase } from '../../../kit/disk-traits.ts';
import { BackupError } from '../directory/folder.ts';

/** @param paths  of a backup's files @throws BackupError */
export function requireOwnFolders(folder: string, paths: readonly string[]): void {
  const seen = new Map<string, string>();
  for (const topic of new Set(paths.map((path) => path.split('/', 2).join('/')))) {
    const twin = seen.get(topic.toLowerCase());
    if (twin !== undefined && ignoresCase(folder))
      throw new BackupError(
        `the data has ${twin} and ${topic}, but the disk of ${folder} ignores case: use another disk`,
      );
    seen.set(topic.toLowerCase(), topic);
  }
}
