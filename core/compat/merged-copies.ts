/**
 * Up to data format 15, a definition's merge stored a copy of each event in `<name>.merged`, with two attributes of its own. Such copies
 * still come from a backlog, from dead letters and delayed events, and from an app that reads that topic.
 */

import type { CloudEvent } from '../events/envelope/envelope.ts';
import type { InputPosition } from '../events/groups/merge-position.ts';

/** Stands for the topic's id in a position. */
export const COPY_ID = 'copy';
/** The topic that the event comes from. */
const INPUT_ATTRIBUTE = 'streaminput';
/** The time that it had there, if the definition has its own. */
const TIME_ATTRIBUTE = 'streamtime';

/** @param offset  by default, past all its events */
export function placeInCopy(topic: string, offset = Number.MAX_SAFE_INTEGER): InputPosition {
  return { topic, topicId: COPY_ID, offsets: [offset] };
}

/** What the mark of a cancel or an erase covers. @param end  an old mark has only this one, in the copy */
export function inputEndsOf(
  mark: { readonly topic: string; readonly inputs?: readonly InputPosition[] | undefined },
  end = 0,
): readonly InputPosition[] {
  return mark.inputs ?? [placeInCopy(mark.topic, end)];
}

/** Without the Kafka record that the event may carry. With that, a topic would store the record and not these attributes. */
export function taggedCopy(event: CloudEvent, topic: string, time: string | undefined): CloudEvent {
  const copy: Record<string, unknown> = {};
  for (const name in event) copy[name] = event[name];
  if (time !== undefined) Object.assign(copy, { time }, event.time !== undefined && { [TIME_ATTRIBUTE]: event.time });
  copy[INPUT_ATTRIBUTE] = topic;
  return copy as CloudEvent;
}

/** Null unless the event is such a copy. */
export function originalOf(event: CloudEvent): { readonly topic: string; readonly event: CloudEvent } | null {
  if (event[INPUT_ATTRIBUTE] === undefined) return null;
  const original: Record<string, unknown> = {};
  for (const name in event) if (name !== INPUT_ATTRIBUTE && name !== TIME_ATTRIBUTE) original[name] = event[name];
  if (typeof event[TIME_ATTRIBUTE] === 'string') original.time = event[TIME_ATTRIBUTE];
  return { topic: String(event[INPUT_ATTRIBUTE]), event: original as CloudEvent };
}
