/** How many ids a partition remembers for `dedupeMs`, and what it says when it has no room for more. */

import { createHash } from 'node:crypto';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { WindowBounds } from '../../../../core/events/topics/dedupe-window.ts';
import { TOPIC_DEFAULTS, type TopicSettings } from '../../../../core/events/topics/topic-settings.ts';
import { OwnerError } from '../../shared/owner-errors.ts';
import { PublishRefusedError } from '../../shared/publish-refused-error.ts';

export const FINGERPRINTS = {
  /** They take 160 MB, and the first publish after a start reads their events back. */
  idsMax: 5_000_000,
  // UTF-8 would give all lone surrogates the same bytes.
  hash: (identity: string): Buffer => createHash('sha256').update(identity, 'utf16le').digest(),
};

export function windowBoundsOf({ dedupeMs, dedupeCount, isDedupeCountSet }: TopicSettings): WindowBounds {
  const bounds = { windowMs: dedupeMs, countMax: dedupeCount };
  const mayForget = isDedupeCountSet === true || dedupeCount !== TOPIC_DEFAULTS.dedupeCount;
  return mayForget ? bounds : { ...bounds, prints: FINGERPRINTS };
}

export function fullWindowText(partition: number): string {
  return (
    `partition ${partition} remembers ${FINGERPRINTS.idsMax} ids for dedupeMs, and takes new events only as those expire. ` +
    'Lower dedupeMs, or set dedupeCount to forget ids early, and restart'
  );
}

export function fullWindowError(topic: string, partition: number, refused: readonly CloudEvent[]): PublishRefusedError {
  const cause = new OwnerError('IDS_FULL', `topic ${topic} is full: ${fullWindowText(partition)}`);
  return new PublishRefusedError(cause, refused);
}
