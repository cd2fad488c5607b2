/**
 * A result that fails becomes a dead letter, which is an event. Its attributes say what a redrive needs to continue with the result.
 * They leave the event again before a step sees it.
 */

import type { CloudEvent } from 'threadkeeper/plugin';
import { eventOf, hasOnlyBytes, type Item, itemOf, withoutRecord, withRank } from './item.ts';
import { packingOf, repacked, shown } from './leaving.ts';
import type { Result, StepNode, StepSetup } from './step.ts';
import { valueIn, withoutDates } from './stored.ts';

/** `<pipeline>/<step>`: where the redrive continues. */
export const RESUME_ATTRIBUTE = 'streamresume';
/** The item's rank, if that is not its time. */
export const RANK_ATTRIBUTE = 'streamrank';
/** The name of the timer that the result is. */
const TIMER_ATTRIBUTE = 'streamtimer';
/** Where its value has a `Date`. */
const DATES_ATTRIBUTE = 'streamdates';
/** The input of its step, if that has refused it. */
const SIDE_ATTRIBUTE = 'streamside';
/** Set for a row that leaves. */
const LEAVES_ATTRIBUTE = 'streamleaves';
const ATTRIBUTES = [
  SIDE_ATTRIBUTE,
  RESUME_ATTRIBUTE,
  RANK_ATTRIBUTE,
  TIMER_ATTRIBUTE,
  DATES_ATTRIBUTE,
  LEAVES_ATTRIBUTE,
];

export function letterOf({ item: given, timer, side }: Result, place: string): CloudEvent {
  const [item, packing] = [shown(given), packingOf(given)];
  const { value: data, dates } = withoutDates(item.value);
  return {
    ...eventOf(item),
    data: hasOnlyBytes(item) ? undefined : data,
    [RESUME_ATTRIBUTE]: place,
    ...(item.rankMs !== item.timeMs && { [RANK_ATTRIBUTE]: String(item.rankMs) }),
    ...(timer !== undefined && { [TIMER_ATTRIBUTE]: timer }),
    ...(side !== undefined && { [SIDE_ATTRIBUTE]: String(side) }),
    ...(dates.length > 0 && { [DATES_ATTRIBUTE]: JSON.stringify(dates) }),
    ...(packing !== null && { [LEAVES_ATTRIBUTE]: packing }),
  };
}

/** Makes a dead letter of an item that the step has not taken, without undoing its event. The redrive offers it at this input again. */
export function failAlone(item: Item, node: StepNode, { name, context }: StepSetup, problem: string, side = 0): void {
  const event = letterOf({ type: 'result', item, side }, `${context.pipeline}/${name}`);
  node.leave({ event, topic: null, failure: { error: new TypeError(`step ${name}: ${problem}`) } });
}

export function resultIn(letter: CloudEvent): Result {
  const { [TIMER_ATTRIBUTE]: timer, [SIDE_ATTRIBUTE]: side, [DATES_ATTRIBUTE]: dates = '[]' } = letter;
  const value = valueIn({ value: structuredClone(letter.data ?? null), dates: JSON.parse(String(dates)) });
  const [item, packing] = [restoredItem(letter, value), letter[LEAVES_ATTRIBUTE]];
  return {
    type: 'result',
    item: typeof packing === 'string' ? repacked(item, packing) : item,
    ...(typeof timer === 'string' && { timer }),
    ...(side !== undefined && { side: Number(side) }),
  };
}

/** Release 0.1.2 has stored waiting values in this form too. */
export function restoredItem(event: CloudEvent, value: unknown): Item {
  const item = itemOf(withoutRecord(event, ATTRIBUTES), value);
  return withRank(item, Number(event[RANK_ATTRIBUTE] ?? item.timeMs));
}
