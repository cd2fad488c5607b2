/**
 * Tells which tasks from an earlier load of a partition have never begun (E197).
 *
 * A task starts without a record only in the load that has stored it. Any other load first commits the start, and with it its own id as
 * the task's `load`. So when a load ends in order, one note can speak for all tasks that still have its id. That note stays true
 * whatever later processes do, even if they ignore it or crash. Only a restore breaks it, because that can lose a committed start.
 *
 *     released/<load>     the id of the data's last restore, and the ids of the tasks whose records may not show their calls yet
 */

import type { StoredTask } from './task-record.ts';

/** In a load's id, this says that the load would also leave a note for jobs. So a missing note means that it has not ended in order. */
export const NOTING_LOAD = '/n';

export function loadIdOf(processId: string, number: number): string {
  return `${processId}${NOTING_LOAD}${number}`;
}

export function releaseNoteName(load: string): string {
  return `released/${load}`;
}

export function releaseNoteText(restoreId: string, busy: readonly Pick<StoredTask, 'id'>[]): string {
  return `${restoreId} ${busy.map(({ id }) => id).join(' ')}`;
}

/** @param text  of the note of the task's load; undefined if that load has left none */
export function isKnownUnbegun(task: StoredTask, text: string | undefined, restoreId: string): boolean {
  if (text === undefined || !text.startsWith(`${restoreId} `) || text.includes(task.id)) return false;
  // A task with a later due time can start without a record in any load.
  return task.dueMs === 0 && task.started === undefined && !task.isUncertain;
}
