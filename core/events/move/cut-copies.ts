/**
 * A moved topic begins at offset 0, also if retention had removed the first events of its source. A backfill has to know that (E770).
 * So the move notes, by the id of the copy, before which time those events were stored.
 */

export function cutCopyPath(topicId: string): string {
  return `/threadkeeper/cut-copies/${encodeURIComponent(topicId)}`;
}

/** -Infinity without a note. */
export function cutMsIn(json: unknown): number {
  return typeof json === 'number' ? json : -Infinity;
}
