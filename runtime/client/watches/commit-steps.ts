/**
 * Computes commits from the states that were read, for servers that do not report commits. There may have been several
 * commits between two states, so the result is marked `coalesced` unless it is certainly a single one. Pure functions.
 */

import type { ZnodeChange, ZnodeCommit } from '../operations/following.ts';
import { childOf } from '../requests/path.ts';
import type { ChildrenState, ZnodeState } from './observe.ts';

/** What is known about the order of events when a state is read. */
export interface StepZxids {
  /** Report only changes after this zxid; undefined: from the first state on. */
  readonly since: number | undefined;
  /** The highest zxid seen in a reply; the state that was read is at least as new. */
  readonly lastZxid: number;
}

/** The known state of a znode. */
export interface KnownZnode {
  readonly czxid: number;
  readonly mzxid: number;
  readonly version: number;
}

/** @param before  null: nothing was read before @returns null if nothing has changed */
export function znodeStep(before: ZnodeState | null, state: ZnodeState, zxids: StepZxids): ZnodeCommit | null {
  const { since, lastZxid } = zxids;
  if (before === null) {
    const isKnown = since === undefined || (state.type === 'present' && state.stat.mzxid <= since);
    if (isKnown) return null;
  }
  const known = before?.type === 'present' ? before.stat : null;
  if (state.type === 'absent') return before?.type === 'absent' ? null : deletion(state.path, lastZxid);
  if (before === null) return { ...appearance(state, known), ...firstSeen(state, since) };
  return known?.mzxid === state.stat.mzxid ? null : appearance(state, known);
}

/** The znode exists: it is new, or has changed since the last read. */
export function appearance(
  { path, data, stat }: ZnodeState & { readonly type: 'present' },
  known: KnownZnode | null,
): ZnodeCommit {
  const isSame = known?.czxid === stat.czxid;
  const coalesced = !(isSame && stat.version === known.version + 1);
  const type = isSame ? 'changed' : 'created';
  return { ...step(stat.mzxid, [{ type, path, data, version: stat.version }]), coalesced };
}

/** The exact time of the change is unknown; it was no later than the read. */
export function deletion(path: string, lastZxid: number): ZnodeCommit {
  return step(lastZxid, [{ type: 'deleted', path, data: null, version: null }]);
}

/** The first commit lists all names, later ones those that were added and removed. */
export function childrenStep(
  before: ChildrenState | null,
  state: ChildrenState,
  { since, lastZxid }: StepZxids,
): ZnodeCommit | null {
  if (before === null && since === undefined) return null;
  if (before === null && state.type === 'present' && state.stat.pzxid <= (since ?? 0)) return null;
  const changes = [...ownChange(before, state), ...nameChanges(before?.children ?? [], state)];
  if (changes.length === 0) return null;
  const zxid = state.type === 'present' ? state.stat.pzxid : lastZxid;
  return { ...step(zxid, changes), coalesced: !isOneStep(before, state, changes) };
}

function firstSeen({ path, data, stat }: ZnodeState & { readonly type: 'present' }, since: number | undefined) {
  const type = stat.czxid > (since ?? 0) ? 'created' : 'changed';
  return { changes: [{ type, path, data, version: stat.version }] } as const;
}

function ownChange(before: ChildrenState | null, state: ChildrenState): ZnodeChange[] {
  const wasThere = before?.type === 'present';
  if (state.type === 'absent') return before === null || wasThere ? [named('deleted', state.path)] : [];
  return before?.type === 'absent' ? [named('created', state.path)] : [];
}

function nameChanges(before: readonly string[], { path, children }: ChildrenState): ZnodeChange[] {
  const had = new Set(before);
  const has = new Set(children ?? []);
  const gone = before.filter((name) => !has.has(name));
  const come = (children ?? []).filter((name) => !had.has(name));
  return [
    ...gone.map((name) => named('deleted', childOf(path, name))),
    ...come.map((name) => named('created', childOf(path, name))),
  ];
}

// Each added or removed child increments cversion. So if it has grown by one, nothing else has happened.
function isOneStep(before: ChildrenState | null, state: ChildrenState, changes: readonly ZnodeChange[]): boolean {
  if (before?.type !== 'present' || state.type !== 'present' || changes.length !== 1) return false;
  return before.stat.czxid === state.stat.czxid && state.stat.cversion === before.stat.cversion + 1;
}

function named(type: ZnodeChange['type'], path: string): ZnodeChange {
  return { type, path, data: null, version: null };
}

function step(zxid: number, changes: readonly ZnodeChange[]): ZnodeCommit {
  return { zxid, timeMs: null, coalesced: true, changes };
}
