/** What the manual promises of a queue's live `concurrency`, and of a cancel or a retry of a selection (docs/jobs.md, schedules.md). */

import { isUndisturbed } from './calm.ts';
import { excuseForRepeat, outagesOf, untilStored } from './excuses.ts';
import {
  type Attempt,
  acknowledged,
  at,
  between,
  type Call,
  covers,
  type History,
  isBefore,
  jumpedIn,
  mayBeBetween,
  overlap,
  possible,
  type Rules,
  type Span,
  timeOf,
} from './history.ts';
import { idleMsIn } from './restarts.ts';
import { seenRunsOf, startOf } from './runs.ts';

const pipeline = 'mail';
/** Without a fault, a process has acted on a call within this time. */
const REACTION_MS = 1000;

function jobsOf({ attempts }: History): Attempt[] {
  return attempts.filter((one) => one.pipeline === pipeline);
}

function firstAttemptOf({ attempts }: History, { given }: Call<'start'>): Attempt | undefined {
  return attempts.find(({ id }) => id === given.id);
}

/** The values that `concurrency` may have had in a span. */
function slotsIn(history: History, span: Span): number[] {
  const earlier = acknowledged(history, 'slots').filter((set) => isBefore(set, span));
  const sets = possible(history, 'slots').filter(
    (set) => !isBefore(span, set) && !earlier.some((next) => isBefore(set, next)),
  );
  return [...(earlier.length === 0 ? [history.firstSlots] : []), ...sets.map(({ given }) => given.slots)];
}

/** A process knows of all changes before this span. It hears of none during its outages. */
function unheardBy(history: History, { process, began: ended }: Attempt): Span {
  let began = ended - REACTION_MS;
  for (const outage of outagesOf(history, process).toReversed())
    if (overlap(outage, { began, ended })) began = Math.min(began, outage.began - REACTION_MS);
  return { began, ended };
}

/** The acknowledged starts whose keys no other call can have changed, except this one. */
function soleStartsOf(history: History, except?: Call): Call<'start'>[] {
  return acknowledged(history, 'start', { pipeline }).filter((start) =>
    (['start', 'cancel', 'drop', 'erase'] as const)
      .flatMap((name) => possible(history, name, start))
      .every((call) => call === start || call === except),
  );
}

function mayBePaused(history: History, span: Span): boolean {
  const resumes = acknowledged(history, 'resume', { pipeline }).filter((resume) => isBefore(resume, span));
  const isPaused = possible(history, 'pause', { pipeline }).some(
    (pause) => !isBefore(span, pause) && !resumes.some((resume) => isBefore(pause, resume)),
  );
  // An erase stops the pipelines for a moment.
  return isPaused || possible(history, 'erase').some((erase) => overlap(erase, span));
}

export const QUEUE_RULES: Rules = {
  *'no more jobs begin than the concurrency allows'(history) {
    const jobs = jobsOf(history);
    for (const job of jobs) {
      const others = jobs.filter((one) => one !== job && one.process === job.process && overlap(one, at(job.began)));
      const slots = Math.max(...slotsIn(history, unheardBy(history, job))) * Math.max(1, history.threads);
      if (others.length >= slots)
        yield `${job.id} began ${timeOf(job)}, beside ${others.length} jobs in ${slots} slots`;
    }
  },

  *'a job does not wait beside a free slot'(history) {
    for (const start of soleStartsOf(history).filter(({ given }) => !given.delayMs)) {
      const first = firstAttemptOf(history, start);
      const wait = first && { began: first.began - 2 * REACTION_MS, ended: first.began };
      if (wait === undefined || !isBefore(start, wait) || wait.ended > history.onKafkaSince) continue;
      if (!isUndisturbed(history, wait) || mayBePaused(history, wait)) continue;
      const busy = jobsOf(history).filter((one) => overlap(one, { ...wait, ended: wait.ended - REACTION_MS / 2 }));
      const slots = Math.min(...slotsIn(history, wait));
      if (busy.length < slots)
        yield `${start.given.id} waited ${timeOf(wait)}, with ${busy.length} jobs in ${slots} slots`;
    }
  },

  *'a cancel of a selection takes all its jobs or none, and counts them'(history) {
    const cancelled = new Set(seenRunsOf(history).flatMap(({ id, phase }) => (phase === 'cancelled' ? id : [])));
    for (const cancel of possible(history, 'cancel', { pipeline }).filter(({ isPrefix }) => isPrefix)) {
      const selected = soleStartsOf(history, cancel).filter((one) => covers(cancel, one) && isBefore(one, cancel));
      const taken = selected.filter(({ given }) => cancelled.has(given.id));
      const all = possible(history, 'start').filter((one) => covers(cancel, one) && !isBefore(cancel, one));
      if (typeof cancel.value === 'number' && (cancel.value < taken.length || cancel.value > all.length))
        yield `the cancel ${timeOf(cancel)} counts ${cancel.value}, and has taken ${taken.length} of ${all.length} jobs`;
      // Another rule has the cancels that have resolved.
      if (cancel.outcome !== 'unknown' || cancel.given.isSelective || taken.length === 0) continue;
      for (const first of selected.flatMap((start) => firstAttemptOf(history, start) ?? []))
        if (isBefore(cancel, first))
          yield `the cancel ${timeOf(cancel)} has taken ${taken[0]?.given.id}, but not ${first.id}`;
    }
  },

  *'a retry of the delayed jobs ends their backoff, and nothing else does'(history) {
    const sole = new Set(soleStartsOf(history).map(({ given }) => given.id));
    for (const failed of jobsOf(history).filter(({ id, how }) => how === 'threw' && sole.has(id))) {
      const next = history.attempts.find((one) => one.id === failed.id && isBefore(failed, one));
      if (next === undefined || failed.retryAfterMs === undefined) continue;
      const isBackoff = startOf(history, failed.id)?.given.mishap === 'much-later';
      const retries = possible(history, 'retry', failed).filter(
        (retry) => isBackoff && retry.given.endsBackoff && mayBeBetween(failed, retry, next),
      );
      const dueAt = failed.ended + failed.retryAfterMs - jumpedIn(history, between(failed, next)) - 1;
      if (retries.length === 0 && next.began < dueAt)
        yield { detail: `${next.id} began early, ${timeOf(next)}`, excuse: excuseForRepeat(history, failed) };
      const firm = retries.find((one) => one.outcome === 'acknowledged' && isBefore(untilStored(history, failed), one));
      if (
        firm &&
        history.isAlone &&
        idleMsIn(history, pipeline, { began: firm.ended, ended: next.began }) > 5 * REACTION_MS
      )
        yield `${next.id} began ${timeOf(next)}, long after its retry ${timeOf(firm)}`;
    }
  },
};
