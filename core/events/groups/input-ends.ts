/**
 * Says which events of a stream's inputs a cancel or an erase covers. The numbers that its steps see cannot tell: unread events have
 * none yet, and a restart may give an unsettled one's number to another. So a mark has the ends of the inputs themselves.
 */

import { COPY_ID, offsetInCopy } from '../../compat/merged-copies.ts';
import type { Origin } from '../contracts.ts';
import type { InputPosition } from './merge-position.ts';

export type InputEnds = readonly InputPosition[];

/** Whether the event was stored before the ends. Null if none of them is of its topic. */
export function isBeforeEnds(ends: InputEnds, { topicId, partition, offset }: Origin): boolean | null {
  const own = ends.find((one) => one.topicId === topicId);
  return own === undefined ? null : offset < offsetInCopy(own, partition);
}

/** Whether no event before the ends can come any more. @param settled  null before the stream reads in this process */
export function hasPassedEnds(ends: InputEnds, settled: readonly InputPosition[] | null): boolean {
  return ends.every(({ topic, topicId, offsets }) => {
    const own = settled?.find((one) => one.topic === topic);
    if (own === undefined) return settled !== null && topicId === COPY_ID;
    return own.topicId !== topicId || offsets.every((end, partition) => (own.offsets[partition] ?? 0) >= end);
  });
}
