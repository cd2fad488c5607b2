/**
 * Reports every commit that affects a path, exactly once and in order, across reconnects. Only Threadkeeper supports
 * this (`supports('follow')`). core/ensemble/tree/commit-followers.ts defines which commits affect a path.
 */

import { type FollowedChange, FollowMode, SINCE_NOW } from '../../../core/ensemble/jute/follow.ts';
import { EventType } from '../../../core/ensemble/jute/request.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { type Chroot, checkPath } from '../requests/path.ts';
import type { Requester } from '../requests/requester.ts';
import type { ReportedCommit } from '../watches/follows.ts';
import type { Tagged } from '../watches/watches.ts';

/**
 * What to follow: a znode (`data`), a znode and its list of children (`children`), or a znode and all descendants
 * (`tree`).
 */
export type FollowedPlace = keyof typeof FollowMode;

interface ZnodeContent {
  readonly path: string;
  /** A copy of the data after this commit. Null if the znode has no data, or if you follow only names. */
  readonly data: Buffer | null;
  /** The data version after this commit. Null if you follow only names. */
  readonly version: number | null;
}

/** A change to one znode. */
export type ZnodeChange =
  Tagged<'created' | 'changed', ZnodeContent> | Tagged<'deleted', { path: string; data: null; version: null }>;

/** The changes that one commit made to what you follow. A multi is one commit, with its changes in order. */
export interface ZnodeCommit {
  /** Pass it as `since` to resume from here. */
  readonly zxid: number;
  /** The commit time on the leader's clock, in milliseconds since 1970. Null if the server does not report it. */
  readonly timeMs: number | null;
  /**
   * True if earlier commits may have been skipped, which happens only with Apache ZooKeeper. `changes` then leads from
   * the last reported state to the current one.
   */
  readonly coalesced: boolean;
  readonly changes: readonly ZnodeChange[];
}

/** Receives the commits that a client follows, in order. */
export interface CommitListener {
  /**
   * Called once, before `followCommits` returns.
   * @param reached  returns the zxid up to which everything has been reported, for use as the next `since`. It advances
   * even if nothing changes at this path. It is -1 before the first response, and keeps its last value after the end.
   */
  onBegin?(reached: () => number): void;
  onCommit(commit: ZnodeCommit): void;
  /**
   * Called when no more commits will be reported. The error is null if the client was closed, COMPACTED
   * (`CompactedError`) if the servers no longer have all commits after `since`, UNIMPLEMENTED if the server does not
   * support following, or SESSION_EXPIRED.
   */
  onEnd(error: EnsembleError | null): void;
}

/** Which commits to follow, and from where. */
export interface FollowOptions {
  /** Default `data`. */
  readonly place?: FollowedPlace | undefined;
  /** Report commits after this zxid. Default: start when the server receives the request. */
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
