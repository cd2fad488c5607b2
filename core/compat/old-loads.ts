/** Releases up to 0.1.1 leave no note for jobs at a clean stop (E197). Their tasks look alike after a crash and after a deploy. */

import { NOTING_LOAD } from '../events/tasks/release-note.ts';
import type { StoredTask } from '../events/tasks/task-record.ts';

export function isFromOldLoad({ load }: Pick<StoredTask, 'load'>): boolean {
  return !load.includes(NOTING_LOAD);
}
