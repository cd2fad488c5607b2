/** What the manual promises of a workflow's steps, undos, children, waits, calls and emits (docs/workflows.md). */

import {
  type Attempt,
  acknowledged,
  between,
  type Call,
  CHILDREN,
  type History,
  jumpedIn,
  mayBeBetween,
  mayBeDropped,
  mayBeErased,
  PICKERS,
  possible,
  type Rules,
  type Run,
  rankOf,
  type Survey,
  timeOf,
} from './history.ts';
import { eventsIn } from './ledger.ts';
import { hasEnded, startOf } from './runs.ts';

/** One of these has to reverse each part. A child that has finished is recalled, and any other undoes itself. */
const UNDOS = { charge: ['refund'], pack: ['unpack', 'recall'] };

export interface Surveyed extends Run {
  readonly survey: Survey;
  readonly start: Call<'start'>;
  readonly attempts: readonly Attempt[];
}

/** The runs at rest that no erase has touched. */
export function* surveyedRunsOf(history: History, pipeline: string): Iterable<Surveyed> {
  for (const survey of history.surveys)
    for (const run of survey.runs[pipeline]?.got ?? []) {
      const start = startOf(history, run.id);
      if (start === undefined || mayBeErased(history, start, survey)) continue;
      yield {
        ...run,
        survey,
        start,
        attempts: history.attempts.filter(({ id, began }) => id === run.id && began < survey.began),
      };
    }
}

function ordersOf(history: History): Iterable<Surveyed> {
  return surveyedRunsOf(history, 'order');
}

export function hasReturned(attempts: readonly Attempt[], parts: readonly string[]): boolean {
  return attempts.some(({ part, how }) => parts.includes(part) && how === 'returned');
}

export const ORDER_RULES: Rules = {
  *'steps, children and undos run one after another'({ attempts }) {
    const parts = attempts.filter((attempt) => rankOf(attempt) >= 0);
    for (const later of parts.filter(({ isDoubtful }) => !isDoubtful))
      for (const earlier of parts.filter((one) => one.id === later.id && rankOf(one) < rankOf(later)))
        if (earlier.ended > later.began)
          yield `${earlier.part} of ${later.id} ${timeOf(earlier)} ran after ${later.part} had begun ${timeOf(later)}`;
  },

  *'map runs each item, a few at a time, and keeps the order of the results'(history) {
    for (const { id, result, start, attempts } of ordersOf(history)) {
      const picks = attempts.filter(({ part }) => part === 'pick');
      // A held item gives up its slot, and a retry continues all held items at once.
      const followsRetry = (pick: Attempt): boolean =>
        possible(history, 'retry', start).some((retry) =>
          picks.some((one) => one.how === 'threw' && mayBeBetween(one, retry, pick)),
        );
      for (const pick of picks.filter((one) => !followsRetry(one))) {
        const others = picks.filter((one) => one.process === pick.process && one.began < pick.began);
        if (others.filter(({ ended }) => ended > pick.began).length >= PICKERS)
          yield `${id} began too many items ${timeOf(pick)}`;
      }
      const items = Array.from({ length: start.given.items ?? 0 }, (_, item) => item);
      const isPicked = (item: number) => picks.some((one) => one.item === item && one.how === 'returned');
      if (result !== undefined && ((result.picked ?? []).join() !== items.join() || !items.every(isPicked)))
        yield `${id} has the results [${result.picked}], and has picked [${items.filter(isPicked)}]`;
    }
  },

  *'a failed or cancelled run is undone, and no other'(history) {
    for (const { id, phase, attempts, start } of ordersOf(history)) {
      const certain = attempts.filter(({ isDoubtful }) => !isDoubtful);
      const stops = possible(history, 'cancel').filter(({ given }) => !given.undo);
      const mayBeSpared = stops.some(({ key, isPrefix }) => (isPrefix ? start.key.startsWith(key) : key === start.key));
      for (const [part, undos] of Object.entries(UNDOS)) {
        if (phase === 'done' && certain.some((one) => undos.includes(one.part)))
          yield `${id} is done, and ${part} was undone`;
        if ((phase !== 'failed' && phase !== 'cancelled') || mayBeSpared) continue;
        if (hasReturned(certain, [part]) && !hasReturned(attempts, undos)) yield `${id} is ${phase}, and ${part} stays`;
      }
    }
  },

  *'a child has ended when its parent has'(history) {
    for (const parent of [...ordersOf(history), ...surveyedRunsOf(history, 'plan')])
      for (const child of CHILDREN.flatMap((name) => parent.survey.runs[name]?.got ?? []))
        if (child.id === parent.id && hasEnded(parent) && !hasEnded(child))
          yield `${parent.key} is ${parent.phase}, and ${child.key} is ${child.phase}`;
  },

  *'a wait gets an event that came in time, and no other'(history) {
    for (const { id, result, start, attempts, survey } of ordersOf(history)) {
      if (result === undefined || start.given.approvalMs === null) continue;
      // The wait begins after the charge.
      const [charge = start] = attempts;
      const deadline = charge.began + (start.given.approvalMs ?? 0) - jumpedIn(history, between(start, survey)) - 1;
      const isInTime = acknowledged(history, 'approve', start).some(
        (sent) => sent.ended < deadline && !mayBeErased(history, sent, charge) && !mayBeDropped(history, sent, survey),
      );
      if (isInTime && !result.isApproved) yield `${id} has missed its approval`;
      if (result.isApproved && possible(history, 'approve', start).length === 0) yield `nobody has approved ${id}`;
      if (result.isApprovedTwice) yield `${id} has got its one approval twice`;
    }
  },

  *'a call or an emit of a run takes effect once'(history) {
    for (const { id, key, phase, survey, attempts } of ordersOf(history)) {
      const arrived = eventsIn(survey.mirror[key] ?? []).join();
      const hasPassed = phase === 'done' || attempts.some(({ part, isDoubtful }) => part === 'finish' && !isDoubtful);
      const allowed = [`${id}call,${id}emit`, ...(hasPassed ? [] : ['', `${id}call`])];
      if (!allowed.includes(arrived)) yield `${id} is ${phase}, and the mirror has [${arrived}]`;
    }
  },
};
