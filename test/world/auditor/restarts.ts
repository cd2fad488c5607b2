/** What the manual promises of work that meets a restart or a handover (docs/state.md, events.md, apache-kafka.md). */

import { mayBeTakenOver, outagesOf, untilStored } from './excuses.ts';
import {
  type Attempt,
  acknowledged,
  between,
  type History,
  isBefore,
  isLasting,
  jumpedIn,
  mayBeBetween,
  overlap,
  pieceOf,
  possible,
  type Rules,
  type Span,
  timeOf,
  warningsIn,
} from './history.ts';
import { finalReadsOf, postsOf, replaysOf } from './ledger.ts';
import { startOf } from './runs.ts';
import { replayTimers } from './timers-and-tasks.ts';

/** Unless the error asks for another. */
const BACKOFF_MS_MAX = 3000;
/** For each jump, since a start ignores a clock that is less than 10 s behind. */
const LATE_MS_MAX = 12_000;

function lastAttempt({ attempts }: History, id: string, part: string): Attempt | undefined {
  return attempts.findLast((one) => one.id === id && one.part === part);
}

function latestDueOf(history: History, id: string, read: Span, start: Span): number {
  const [setter, set] = [postsOf(history).get(id), lastAttempt(history, id, 'handle')];
  if (!setter || !set || replaysOf(history, setter, read).length > 0) return Infinity;
  return set.ended + (setter.given.timer?.afterMs ?? 0) + jumpedIn(history, between(set, start)) + 1;
}

/** The parts of a span that none of the others covers. */
function gapsIn({ began, ended }: Span, others: readonly Span[]): Span[] {
  const gaps: Span[] = [];
  let from = began;
  for (const other of others.toSorted((one, next) => one.began - next.began)) {
    gaps.push({ began: from, ended: Math.min(other.began, ended) });
    from = Math.max(from, other.ended);
  }
  return [...gaps, { began: from, ended }].filter((gap) => gap.began < gap.ended);
}

/** The longest time between two breaks in which the pipeline ran nothing. A backoff may begin anew after a break. */
export function idleMsIn(history: History, pipeline: string, span: Span): number {
  const attempts = history.attempts.filter((one) => one.pipeline === pipeline && one.part !== 'consume');
  const idleMsOf = (part: Span) => gapsIn(part, attempts).reduce((sum, { began, ended }) => sum + ended - began, 0);
  return Math.max(0, ...gapsIn(span, breaksOf(history, pipeline)).map(idleMsOf));
}

/** When the pipeline had a reason to begin nothing. */
function breaksOf(history: History, pipeline: string): Span[] {
  const resumes = acknowledged(history, 'resume', { pipeline });
  const pauses = possible(history, 'pause', { pipeline }).map((pause) => ({
    began: pause.began,
    ended: resumes.find((resume) => isBefore(pause, resume))?.ended ?? Infinity,
  }));
  const downtimes = history.lives.map(({ readyAt }, index) => ({
    began: history.lives[index - 1]?.ended ?? 0,
    ended: Math.min(readyAt, history.lives[index]?.ended ?? Infinity),
  }));
  const onKafka = { began: history.onKafkaSince, ended: Infinity };
  return [...pauses, ...downtimes, ...history.troubles, ...history.moves, onKafka];
}

/** `notbefore` names a calendar time, and so does a job that waits without failing. */
function waitsForDate(history: History, id: string): boolean {
  return Boolean(postsOf(history).get(id)?.given.delayMs) || startOf(history, id)?.given.mishap === 'later';
}

/** Whether a call, and not the end of a backoff, may have caused the next attempt. */
function mayBeAskedFor(history: History, failed: Attempt, next: Attempt): boolean {
  // A start retries what is parked.
  const given = postsOf(history).get(failed.id)?.given;
  if (history.parks && given !== undefined && isLasting(given)) return true;
  return (['retry', 'redrive', 'seek', 'start'] as const)
    .flatMap((name) => possible(history, name, failed))
    .some((call) => call.began > failed.began && mayBeBetween(failed, call, next));
}

/** The tasks and steps of a key may run beside its events, and beside each other. */
function queueOf(attempt: Attempt): string {
  const { pipeline, key, part } = attempt;
  return ['handle', 'timer', 'run'].includes(part) ? `${pipeline} ${key}` : pieceOf(attempt);
}

export const RESTART_RULES: Rules = {
  *'a timer that came due before a start goes before later events'(history) {
    if (!history.isAlone) return;
    for (const read of finalReadsOf(history))
      for (const [index, { type, id }] of read.lines.entries()) {
        const [post, handled] = [postsOf(history).get(id), lastAttempt(history, id, 'handle')];
        const life = handled && history.lives[handled.process - 1];
        if (type !== 'event' || !post || !life || isLasting(post.given) || post.given.delayMs) continue;
        const start = { began: life.began, ended: life.readyAt };
        if (!isBefore(start, post) || outagesOf(history, handled.process).some((outage) => overlap(outage, start)))
          continue;
        // The event may also replace a timer, which then never fires.
        for (const timer of replayTimers(history, { ...read, lines: read.lines.slice(0, index) }).set)
          if (latestDueOf(history, timer, read, start) < life.began)
            yield `${id} has overtaken the timer of ${timer}, which was due before the start ${timeOf(start)}`;
      }
  },

  *'a retry waits no longer than its backoff, whatever the clock says'(history) {
    if (!history.isAlone) return;
    for (const pipeline of ['ledger', 'mail']) {
      const attempts = history.attempts.filter(
        (one) => one.pipeline === pipeline && ['handle', 'task', 'run'].includes(one.part),
      );
      for (const failed of attempts.filter(({ how, id }) => how === 'threw' && !waitsForDate(history, id))) {
        const next = attempts.find((one) => one.id === failed.id && one.part === failed.part && isBefore(failed, one));
        if (next === undefined || mayBeAskedFor(history, failed, next)) continue;
        const wait = { began: failed.ended, ended: next.began };
        const jumps = history.jumps.filter(({ at }) => at > wait.began && at < wait.ended).length;
        const idleMs = idleMsIn(history, pipeline, wait);
        if (idleMs > (failed.retryAfterMs ?? BACKOFF_MS_MAX) + Math.max(1, jumps) * LATE_MS_MAX)
          yield `${next.part} of ${next.id} began ${timeOf(next)}, after ${pipeline} was idle for ${Math.round(idleMs)} ms`;
      }
    }
  },

  *'a key runs in one process at a time'(history) {
    const calls = history.attempts.filter(({ part }) => part !== 'consume');
    for (const old of calls) {
      // A stop gives up on a call that ignores its signal.
      const givenUp = warningsIn(history, old, /calls have not ended/).find(({ process }) => process === old.process);
      const ended = givenUp?.at ?? old.ended;
      for (const one of calls.filter((call) => call.process !== old.process && queueOf(call) === queueOf(old)))
        if (one.began > old.began && one.began < ended)
          yield {
            detail: `${one.part} of ${one.id} began ${timeOf(one)}, while process ${old.process} ran ${old.id}`,
            excuse: mayBeTakenOver(history, untilStored(history, old))
              ? 'a key in two processes after a takeover'
              : undefined,
          };
    }
  },
};
