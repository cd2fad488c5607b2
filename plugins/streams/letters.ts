/**
 * A result that fails becomes a dead letter, which is an event. Marks in that say what a redrive needs to continue with the result.
 * They leave the event again before a step sees it.
 */

import type { CloudEvent } from 'threadkeeper/plugin';
import { merged } from '../../core/kit/merged.ts';
import { eventOf, type Item, itemOf, withoutRecord } from './item.ts';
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
const MARKS = [RESUME_MARK, RANK_MARK, TIMER_MARK, DATES_MARK];

export function letterOf({ item, timer }: Result, place: string): CloudEvent {
  const { value: data, dates } = withoutDates(item.value);
  return merged(eventOf(item), {
    data,
    [RESUME_MARK]: place,
    ...(item.rankMs !== item.timeMs && { [RANK_MARK]: String(item.rankMs) }),
    ...(timer !== undefined && { [TIMER_MARK]: timer }),
    ...(dates.length > 0 && { [DATES_MARK]: JSON.stringify(dates) }),
  });
}

export function resultIn(letter: CloudEvent): Result {
  const { [TIMER_MARK]: timer, [DATES_MARK]: dates = '[]' } = letter;
  const value = valueIn({ value: structuredClone(letter.data ?? null), dates: JSON.parse(String(dates)) });
  const item = markedItem(letter, value);
  return { type: 'result', item, ...(typeof timer === 'string' && { timer }) };
}

/** Release 0.1.2 has stored waiting values in this form too. */
export function markedItem(event: CloudEvent, value: unknown): Item {
  const item = itemOf(withoutRecord(event, MARKS), value);
  return { ...item, rankMs: Number(event[RANK_MARK] ?? item.timeMs) };
}
