/**
 * A restore forks a history. What happened between the backup and the restore must be gone, and all that came before must stay. This
 * file cuts a history into timelines without restores, so that no rule has to excuse anything because of one.
 */

import type { Attempt, Call, History, Span } from './history.ts';
import { withTriesJoined } from './tries.ts';

/** With `acknowledge` (docs/backups.md). */
const WAIT_FOR_BACKUP = [
  'post',
  'start',
  'cancel',
  'retry',
  'drop',
  'erase',
  'pause',
  'resume',
  'add',
  'remove',
  'comment',
  'feed',
];

/** One timeline that ends at each restore, and one that ends with the story. */
export function timelinesOf(history: History): History[] {
  return [...history.restores.map((restore) => restore.at), Infinity].map((end) =>
    withTriesJoined(timelineUntil(history, end)),
  );
}

function timelineUntil(history: History, end: number): History {
  const restore = history.restores.findLast((one) => one.at < end);
  const since = restore?.at ?? -Infinity;
  const isOwn = ({ began }: Span): boolean => began > since && began < end;
  const own = {
    ...history,
    calls: history.calls.filter(isOwn),
    attempts: history.attempts.filter(isOwn),
    surveys: history.surveys.filter(isOwn),
    restores: [],
  };
  if (restore === undefined) return own;
  const { backup } = restore;
  const { calls, attempts, troubles } = timelineUntil(history, backup.ended);
  const processes = [...new Set(attempts.map(({ process }) => process))];
  return {
    ...own,
    calls: [...calls.map((call) => restoredCall(call, restore)), ...own.calls],
    attempts: [...attempts.map((attempt) => restoredAttempt(attempt, backup)), ...own.attempts],
    troubles: [...troubles, { kind: 'restore', processes, began: backup.began, ended: since }],
  };
}

function restoredCall(call: Call, { at: restoredAt, backup, isAcknowledging }: History['restores'][number]): Call {
  if (call.ended < backup.began || call.outcome === 'refused') return call;
  if (isAcknowledging && call.outcome === 'acknowledged' && WAIT_FOR_BACKUP.includes(call.name)) return call;
  // The next start finishes an erase that the backup has caught halfway.
  return { ...call, outcome: 'unknown', value: undefined, ended: call.name === 'erase' ? Infinity : restoredAt };
}

function restoredAttempt(attempt: Attempt, backup: Span): Attempt {
  if (attempt.ended < backup.began) return attempt;
  return { ...attempt, ended: Math.min(attempt.ended, backup.ended), isDoubtful: true };
}
