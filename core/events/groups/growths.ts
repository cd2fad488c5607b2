/**
 * Where a topic's partitions ended each time that it grew. A growth moves keys, so a reprocess reads up to those offsets in all
 * partitions before it continues in any.
 */

import { type InputPosition, mergePositionIn } from './merge-position.ts';

const GROWTHS_MAX = 32;
export const GROWTHS_PATH = '/threadkeeper/growths';

export function growthsPath(topic: string): string {
  return `${GROWTHS_PATH}/${topic}`;
}

/** Oldest first. A topic that was deleted or moved has left some with another id. */
export function growthsIn(json: unknown, topicId: string): readonly InputPosition[] {
  return allIn(json).filter((one) => one.topicId === topicId);
}

/** It replaces what a failed growth has left. Other ids stay, because an app and the event log that is its broker may share the ensemble. */
export function withGrowth(json: unknown, growth: InputPosition): readonly InputPosition[] {
  const { topicId, offsets } = growth;
  const kept = allIn(json).filter((one) => one.topicId !== topicId || one.offsets.length < offsets.length);
  return [...kept, growth].slice(-GROWTHS_MAX);
}

function allIn(json: unknown): readonly InputPosition[] {
  return mergePositionIn({ merged: json, seen: [] }).merged;
}
