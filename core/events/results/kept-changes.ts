/** What a value, an expiry or a `setState` does to a kept key (kept-values.ts). A change is JSON, because it may travel to the key's home. */

import { messageOf } from '../../kit/errors.ts';
import { propertiesOf } from '../../kit/properties.ts';
import type { StateView } from '../entries/state-view.ts';
import { type KeptState, keptText, rankIn, wins } from '../state/kept-values.ts';
import { parseState } from '../state/key-record.ts';
import { withPartialField } from '../state/partial-mark.ts';
import { type StateChange, unlessConflict } from '../state/set-state.ts';
import type { Reply } from './reply.ts';

export type KeptChange = (
  | { readonly type: 'value'; readonly text: string | null; readonly rankMs: number }
  | { readonly type: 'expiry' }
  /** Only if the value has one of these ranks, the result of an earlier window replaces it, or nothing does. It keeps no older value out. */
  | { readonly type: 'removal'; readonly text: string | null; readonly fromMs: number; readonly rankMs: number }
  /** From a backfill. It wins whatever the ranks are, and so does the note of its deletion. */
  | { readonly type: 'replace'; readonly text: string | null; readonly deletedMs: number | null }
  /** Sets or deletes an entry of the key's history. */
  | { readonly type: 'window'; readonly name: string; readonly text: string | null }
  /** Marks a window's result as partial: its entry in the history, and the key's value if that has this rank. */
  | { readonly type: 'partial'; readonly name: string; readonly rankMs: number; readonly isResult?: true }
  | { readonly type: 'set'; readonly change: StateChange; readonly replyId: string }
) & {
  /** What the timeline shows as its cause. */
  readonly event?: { readonly topic: string; readonly id: string; readonly type: string } | undefined;
};

/** By stored key. `from` is a partition of their batch. */
export type KeptChanges = ReadonlyMap<string, { readonly from: number; readonly changes: readonly KeptChange[] }>;

/** What a change does. It leaves alone whatever is absent here. */
export interface KeptEffect {
  readonly text?: string | null;
  /** The rank for the note of a deletion. Null removes that note. */
  readonly deletedMs?: number | null | undefined;
  readonly reply?: Reply;
}

export const KEPT_VIEW: StateView = {
  listsOnlyStates: true,
  show: (state) => (state as KeptState).value,
  store: (value) => ({ state: value === null ? null : { value, rankMs: null } }),
};

/**
 * @param text  the key's record
 * @param deletedMs  reads the note of its last deletion
 */
export function effectOf(change: KeptChange, text: string | null, deletedMs: () => number | null): KeptEffect {
  if (change.type === 'set') return effectOfSet(change, text);
  if (change.type === 'window') return {};
  if (change.type === 'partial')
    return text !== null && rankIn(text) === change.rankMs ? markedIn(text, change.isResult) : {};
  if (change.type === 'expiry') return { text: null };
  if (change.type === 'removal') {
    const rankMs = text === null ? null : rankIn(text);
    return rankMs !== null && change.fromMs <= rankMs && rankMs <= change.rankMs ? { text: change.text } : {};
  }
  if (change.type === 'replace') return { text: change.text, deletedMs: change.deletedMs };
  if (!wins(change.rankMs, text === null ? deletedMs() : rankIn(text))) return {};
  return change.text === null ? { text: null, deletedMs: change.rankMs } : { text: change.text };
}

/** Gives a key's record the mark `partial`. @param isResult  see `withPartialField` */
export function markedIn(text: string, isResult = false): KeptEffect {
  const { value, rankMs } = parseState(text) as KeptState;
  try {
    return { text: keptText({ value: withPartialField(value, isResult), rankMs, partial: true }) };
  } catch {
    return {}; // The record has no room for the mark. The dead letter still says what it lacks.
  }
}

function effectOfSet({ change, replyId: id }: Extract<KeptChange, { type: 'set' }>, text: string | null): KeptEffect {
  const stateNow = () => (change.raw ? parseState(text) : propertiesOf(parseState(text)).value);
  if (unlessConflict(change, stateNow) === null)
    return { reply: { id, error: { reason: 'conflict', message: 'its state has changed: it differs from ifState' } } };
  try {
    return { ...(change.state !== undefined && { text: textOfSet(change) }), reply: { id } };
  } catch (error) {
    return { reply: { id, error: { reason: 'failed', message: messageOf(error) } } };
  }
}

/** @throws RangeError if it is too large */
export function textOfSet({ state = null, raw }: StateChange): string | null {
  const { value = null, rankMs, partial } = propertiesOf(raw ? state : { value: state });
  return keptText({ value, rankMs: typeof rankMs === 'number' ? rankMs : null, partial: partial === true });
}
