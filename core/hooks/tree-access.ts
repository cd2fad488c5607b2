/**
 * Lets generators list the znode tree and follow every commit after a zxid.
 *
 * The methods fit together: `list` never shows a state older than an earlier result of `reached`, and `follow` from
 * that zxid reports every later commit. Compare znode zxids to skip commits that the listing already included. Both
 * hide the reserved paths `/zookeeper` and `/threadkeeper`: a pipeline that saw its own offset commits would loop
 * forever.
 */

import type { Observable } from 'rxjs';

/** A znode's data, or `absent` if it does not exist. */
export type WatchedZnode =
  | {
      readonly type: 'present';
      readonly path: string;
      readonly data: Buffer | null;
      readonly stat: { readonly version: number };
    }
  | { readonly type: 'absent'; readonly path: string; readonly data: null; readonly stat: null };

/**
 * Emits a znode's current state, then its changes. Rapid changes may be skipped, but the latest state always arrives.
 * Cold.
 */
export type WatchZnode = (path: string) => Observable<WatchedZnode>;

/** A change to one znode. */
export interface TreeChange {
  readonly type: 'created' | 'changed' | 'deleted';
  readonly path: string;
  /** The data after this commit. Null if the znode has no data or was deleted. */
  readonly data: Uint8Array | null;
  /** The data version. Null for `deleted`. */
  readonly version: number | null;
}

/**
 * The changes that one commit made under the followed path. A transaction is never split. Without changes, it only
 * reports progress.
 */
export interface TreeCommit {
  /** All relevant changes up to this zxid have been reported. Pass it as `since` to resume. */
  readonly zxid: number;
  /** The commit time on the leader's clock, in milliseconds since 1970. Null if there are no changes. */
  readonly timeMs: number | null;
  /** In the order in which they were applied. */
  readonly changes: readonly TreeChange[];
}

/** A znode returned by `list`. */
export interface ListedZnode {
  readonly path: string;
  readonly data: Uint8Array | null;
  readonly version: number;
  /** The zxid of the commit that created the znode or last set its data. */
  readonly mzxid: number;
  /** The zxid of the commit that created the znode or last added or removed a child. */
  readonly pzxid: number;
  /** The children's names, unordered. */
  readonly children: readonly string[];
}

/** A place in the znode tree. */
export interface TreePlace {
  /** The znode does not have to exist. Every method throws a RangeError for an invalid or reserved path. */
  readonly path: string;
}

/** A part of the tree to follow, and the zxid after which to start. */
export interface FollowedPlace extends TreePlace {
  /** Report commits after this zxid (exclusive). */
  readonly since: number;
}

/** A part of the tree to list. */
export interface ListedPlace extends TreePlace {
  /** Whether to list descendants too. */
  readonly recursive: boolean;
}

/**
 * Calls wait while the ensemble is unavailable, and survive session expiry. When the signal aborts, they end or reject
 * with its reason.
 */
export interface TreeAccess {
  /** The ensemble's current zxid. It covers every commit acknowledged before the call. */
  reached(signal: AbortSignal): Promise<number>;
  /**
   * Yields every readable commit that changes the znode or its descendants, exactly once and in order, across
   * reconnects and failovers. Each batch holds the commits since the last pull, at least one. An occasional commit
   * without changes keeps the position current on a quiet path. Up to about 1,024 commits or 8 MiB are buffered here;
   * the rest wait on the replica.
   * @throws CompactedError if the history no longer has the next commits. Call `list` and resume from there.
   */
  follow(place: FollowedPlace, signal: AbortSignal): AsyncIterable<readonly TreeCommit[]>;
  /**
   * Yields the znode and its readable descendants in chunks, parents first. Each znode is read at some point after the
   * call, so the result is not a snapshot. Yields nothing if the znode does not exist.
   */
  list(place: ListedPlace, signal: AbortSignal): AsyncIterable<readonly ListedZnode[]>;
}
