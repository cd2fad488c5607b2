/** Checks the data of a start, and keeps it as it is in the call (E376). Large data becomes text here, once (E377). */

import { copyData } from '../../core/events/envelope/data-copy.ts';
import { canStayText, jsonCharsOf, TEXT_CHARS_MIN, withTextData } from '../../core/events/envelope/text-data.ts';
import type { EventInit } from '../../core/hooks/index.ts';
import { checkStartSize, jsonOf, refusePromise } from './arguments.ts';
import type { Queue } from './queue.ts';

export interface KeptEvent {
  /** Publish it within the call, because it may have the caller's own object. */
  readonly event: EventInit;
  /** Returns the event as it was in the call, for a second publish. */
  readonly again: () => EventInit;
}

/**
 * @param hasInput  a schema refuses all that JSON cannot hold, with a better message
 * @throws TypeError if the data has a promise; RangeError if it is too large to run
 */
export function keepStart(event: EventInit, { runtime, topic }: Queue, hasInput: boolean): KeptEvent {
  const { data } = event;
  const chars = jsonCharsOf(data);
  if (chars <= TEXT_CHARS_MIN) {
    const copy = copyData(data);
    return { event, again: () => ({ ...event, data: copy }) };
  }
  const hasLosses = Number.isNaN(chars);
  if (hasLosses && !hasInput) refusePromise('start', data);
  const json = jsonOf(data);
  checkStartSize(json);
  if (hasLosses || json === undefined || !canStayText(json) || runtime.keepsInstances?.(topic))
    return keepEvent(event, json);
  return { event: withTextData(event, json), again: () => withTextData(event, json) };
}

export function keepEvent(event: EventInit, json = jsonOf(event.data)): KeptEvent {
  return { event, again: () => (json === undefined ? event : { ...event, data: JSON.parse(json) }) };
}
