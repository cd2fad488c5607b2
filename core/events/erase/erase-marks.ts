/**
 * Which unread events an erase covers in a topic that it cannot rewrite. These notes outlive restarts and rebalances:
 *
 *     erased/<id>/end/<partition>    where the partition ended. Its owner removes it once it has settled that far
 *     erased/<id>/keys/<number>      salted hashes of the keys, or of their prefix. They are removed after the last end
 */

import { COPY_ID, inputEndsOf } from '../../compat/merged-copies.ts';
import type { Delivery } from '../contracts.ts';
import type { KeySelection } from '../envelope/key-selection.ts';
import { hasPassedEnds, type InputEnds, isBeforeEnds } from '../groups/input-ends.ts';
import type { InputPosition } from '../groups/merge-position.ts';
import type { NoteChange } from '../state/record-format.ts';

export const ERASE_NOTES = { from: 'erased/', before: 'erased0', limit: Infinity } as const;
const HASHES_PER_NOTE = 2000;

export interface ErasedEnd {
  readonly partition: number;
  readonly end: number;
  readonly topic: string;
  readonly topicId: string | undefined;
  /** In place of `end`, for a stream that puts its inputs in order. */
  readonly inputs?: InputEnds | undefined;
}

/** How far a partition is now. */
interface Progress extends ErasedEnd {
  readonly unsettled: number;
  /** For such a stream. */
  readonly settled?: readonly InputPosition[] | null | undefined;
}

interface ErasedKeys {
  readonly salt: string;
  /** Absent for whole keys. */
  readonly prefixLength: number | undefined;
  readonly hashes: ReadonlySet<string>;
}

export type MarkNote = Omit<NoteChange, 'expiresMs'>;

export class EraseMarks {
  /** Only this class sets it. */
  isEmpty = true;
  readonly #hashOf: (text: string) => string;
  /** Both by the names of their notes. */
  readonly #ends = new Map<string, ErasedEnd>();
  readonly #keys = new Map<string, ErasedKeys & { readonly partition: number }>();

  constructor(hashOf: (text: string) => string) {
    this.#hashOf = hashOf;
  }

  get ends(): readonly ErasedEnd[] {
    return [...this.#ends.values()];
  }

  /** Commit them in order, because hashes without an end are removed. */
  notesOf(id: string, { prefix, listed }: KeySelection, ends: readonly ErasedEnd[]): readonly MarkNote[] {
    if (ends[0] === undefined) return [];
    // The erases of a topic share their salt, so that an event needs one hash for all of them.
    const { partition, topic, topicId: salt = topic } = ends[0];
    const notes = ends.map((end) => ({
      partition: end.partition,
      name: endName(id, end.partition),
      text: JSON.stringify(end),
    }));
    const keys = prefix === null ? [...listed] : [prefix];
    for (let at = 0; at < keys.length; at += HASHES_PER_NOTE) {
      const hashes = keys.slice(at, at + HASHES_PER_NOTE).map((key) => this.#hashOf(salt + key));
      const text = JSON.stringify({ salt, prefixLength: prefix?.length, hashes });
      notes.push({ partition, name: `${ERASE_NOTES.from}${id}/keys/${at}`, text });
    }
    return notes;
  }

  /** Follows a change in the store. Ignores notes of other kinds. */
  apply({ partition, name, text }: MarkNote): void {
    if (!name.startsWith(ERASE_NOTES.from)) return;
    const isEnd = name.includes('/end/');
    const value = JSON.parse(text ?? 'null');
    if (value === null) (isEnd ? this.#ends : this.#keys).delete(name);
    else if (isEnd) this.#ends.set(name, value);
    else this.#keys.set(name, { ...value, partition, hashes: new Set(value.hashes) });
    this.isEmpty = this.#ends.size + this.#keys.size === 0;
  }

  /** Replaces all that it has. */
  load(notes: readonly MarkNote[]): void {
    this.#ends.clear();
    this.#keys.clear();
    this.isEmpty = true;
    for (const note of notes) this.apply(note);
  }

  cover(delivery: Delivery): boolean {
    const { key, partition, origin } = delivery;
    if (key === null || this.#ends.size === 0) return false;
    let [hashed, hash] = ['', ''];
    for (const [name, { salt, prefixLength, hashes }] of this.#keys) {
      const text = salt + key.slice(0, prefixLength);
      if (text !== hashed) [hashed, hash] = [text, this.#hashOf(text)];
      if (!hashes.has(hash)) continue;
      const endIn = (one: number) => this.#ends.get(endName(idIn(name), one));
      const mark = (origin?.topicId === COPY_ID ? endIn(origin.partition) : undefined) ?? endIn(partition);
      if (mark !== undefined && isBefore(mark, delivery)) return true;
    }
    return false;
  }

  /** @param own  how far this process's partitions are now @returns the removals of their notes that cover nothing any more */
  passed(own: readonly Progress[]): readonly MarkNote[] {
    const byPartition = new Map(own.map((one) => [one.partition, one]));
    const needed = new Set(Array.from(this.#ends.keys(), idIn));
    const removals: MarkNote[] = [];
    for (const [name, mark] of this.#ends) {
      const now = byPartition.get(mark.partition);
      if (now !== undefined && hasPassed(mark, now)) removals.push({ partition: mark.partition, name, text: null });
    }
    for (const [name, { partition }] of this.#keys)
      if (byPartition.has(partition) && !needed.has(idIn(name))) removals.push({ partition, name, text: null });
    return removals;
  }
}

function endName(id: string, partition: number): string {
  return `${ERASE_NOTES.from}${id}/end/${partition}`;
}

function idIn(name: string): string {
  return name.split('/')[1] ?? '';
}

function endsOf(mark: ErasedEnd): InputEnds {
  return inputEndsOf(mark, { [mark.partition]: mark.end });
}

function isBefore(mark: ErasedEnd, delivery: Delivery): boolean {
  if (delivery.origin !== undefined) return isBeforeEnds(endsOf(mark), delivery.origin) === true;
  return isSameTopic(mark, delivery) && delivery.offset < mark.end;
}

export function hasPassed(mark: ErasedEnd, now: Progress): boolean {
  if (now.settled !== undefined) return hasPassedEnds(endsOf(mark), now.settled);
  return now.unsettled >= (isSameTopic(mark, now) ? mark : now).end;
}

function isSameTopic(
  mark: ErasedEnd,
  { topic, topicId }: { readonly topic: string; readonly topicId?: string | undefined },
): boolean {
  return topic === mark.topic && topicId?.endsWith(mark.topicId ?? '') !== false;
}
