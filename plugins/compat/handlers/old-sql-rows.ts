/**
 * Earlier releases of the `sql` handler listed events by their topic's name, without its id. At most one topic id continues those rows.
 * The part -1 has that decision: position 0 says that it is made, and a second position names the id.
 */

import type { Delivery } from 'threadkeeper/plugin';

export const CLAIM_PART = -1;

/** The rows with the topic's plain name. */
interface OldRows {
  positions(part: number, from: number): Promise<readonly number[]>;
  insert(part: number, positions: readonly number[]): Promise<unknown>;
}

interface TopicId {
  readonly digest: string;
  readonly isMemory: boolean;
}

export async function continuesOldRows(id: TopicId, deliveries: readonly Delivery[], rows: OldRows): Promise<boolean> {
  const number = Number.parseInt(id.digest.slice(0, 12), 16);
  let claims = await rows.positions(CLAIM_PART, 0);
  if (claims.length > 0) return claims.includes(number);
  claims = id.isMemory || (await hasOtherData(rows, deliveries)) ? [0] : [0, number];
  try {
    await rows.insert(CLAIM_PART, claims);
  } catch (error) {
    // Another thread may have decided first.
    claims = await rows.positions(CLAIM_PART, 0);
    if (claims.length === 0) throw error;
  }
  return claims.includes(number);
}

/** An event that is newer than this process cannot come before one that an earlier release has handled. */
async function hasOtherData(rows: OldRows, deliveries: readonly Delivery[]): Promise<boolean> {
  const recent = deliveries.find(({ event }) => Date.parse(event.time ?? '') > performance.timeOrigin);
  return recent !== undefined && (await rows.positions(recent.partition, recent.offset)).length > 0;
}
