/** When the manual lets a job, a step or a task run again (docs/jobs.md, operations.md). Their effects are outside, so a repeat shows in no state. */

import {
  AFTERMATH_MS,
  ATTEMPTS,
  type Attempt,
  type History,
  isLasting,
  mayBeBetween,
  overlap,
  pieceOf,
  possible,
  type Rules,
  timeOf,
} from './history.ts';

/** No work takes this long unless it hangs, and then its timeout aborts it. */
const HANGING_MS = 15_000;
/** These return their effects with their result, so a repeat does no harm. A consumer has its own rule. */
const OTHER_PARTS = ['handle', 'timer', 'consume'];

/** Each call of a job, a step or a task that ended in this way, with the next call for the same work. */
function* repeatsAfter(history: History, how: Attempt['how']): Iterable<readonly [Attempt, Attempt]> {
  const attempts = history.attempts.filter(({ part }) => !OTHER_PARTS.includes(part));
  for (const last of attempts.filter((one) => one.how === how && !one.isDoubtful)) {
    const again = attempts.find((one) => one.began > last.began && pieceOf(one) === pieceOf(last));
    if (again !== undefined && !isExplained(history, last, again)) yield [last, again];
  }
}

function isExplained(history: History, last: Attempt, again: Attempt): boolean {
  const span = { began: last.began - AFTERMATH_MS, ended: again.began };
  // A seek repeats the event that has started a task, and the task may begin much later.
  const isReplayed = last.part === 'task' && possible(history, 'seek').some(({ began }) => began < again.began);
  return isReplayed || history.troubles.some((trouble) => overlap(trouble, span));
}

export const REPEAT_RULES: Rules = {
  *'a job, step or task that has returned runs again only after a fault'(history) {
    for (const [last, again] of repeatsAfter(history, 'returned'))
      yield `${pieceOf(last)} returned ${timeOf(last)}, and began again ${timeOf(again)}`;
  },

  *'a job, step or task is interrupted only by a fault, a move, or the stop of its own process'(history) {
    for (const [last, again] of repeatsAfter(history, 'aborted')) {
      const hasStopped = (history.lives[last.process - 1]?.ended ?? Infinity) < last.ended;
      const mayHaveMoved = history.moves.some((move) => overlap(move, last));
      const isRetried = possible(history, 'retry').some((retry) => mayBeBetween(last, retry, again));
      if (!hasStopped && !mayHaveMoved && !isRetried && last.ended - last.began < HANGING_MS)
        yield `${pieceOf(last)} ${timeOf(last)} was aborted in process ${last.process}, and began again ${timeOf(again)}`;
    }
  },

  *'a job or step that keeps failing is tried no more often than it may be'(history) {
    for (const { given } of possible(history, 'start').filter((start) => isLasting(start.given))) {
      const allowed = given.mishap === 'fatal' ? 1 : ATTEMPTS;
      const failures = history.attempts.filter(({ id, how }) => id === given.id && how === 'threw');
      for (const first of failures.filter(({ isDoubtful }) => !isDoubtful)) {
        const extra = failures.filter((one) => one.began >= first.began && pieceOf(one) === pieceOf(first))[allowed];
        if (extra === undefined || isExplained(history, first, extra)) continue;
        // A cancel continues a run that is held in an undo.
        const calls = [...possible(history, 'retry'), ...possible(history, 'cancel')];
        if (!calls.some((call) => mayBeBetween(first, call, extra)))
          yield `${pieceOf(first)} failed ${allowed + 1} times, from ${first.began.toFixed(1)} ms`;
      }
    }
  },
};
