/**
 * Up to release 0.1.4, a stream's merge could store a copy of each event in `<name>.merged`, with two attributes of its own. Such copies
 * still come from a backlog, from dead letters and from delayed events.
 */

import type { CloudEvent } from '../events/envelope/envelope.ts';
import type { InputPosition, MergePosition } from '../events/groups/merge-position.ts';

/** Stands for the topic's id in a position. */
export const COPY_ID = 'copy';
/** The topic that the event comes from. */
const INPUT_ATTRIBUTE = 'streaminput';
/** The time that it had there, if the stream has its own. */
const TIME_ATTRIBUTE = 'streamtime';

const PAST_ALL = Number.MAX_SAFE_INTEGER;

/** @param offsets  by default, past all its events */
export function placeInCopy(topic: string, offsets: readonly number[] = [PAST_ALL]): InputPosition {
  return { topic, topicId: COPY_ID, offsets };
}

/** A place past all events holds for any number of partitions. */
export function offsetInCopy({ offsets }: InputPosition, partition: number): number {
  return offsets[0] === PAST_ALL ? PAST_ALL : (offsets[partition] ?? 0);
}

/** What the mark of a cancel or an erase covers. @param ends  by partition. An old mark has only these, in the copy */
export function inputEndsOf(
  mark: { readonly topic: string; readonly inputs?: readonly InputPosition[] | undefined },
  ends: Readonly<Record<number, number>>,
): readonly InputPosition[] {
  if (mark.inputs !== undefined) return mark.inputs;
  const length = Math.max(0, ...Object.keys(ends).map(Number)) + 1;
  return [
    placeInCopy(
      mark.topic,
      Array.from({ length }, (_, partition) => ends[partition] ?? 0),
    ),
  ];
}

/** Null unless the event is such a copy. */
export function originalOf(event: CloudEvent): { readonly topic: string; readonly event: CloudEvent } | null {
  if (event[INPUT_ATTRIBUTE] === undefined) return null;
  const original: Record<string, unknown> = {};
  for (const name in event) if (name !== INPUT_ATTRIBUTE && name !== TIME_ATTRIBUTE) original[name] = event[name];
  if (typeof event[TIME_ATTRIBUTE] === 'string') original.time = event[TIME_ATTRIBUTE];
  return { topic: String(event[INPUT_ATTRIBUTE]), event: original as CloudEvent };
}

/** The offsets of the inputs say nothing while the steps have yet to get events from before them. */
export function unlessBehind(position: MergePosition): MergePosition {
  return position.merged.some(({ topicId }) => topicId === COPY_ID) ? { ...position, merged: [] } : position;
}
