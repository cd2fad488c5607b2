/** Draws the events of one input: in order, out of order, late, repeated, expired, unreadable, and far in the future. */

import type { EventInit } from 'threadkeeper/plugin';
import type { Prng } from '../../simulation/prng.ts';
import { someOf } from './random-arguments.ts';

/** Shortly before summer time begins in Berlin, and long before any run, so the system clock decides nothing. */
export const START_MS = Date.parse('2020-03-24T00:00:00Z');
/** How many units of time a round covers. */
export const ROUND_UNITS = 14;
export const KEYS = ['ada', 'bob', 'cy', '7', 'é/ö'];
/** It accepts the first of `FUTURES`, and not the second. */
export const FAR_AHEAD_MS = 1e13;
const FUTURES = ['2200-01-01T00:00:00Z', '9000-01-01T00:00:00Z'].map(Date.parse);

export interface Input {
  readonly topic: string;
  readonly partitions: number;
  /** Its definition takes the time from the data. */
  readonly hasOwnTime: boolean;
  readonly hasSchema: boolean;
}

export interface EventRules extends Input {
  /** The name of its definition. */
  readonly owner: string;
  readonly unitMs: number;
  /** A large round has this many times the usual events. */
  readonly size: number;
  readonly isInOrder: boolean;
  /** No event has the time of another key's event, or of a window's result. */
  readonly avoidsTies: boolean;
  /** No event fails for good. */
  readonly isReadable: boolean;
}

export interface Round {
  readonly number: number;
  /** It may have an event that moves the time beyond all others. */
  readonly isLast: boolean;
  readonly isLarge: boolean;
  readonly mayExpire: boolean;
}

export function drawEvents(dice: Prng, rules: EventRules, round: Round): readonly EventInit[] {
  const length = dice.chance(0.05) ? 0 : dice.between(8, 22) * (round.isLarge ? rules.size : 1);
  const units = Array.from({ length }, () => dice.below(ROUND_UNITS) + (round.isLarge ? dice.below(10) / 10 : 0));
  const drawn = units
    .sort((a, b) => a - b)
    .map((unit) => {
      const behind = rules.isInOrder ? 0 : dice.pick([0, 0, 0, 0, 0, 0, 1, 2, dice.between(3, 14)]);
      return placed(dice, rules, START_MS + Math.round((round.number * ROUND_UNITS + unit - behind) * rules.unitMs));
    });
  if (rules.isInOrder) drawn.sort((a, b) => a.timeMs - b.timeMs);
  const events: EventInit[] = [];
  for (const place of drawn) {
    events.push(eventAt(dice, rules, `${rules.topic}.${round.number}.${events.length}`, place));
    if (!rules.isInOrder && dice.chance(0.08)) events.push(dice.pick(events));
  }
  // At the end of its partition, it holds up no other event in a merge, however much that reads at once.
  if (round.isLast && dice.chance(0.4))
    events.push(eventAt(dice, rules, `${rules.topic}.future`, placed(dice, rules, dice.pick(FUTURES))));
  return round.mayExpire ? events : events.map(({ expiresat: _, ...lasting }) => lasting);
}

interface Place {
  /** Null for none. */
  readonly key: string | null;
  readonly timeMs: number;
}

/** Most times are on the edges of windows, or one millisecond off. */
function placed(dice: Prng, { partitions, avoidsTies, size }: EventRules, timeMs: number): Place {
  const isRare = size > 1 && !avoidsTies && dice.chance(0.3);
  const key = isRare ? `rare${dice.below(8 * size)}` : dice.pick([...KEYS, ...KEYS.slice(0, 2)]);
  // An event without a key may go to any partition.
  if (partitions === 1 && dice.chance(0.06)) return { key: null, timeMs };
  return { key, timeMs: timeMs + (avoidsTies ? 10 * KEYS.indexOf(key) : dice.pick([0, 0, 0, 0, -1, 1])) };
}

function eventAt(dice: Prng, rules: EventRules, id: string, { key, timeMs }: Place): EventInit {
  const { owner, hasOwnTime, hasSchema, isReadable, size } = rules;
  const faults = [...(hasOwnTime ? [{ at: 'never' }] : []), ...(hasSchema ? [{ isInvalid: true }] : [])];
  const fault = !isReadable && faults.length > 0 && dice.chance(0.03 / size) ? dice.pick(faults) : null;
  const value = { n: dice.below(100), list: [dice.below(10)], ...(hasOwnTime && { at: timeMs }), ...fault };
  const isEmpty = fault === null && dice.chance(0.08);
  // An unreadable event is first in the order of times, so it delays no other.
  const isTimeUsed = isEmpty || (!hasOwnTime && fault === null);
  const expiresat = dice.pick(['2001-01-01T00:00:00Z', '2999-01-01T00:00:00Z']);
  return {
    id,
    source: `/${owner}`,
    type: dice.pick(['reading', 'order']),
    time: new Date(isTimeUsed ? timeMs : Date.parse('2010-01-01')).toISOString(),
    ...(key !== null && { partitionkey: key, firstkey: key }),
    ...someOf(dice, { subject: `about ${id}`, dataschema: 'urn:reading', flagged: true }, 0.15),
    ...someOf(dice, { expiresat }, 0.06 / size),
    ...(isEmpty ? someOf(dice, { data: null }) : { data: value }),
  };
}
