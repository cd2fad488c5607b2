/** The rules of `keepMs` and `remove`. Their runs have pipelines and calls of their own, so no other rule has to excuse a missing run. */

import {
  type Acknowledged,
  acknowledged,
  between,
  type Call,
  covers,
  type History,
  isBefore,
  jumpedIn,
  KEEP_MS,
  mayBeBetween,
  nameOf,
  overlap,
  possible,
  type Rules,
  type Span,
  timeOf,
} from './history.ts';

/** The product's clock has whole milliseconds. */
const ROUNDING_MS = 1;

/** At most how long ago the run has ended, at the end of `span`. Negative if it must still be open. */
function endedAgoMs(history: History, add: Call<'add'>, span: Span): number {
  return span.ended - add.began - add.given.delayMs + jumpedIn(history, between(add, span)) + ROUNDING_MS;
}

/** Whether its expiry, or a removal other than `read` itself, may have deleted the run. */
function mayBeGone(history: History, add: Call<'add'>, read: Span): boolean {
  if (endedAgoMs(history, add, read) >= KEEP_MS) return true;
  return possible(history, 'remove', add).some(
    (removal) => removal !== read && mayBeBetween(add, removal, read) && endedAgoMs(history, add, removal) >= 0,
  );
}

/** The starts whose runs the removal covers, and that were seen to be done before it. */
function doneBefore(history: History, removal: Acknowledged<'remove'>): Call<'add'>[] {
  const seen = acknowledged(history, 'look').flatMap((look) => (isBefore(look, removal) ? look.value : []));
  const ids = new Set(seen.filter(({ phase }) => phase === 'done').map(({ id }) => id));
  return possible(history, 'add').filter(
    (add) => covers(removal, add) && ids.has(add.given.id) && !mayLookLater(history, add, removal),
  );
}

/** Whether the run's time or offset may fall within the call, so that it is spared (docs/jobs.md#the-handle). */
function mayLookLater(history: History, add: Call<'add'>, removal: Span): boolean {
  const life = between(add, removal);
  return jumpedIn(history, life) > 0 || history.moves.some((move) => overlap(move, life));
}

export const CLEANUP_RULES: Rules = {
  *'a run goes only by its expiry, or by a removal after its end'(history) {
    for (const look of acknowledged(history, 'look'))
      for (const add of acknowledged(history, 'add').filter((one) => covers(look, one) && isBefore(one, look)))
        if (!look.value.some(({ key }) => key === add.key) && !mayBeGone(history, add, look))
          yield `${nameOf(add)} was started ${timeOf(add)}, and is missing ${timeOf(look)}`;
  },

  *'a removed run stays gone'(history) {
    for (const removal of acknowledged(history, 'remove')) {
      const later = acknowledged(history, 'look').flatMap((look) => (isBefore(removal, look) ? look.value : []));
      for (const add of doneBefore(history, removal))
        if (later.some(({ id }) => id === add.given.id)) yield `${nameOf(add)} outlives its removal ${timeOf(removal)}`;
    }
  },

  *'a removal counts the runs that it has deleted'(history) {
    for (const removal of acknowledged(history, 'remove')) {
      const adds = possible(history, 'add').filter((add) => covers(removal, add) && !isBefore(removal, add));
      const isOnlyStart = (add: Call) => adds.every((other) => other === add || other.key !== add.key);
      const min = doneBefore(history, removal).filter((add) => isOnlyStart(add) && !mayBeGone(history, add, removal));
      const max = new Set(adds.filter((add) => endedAgoMs(history, add, removal) >= 0).map(({ key }) => key));
      if (removal.value < min.length || removal.value > max.size)
        yield `${nameOf(removal)} counts ${removal.value} ${timeOf(removal)}, and not ${min.length} to ${max.size}`;
    }
  },

  *'every ended run expires'(history) {
    for (const { pipeline, given, value } of acknowledged(history, 'look'))
      if (given.isLast && value.length > 0) yield `${pipeline} keeps ${value.length}: ${JSON.stringify(value[0])}`;
  },
};
