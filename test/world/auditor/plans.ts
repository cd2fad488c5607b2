/** What the manual promises of rounds, and of children with keys (docs/workflows.md). An attempt's `item` is its round. */

import {
  type Attempt,
  acknowledged,
  between,
  billKeyOf,
  type Call,
  type History,
  isBefore,
  jumpedIn,
  mayBeDropped,
  mayBeErased,
  overlap,
  PLAN_PARTS,
  pieceOf,
  possible,
  type Rules,
  type Span,
  timeOf,
} from './history.ts';
import { hasReturned, type Surveyed, surveyedRunsOf } from './orders.ts';

const UNDOS = ['credit', 'revoke'];

function certain(attempts: readonly Attempt[]): Attempt[] {
  return attempts.filter(({ part, isDoubtful }) => PLAN_PARTS.some((one) => one === part) && !isDoubtful);
}

function inRound(attempts: readonly Attempt[], round: number): Attempt[] {
  return attempts.filter(({ item }) => item === round);
}

/** Each pair of a plan's attempts whose second one belongs to a later round. */
function* acrossRounds({ attempts }: History): Iterable<readonly [Attempt, Attempt]> {
  const all = certain(attempts);
  for (const later of all)
    for (const earlier of all)
      if (earlier.id === later.id && Number(earlier.item) < Number(later.item)) yield [earlier, later];
}

/** Whether the event was stored before this step, and so before the deadline of the wait after it. */
function mustArrive(history: History, sent: Call, step: Span | undefined, { survey }: Surveyed): boolean {
  if (step === undefined || mayBeErased(history, sent, survey) || mayBeDropped(history, sent, survey)) return false;
  return sent.ended < step.began - jumpedIn(history, between(sent, survey));
}

export const PLAN_RULES: Rules = {
  *'rounds run one after another, each with new step ids'(history) {
    for (const [earlier, later] of acrossRounds(history)) {
      if (!isBefore(earlier, later)) yield `${pieceOf(earlier)} ran after ${pieceOf(later)} had begun ${timeOf(later)}`;
      if (later.token !== undefined && later.token === earlier.token)
        yield `${pieceOf(later)} has the id of ${pieceOf(earlier)}`;
    }
    for (const { id, result, round, start, attempts } of surveyedRunsOf(history, 'plan')) {
      const { rounds = 0 } = start.given;
      const closed = new Set(attempts.filter((one) => hasReturned([one], ['close'])).map(({ item }) => item));
      if (result !== undefined && [round, result.round, closed.size].some((count) => count !== rounds))
        yield `${id} is done in round ${round} of ${rounds}, and has closed [${[...closed]}]`;
    }
  },

  *'a new round has the deployed version, and never a lower one than the last'(history) {
    for (const [earlier, later] of acrossRounds(history)) {
      const lives = history.lives.filter(({ began, goneAt = Infinity }) =>
        overlap({ began, ended: goneAt }, between(earlier, later)),
      );
      const least = Math.max(earlier.version ?? 0, Math.min(...lives.map(({ version = 0 }) => version)));
      if (later.version !== undefined && later.version < least)
        yield `${pieceOf(later)} has version ${later.version} ${timeOf(later)}, not ${least}`;
    }
  },

  *'events cross the seams of rounds once, and in their order'(history) {
    for (const plan of surveyedRunsOf(history, 'plan')) {
      const { id, notes = [], round = 1, start, attempts } = plan;
      const sent = possible(history, 'approve', start);
      const arrived = notes.flatMap((note) => sent.find(({ given }) => given.id === note) ?? []);
      const isInOrder = arrived.every((one, at) => arrived.slice(at + 1).every((next) => !isBefore(next, one)));
      if (new Set(arrived).size !== notes.length || !isInOrder) yield `${id} has the notes [${notes}]`;
      // Only a round that has got past its wait is sure to have seen the events before it.
      const passed = inRound(certain(attempts), round).some(({ part }) => part === 'close') ? round : round - 1;
      const [renewal] = inRound(attempts, passed);
      // A run's end turns the notes that it has left unread into dead letters. One that came too late has not arrived.
      const unread = plan.survey.letters.filter(({ cause }) => !cause.endsWith('its run has ended'));
      const known = [...notes, ...unread.map(({ eventId }) => eventId)];
      for (const note of acknowledged(history, 'approve', start))
        if (!known.includes(note.given.id) && mustArrive(history, note, renewal, plan))
          yield `${id} has lost ${note.given.id}, which was sent ${timeOf(note)}`;
    }
  },

  *'a failure or a cancel undoes the open round, and no other'(history) {
    for (const { id, phase, round = 1, start, attempts } of surveyedRunsOf(history, 'plan')) {
      for (const undo of certain(attempts).filter(({ part }) => UNDOS.includes(part)))
        if (phase === 'done' || undo.item !== round) yield `${pieceOf(undo)} has run, and round ${round} is ${phase}`;
      const last = inRound(attempts, round);
      // A cancel during the last step is too late for its round.
      const isUndone = phase === 'failed' || (phase === 'cancelled' && !hasReturned(last, ['close']));
      if (!isUndone || possible(history, 'cancel', start).some(({ given }) => !given.undo)) continue;
      if (hasReturned(certain(last), ['renew']) && !hasReturned(last, ['revoke']))
        yield `${id} is ${phase}, and round ${round} stays renewed`;
      // A cancel can still stop a child workflow after its step, at its wait.
      const isBilled = hasReturned(certain(last), [start.given.child === 'receipt' ? 'bill' : 'close']);
      const isChildCancelled = possible(history, 'cancel', { pipeline: 'receipt', key: start.key }).length > 0;
      if (start.given.child && isBilled && !isChildCancelled && !hasReturned(last, ['credit']))
        yield `${id} is ${phase}, and round ${round} stays billed`;
    }
  },

  *'a child with a key responds to its own parent, and gets the events of that key'(history) {
    for (const plan of surveyedRunsOf(history, 'plan')) {
      const { id, key, result, start, attempts } = plan;
      for (const [index, bill] of (result?.bills ?? []).entries()) {
        const round = index + 1;
        const child = { pipeline: 'bill', key: billKeyOf(start.given, key, round) };
        const own = inRound(attempts, round).filter((one) => one.key === child.key);
        if (bill.id !== id || bill.round !== round || !hasReturned(own, ['bill']))
          yield `round ${round} of ${id} has got ${JSON.stringify(bill)}, after ${own.length} attempts of ${child.key}`;
        const isPaid = acknowledged(history, 'approve', child).some((sent) => mustArrive(history, sent, own[0], plan));
        if (isPaid && !bill.isApproved) yield `${child.key} has missed its payment`;
        if (bill.isApproved && possible(history, 'approve', child).length === 0) yield `nobody has paid ${child.key}`;
      }
    }
  },
};
