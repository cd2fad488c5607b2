/** What the manual promises of `send` with `start` (docs/workflows.md). */

import { acknowledged, isBefore, possible, READ_SUFFIX, type Rules, type Survey, timeOf } from './history.ts';

function readBy({ comments }: Survey, key: string): readonly string[] {
  return comments?.[key + READ_SUFFIX] ?? [];
}

/** A run that is held keeps its events. */
function waitingIn({ comments, runs }: Survey, key: string): readonly string[] {
  const isHeld = runs.digest?.got.some((run) => run.key === key && run.phase === 'held');
  return (isHeld && comments?.[key]) || [];
}

export const DIGEST_RULES: Rules = {
  *'an event with a start reaches one run, or is one dead letter'(history) {
    for (const survey of history.surveys)
      for (const sent of possible(history, 'comment')) {
        const letters = survey.letters.map(({ id }) => id);
        const places = [...readBy(survey, sent.key), ...waitingIn(survey, sent.key), ...letters];
        const { length } = places.filter((id) => id === sent.given.id);
        if (length > 1 || (length === 0 && sent.outcome === 'acknowledged'))
          yield `${sent.given.id} was sent to ${sent.key} ${timeOf(sent)}, and is found ${length} times`;
      }
  },

  *'only a failure or a cancel makes an event with a start a dead letter'({ surveys }) {
    for (const { pipeline, id, cause } of surveys.flatMap(({ letters }) => letters))
      if (pipeline === 'digest' && !/is unread: its run (has failed|was cancelled)/.test(cause))
        yield `${id}: ${cause}`;
  },

  *'events with a start pass from run to run in their order'(history) {
    const firstTryOf = (id: string) => possible(history, 'comment').find(({ given }) => given.id === id);
    // A redrive puts its events after the others.
    for (const survey of history.surveys.filter(({ isRepaired }) => !isRepaired))
      for (const sent of acknowledged(history, 'comment')) {
        const read = readBy(survey, sent.key);
        const ahead = read.slice(0, Math.max(0, read.indexOf(sent.given.id))).flatMap((id) => firstTryOf(id) ?? []);
        for (const other of ahead) if (isBefore(sent, other)) yield `${other.given.id} has overtaken ${sent.given.id}`;
      }
  },
};
