/** What the manual promises of work that meets a restart or a handover (docs/state.md, pipelines.md, operations.md). */

import {
  type Attempt,
  acknowledged,
  type History,
  isBefore,
  isLasting,
  mayBeBetween,
  overlap,
  possible,
  type Rules,
  type Span,
  timeOf,
} from './history.ts';
import { finalReadsOf, postsOf, replaysOf } from './ledger.ts';

/** The longest backoff is 3 s, and a start ignores a clock that is less than 10 s behind. */
const IDLE_MS_MAX = 15_000;
/** A process notices within this time that it has lost its partitions. */
const SESSION_MS = 45_000;
const DEATHS = ['kill', 'power-cut', 'wrong-clock'];

/** The faults in which a living process may not reach its disk or its peers. */
function outagesOf({ troubles }: History): Span[] {
  return troubles.filter(({ kind = '' }) => !DEATHS.includes(kind));
}

function lastAttempt({ attempts }: History, id: string, part: string): Attempt | undefined {
  return attempts.findLast((one) => one.id === id && one.part === part);
}

/** The longest part of a span that none of the others covers. */
function longestGap({ began, ended }: Span, others: readonly Span[]): number {
  let [longest, from] = [0, began];
  for (const other of others.toSorted((one, next) => one.began - next.began)) {
    longest = Math.max(longest, Math.min(other.began, ended) - from);
    from = Math.max(from, other.ended);
  }
  return Math.max(longest, ended - from);
}

/** When the pipeline had a reason to begin nothing. */
function busySpansOf(history: History, pipeline: string): Span[] {
  const resumes = acknowledged(history, 'resume', { pipeline });
  const pauses = possible(history, 'pause', { pipeline }).map((pause) => ({
    began: pause.began,
    ended: resumes.find((resume) => isBefore(pause, resume))?.ended ?? Infinity,
  }));
  const downtimes = history.lives.map(({ readyAt }, index) => ({
    began: history.lives[index - 1]?.ended ?? 0,
    ended: Math.min(readyAt, history.lives[index]?.ended ?? Infinity),
  }));
  const attempts = history.attempts.filter((one) => one.pipeline === pipeline && one.part !== 'consume');
  return [...pauses, ...downtimes, ...attempts, ...history.troubles, { began: history.onKafkaSince, ended: Infinity }];
}

/** Whether a call, and not the end of a backoff, may have caused the next attempt. */
function mayBeAskedFor(history: History, failed: Attempt, next: Attempt): boolean {
  return (['retry', 'redrive', 'seek', 'start'] as const)
    .flatMap((name) => possible(history, name, failed))
    .some((call) => call.began > failed.began && mayBeBetween(failed, call, next));
}

export const RESTART_RULES: Rules = {
  *'a timer that came due before a start goes before later events'(history) {
    if (!history.isAlone) return;
    for (const read of finalReadsOf(history))
      for (const [index, { type, id }] of read.lines.entries()) {
        const [setter, set, fired] = [
          postsOf(history).get(id),
          lastAttempt(history, id, 'handle'),
          lastAttempt(history, id, 'timer'),
        ];
        const life = fired && history.lives[fired.process - 1];
        if (type !== 'timer' || !setter || !set || !life || replaysOf(history, setter, read).length > 0) continue;
        const dueMs = set.ended + (setter.given.timer?.afterMs ?? 0) + history.jumpedMs + 1;
        const start = { began: life.began, ended: life.readyAt };
        if (dueMs > life.began || outagesOf(history).some((outage) => overlap(outage, start))) continue;
        for (const line of read.lines.slice(0, index).filter((one) => one.type === 'event')) {
          const post = postsOf(history).get(line.id);
          if (post !== undefined && isBefore(start, post) && !isLasting(post.given) && !post.given.delayMs)
            yield `${line.id} has overtaken the timer of ${id}, which was due before the start ${timeOf(start)}`;
        }
      }
  },

  *'a retry waits no longer than its backoff, whatever the clock says'(history) {
    if (!history.isAlone) return;
    for (const pipeline of ['ledger', 'mail']) {
      const busy = busySpansOf(history, pipeline);
      const attempts = history.attempts.filter(
        (one) => one.pipeline === pipeline && ['handle', 'task', 'run'].includes(one.part),
      );
      // `notbefore` names a calendar time.
      for (const failed of attempts.filter(
        ({ how, id }) => how === 'threw' && !postsOf(history).get(id)?.given.delayMs,
      )) {
        const next = attempts.find((one) => one.id === failed.id && one.part === failed.part && isBefore(failed, one));
        if (next === undefined || mayBeAskedFor(history, failed, next)) continue;
        const idleMs = longestGap({ began: failed.ended, ended: next.began }, busy);
        if (idleMs > IDLE_MS_MAX)
          yield `${next.part} of ${next.id} began ${timeOf(next)}, after ${pipeline} was idle for ${Math.round(idleMs)} ms`;
      }
    }
  },

  *'a key runs in one process at a time'(history) {
    const calls = history.attempts.filter(({ part }) => part === 'handle' || part === 'timer');
    // A process that is about to end no longer holds its keys.
    for (const old of calls.filter(({ how }) => how !== 'killed')) {
      const since = { began: old.began - SESSION_MS, ended: old.ended };
      if (outagesOf(history).some((outage) => overlap(outage, since))) continue;
      for (const one of calls.filter(({ key, process }) => key === old.key && process !== old.process))
        if (one.began > old.began && one.began < old.ended)
          yield `${one.part} of ${one.id} began ${timeOf(one)}, while process ${old.process} ran ${old.id}`;
    }
  },
};
