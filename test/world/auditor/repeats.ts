/** When the manual lets a job, a step or a task run again (docs/jobs.md, apache-kafka.md). Their effects are outside, so a repeat shows in no state. */

import { excuseForRepeat, untilStored } from './excuses.ts';
import {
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
import { postsOf, replaysOf } from './ledger.ts';

/** No work takes this long unless it hangs, and then its timeout aborts it. */
const HANGING_MS = 15_000;
/** These return their effects with their result, so a repeat does no harm. A consumer has its own rule. */
const OTHER_PARTS = ['handle', 'timer', 'consume'];

export function hasOutsideEffect({ part }: Attempt): boolean {
  return !OTHER_PARTS.includes(part);
}

/** Each call of a job, a step or a task that ended in this way, with the next call for the same work. */
function* repeatsAfter(history: History, how: Attempt['how']): Iterable<readonly [Attempt, Attempt]> {
  const attempts = history.attempts.filter(hasOutsideEffect);
  for (const last of attempts.filter((one) => one.how === how)) {
    const again = attempts.find((one) => one.began > last.began && pieceOf(one) === pieceOf(last));
    if (again !== undefined) yield [last, again];
  }
}

/** Whether a seek has repeated the event that starts this task. */
function isStartedAgain(history: History, { part, id }: Attempt): boolean {
  const post = postsOf(history).get(id);
  if (part !== 'task' || post === undefined) return false;
  const starts = history.attempts.filter((one) => one.id === id && one.part === 'handle' && one.how === 'returned');
  return starts.slice(1).some((start) => replaysOf(history, post, start).length > 0);
}

export function excuseForRunningAgain(history: History, last: Attempt): string | undefined {
  if (isStartedAgain(history, last)) return 'a repeat after a seek';
  // A seek takes the pipeline's partitions away for a moment (core/SPEC.md#interrupted-tasks).
  const meetsSeek = possible(history, 'seek', last).some((seek) => overlap(seek, untilStored(history, last)));
  return meetsSeek ? 'a repeat of what a seek has interrupted' : excuseForRepeat(history, last);
}

export const REPEAT_RULES: Rules = {
  *'a job, step or task that has returned runs again only after a fault'(history) {
    for (const [last, again] of repeatsAfter(history, 'returned'))
      yield {
        detail: `${pieceOf(last)} returned ${timeOf(last)}, and began again ${timeOf(again)}`,
        excuse: excuseForRunningAgain(history, last),
      };
  },

  *'a job, step or task is interrupted only by a fault, a move, or the stop of its own process'(history) {
    for (const [last, again] of repeatsAfter(history, 'aborted')) {
      const hasStopped = (history.lives[last.process - 1]?.ended ?? Infinity) < last.ended;
      const mayHaveMoved = history.moves.some((move) => overlap(move, last));
      const isRetried = possible(history, 'retry').some((retry) => mayBeBetween(last, retry, again));
      if (hasStopped || mayHaveMoved || isRetried || last.ended - last.began >= HANGING_MS) continue;
      yield {
        detail: `${pieceOf(last)} ${timeOf(last)} was aborted in process ${last.process}, and began again ${timeOf(again)}`,
        excuse: excuseForRunningAgain(history, last),
      };
    }
  },

  *'a job or step that keeps failing is tried no more often than it may be'(history) {
    for (const { given } of possible(history, 'start').filter((start) => isLasting(start.given))) {
      const allowed = given.mishap === 'fatal' ? 1 : ATTEMPTS;
      const failures = history.attempts.filter(({ id, how }) => id === given.id && how === 'threw');
      for (const first of failures) {
        const tries = failures.filter((one) => one.began >= first.began && pieceOf(one) === pieceOf(first));
        const extra = tries[allowed];
        if (extra === undefined) continue;
        // A cancel continues a run that is held in an undo.
        const calls = [...possible(history, 'retry'), ...possible(history, 'cancel')];
        if (calls.some((call) => mayBeBetween(first, call, extra))) continue;
        yield {
          detail: `${pieceOf(first)} failed ${allowed + 1} times, from ${first.began.toFixed(1)} ms`,
          excuse: tries
            .slice(0, allowed)
            .map((one) => excuseForRunningAgain(history, one))
            .find(Boolean),
        };
      }
    }
  },
};
