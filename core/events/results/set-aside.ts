/**
 * Dead letters of values that a step cannot take, because they are late, too early or have no key (E596).
 *
 * Their event has not failed, and other steps may have counted it. So the letter lists the steps that still lack it. A redrive carries
 * that list in the attribute `setaside`, which only the runtime sees. It is not in the letter's event, so an edit cannot lose it.
 */

import type { DeadLetter, Delivery, LackingStep } from '../contracts.ts';
import type { CloudEvent } from '../envelope/envelope.ts';

const ATTRIBUTE = 'setaside';

/** The cause for a value of `lookup` that is older than a row without a time of its own. Only its user can say what it gets. */
export const BEFORE_ROWS = 'before-rows';

/** Where an event is in its topic. */
export type EventPlace = Pick<DeadLetter, 'topic' | 'partition' | 'offset'>;

interface Carried extends EventPlace {
  readonly steps: readonly LackingStep[];
}

/** The letter's event, on its way back to its own pipeline. */
export function forLackingSteps(event: CloudEvent, { setAside, topic, partition, offset }: DeadLetter): CloudEvent {
  if (setAside === undefined) return event;
  const carried: Carried = { topic, partition, offset, steps: setAside.steps };
  return { ...event, [ATTRIBUTE]: JSON.stringify(carried) };
}

/** Null unless the event is the redrive of such a letter. */
export function lackingStepsIn(given: CloudEvent): (Carried & { readonly event: CloudEvent }) | null {
  if (typeof given[ATTRIBUTE] !== 'string') return null;
  const { [ATTRIBUTE]: text, ...event } = given;
  return { ...(JSON.parse(String(text)) as Carried), event: event as CloudEvent };
}

/** A redrive that is still late keeps its first place, so that a backfill or a reprocess can tell whether it reads the event again. */
export function placeOf(delivery: Delivery): EventPlace {
  const { topic } = delivery;
  const { partition, offset } = lackingStepsIn(delivery.event) ?? delivery.origin ?? delivery;
  return { topic, partition, offset: offset === null || offset < 0 ? null : offset };
}

/** Whether a backfill has counted a letter's value in this step. */
export type IsCounted = (letter: DeadLetter, step: string) => boolean;

/** @returns the same letter if none of its steps is counted, and null if all are */
export function withoutCounted(letter: DeadLetter, isCounted: IsCounted): DeadLetter | null {
  const { setAside } = letter;
  if (setAside === undefined) return letter;
  const steps = setAside.steps.filter(({ name }) => !isCounted(letter, name));
  if (steps.length === setAside.steps.length) return letter;
  return steps.length === 0 ? null : { ...letter, setAside: { ...setAside, steps } };
}
