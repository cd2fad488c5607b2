/**
 * Which differences a backfill writes if nobody has asked for it (E796). It leaves alone what `setState` has written, and makes no whole value partial.
 *
 * With several workers, it has computed only some partitions, and a key may have its value from another one. So it overrules or deletes
 * only a partial value of a key that belongs to its partitions. Its other values compete by their rank, as live ones do.
 */

import { StoredEntries } from '../entries/stored-entries.ts';
import type { KeptChange } from '../results/kept-changes.ts';
import { rankIn } from '../state/kept-values.ts';
import type { KeyStore } from '../state/key-store.ts';
import { isPartialRecord, windowIn } from '../state/partial-mark.ts';
import type { Difference } from './new-values.ts';

/** `all`: the backfill has all partitions. Otherwise whether the key belongs to one that it has. */
export type Share = 'all' | 'own key' | 'any key';

/** Null if the stored value stays. */
export function harmlessChange({ key, change }: Difference, records: KeyStore, share: Share): KeptChange | null {
  if (change.type === 'window') {
    const isPartial = (text: string | null) => text !== null && windowIn(JSON.parse(text)).partial === true;
    const stored = new StoredEntries(records, key).text(change.name);
    if (change.text === null) return share === 'all' || (share === 'own key' && isPartial(stored)) ? change : null;
    return stored !== null && isPartial(change.text) && !isPartial(stored) ? null : change;
  }
  const stored = records.key(key)?.text ?? null;
  const [storedMs, rankMs] = [stored && rankIn(stored), change.text === null ? change.deletedMs : rankIn(change.text)];
  if (stored !== null && storedMs === null) return null;
  // An older step on the way may still have the events that are gone.
  if (stored !== null && isPartialRecord(change.text) && !isPartialRecord(stored) && Number(storedMs) >= Number(rankMs))
    return null;
  if (share === 'all' || (share === 'own key' && isPartialRecord(stored))) return change;
  return rankMs == null ? null : { type: 'value', text: change.text, rankMs };
}
