/**
 * What one batch gives to `keep`. Of each key's values it holds only the one that can win, whatever the store has, and encodes that
 * at the end. So the stored result is the same as if each value had had its own commit.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import type { KeptChange, KeptChanges } from '../results/kept-changes.ts';
import {
  EXPIRY_RANK,
  type KeptValue,
  keptText,
  mayBeTooLarge,
  NO_RANK,
  RECORD_CHARS,
  scalarCharsMax,
  storedKeyOf,
} from '../state/kept-values.ts';
import { KEY_RECORD_MAX } from '../state/key-record.ts';
import { checkKeyLength } from '../state/state-pages.ts';

/** The longest JSON of a character. */
const ESCAPED_CHARS = 6;

/** A value, and where it has come from. */
export interface KeptOutput {
  readonly kept: KeptValue;
  readonly partition: number;
  /** Of the input event; -1 for a tick. */
  readonly offset: number;
}

interface Candidate extends KeptOutput {
  readonly chars: number;
  /** Undefined until it is needed. */
  readonly text: string | null | undefined;
}

export class KeptBatch {
  /** About how many records it leads to. */
  records = 0;
  /** At least the length of its values' JSON. After `encode`, it is that length. */
  chars = 0;
  readonly failed: (KeptOutput & { readonly error: unknown; readonly event: CloudEvent })[] = [];
  /** By stored key, the oldest first. */
  readonly #candidates = new Map<string, Candidate[]>();
  /** By stored key and by the name of the entry. Null deletes that. */
  readonly #windows = new Map<string, { readonly from: number; readonly byName: Map<string, Candidate | null> }>();
  readonly #holdsAll: boolean;

  /** @param holds  `all` for the timeline, which shows each value */
  constructor(holds: 'winners' | 'all') {
    this.#holdsAll = holds === 'all';
  }

  /** @returns false if it has failed */
  add(output: KeptOutput): boolean {
    const { table, key, rankMs, history } = output.kept;
    const storedKey = storedKeyOf(table, key);
    for (const name of history?.drops ?? []) this.#setWindow(storedKey, name, null, output);
    const candidates = this.#candidates.get(storedKey) ?? [];
    const last = this.#holdsAll ? undefined : candidates.at(-1)?.kept;
    const loses = rankMs === NO_RANK || (last !== undefined && last.rankMs !== EXPIRY_RANK && rankMs < last.rankMs);
    if (loses && history?.window == null) return true;
    const next = this.#checked(output);
    if (next === null) return false;
    if (history?.window != null)
      this.#setWindow(storedKey, history.window, isDeletion(output.kept) ? null : next, output);
    if (loses) return true;
    while (!this.#holdsAll && isReplaced(candidates.at(-1)?.kept, output.kept)) this.#count(candidates.pop(), -1);
    if (candidates.push(next) === 1) this.#candidates.set(storedKey, candidates);
    this.#count(next, 1);
    return true;
  }

  /**
   * Call it once, before any step runs again.
   * @param check  throws if the store has no room for this record
   */
  encode(check: (storedKey: string, text: string | null) => void, topic: string): KeptChanges {
    const encoded = new Map<string, { from: number; changes: KeptChange[] }>();
    for (const [storedKey, candidates] of this.#candidates) {
      const changes: KeptChange[] = [];
      for (const one of candidates) {
        try {
          const text = one.text === undefined ? keptText(one.kept) : one.text;
          check(storedKey, text);
          this.chars += (text?.length ?? 0) - one.chars;
          const event = this.#holdsAll ? causeOf(one.kept, topic) : undefined;
          const { rankMs } = one.kept;
          changes.push(rankMs === EXPIRY_RANK ? { type: 'expiry', event } : { type: 'value', text, rankMs, event });
        } catch (error) {
          this.failed.push({ ...one, error, event: one.kept.toEvent() });
        }
      }
      encoded.set(storedKey, { from: candidates[0]?.partition ?? 0, changes });
    }
    const failed = new Set(this.#windows.size === 0 ? [] : this.failed.map(({ kept }) => kept));
    for (const [storedKey, { from, byName }] of this.#windows) {
      const changes = encoded.get(storedKey)?.changes ?? [];
      for (const [name, one] of byName) {
        if (one !== null && failed.has(one.kept)) continue;
        const text = one && JSON.stringify(one.kept.value);
        try {
          check(storedKey + name, text);
          this.chars += (text?.length ?? 0) - (one?.chars ?? 0);
          changes.push({ type: 'window', name, text });
        } catch (error) {
          if (one !== null) this.failed.push({ ...one, error, event: one.kept.toEvent() });
        }
      }
      if (!encoded.has(storedKey)) encoded.set(storedKey, { from, changes });
    }
    return encoded;
  }

  /** The records that `encode` will check. It changes nothing. */
  texts(): readonly (readonly [storedKey: string, text: string | null])[] {
    const texts: [string, string | null][] = [];
    const [chars, failures] = [this.chars, this.failed.length];
    this.encode((storedKey, text) => texts.push([storedKey, text]), '');
    this.chars = chars;
    this.failed.length = failures;
    return texts;
  }

  #setWindow(storedKey: string, name: string, candidate: Candidate | null, { partition: from }: KeptOutput): void {
    const windows = this.#windows.get(storedKey) ?? { from, byName: new Map<string, Candidate | null>() };
    this.records += Number(!windows.byName.has(name));
    this.chars += (candidate?.chars ?? 0) - (windows.byName.get(name)?.chars ?? 0);
    windows.byName.set(name, candidate);
    this.#windows.set(storedKey, windows);
  }

  /** A value that may be too large is encoded at once, so that it cannot replace one that fits. */
  #checked(output: KeptOutput): Candidate | null {
    const { kept, partition, offset } = output;
    try {
      if (kept.rankMs !== EXPIRY_RANK) checkKeyLength(kept.key);
      const most = kept.charsMax ?? charsMaxOf(kept.value);
      const text = mayBeTooLarge(most) ? keptText(kept) : undefined;
      return { kept, partition, offset, chars: text?.length ?? RECORD_CHARS + most, text };
    } catch (error) {
      this.records += 1;
      this.chars += KEY_RECORD_MAX;
      this.failed.push({ ...output, error, event: kept.toEvent() });
      return null;
    }
  }

  #count(candidate: Candidate | undefined, sign: 1 | -1): void {
    this.records += sign * (1 + Number(candidate !== undefined && isDeletion(candidate.kept)) + Number(this.#holdsAll));
    this.chars += sign * (candidate?.chars ?? 0);
  }
}

/** A deletion leaves a note, which only another deletion replaces. An expiry clears the way for older values, so it has to stay. */
function isReplaced(earlier: KeptValue | undefined, next: KeptValue): boolean {
  if (earlier === undefined || next.rankMs < earlier.rankMs) return false;
  if (!isDeletion(earlier)) return true;
  return isDeletion(next) && (earlier.rankMs === EXPIRY_RANK) === (next.rankMs === EXPIRY_RANK);
}

function isDeletion(kept: KeptValue): boolean {
  return kept.charsMax === undefined && kept.value === null;
}

function causeOf(kept: KeptValue, topic: string): KeptChange['event'] {
  const { id, type } = kept.toEvent();
  return { topic, id, type };
}

/** For plain JSON. */
function charsMaxOf(value: unknown): number {
  if (typeof value === 'string') return 2 + ESCAPED_CHARS * value.length;
  if (typeof value !== 'object' || value === null) return scalarCharsMax(value);
  let chars = 2;
  if (Array.isArray(value)) for (const item of value) chars += 1 + charsMaxOf(item);
  else for (const name in value) chars += 2 + charsMaxOf(name) + charsMaxOf(Reflect.get(value, name));
  return chars;
}
