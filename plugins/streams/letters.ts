/**
 * A result that fails becomes a dead letter, which is an event. Marks in that say what a redrive needs to continue with the result.
 * They leave the event again before a step sees it.
 */

import type { CloudEvent } from 'threadkeeper/plugin';
import { merged } from '../../core/kit/merged.ts';
import { eventOf, hasOnlyBytes, type Item, itemOf, withoutRecord } from './item.ts';
import type { Result } from './step.ts';
import { valueIn, withoutDates } from './stored.ts';

/** `<pipeline>/<step>`: where the redrive continues. */
export const RESUME_MARK = 'streamresume';
/** The item's rank, if that is not its time. */
export const RANK_MARK = 'streamrank';
/** The name of the timer that the result is. */
const TIMER_MARK = 'streamtimer';
/** Where its value has a `Date`. */
const DATES_MARK = 'streamdates';
/** The input of its step, if that has refused it. */
const SIDE_MARK = 'streamside';
const MARKS = [SIDE_MARK, RESUME_MARK, RANK_MARK, TIMER_MARK, DATES_MARK];

export function letterOf({ item, timer, side }: Result, place: string): CloudEvent {
  const { value: data, dates } = withoutDates(item.value);
  return merged(eventOf(item), {
    data: hasOnlyBytes(item) ? undefined : data,
    [RESUME_MARK]: place,
    ...(item.rankMs !== item.timeMs && { [RANK_MARK]: String(item.rankMs) }),
    ...(timer !== undefined && { [TIMER_MARK]: timer }),
    ...(side !== undefined && { [SIDE_MARK]: String(side) }),
    ...(dates.length > 0 && { [DATES_MARK]: JSON.stringify(dates) }),
  });
}

export function resultIn(letter: CloudEvent): Result {
  const { [TIMER_MARK]: timer, [SIDE_MARK]: side, [DATES_MARK]: dates = '[]' } = letter;
  const value = valueIn({ value: structuredClone(letter.data ?? null), dates: JSON.parse(String(dates)) });
  const item = markedItem(letter, value);
  return {
    type: 'result',
    item,
    ...(typeof timer === 'string' && { timer }),
    ...(side !== undefined && { side: Number(side) }),
  };
}

/** Release 0.1.2 has stored waiting values in this form too. */
export function markedItem(event: CloudEvent, value: unknown): Item {
  const item = itemOf(withoutRecord(event, MARKS), value);
  return { ...item, rankMs: Number(event[RANK_MARK] ?? item.timeMs) };
}
