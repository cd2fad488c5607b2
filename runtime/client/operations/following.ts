/**
 * Every commit that concerns a place, reported once and in order, over all connections of the session: only
 * Threadkeeper's replicas can do this (`supports('follow')`). core/ensemble/tree/commit-followers.ts defines which
 * commits concern a place.
 */

import { type FollowedChange, FollowMode, SINCE_NOW } from '../../../core/ensemble/jute/follow.ts';
import { EventType } from '../../../core/ensemble/jute/request.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { type Chroot, checkPath } from '../requests/path.ts';
import type { Requester } from '../requests/requester.ts';
import type { ReportedCommit } from '../watches/follows.ts';
import type { Tagged } from '../watches/watches.ts';

/** `data`: a znode. `children`: a znode and the names of its children. `tree`: a znode and everything below it. */
export type FollowedPlace = keyof typeof FollowMode;

interface ZnodeContent {
  readonly path: string;
  /** As of this commit, the caller's own copy; null if the znode has none, or if only names are followed. */
  readonly data: Buffer | null;
  /** Of the data, after this commit; null where only names are followed. */
  readonly version: number | null;
}

/** What became of one znode. */
export type ZnodeChange =
  | Tagged<'created' | 'changed', ZnodeContent>
  | Tagged<'deleted', { path: string; data: null; version: null }>;

/** One commit, as far as it concerns a place: a multi is one commit, with its changes in order. */
export interface ZnodeCommit {
  /** Use it as `since` to continue from here. */
  readonly zxid: number;
  /** The leader's clock, milliseconds since 1970; null if the server does not report it. */
  readonly timeMs: number | null;
  /**
   * False: this is the next commit that concerns the place. True (servers of Apache ZooKeeper only): others may have been
   * skipped before it; the changes lead from what was reported last to the present state.
   */
  readonly coalesced: boolean;
  readonly changes: readonly ZnodeChange[];
}

export interface CommitListener {
  /**
   * Called once, before `followCommits` returns.
   * @param reached  returns the zxid up to which everything has been reported: use it as the next `since`; it advances
   *   even if nothing changes here. -1 before the first answer; the last value after the end
   */
  onBegin?(reached: () => number): void;
  onCommit(commit: ZnodeCommit): void;
  /**
   * No more commits are reported. null: the client was closed. COMPACTED (`CompactedError`): the servers no longer have
   * all commits after `since`. UNIMPLEMENTED: the server does not support this. SESSION_EXPIRED: the session is lost.
   */
  onEnd(error: EnsembleError | null): void;
}

export interface FollowOptions {
  /** Default `data`. */
  readonly place?: FollowedPlace | undefined;
  /** A zxid: commits after it are reported. Default: from the moment at which the request reaches the server. */
  readonly since?: number | undefined;
}

/** @returns a function that ends it @throws EnsembleError BAD_ARGUMENTS; SESSION_EXPIRED when the session has ended */
export function followCommits(
  { session, chroot }: Requester,
  { path, listener, options }: { path: string; listener: CommitListener; options: FollowOptions },
): () => void {
  const { place = 'data', since } = options;
  checkPath(path);
  checkSince(path, since);
  return session.follow(
    { mode: FollowMode[place], path: chroot.toServer(path), shownPath: path, since: since ?? SINCE_NOW },
    {
      onBegin: (reached) => listener.onBegin?.(reached),
      onCommit: (commit) => listener.onCommit(shown(commit, chroot, place !== 'children')),
      onEnd: (error) => listener.onEnd(error),
    },
  );
}

export function checkSince(path: string, since: number | undefined): void {
  if (since === undefined || (Number.isSafeInteger(since) && since >= 0)) return;
  throw new EnsembleError('BAD_ARGUMENTS', path, `since must be a zxid, not ${since}`);
}

function shown({ zxid, timeMs, changes }: ReportedCommit, chroot: Chroot, hasData: boolean): ZnodeCommit {
  return { zxid, timeMs, coalesced: false, changes: changes.map((change) => shownChange(change, chroot, hasData)) };
}

function shownChange({ type, path, version, data }: FollowedChange, chroot: Chroot, hasData: boolean): ZnodeChange {
  const shownPath = chroot.toClient(path);
  if (type === EventType.nodeDeleted) return { type: 'deleted', path: shownPath, data: null, version: null };
  return {
    type: type === EventType.nodeCreated ? 'created' : 'changed',
    path: shownPath,
    // Already a copy (follows.ts), although its type does not say so.
    data: data === null ? null : Buffer.from(data.buffer, data.byteOffset, data.byteLength),
    version: hasData ? version : null,
  };
}
