/**
 * The keys that an erase has covered in a stream. `keyBy` and `groupBy` can make such a key from the events of other keys, which the
 * erase has left. So a backfill or a reprocess asks here first (E972). It has only digests of the keys, or of their prefix.
 */

import type { InputPosition } from '../groups/merge-position.ts';

export interface StreamErase {
  /** In wall time. */
  readonly atMs: number;
  /** Where the stream's inputs ended then. */
  readonly ends: readonly InputPosition[];
  /** Absent for whole keys. */
  readonly prefixLength?: number | undefined;
  readonly digests: readonly string[];
}

/** A value on its way to a new key. */
export interface Rekeyed {
  readonly timeMs: number;
  /** Of its event. Undefined if it has come from a step's state, or from a dead letter. */
  readonly place:
    | { readonly topicId?: string | undefined; readonly partition: number; readonly offset: number }
    | undefined;
}

export type IsErasedKey = (key: string, value: Rekeyed) => boolean;

export function erasedKeyCheckOf(erases: readonly StreamErase[], digestOf: (key: string) => string): IsErasedKey {
  const prefixLengths = [...new Set(erases.map(({ prefixLength }) => prefixLength))];
  const byDigest = new Map<string, StreamErase[]>();
  for (const erase of erases) for (const digest of erase.digests) byDigest.getOrInsert(digest, []).push(erase);
  const last = erases.reduce((one, other) => (other.atMs >= one.atMs ? other : one));
  return (key, value) =>
    // Later values need no digest.
    isBefore(last, value) &&
    prefixLengths.some((length) =>
      byDigest.get(digestOf(key.slice(0, length)))?.some((one) => one.prefixLength === length && isBefore(one, value)),
    );
}

/** Offsets say nothing in a moved topic, or in one that the stream did not read then. */
function isBefore({ atMs, ends }: StreamErase, { timeMs, place }: Rekeyed): boolean {
  // On Kafka, a subscription puts the cluster before the topic's id.
  const own = ends.find(({ topicId }) => place?.topicId?.endsWith(topicId));
  return own === undefined || place === undefined ? timeMs <= atMs : place.offset < (own.offsets[place.partition] ?? 0);
}
