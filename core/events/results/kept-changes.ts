/** What a value, an expiry or a `setState` does to a kept key (kept-values.ts). A change is JSON, because it may travel to the key's home. */

import { messageOf } from '../../kit/errors.ts';
import { propertiesOf } from '../../kit/properties.ts';
import type { StateView } from '../entries/state-view.ts';
import { type KeptState, keptText, rankIn, wins } from '../state/kept-values.ts';
import { parseState } from '../state/key-record.ts';
import { type StateChange, unlessConflict } from '../state/set-state.ts';
import type { Reply } from './reply.ts';

export type KeptChange = (
  | { readonly type: 'value'; readonly text: string | null; readonly rankMs: number }
  | { readonly type: 'expiry' }
  /** From a backfill. It wins whatever the ranks are. */
  | { readonly type: 'replace'; readonly text: string | null }
  /** Sets or deletes an entry of the key's history. */
  | { readonly type: 'window'; readonly name: string; readonly text: string | null }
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
  readonly deletedMs?: number | null;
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
  if (change.type === 'expiry') return { text: null };
  if (change.type === 'replace') return { text: change.text, deletedMs: null };
  if (!wins(change.rankMs, text === null ? deletedMs() : rankIn(text))) return {};
  return change.text === null ? { text: null, deletedMs: change.rankMs } : { text: change.text };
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
  const { value = null, rankMs } = raw ? propertiesOf(state) : { value: state, rankMs: null };
  return keptText({ value, rankMs: typeof rankMs === 'number' ? rankMs : null });
}
