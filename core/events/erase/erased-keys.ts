/**
 * The keys that an erase has covered in a pipeline. A step or an operator can make such a key from the events of other keys, which
 * the erase has left. So it asks here first (E972). It has only digests of the keys, or of their prefix.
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

/** Where a value has come from. */
interface Source {
  /** Of its event. A dead letter has a negative offset. */
  readonly place?:
    | { readonly topicId?: string | undefined; readonly partition: number; readonly offset: number }
    | undefined;
  /** It has come from a step's state, and not from that event. */
  readonly isInResult?: boolean | undefined;
}

export class ErasedKeys {
  /** Then you need not ask. */
  isEmpty = true;
  readonly #digestOf: (key: string) => string;
  #byDigest = new Map<string, StreamErase[]>();
  #prefixLengths: readonly (number | undefined)[] = [];
  #last: StreamErase | undefined;

  constructor(digestOf: (key: string) => string) {
    this.#digestOf = digestOf;
  }

  /** @param erases  in any order */
  set(erases: readonly StreamErase[]): void {
    this.isEmpty = erases.length === 0;
    this.#prefixLengths = [...new Set(erases.map(({ prefixLength }) => prefixLength))];
    this.#last = erases.toSorted((one, other) => one.atMs - other.atMs).at(-1);
    this.#byDigest = new Map();
    for (const erase of erases) for (const digest of erase.digests) this.#byDigest.getOrInsert(digest, []).push(erase);
  }

  /** Whether a value must not get this key, because an erase of the key has come after it. */
  has(key: string, timeMs: number, source: Source): boolean {
    // Later values need no digest.
    if (this.#last === undefined || !isBefore(this.#last, timeMs, source)) return false;
    return this.#prefixLengths.some((length) =>
      this.#byDigest
        .get(this.#digestOf(key.slice(0, length)))
        ?.some((one) => one.prefixLength === length && isBefore(one, timeMs, source)),
    );
  }
}

/** Offsets say nothing in a moved topic, or in one that the stream did not read then. */
function isBefore({ atMs, ends }: StreamErase, timeMs: number, { place, isInResult }: Source): boolean {
  if (isInResult || place === undefined || place.offset < 0) return timeMs <= atMs;
  // On Kafka, a subscription puts the cluster before the topic's id.
  for (const { topicId, offsets } of ends)
    if (place.topicId?.endsWith(topicId)) return place.offset < (offsets[place.partition] ?? 0);
  return timeMs <= atMs;
}
