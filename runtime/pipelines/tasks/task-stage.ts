/**
 * Finds out how far a task has come. The start of an attempt is not stored, so only the process that owns the task's partition can
 * tell.
 */

import { isFromOldLoad } from '../../../core/compat/old-loads.ts';
import { isLeftover } from '../../../core/events/scheduling/task-retry.ts';
import { firstRef, isInBackoff, refRange, type StoredTask } from '../../../core/events/tasks/task-record.ts';
import type { TaskStage } from '../../../core/hooks/key-access.ts';
import { mayHaveBegunEarlier } from './load-releases.ts';
import type { TaskIntake } from './task-records.ts';
import type { Tasks } from './tasks.ts';

/**
 * Returns the stage of the key's latest task with this name. A task that is not committed yet is `waiting`, unless it is eager and has
 * begun.
 */
export function stageOf({ attempts, outcomes }: Tasks, intake: TaskIntake, key: string, name: string): TaskStage {
  const task = latestTask(intake, key, name);
  if (task === null) {
    const ref = firstRef(key, name);
    if (attempts.startOf(ref) !== undefined || outcomes.has(ref)) return 'running';
    return attempts.isBusy(ref) ? 'begun' : 'waiting';
  }
  if (task.status === 'blocked') return 'waiting';
  // A call that an earlier handler has left behind may still run.
  const lingers = task.dueMs > 0 && task.lingersMs === task.dueMs;
  if (lingers || attempts.startOf(task.ref) !== undefined) return 'running';
  if (task.isAborted) return 'waiting';
  if (task.status !== 'ready' || outcomes.has(task.ref)) return 'running';
  const hasRun = task.failure !== undefined || task.isUncertain || attempts.isBusy(task.ref);
  return hasRun || isLeftover(task, intake.loadOf(task.home)) ? 'begun' : 'waiting';
}

/** See `RunHost.isTaskUncertain`. A call whose end is not committed may have timed out, so it counts. */
export function isTaskUncertain({ attempts }: Tasks, intake: TaskIntake, key: string, name: string): boolean | null {
  const task = latestTask(intake, key, name);
  // It belongs to the key's last job, or waits behind that one's task.
  if (task !== null && (task.isAborted || task.status !== 'ready')) return null;
  if (attempts.isBusy(task?.ref ?? firstRef(key, name))) return true;
  if (task === null || isFromOldLoad(task)) return null;
  return task.isUncertain === true || mayHaveBegunEarlier(task, intake);
}

/** The keys with a call whose stage is `running`, although its stored task only says that it is ready. */
export function runningKeysOf({ attempts, outcomes }: Tasks): string[] {
  return [...attempts.running, ...outcomes.tasks].flatMap(({ key, request }) => (request === undefined ? key : []));
}

export function hasBackoff(
  intake: TaskIntake,
  { key, name }: Pick<StoredTask, 'key' | 'name'>,
  nowMs: number,
): boolean {
  const task = latestTask(intake, key, name);
  return task !== null && isInBackoff(task, nowMs);
}

export function latestTask(intake: TaskIntake, key: string, name: string): StoredTask | null {
  return intake.store.mirror.read((records) => {
    const [ref] = records.noteNames({ ...refRange(key, name), limit: 1, reverse: true });
    return ref === undefined ? null : records.task(ref);
  });
}
