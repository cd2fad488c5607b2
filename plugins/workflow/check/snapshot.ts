/** An open run as it was at one commit. This is the worker's side of a check. */

import type { Entry, ViewedKey } from '../../../core/hooks/index.ts';
import { propertiesOf } from '../../runs/errors.ts';
import { sizeOf } from '../../runs/values.ts';
import { isHead, type RunHead } from '../stored/head.ts';

/** A page of runs must fit into one response, so the entries of a larger run are read separately. */
const INLINE_MAX = { entries: 500, bytes: 200_000 } as const;

export interface Snapshot {
  /** Null if the run has no `version`. */
  readonly head: RunHead | null;
  /** Absent if they are yet to be read. */
  readonly entries?: readonly Entry[];
}

/** @returns undefined unless the state is that of an open run */
export function snapshotOfState(state: unknown): Snapshot | undefined {
  if (propertiesOf(state).status !== 'running') return undefined;
  return { head: isHead(state) && state.version !== undefined ? state : null };
}

export function snapshotOf(key: ViewedKey): Snapshot | undefined {
  const snapshot = snapshotOfState(key.state);
  if (!snapshot?.head || snapshot.head.bytes > INLINE_MAX.bytes) return snapshot;
  const entries = key.entries.list({ limit: INLINE_MAX.entries });
  const isSmall = entries.length < INLINE_MAX.entries && sizeOf(entries) <= INLINE_MAX.bytes;
  return isSmall ? { ...snapshot, entries } : snapshot;
}

/** For a scan of the state topic, which cannot read the entries separately. */
export function wholeSnapshotOf(key: ViewedKey): Snapshot | undefined {
  const snapshot = snapshotOfState(key.state);
  return snapshot?.head ? { ...snapshot, entries: key.entries.list() } : snapshot;
}
